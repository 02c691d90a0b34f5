"""Tests of the places where SLAs, automation rules, business hours and reports meet."""
