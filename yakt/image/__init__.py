"""The metadata image: the state that results from the log's records, the same on every node, with its tables and
snapshots. Pure.
"""
