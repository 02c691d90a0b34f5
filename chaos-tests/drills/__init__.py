"""Drills of cluster operations under load."""
