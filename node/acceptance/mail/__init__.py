"""Tests of the email channel, against fake and real mail servers."""
