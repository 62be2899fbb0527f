"""The controller sessions of simulated brokers, shared by `yakt swarm` and `yakt.lab.broker`."""
