"""What never runs in production: the simulator, benchmarks, and clusters and brokers for trials. No node imports it."""
