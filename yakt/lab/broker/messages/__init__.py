"""The messages that only brokers answer, declared as those in `yakt.kafka.messages` are. Pure.

A field is declared for the versions that `yakt.lab.broker.apis` offers; Kafka 4 has removed the earlier ones.
"""
