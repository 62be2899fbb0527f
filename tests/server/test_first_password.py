"""A cluster that requires logins from its first start."""

from pathlib import Path

import pytest
import trio

from tests.config.samples import SMALL
from tests.kafka.harness import running_server
from tests.logs import capture_logs
from tests.node.cluster import parse
from yakt.config.file import parse_config
from yakt.image.access import AccessRules
from yakt.image.lookups import scram_credentials
from yakt.metadata.scram import is_password
from yakt.server.first_password import set_first_password

pytestmark = pytest.mark.usefixtures("autojump_clock")
CLOSED = SMALL + '[access]\nrequired = true\nsuper_users = ["User:admin"]\n'


async def test_the_first_password_comes_from_a_file_and_only_once(tmp_path: Path) -> None:
    file = tmp_path / "password"
    config = parse_config(f'{CLOSED}first_user = "admin"\nfirst_password_file = "{file}"\n', "f")
    async with running_server() as server:
        service = server.service
        service.submissions.access = AccessRules(config.super_users)
        with capture_logs() as logged:
            async with trio.open_nursery() as nursery:
                for _node in range(3):
                    nursery.start_soon(set_first_password, config, service)
                await trio.sleep(5)
                file.write_bytes(b"first\r\n")
        events = [one["event"] for one in logged]
        assert events == ["the first password is not set yet"] * 3 + ["the first password is set"]
        [credential] = scram_credentials(service.image, "admin")
        assert is_password("first", credential)

        service.submissions.access = None
        await service.submit(parse("SCRAM SET admin password=second"))
        await set_first_password(config, service)
        [credential] = scram_credentials(service.image, "admin")
        assert is_password("second", credential)

        await service.submit_all([parse("SCRAM SET ann password=third"), parse("SCRAM DELETE admin")])
        await set_first_password(config, service)
        assert not scram_credentials(service.image, "admin")


async def test_the_log_says_that_nobody_can_get_in_unless_somebody_has_a_password() -> None:
    async with running_server() as server:
        with capture_logs() as logged:
            await set_first_password(parse_config(CLOSED, "f"), server.service)
            await server.service.submit(parse("SCRAM SET admin password=p"))
            await set_first_password(parse_config(CLOSED, "f"), server.service)
    assert [one["event"].partition(":")[0] for one in logged] == ["no administrator can log in"]
