"""Tests of the dashboards, alerts and runbooks against Prometheus."""
