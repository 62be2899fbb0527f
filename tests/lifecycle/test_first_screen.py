"""An operator at a terminal follows only what `yakt init` prints and saves, until the live page accepts its login."""

import re

import pexpect.popen_spawn
import pytest

from tests.kafka.lab.releases import NEWEST
from tests.lifecycle import software, tasks
from tests.lifecycle.cluster import WAIT_S, Cluster
from tests.lifecycle.typing_steps import steps_of

pytestmark = [pytest.mark.processes, pytest.mark.external]


def at_terminal(host, command, *, answer=None):
    words = host.command(f"exec script -qec 'stty rows 24 cols 80; {command}' /dev/null")
    terminal = pexpect.popen_spawn.PopenSpawn(words, timeout=WAIT_S, encoding="utf-8")
    with terminal.proc:
        if answer is not None:
            terminal.expect_exact("[y/N]")
            terminal.sendline(answer)
        return terminal.read().replace("\r", "")


@pytest.mark.parametrize("has_broker", [False, pytest.param(True, marks=pytest.mark.before_release)])
def test_the_screen_and_the_saved_steps_lead_to_the_live_page(hosts, new_wheel, has_broker):
    cluster = Cluster(hosts, has_brokers=has_broker)
    admin = cluster.admin
    tasks.use_apply(cluster, new_wheel)
    hosts.boot("n1")
    if has_broker:
        software.install_kafka(hosts["b1"], software.find_kafka(NEWEST))

    screen = at_terminal(admin, "yakt init cluster --hosts n1 --brokers b1 --release-version 4.4")
    print(screen)
    assert len(screen.splitlines()) < 24
    build, apply = re.findall(r"(?m)^    (.*)", screen)
    assert "pip wheel" in build  # The hosts have no package index, so the test has built the wheel for them.

    printed = at_terminal(admin, apply if has_broker else f"{apply} --skip b1", answer="y")
    [(file, first_words)] = re.findall(r'Go on in (\S+), at "(.*)"', printed)
    saved = admin.run(f"cat {file}")
    steps = steps_of(saved[saved.index(first_words) :])

    [page] = [step for step in steps if "live page" in step.text]
    url, authority, user, password = re.search(
        r"at (\S+), .* from (\S+)\. .* user (\S+), .* in (\S+),", page.text
    ).groups()
    ask = f'curl -s -o /dev/null -w %{{http_code}} --cacert {authority} -u "{user}:$(cat {password})" {url}v1/topics'
    assert admin.run(ask) == "401"

    # Each step works in a new shell, and in any directory.
    assert "OK safe=" in admin.run(f"cd /\n{steps[0].script}", check=False)
    admin.run(f"cd /\n{page.script}")
    assert admin.run(ask) == "200"
