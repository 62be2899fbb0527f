"""Makes sure that somebody can save the backup for a rollback after a cluster with Kerberos has migrated. Pure.

In other clusters, `yakt` logs in as the server did. But the line and HTTP ports do not accept Kerberos, so one user
needs a SCRAM credential. That opens no way in at a Kafka listener whose only mechanism is GSSAPI.
"""

from msgspec.structs import replace

from yakt.image.access import AccessRules
from yakt.image.image import MetadataImage
from yakt.image.lookups import scram_credentials
from yakt.metadata.permissions import DESCRIBE_CLUSTER, on_cluster
from yakt.quoting import shell_word

_NEEDS = (on_cluster("CLUSTER_ACTION"), DESCRIBE_CLUSTER)
_LINE_HOST = "127.0.0.1"


def administrator(rules: AccessRules, image: MetadataImage) -> str:
    """A user who has a password and may save a backup, or else the user who should get a password."""
    super_users = sorted(name.removeprefix("User:") for name in rules.super_users if name.startswith("User:"))
    # Where no ACL is needed, any application could save a backup, but the operator need not know its password.
    only_by_acl = replace(rules, allow_without_acl=False, ignore_acls=False)
    users = sorted({row.record.name for row in image.scram.rows()})
    appointed = [user for user in users if _may_save_backup(user, only_by_acl, image)]
    for user in (*super_users, "admin", *appointed):
        if scram_credentials(image, user) and _may_save_backup(user, rules, image):
            return user
    return next((user for user in super_users if user != "ANONYMOUS" and "=" not in user), "admin")


def administrator_obstacle(user: str, rules: AccessRules, image: MetadataImage) -> str | None:
    """What this user lacks; None if nothing."""
    remedies = []
    if not _may_save_backup(user, rules, image):
        remedies.append(f"add User:{user} to super_users in [access] of all nodes")
    if not scram_credentials(image, user):
        remedies.append(
            f"give {user} a password: kafka-configs.sh --bootstrap-server BROKER --command-config FILE --alter "
            f"--entity-type users --entity-name {shell_word(user)} --add-config 'SCRAM-SHA-256=[password=PASSWORD]'"
        )
    problem = "nobody could save the backup for a rollback, because the line and HTTP ports do not accept Kerberos"
    return f"{problem}: {', and '.join(remedies)}" if remedies else None


def _may_save_backup(user: str, rules: AccessRules, image: MetadataImage) -> bool:
    viewer = rules.viewer(lambda: image, f"User:{user}", _LINE_HOST)
    return all(map(viewer.may, _NEEDS))
