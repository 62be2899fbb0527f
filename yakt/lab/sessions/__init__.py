"""The sessions of brokers that are only played, for `yakt swarm` and for the simulated brokers."""
