"""The commands that an operator types beside a node. No node imports them."""
