"""Computes the HMACs of delegation tokens, and finds a token by its HMAC.

A token's HMAC is its password: HMAC-SHA512 over the text of its id, with the key that the brokers have too. Commands
and records carry only the id, so neither the key nor an HMAC reaches the log, the history, an event or a backup.

The index is keyed by a digest of the HMAC, so the time of a lookup reveals nothing about real HMACs. It holds only
committed tokens, because no client learns an HMAC before the commit. Every node updates it in the background, so that a
new leader has little left to do. A request waits for that rest, and is never answered from an incomplete index.
"""

import hashlib
import hmac

from yakt import budget
from yakt.errors import NotLeaderError, RefusedError
from yakt.image.token_table import TokenTable
from yakt.node.interface import ControllerService

PIECE_TOKENS = 200


class TokenIndex:
    """The key of a node, and the ids of its tokens by HMAC. A node has at most one index."""

    def __init__(self, key: bytes, service: ControllerService) -> None:
        self._key = key
        self._service = service
        self._ids: dict[bytes, str] = {}
        self._differing: set[str] = set()
        """Shared with the table that the index follows: see `TokenTable.differing`."""

    def hmac_of(self, token_id: str) -> bytes:
        """The 64 bytes that requests and responses carry."""
        return hmac.digest(self._key, token_id.encode(), "sha512")

    def find(self, token_hmac: bytes) -> str | None:
        """The id of the token with this HMAC. None means that there is no such token only right after `complete`."""
        return self._ids.get(_digest(token_hmac))

    async def complete(self) -> None:
        """Wait until the index has every token that was committed before the call. Raises NotLeaderError."""
        service = self._service
        if not service.is_controller:
            raise NotLeaderError(service.leader_id)
        try:  # A leader that is cut off does not know yet that its successor has issued or renewed tokens.
            await service.read_barrier()
        except RefusedError:
            raise NotLeaderError(service.leader_id) from None
        await self.update(budget.BULK)

    async def update(self, work: budget.Work) -> None:
        """Catch up with the image, which may change or be replaced meanwhile. Several tasks may do this at once."""
        while self._current_table().differing:
            await budget.wait(work)
            self._update_piece()

    def _update_piece(self) -> None:
        table = self._current_table()
        for _ in range(min(PIECE_TOKENS, len(self._differing))):
            token_id = self._differing.pop()
            digest = _digest(self.hmac_of(token_id))
            if token_id in table.items:
                self._ids[digest] = token_id
            else:
                del self._ids[digest]

    def _current_table(self) -> TokenTable:
        """The image's tokens. If a snapshot has replaced the image, the index starts again."""
        table = self._service.image.token_table
        if table.differing is not self._differing:
            self._ids = {}
            self._differing = table.differing = set(table.items)
        return table


def _digest(token_hmac: bytes) -> bytes:
    return hashlib.sha256(token_hmac).digest()
