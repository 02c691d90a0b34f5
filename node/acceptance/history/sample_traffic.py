"""Past conversations for `kaiwa import`, which fill the reports."""

import random

from harness import AGENT

DAY_MS = 86_400_000
IMPORTED = 300
TAGS = ["refund", "shipping"]
# The queue and the users that the traffic needs in addition to `harness.SHOP`.
MORE = """
[[queue]]
name = "sales"
[[agent]]
name = "bert"
queues = ["sales"]
[[agent]]
name = "sue"
role = "supervisor"
"""


def history(now_ms):
    """Yields answered and unanswered conversations of the last five days."""
    draw = random.Random(1)
    for number in range(IMPORTED):
        start = now_ms - draw.randrange(DAY_MS // 24, 5 * DAY_MS)
        queue, agent = draw.choice([("support", AGENT), ("sales", "bert")])
        waited = start + draw.randrange(1_000, 90_000)
        conversation = {
            "external_id": f"ticket-{number}",
            "contact": {"id": f"customer-{number}"},
            "queue": queue,
            "started_at_ms": start,
            "closed_at_ms": waited,
            "tags": draw.sample(TAGS, draw.randrange(3)),
            "messages": [{"author": "customer", "at_ms": start, "text": "Where is my parcel?"}],
        }
        if number % 5:
            conversation |= {
                "agent": agent,
                "assigned_at_ms": waited,
                "closed_at_ms": waited + draw.randrange(5_000, 600_000),
            }
            conversation["messages"].append({"author": "agent", "at_ms": waited + 2_000, "text": "It arrives today."})
        yield conversation
