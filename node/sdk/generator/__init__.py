"""Generates the typed methods of both SDKs from the OpenAPI description."""
