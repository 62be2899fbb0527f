"""The Compose file and the manual's recipes, in real containers. They run as the release part `containers`."""
