"""Network code shared by nodes and clients: addresses, listening and accepting, TLS sockets, certificates and their
principals, the open-file limit, and rate limiting of log messages. Nothing here knows YAKt's protocols.
"""
