"""The commands that an operator runs alongside a node. No node imports them."""
