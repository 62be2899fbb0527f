"""Repairs the log of a node that would otherwise refuse to start, from its own intact files and those of its peers.

The problem. A voter that has acknowledged a record has promised to keep it, and to vote for no candidate that lacks it.
If its disk damages the record, the node cannot just cut off the damaged part: together with a lagging peer, it could
then elect a leader that lacks a committed write. So `open_store` refuses such a directory. But the other nodes almost
always have the missing batches, even if each of them is damaged somewhere else.

The rule. A repair runs only after `open_store` has refused, and before the Raft core exists. Until the repair is
complete, the node is down as far as Raft is concerned. It returns with a log that keeps all of its promises, or not at
all. `start.py` decides whether a repair is tried. There are five steps:

1. **Survey** (`survey.py`). Read all files, and note which batches and snapshots are intact. The CRC of a batch covers
   neither its base offset nor its epoch, so each of the two counts only if something else confirms it.

2. **Outline** (`outline.py`, `own_outline.py`). An *outline* says which epoch each offset of the new log has, and where
   the log ends. Two kinds are safe:

   - The node's *own* outline describes the log that the node had. By Raft's log matching property, two batches of one
     lineage with the same offset, epoch and mark are the same batch, whether it is committed or not. So any peer can
     supply it, and the node returns with the same end and the same vote, as after a slow restart. This needs no
     leader, but the end must be certain.
   - The outline of a *current leader* whose epoch is at least the node's. The node has acknowledged records only in
     epochs up to its own, so that leader has every record that those acknowledgements can have committed. The node does
     what a follower does when it installs a snapshot and catches up, except that it cannot vote in between.

   The recovery point and the stored high watermark never give the end. They are written without a sync, so they are
   only lower bounds: they can prove that an end is wrong, but not that it is right. There is one exception, on which
   a single node relies: the recovery point is synced when the log passes the newest snapshot, so it does prove that
   no acknowledged record follows that snapshot.

3. **Plan** (`plan.py`). Each peer makes an *offer*: the batches and snapshots that it can supply. A peer that waits for
   a repair itself offers what is intact. The plan says where the new log starts, and who supplies each batch. If nobody
   has a batch, the log starts at the first snapshot after it. That loses history but no write, because a snapshot has
   the effect of all records before it, and they are all committed.

4. **Copy** (`attempt.py`, `staging.py`). Write the new files beside the old ones, a megabyte at a time, and check each
   batch against the outline. Intact segments stay where they are. If a peer cannot supply what it has offered, the new
   files are deleted, and another plan is made.

5. **Exchange** (`exchange.py`). One atomic write announces the exchange of the files. After a crash before that write,
   the old log is unchanged. After a crash behind it, the next start completes the exchange. Then `open_store` checks
   the result like any other directory.

Steps 2 and 3 make all decisions, and are pure. The other steps use only a `FileSystem` and a `Source` for each peer, so
the tests run whole repairs on simulated disks that lose power. `yakt.server.repairing` adds the network, the waiting
and the messages for the operator.

The node's vote, identity, lineage and voters are never repaired (`identity.py`), because no peer knows them for sure.
"""
