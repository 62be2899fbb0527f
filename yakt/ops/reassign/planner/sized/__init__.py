"""Plans with the sizes of partitions. `placing.place_by_size` is the entry.

A broker's *use* is its bytes, over all topics, divided by its capacity. Evening out uses is a bin-packing problem, and
so NP-hard. Unlike the rest of the planner, this package is therefore heuristic. It starts from the plan that is optimal
by replica counts, and changes it in steps of one replica, none of which spreads a partition over fewer racks.

1. `stages` puts the replicas that must move on the brokers with the lowest use, the largest replica first.
2. `band` moves replicas until all uses lie between two bounds. For `--balance-bytes`, the bounds are around the mean.
   For other goals, the upper bound is lowered for as long as that succeeds, and no step may add a move.
3. `exhaustive` tries the combinations of a few large partitions, where single steps most often miss the best result.
4. `counts` evens out the numbers of replicas again, with replicas that are too small to matter for the uses.

`layout` holds the state that they all change. Searches are limited by counting their work, never by a clock, so the
same input always gives the same plan.
"""
