"""The requests and responses of the Kafka listener as plain values, whose annotations declare their encoding.

Names, fields and defaults are those of the schemas in Kafka's `clients/src/main/resources/common/message`, in snake
case and in wire order. `yakt.wire.schema.schema_of` explains the annotations, and `yakt.kafka.apis` has the supported
versions of each message.
"""
