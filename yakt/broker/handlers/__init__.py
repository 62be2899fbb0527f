"""The functions that answer requests. Each has the name of its API; `yakt.broker.dispatch` lists them."""
