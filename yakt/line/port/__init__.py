"""The line port: the server of the line protocol. `listener.serve` runs it."""
