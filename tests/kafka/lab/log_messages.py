"""Words that tests do not want in the logs of Kafka's servers.

A search for words that Kafka never logs cannot fail. tests/lab/dev/test_kafka_logs.py therefore shows for each of
these, and for `checks.BROKER_ERRORS`, that Kafka can log them.
"""

ERROR = " ERROR "
FAULT = " fault"
LOADING_FAULT = "metadata loading fault"
TOO_FEW_REPLICAS = "NotEnoughReplicasException"
BAD_CLIENTS = ("Failed authentication", "handshake", "Unexpected error from", "Closing socket", "Error while accepting")
TIMEOUTS = ("due to request timeout", "Cancelled in-flight BROKER_HEARTBEAT")
COMPLAINTS = (ERROR, "Client requested disconnect", "Completed transition")
"""What a broker logs for an unexpected response, for NOT_CONTROLLER, and for a new leader or epoch."""
