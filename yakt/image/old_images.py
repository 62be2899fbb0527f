"""Frees the rows of images that nobody uses any more, a piece at a time: a million at once would take half a second."""

from typing import Any
from weakref import ref

from yakt.image.image import MetadataImage

PIECE_ROWS = 5000


class OldImages:
    """Keeps the contents of tables beyond the life of the tables themselves, so no reader can see one being emptied."""

    def __init__(self) -> None:
        self._kept: list[tuple[ref[Any], dict[Any, Any]]] = []

    def add(self, image: MetadataImage) -> None:
        """Leave it to `free_slice` to free the rows of this image, which may still be used and changed."""
        # descriptions of changes still need these
        tables = (table for table in image.tables if table is not image.brokers)
        self._kept += [(ref(table), contents) for table in tables for contents in table.contents()]

    def free_slice(self) -> bool:
        """Free some rows. Returns whether there may be more to free."""
        room = PIECE_ROWS
        for table, contents in self._kept:
            if table() is None:
                while contents and room > 0:
                    _, value = contents.popitem()
                    room -= len(value) if type(value) in (list, dict) else 1
        self._kept = [(table, contents) for table, contents in self._kept if contents or table() is not None]
        return room <= 0
