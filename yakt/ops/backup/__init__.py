"""What helps when more than one disk is lost: `yakt snapshot` saves and restores backups, `yakt recover` a survivor."""
