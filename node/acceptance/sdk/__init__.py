"""Tests of the Python and TypeScript SDKs, installed from their packages."""
