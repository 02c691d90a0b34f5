"""Each SDK carries a whole conversation, as the customer, the agent and an integration."""

import json
from contextlib import closing, suppress
from http.client import HTTPConnection

from cluster import until
from fixture import PYTHON, case, credentials, http_server, webhook_secret

PROGRAMS = {"typescript": ("node", "dist/{}.js"), "python": (PYTHON, "{}.py")}


def converse(project, language, cluster, urls, **more):
    """Runs the conversation, and checks the events that the program streamed against the feed and a real webhook."""
    interpreter, file = PROGRAMS[language]
    deliveries, secret = {}, webhook_secret()

    def receive(request, body):
        deliveries[request.headers["webhook-id"]] = {"body": body.decode(), "headers": dict(request.headers)}
        return 204, {}, b""

    with http_server(receive) as receiver:
        settings = {
            "SIGNING_SECRET": cluster.nodes[0].environment["SECRET"],
            "WEBHOOK_URL": receiver,
            "WEBHOOK_SECRET": secret,
        }
        streamed = json.loads(
            project.run(interpreter, file.format("conversation"), *urls, **credentials(cluster), **settings, **more)
        )
        feed = cluster.up[0].ask("GET", f"/v1/admin/tenants/{cluster.tenant}/feed?types=conversation&limit=500")[
            "events"
        ]
        assert streamed == [event["id"] for event in feed[: len(streamed)]], (streamed, feed)
        delivery = until("the webhook receives the rating", lambda: deliveries.get(streamed[-1]), 60)
    verified = json.loads(project.run(interpreter, file.format("verify"), secret, json.dumps([delivery])))
    assert verified == [[feed[len(streamed) - 1]]], verified


def with_failover(project, language):
    with project.cluster(size=3) as cluster:
        leader = cluster.leader()
        urls = [
            f"http://127.0.0.1:{node.api}" for node in sorted(cluster.nodes, key=lambda node: node.number != leader)
        ]
        converse(project, language, cluster, urls, NODE_TO_KILL=str(cluster.processes[leader].pid))
        assert len(cluster.up) == 2


def with_lost_responses(project, language):
    lost = set()

    def forward(request, body):
        with suppress(OSError), closing(HTTPConnection("127.0.0.1", cluster.nodes[0].api)) as node:
            node.request(request.command, request.path, body, dict(request.headers))
            response = node.getresponse()
            content = response.read()
            identity = (request.command, request.path, request.headers["idempotency-key"], body)
            if identity in lost:
                return (
                    response.status,
                    {name: value for name, value in response.getheaders() if name != "transfer-encoding"},
                    content,
                )
            lost.add(identity)

    with project.cluster() as cluster, http_server(forward) as proxy:
        converse(project, language, cluster, [proxy])


@case
def typescript_failover(project):
    """Nothing is lost or repeated when the leader, which serves the stream and an upload, is killed."""
    with_failover(project, "typescript")


@case
def python_failover(project):
    """Nothing is lost or repeated when the leader, which serves the stream and an upload, is killed."""
    with_failover(project, "python")


@case
def typescript_lost_responses(project):
    """Nothing is lost or repeated when the first response to every request is dropped."""
    with_lost_responses(project, "typescript")


@case
def python_lost_responses(project):
    """Nothing is lost or repeated when the first response to every request is dropped."""
    with_lost_responses(project, "python")
