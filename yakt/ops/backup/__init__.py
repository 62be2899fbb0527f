"""Backup and disaster recovery: `yakt snapshot` saves and restores backups, and `yakt recover` repairs quorum loss."""
