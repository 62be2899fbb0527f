"""The functions that answer requests. Each has the name of its API; `yakt.lab.broker.dispatch` lists them."""
