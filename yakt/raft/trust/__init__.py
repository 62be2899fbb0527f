"""Whom a replica believes, where disks may be lost, restored or rolled back. Read `rules` first, and then `state`."""
