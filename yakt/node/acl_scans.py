"""Answers a group of queries in which an ACL LIST has too many candidates to look at without a pause."""

from collections.abc import Callable, Sequence

import attrs
import trio

from yakt import budget
from yakt.errors import RefusedError
from yakt.image.image import MetadataImage
from yakt.metadata.answers import Result
from yakt.metadata.queries import ListAcls
from yakt.metadata.request import Request
from yakt.queries.security import AclPage


def is_scan(image: MetadataImage, request: Request) -> bool:
    """Whether the request must be answered by `AclScans`."""
    return type(request.command) is ListAcls and image.acl_table.needs_pieces(request.command.filter)


@attrs.define(eq=False)
class AclScans:
    """Runs one scan at a time, because each holds a copy of the ids."""

    _answer_at_once: Callable[[MetadataImage, Sequence[Request]], list[Result]]
    _turn: trio.Lock = attrs.field(init=False, factory=trio.Lock)

    async def answers(self, image: MetadataImage, requests: Sequence[Request]) -> list[Result]:
        """The results of any queries, all from the image as it is at the call."""
        with image.acl_table.pinned() as acls:
            started: list[AclPage | Result] = []
            for request in requests:
                if is_scan(image, request):
                    assert isinstance(request.command, ListAcls)
                    started.append(AclPage(acls, image.end_offset, request.command))
                else:
                    started += self._answer_at_once(image, (request,))
            return [await self._scan(one) if isinstance(one, AclPage) else one for one in started]

    async def _scan(self, page: AclPage) -> Result:
        async with self._turn:
            try:
                await budget.wait(budget.BULK)
                for _ in page.work_out():
                    await budget.wait(budget.BULK)
            except RefusedError as refusal:
                return refusal.with_traceback(None)
        return page.answer()
