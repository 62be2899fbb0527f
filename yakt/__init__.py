"""YAKt, Yet Another KRaft: a KRaft metadata quorum on Trio. Where to start reading: yakt/README.md."""

__version__ = "0.17.0"
