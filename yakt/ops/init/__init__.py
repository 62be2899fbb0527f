"""`yakt init`: writes all files of a cluster, and maintains them. README.md describes the stages of a run."""
