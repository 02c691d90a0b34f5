"""Damage to each kind of file in a data directory, which the node must repair from its peers."""
