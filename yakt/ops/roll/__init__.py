"""`yakt roll`: a rolling restart of any Kafka cluster, which asks WHATIF before every restart.

`rounds` decides which servers may restart next, and is pure. `rolling` is the loop around it. The loop runs the
operator's command (`restart_command`), checks that the server really stops (`stop_watcher`), and records its progress
in a file (`roll_file`), so that the roll can be killed at any point and resumed. `damage` and `log_ends` find
out whether a restart has done harm, and `handovers` whether a change of leaders would. `retentions` compares what a
broker keeps before and after its restart.
"""
