"""Tests of phone calls through Kamailio, rtpengine and the bridge."""
