"""The administration of the quorum: its health, its leadership and changes of its voters."""
