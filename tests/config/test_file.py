"""The configuration file: its defaults, and the message, line and path of every fault."""

from pathlib import Path

import pytest

from tests.config.samples import SMALL, TLS
from tests.support.example_config import full_example
from yakt.config.file import load_config, parse_config
from yakt.config.settings import Config, Listener, LogConfig, QuorumConfig
from yakt.errors import ConfigError
from yakt.net.address import Address

CONF = Path(__file__).parents[2] / "conf"


def faults_of(text: str) -> list[str]:
    """The messages about a file named `f`."""
    with pytest.raises(ConfigError) as refused:
        parse_config(text, "f")
    return list(refused.value.problems)


@pytest.mark.parametrize("number", [1, 2, 3])
def test_the_configurations_in_conf(number: int) -> None:
    config = load_config(CONF / f"node{number}.toml")
    assert config.cluster.id == "eWFrdC1kZW1vLWNsdXN0ZQ"
    assert [(voter.id, str(voter.address)) for voter in config.cluster.voters] == [
        (1, "127.0.0.1:7101"),
        (2, "127.0.0.1:7102"),
        (3, "127.0.0.1:7103"),
    ]
    assert config.node.id == number
    assert config.node.data == Path(f"data/node{number}")
    assert str(config.peer.listen) == str(config.peer.advertised) == f"127.0.0.1:710{number}"
    assert str(config.line.listen) == str(config.line.advertised) == f"127.0.0.1:720{number}"
    assert config.http is not None
    assert str(config.http.listen) == str(config.http.advertised) == f"127.0.0.1:730{number}"
    assert config.kafka is not None
    assert str(config.kafka.listen) == str(config.kafka.advertised) == f"127.0.0.1:740{number}"


def test_the_full_example_has_the_defaults() -> None:
    written = parse_config(full_example(1), "f")
    left_out = parse_config(SMALL, "f")
    assert (written.quorum, written.controller, written.log) == (left_out.quorum, left_out.controller, left_out.log)
    assert written.quorum == QuorumConfig(election_timeout_ms=300, fetch_timeout_ms=600, kraft_version=0)
    assert written.log == LogConfig(
        snapshot_bytes=20971520,
        snapshot_interval_ms=3600000,
        segment_bytes=1073741824,
        retention_bytes=None,
        retention_ms=604800000,
    )


def test_defaults() -> None:
    config = parse_config(SMALL + "[http]\n[kafka]\n", "f")
    assert config.peer == Listener(Address("10.0.0.1", 7101), Address("10.0.0.1", 7101), tls=None)
    assert config.line == Listener(Address("127.0.0.1", 7201), Address("127.0.0.1", 7201))
    assert config.http == Listener(Address("127.0.0.1", 7301), Address("127.0.0.1", 7301))
    assert config.kafka == Listener(Address("127.0.0.1", 7401), Address("127.0.0.1", 7401))


def test_a_listener_on_a_wildcard_address_advertises_the_host_of_the_voter() -> None:
    config = parse_config(SMALL + '[line]\nlisten = "0.0.0.0:0"\n[peer]\nlisten = "[::]:7101"\n', "f")
    assert config.line.listen == Address("0.0.0.0", 0)
    assert config.line.advertised == Address("10.0.0.1", 0)
    assert config.line.advertised_address(40123) == Address("10.0.0.1", 40123)
    assert config.peer.advertised_address(7101) == Address("10.0.0.1", 7101)


def test_an_advertised_address_is_not_changed() -> None:
    config = parse_config(SMALL + '[line]\nlisten = "0.0.0.0:7201"\nadvertised = "kafka.example:9"\n', "f")
    assert config.line.advertised_address(7201) == Address("kafka.example", 9)


@pytest.mark.parametrize(
    ("line", "tables"),
    [
        ("retention_ms = 60000", "[log]"),
        ("broker_session_timeout_ms = 3000", "[controller]"),
        ('advertised = "n1:7401"', "[peer] or [line] or [http] or [kafka]"),
    ],
)
def test_a_setting_that_is_appended_to_a_file_is_sent_to_its_table(line: str, tables: str) -> None:
    text = (CONF / "node1.toml").read_text()
    [message] = faults_of(f"{text}{line}\n")
    assert f"which belongs to {tables}: move it below that header" in message
    assert "did you mean" not in message

    header = tables.split()[-1]
    with_header = text if header in text else f"{text}{header}\n"
    parse_config(with_header.replace(header, f"{header}\n{line}"), "f")


def test_a_key_that_may_be_misplaced_or_shortened_gets_both_suggestions() -> None:
    [message] = faults_of(SMALL + '[tokens]\nkey = "k"\n')
    assert "belongs to [tls]" in message
    assert 'did you mean "key_file"?' in message


def test_a_key_of_a_voter_is_not_sent_to_a_table() -> None:
    [message] = faults_of(SMALL.replace("{ id = 2, ", '{ id = 2, listen = "h:1", '))
    assert "belongs to" not in message


def test_voters_are_found_by_id() -> None:
    cluster = parse_config(SMALL, "f").cluster
    assert {voter.id: voter.address for voter in cluster.voters}[2] == Address("10.0.0.2", 7101)


def test_equal_files_give_equal_configurations() -> None:
    assert parse_config(SMALL, "f") == parse_config(SMALL, "g")
    assert isinstance(hash(parse_config(SMALL, "f")), int)


VOTER_1 = '    { id = 1, address = "10.0.0.1:7101" },\n'


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ('id = "test"', 'id = ""', 'f:2: the text "" is not allowed: 1 to 255 printable'),
        ('id = "test"', 'id = "ä"', 'f:2: the text "ä" is not allowed'),
        ('id = "test"', f'id = "{"x" * 256}"', "f:2: the text"),
        ('id = "test"', "id = 7", "f:2: text in quotes is needed, found 7 @ $.cluster.id"),
        ('id = "test"\n', "", "f:1: is missing @ $.cluster.id"),
        ("id = 1\ndata", 'id = "1"\ndata', 'f:8: a whole number is needed, found the text "1": remove the quotes @'),
        ("id = 1\ndata", "id = true\ndata", "f:8: a whole number is needed, found true @ $.node.id"),
        ("id = 1\ndata", "id = 1.0\ndata", "f:8: a whole number is needed, found 1.0 @ $.node.id"),
        ("id = 1\ndata", "id = 1979-05-27\ndata", "found the time 1979-05-27 @ $.node.id"),
        ("id = 1\ndata", "id = -1\ndata", "f:8: -1 is too small, at least 0 @ $.node.id"),
        ("id = 1\ndata", "id = 2147483648\ndata", "f:8: 2147483648 is too large, at most 2147483647 @ $.node.id"),
        (
            "id = 1\ndata",
            "id = 3\ndata",
            "f:8: 3 is not the id of a voter; the voters are 1, 2. A node that joins needs an address of its own: "
            '[peer] listen = "HOST:PORT" @ $.node.id',
        ),
        ('data = "d"', 'data = ""', 'f:9: a directory is needed, found the text "" @ $.node.data'),
        ('data = "d"', 'dta = "d"', 'f:9: unknown key "dta", did you mean "data"? @ $.node.dta'),
        (VOTER_1, VOTER_1 * 2, "f:5: 1 is also the id of voters[0] @ $.cluster.voters[1].id"),
        (VOTER_1, VOTER_1 * 2, 'f:5: "10.0.0.1:7101" is also the address of voters[0] @ $.cluster.voters[1].address'),
        ('"10.0.0.2:7101"', '"10.0.0.2:0"', 'f:5: "10.0.0.2:0": peers cannot connect to port 0'),
        ('"10.0.0.2:7101"', '"[::]:7101"', 'f:5: "[::]:7101": peers cannot connect to a wildcard'),
        ('"10.0.0.2:7101"', '"10.0.0.2"', 'f:5: "10.0.0.2" is not host:port @ $.cluster.voters[1].address'),
        ("{ id = 2, ", "{ ", "f:5: is missing @ $.cluster.voters[1].id"),
        ('{ id = 2, address = "10.0.0.2:7101" }', "2", "f:5: a table is needed, found 2 @ $.cluster.voters[1]"),
        ("[node]", "voters2 = 1\n[node]", 'f:7: unknown key "voters2", did you mean "voters"? @ $.cluster.voters2'),
        ("[node]", "[nodes]", 'f:7: unknown table or key "nodes", did you mean "node"? @ $.nodes'),
        ("[node]", "[nodes]", "f: the table [node] is missing @ $.node"),
        ("[node]", "[zzz]\n[node]", 'f:7: unknown table or key "zzz", expected one of cluster, node, peer, line'),
        ("[node]", "[log]\nsegment_bytes = 4095\n[node]", "f:8: 4095 is too small, at least 4096 bytes"),
        ("[node]", "[log]\nsegment_bytes = 2147483648\n[node]", "is too large, at most 2147483647 bytes"),
        ("[node]", "[log]\nretention_ms = 99\n[node]", "f:8: 99 is too small, at least 100 ms @ $.log.retention_ms"),
        ("[node]", "[log]\nretention_ms = 9223372036854775808\n[node]", "too large"),
        ("[node]", "[quorum]\nfetch_timeout_ms = 99\n[node]", "at least 100 ms @ $.quorum.fetch_timeout_ms"),
        ("[node]", "[quorum]\nkraft_version = 2\n[node]", "2 is too large, at most 1 @ $.quorum.kraft_version"),
        (
            "[node]",
            "[quorum]\nkraft_version = true\n[node]",
            "a whole number is needed, found true @ $.quorum.kraft_version",
        ),
        (
            "[node]",
            "[quorum]\nkraft_version = 1\n[node]",
            "1 needs the table [kafka]",
        ),
        ("[node]", "[quorum]\nelection = 1\n[node]", 'did you mean "election_timeout_ms"? @ $.quorum.election'),
        ("[node]", "[controller]\ndefault_replication = 0\n[node]", "at least 1 @ $.controller.default_replication"),
        ("[node]", "[controller]\nunclean_leader_election = 1\n[node]", "true or false is needed, found 1"),
        ("[node]", '[controller]\nsuper_users = ["admin"]\n[node]', "TYPE:NAME, such as User:admin"),
        (
            "[node]",
            '[controller]\nsuper_users = "User:a"\n[node]',
            'f:8: an array of texts, ["…"], is needed, found the text "User:a" @ $.controller.super_users',
        ),
        ("[node]", "[controller]\ndefault_replication = 32768\n[node]", "at most 32767"),
        ("[node]", "[line]\nlisten = 7201\n[node]", "f:8: text in quotes is needed, found 7201 @ $.line.listen"),
        ("[node]", "[line]\nport = 7201\n[node]", 'unknown key "port"'),
        (
            "[node]",
            '[line]\nadvertised = "0.0.0.0:1"\n[node]',
            'f:8: "0.0.0.0:1": clients cannot connect to a wildcard',
        ),
        ("[node]", '[line]\nlisten = "10.0.0.1:7101"\n[node]', 'f:8: "10.0.0.1:7101" is used by the peer listener'),
        ("[node]", '[line]\nlisten = "[::]:7101"\n[node]', "is used by the peer listener"),
        ('[cluster]\nid = "test"', 'cluster = 3\n[c]\nid = "test"', "f:1: a table is needed, found 3 @ $.cluster"),
        ('data = "d"', 'data = "d', "f:9: this is not TOML: "),
        ('data = "d"', 'data = "d"\ndata = "e"', "f:10: this is not TOML: Cannot overwrite a value"),
    ],
)
def test_fault(old: str, new: str, message: str) -> None:
    assert SMALL.count(old) == 1
    assert any(message in line for line in faults_of(SMALL.replace(old, new))), faults_of(SMALL.replace(old, new))


@pytest.mark.parametrize("voters", ["[]", "3", '"1@a:1"', '{ id = 1, address = "a:1" }'])
def test_voters_must_be_an_array_that_is_not_empty(voters: str) -> None:
    [message] = faults_of(f'[cluster]\nid = "c"\nvoters = {voters}\n[node]\nid = 1\ndata = "d"\n')
    assert message.startswith("f:3: ")
    assert message.endswith(" @ $.cluster.voters")


def test_all_faults_are_reported_in_the_order_of_the_file() -> None:
    text = """\
[cluster]
id = "nö good"
voters = [
    { id = 1, address = "127.0.0.1:7101" },
    { id = 1, address = "127.0.0.1:7101" },
    { id = true, adress = "127.0.0.1:7103" },
]
[node]
id = "1"
[line]
listen = "127.0.0.1"
[log]
segment_bytes = 1
retention_ms = 1.5
[kafka]
listen = "127.0.0.1:7301"
[http]
"""
    assert [message.split(" @ ")[1] + ":" + message.split(":")[1] for message in faults_of(text)] == [
        "$.cluster.id:2",
        "$.cluster.voters[1].id:5",
        "$.cluster.voters[1].address:5",
        "$.cluster.voters[2].id:6",
        "$.cluster.voters[2].address:6",
        "$.cluster.voters[2].adress:6",
        "$.node.data:8",
        "$.node.id:9",
        "$.line.listen:11",
        "$.log.segment_bytes:13",
        "$.log.retention_ms:14",
        "$.kafka.listen:16",
    ]


@pytest.mark.parametrize("text", ["", "\n", "# [cluster]\n"])
def test_a_file_without_settings(text: str) -> None:
    assert faults_of(text) == ["f: has no settings: a configuration needs at least the tables [cluster] and [node]"]


def test_a_missing_table() -> None:
    assert faults_of("[line]\n") == [
        "f: the table [cluster] is missing @ $.cluster",
        "f: the table [node] is missing @ $.node",
    ]


def test_deep_nesting_is_a_fault() -> None:
    assert len(faults_of("x = " + "[" * 100_000)) == 1


def test_files_that_cannot_be_read(tmp_path: Path) -> None:
    def message_of(path: Path) -> str:
        with pytest.raises(ConfigError) as refused:
            load_config(path)
        [problem] = refused.value.problems
        return problem.removeprefix(str(path))

    assert message_of(tmp_path / "none.toml") == (
        ": cannot be read: No such file or directory; `yakt example-config DIRECTORY` writes one to start from"
    )
    assert message_of(tmp_path) == ": cannot be read: Is a directory"
    latin = tmp_path / "latin.toml"
    latin.write_bytes(b"[cluster]\n# caf\xe9\n")
    assert message_of(latin) == ": line 2 has the byte 0xe9, which is not UTF-8: save the text as UTF-8"
    large = tmp_path / "large.toml"
    large.write_bytes(b"#" * (1 << 20) + b"\n")
    assert message_of(large) == ": is longer than 1048576 bytes; is it a configuration?"


def test_messages_begin_with_the_name_of_the_file(tmp_path: Path) -> None:
    file = tmp_path / "node.toml"
    file.write_text(SMALL.replace("10.0.0.2:7101", "10.0.0.2"))
    with pytest.raises(ConfigError, match=r"node\.toml:5: "):
        load_config(file)
    file.write_text(SMALL)
    assert isinstance(load_config(file), Config)


CONF_1 = (CONF / "node1.toml").read_text(encoding="utf-8")


@pytest.mark.parametrize(
    "data",
    [
        CONF_1.encode("utf-8-sig"),
        CONF_1.encode("utf-16"),
        CONF_1.encode("utf-16-le"),
        CONF_1.replace("\n", "\r\n").encode(),
        CONF_1.replace("\n", "\r").encode(),
        CONF_1.replace("\n", "\r\n", 10).encode(),
        CONF_1.rstrip("\n").encode(),
    ],
    ids=["byte order mark", "UTF-16", "UTF-16 without a mark", "CRLF", "CR", "mixed line ends", "no last line end"],
)
def test_a_file_saved_again_by_another_editor_is_read(tmp_path: Path, data: bytes) -> None:
    (tmp_path / "node1.toml").write_bytes(data)
    assert load_config(tmp_path / "node1.toml") == load_config(CONF / "node1.toml")


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ('"test"', "“test”", 'column 6 has the character U+201C (left double quotation mark): replace it by "'),
        (
            '= "test"',
            '=\u00a0"test"',
            "column 5 has the character U+00A0 (no-break space): replace it by a normal space",
        ),
        ('id = "t', 'id\u2003= "t', "column 3 has the character U+2003 (em space): replace it by a normal space"),
        ('= "test"', "= –1", "column 6 has the character U+2013 (en dash): replace it by -"),
        ('id = "t', 'id ＝ "t', "column 4 has the character U+FF1D (fullwidth equals sign): replace it by ="),
        ('id = "t', '\ufeffid = "t', "column 1 has the character U+FEFF (zero width no-break space): remove it"),
        (
            "[cluster]",
            "[cluster]\n```toml",
            "a line with ``` is not TOML: it marks code in Markdown, so remove it",
        ),
    ],
)
def test_characters_of_word_processors_and_web_pages_are_named(old: str, new: str, message: str) -> None:
    assert faults_of(SMALL.replace(old, new, 1)) == [f"f:2: {message}"]


@pytest.mark.parametrize("blank", [" ", "\u00a0"])
def test_blanks_at_the_ends_of_a_text_do_not_count(blank: str) -> None:
    """With one after `data`, the node started with a new, empty directory, and had no vote."""
    assert parse_config(
        SMALL.replace('7101"', f'7101{blank}"').replace('"d"', f'"{blank}d{blank}"'), "f"
    ) == parse_config(SMALL, "f")


@pytest.mark.parametrize(
    ("written", "advice"),
    [
        ("data", "Invalid value, column 8: write strings in quotes, and true and false in lower case"),
        ("127.0.0.1:1", "column 13: write strings in quotes, and numbers without units"),
        ('"data', "the closing quotation mark is missing"),
        (r'"C:\data"', r"write a backslash as \\"),
    ],
)
def test_syntax_errors_come_with_advice(written: str, advice: str) -> None:
    [message] = faults_of(SMALL.replace('"d"', written))
    assert message.startswith("f:9: this is not TOML: ")
    assert message.endswith(advice)


@pytest.mark.parametrize("data", ["~/data", "$HOME/data"])
def test_a_directory_is_not_expanded_as_in_a_shell(data: str) -> None:
    """The node made a directory called `~`."""
    [message] = faults_of(SMALL.replace('"d"', f'"{data}"'))
    assert message.startswith(f'f:9: the text "{data}" is not a full path: write it out, or ./{data} for a directory')
    assert parse_config(SMALL.replace('"d"', f'"./{data}"'), "f").node.data == Path(data)


def test_a_further_node_on_all_addresses_says_where_it_is_reached() -> None:
    """Its host cannot be taken from the voters."""
    further = SMALL.replace("id = 1\ndata", "id = 3\ndata") + '[peer]\nlisten = "0.0.0.0:7101"\n'
    [fault] = faults_of(further)
    assert 'add advertised = "HOST:7101" @ $.peer.listen' in fault
    assert parse_config(further + 'advertised = "n3.example:7101"\n', "f").node.id == 3


def test_with_a_certificate_all_listeners_use_tls() -> None:
    config = parse_config(TLS + "[http]\n[kafka]\ntls = false\n", "f")
    assert {name: one.tls for name, one in config.listeners.items()} == {
        "peer": True, "line": True, "http": True, "kafka": False
    }  # fmt: skip
    assert parse_config(TLS + '[peer]\ntls = "optional"\n', "f").peer.tls == "optional"
    assert not any(one.tls for one in parse_config(SMALL, "f").listeners.values())
    assert config.tls is not None
    assert config.tls.principal == "subject"


@pytest.mark.parametrize(
    ("written", "protocol"),
    [
        (SMALL + "[kafka]\n", "PLAINTEXT"),
        (SMALL + '[kafka]\nprotocol = "SASL_PLAINTEXT"\n', "SASL_PLAINTEXT"),
        (TLS + "[kafka]\n", "SSL"),
        (TLS + "[kafka]\ntls = false\n", "PLAINTEXT"),
        (TLS + '[kafka]\nprotocol = "PLAINTEXT"\n', "PLAINTEXT"),
        (TLS + '[kafka]\nprotocol = "SASL_SSL"\ntls = true\n', "SASL_SSL"),
    ],
)
def test_the_security_protocol_for_kafkas_clients(written: str, protocol: str) -> None:
    listener = parse_config(written, "f").kafka
    assert listener is not None
    assert listener.security_protocol == protocol
    assert listener.tls is protocol.endswith("SSL")
    assert listener.has_sasl is protocol.startswith("SASL")


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        (
            SMALL + "[line]\ntls = true\n",
            "f:11: TLS needs the table [tls], with certificate, key and authorities @ $.line.tls",
        ),
        (TLS + "[peer]\ntls = false\n", "f:15: with a table [tls], nodes always use TLS among themselves; "),
        (TLS + '[peer]\ntls = "maybe"\n', 'f:15: true or "optional" is needed, found the text "maybe" @ $.peer.tls'),
        (TLS + '[line]\ntls = "optional"\n', "f:15: true or false is needed, found "),
        (SMALL + '[tls]\nkey = "k.pem"\nauthorities = "a.pem"\n', "f:10: is missing @ $.tls.certificate"),
        (
            TLS + 'principal = "CN"\n',
            'f:14: "subject" or "cn" is needed, or rules such as "RULE:…,DEFAULT", found the text "CN" @ $.tls',
        ),
        (SMALL + '[kafka]\nprotocol = "SASL"\n', 'f:11: the text "SASL" is not allowed: choose "PLAINTEXT", "SSL", '),
        (
            SMALL + '[kafka]\nprotocol = "SASL_SSL"\n',
            'f:11: "SASL_SSL" needs the table [tls], with certificate, key and authorities @ $.kafka.protocol',
        ),
        (
            TLS + '[kafka]\ntls = false\nprotocol = "SSL"\n',
            'f:16: "SSL" contradicts tls = false: remove that line @ $.kafka.protocol',
        ),
        (TLS + '[kafka]\nprotocol = "SASL_PLAINTEXT"\ntls = true\n', 'f:15: "SASL_PLAINTEXT" contradicts tls = true'),
        (SMALL + '[line]\nprotocol = "SSL"\n', 'f:11: unknown key "protocol", '),
        (TLS.replace('"k.pem"', '""'), 'f:12: a file is needed, found the text "" @ $.tls.key'),
    ],
)
def test_faults_about_tls(text: str, fault: str) -> None:
    assert any(line.startswith(fault) for line in faults_of(text)), faults_of(text)


def test_a_certificate_that_cannot_be_read_is_a_fault_with_its_line(tmp_path: Path) -> None:
    file = tmp_path / "node1.toml"
    file.write_text(TLS.replace("c.pem", str(tmp_path / "c.pem")))
    with pytest.raises(ConfigError) as refused:
        load_config(file)
    [line] = refused.value.problems
    assert line.startswith(f'{file}:11: "{tmp_path}/c.pem" cannot be read: No such file or directory; ')
    assert line.endswith(" @ $.tls.certificate")


def test_a_number_with_thousands_of_digits_is_refused_in_one_line() -> None:
    with pytest.raises(ConfigError, match="thousands of digits"):
        parse_config(f"[node]\nid = {'9' * 5000}\n", "f")


def test_the_name_of_the_listener_is_in_capitals_as_kafka_compares_it() -> None:
    assert parse_config(SMALL + '[kafka]\nlistener_name = "ctrl-9090"\n', "f").kafka.listener_name == "CTRL-9090"
    assert parse_config(SMALL + "[kafka]\n", "f").kafka.listener_name == ""
    with pytest.raises(ConfigError, match=r"one name of the brokers' controller\.listener\.names"):
        parse_config(SMALL + '[kafka]\nlistener_name = "A,B"\n', "f")


@pytest.mark.parametrize("form", ["{} = 1", "[{}]", "[[{}]]", "node = {{ {} = 1 }}"])
@pytest.mark.parametrize("parts", [33, 990])
def test_a_key_with_too_many_parts_is_refused(form: str, parts: int) -> None:
    with pytest.raises(ConfigError, match="beyond 32 levels"):
        parse_config(form.format(".".join("a" * parts)), "file")


def test_the_acl_for_monitoring_may_not_close_a_cluster_that_is_open_without_acls() -> None:
    is_open, monitoring = "allow_without_acl = true\n", 'first_monitoring_user = "prometheus"\n'
    [fault] = faults_of(f"{SMALL}\n[access]\n{is_open}{monitoring}")
    assert "Remove first_monitoring_user" in fault
    for setting in (is_open, monitoring):
        parse_config(f"{SMALL}\n[access]\n{setting}", "f")


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ('client_certificates = "required"', 'needs protocol = "SSL"'),
        ('mechanisms = ["PLAIN"]', 'need protocol = "SASL_SSL"'),
        ('protocol = "SASL_PLAINTEXT"\nmechanisms = []', "at least one mechanism"),
        ('protocol = "SASL_PLAINTEXT"\nmechanisms = ["OAUTHBEARER"]', "is not allowed"),
    ],
)
def test_a_restriction_that_the_kafka_listener_cannot_enforce_is_refused(settings: str, words: str) -> None:
    with pytest.raises(ConfigError, match=words):
        parse_config(f"{SMALL}[kafka]\n{settings}\n", "f")
