"""The real `ports.Cluster`: asks the nodes on their line ports, with the directory's login."""

import socket
import ssl
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

from yakt.client.blocking_client import BlockingClient
from yakt.client.replies import Reply, ReplyRow
from yakt.errors import YaktError
from yakt.ids import parse_uuid
from yakt.kafka import apis, codec
from yakt.kafka.messages.connections import ApiVersionsRequest
from yakt.metadata import acls
from yakt.metadata.broker_configs import why_ignored, why_unusable
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.findings import Risk
from yakt.metadata.reasons import ReasonCode
from yakt.metadata.records import AccessControlEntryRecord
from yakt.net.address import Address
from yakt.ops.apply.facts import Quorum, Registration, StoredDefaults, Voter
from yakt.ops.apply.goal import Goal, Server
from yakt.ops.apply.ports import NotYetError, StoppedError
from yakt.ops.directory import broker_files, logins, pem
from yakt.ops.directory.installation import NODE
from yakt.ops.directory.layout import NODE_PORTS
from yakt.ops.directory.reading import ClusterDirectory
from yakt.ops.follow.quorum_rows import SILENT_MS
from yakt.queries.check.health import DANGERS
from yakt.wire.frame import encode_frame

REQUEST_S = 10.0
_UNUSED_KEYS = (ReasonCode.CERTIFICATE_NOT_REPLACED, ReasonCode.CERTIFICATE_REFUSED)


class LineCluster:
    """Skipped hosts are not asked."""

    def __init__(self, directory: ClusterDirectory, goal: Goal) -> None:
        self._directory = directory
        self._goal = goal
        self._configs = {node: config for node in goal.nodes if (config := goal.servers[node].config)}
        self._clients: dict[Server | None, BlockingClient] = {}

    def close(self) -> None:
        for client in self._clients.values():
            client.close()

    @property
    def addresses(self) -> list[Address]:
        """Where to ask the quorum. Removed nodes come last; they are needed while no new one has joined."""
        nodes = [server for server in (*self._goal.nodes, *self._goal.departures) if server.role == NODE]
        asked = [node for node in nodes if str(node) not in self._directory.ledger.retired]
        return list(dict.fromkeys(at for node in asked if node.host not in self._goal.skip for at in self._at(node)))

    def quorum(self) -> Quorum:
        with self._asking() as client:
            # Unlike QUORUM SHOW, this read fails unless a majority confirms the leader.
            registered = list(client.all_rows("BROKER LIST"))
            shown = client.ask("QUORUM SHOW")
        leader = shown.optional("leader", int)
        if leader is None:
            raise NotYetError("the quorum has no leader")
        voters = {row.value("id", int): _voter(row) for row in shown.rows if row.kind == "voter"}
        observer_ids = {row.value("id", int) for row in shown.rows if row.kind == "observer"}
        brokers = {row.value("id", int): _registration(row, observer_ids) for row in registered}
        return Quorum(leader=leader, voters=voters, brokers=brokers, tolerates=shown.optional("tolerates", int) or 0)

    def stored_defaults(self, broker_ids: Sequence[int]) -> StoredDefaults:
        with self._asking() as client, ThreadPoolExecutor() as threads:

            def configs_of(name: int | str) -> dict[str, str]:
                return _applied_configs(client.ask("CONFIG GET", f"broker/{name}"), is_for_all=name == "")

            of_all_brokers, *of_each = threads.map(configs_of, ["", *broker_ids])
        return StoredDefaults(of_all_brokers, dict(zip(broker_ids, of_each, strict=True)))

    def metadata_level(self) -> int:
        with self._asking() as client:
            levels = {row.value("name", str): row.value("level", int) for row in client.ask("FEATURE LIST").rows}
        return levels[METADATA_VERSION]

    def closed_ports(self, nodes: Sequence[Server]) -> dict[Server, str]:
        def why_closed(node: Server) -> str:
            failures = []
            for address in self._at(node):
                try:
                    socket.create_connection(address, REQUEST_S).close()
                except OSError as exc:
                    failures.append(f"{address} ({exc.strerror or 'no answer'})")
                else:
                    return ""
            return " or ".join(failures)

        with ThreadPoolExecutor() as threads:
            return {node: why for node, why in zip(nodes, threads.map(why_closed, nodes), strict=True) if why}

    def cluster_acls(self) -> list[AccessControlEntryRecord]:
        with self._asking() as client:
            return [_cluster_acl(row) for row in client.all_rows("ACL LIST", "cluster/", pattern="MATCH")]

    def conflicts(self, nodes: Sequence[Server]) -> dict[Server, str]:
        def ask(node: Server) -> str:
            try:
                reasons = _reasons(self._health(node))
            except NotYetError:
                return ""  # The rollout waits for this node's HEALTH before it restarts any other.
            return "; ".join(text for code, text in reasons if code in DANGERS[Risk.LOGS_CONFLICT].reasons)

        with ThreadPoolExecutor() as threads:
            return {node: text for node, text in zip(nodes, threads.map(ask, nodes), strict=True) if text}

    def require_voter(self, node: Server) -> None:
        health = self._health(node)
        for code, text in _reasons(health):
            if code in DANGERS[Risk.LOGS_CONFLICT].reasons:
                raise StoppedError(f"{node}: {text}", node)
        if not health.value("ready", bool):
            raise NotYetError("; ".join(health.values("reasons", str)))

    def require_keys(self, node: Server) -> None:
        for code, text in _reasons(self._health(node)):
            if code in _UNUSED_KEYS:
                raise NotYetError(text)

        presented = self._try_login(node, self._directory.login)
        tls = self._configs[node].tls
        wanted = pem.certificates(self._goal.servers[node].files.get(tls.certificate, "")) if tls else []
        if presented is None or (wanted and presented != ssl.PEM_cert_to_DER_cert(wanted[0])):
            raise NotYetError("it does not present its new certificate")

        rotation = self._directory.layout.rotation
        new_login = self._directory.admin / logins.NEW_ADMIN
        if rotation == "trust" and new_login.exists() and self._try_login(node, new_login) is None:
            raise NotYetError("it does not trust the new CA")
        if (old_login := self._old_login()) and self._try_login(node, old_login) is not None:
            raise NotYetError("it still accepts a key from the old CA")

    def try_old_key(self, broker: Server) -> None:
        address = Address(broker.host, broker_files.inter_broker_port(self._goal.servers[broker].properties))
        # A listener that serves clients without any certificate says nothing about the CAs that it trusts.
        if (old_login := self._old_login()) and _is_served(address, old_login) and not _is_served(address, None):
            raise StoppedError(
                f"{broker}: it has its new files, but still accepts a key from the old CA: remove that CA from the "
                "trust store that its settings or stored configs name, and restart the broker"
            )

    def _old_login(self) -> Path | None:
        """The key that this run must lock out."""
        login = self._directory.admin / logins.OLD_ADMIN
        is_finishing = self._directory.layout.rotation == "finish" and self._directory.ledger.stage != self._goal.stage
        return login if is_finishing and login.exists() else None

    def ensure_voter(self, node_id: int, *, votes: bool) -> None:
        with self._asking() as client:
            client.ask("QUORUM ENSURE", id=node_id, votes=votes, timeout=3 * REQUEST_S)

    def require_dispensable(self, broker: Server) -> None:
        with self._asking() as client:
            forecast = client.ask("WHATIF DOWN", brokers=[broker.id], limit=1)
        if not forecast.value("safe", bool):
            raise NotYetError(
                f"`yakt whatif down --brokers {broker.id}` does not call this stop safe; to accept the effects that it "
                "lists, stop the broker's service by hand"
            )

    def _health(self, node: Server) -> Reply:
        with self._asking(node) as client:
            return client.ask("HEALTH", voter=True)

    def _try_login(self, node: Server, login: Path) -> bytes | None:
        """The node's certificate, or None if the node rejects the login's. In TLS 1.3, only a reply tells."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        try:
            context.load_verify_locations(self._directory.admin / logins.CA_FILE)
            context.load_cert_chain(login)
            with (
                socket.create_connection(self._at(node)[0], REQUEST_S) as plain,
                context.wrap_socket(plain, server_hostname=node.host) as connection,
            ):
                try:
                    connection.sendall(b"PING\n")
                    return connection.getpeercert(binary_form=True) if connection.recv(1) else None
                except (ssl.SSLError, ConnectionError):
                    return None
        except OSError as exc:
            raise NotYetError(f"a login with {login} has failed: {exc}") from None

    def _at(self, node: Server) -> list[Address]:
        """A node whose port is being changed still listens on the usual one."""
        line = self._configs[node].line if node in self._configs else None
        ports = [line.advertised.port] if line else []
        return [Address(node.host, port) for port in dict.fromkeys([*ports, NODE_PORTS["line"]])]

    @contextmanager
    def _asking(self, node: Server | None = None) -> Iterator[BlockingClient]:
        """A client of this node, or of any."""
        if node not in self._clients:
            login = self._directory.login
            try:
                self._clients[node] = BlockingClient(
                    self.addresses if node is None else self._at(node),
                    name="yakt-apply",
                    timeout=REQUEST_S,
                    ca=self._directory.admin / logins.CA_FILE,
                    cert=login,
                    key=login,
                )
            except ValueError as exc:
                raise StoppedError(f"the administrator's login cannot be used: {exc}") from None
        try:
            yield self._clients[node]
        except YaktError as exc:
            raise NotYetError(str(exc)) from None


def _is_served(broker: Address, login: Path | None) -> bool:
    """The request has no secret, so the broker's own certificate need not be verified."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    request = codec.encode_request(apis.API_VERSIONS, 0, 1, "yakt-apply", ApiVersionsRequest())
    try:
        if login is not None:
            context.load_cert_chain(login)
        with (
            socket.create_connection(broker, REQUEST_S) as plain,
            suppress(ssl.SSLError, ConnectionError),
            context.wrap_socket(plain) as connection,
        ):
            connection.sendall(b"".join(encode_frame((request,))))
            return bool(connection.recv(1))
    except OSError as exc:
        raise NotYetError(f"a login at {broker} could not be tried: {exc}") from None
    return False


def _reasons(health: Reply) -> list[tuple[str, str]]:
    codes = health.values("codes", str) if "codes" in health.pairs else []
    return list(zip(codes, health.values("reasons", str), strict=False))


def _registration(row: ReplyRow, observer_ids: Collection[int]) -> Registration:
    return Registration(row.value("epoch", int), row.value("fenced", bool), row.value("id", int) in observer_ids)


def _applied_configs(reply: Reply, *, is_for_all: bool) -> dict[str, str]:
    """Brokers skip a stored config that they cannot use, so that their file's value counts."""
    configs = {row.value("key", str): str(row.pairs["value"]) for row in reply.rows}
    return {
        name: value
        for name, value in configs.items()
        if why_ignored(name, is_for_all=is_for_all) is None and why_unusable(name, value) is None
    }


def _cluster_acl(row: ReplyRow) -> AccessControlEntryRecord:
    """The row's own name for the resource no longer matters, since it is known to apply to the cluster."""
    return AccessControlEntryRecord(
        id=parse_uuid(row.value("id", str)),
        resource_type=acls.CLUSTER_TYPE,
        resource_name=acls.CLUSTER_NAME,
        pattern_type=acls.LITERAL,
        principal=row.value("principal", str),
        host=row.value("host", str),
        operation=acls.OPERATIONS.get(str(row.pairs["operation"]), 0),
        permission_type=acls.PERMISSIONS.get(str(row.pairs["permission"]), 0),
    )


def _voter(row: ReplyRow) -> Voter:
    silence_ms = row.optional("last_fetch_ms", int)
    is_fetching = row.optional("role", str) == "leader" or (silence_ms is not None and silence_ms < SILENT_MS)
    return Voter(row.optional("directory", str), is_fetching)
