"""A node's data directory: the log, the snapshots and the small state files, written durably and recovered at a start.

A running node reads and writes its directory only through `store.Store`. Other code reads such files too:
`yakt.logfiles` and the tools built on it open them without a node, using the parsers here, and `yakt.ops.backup` writes
backups and restored directories. FORMAT.md specifies the files.

This package understands record batches, and the control records that name leaders, voters and lineages. It does not
decode metadata records.
"""
