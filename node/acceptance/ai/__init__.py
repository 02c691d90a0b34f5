"""Tests of the AI agent, suggestions and article search, with real models."""
