"""Computes the plan with the fewest moves. This package is pure: `planning.plan` is its entry.

The problem. Each partition must get a *valid* set of brokers: allowed ones, spread over the racks as evenly as
possible (`racks.py`). Among all valid assignments we want the best by two measures. The *cost* is the number of
moves, that is, of replicas on brokers that did not have them. The *unevenness* is the sum of the squares of the
brokers' replica counts. `--balance` minimises unevenness first and cost second; all other goals do it the other way
round. Choosing preferred leaders is the same problem again, with sets of one broker (`leaders.py`).

The method. We start from any valid assignment (`replicas.py`) and improve it by *steps*. A step moves one replica of
one partition from broker a to broker b, so that the partition's set stays valid. Think of a graph whose nodes are the
brokers, with an edge from a to b if some partition can make that step (`steps.py`). A path of steps, each usually in
another partition, takes one replica from its first broker and gives one to its last; the brokers between keep their
counts. A cycle changes no count, but it can lower the cost. We follow improving paths and cycles until there is none
(`search.py`).

Why the result is optimal. The problem is a minimum-cost flow. One unit flows for each replica, from its partition
through one of that partition's racks to a broker, and on to a sink. The rack rule gives the bounds of the edges to
the racks. An edge to a broker costs 1 if the broker is new to the partition. The edge from a broker to the sink costs
the square of its flow, which is convex. A flow with convex costs is optimal exactly if its residual graph has no cycle
of negative cost. Between two visits to brokers, such a cycle either passes through one partition, and that is a step,
or through the sink, and that joins the two ends of a path. So the graph of brokers has an improving path or cycle
whenever the assignment is not optimal. The search runs on some hundred brokers instead of a million partitions, which
is why it is fast.

When cost comes first, the start already has the lowest cost, because each partition keeps as many replicas as it
can. No step then has a negative cost, so none with a positive cost can be paid back, and only free steps are used.

Spreading each topic over the brokers is a third aim, and only that one is a heuristic: wherever several partitions
can make a step, we take one whose topic gains by it.

All of that counts replicas. If the sizes of the partitions are known, `sized/` then adjusts the result by bytes.

Inside this package, brokers are numbered from 0, and a set of brokers is an integer used as a bit mask (`brokers.py`).
"""
