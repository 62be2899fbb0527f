"""What a SCRAM login is told about a user that does not exist."""

import re

from yakt.image.image import MetadataImage
from yakt.metadata.records import UserScramCredentialRecord
from yakt.node.login.decoys import Decoys

NAMES = [f"nobody{number}" for number in range(200)]


def user(number: int, key: bytes = b"key") -> UserScramCredentialRecord:
    """As Kafka's tools make one."""
    return UserScramCredentialRecord(f"u{number}", 1, b"1x" * 13, b"stored", key + bytes([number]), 8192)


def image_of(*users: UserScramCredentialRecord) -> MetadataImage:
    image = MetadataImage()
    image.replay(0, 1, 0, list(users))
    return image


def salts(decoys: Decoys, image: MetadataImage) -> list[bytes]:
    return [decoys.credential(image, name, 1).salt for name in NAMES]


def test_all_nodes_give_the_same_salt_for_an_unknown_user() -> None:
    first = salts(Decoys(), image_of(user(1), user(2)))
    assert first == salts(Decoys(), image_of(user(2), user(1)))
    assert len(set(first)) == len(NAMES)
    assert not set(first) & set(salts(Decoys(), image_of(user(1, b"other"), user(2, b"other")))), "it needs a secret"


def test_an_unknown_user_has_the_iterations_and_the_kind_of_salt_of_real_ones() -> None:
    decoy = Decoys().credential(image_of(user(1)), "nobody", 1)
    assert decoy.iterations == 8192
    assert re.fullmatch(rb"[0-9a-z]{26}", decoy.salt)


def test_most_salts_stay_when_one_password_changes() -> None:
    image, decoys = image_of(*map(user, range(50))), Decoys()
    before = salts(decoys, image)
    image.replay(50, 1, 0, [user(7, b"new")])
    after = salts(decoys, image)
    assert after == salts(Decoys(), image)
    assert 160 < sum(old == new for old, new in zip(before, after, strict=True)) < 200
