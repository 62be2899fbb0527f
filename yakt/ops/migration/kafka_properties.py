"""Translates the properties of one of Kafka's controllers into the tables of a node's configuration. Pure.

Every property is either converted, or gets a sentence that says what to do about it. No sentence repeats a secret.
A security setting that is unknown or cannot be converted is an obstacle.
"""

import re
from collections.abc import Mapping, Sequence
from pathlib import PurePath
from typing import TypeAlias

import attrs

from yakt.config.settings import PASSWORD_MECHANISMS, SASL_MECHANISMS
from yakt.errors import ConfigError
from yakt.image.access import AccessRules
from yakt.metadata.acls import ANONYMOUS
from yakt.metadata.broker_properties import ONLY_REPORTED, PROPERTIES, parse_properties
from yakt.metadata.config_keys import JAVA_BLANKS, LONG_MAX, split_list
from yakt.metadata.recommended import REPLICAS
from yakt.metadata.rows import PROTOCOLS
from yakt.net.address import Address
from yakt.net.pem_files import pkcs12_command
from yakt.net.principal_rules import check_rules
from yakt.ops.garbled_properties import jaas_without_stray_secrets
from yakt.ops.migration import delegation_tokens, kerberos_properties, property_advice
from yakt.ops.migration.combined import node_id_for
from yakt.ops.migration.property_advice import FOR_BROKERS, IN_A_COPY, NOTHING_TO_DO
from yakt.quoting import shell_path

Setting: TypeAlias = bool | int | str | Sequence["Setting"] | Mapping[str, "Setting"]
PEER_PORT, LINE_PORT = 7101, 7201
_PLACEHOLDER = re.compile(r"\$\{[^{}:]*:[^{}]*[{}]|^\$\{[^}]*\}$")
"""A reference to a config provider, which `--override` may declare, or a variable of a template."""
_FROM_PROVIDER = f"its value comes from a config provider: write it {IN_A_COPY}"

NUMBERS: Mapping[str, tuple[str, str]] = {
    "controller.quorum.election.timeout.ms": ("quorum", "election_timeout_ms"),
    "controller.quorum.fetch.timeout.ms": ("quorum", "fetch_timeout_ms"),
    "broker.session.timeout.ms": ("controller", "broker_session_timeout_ms"),
    "num.partitions": ("controller", "default_partitions"),
    "default.replication.factor": ("controller", "default_replication"),
    "min.insync.replicas": ("controller", "min_insync_replicas"),
    "metadata.log.max.record.bytes.between.snapshots": ("log", "snapshot_bytes"),
    "metadata.log.max.snapshot.interval.ms": ("log", "snapshot_interval_ms"),
    "metadata.log.segment.bytes": ("log", "segment_bytes"),
    "metadata.max.retention.bytes": ("log", "retention_bytes"),
    "metadata.max.retention.ms": ("log", "retention_ms"),
    **{name: ("tokens", setting) for name, setting in delegation_tokens.TIMES.items()},
}
SWITCHES: Mapping[str, tuple[str, str]] = {
    "unclean.leader.election.enable": ("controller", "unclean_leader_election"),
    "remote.log.storage.system.enable": ("controller", "tiered_storage"),
    "auto.leader.rebalance.enable": ("controller", "auto_leader_rebalance"),
    "delete.topic.enable": ("controller", "topic_deletion"),
}
"""Maps a Kafka property to the table and key of the equivalent setting."""

_OF_AUTHORIZER = ("authorizer.class.name", "super.users", "allow.everyone.if.no.acl.found")

_LIMITS = {
    "metadata.log.max.record.bytes.between.snapshots": (0, 4096),
    "metadata.log.max.snapshot.interval.ms": (0, 100),
    "metadata.max.retention.bytes": (-1, 4096),
    "metadata.max.retention.ms": (-1, 100),
}
"""For each property: the value up to which Kafka treats it as unlimited, and the minimum of the node's setting."""


@attrs.frozen
class Stored:
    """What the server's directory says. The cluster id and the collections are empty if it is on another machine."""

    cluster_id: str
    voters: Mapping[int, Address]
    """The listeners of the voters, which only the log of a dynamic quorum has."""
    brokers: frozenset[int]
    unfenced_brokers: frozenset[int]
    beside: PurePath
    """Where new directories can be created: near the metadata directory, but outside all log directories."""
    may_have_acls: bool = True
    """False only if the log was read, and has no ACL."""


class Translation:
    """Call `translate` once. That method and the constructor raise ConfigError if a migration is impossible."""

    def __init__(
        self,
        properties: Mapping[str, str],
        source: str,
        java: Mapping[str, str] | None = None,
        warnings: Sequence[str] = (),
    ) -> None:
        """`java` has the server's system properties. `warnings` are about the file; every ConfigError repeats them."""
        self._java = java or {}
        self._source = source
        self.properties = {key: value.strip(JAVA_BLANKS) for key, value in properties.items()}
        self.taken: set[str] = set()
        self.tables: dict[str, dict[str, Setting]] = {"cluster": {}, "node": {}}
        self.left: dict[str, str] = {}
        """Advice for each property that does not carry over, or needs manual steps."""
        self.steps: list[str] = []
        """What else has to be done or known before the move."""
        self.obstacles: dict[str, str] = {}
        """For each property with which a migration would fail or weaken security: why, and what to do."""
        self.warnings = [*warnings, *property_advice.platform_warnings(properties)]
        self.checked: set[str] = set()
        """The keys of `left` for which `checks.py` can tell whether the operator has acted."""
        self.protocol = "PLAINTEXT"
        self.client_auth = "none"
        """The ssl.client.auth that is in effect at the controller's listener."""
        self.mechanisms: list[str] = []
        """The SASL mechanisms that are enabled there, as far as the node will offer them."""
        self.requires_login = False
        self.rules: AccessRules | None = None
        """The settings of Kafka's authorizer, if the properties name one."""
        self.ignores_acls = False
        """Whether Kafka requires a login, and is known to have no authorizer."""
        self.mechanism = ""
        """The SASL mechanism with which this server logs in at the controllers."""
        self.user = ""
        """The SASL user of that login, if the properties name it."""
        self.password = ""
        self.plain_users: dict[str, str] = {}
        """The PLAIN passwords of the controller's listener, by user."""
        self.token_key = b""
        """The key of delegation tokens, which goes into a file of its own."""
        self.voters: dict[int, Address] = {}
        """The listeners of Kafka's voters, by their ids."""
        self.nodes: dict[int, Address] = {}
        """The voters' controller listeners, by the ids of the nodes that take them over."""
        self.has_combined_voters = False
        """Whether the quorum has a combined server. All nodes then get new ids and directories: see `combined`."""
        self.property_count = len(properties)
        self._roles = split_list(self._required("process.roles"))
        self.is_broker = "broker" in self._roles
        self.is_controller = "controller" in self._roles
        self.server_id = self._number(
            "broker.id" if "broker.id" in properties and "node.id" not in properties else "node.id"
        )
        self.node_id = self.server_id
        self.log_dirs = split_list(self._take("log.dirs") or self._take("log.dir") or "/tmp/kafka-logs")
        directories = split_list(self._take("metadata.log.dir")) or self.log_dirs
        self.data = directories[0] if directories else "/tmp/kafka-logs"
        self.taken |= {"log.dirs", "log.dir", "broker.id"} & properties.keys()
        names = split_list(self._required("controller.listener.names").upper())
        self.listener = names[0]
        if len(names) > 1:
            # The broker of a combined server uses the first. Separate brokers have files of their own.
            notes = self.left if self.is_broker else self.obstacles
            notes["controller.listener.names"] = (
                f"a node has one listener for Kafka, {names[0]}: switch all brokers and tools to that one, and write "
                f"only its name {IN_A_COPY}"
            )

    def translate(self, stored: Stored) -> None:
        """Fill in the attributes. A separate broker gets no tables, because no node replaces it."""
        self._choose_ids(stored)
        if not self.is_controller:
            return
        self.protocol = self._protocol()
        self.client_auth = self._client_auth()
        self._access()
        self._place(stored)
        self.tables["kafka"] |= {"protocol": self.protocol, "listener_name": self.listener}
        for key, (table, setting) in NUMBERS.items():
            if self._take(key):
                number = self._number(key)
                self.tables.setdefault(table, {})[setting] = self._limit(key, number) if key in _LIMITS else number
        self._default_replication(stored)
        if self._take(key := "leader.imbalance.check.interval.seconds"):
            interval_ms = min(self._number(key) * 1000, LONG_MAX)
            self.tables.setdefault("controller", {})["leader_rebalance_interval_ms"] = interval_ms
        for key, (table, setting) in SWITCHES.items():
            if text := self._take(key).lower():
                if text not in ("true", "false"):
                    raise self._fault(f"{key} must be true or false, not {text[:40]}")
                self.tables.setdefault(table, {})[setting] = text == "true"
        self._broker_properties()
        self._tokens()
        if self.protocol.endswith("SSL"):
            self._tls()
        if self.protocol.startswith("SASL_"):
            self._logins()
        self._advise_on_the_rest()
        self._find_obstacles()
        self._ignore_acls(stored)

    def affects_security(self, key: str) -> bool:
        """Whether a property is a security setting of the controller, and its listener has no value of its own."""
        is_overridden = key.startswith(("ssl.", "sasl.")) and self._key_for_listener(key) != key
        mechanism = "GSSAPI" if "kerberos" in self.tables else self.mechanism
        is_setting = property_advice.is_security_setting(key, self.listener, self.protocol, mechanism)
        return is_setting and not is_overridden

    def _find_obstacles(self) -> None:
        """An obstacle replaces any other advice on its property."""
        for key in filter(self.affects_security, self.properties):
            value = self.properties[key]
            if _PLACEHOLDER.search(value):
                self.obstacles[key] = _FROM_PROVIDER
            elif why := property_advice.why_unsupported(key, value):
                self.obstacles[key] = why
        for key in self.obstacles:
            self.taken.discard(key)
            self.left.pop(key, None)

    def _advise_on_the_rest(self) -> None:
        for key in self.properties:
            if key in self.taken:
                continue
            advice = property_advice.advice_for(key)
            if self.is_broker and advice in FOR_BROKERS:
                self.taken.add(key)  # The broker's new file has it.
            else:
                self.left.setdefault(key, advice)

    def _broker_properties(self) -> None:
        # Older brokers accept defaults that 4.4 refuses, such as tiny segments. Those must not prevent a migration.
        unusable = {key for key in ONLY_REPORTED & self.properties.keys() if PROPERTIES[key](self.properties[key])}
        for key in sorted(unusable):
            self.left[key] = (
                f"{NOTHING_TO_DO}: Kafka 4.4 refuses this value, so a node reports Kafka's default for topics"
            )
        entries = [f"{key}={value}" for key in sorted(PROPERTIES.keys() - unusable) if (value := self._take(key))]
        try:
            if parse_properties(entries):
                self.tables.setdefault("controller", {})["broker_properties"] = entries
        except ValueError as exc:
            raise self._fault(str(exc)) from None

    # --- reading properties

    def _fault(self, what: str) -> ConfigError:
        return ConfigError([f"{self._source}: {line}" for line in (what, *self.warnings)])

    def _take(self, key: str) -> str:
        """The value; "" if it is not set, or comes from a provider."""
        value = self.properties.get(key, "")
        if key in self.properties:
            self.taken.add(key)
        if _PLACEHOLDER.search(value):
            if not key.endswith(".password"):  # The commands that convert a store ask for its passwords.
                self.left[key] = _FROM_PROVIDER
            return ""
        return value

    def _required(self, key: str) -> str:
        if not (value := self._take(key)):
            raise self._fault(f"{key} is missing, or has no plain value: give the whole file of a controller")
        return value

    def _number(self, key: str) -> int:
        text = self._required(key)
        if not re.fullmatch(r"[+-]?[0-9]{1,19}", text):
            raise self._fault(f"{key} must be a whole number, not {text[:40]}")
        return int(text)

    def _limit(self, key: str, number: int) -> int:
        off, least = _LIMITS[key]
        if number <= off:
            return LONG_MAX
        if number < least:
            self.left[key] = f"nothing to do: it was set to {least}, the minimum that a node accepts"
        return max(number, least)

    def _key_for_listener(self, key: str) -> str:
        """The property that applies to the controller's listener."""
        own = f"listener.name.{self.listener.lower()}.{key}"
        return own if own in self.properties else key

    def _take_for_listener(self, key: str) -> str:
        return self._take(self._key_for_listener(key))

    def _address(self, key: str, text: str) -> Address:
        """Parse a listener's address. Without a host, Kafka listens on all interfaces."""
        try:
            return Address.parse(f"0.0.0.0{text}" if text.startswith(":") else text)
        except ValueError as exc:
            raise self._fault(f"{key}: {exc}") from None

    def _endpoint(self, key: str) -> Address | None:
        """The address of the controller's listener in a list such as `CONTROLLER://:9093,OTHER://:9094`."""
        for entry in split_list(self._take(key)):
            name, _, address = entry.partition("://")
            if name.upper() == self.listener:
                return self._address(key, address)
        return None

    # --- ids and addresses

    def _choose_ids(self, stored: Stored) -> None:
        self.voters = self._voters(stored)
        # A dedicated controller may once have been a combined server, whose fenced broker was never unregistered.
        brokers = stored.brokers if self.is_broker else stored.unfenced_brokers - {self.server_id}
        self.has_combined_voters = (self.is_broker and self.is_controller) or not brokers.isdisjoint(self.voters)
        if not self.is_controller and not (self.is_broker and self.has_combined_voters):
            raise self._fault(
                f"process.roles is {','.join(self._roles)[:40]}, not controller: give the file of a controller. A "
                f"broker needs a new file only if its controllers are combined servers, and {self.data} shows none"
            )
        if not self.has_combined_voters:
            self.nodes = self.voters
            return
        if not self.voters:
            raise self._fault(
                f"neither controller.quorum.voters nor a metadata log in {self.data} names the voters: run this "
                "command on the server's machine, as a user who can read that directory"
            )
        self.node_id = node_id_for(self.server_id, self.voters, stored.brokers)
        self.nodes = {node_id_for(voter, self.voters, stored.brokers): at for voter, at in self.voters.items()}

    def _voters(self, stored: Stored) -> dict[int, Address]:
        """The voters in the log take precedence over those in the properties, as in Kafka."""
        key, voters = "controller.quorum.voters", {}
        for entry in split_list(self._take(key)):
            node, _, address = entry.partition("@")
            if not re.fullmatch(r"[0-9]{1,10}", node):
                raise self._fault(f"{key}: {entry[:80]} is not ID@HOST:PORT")
            voters[int(node)] = self._address(key, address)
        if stored.voters:
            self._take("controller.quorum.bootstrap.servers")
        return dict(sorted((stored.voters or voters).items()))

    def _place(self, stored: Stored) -> None:
        """Choose the addresses. Nodes on one machine get consecutive ports, which each derives in the same way from the
        voters.
        """
        listen = self._endpoint("listeners")
        if listen is None:
            raise self._fault(f"listeners has no {self.listener}://HOST:PORT, which controller.listener.names names")
        voters = self.nodes
        advertised = self._endpoint("advertised.listeners")
        if advertised is None or advertised.is_wildcard:
            advertised = voters.get(self.node_id, listen)
        if listen.is_wildcard and ":" in advertised.host:
            listen = listen._replace(host="::")
        hosts = {node: address.host for node, address in voters.items()}
        hosts.setdefault(self.node_id, advertised.host)
        places = {node: list(hosts.values())[:at].count(host) for at, (node, host) in enumerate(hosts.items())}
        peers = {node: str(Address(host, PEER_PORT + places[node])) for node, host in hosts.items()}
        own = places[self.node_id]
        # Certificates rarely name 127.0.0.1, so a port there has no TLS. A login with a certificate needs TLS, though,
        # and thus the host's own address. Only then is the port open to the network.
        line: dict[str, Setting] = {"listen": f"127.0.0.1:{LINE_PORT + own}", "tls": False}
        if self.protocol == "SSL" and self.requires_login:
            line = {
                "listen": str(Address(listen.host, LINE_PORT + own)),
                "advertised": str(Address(advertised.host, LINE_PORT + own)),
            }
        data = str(stored.beside / f"yakt-node{self.node_id}") if self.has_combined_voters else self.data
        self.tables |= {
            "cluster": {"id": stored.cluster_id, "voters": [{"id": node, "address": peers[node]} for node in voters]},
            "node": {"id": self.node_id, "data": data},
            "peer": {"listen": str(Address(listen.host, PEER_PORT + own)), "advertised": peers[self.node_id]},
            "line": line,
            "kafka": {"listen": str(listen), "advertised": str(advertised)},
        }
        if not stored.cluster_id:
            self.steps.append(
                f"Write the cluster's id into [cluster]: {self.data} has no meta.properties here. "
                "kafka-cluster.sh cluster-id prints it."
            )
        if not voters:
            self.left["controller.quorum.bootstrap.servers"] = (
                "it has no ids, and the log is not here: run this command on the controller's machine, or write each "
                f'voter into [cluster] as {{ id = ID, address = "HOST:{PEER_PORT}" }}'
            )
        if len(voters) > 1:
            addresses = ", ".join(peers.values())
            self.steps.append(f"Nodes reach one another at new addresses, which firewalls must allow: {addresses}.")

    def _protocol(self) -> str:
        entries = (entry.partition(":") for entry in split_list(self._take("listener.security.protocol.map").upper()))
        default = self.listener if self.listener in PROTOCOLS else "PLAINTEXT"
        protocol = {name.strip(): value.strip() for name, _, value in entries}.get(self.listener, default)
        if protocol not in PROTOCOLS:
            raise self._fault(f"listener.security.protocol.map: {protocol[:40]} is none of {', '.join(PROTOCOLS)}")
        return protocol

    # --- security

    def _client_auth(self) -> str:
        if self.protocol == "SSL":
            key = self._key_for_listener("ssl.client.auth")
        elif self.protocol == "SASL_SSL":  # Kafka ignores the general property here (KIP-684).
            key = f"listener.name.{self.listener.lower()}.ssl.client.auth"
        else:
            return "none"
        value = self._take(key).lower() or "none"
        if value not in ("none", "requested", "required"):
            self.obstacles[key] = f"its value is not known: write none, requested or required {IN_A_COPY}"
            return "required"
        return value

    def _access(self) -> None:
        authorizer = self._take("authorizer.class.name")
        users = [name for one in self._take("super.users").split(";") if (name := one.strip(JAVA_BLANKS))]
        is_open = self._take("allow.everyone.if.no.acl.found").lower() == "true"
        asks = self.client_auth
        refuses_strangers = asks == "requested" and bool(authorizer) and not is_open and ANONYMOUS not in users
        self.requires_login = self.protocol.startswith("SASL_") or asks == "required" or refuses_strangers
        if authorizer:
            self.rules = AccessRules(frozenset(users), is_open)
        else:  # Kafka then allows every client that can connect to do everything
            users = []
            is_open = self.requires_login
        self.tables["access"] = {"required": self.requires_login, "super_users": users, "allow_without_acl": is_open}
        for key in ("super.users", "allow.everyone.if.no.acl.found"):
            restricts = self.properties.get(key, "").lower() not in ("", "true")
            if restricts and "authorizer.class.name" not in self.properties:
                self.obstacles[key] = (
                    "it suggests an authorizer from --override: write Kafka's authorizer.class.name, even if it is "
                    f"empty, {IN_A_COPY}"
                )

    def _default_replication(self, stored: Stored) -> None:
        """Without this setting, the nodes of a cluster with one or two brokers would refuse new topics."""
        count = len(stored.brokers)
        is_chosen = "default_replication" in self.tables.get("controller", {})
        if is_chosen or not 0 < count < REPLICAS:
            return
        self.tables.setdefault("controller", {})["default_replication"] = count
        self.warnings.append(
            f"the cluster has fewer than {REPLICAS} brokers, so every node needs default_replication = {count} in "
            "[controller]. Raise that setting when you add brokers"
        )

    def _ignore_acls(self, stored: Stored) -> None:
        """With `allow_without_acl` alone, the first ACL on the cluster would lock out the brokers. That setting stays,
        for the brokers' anonymous clients.

        Any sign of an authorizer from elsewhere keeps the ACLs in force, even if the operator overlooks its obstacle.
        """
        has_doubtful_property = not self.obstacles.keys().isdisjoint(_OF_AUTHORIZER)
        may_have_authorizer = self.rules is not None or has_doubtful_property or stored.may_have_acls
        self.ignores_acls = self.requires_login and not may_have_authorizer
        if self.ignores_acls:
            self.tables["access"]["ignore_acls"] = True

    def _tokens(self) -> None:
        self.token_key = delegation_tokens.take_key(self.properties, self._take)
        if self.token_key:
            self.tables.setdefault("tokens", {})["key_file"] = str(delegation_tokens.installed_key_file(self.node_id))

    def _tls(self) -> None:
        name = f"node{self.node_id}"
        keystore = self._store("keystore", f"{name}.pem", "-clcerts -nodes", "-cacerts -nokeys")
        self.tables["tls"] = {
            "certificate": keystore,
            "key": keystore,
            "authorities": self._store("truststore", f"{name}-authorities.pem", "-nokeys"),
        }
        self.tables["kafka"]["client_certificates"] = self.client_auth
        self._tls_versions()
        key = self._key_for_listener("ssl.endpoint.identification.algorithm")
        if not self._take(key) and key in self.properties:
            self.left[key] = "nodes and yakt always check host names, so the certificate has to name its host"
            self.checked.add(key)
        key = self._key_for_listener("ssl.principal.mapping.rules")
        if (rules := self._take(key)) not in ("", "DEFAULT"):
            self.tables["tls"]["principal"] = rules
            try:
                check_rules(rules)
            except ValueError as exc:
                self.obstacles[key] = f"{exc}: write equivalent rules {IN_A_COPY}"

    def _tls_versions(self) -> None:
        key = self._key_for_listener("ssl.enabled.protocols")
        enabled = set(split_list(self._take(key)))
        accepted = ["TLSv1.2", "TLSv1.3"]
        if "TLSv1.3" in enabled and "TLSv1.2" not in enabled:
            self.tables["tls"]["min_version"] = "1.3"
            accepted = ["TLSv1.3"]
        if enabled and enabled != set(accepted):
            self.left[key] = f"the node will accept {' and '.join(accepted)}, and no other version"

    def _store(self, store: str, converted: str, *selections: str) -> str:
        """The file with what a keystore or truststore has. Any other than a plain PEM file has to be converted."""
        key = self._key_for_listener(f"ssl.{store}.location")
        location, kind = self._take(key), self._take_for_listener(f"ssl.{store}.type").upper() or "JKS"
        self._take_for_listener(f"ssl.{store}.password")
        password_key = self._key_for_listener("ssl.key.password")
        self._take(password_key)
        is_locked = store == "keystore" and bool(self.properties.get(password_key))
        parts = ("key", "certificate.chain") if store == "keystore" else ("certificates",)
        inline = [one for part in parts if self._take(one := self._key_for_listener(f"ssl.{store}.{part}"))]
        if location and kind == "PEM" and not is_locked:
            self.left |= dict.fromkeys(inline, f"the node uses the file of {key} instead")
            return location
        self.checked |= {key, *inline}
        file = shell_path(location)
        private = "umask 077; " if store == "keystore" else ""
        if inline:
            for one in inline:
                self.left[one] = f"save its text in {converted}, with line breaks; a key must not be encrypted"
        elif not location:
            what = "key and the certificate" if private else "authorities"
            self.left[key] = f"it is not set here: save the {what} in {converted}"
        elif kind == "PEM":
            self.left[key] = (
                f"its key is encrypted: {private}(openssl pkey -in {file}; "
                f"sed -n '/BEGIN CERT/,/END CERT/p' {file}) > {converted}"
            )
        elif kind == "PKCS12":
            self.left[key] = f"nodes read PEM files: {private}{pkcs12_command(file, converted, *selections)}"
        else:
            # The copy needs no secret password, because it has the same mode as the unencrypted result.
            copy = f"{converted}.p12"
            convert = pkcs12_command(f"{copy} -passin pass:temporary", converted, *selections)
            self.left[key] = (
                f"nodes read PEM files: {private}keytool -importkeystore -srckeystore {file} -destkeystore {copy} "
                f"-deststoretype PKCS12 -deststorepass temporary -noprompt && {convert} && rm {copy}"
            )
        return converted

    def _logins(self) -> None:
        key = self._key_for_listener("sasl.enabled.mechanisms")
        chosen = self._take("sasl.mechanism.controller.protocol").upper()
        enabled = split_list(self._take(key).upper() or chosen or "GSSAPI")
        self.mechanism = chosen or ("GSSAPI" if "GSSAPI" in enabled else enabled[0])
        # The file of a dedicated controller does not say which of the enabled mechanisms the brokers use.
        in_use = {self.mechanism} if self.is_broker else {self.mechanism, *enabled}
        others = {one for one in (*enabled, *in_use) if one != "PLAIN" and not one.startswith("SCRAM-")}
        if "GSSAPI" in enabled:
            self._kerberos(is_in_use="GSSAPI" in in_use)
        if "kerberos" in self.tables or "GSSAPI" in in_use:
            others.discard("GSSAPI")
        if refused := " or ".join(sorted(others & in_use)):
            self.obstacles[key] = (
                f"servers may log in at {self.listener} with {refused}, which nodes do not support: limit that "
                "listener and sasl.mechanism.controller.protocol to SCRAM, PLAIN or GSSAPI. Others need no change"
            )
        elif others:
            self.left[key] = (
                f"{NOTHING_TO_DO} if all brokers log in at the controllers with {self.mechanism}: their clients can "
                f"keep {' and '.join(sorted(others))}, but tools with --bootstrap-controller cannot"
            )
        self._offer(key, enabled)
        for mechanism in dict.fromkeys((*enabled, self.mechanism)):
            key = f"listener.name.{self.listener.lower()}.{mechanism.lower()}.sasl.jaas.config"
            options = jaas_without_stray_secrets(self._take(key))
            if mechanism == self.mechanism:
                self.user = options.get("username", "")
                self.password = options.get("password", "")
            if mechanism == "PLAIN":
                self._plain_logins(key, options, is_in_use="PLAIN" in in_use)

    def _kerberos(self, *, is_in_use: bool) -> None:
        key = f"listener.name.{self.listener.lower()}.gssapi.sasl.jaas.config"
        options = jaas_without_stray_secrets(self._take(key))
        rules_key = self._key_for_listener(kerberos_properties.RULES)
        rules = self.properties.get(rules_key, "DEFAULT")
        if table := kerberos_properties.kerberos_table(options, rules, self._java):
            self._take(rules_key)
            self.tables["kerberos"] = {**table}
            self.obstacles |= kerberos_properties.java_obstacles(self._java)
        elif is_in_use:
            self.obstacles[key] = kerberos_properties.NO_KEYTAB

    def _offer(self, key: str, enabled: Sequence[str]) -> None:
        """Limit the node to the mechanisms that the property `key` enables."""
        usable = SASL_MECHANISMS if "kerberos" in self.tables else PASSWORD_MECHANISMS
        self.mechanisms = [name for name in dict.fromkeys(enabled) if name in usable]
        if self.mechanisms:
            self.tables["kafka"]["mechanisms"] = self.mechanisms
        if self.mechanism not in enabled:
            why = f"it lacks {self.mechanism}, with which this server logs in: write the value in effect {IN_A_COPY}"
            self.obstacles.setdefault(key, why)
        elif key not in self.properties and self.mechanism != "GSSAPI":  # That is Kafka's default.
            self.warnings.append(
                f"{key} is not set, so the node offers only {self.mechanism}: if --override enables more, write that "
                f"{IN_A_COPY}"
            )

    def _plain_logins(self, key: str, options: Mapping[str, str], *, is_in_use: bool) -> None:
        self.plain_users = {name.removeprefix("user_"): options[name] for name in options if name.startswith("user_")}
        if self.mechanism == "PLAIN" and self.user:
            self.plain_users.setdefault(self.user, self.password)
        if users := ", ".join(self.plain_users):
            self.checked.add(key)
        elif is_in_use:
            self.obstacles[key] = (
                "the PLAIN users are not known, and each needs a SCRAM credential: write the PlainLoginModule entry of "
                f"the JAAS file as this property {IN_A_COPY}"
            )
        self.left[key] = (
            f"nodes check PLAIN against SCRAM credentials. Before the controllers stop, give "
            f"{users or 'each user of the JAAS file'} the same password as one: kafka-configs.sh --bootstrap-server "
            "BROKER --alter --entity-type users --entity-name USER --add-config 'SCRAM-SHA-256=[password=PASSWORD]'"
        )
