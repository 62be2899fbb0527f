"""Executes a plan through Kafka's brokers, or cancels it.

The executor may be killed at any moment, so it keeps almost no state. Progress is derived from the cluster in every
round, and every request is safe to repeat. The one thing that the cluster cannot tell is which throttles are ours and
what was set before them. That is written to the plan file before the throttle is set, and erased after it is removed.

The pure modules:
- `states` says how far one entry is.
- `schedule` chooses the moves and elections of a round.
- `ledger` decides the changes of throttles.
- `refusals` has the checks before the start.
- `disks` chooses log directories, and finds the copies that would fill one.
- `meter` estimates the time left, and `stalls` explains a move that makes no progress.
- `cancellation` chooses what to undo.

The modules that use Trio:
- `applying` and `cancelling` run the rounds, at the pace of `rounds`.
- `handovers` holds back the changes of leaders that would delete records.
- `outcome` checks at the end whether the goals were reached.
- `throttler` records and sends what the ledger decides.
- `report` prints.
"""
