"""The child process of `mutant.find_failures`: runs seeds with some modules edited, and prints the failures as JSON."""

import json
import signal
import sys
from importlib.machinery import SourceFileLoader

SEED_CPU_S = 20
"""A bug can make a node loop forever within one event. A seed usually takes a hundredth of this time."""


class Hang(BaseException):
    """Not an Exception, so that no handler of the code under test takes it for its own error."""


def raise_hang(*_):
    raise Hang


def edit_on_import(edited):
    """Make the import of each module in `edited` use that text, and remove it from there."""
    unchanged = SourceFileLoader.get_code

    def get_code(loader, name):
        return compile(edited.pop(name), loader.path, "exec") if name in edited else unchanged(loader, name)

    SourceFileLoader.get_code = get_code


def draw_shaped(seed, draw, shape):
    import attrs

    from yakt.lab.sim import drawing

    return attrs.evolve(getattr(drawing, draw)(seed), **shape)


def search(*, sources, edited, seeds, mode, draw, shape, checks, enough):
    sys.path.insert(0, sources)
    edit_on_import(edited)
    from yakt.console.startup import long_lived_objects

    with long_lived_objects():
        from yakt.lab.sim.seed import simulate
    assert not edited, f"never imported: {list(edited)}"

    signal.signal(signal.SIGVTALRM, raise_hang)
    failures = []
    wanted = 0
    for seed in seeds:
        parameters = draw and draw_shaped(seed, draw, shape)
        signal.setitimer(signal.ITIMER_VIRTUAL, SEED_CPU_S)
        try:
            outcome = simulate(seed, parameters=parameters, mode=mode)
            check, message = outcome.check, outcome.message
        except Hang:
            check, message = "hang", f"no result after {SEED_CPU_S} s of CPU time"
        if check is not None:
            failures.append((seed, check, message))
            wanted += checks is None or check.split()[0] in checks
            if wanted == enough:
                break
    signal.setitimer(signal.ITIMER_VIRTUAL, 0)
    return failures


if __name__ == "__main__":
    print(json.dumps(search(**json.load(sys.stdin))))
