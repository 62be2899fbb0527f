"""A model of replication: the real controller, with modelled brokers that hold records.

Real clusters are too slow for rare orders of events. Here a *history* is a setup and a few steps, such as
`replicas=2 min_isr=2: demote 12, stop 11, slow 11, start 11`, and takes milliseconds. Each history ends with healing.
A history fails if it breaks the promise about acks=all, if an election or a sign breaks a rule, if the cluster does not
recover, if a move stops the writes of a healthy partition, or if a record is lost in a way that the manual does not
list. A single fault under load also fails if it costs more than under Kafka's rules.
`python -m tests.controller.model --help` has the commands.

    `history`       the setup and the steps, as values and as text
    `replica`       one replica's log, and Kafka's rules for leaders and followers
    `broker`        a broker's process, disks, faults and requests
    `controller`    YAKt's controller, and the metadata that brokers see
    `kafka_rules`   a controller with Kafka's rules, on which a history can be replayed
    `world`         what each step does, and the healing
    `referee`       judges each election
    `sign_referee`  judges each sign and each automatic demotion
    `move_referee`  judges each reassignment
    `promise`       when the promise about acks=all applies
    `losses`        finds the lost records, and names the cause of each
    `single_faults` compares the cost of each lasting fault with Kafka's rules
    `search`        random histories, all short histories, and shortening
    `bugs`          deliberate bugs that the model must catch

The model leaves out the quorum (each decision is committed at once), transactions, clients' retries,
the timing of probes, and operations that are large enough to be done in pieces.
"""
