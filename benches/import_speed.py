"""Compares `kaiwa import` with posting the same messages through the REST API.

The two take turns, each on a new cluster. The import reads a Zendesk export. The API clients keep their connections
open, and start, fill and close one conversation at a time, with an API key. A run ends when search finds every
conversation.
"""

import argparse
import json
import random
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import ROOT, Connection, ContactCenter, Sandbox, until

MESSAGES_PER_CONVERSATION = 10
WORDS = """
order parcel refund invoice late address account password thanks please when where cancel size broken today
""".split()
LAST_WORD = "goodbye"
MONTH_S = 30 * 86_400


def texts(number):
    draw = random.Random(number)
    return [" ".join(draw.choices(WORDS, k=15)) for _ in range(MESSAGES_PER_CONVERSATION - 1)] + [LAST_WORD]


def write_export(path, count):
    agent = {"id": 1, "name": "aiko", "role": "agent"}
    first = time.time() - MONTH_S - 3_600
    with path.open("w") as file:
        for number in range(count):
            customer = {
                "id": number + 2,
                "name": f"Customer {number}",
                "email": f"c{number}@example.org",
                "role": "end-user",
            }
            comments = [
                {
                    "id": turn,
                    "author_id": (customer, agent)[turn % 2]["id"],
                    "body": text,
                    "public": True,
                    "created_at": time.strftime("%FT%TZ", time.gmtime(first + number * MONTH_S / count + turn * 60)),
                }
                for turn, text in enumerate(texts(number))
            ]
            ticket = {
                "id": number + 1,
                "status": "closed",
                "subject": "Order",
                "requester": customer,
                "assignee": agent,
            }
            print(json.dumps(ticket | {"created_at": comments[0]["created_at"], "comments": comments}), file=file)


def run_import(cluster, export):
    cluster.nodes[0].run(
        "import", export, "--from", "zendesk", "--tenant", cluster.tenant, "--report", cluster.folder / "report"
    )


def post(connection, key, path, body):
    while True:
        response = connection.request("POST", path, key, body)
        # A rate limit would slow the API down for a reason other than its speed, so 429 is an error.
        if response.status != 503:
            return response.require().json
        time.sleep(0.05)


def run_api(cluster, key, count, clients):
    url = cluster.node(cluster.leader()).api_url

    def client(first):
        with Connection(url, timeout_s=None) as connection:
            for number in range(first, count, clients):
                opening, *rest = texts(number)
                start = {
                    "channel": "email",
                    "customer": f"c{number}",
                    "to": {"external": True},
                    "message": {"text": opening},
                }
                path = (
                    "/v1/conversations/" + post(connection, key, "/v1/conversations", start)["receipt"]["conversation"]
                )
                for text in rest:
                    post(connection, key, f"{path}/messages", {"body": {"text": text}})
                post(connection, key, f"{path}/close", {})

    with ThreadPoolExecutor(clients) as pool:
        list(pool.map(client, range(clients)))


def measure(args, way, export, count):
    with Sandbox(args.kaiwa) as sandbox:
        sandbox.tolerate_overload()
        sandbox.lift_rate_limits()
        cluster = ContactCenter(sandbox, args.nodes).open("web_chat")
        scopes = ["conversations:read", "conversations:write", "conversations:manage"]
        key = cluster.nodes[0].ask(
            "POST", f"/v1/admin/tenants/{cluster.tenant}/api-keys", {"name": "bench", "scopes": scopes}
        )["secret"]
        began = time.monotonic()
        if way == "import":
            run_import(cluster, export)
        else:
            run_api(cluster, key, count, args.clients)
        search = f"/v1/conversations?text={LAST_WORD}&limit=1&count=true"
        until(
            "search finds every conversation",
            lambda: cluster.ask("GET", search, token=key, seconds=30)["total"] == count,
            3_600,
            interval_s=0.2,
        )
        return time.monotonic() - began


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/release/kaiwa", help="the server binary")
    parser.add_argument("--messages", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--clients", type=int, default=8, help="the number of concurrent API clients")
    args = parser.parse_args()
    count, ratios = args.messages // MESSAGES_PER_CONVERSATION, []
    with Sandbox(args.kaiwa) as sandbox:
        export = sandbox.folder / "tickets.json"
        write_export(export, count)
        for _ in range(args.rounds):
            imported, posted = (measure(args, way, export, count) for way in ("import", "api"))
            ratios.append(imported / posted)
            print(
                f"{args.messages} messages: import {imported:.1f} s, API {posted:.1f} s, ratio {ratios[-1]:.3f}",
                flush=True,
            )
    print(f"median ratio {statistics.median(ratios):.3f} (target: at most 0.2)")


if __name__ == "__main__":
    main()
