"""A client of the brokers of any Kafka cluster: the connections, the admin requests, and the options that name them."""
