"""`yakt sim`: runs clusters on a simulated network, disk and clock. Start reading at `seed`, then `simulation`."""
