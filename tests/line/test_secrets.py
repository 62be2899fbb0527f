"""An error about a line with a secret still says what is wrong. tests/test_garbled_secrets.py searches for leaks."""

import pytest

from yakt.line.grammar import usage_fault


@pytest.mark.parametrize(
    ("line", "words"),
    [
        (
            "CONFIG SET broker/1 ssl.key.password=correct horse",
            "[redacted] in column 46; text with spaces needs quotes",
        ),
        ("CONFIG SET broker/1 plugin.key=correct лошадь", "an extra argument, [redacted] in column"),
        (f"CONFIG SET broker/1 plugin.key={'a:' * 5000} horse", "an extra argument, [redacted] in column"),
        ("CONFIG SET broker/1 ssl.key.password=horse check=perhaps", "not perhaps"),
        ("CONFIG SET broker/1 log.retention.ms=5 days", "an extra argument, days,"),
        ("SCRAM SET bob password=horse mechansim=SCRAM-SHA-512", "did-you-mean=mechanism"),
        ('CONFIG SET broker/1 sasl.jaas.config=M required password="horse";', "text follows a closing quote"),
        ("SCRAM SET bob pasword=horse", "did-you-mean=password"),
    ],
)
def test_an_error_hides_only_what_may_be_a_secret(line, words):
    fault = usage_fault(line)
    assert words in fault
    assert "horse" not in fault
