"""`yakt init`: writes all files of a cluster with the configuration of `yakt.metadata.recommended`, and maintains them.

README.md in this directory describes the stages of a run, and the stored formats.
"""
