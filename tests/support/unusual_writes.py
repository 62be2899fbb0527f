"""Writes for all three ports, made from their declarations. Most fields fit the present state, so that the one unusual
value of a write is committed instead of being refused for another reason.
"""

import json

from tests.node.cluster import CLUSTER_ID
from tests.support.extremes import ODD, ODD_NUMBERS, Extremes
from yakt.http.rest.schemas import BODIES
from yakt.ids import format_uuid
from yakt.metadata.broker_keys import DYNAMIC_KEYS
from yakt.metadata.config_keys import KNOWN_KEYS
from yakt.metadata.features import KRAFT_VERSION, SUPPORTED
from yakt.metadata.rows import BROKER_CONFIG, ENTITY_KINDS, TOPIC_CONFIG
from yakt.wire import schema

TEXTS = (
    *ODD, *ODD_NUMBERS, "\ud800", "\uffff", "\ufeffa", "<default>", "null", "011", "a/b", "..", "${a:b}", "a,b", ":",
    "User:", "fe80::1%nic9", "a" * 249, "a" * 32_767, "é" * 16_383, "é" * 16_384, "\0" * 10_000, "\U0001f600" * 8191,
)  # fmt: skip
CONFIG_VALUES = (
    -(2**63), -(2**31), -2, -1, 0, 1, 2, 4, 1000, 2**15, 2**20, 2**31 - 1, 2**31, 2**63 - 1, "", "true", "TRUE", "NaN",
    "1e400", "compact", "delete,delete", "*", "0:11", "0:" + "9" * 5000, "client_id=a{99999999999}", "${a:b}",
)  # fmt: skip
READ_BY_NODES = (
    "min.insync.replicas", "unclean.leader.election.enable", "retention.ms", "log.retention.ms", "cleanup.policy",
    "segment.index.bytes", "leader.replication.throttled.rate", "leader.replication.throttled.replicas",
)  # fmt: skip
CLIENT_QUOTAS = ("producer_byte_rate", "request_percentage", "controller_mutation_rate")


class UnusualWrites(Extremes):
    """Call `aim` before each write. `fitting` then has a valid value by the name of a field, in any of the ports."""

    def text(self, size=32_767):
        return self.one_of(*TEXTS) if self.random.random() < 0.6 else self.one_of("t", "u", "*")

    def aim(self, image, tokens):
        pick = self.one_of
        self.token = pick("t", *image.tokens.all_keys())
        self.fitting = {
            "count": pick(1, 4, 5, 9), "partitions": pick(0, 1, 3), "num_partitions": 2, "replication": pick(1, 2),
            "replication_factor": 1, "assignments": [], "cluster_id": CLUSTER_ID, "host": pick("h", "::1"), "port": 1,
            "brokerHost": "h", "brokerPort": 1, "security_protocol": 0, "is_migrating_zk_broker": False,
            "validate_only": False, "current_metadata_offset": image.end_offset, "session": 3_600_000, "alive": "true",
            "log_dirs": [self.random.randbytes(16)], "leader_recovery_state": 0, "controller_id": pick(7, 11),
            "principal": "User:" + self.text()[:32_762], "principal_type": "User", "owner_principal_type": "User",
            "resource_pattern_type": pick(3, 4), "permission_type": pick(2, 3), "resource_type_filter": 1,
            "pattern_type_filter": 1, "config_operation": pick(0, 0, 0, 1, 2, 3), "mechanism": pick(1, 2),
            "iterations": 4096, "entity_type": pick("user", "client-id"), "key": pick(*CLIENT_QUOTAS),
            "ip": pick("", "::1", "fe80::1%nic9"), "upgrade_type": pick(1, 2), "election_type": pick(0, 1),
            "hmac": tokens.hmac_of(self.token), "timeout_ms": 1000, "partition_index": 0,
        }  # fmt: skip
        feature = pick(*(name for name in SUPPORTED if name != KRAFT_VERSION))
        self._fit("feature", feature)
        self._fit("max_version_level", self.random.randint(*SUPPORTED[feature]))
        self._aim_at_partition(image)
        self._aim_at_config()

    def _fit(self, names, value):
        self.fitting |= dict.fromkeys(names.split(), value)

    def _aim_at_partition(self, image):
        pick = self.one_of
        brokers = list(image.broker_ids()) or [11]
        broker_id = pick(*brokers, pick(1, 11, 12, 13, 14))
        topic = pick("t", "u", "v.w", "__consumer_offsets")
        if rows := [row for one in image.topics.rows() for row in image.partitions_of(one)]:
            row = pick(*rows[:40])
            topic = pick(row.topic, row.topic, topic)
            broker_id = pick(broker_id, row.leader)
            self._fit("topic_id", row.topic_id)
            self._fit("topicUUID", format_uuid(row.topic_id))
            self._fit("partition_index", row.partition)
            self._fit("leader_epoch", row.leader_epoch)
            self._fit("partition_epoch", row.partition_epoch)
            self._fit("isr new_isr", [one for one in row.replicas if one == row.leader or pick(True, False)])

        replicas = self.random.sample(brokers, self.random.randint(1, min(3, len(brokers))))
        self._fit("replicas broker_ids", replicas)
        self._fit("leader", replicas[0])
        self._fit("topic name topic_name", topic)
        self._fit("id broker broker_id brokerId to", broker_id)
        if broker := image.brokers.get(broker_id):
            self._fit("epoch broker_epoch brokerEpoch", broker.epoch)
            self.known_uuids = list(broker.directories)

    def _aim_at_config(self):
        pick = self.one_of
        names = {TOPIC_CONFIG: self.fitting["topic"], BROKER_CONFIG: pick("", "", str(self.fitting["id"]), "1", "011")}
        kind = pick(*names, *ENTITY_KINDS)
        name = names.get(kind, self.text())
        self.fitting |= {"resource_type": kind, "resource_name": name, "entity": f"{ENTITY_KINDS[kind]}/{name}"}

        keys = KNOWN_KEYS.get(ENTITY_KINDS[kind], DYNAMIC_KEYS)
        key = pick(*pick(keys, [one for one in READ_BY_NODES if one in keys] or keys))
        for _ in range(6):
            value = pick("{}", "{}", " {} ", "\0{}", "+{}", "0{}", "{}\n").format(pick(*CONFIG_VALUES))
            if keys[key].check(value) is None:
                break
        self.config = {"name": key, "value": value}

    def fitting_line(self, spec):
        partition = "{topic}:{partition_index}".format(**self.fitting)
        fitting = self.fitting | {"partition": partition, "mechanism": "SCRAM-SHA-512"}

        def fitted(key, unusual):
            value = fitting.get(key.replace("-", "_"))
            if value is None or self.rarely():
                return unusual
            return value if isinstance(value, list) else str(value)

        words, given = self.line(spec)
        words = [fitted(argument.name, word) for argument, word in zip(spec.arguments, words, strict=False)]
        fitting["partition"] = None  # As an option, it is a plain number.
        pairs = {
            key: fitted(key, value) for key, value in given.items() if key not in ("check", "timeout", "if-offset")
        }
        match spec.name:
            case "CONFIG SET":
                pairs = {self.config["name"]: self.config["value"]}
            case "CONFIG DELETE":
                words[1:] = [self.config["name"]]
            case "FEATURE SET":
                pairs = {fitting["feature"]: str(fitting["max_version_level"])} | self.one_of({}, {"downgrade": "safe"})
            case "TOKEN DELETE":
                words = [self.token]
            case "QUOTA SET":
                kept = self.one_of(("ip", "connection_creation_rate"), ("user", "client-id", *CLIENT_QUOTAS))
                pairs = {key: value for key, value in pairs.items() if key in kept}
        if self.rarely():
            pairs["request"] = str(self.random.random())
        items = [*map(quoted, words), *(f"{key}={quoted(value)}" for key, value in pairs.items())]
        return " ".join([spec.name, *items]).encode(errors="backslashreplace")

    def fitting_request(self, route):
        """The path and the body of an HTTP request."""
        fields, required = BODIES.get(route.record, ({}, ()))
        body = {}
        for name, described in fields.items():
            if name in self.fitting and not self.rarely():
                body[name] = self.fitting[name]
            elif name in required or self.rarely():
                body[name] = self.json_value(described)
        path = route.path.format(**self.fitting, partition=self.fitting["partition_index"])
        return path, json.dumps(body).encode() if body else b""

    def message(self, kind, version, depth=0):
        if not isinstance(kind, schema.Struct):
            return super().message(kind, version, depth)

        fitting = dict(self.fitting)
        name = kind.cls.__name__
        if name.endswith("Config"):
            fitting |= self.config
        elif name.endswith("Listener") or "Scram" in name:
            fitting["name"] = self.text()
        elif "Acl" in name:
            fitting |= {"resource_type": self.one_of(2, 3, 5, 6, 7), "operation": self.random.randint(1, 16)}

        fields = {}
        for field in [one for one in kind.fields if one.is_in(version)]:
            unusual = self.message(field.type, version, depth + 1)
            value = fitting.get(field.name)
            if field.name == "features":
                value = [field.type.of.cls(feature, *levels) for feature, levels in SUPPORTED.items()]
            if isinstance(value, list):
                value = tuple(value)
            fields[field.name] = value if type(value) is type(unusual) and self.random.random() > 0.08 else unusual
        return kind.cls(**fields)


def quoted(value):
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
