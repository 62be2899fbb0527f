"""The active controller: turns commands, and its own background work, into metadata records. Pure."""
