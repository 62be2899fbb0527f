"""`yakt follow`: a node that reads the metadata log of Kafka's own controllers, and can never change it.

The follower is an ordinary node with the id -1, whose `link` to Kafka's leader takes the place of the links to peers.
`requests` has all that it sends. `search` finds the leader, `fetching` gets its oldest history, and `directory` keeps
what a gap would delete. `view` answers reads, and `node` puts them together.

Once Kafka has written a snapshot, it no longer sends the record at offset 0. LOG then shows a LeaderChange record with
leader -1 in its place.
"""
