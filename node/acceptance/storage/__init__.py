"""Tests of backups, the archive in S3, and the data of earlier releases."""
