"""`yakt apply`: makes the hosts match a directory from `yakt init`. README.md in this package explains how."""
