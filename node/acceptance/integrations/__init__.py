"""Tests of bots, an online shop, translation and push notifications."""
