"""Types the scripts of the way out in docs/full-disks.md."""

import os
import re
import subprocess

from tests.support import manual
from tests.support.polling import HANGS_S
from tests.support.releases import SOURCES

PAGE = "full-disks.md"


class WayOut:
    """An administrator's shell in `directory`, for one topic."""

    def __init__(self, server, topic, directory):
        self._topic = topic
        self._directory = directory
        path = f"{SOURCES / 'tools'}{os.pathsep}{os.environ['PATH']}"
        self._environment = {**os.environ, "YAKT_SERVER": str(server), "PATH": path}

    def type(self, step, *, retention="1h"):
        """Paste all scripts of a step, except those for the brokers' hosts. Returns what they have printed."""
        page = (SOURCES / "docs" / PAGE).read_text(encoding="utf-8")
        [heading] = re.findall(rf"(?m)^### ({step}\. .*)", page)
        scripts = [script for script in manual.scripts(PAGE, heading) if not script.startswith("# On ")]
        script = "".join(scripts).replace("TOPIC", self._topic).replace("=1h", f"={retention}")
        done = subprocess.run(
            ["sh", "-c", script], cwd=self._directory, env=self._environment, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, timeout=HANGS_S,
        )  # fmt: skip
        print(f"$ {script}{done.stdout}")
        return done.stdout
