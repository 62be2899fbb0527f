"""Values in the notation of another program are not misread in silence."""

import json

import pytest

from tests.config.samples import SMALL, TLS
from yakt.config.exposure import port_warnings
from yakt.config.file import parse_config


def remarks(text: str) -> list[str]:
    return [one for one in port_warnings(parse_config(text, "f")) if " @ $." in one]


@pytest.mark.parametrize(
    ("data", "remark"),
    [
        ("/var/lib/${HOSTNAME}", "${HOSTNAME} is not replaced"),
        ("/var/lib/$HOSTNAME/x", "$HOSTNAME is not replaced"),
        ("/var/lib/$(POD_NAME)", "$(POD_NAME) is not replaced"),
        ("/var/lib/%H", "%H is not replaced"),
        ("/a/k1,/b/k2", "one directory name"),
    ],
)
def test_directories(data: str, remark: str) -> None:
    [found] = remarks(SMALL.replace('"d"', f'"{data}"'))
    assert remark in found
    assert found.endswith("@ $.node.data")


def test_files_of_certificates() -> None:
    [found] = remarks(TLS.replace("k.pem", "keys/${POD}.pem"))
    assert found.endswith("@ $.tls.key")


@pytest.mark.parametrize("table", ["access", "controller"])
@pytest.mark.parametrize(
    ("principal", "remark"),
    [
        ("User:a;User:b", '"User:a", "User:b"'),
        ("User:a, User:b", '"User:a", "User:b"'),
        ("User:CN=a, O=b", 'mean "User:CN=a,O=b"'),
        ("User:cn = a", 'mean "User:CN=a"'),
        ("User:/O=b/CN=a", 'mean "User:CN=a,O=b"'),
        ("user: a", 'mean "User:a"'),
        ("User:*", "not for all users"),
        ("User:${ADMIN}", "is not replaced"),
    ],
)
def test_principals(table: str, principal: str, remark: str) -> None:
    [found] = remarks(f'{SMALL}[{table}]\nsuper_users = ["User:ok", "{principal}"]\n')
    assert remark in found
    assert found.endswith(f"@ $.{table}.super_users[1]")


def test_ordinary_values_get_no_remark() -> None:
    principals = ["User:admin", "User:CN=Ann Lee,O=Example\\, Inc.", "User:CN=a\\;b", "Group:x", "User:a/b@REALM"]
    assert remarks(f"{TLS}[access]\nsuper_users = {json.dumps(principals)}\n") == []
