"""`yakt check-config`, `yakt example-config` and `yakt certs`: the files that a node needs before it starts."""
