"""Runs `yakt roll` as a process. Its restart command only asks the test to restart a server, through named pipes."""

import fcntl
import json
import os
import select
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from tests.support.polling import eventually
from yakt.lab.dev.own_command import yakt_command

WAIT_S = 280
SCRIPT = 'set -e; cd "$0"; exec 3<"answer-$1"; echo "$1" >asked; read -r status <&3; echo "ends: $*"; exit "$status"'


class Rolls:
    """The runs of one roll, one after the other. `rows` and `errors` are the output of the latest."""

    def __init__(self, directory, ids, *options):
        self.directory, self.file, self.options = directory, directory / "upgrade.roll", options
        self.command = ["sh", "-c", SCRIPT, str(directory), "{id}", "{host}", "{role}"]
        self.process, self.rows, self._pipes = None, [], {}
        for name in ("asked", *(f"answer-{one}" for one in ids)):
            os.mkfifo(directory / name)
            self._pipes[name] = open(directory / name, "r+b", buffering=0)  # noqa: SIM115

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()
        for name, pipe in self._pipes.items():  # A command that still waits for its answer then ends.
            (self.directory / name).unlink()
            pipe.close()

    def words(self, *options):
        return yakt_command("roll", str(self.file), *self.options, *options, "--", *self.command)

    def start(self, *options):
        self.kill()
        self.rows = []
        with open(self.directory / "errors", "wb") as errors:
            self.process = subprocess.Popen(
                self.words("--json", *options), stdout=subprocess.PIPE, stderr=errors, bufsize=0
            )

    def kill(self):
        if self.process is not None:
            with self.process:
                self.process.kill()

    @property
    def errors(self):
        return (self.directory / "errors").read_text()

    def next_event(self, timeout_s=WAIT_S):
        """The next row, `{"_": "command", "id": …}` when a command runs, or None at the end. Raises TimeoutError."""
        ready = select.select([self.process.stdout, self._pipes["asked"]], [], [], timeout_s)[0]
        if not ready:
            raise TimeoutError(self.rows)
        if self.process.stdout not in ready:
            return {"_": "command", "id": self.asked()}
        if not (line := self.process.stdout.readline()):
            self.process.wait(WAIT_S)
            assert "Traceback" not in self.errors, self.errors
            return None
        print(line.decode(), end="")
        self.rows.append(json.loads(line))
        return self.rows[-1]

    def until(self, kind, text=""):
        """The next event of this kind whose reason has this text. No command may run before it."""
        while (event := self.next_event()) and not (event["_"] == kind and text in event.get("reason", "")):
            assert event["_"] != "command", self.rows
        assert event, (self.rows, self.errors)
        return event

    def asked(self, timeout_s=WAIT_S):
        """The id for which a command has started, or None."""
        pipe = self._pipes["asked"]
        return int(pipe.readline()) if select.select([pipe], [], [], timeout_s)[0] else None

    def answer(self, server_id, status=0):
        self._pipes[f"answer-{server_id}"].write(b"%d\n" % status)

    def finish(self, restart, start=None):
        """Call `restart` in a thread for each command, until the roll ends. Returns the roll's exit status.

        With `start`, `restart` only stops the server, and `start` is called once the roll has seen that.
        """

        def serve(server_id):
            status = 99
            try:
                status = restart(server_id) or 0
            finally:
                self.answer(server_id, status)
            if start is not None:
                eventually(lambda: self.states()[server_id] == "restarted" or self.process.poll() is not None)
                start(server_id)

        with ThreadPoolExecutor() as threads:
            calls = [threads.submit(serve, one["id"]) for one in iter(self.next_event, None) if one["_"] == "command"]
        for call in calls:
            call.result()
        return self.process.returncode

    def run(self, restart, *options, start=None):
        self.start(*options)
        return self.finish(restart, start)

    def values(self, kind, key):
        return [row[key] for row in self.rows if row["_"] == kind]

    def states(self):
        """The state of each server in the file."""
        lines = self.file.read_text().split("\n")[1:-1] if self.file.exists() else []
        return {entry["id"]: entry["state"] for entry in map(json.loads, lines)}

    def is_locked(self):
        try:
            with suppress(FileNotFoundError), open(self.file) as file:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        return False
