"""Reads a directory, a segment or a snapshot without changing it, and says what it has found."""
