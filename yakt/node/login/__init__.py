"""Checks the passwords of those who log in."""
