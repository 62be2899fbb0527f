"""The whole system under overlapping faults: three controllers, four real brokers, and clients that keep writing.

    seed --schedule--> steps --run--> history --report--> verdict, and a picture

`schedule`, `history`, `safety`, `availability`, `report` and `picture` are pure. `run` drives the shells: `cluster` has
the servers, `clients` the load, `injection` the faults, and `operations` what an operator does meanwhile.

`metadata_log` reads the controllers' files. So the test sees YAKt and Kafka's controllers in the same way, also while
they do not answer, and it misses no state between two polls.
"""
