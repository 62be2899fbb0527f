"""A cluster's directory: its files, and what they say. `reading.read` gives it as one value. See README.md."""
