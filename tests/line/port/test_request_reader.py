"""The bytes of a client become requests, however they arrive, and within every limit."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from yakt.errors import RefusedError
from yakt.line import connection_commands
from yakt.line.grammar import ParsedLine
from yakt.line.port.request_reader import (
    LINES_AT_ONCE,
    REFUSAL_COST,
    REQUESTS_WAITING_MAX,
    RUNAWAY_SIZE_MAX,
    WAITING_SIZE_MAX,
    RequestReader,
)
from yakt.line.words import LINE_SIZE_MAX
from yakt.metadata.request import Origin, Request


def comparable(requests: list[ParsedLine]) -> list[object]:
    return [
        (parsed.tag, repr(parsed.request) if isinstance(parsed.request, RefusedError) else parsed.request)
        for parsed in requests
    ]


def parsed_lines(*parts: bytes, end: bool = True) -> list[ParsedLine]:
    reader = RequestReader("1.2.3.4:5")
    for part in parts:
        reader.feed(part)
    if end:
        reader.end()
    return list(reader.lines)


SCRIPT = (
    b'HELLO 1 client=me\r\n@a CONFIG SET topic/x a=1\n\n# no\nTOPIC DELETE x reason="\xc3\xa9 b"\nNOPE\n\xff\nPING\n'
)


def test_lines_become_requests_however_they_arrive() -> None:
    whole = comparable(parsed_lines(SCRIPT))
    assert len(whole) == 6
    assert comparable(parsed_lines(*(SCRIPT[place : place + 1] for place in range(len(SCRIPT))))) == whole
    for cut in range(len(SCRIPT)):
        assert comparable(parsed_lines(SCRIPT[:cut], SCRIPT[cut:])) == whole


def test_the_client_name_counts_from_the_next_line_on() -> None:
    requests = parsed_lines(b"TOPIC DELETE x\nHELLO client=me\nTOPIC DELETE x\n")
    first, _, last = [parsed.request for parsed in requests]
    assert isinstance(first, Request)
    assert isinstance(last, Request)
    assert (first.origin, last.origin) == (Origin("", "1.2.3.4:5"), Origin("me", "1.2.3.4:5"))


@pytest.mark.parametrize("cut", range(1, len(b"TOPIC DELETE orders")))
def test_a_line_cut_short_is_not_done(cut: int) -> None:
    requests = parsed_lines(b"PING\n" + b"TOPIC DELETE orders"[:cut])
    assert requests[0].request == connection_commands.Ping()
    assert all(isinstance(parsed.request, RefusedError) for parsed in requests[1:])
    assert len(requests) == 2


def test_an_overlong_line_is_refused_once_and_the_next_is_in_step() -> None:
    long = b"x" * (LINE_SIZE_MAX + 3)
    for parts in (
        [long[:40000], long[40000:] + b"\nPING\n"],
        [long[:LINE_SIZE_MAX], long[LINE_SIZE_MAX:], b"\n", b"PING\n"],
    ):
        codes = [
            ask.code if isinstance(ask := parsed.request, RefusedError) else ask for parsed in parsed_lines(*parts)
        ]
        assert codes == ["LINE_TOO_LONG", connection_commands.Ping()]


@pytest.mark.parametrize(("size", "refused"), [(LINE_SIZE_MAX, False), (LINE_SIZE_MAX + 1, True)])
@pytest.mark.parametrize("line_end", [b"\n", b"\r\n"])
def test_the_longest_line(size: int, refused: bool, line_end: bytes) -> None:
    line = b"# " + b"x" * (size - 2)
    parts = [line[:LINE_SIZE_MAX], line[LINE_SIZE_MAX:] + line_end + b"PING\n"]
    assert len(parsed_lines(*parts)) == 1 + refused


def test_endless_lines_end_the_conversation() -> None:
    reader = RequestReader("")
    fed = 0
    while not reader.is_over:
        reader.feed(b"x" * LINE_SIZE_MAX)
        fed += LINE_SIZE_MAX
        assert fed <= RUNAWAY_SIZE_MAX + 2 * LINE_SIZE_MAX
    assert [parsed.request.code for parsed in reader.lines if isinstance(parsed.request, RefusedError)] == [
        "LINE_TOO_LONG"
    ]


def take_all(reader: RequestReader) -> int:
    """What the listener does with requests that are answered at once."""
    count = len(reader.lines)
    reader.take(count, reader.size)
    reader.lines.clear()
    return count


def test_no_more_is_read_once_too_many_requests_wait() -> None:
    reader = RequestReader("")
    reader.feed(b"PING\n" * 5000 + b"QUI")
    assert len(reader.lines) == REQUESTS_WAITING_MAX
    assert not reader.wants_input
    count = 0
    while reader.lines:
        count += take_all(reader)
        reader.go_on()
        assert not reader.lines  # those that were taken are still counted
        reader.take(0, 0)
        reader.go_on()
    assert count == 5000
    assert reader.wants_input
    reader.feed(b"T\nPING\n")
    assert [parsed.request for parsed in reader.lines] == [connection_commands.Quit()]
    assert reader.is_over


def test_a_client_that_sends_long_lines_and_waits_is_not_read_from_any_more() -> None:
    reader = RequestReader("")
    line = b"CONFIG SET topic/x a=" + b"y" * 4000
    reader.feed(b"FETCH since=1 wait=20000\n")
    while reader.wants_input:
        reader.feed(b"\n".join([line] * 15) + b"\n")
    assert WAITING_SIZE_MAX <= reader.held_size < WAITING_SIZE_MAX + LINE_SIZE_MAX
    take_all(reader)
    assert not reader.wants_input
    reader.take(0, 0)
    assert reader.wants_input
    assert reader.held_size == 0


def test_lines_of_nonsense_are_parsed_a_few_at_a_time() -> None:
    reader = RequestReader("")
    reader.feed(b"NONSENSE\n" * 500)
    counts = []
    while reader.lines:
        counts.append(take_all(reader))
        reader.take(0, 0)
        reader.go_on()
    assert sum(counts) == 500
    assert max(counts) <= LINES_AT_ONCE // REFUSAL_COST


def test_comments_are_skipped_a_few_at_a_time() -> None:
    reader = RequestReader("")
    reader.feed(b"#\n" * 10_000 + b"PING\n")
    assert not reader.lines
    while reader.has_unparsed:
        reader.go_on()
    assert [parsed.request for parsed in reader.lines] == [connection_commands.Ping()]


@pytest.mark.parametrize("bom", [b"\xef\xbb\xbf", b""])
def test_a_script_with_a_byte_order_mark_is_read_as_without(bom: bytes) -> None:
    for parts in (
        [bom + b"PING\n", bom + b"PING\n"],
        [bom + b"PI", b"NG\n" + bom + b"ping\r\n"],
        [*[bom], b"PING\nPING\n"],
    ):
        assert [parsed.request for parsed in parsed_lines(*parts)] == [connection_commands.Ping()] * 2


def test_text_in_utf_16_gets_a_reason() -> None:
    """Each further line got a refusal about control characters."""
    for encoding in ("utf-16", "utf-16-le"):
        [parsed] = parsed_lines("PING\nPING\n".encode(encoding))
        assert isinstance(parsed.request, RefusedError)
        assert (parsed.request.message, parsed.request.hint) == ("this text is in UTF-16", "save it as UTF-8")


def test_lines_that_end_with_cr_alone_get_a_reason() -> None:
    reader = RequestReader("")
    reader.feed(b"# a comment\rPING\r")
    reader.end()
    [parsed] = reader.lines
    assert isinstance(parsed.request, RefusedError)
    assert parsed.request.message == "these lines end with CR alone, and were not executed"


def test_half_a_line_does_not_wait_for_ever() -> None:
    reader = RequestReader("")
    assert reader.feed(b"PING\n")
    assert not reader.feed(b"TOPIC DEL")
    reader.time_out()
    ping, refused = reader.lines
    assert ping.request == connection_commands.Ping()
    assert isinstance(refused.request, RefusedError)
    assert (refused.request.code, refused.request.maybe, reader.is_over) == ("BAD_SYNTAX", False, True)


def test_the_end_is_heard_after_the_lines_that_wait() -> None:
    reader = RequestReader("")
    reader.feed(b"PING\n" * 1500 + b"PIN")
    reader.end()
    assert not reader.is_over
    take_all(reader)
    reader.take(0, 0)
    reader.go_on()
    assert reader.is_over
    assert len(reader.lines) == 477
    assert isinstance(reader.lines[-1].request, RefusedError)


@pytest.mark.parametrize(
    ("first", "protocol"),
    [
        (b"GET / HTTP/1.1\r\nHost: x\r\n\r\nTOPIC DELETE x\n", "HTTP"),
        (b"post http://localhost/ HTTP/1.1\r\n", "HTTP"),
        (b"OPTIONS * HTTP/1.1\r\n", "HTTP"),
        (b"CONNECT a:1 HTTP/1.1\r\n\r\n", "HTTP"),
        (b"POST /" + b"a" * (LINE_SIZE_MAX - 6), "HTTP"),
        (b"\x16\x03\x01\x02\x00\x01", "TLS"),
    ],
)
@pytest.mark.parametrize("size", [1, 7, LINE_SIZE_MAX])
def test_other_protocols_get_one_hint(first: bytes, protocol: str, size: int) -> None:
    reader = RequestReader("")
    for place in range(0, len(first), size):
        reader.feed(first[place : place + size])
    reader.feed(b"\nTOPIC DELETE x\n")
    reader.end()
    [parsed] = reader.lines
    assert isinstance(parsed.request, RefusedError)
    assert parsed.request.details["protocol"] == protocol
    assert reader.is_over


def test_another_protocol_is_no_matter_after_the_first_line() -> None:
    assert len(parsed_lines(b"PING\nGET / HTTP/1.1\nPING\n")) == 3


@pytest.mark.parametrize("word", ["ruok", "srvr", "mntr", "isro"])
def test_a_zookeeper_word_needs_no_line_end(word: str) -> None:
    for parts in ([word.encode()], [word[:2].encode(), word[2:].encode()], [word.encode() + b"\n"]):
        reader = RequestReader("")
        for part in parts:
            reader.feed(part)
        assert [parsed.request for parsed in reader.lines] == [connection_commands.ZooKeeperWord(word)]
        assert reader.is_over


def test_datadogs_stat_needs_no_line_end_and_is_not_the_beginning_of_status() -> None:
    assert [parsed.request for parsed in parsed_lines(b"stat", end=False)] == [
        connection_commands.ZooKeeperWord("stat")
    ]
    [typed] = parsed_lines(b"st", b"at", b"us\n")
    assert isinstance(typed.request, Request)


_CHUNKS = st.lists(
    st.binary(max_size=40)
    | st.sampled_from(
        [b"PING\n", b"\n", b"QUIT\n", b"HELLO client=x\n", b"x" * 70, b"GET /", b"\x16", b"ruok", b"@t ", b'"']
    )
)


@given(_CHUNKS)
@example([b"\n", b"\0"])
@example([b"\x16", b"\0"])
def test_any_bytes_in_any_pieces(chunks: list[bytes]) -> None:
    data = b"".join(chunks)
    if any(word in data for word in (b"ruok", b"srvr", b"stat", b"mntr", b"isro")):
        return  # whole at once or not, that word may come before its line is known to end
    assert comparable(parsed_lines(*chunks)) == comparable(parsed_lines(data))
    assert len(parsed_lines(data)) <= data.count(b"\n") + 1


@pytest.mark.parametrize("keys", [b"\xff\xf4\xff\xfd\x06", b"\xff\xf4", b"\xff\xed\xff\xfd\x06"])
def test_telnets_interrupt_ends_the_input_and_drops_the_unfinished_line(keys):
    data = b"PING\r\nTOPIC DELETE a" + keys + b"\r\nTOPIC DELETE b\r\n"
    for cut in range(1, len(data)):
        reader = RequestReader("1.2.3.4:5")
        reader.feed(data[:cut])
        reader.feed(data[cut:])
        assert reader.is_over
        assert comparable(list(reader.lines)) == comparable(parsed_lines(b"PING\n"))


def test_other_bytes_are_not_taken_for_telnets_interrupt():
    assert len(parsed_lines(b"# \xc3\xbf\xc3\xb4\n\xff\n", b"\xf4\nPING\n")) == 3
    assert "not TLS" in parsed_lines(b"\x16\3\1\xff\xf4")[0].request.message


def test_lines_that_wait_for_a_login_are_still_read_after_an_interrupt():
    reader = RequestReader("1.2.3.4:5")
    reader.feed(b"AUTH a password=b\nPING\n\xff\xf4")
    assert not reader.wants_input
    reader.log_in("User:a")
    reader.go_on()
    assert (len(reader.lines), reader.is_over) == (2, True)
