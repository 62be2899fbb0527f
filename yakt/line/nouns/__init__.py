"""Declarations of the commands about the cluster's metadata: one module for each kind of entity."""
