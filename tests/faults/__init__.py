"""The whole system under overlapping faults: three controllers, four real brokers, and clients that keep writing.

    seed --schedule--> steps --run--> history --report--> verdict, and a picture

`run` drives the shells: `cluster` has the servers, `clients` the load, `injection` the faults, and `operations` what an
operator does meanwhile. `schedule`, `placement` and `history` are pure. So are the checks (`safety`, `markers` and
`availability`), and the results (`avoidable`, `report`, `comparison` and `picture`).

`metadata_log` reads the controllers' files. So the test sees YAKt and Kafka's controllers in the same way, also while
they do not answer, and it misses no state between two polls.
"""
