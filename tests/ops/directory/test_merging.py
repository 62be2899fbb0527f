"""The merge of a change into an edited file, on random lists of nodes in each file that has one."""

import json
import random
import shlex
from pathlib import Path

import pytest
import tomli
import yaml

from tests.support.seeds import choose_seed
from yakt.ops.directory.merging import merge, with_property
from yakt.storage import properties
from yakt.storage.properties import parse


def toml(hosts):
    rows = "".join(f'  {{ id = {node}, address = "{host}" }},\n' for node, host in hosts.items())
    return f"[cluster]\nvoters = [\n{rows}]\n"


FILES = {
    "node.toml": (toml, lambda text: [voter["address"] for voter in tomli.loads(text)["cluster"]["voters"]]),
    "server.properties": (
        lambda hosts: f"controller.quorum.bootstrap.servers={','.join(hosts.values())}\n",
        lambda text: parse(text)["controller.quorum.bootstrap.servers"].split(","),
    ),
    "env": (
        lambda hosts: f"export YAKT_SERVER={','.join(hosts.values())}\n",
        lambda text: shlex.split(text, comments=True)[1].removeprefix("YAKT_SERVER=").split(","),
    ),
    "prometheus.yml": (
        lambda hosts: f"- targets: {json.dumps(list(hosts.values()))}\n",
        lambda text: yaml.safe_load(text)[0]["targets"],
    ),
}
"""A function that writes the addresses by id, and one that reads them without the code under test."""


def nodes(ids):
    return {node: f"n{node}:1" for node in ids}


@pytest.mark.parametrize("name", FILES)
def test_an_edited_list_gains_the_added_nodes_loses_the_removed_ones_and_keeps_all_edits(name):
    write, read = FILES[name]
    seed = choose_seed("YAKT_MERGE_SEED")
    chance = random.Random(seed)

    def some(ids):
        return [node for node in ids if chance.random() < 0.4]

    for _ in range(60):
        # Node 1 is in all lists. Nodes 8 and 9 are the user's own.
        removed = some(range(2, 6))
        added = some([6, 7])
        base = nodes(range(1, 6))
        wanted = nodes(node for node in [*base, *added] if node not in removed)
        order = [1, *some(range(2, 6)), *some(added), *some([8, 9])]
        chance.shuffle(order)
        edited = nodes(order)
        if name == "node.toml":
            edited |= {node: f"private{node}:1" for node in some(order)}
            wanted |= {node: f"moved{node}:1" for node in some(wanted)}

        text, kept_out = merge(Path(name), write(base), write(wanted), f"# before\n{write(edited)}# after\n")

        staying = [node for node in order if node not in removed]
        expected = [wanted[node] if edited[node] == base.get(node) else edited[node] for node in staying]
        expected += [wanted[node] for node in added if node not in order]
        case = f"YAKT_MERGE_SEED={seed}: {wanted=} {edited=}"
        assert read(text) == expected, case
        assert (text[:9], text[-8:]) == ("# before\n", "# after\n"), case
        assert bool(kept_out) == (not set(wanted.values()) <= set(expected)), case
        assert merge(Path(name), write(base), write(wanted), text) == (text, kept_out), case


@pytest.mark.parametrize(
    ("name", "edited"),
    [
        *((name, write({9: "quorum:1"})) for name, (write, _) in FILES.items()),
        ("node.toml", toml(nodes([1, 2])).replace("id = 1,", 'id = 1, note = "x",')),
    ],
)
def test_a_list_of_the_users_own_stays_and_is_reported(name, edited):
    write, _ = FILES[name]
    text, kept_out = merge(Path(name), write(nodes([1, 2])), write(nodes([1, 3])), edited)
    assert (text, len(kept_out)) == (edited, 1)


def test_a_list_that_has_the_change_already_keeps_its_layout():
    write, _ = FILES["server.properties"]
    edited = "controller.quorum.bootstrap.servers = n3:1, \\\n  n1:1\n"
    assert merge(Path("server.properties"), write(nodes([1, 2])), write(nodes([1, 3])), edited) == (edited, [])


@pytest.mark.parametrize("end", ["", "\n", "\r\n"])
def test_a_new_line_does_not_continue_a_value_that_ends_with_a_backslash(end):
    assert properties.parse(with_property(f"a=1\\{end}", "b", "2")) == {"a": "1", "b": "2"}
