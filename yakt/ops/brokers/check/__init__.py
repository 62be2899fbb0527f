"""`yakt check --bootstrap-server`: what only that command asks the brokers, and its findings. Start at `verdict`."""
