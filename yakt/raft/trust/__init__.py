"""Which nodes a replica believes, in a world where disks are lost, restored or rolled back.

`state` opens with the theory of operation and three worked examples. `rules` has the terms and the decision tables.
"""
