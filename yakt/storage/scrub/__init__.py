"""How a running node finds damage in its own files, and repairs it from memory.

The problem. A node reads its old files only when it starts, or when somebody asks for old records. Damage would
therefore stay hidden until a restart, which is the moment when the node loses its other copy of the data: the metadata
image in its memory. While the node runs, that image has the effect of every committed record, so a repair needs no
peer, and works even if all nodes have the same damage.

    check.py    what each file must contain, and the comparison with what was read (pure)
    plan.py     the next step of a repair (pure)
    files.py    both applied to an open store

`yakt.node.scrubber` has the tasks that drive these, and `yakt.storage.damage` the list of damaged files.

Finding damage. The scrubber opens each file by its name, as a start would, and reads from the device instead of the
page cache. It reads in a thread while the node keeps writing, so a mismatch may be the node's own doing. Each check
therefore starts from an `ExpectedFile`, and its result counts only if the node has not truncated, replaced or deleted
the file since. Ordinary reads check what they return too, and report to the same list.

Repairing it. A small file is written again from the bytes that the node last loaded or stored. A segment cannot be
written again, because the image has the result of its records and not the records. But a snapshot after the segment
makes it unnecessary, so the repair is early retention: trim the log to the first intact snapshot after the damage, and
write one if there is none. The same goes for a damaged snapshot at the start of the log. Any later snapshot is simply
deleted, once there is a newer one that is intact. Four rules refine this, each against one failure:

1. **Roll first.** A damaged active segment may have been deleted, so no further write may be acknowledged into it.

2. **Check the snapshot before trimming to it.** The node can start from an older snapshot and the log if the newest
   snapshot is damaged. Trimming to that snapshot unseen would delete the files that still work.

3. **Never wait for a commit.** If the damaged segment ends with uncommitted records, no snapshot can cover it yet, and
   the commit may need a follower that is stuck at the damage. So the log is trimmed as far as it is applied. That
   follower then gets the snapshot, and the remaining records from the copy of the log's end in memory. The segment is
   deleted by a second trim, after the commit.

4. **An idle node rewrites its snapshot under the same id**, because no later snapshot is possible without a write.

Why it is safe. Rolling, writing a snapshot, trimming and replacing a small file are what a healthy node does all the
time, with the same order of syncs. None of them moves the end of the log or changes the vote, and a record is only
deleted after a durable snapshot covers it. So a false alarm costs nothing but history, even if the power fails during
the repair. After real damage, a power failure leaves either a repaired directory or the damage that it had before.

When no repair is possible. Nothing is written while the directory is not the one that this process has locked (see
`yakt.storage.lock`), or while a write would fail. An error such as EACCES starts no repair, because the file may be
intact. In all these cases, HEALTH says what to do, and the node serves backups from its memory.

If followers or brokers cannot fetch from the leader for three seconds, because of an unreadable file or because a
repair cannot proceed, the leader hands over to a voter that has caught up. The other voters may have the same fault, so
a node tries this only as many times as there are voters, until an hour has passed without a failed fetch. A leader that
cannot create files stays the leader, because an election would end every node that cannot store its vote.

The read errors that count as damage are EIO, ENODATA, EILSEQ, EBADMSG and EUCLEAN.
"""
