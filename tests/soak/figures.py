"""What the soak measures, and whether it stays flat."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from statistics import median

Sample = Mapping[tuple[str, str], float]
"""By figure and process. A process that is down has none."""

MEMORY, FILES, DISK, WRITE = "memory MiB", "open files", "disk KiB", "write ms"
ALLOWED = {MEMORY: (1.02, 1.0), FILES: (1.0, 4.0), DISK: (1.15, 64.0), WRITE: (2.0, 2.0)}
"""A figure is flat if it ends below its beginning times the first number, plus the second."""
JUDGED_SHARE = 2 / 3
"""The last part of a run. Before it, the caches and the retention fill up."""
SAMPLES_MIN = 12


def of_process(name: str, pid: int) -> Sample:
    """Its memory and its open files; nothing if it has ended."""
    with suppress(OSError, StopIteration):
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
        kib = next(int(line.split()[1]) for line in lines if line.startswith("VmRSS:"))
        return {(MEMORY, name): kib / 1024, (FILES, name): len(list(Path(f"/proc/{pid}/fd").iterdir()))}
    return {}


def of_directory(name: str, directory: Path) -> Sample:
    """The size of its files, which may be deleted meanwhile."""
    size = 0
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError):
            size += path.stat().st_size
    return {(DISK, name): size / 1024}


def medians(samples: Sequence[Sample]) -> Sample:
    keys = {key for sample in samples for key in sample}
    return {key: median(sample[key] for sample in samples if key in sample) for key in sorted(keys)}


def format_interval(end_s: float, samples: Sequence[Sample]) -> str:
    """One line: the median of each figure, for all processes in the order of their names."""
    found = medians(samples)
    groups = (
        f"{figure} " + " ".join(f"{value:.1f}" for (name, _), value in found.items() if name == figure)
        for figure in ALLOWED
    )
    return f"{end_s / 60:5.1f} min   " + "   ".join(groups)


def judge(samples: Sequence[Sample]) -> list[tuple[bool, str]]:
    """For each figure, whether it is flat, and a sentence. The first and last third of the judged part are compared."""
    judged = samples[len(samples) - int(len(samples) * JUDGED_SHARE) :]
    if len(judged) < SAMPLES_MIN:
        return [(False, f"{len(judged)} samples are too few to judge: run for longer")]
    early, late = medians(judged[: len(judged) // 3]), medians(judged[-(len(judged) // 3) :])
    verdicts = []
    for key in sorted({*early, *late}):
        figure, process = key
        if key not in early or key not in late:
            verdicts.append((False, f"{figure} of {process}: not measured for a long time"))
            continue
        factor, more = ALLOWED[figure]
        is_flat = late[key] <= early[key] * factor + more
        verdict = "flat" if is_flat else "GROWS"
        verdicts.append((is_flat, f"{figure} of {process}: {early[key]:.1f}, then {late[key]:.1f}: {verdict}"))
    return verdicts
