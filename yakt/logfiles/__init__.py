"""Reads a metadata directory, a segment or a snapshot without changing it, and reports corrupt or missing data."""
