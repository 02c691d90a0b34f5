"""Each SDK carries a whole conversation, as the customer, the agent and an integration."""

import json

from harness import FakeServer, until
from sdk.project import PYTHON, credentials, forward, webhook_secret

PROGRAMS = {"typescript": ("node", "dist/{}.js"), "python": (PYTHON, "{}.py")}


def converse(project, language, cluster, urls, **more):
    """Runs the conversation, and checks the events that the program streamed against the feed and a real webhook."""
    interpreter, file = PROGRAMS[language]
    deliveries, secret = {}, webhook_secret()

    def receive(request):
        deliveries[request.headers["webhook-id"]] = {"body": request.text, "headers": dict(request.headers)}

    settings = credentials(cluster) | {
        "SIGNING_SECRET": cluster.nodes[0].environment["SECRET"],
        "WEBHOOK_URL": FakeServer(cluster.sandbox, receive).url,
        "WEBHOOK_SECRET": secret,
    }
    streamed = json.loads(project.run(interpreter, file.format("conversation"), *urls, **settings, **more))
    feed = cluster.up[0].ask("GET", f"/v1/admin/tenants/{cluster.tenant}/feed?types=conversation&limit=500")["events"]
    assert streamed == [event["id"] for event in feed[: len(streamed)]]
    delivery = until("the webhook receives the rating", lambda: deliveries.get(streamed[-1]), 60)
    verified = json.loads(project.run(interpreter, file.format("verify"), secret, json.dumps([delivery])))
    assert verified == [[feed[len(streamed) - 1]]]


def with_failover(project, language, cluster):
    leader = cluster.node(cluster.leader())
    urls = [node.api_url for node in sorted(cluster.nodes, key=lambda node: node is not leader)]
    converse(project, language, cluster, urls, NODE_TO_KILL=str(leader.process.pid))
    assert len(cluster.up) == 2


def with_lost_responses(project, language, cluster):
    lost = set()

    def lose_first_response(request):
        reply = forward(request, cluster.nodes[0])
        identity = (request.method, request.target, request.headers["idempotency-key"], request.body)
        if identity not in lost:
            lost.add(identity)
            raise ConnectionError
        return reply

    converse(project, language, cluster, [FakeServer(cluster.sandbox, lose_first_response).url])


def test_typescript_failover(project, replicated_cluster):
    """Nothing is lost or repeated when the leader, which serves the stream and an upload, is killed."""
    with_failover(project, "typescript", replicated_cluster)


def test_python_failover(project, replicated_cluster):
    """Nothing is lost or repeated when the leader, which serves the stream and an upload, is killed."""
    with_failover(project, "python", replicated_cluster)


def test_typescript_lost_responses(project, cluster):
    """Nothing is lost or repeated when the first response to every request is dropped."""
    with_lost_responses(project, "typescript", cluster)


def test_python_lost_responses(project, cluster):
    """Nothing is lost or repeated when the first response to every request is dropped."""
    with_lost_responses(project, "python", cluster)
