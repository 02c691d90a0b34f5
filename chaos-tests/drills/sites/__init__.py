"""Drills of a standby site, in network namespaces. Requires root."""
