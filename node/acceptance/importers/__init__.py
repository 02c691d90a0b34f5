"""Tests of imports from other help desks, and of vCon exports."""
