"""`yakt open`: a node that only reads, and whose records come from files that it does not change."""
