"""One HTTP request as its handler sees it, and the commands that it runs on the node's service."""

from collections.abc import Mapping
from typing import TypeAlias

import attrs
import msgspec

from yakt.errors import RefusedError
from yakt.line.binding import BadValueError, arguments_of, check_command, read_options
from yakt.line.common_options import PAGING
from yakt.line.declarations import COMMANDS
from yakt.line.registry import CommandSpec
from yakt.metadata.answers import Answer, Value
from yakt.metadata.commands import Command
from yakt.metadata.errors import after_change
from yakt.metadata.properties import PROPERTIES
from yakt.metadata.queries import AdminCommand, CheckPermissions, ListFeatures, Query
from yakt.metadata.request import THIS_NODE, Confirmation, Options, Origin, Request
from yakt.node.interface import MetadataService

ServiceCommand: TypeAlias = Command | Query | AdminCommand

_WAITING = ("timeout", "forward")
"""The options that apply to every command of a request."""
_STATUS = COMMANDS.get("STATUS")
_FIELD_NAMES: Mapping[str, Mapping[str, str]] = {
    "BROKER": {
        "id": "brokerId", "host": "brokerHost", "port": "brokerPort", "protocol": "securityProtocol", "rack": "rackId",
        "session": "sessionMs",
    },
    "PARTITION": {"partition": "partitionId", "isr": "ISR"},
    "PRODUCER": {"producer": "producerId", "broker": "brokerId", "epoch": "brokerEpoch", "id": "producerId"},
}  # fmt: skip
"""The JSON fields that stand for arguments of a line, by the line's first word and the name of the argument."""


@attrs.define
class ApiRequest:
    """Runs the commands that it takes to answer one HTTP request.

    `parameters` are the query parameters. They are options of the command's line (`timeout=`, `request=`, `limit=`, …)
    and mean the same. The commands share one confirmation of the leadership.
    """

    service: MetadataService
    origin: Origin
    parameters: dict[str, str]
    route_parameters: dict[str, str] = attrs.Factory(dict)
    """The parameters that `take_parameter` removed from `parameters`."""
    warnings: list[str] = attrs.field(init=False, factory=list)
    """The `warning=` of each write, in order. That of a read is about a question which the client has not asked."""
    _has_written: bool = attrs.field(init=False, default=False)
    _confirmation: Confirmation = attrs.field(init=False, factory=Confirmation)

    def take_parameter(self, name: str) -> str | None:
        """Remove a parameter that the route itself defines. None if it is missing or empty."""
        value = self.parameters.pop(name, None)
        if value:
            self.route_parameters[name] = value
        return value or None

    async def run(self, command: ServiceCommand) -> Answer:
        """Run the command that the request is about, with all of the request's parameters. Raises RefusedError."""
        return await self._submit(*self.prepare(command))

    def prepare(self, command: ServiceCommand) -> tuple[ServiceCommand, Options, Origin]:
        """The command with the request's parameters. Raises RefusedError if one of them is wrong."""
        spec, _ = arguments_of(command)
        self._refuse_set_parameters(spec, command)
        fields, options, origin = read_options(spec, self.parameters, self.origin)
        return msgspec.structs.replace(command, **fields) if fields else command, options, origin

    async def run_related(self, command: ServiceCommand, *, min_offset: int | None = None) -> Answer:
        """Run another command that the request needs, with its `timeout`, `forward` and `read`. Raises RefusedError.

        `min_offset`: a query waits until this node has applied that offset. The offset is that of a write of this
        request, whose result the client gets to see whether or not it may read anything else.
        """
        options = self._waiting_options()
        if min_offset is None:
            return await self._submit(command, options, self.origin)
        return await self._submit(command, msgspec.structs.replace(options, min_offset=min_offset), THIS_NODE)

    async def run_for_node(self, command: Query | AdminCommand) -> Answer:
        """Run a query on behalf of this node, whose result the client does not see. Raises RefusedError."""
        return await self._submit(command, self._waiting_options(), THIS_NODE)

    async def look_up(self, query: Query) -> Answer:
        """Ask for the client what this node has applied by now, without asking the leader. Raises RefusedError."""
        return await self._submit(query, msgspec.structs.replace(self._waiting_options(), read="local"), self.origin)

    async def require(self, *commands: ServiceCommand) -> None:
        """Raises RefusedError unless the client has the permissions for all these commands. A request that gives
        several asks this first, so that a refusal changes nothing."""
        if self.service.requires_login:
            await self.run_related(CheckPermissions(commands))

    async def may(self, command: ServiceCommand, *, is_local: bool = False) -> bool:
        """Whether the client has the permission for this command. Raises RefusedError if that cannot be found out.

        `is_local`: the ACLs that this node has applied by now decide, as they do for the events of a watch.
        """
        if not self.service.requires_login:
            return True
        ask = self.look_up if is_local else self.run_related
        try:
            await ask(CheckPermissions((command,)))
        except RefusedError as refusal:
            if refusal.code != "FORBIDDEN":
                raise
            return False
        return True

    async def wait_until_current(self) -> None:
        """Wait until this node has applied all that was committed when the request came, unless it has `read=local`."""
        if self.parameters.get("read") != "local":
            await self.run_related(ListFeatures())

    def reported(self, refusal: RefusedError) -> RefusedError:
        """The refusal as the client gets it. Once this request has written something, that never says `applied=no`."""
        if not self._has_written or refusal.maybe:
            return refusal
        return after_change(refusal, "a write of this request was applied", "check first what was applied")

    def _waiting_options(self) -> Options:
        waiting: dict[str, Value] = {key: self.parameters[key] for key in _WAITING if key in self.parameters}
        options = read_options(_STATUS, waiting, self.origin)[1]
        return msgspec.structs.replace(options, read="local") if self.parameters.get("read") == "local" else options

    def _refuse_set_parameters(self, spec: CommandSpec, command: msgspec.Struct) -> None:
        """Raises RefusedError for a parameter that would change what the rest of the request says."""
        defaults = {field.name: field.default for field in msgspec.structs.fields(command)}
        for key in self.parameters:
            option = spec.option(key) or (PAGING.get(key) if spec.paged else None)
            if option is None:
                continue
            if any(getattr(command, field) != defaults[field] for field in option.fields):
                raise RefusedError(
                    "BAD_ARGUMENT", f"the request has another value for {key} already", details={"key": key}
                )

    async def _submit(self, command: ServiceCommand, options: Options, origin: Origin) -> Answer:
        if COMMANDS.of(type(command)):
            try:
                command = check_command(command)
            except BadValueError as refusal:
                raise _by_field_name(command, refusal) from None
        (result,) = await self.service.submit_all((Request(command, origin, options).sharing(self._confirmation),))
        if isinstance(result, RefusedError):
            raise result
        if PROPERTIES[type(command)].way == "write":
            self._has_written |= not options.check
            if "warning" in result.pairs:
                self.warnings.append(str(result.pairs["warning"]))
        return result


def _by_field_name(command: msgspec.Struct, refusal: BadValueError) -> RefusedError:
    """Adapt a refusal so that it names the JSON field instead of the line's argument."""
    field = _FIELD_NAMES.get(COMMANDS.of(type(command))[0].words[0], {}).get(refusal.key)
    return refusal if field is None else BadValueError(field, refusal.complaint, "GET /docs")
