"""`yakt dev`: a cluster of processes on this machine, with a live feed and a command line."""
