"""Measures the adapters against the webhook samples of public SDKs."""
