"""Tests of the messaging channels, against simulated services and their official SDKs."""
