"""Makes sense of directories from earlier releases, with lost files, or partly from a backup."""
