"""What a run checks first: disks, files, access, and the records that new settings would delete."""
