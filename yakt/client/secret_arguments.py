"""Keeps passwords out of the messages about arguments of `yakt` that take none, unlike those of other programs."""

import re
from collections.abc import Sequence

from yakt.metadata.secret_text import REDACTED, SECRET_WORD, without_secrets

_FLAG = r"--[a-z][a-z.-]*(?==|$)|-[A-Za-z]"


def shown_arguments(unknown: Sequence[str], given: Sequence[str]) -> str:
    """The arguments that a subcommand does not know. If the `given` ones suggest a login, only flags are named."""
    text = " ".join(given)
    suggests_login = re.search(rf"(?:^| )(?:--user|--?[a-z.-]*(?:{SECRET_WORD}|pas|pw|token)|-[puaw])", text)
    if not suggests_login and without_secrets(text) == text:
        return " ".join(unknown)
    return " ".join(flag[0] if (flag := re.match(_FLAG, word)) else REDACTED for word in unknown)


def shown_user(user: str) -> str:
    """The name of a user, without the password in curl's form `NAME:PASSWORD`, or in a similar one."""
    return re.sub(r"(?s)(?<=[:\s,=/%]).+", REDACTED, user)
