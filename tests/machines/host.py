"""Commands on the machine that runs the tests."""

import os
import signal
import subprocess
import tempfile

from tests.support.polling import eventually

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


def run_or_interrupt(words, is_time, **options):
    """Like `run`, but press Ctrl-C if the command still runs when `is_time()` holds."""
    # In the background of a shell, the tests would pass on an ignored SIGINT.
    command = ["env", "--default-signal=INT", *words]
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
        with subprocess.Popen(command, start_new_session=True, **streams, **options) as process:
            try:
                eventually(lambda: process.poll() is not None or is_time(), within_s=LIMIT_S, pause_s=5)
            finally:
                status = process.poll()
                if status is None:
                    os.killpg(process.pid, signal.SIGINT)
        output.seek(0)
        printed = output.read()
    assert not status, f"{words} failed:\n{printed[-3000:]}"
    return printed if status == 0 else f"{printed}^C\n"
