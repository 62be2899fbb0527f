"""Counts the partitions whose leaders refuse writes with acks=all."""

from yakt.image.image import MetadataImage
from yakt.image.min_isr import Minimums

__all__ = ["Minimums", "count_below_min_isr"]


def count_below_min_isr(image: MetadataImage, fallback: int) -> int:
    """Count the partitions under min ISR. Only partitions with out-of-sync replicas are examined."""
    short = image.partition_table.counts.under_replicated.values()
    if not short:
        return 0
    minimums = Minimums(image, fallback)
    return sum(minimums.count_below(rows.values()) for rows in short)
