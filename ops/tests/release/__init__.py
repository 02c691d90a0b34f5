"""Tests of the release artifacts and the installation guide."""
