"""An operator who types the manual's scripts and the steps of `yakt init`, each on the hosts that its text names."""

import re
from collections import Counter
from typing import NamedTuple

from tests.lifecycle.root_directory import ADMIN, NAMES
from tests.machines import host as machine
from tests.support import manual

LOGIN = ". cluster/admin/env"
_HOST = r"\b[nb][1-5]\b"
_EDITS = re.compile(r"\bIn \S+, set\b|- Merge |\bAdd the job\b|\bsed -i|>>(?! /var/lib/yakt-machine/)|<<")
"""How `yakt init` asks for an edit, and how a script makes one. A machine's record has no settings to edit."""


class Step(NamedTuple):
    text: str
    script: str

    @property
    def hosts(self):
        """The hosts that get their directory and run the script in it. Without any, the administrator's runs it."""
        if "clients/shop" in self.text:
            return ["shop"]
        return re.findall(_HOST, " ".join(re.findall(r"\(.*?\)", self.text)))


def steps_of(printed):
    steps = []
    for paragraph in printed.strip().split("\n\n"):
        text = " ".join(re.findall(r"(?m)^\S.*", paragraph))
        steps.append(Step(text, "\n".join(re.findall(r"(?m)^    (.*)", paragraph))))
    return steps


class Operator:
    """`effort` counts the typed command lines, the copied directories, and the edits that a step asks for.

    `words` replaces placeholders and examples in the manual. Without brokers, the steps for them are left out.
    """

    def __init__(self, hosts, *, has_brokers):
        self.hosts = hosts
        self.has_brokers = has_brokers
        self.effort = Counter()
        self.words = {}
        self.uses_apply = False

    def type(self, script, host=ADMIN, *, after=None):
        """`after` is a command that prepares the shell. By default, the administrator logs in."""
        if after is None:
            after = LOGIN if host == ADMIN else ""
        lines = re.sub(r"(?s)<<END.*?END|\|\|\n", "", script).splitlines()
        self.effort["commands"] += sum(not line.startswith("#") for line in lines)
        self.effort["hand edits"] += len(_EDITS.findall(script))
        print(f"{host}$ {script.strip()}", flush=True)
        printed = self.hosts[host].run(f"{after}\n{script}")
        print(printed, flush=True)
        return printed

    def follow_manual(self, page, heading, *indexes, **words):
        """Type these scripts of a section, by default all. Returns what the last has printed."""
        scripts = manual.scripts(page, heading)
        replacements = self.words | words
        for index in indexes or range(len(scripts)):
            script = re.sub(r"\w+", lambda word: replacements.get(word[0], word[0]), scripts[index])
            place = re.match(r"# On .*", script)
            for host in re.findall(_HOST, place[0]) if place else [ADMIN]:
                printed = self.type(self._with_node_id(script, host), host)
        return printed

    def change(self, page, heading, index=0, *, options=""):
        """Type a script with `yakt init` and `yakt apply`. Without `uses_apply`, printed steps replace the latter."""
        script = re.sub(r"\w+", lambda word: self.words.get(word[0], word[0]), manual.scripts(page, heading)[index])
        return self.change_by(script, options=options)

    def change_by(self, script, *, options=""):
        printed = applied = ""
        for line in script.splitlines():
            if line.startswith("yakt init"):
                printed = self.type(line, after="")
            elif self.uses_apply:
                applied += self.apply(f"{line.removeprefix('yakt apply cluster')} {options}")
                # The other steps are for the application, and are not counted.
                counted = self.effort["commands"]
                self.follow_printed(re.sub(r".*yakt apply.*\n", "", printed))
                self.effort["commands"] = counted
            else:
                self.follow_printed(printed)
        return applied

    def apply(self, options="", *, status=0):
        """Without brokers, their hosts are skipped, so that success has the status 5."""
        skip = "" if self.has_brokers else "--skip b1,b2,b3"
        printed = self.type(f"yakt apply cluster {skip} {options} && echo status 0 || echo status $?", after="")
        success = "All hosts match the directory.\nstatus 0" if self.has_brokers else "Skipped: b1, b2, b3.\nstatus 5"
        assert printed.endswith(f"status {status}\n" if status else f"{success}\n"), printed
        return printed

    def _with_node_id(self, script, host):
        if "nodeN" not in script:
            return script
        [key] = (self.hosts[host].root / "etc/yakt").glob("node*.key")
        return script.replace("nodeN", key.stem)

    def follow_printed(self, printed):
        for step in steps_of(printed):
            self.follow_step(step)

    def follow_step(self, step, *, only_on=NAMES):
        """Returns what the step has printed on the administrator's host."""
        self.effort["hand edits"] += len(_EDITS.findall(step.text))
        if not step.script or self._is_left_out(step):
            return ""
        if not step.hosts:
            return self.type(step.script)
        for host in step.hosts:
            if host in only_on:
                self._follow_on(host, step)
        return ""

    def _is_left_out(self, step):
        is_for_kafka = re.search("kafka|yakt check|:9092", step.script)
        needs_other_programs = re.search("pip wheel|kafka-console-producer|prometheus", step.script)
        return needs_other_programs or (is_for_kafka and not self.has_brokers)

    def _follow_on(self, host, step):
        if re.search(r"\b[Cc]opy", step.text):
            directory = self.hosts[ADMIN].home / "cluster" / ("clients/shop" if host == "shop" else host)
            machine.run("cp", "-aT", directory, self.hosts[host].home)
            self.effort["copies"] += 1

        # The step's text offers a service instead of a broker in the foreground.
        script = re.sub(r".*kafka-server-start.*", "sudo systemctl enable --now kafka", step.script)
        self.type(script.replace("USER", host), host)
        if host == "shop" and "restart" in step.text.lower():
            self.type("sudo systemctl restart shop", host)
