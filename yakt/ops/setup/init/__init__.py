"""`yakt init`: writes all files of a cluster with the configuration of `yakt.metadata.recommended`.

`command` has the stages: `layout` validates the servers, `logins` creates their certificates, `contents` composes each
file in the syntax of `formats`, `writing` stores all files or none, and `steps` says what to do with them.
"""
