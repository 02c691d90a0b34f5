"""Tests of the Helm chart, the Compose file and `kaiwa doctor`."""
