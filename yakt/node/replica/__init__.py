"""The pure half of a node: the driver, which connects the core to disk, network, controller and image."""
