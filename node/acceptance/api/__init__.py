"""Tests of the HTTP API with third-party tools and clients."""
