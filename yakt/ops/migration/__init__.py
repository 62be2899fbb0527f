"""The migration from Kafka's controllers (docs/moving.md): `--from-kafka` of `yakt example-config` and `check-config`.

Nothing here changes Kafka's files or opens a connection, so Kafka can keep running. The work has four stages:

1. Read. kafka_server.py reads a server's properties and its metadata directory.
2. Translate. kafka_properties.py turns the properties into the tables of a node's file, with kerberos_properties.py and
   delegation_tokens.py. combined.py splits off the broker of a combined server, and property_advice.py says what to do
   about each property that has no equivalent.
3. Check. checks.py finds what would make the migration fail. security_checks.py compares who may do what before and
   afterwards, and administrator.py makes sure that somebody can still save a backup.
4. Report. conversion.py writes the files, and prints the steps of steps.py, with the unit of node_service.py.
   verdict.py prints the result of a later check.
"""
