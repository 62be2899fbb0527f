"""Commands on the machine that runs the tests."""

import subprocess

LIMIT_S = 1200
"""Ends a command that hangs. Guests on a busy machine are very slow."""


def run(*words, input="", check=True, **options):
    """What the command has printed on both of its streams."""
    done = subprocess.run(
        [str(word) for word in words],
        input=input,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        timeout=LIMIT_S,
        **options,
    )
    assert not (check and done.returncode), f"{done.args} failed:\n{done.stdout[-3000:]}"
    return done.stdout
