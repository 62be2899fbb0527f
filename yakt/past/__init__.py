"""The past of a cluster, as recorded in its log: HISTORY, BLAME, DIFF, LOG and `at=`. None of it needs the driver."""
