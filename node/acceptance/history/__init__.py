"""Tests of analytics, search and event streams against real servers."""
