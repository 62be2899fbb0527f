"""What a new node gets from the files of the other nodes, and what the user is asked to decide."""

import re
import subprocess
from pathlib import Path

import attrs
import pytest

from tests.support.init_directories import CLUSTER, edit, init, names, node
from yakt.ops.apply.wanted import goal_of
from yakt.ops.directory import merging
from yakt.ops.directory.layout import Server, plan_cluster
from yakt.ops.directory.reading import read
from yakt.ops.directory.templates import settings_files
from yakt.ops.init.settings.node_inheritance import OtherNode, inherit_addresses, settings_in, unsettled_keys

HOSTS = ("n1", "n2", "n3")
HTTP = '"0.0.0.0:7301"'


def new_node(old, *replacements, prefix="n"):
    """The settings that the new node gains, and the unsettled keys. Each replacement is for one other node's file."""
    layout = plan_cluster(Path("/c"), "A" * 22, "4.2", f"{prefix}1,{prefix}2,{prefix}3", f"{prefix}1")
    added = Server(4, f"{prefix}4", "")
    files = settings_files(attrs.evolve(layout, nodes=(*layout.nodes, added)))
    others = []
    texts = []
    for other, new in zip(layout.nodes, replacements, strict=False):
        unedited = files[Path(other.host, "node.toml")]
        texts.append(unedited.replace(old.replace("HOST", other.host), new.replace("HOST", other.host)))
        others.append(OtherNode(other, settings_in(unedited), settings_in(texts[-1])))

    path = Path(added.host, "node.toml")
    addresses = inherit_addresses(added, files[path], others)
    text = merging.for_other_node(path, texts[0], files[path], keeps_identity=False, addresses=addresses)
    gained = {key: value for key, value in settings_in(text).items() if value != settings_in(files[path]).get(key)}
    return gained, list(unsettled_keys(added, files[path], text, others))


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (HTTP, '"0.0.0.0:9301"', {"http.listen": "0.0.0.0:9301"}),
        (HTTP, "'[::]:7301' # IPv6 too", {"http.listen": "[::]:7301"}),
        (HTTP, '"127.0.0.1:7301"', {"http.listen": "127.0.0.1:7301"}),
        (HTTP, '"HOST.:9301"', {"http.listen": "n4:9301"}),
        (HTTP, f'{HTTP}\nadvertised = "HOST:443"', {"http.advertised": "n4:443"}),
        ('"0.0.0.0:7101"', '"HOST:7101"', {"peer.listen": "n4:7101"}),
        (
            '"0.0.0.0:7101"',
            '"[::]:8101"\nadvertised = "HOST:7101"',
            {"peer.listen": "[::]:8101", "peer.advertised": "n4:7101"},
        ),
    ],
)
def test_addresses_that_fit_any_node_are_inherited(old, new, expected):
    assert new_node(old, new, new, new) == (expected, [])


@pytest.mark.parametrize(
    ("old", "replacements", "unsettled"),
    [
        (HTTP, ['"10.0.0.1:7301"'], ["http.listen"]),
        (HTTP, ['"${ADDRESS}:7301"'], ["http.listen"]),
        (HTTP, ['"0.0.0.0:9301"', HTTP], ["http.listen"]),
        (HTTP, [HTTP, '"0.0.0.0:9301"'], ["http.listen"]),
        (HTTP, ['"10.0.0.1:9301"\nadvertised = "HOST:9301"'], ["http.advertised", "http.listen"]),
        (HTTP, [f'{HTTP}\nadvertised = "page.example:443"'], ["http.advertised"]),
        ('"0.0.0.0:7101"', ['"0.0.0.0:8101"'], ["peer.listen"]),
        ("/var/lib/yakt/data", ["/srv"], ["node.data"]),
        ("/etc/yakt/ca.pem", ["/etc/ssl/company.pem"], ["tls.authorities"]),
        ('"User:CN=admin"', ['"User:CN=admin"', '"User:CN=admin", "User:ann"'], ["access.super_users"]),
        (
            "[quorum]",
            ["[quorum]", '[[controller.topic_policies]]\nname = "x"\n[quorum]'],
            ["controller.topic_policies"],
        ),
    ],
)
def test_each_edit_that_is_not_inherited_is_named(old, replacements, unsettled):
    assert new_node(old, *replacements) == ({}, unsettled)


def test_nodes_on_one_machine_share_a_port_only_on_their_own_addresses():
    assert new_node('"HOST:7301"', '"HOST:9301"', prefix="127.0.0.") == ({"http.listen": "127.0.0.4:9301"}, [])
    assert new_node('"HOST:7301"', '"0.0.0.0:9301"', prefix="127.0.0.") == ({}, ["http.listen"])


@pytest.mark.slow
@pytest.mark.usefixtures("in_cluster")
def test_a_new_node_listens_like_the_others_and_the_steps_reach_it_there():
    for host in HOSTS:
        edit(f"{host}/node.toml", "0.0.0.0:7301", "127.0.0.1:7301")
        edit(f"{host}/node.toml", "0.0.0.0:7201", "[::]:8201")
    said = init("--move-node n3 n4")
    assert (str(node("n4").http.listen), str(node("n4").line.listen)) == ("127.0.0.1:7301", "[::]:8201")
    assert "has your settings from n3/node.toml: http.listen, line.listen" in said
    assert set(re.findall(r"--server ([\w:]+)", said)) == {"n1:8201", "n2:8201", "n4:8201"}
    assert "Your edits" not in said
    assert init("--update").startswith("No file has changed")


@pytest.mark.slow
@pytest.mark.usefixtures("in_cluster")
def test_what_a_new_node_lacks_is_named_before_it_starts():
    request = "openssl req -x509 -newkey ed25519 -nodes -keyout company.key -subj /CN=company"
    company = subprocess.check_output(request.split(), text=True)
    with open(CLUSTER / "n2/ca.pem", "a") as file:
        file.write(company)
    edit("n2/node.toml", "0.0.0.0:7401", "10.0.0.2:7401")
    edit("n3/yakt.service", "# ReadWritePaths", "ReadWritePaths")
    before_start = init("--add-nodes n4").partition("Start the nodes")[0]
    assert re.search("n4/node.toml, decide on .*: kafka.listen", before_start)
    assert re.search("n3/yakt.service: make .* n4/yakt.service", before_start)
    assert "n2/ca.pem has further CAs: add them to n4/ca.pem" in before_start


@pytest.mark.slow
@pytest.mark.usefixtures("in_cluster")
def test_a_new_node_inherits_from_a_file_in_utf_16():
    for host in HOSTS:
        edit(f"{host}/node.toml", '"User:CN=admin"', '"User:CN=admin", "User:CN=ann"')
    path = CLUSTER / "n1/node.toml"
    path.write_text(path.read_text(), "utf-16", newline="\r\n")
    init("--add-nodes n4")
    assert "User:CN=ann" in node("n4").super_users


@pytest.mark.slow
@pytest.mark.usefixtures("in_cluster")
def test_a_new_brokers_certificate_has_the_names_that_it_inherits():
    for host in ("n1", "b2", "b3"):
        edit(f"{host}/server.properties", ":9092\n", ":9092,OWN://localhost:9095\n")
    init("--update")
    init("--add-brokers b4")
    assert names("b4/broker14.pem") == {"b4", "localhost"}
    goal_of(read(CLUSTER.absolute()))
