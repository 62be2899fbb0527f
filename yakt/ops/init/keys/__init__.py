"""Applies a task to the CA, the certificates and the keys."""
