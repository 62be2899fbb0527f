"""The past of a cluster, as its log tells it: HISTORY, BLAME, DIFF, LOG and `at=`. None of it needs the driver."""
