"""Short runs about the bootstrap: a cluster's first day, and the days on which its nodes start without their logs.

An ordinary run bootstraps once, with correct files, and spends its time on replication. These runs start with wrong
files and formatted disks instead, and end soon after the first election. `machines` has the faults, `checks` the
invariants, and `recovery` the liveness properties.
"""
