"""Cluster operations while a tenant has long-running work in progress."""
