"""The option `if-offset=`: a command is refused if its subject has changed since the client looked at it."""

from typing import assert_never

from yakt.controller import quotas, scram
from yakt.controller.decision import QuorumView
from yakt.controller.delta import MetadataDelta
from yakt.image.image import MetadataImage
from yakt.image.lookups import config_resource
from yakt.image.state import State
from yakt.metadata import commands as c
from yakt.metadata import errors
from yakt.metadata.rows import BROKER_CONFIG


def check_unchanged(state: MetadataDelta, quorum: QuorumView | None, command: c.Command, if_offset: int) -> None:
    """Raise RefusedError (CONFLICT) if the command's subject changed at or after `if_offset`, or may have."""
    if if_offset > state.end_offset:
        raise errors.conflict(
            f"if-offset={if_offset} is past the end of the log, {state.end_offset}, so it is not the offset of a read "
            "of this cluster; read it again"
        )
    subject, changed_offset = _last_change(state, quorum, command)
    if changed_offset is not None and changed_offset >= if_offset:
        raise errors.conflict(
            f"{subject} changed at offset {changed_offset}, which is not below if-offset={if_offset}; read it again",
            changed=changed_offset,
        )
    known_from = max(state.image.exact_from, _removals_known_from(state.image, command, changed_offset))
    if 0 < if_offset < known_from:  # at offset 0 nothing existed, so nothing can have been deleted since
        raise errors.conflict(
            f"{subject} may have changed since if-offset={if_offset}: changes are known only from offset "
            f"{known_from} on, as after a restore, or when old deletions have been forgotten; read it again",
            changed=known_from - 1,
        )


def _removals_known_from(image: MetadataImage, command: c.Command, changed_offset: int | None) -> int:
    """Below this offset, a removal that is forgotten may have been the last change of the command's subject."""
    match command:
        # These are about several rows, so the last change of one says nothing about the others.
        case c.SetFeatures():
            return image.feature_table.removals_from
        case c.AlterQuota() | c.DeleteQuotas():
            return image.quotas.base.removals_from
        case c.SetScramCredential() | c.UpsertScramCredential() | c.DeleteScramCredentials():
            return image.scram_table.removals_from
        case c.DemoteBroker() | c.PromoteBroker():
            return image.configs.base.removals_from
        case c.AddAcls() | c.DeleteAcls():
            return image.acl_table.removals_from
        case _:
            return max(table.removals_from for table in image.tables) if changed_offset is None else 0


def _last_change(state: State, quorum: QuorumView | None, command: c.Command) -> tuple[str, int | None]:
    """What the command is about, and the offset of its last known change."""
    match command:
        case c.SetConfigs(entity=entity) | c.DeleteConfigs(entity=entity) | c.AlterConfigs(entity=entity):
            return f"{entity.kind}/{entity.name}", state.configs.changed_offset(config_resource(entity))
        case (
            c.CreateTopic(name=name)
            | c.DeleteTopic(name=name)
            | c.DeleteTopicById(name=name)
            | c.AddPartitions(topic=name)
            | c.CreatePartition(topic=name)
            | c.DeletePartition(topic=name)
            | c.ReassignPartition(topic=name)
            | c.CancelReassignment(topic=name)
            | c.ElectLeader(topic=name)
            | c.AlterIsr(topic=name)
        ):
            return f"topic/{name}", state.topic_changed_offset(name)
        case c.ElectPreferredLeaders(topic=topic):
            if topic is None:
                raise errors.invalid_request(
                    "if-offset= needs a command about a single entity: add topic=", key="if-offset"
                )
            return f"topic/{topic}", state.topic_changed_offset(topic)
        case (
            c.RegisterBroker(id=broker_id)
            | c.RegisterKafkaBroker(id=broker_id)
            | c.ChangeBroker(id=broker_id)
            | c.UnregisterBroker(id=broker_id)
            | c.FenceBroker(id=broker_id)
            | c.HeartbeatBroker(id=broker_id)
        ):
            return f"broker/{broker_id}", state.brokers.changed_offset(broker_id)
        case c.DemoteBroker(id=broker_id) | c.PromoteBroker(id=broker_id):
            both = (
                state.brokers.changed_offset(broker_id),
                state.configs.changed_offset((BROKER_CONFIG, str(broker_id))),
            )
            return f"broker/{broker_id}", max((offset for offset in both if offset is not None), default=None)
        case c.RegisterController(id=controller_id) | c.UnregisterController(id=controller_id):
            return f"controller {controller_id}", state.controllers.changed_offset(controller_id)
        case c.SetFeatures(changes=changes):
            offsets = (state.features.changed_offset(change.name) for change in changes)
            return "a feature's level", max((offset for offset in offsets if offset is not None), default=None)
        case c.AllocateProducerIds():
            return "the next block of producer ids", state.next_producer_id.changed_offset(0)
        case c.RegisterProducer(producer=producer_id) | c.DeleteProducer(id=producer_id):
            changed_offset = None if producer_id is None else state.producers.changed_offset(producer_id)
            return f"producer {producer_id}", changed_offset
        case c.AlterQuota(entity=quota_entity) | c.DeleteQuotas(entity=quota_entity):
            return "a quota of this entity", quotas.changed_offset(state, quota_entity)
        case (
            c.SetScramCredential(user=user, mechanism=mechanism)
            | c.UpsertScramCredential(user=user, mechanism=mechanism)
            | c.DeleteScramCredentials(user=user, mechanism=mechanism)
        ):
            return f"a credential of user {user}", scram.changed_offset(state, user, mechanism)
        case c.AddAcls() | c.DeleteAcls():
            return "the list of ACLs", state.acls.newest_offset()
        case c.CreateToken():
            return "the new delegation token", None
        case c.DeleteToken(id=token_id) | c.RenewToken(id=token_id) | c.ExpireToken(id=token_id):
            return f"delegation token {token_id}", state.tokens.changed_offset(token_id)
        case c.AddVoter() | c.RemoveVoter():
            assert quorum is not None
            return "the set of voters", quorum.changed_offset()
        case c.AlterPartitions() | c.AssignDirectories() | c.Batch():
            raise errors.invalid_request("if-offset= needs a command about a single entity", key="if-offset")
        case _:
            assert_never(command)
