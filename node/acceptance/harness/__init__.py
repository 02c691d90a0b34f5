"""Starts nodes, clusters and fake services for the Python tests and benchmarks. See node/acceptance/README.md."""

from harness.cluster import Balancer, Cluster
from harness.contact_center import AGENT, PICTURE, RICH, SHOP, ContactCenter, sample_account
from harness.http import Connection, HttpError, Response, call_api, request, responds, wait_for
from harness.node import Demo, Node
from harness.processes import CommandError, Process, fake_clock, run
from harness.sandbox import ROOT, Sandbox
from harness.servers import FakeServer, Reply, Request, TcpServer
from harness.smtp import MailServer
from harness.tokens import base64url, claims_of, jwt
from harness.waiting import note, require, until, within
from harness.websocket import WebSocket

__all__ = [
    "AGENT",
    "PICTURE",
    "RICH",
    "ROOT",
    "SHOP",
    "Balancer",
    "Cluster",
    "CommandError",
    "Connection",
    "ContactCenter",
    "Demo",
    "FakeServer",
    "HttpError",
    "MailServer",
    "Node",
    "Process",
    "Reply",
    "Request",
    "Response",
    "Sandbox",
    "TcpServer",
    "WebSocket",
    "base64url",
    "call_api",
    "claims_of",
    "fake_clock",
    "jwt",
    "note",
    "request",
    "require",
    "responds",
    "run",
    "sample_account",
    "until",
    "wait_for",
    "within",
]
