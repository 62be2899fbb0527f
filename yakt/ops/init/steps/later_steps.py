"""The steps that bring changed files into a running cluster. Pure.

The order is the same for all tasks. New nodes become voters before old ones leave, so the quorum never shrinks on the
way. Nodes come before brokers, which need a controller to restart. A removed node stops last, because a broker that has
not restarted yet may know no other address.
"""

from collections.abc import Iterator, Sequence
from itertools import groupby
from pathlib import Path

import attrs

from yakt.metadata.printable import printable
from yakt.ops.directory import broker_files, logins, pem
from yakt.ops.directory.formats import digest
from yakt.ops.directory.installation import BROKER, CLIENT_CONFIG, NEED_NO_RESTART, NODE, PROMETHEUS_CONFIG
from yakt.ops.directory.layout import BROKER_PORT, NODE_PORTS, Layout, Server, addresses
from yakt.ops.directory.logins import CA_FILE, Access
from yakt.ops.directory.paths import ADMIN_DIRECTORY, ALERTS_FILE, BROKER_LOGIN, CLIENTS_DIRECTORY, STEPS, UNIT_FILE
from yakt.ops.directory.server_files import node_configs
from yakt.ops.init.keys.key_copies import RETIRED
from yakt.ops.init.outcome import Change
from yakt.ops.init.steps import applied_steps, broker_steps
from yakt.ops.init.steps.first_steps import PROMETHEUS_FILES, Guide, Step, install
from yakt.quoting import shell_word

_EDITS_ON_HOST = "If you have edited {0} on a host, make that edit here first; the host keeps its old file as {0}~."


@attrs.frozen
class Rollout:
    """The steps for one change."""

    guide: Guide
    change: Change
    access: Access
    is_applied: bool = False
    """Whether `yakt apply` takes the place of the servers' steps."""
    new_edits: Sequence[Path] = ()

    @property
    def _layout(self) -> Layout:
        return self.change.after

    @property
    def _staying_brokers(self) -> list[Server]:
        moved = {move.new for move in self.change.moves}
        return [broker for broker in self._layout.brokers if broker not in moved]

    def steps(self) -> Iterator[Step]:
        """All steps, in their order."""
        if self.change.task.option == "--add":
            yield from self._for_additions()
            yield from self._for_edits()
            return
        yield from self._summary()
        yield from self._for_passphrase()
        if self.change.task.stage == "trust" and self.access == "expired":
            yield Step("The old certificates have expired, so install nothing yet, and go on:", [self._rotate("issue")])
            return

        to_do = [*self._for_servers(), *self._for_applications(), *self._for_prometheus(), *self._for_other_logins()]
        if not self.is_applied:
            yield from self._for_edits()
        if self.change.task.stage == "finish" or self.change.has_changed(Path(ADMIN_DIRECTORY, logins.PAGE_PASSWORD)):
            to_do.append(self.guide.for_live_page())
        if to_do:
            yield Step(
                "Take these steps in order, before any other task. On this machine, log in:", [self.guide.login()]
            )
            yield from to_do
            yield from self._ending()

    def _for_passphrase(self) -> Iterator[Step]:
        stage = self.change.task.stage
        old_key = Path(ADMIN_DIRECTORY, logins.CA_KEY_FILE)
        new_key = Path(ADMIN_DIRECTORY, logins.NEW_CA_KEY) if stage == "trust" else old_key
        had_passphrase = pem.is_encrypted(self.change.disk.get(old_key, ""))
        if stage in ("trust", "issue") and had_passphrase and not pem.is_encrypted(self.change.files[new_key]):
            old = self.guide.path(*new_key.parts)
            new = self.guide.path(*new_key.with_suffix(".key.new").parts)
            yield Step(
                "Warning: the old CA's key has a passphrase, but the new one's has none. To give it one, run:",
                [f"openssl pkey -aes256 -in {old} -out {new} && mv {new} {old}"],
            )

    def _for_edits(self) -> Iterator[Step]:
        if self.new_edits:
            edited = printable(", ".join(map(str, self.new_edits)))
            yield Step(
                f"You have edited {edited}. Unless the hosts have that already, `{self.guide.apply()}` installs it."
            )

    def _for_additions(self) -> Iterator[Step]:
        if not self.is_applied:
            yield from self._for_new_brokers()
        elif self.change.moves or self.change.added_brokers:
            yield from self._summary()
            yield from self._for_servers()
        for client in self.change.task.clients:
            yield from self.guide.for_client(client)

    def _for_new_brokers(self) -> Iterator[Step]:
        if self.change.moves:
            yield from self._hand_edits()
            yield Step("On this machine, log in:", [self.guide.login()])
            yield from broker_steps.for_moves(self.guide, self.change)
        if self.change.added_brokers:
            for_nodes = []
            if self.change.raises_factor:
                for_nodes = [Step("On this machine, log in:", [self.guide.login()]), *self._for_nodes()]
            yield from broker_steps.for_additions(self.guide, self.change, for_nodes)

    def _summary(self) -> Iterator[Step]:
        changed = sorted((path for path in self.change.changed if path.parent != RETIRED), key=lambda path: path.parent)
        rows = [
            f"{place}: {' '.join(path.name for path in paths)}"
            for place, paths in groupby(changed, lambda path: path.parent)
        ]
        heading = "These files have changed in {}:" if rows else "No file has changed in {}."
        yield Step(heading.format(self.guide.directory), items=list(map(printable, rows)))
        yield from self._hand_edits()
        if STEPS in self.change.files and STEPS not in self.change.disk:
            yield Step(f"{self.guide.directory / STEPS} now has the steps for Prometheus and the live page.")
        has_new_unit = any(self.change.has_changed(Path(node.host, UNIT_FILE)) for node in self.change.before.nodes)
        if has_new_unit and not self.is_applied:
            yield Step(f"Running nodes get the new {UNIT_FILE} in their rolling upgrade (docs/upgrade.md).")

    def _hand_edits(self) -> Iterator[Step]:
        if self.change.hand_edits:
            text = "Your edits have kept these changes out. Make them first, unless your version has the same effect:"
            if self.change.added_brokers or self.change.moves:
                text = "Do this before a new or moved broker starts, unless your own edits have the same effect:"
            yield Step(text, items=list(map(printable, self.change.hand_edits)))

    def _for_servers(self) -> Iterator[Step]:
        if self.is_applied:
            yield from applied_steps.for_servers(self.guide, self.change, self.access)
            return

        moved = any(
            "ssl.truststore.location" in self._settings(broker.host, "server.properties")
            for broker in self._staying_brokers
        )
        if self._layout.is_local and moved:
            yield self._start_after_move()
            yield from self._change_voters()
            yield from broker_steps.for_moves(self.guide, self.change)
        else:
            yield from self._change_voters()
            yield from self._for_nodes()
            yield from broker_steps.for_moves(self.guide, self.change)
            yield from self._for_brokers()
        yield from map(self._stop, self.change.removed_nodes)

    def _start_after_move(self) -> Step:
        nodes = self.change.before.nodes
        brokers = [self.guide.path(broker.host, "server.properties") for broker in self._staying_brokers]
        return Step(
            "The directory has moved. Stop any server that still runs, and start each in its own terminal:",
            [*map(self._serve, nodes), *(f"kafka-server-start.sh {file}" for file in brokers), *map(self._wait, nodes)],
        )

    def _change_voters(self) -> Iterator[Step]:
        ensure = f"{self.guide.program} quorum ensure --timeout 60s --id"
        if added := self.change.added_nodes:
            yield from self.guide.for_nodes(added, are_joining=True)
            commands = [command for node in added for command in (f"{ensure} {node.id}", self._wait(node))]
            yield Step("On this machine, make each new node a voter:", commands)
        if removed := self.change.removed_nodes:
            commands = [f"{ensure} {node.id} votes=false" for node in removed]
            yield Step("On this machine, take each old node out of the quorum:", commands)

    def _for_nodes(self) -> Iterator[Step]:
        staying = [node for node in self._layout.nodes if node in self.change.before.nodes]
        with_keys = [node for node in staying if self._has_new_keys(node.host, f"node{node.id}")]
        with_settings = [node for node in staying if self._settings(node.host, "node.toml")]
        restarting = [node for node in staying if self._settings(node.host, "node.toml") - NEED_NO_RESTART]

        if with_keys and not self._layout.is_local:
            yield self._install(with_keys, install("yakt", NODE.config, "node*.pem node*.key ca.pem"))
        if with_settings and not self._layout.is_local:
            yield self._install_settings(with_settings, "yakt", NODE.config, "node.toml")
        for node in restarting:
            if self._layout.is_local:
                yield Step(f"Stop node {node.id} on {node.host} with Ctrl-C, and start it again:", [self._serve(node)])
            else:
                yield Step(f"Restart node {node.id}:", [f"ssh {node.host} sudo systemctl restart yakt"])
            yield Step("On this machine, wait until it is a working voter:", [self._wait(node)])
        if nodes := sorted({*with_keys, *with_settings}):
            text = "Nodes reload their certificates and voters without a restart. On this machine, wait for each:"
            yield Step(text, [command for node in nodes for command in self._check_node(node)])

    def _check_node(self, node: Server) -> Iterator[str]:
        """In a rotation, the check passes only when the node uses the files of this stage."""
        match self.change.task.stage:
            case "trust":
                yield self._wait(node, self._as(logins.NEW_ADMIN))
            case "issue":
                yield self._wait(node, f" --ca {self.guide.path(ADMIN_DIRECTORY, logins.NEW_CA)}")
            case "finish" if Path(ADMIN_DIRECTORY, logins.OLD_ADMIN) in self.change.files:
                ask = f"{self.guide.program} status {self._server(node)}{self._as(logins.OLD_ADMIN)}"
                yield f"while {ask} >/dev/null 2>&1; do echo 'The old key still works.'; sleep 1; done"
                yield self._wait(node)
            case _:
                yield self._wait(node)

    def _for_brokers(self) -> Iterator[Step]:
        with_keys = [
            broker for broker in self._staying_brokers if self._has_new_keys(broker.host, f"broker{broker.id}")
        ]
        with_settings = [broker for broker in self._staying_brokers if self._settings(broker.host, "server.properties")]
        if with_keys and not self._layout.is_local:
            yield self._install(with_keys, install("kafka", BROKER.config, "broker*.pem ca.pem"))
        if with_settings and not self._layout.is_local:
            yield self._install_settings(with_settings, "kafka", BROKER.config, "server.properties")
        if brokers := sorted({*with_keys, *with_settings}):
            yield self._restart_brokers(brokers)
        if self.change.task.stage == "finish" and Path(ADMIN_DIRECTORY, logins.OLD_ADMIN) in self.change.files:
            yield Step(
                "Try the old key at each broker. One that still accepts it has missed its files or its restart:",
                list(map(self._try_old_key, self._layout.brokers)),
            )

    def _try_old_key(self, broker: Server) -> str:
        """A broker that is down rejects the old key too, so it must accept the new one.

        Only in TLS 1.2 does the handshake itself tell the client whether its certificate was accepted.
        """
        properties = broker_files.properties_of(broker, self.change.files)
        address = shell_word(addresses([broker], broker_files.inter_broker_port(properties)))
        new, old = (
            f"openssl s_client -tls1_2 -connect {address} -cert {self.guide.path(ADMIN_DIRECTORY, login)}"
            for login in (f"{logins.ADMIN}.pem", logins.OLD_ADMIN)
        )
        complaint = f"The old key still works on {broker.host}, or the new one does not with TLS 1.2."
        return f"until ({new} && ! {old}) </dev/null >/dev/null 2>&1; do echo '{complaint}'; sleep 1; done"

    def _restart_brokers(self, brokers: list[Server]) -> Step:
        if self._layout.is_local:
            restart = "echo Restart broker {id} on {host} now."
            how = "When a broker is named, stop it with Ctrl-C in its terminal, and start it again"
        else:
            restart = "ssh {host} sudo systemctl restart kafka"
            how = "Run this on this machine, with your own command if the service is not called kafka"
        if self.access == "expired":
            commands = [restart.format(id=broker.id, host=broker.host) for broker in brokers]
            return Step(
                "The brokers' certificates have expired, so no roll can reach them: restart all. (If you have given "
                f"them newer ones from elsewhere, use `yakt roll` instead.) {how}:",
                commands,
            )

        # With the file of an earlier task's unfinished roll, the brokers that it has restarted would be skipped.
        texts = (
            self.change.files.get(Path(brokers[0].host, name), "")
            for name in (CA_FILE, f"broker{brokers[0].id}.pem", "server.properties")
        )
        words = [self.guide.program, "roll", self.guide.path(ADMIN_DIRECTORY, f"{digest(''.join(texts))[:8]}.roll")]
        login = BROKER_LOGIN if self.access == "nodes only" else Path(ADMIN_DIRECTORY, "client.properties")
        words += ["--bootstrap-server", shell_word(addresses(self._layout.brokers[:3], BROKER_PORT))]
        words += ["--command-config", self.guide.path(*login.parts)]
        is_all = len(brokers) == len(self._layout.brokers)
        words += ["--only", "brokers" if is_all else ",".join(str(broker.id) for broker in brokers)]
        if self._layout.began_small:
            words.append("--except-unavoidable")
        text = (
            "Brokers read their files only when they start, so restart them one at a time, or all without a roll if "
            f"the certificates in use have expired. {how}:"
        )
        return Step(text, [" ".join([*words, "--", restart])])

    def _stop(self, node: Server) -> Step:
        rest = "Then delete its data and its key, which stays valid until it expires or you rotate the CA"
        if self._layout.is_local:
            return Step(f"Stop node {node.id} on {node.host} with Ctrl-C. {rest}.")
        return Step(
            f"Stop node {node.id}, if its host still runs. {rest}:",
            [f"ssh {node.host} sudo {NODE.disable}"],
        )

    def _for_applications(self) -> Iterator[Step]:
        for name in self._layout.clients:
            place = f"{CLIENTS_DIRECTORY}/{name}"
            has_settings = bool(self._settings(place, "client.properties"))
            if not has_settings and not self._has_new_keys(place, name):
                continue
            if self._layout.is_local:
                yield Step(f"Restart the application {name}.")
            else:
                yield Step(
                    f"Copy {self.guide.directory / place} to the application's host, run this in it with its user as "
                    f"USER, and restart the application {name}:",
                    [install("USER", CLIENT_CONFIG / name, "*.properties *.pem" if has_settings else "*.pem")],
                )

    def _for_prometheus(self) -> Iterator[Step]:
        has_alerts = self.change.has_changed(Path(ADMIN_DIRECTORY, ALERTS_FILE))
        has_files = has_alerts or self._has_new_keys(ADMIN_DIRECTORY, logins.PROMETHEUS)
        if has_files and not self._layout.is_local:
            yield Step(
                f"Copy these files from {self.guide.directory / ADMIN_DIRECTORY} to the host of Prometheus, and run:",
                [install("prometheus", PROMETHEUS_CONFIG, PROMETHEUS_FILES)],
            )
        if has_files or self._settings(ADMIN_DIRECTORY, "prometheus.yml"):
            yield Step(
                f"Restart Prometheus with the job and rules of {self.guide.path(ADMIN_DIRECTORY, 'prometheus.yml')}."
            )

    def _for_other_logins(self) -> Iterator[Step]:
        certified = {path.stem for path in self.change.files if path.match(f"{ADMIN_DIRECTORY}/*.pem")}
        others = certified - {*logins.hosts_by_login(self._layout), Path(CA_FILE).stem}
        if names := [name for name in sorted(others) if self._has_new_keys(ADMIN_DIRECTORY, name)]:
            yield Step(
                f"These logins have no directory of their own: {printable(', '.join(names))}. Give each its .pem and "
                f".key, and ca.pem, from {self.guide.directory / ADMIN_DIRECTORY}. Restart brokers and applications."
            )

    def _ending(self) -> Iterator[Step]:
        program = self.guide.program
        stage = self.change.task.stage
        if stage == "finish":
            yield Step(
                "The old keys no longer work, but whatever a thief has made with them does. A password or a token for "
                "all-brokers or CN=admin is a super user. Look for passwords, tokens, ACLs, voters and changes of "
                "configs that are not yours. Remove them, as with `yakt scram delete all-brokers`, set your own "
                "passwords again, and repeat these commands until they show nothing new:",
                [
                    f"{program} {words}"
                    for words in ("scram list", "token list", "acl list", "quorum show", "history cluster --say")
                ],
            )
        if self.change.task.release_version is not None:
            yield Step(
                "The running cluster keeps its feature levels. The hint says how to raise them:",
                [f"{program} feature list"],
            )
        if self.is_applied:
            yield Step(f"Back up {self.guide.directory}.")
        else:
            yield Step(
                f"Back up {self.guide.directory}, and check the cluster from this machine:", [f"{program} check"]
            )
        if following := {"trust": "issue", "issue": "finish"}.get(stage):
            yield Step(f"Only when all servers and applications use these files, go on with --rotate-ca {following}.")

    def _has_new_keys(self, place: str, login: str) -> bool:
        is_rotation = self.change.task.stage != "none"  # A repeated stage prints all its steps again.
        return is_rotation or any(
            self.change.has_changed(Path(place, name)) for name in (CA_FILE, f"{login}.pem", f"{login}.key")
        )

    def _settings(self, place: str, name: str) -> set[str]:
        return self.change.settings.get(Path(place, name), set())

    def _install(self, servers: list[Server], command: str) -> Step:
        return Step(f"{self.guide.copy(servers)}, and run this in it:", [command])

    def _install_settings(self, servers: list[Server], owner: str, directory: Path, name: str) -> Step:
        step = self._install(servers, f"sudo install -b -o {owner} -m 600 -t {directory} {name}")
        return step._replace(text=f"{_EDITS_ON_HOST.format(name)} {step.text}")

    def _serve(self, node: Server) -> str:
        return f"{self.guide.program} serve {self.guide.path(node.host, 'node.toml')}"

    def _wait(self, node: Server, options: str = "") -> str:
        return f"until {self.guide.program} health --voter {self._server(node)}{options}; do sleep 1; done"

    def _server(self, node: Server) -> str:
        """The option that reaches a node, whose port the user may have changed."""
        path = Path(node.host, "node.toml")
        config = node_configs({path: self.change.files.get(path, "")}).get(path)
        port = NODE_PORTS["line"] if config is None else config.line.advertised.port
        return f"--server {shell_word(addresses([node], port))}"

    def _as(self, login: str) -> str:
        file = self.guide.path(ADMIN_DIRECTORY, login)
        return f" --cert {file} --key {file}"

    def _rotate(self, stage: str) -> str:
        return f"{self.guide.program} init {self.guide.path()} --rotate-ca {stage}"
