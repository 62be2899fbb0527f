"""Records that change nothing at the nodes, but keep Kafka's servers from replaying the log wrongly.

Kafka collects many batches in one MetadataDelta, and applies them together. That is a *step* here. For a running broker
it is one fetch, and at a start it is all the log since the broker's own snapshot. Four bugs make the result depend on
where the steps end. yakt/kafka/README.md describes their effects.

1. A deleted topic keeps its configs, if its first config is in the step that deletes it (ConfigurationsDelta, Kafka 3.9
   to 4.4). So each config is deleted by a record of its own too. A request for more than `FEW_DELETIONS_MAX`
   topics starts a step instead.
2. A starting broker applies the broker configs of its own snapshot, and keeps those of a resource that has none any
   more (DynamicBrokerConfig, Kafka 4.1 to 4.4). So its unfencing is followed by a deletion for each such resource.
   That is a ConfigRecord without a value for `broker/` and for `broker/ID`, if that resource has no configs and may
   have had some. Only the unfencing of a broker of Kafka 4 after its start gets these records. Brokers that are
   unfenced together share the one for `broker/`.
3. A ClearElrRecord for all topics makes the whole step fail, if that step has created and deleted a topic before
   (KAFKA-19497, before Kafka 4.2). So that record starts a step. Clearing the partitions one by one instead could
   exceed the limit of an operation. With eligible leader replicas, a change of the cluster's min ISR has that record.
4. A step that deletes a SCRAM user can lose its new users, unless an earlier user of that mechanism outlasts the step
   (ScramDelta, Kafka 3.9 to 4.4). So a step is started wherever there may be no such user.
   That can be before the deletion of a SCRAM user, or before the creation of a mechanism's first user.

Kafka starts a step at each transaction, so an empty one is put into the operation. Every metadata.version that YAKt
supports has transactions. The deletions of configs follow as an operation of their own. Both are in the batch of the
operation that needs them, so a failover keeps all or none. They are added after the decision, so policies, limits and
dry runs do not see them.

Histories, watches and diffs do not show these records. `LOG` and `yakt log` do, with the words of `REASON`. Earlier
releases of YAKt and Kafka's controllers can replay them.
"""

from collections.abc import Sequence

from yakt.controller.delta import MetadataDelta
from yakt.metadata import records as r
from yakt.metadata.by_hand import is_kafka_broker
from yakt.metadata.commands import HeartbeatBroker
from yakt.metadata.features import KAFKA_3_9_LEVEL, METADATA_VERSION, supported_levels
from yakt.metadata.records import Record
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG, ConfigKey

REASON = "so that Kafka replays the log correctly"
"""The reason in the origin of the deletions of configs, and the name of the empty transaction."""
NEW_STEP: Sequence[Record] = (r.BeginTransactionRecord(REASON), r.EndTransactionRecord())
SINGLE_TRIGGERS = frozenset(
    {
        r.RemoveTopicRecord,
        r.BrokerRegistrationChangeRecord,
        r.UserScramCredentialRecord,
        r.RemoveUserScramCredentialRecord,
    }
)
"""An operation with a single record needs a workaround only if the record has one of these types."""
FEW_DELETIONS_MAX = 25
"""The configs of this many topics fit into one piece of work, and into the batch that deletes the topics."""
REFRESHED_MAX = 10_000
_ALL_BROKERS = (BROKER_CONFIG, "")
_ANY_BROKER_KEY = "log.retention.ms"
"""A record for any key makes a broker read all configs of the resource again."""


class Precautions:
    """What this leader has already written. A new leader knows none of it, which only costs a few more records."""

    def __init__(self) -> None:
        self.lasting_users: dict[int, set[str]] = {}
        """For SCRAM mechanisms that are known to have a user: the users who have existed ever since a NEW_STEP."""
        self.refreshed_epochs: dict[int, int] = {}
        """By broker, the registration that has been unfenced, and so has no outdated configs."""
        self.defaults_refreshed_offset = -1
        """A broker that has applied less than this offset will still read the cluster's default configs again."""


class Workarounds:
    """The extra records of one operation, which has `command_count` commands.

    Call `records_before` for each accepted command before its records are replayed. When the operation is written, call
    `finish`. An operation that fails needs no call.
    """

    def __init__(self, state: MetadataDelta, precautions: Precautions, cluster_id: str, command_count: int) -> None:
        self.inserted = 0
        """How many records `records_before` has returned."""
        self.deletions: list[r.ConfigRecord] = []
        """The records that may have to follow the operation."""
        self._state = state
        self._precautions = precautions
        self._cluster_id = cluster_id
        self._command_count = command_count
        # The sets stay shared. If the operation fails, they have only lost users, which is safe.
        self._lasting_users = precautions.lasting_users.copy()
        self._refreshed_epochs: dict[int, int] = {}

    def records_before(self, command: object, records: Sequence[Record]) -> Sequence[Record]:
        """The records that must precede those of a command: NEW_STEP, or none."""
        if not records or not self._note(command, records):
            return ()
        self.inserted += len(NEW_STEP)
        return NEW_STEP

    def finish(self) -> list[Record]:
        """Note that the operation is written, and return the records that must follow it."""
        precautions = self._precautions
        precautions.lasting_users = self._lasting_users
        if len(precautions.refreshed_epochs) >= REFRESHED_MAX:
            precautions.refreshed_epochs.clear()
        precautions.refreshed_epochs |= self._refreshed_epochs

        following: list[Record] = []
        for deletion in self.deletions:
            resource = (deletion.resource_type, deletion.resource_name)
            if self._state.config(*resource, deletion.name) is not None:
                continue  # A later command of the operation has set it again.
            following.append(deletion)
            if resource == _ALL_BROKERS:
                precautions.defaults_refreshed_offset = self._state.end_offset
        return following

    def _note(self, command: object, records: Sequence[Record]) -> bool:
        """Note what a command does. Returns whether it needs a new step, as the methods for each bug do."""
        match first := records[0]:
            case r.RemoveTopicRecord():
                return self._note_topic_deletion(first)
            case r.BrokerRegistrationChangeRecord(fenced=-1) if isinstance(command, HeartbeatBroker):
                self._note_unfencing(command)
            case r.ConfigRecord(resource_name=""):
                return r.ClearElrRecord("") in records
            case r.UserScramCredentialRecord():
                return self._note_credential(first.mechanism)
            case r.RemoveUserScramCredentialRecord():
                removals = [record for record in records if isinstance(record, r.RemoveUserScramCredentialRecord)]
                needs = [self._note_credential_removal(removal) for removal in removals]
                return any(needs)
        return False

    # --- the configs of deleted topics

    def _note_topic_deletion(self, removal: r.RemoveTopicRecord) -> bool:
        if self._command_count > FEW_DELETIONS_MAX:
            return not self.inserted  # A request that deletes topics sets no configs, so one step is enough for all.

        name = self._state.topic_names.get(removal.topic_id)
        assert name is not None
        for key in self._state.configs_set(TOPIC_CONFIG, name):
            self.deletions.append(r.ConfigRecord(TOPIC_CONFIG, name, key, None))
        return False

    # --- the configs of starting brokers

    def _note_unfencing(self, heartbeat: HeartbeatBroker) -> None:
        """A broker asks to be unfenced only after its first step, so it applies these records as changes."""
        broker = self._state.brokers.get(heartbeat.id)
        assert broker is not None
        has_bug = supported_levels(broker.features, METADATA_VERSION).most > KAFKA_3_9_LEVEL
        if not has_bug or not is_kafka_broker(broker, self._cluster_id):
            return
        if self._precautions.refreshed_epochs.get(broker.id) == broker.epoch:
            return  # The broker was fenced, but has not restarted.
        self._refreshed_epochs[broker.id] = broker.epoch

        # Every broker reconfigures itself after a record for the defaults, so brokers that start together share one.
        resources = [(BROKER_CONFIG, str(broker.id))]
        if heartbeat.at is None or heartbeat.at >= self._precautions.defaults_refreshed_offset:
            resources.append(_ALL_BROKERS)
        for resource in resources:
            if self._may_have_been_emptied(resource):
                self.deletions.append(r.ConfigRecord(*resource, _ANY_BROKER_KEY, None))

    def _may_have_been_emptied(self, resource: ConfigKey) -> bool:
        configs = self._state.configs
        if configs.get(resource) is not None:
            return False
        are_removals_forgotten = self._state.image.exact_from > 0 or configs.base.removals_from > 0
        return are_removals_forgotten or configs.changed_offset(resource) is not None

    # --- SCRAM users

    def _note_credential(self, mechanism: int) -> bool:
        """The first user of a mechanism must not share a step with the deletion of the last one before."""
        if mechanism in self._lasting_users:
            return False
        self._lasting_users[mechanism] = set()
        if self._users_of(mechanism):
            return False

        scram = self._state.scram
        are_removals_forgotten = self._state.image.exact_from > 0 or scram.base.removals_from > 0
        return are_removals_forgotten or scram.newest_offset() >= 0

    def _note_credential_removal(self, removal: r.RemoveUserScramCredentialRecord) -> bool:
        lasting = self._lasting_users.get(removal.mechanism, set())
        lasting.discard(removal.name)
        if lasting:
            return False

        remaining = self._users_of(removal.mechanism) - {removal.name}
        if not remaining:
            # Nobody is left to be lost. The next user of the mechanism will start a step.
            self._lasting_users.pop(removal.mechanism, None)
            return False
        self._lasting_users[removal.mechanism] = remaining
        return True

    def _users_of(self, mechanism: int) -> set[str]:
        return {user for user, its_mechanism in self._state.scram.all_keys() if its_mechanism == mechanism}
