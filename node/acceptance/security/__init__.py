"""Tests of security and privacy from outside."""
