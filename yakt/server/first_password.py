"""Sets the first password of a new cluster from a file, so that the cluster can require authentication from its first
start.
"""

import secrets
from pathlib import Path

import trio

from yakt.config.exposure import lockout_warning
from yakt.config.password_file import read_password
from yakt.config.settings import Config
from yakt.errors import RefusedError
from yakt.logger import logger
from yakt.metadata.answers import Answer
from yakt.metadata.commands import SetScramCredential
from yakt.metadata.records import UserScramCredentialRecord
from yakt.metadata.request import THIS_NODE, Options, Request
from yakt.metadata.scram import derive_credential
from yakt.metadata.scram_mechanisms import DEFAULT_MECHANISM, ITERATIONS_MIN
from yakt.node.service import NodeService

PAUSE_S = 1.0
_SALT_BYTES = 32


def first_credential(user: str, file: Path) -> UserScramCredentialRecord:
    """The first user's credential, for a cluster whose first records have other users too. Raises ValueError."""
    command = SetScramCredential(user, DEFAULT_MECHANISM, read_password(file), ITERATIONS_MIN)
    return derive_credential(command, secrets.token_bytes(_SALT_BYTES))


async def set_first_password(config: Config, service: NodeService) -> None:
    """Return once some user has a password, or after a warning if that cannot be arranged.

    Nothing is set if any user has a password. So a password that was changed stays changed, and a deleted user does not
    come back while any other has one.
    """
    user, file = config.access.first_user, config.access.first_password_file
    lockout, logged = lockout_warning(config), ""
    while file is not None or lockout is not None:
        try:
            await service.read_barrier()
        except RefusedError:
            await trio.sleep(PAUSE_S)
            continue
        if len(service.image.scram_table):
            return
        if file is None:
            logger.warning(str(lockout))
            return
        try:
            command = SetScramCredential(user, DEFAULT_MECHANISM, read_password(file), ITERATIONS_MIN)
        except ValueError as exc:
            if str(exc) != logged:
                logged = str(exc)
                hint = "fix the file that the setting first_password_file names; the node keeps trying"
                logger.warning("the first password is not set yet", reason=logged, hint=hint)
        else:
            # All nodes try this at once, and the first one wins.
            result = await service.submit(Request(command, THIS_NODE, Options(if_offset=service.applied_end_offset)))
            if isinstance(result, Answer):
                logger.info("the first password is set", user=user, file=str(file))
                return
        await trio.sleep(PAUSE_S)
