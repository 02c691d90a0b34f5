"""Measures how well the topics report recovers the known labels of questions.

Each file has a header, and then a label and a question on each line, separated by a tab. Lines labeled `-` are skipped.
The questions are imported as conversations into a new node. Quality is B-cubed precision and recall (Bagga and Baldwin,
1998), where a question without a topic is a group of its own.
"""

import argparse
import json
import time
from collections import Counter
from pathlib import Path

from harness import ROOT, HttpError, Node, Sandbox, request

BATCH = 200
QUESTIONS_MAX = 3_000
DEADLINE_S = 600


def import_questions(node, base, rows, tag, at_ms):
    """Returns the label of each new conversation, by ID."""
    labels = {}
    headers = {"Content-Type": "application/x-ndjson"}
    for start in range(0, len(rows), BATCH):
        batch = rows[start : start + BATCH]
        lines = [
            json.dumps(
                {
                    "external_id": f"{tag}-{number}",
                    "contact": {"id": f"{tag}-{number}"},
                    "tags": [tag],
                    "started_at_ms": at_ms,
                    "closed_at_ms": at_ms + 1,
                    "messages": [{"author": "customer", "at_ms": at_ms, "text": text}],
                }
            )
            for number, (_, text) in enumerate(batch, start)
        ]
        url, body = f"{node.admin_url}{base}/import/conversations", "\n".join(lines).encode()
        results = request("POST", url, node.key, body, headers, timeout_s=DEADLINE_S)["results"]
        labels |= {result["conversation"]: label for result, (label, _) in zip(results, batch, strict=True)}
    return labels


def complete_report(node, path, count, model):
    """Repeats a request until the index and the model are ready and every question is analyzed."""
    deadline, state = time.monotonic() + DEADLINE_S, None
    while time.monotonic() < deadline:
        try:
            report = request("GET", node.admin_url + path, node.key, timeout_s=DEADLINE_S)
            state = report["coverage"]
            if state["analyzed"] == count and bool(state["model"]) == bool(model):
                return report
        except HttpError as error:
            if "search_unavailable" not in (state := str(error)):
                raise
        time.sleep(1)
    raise TimeoutError(f"the report is still incomplete: {state}")


def b_cubed(groups, labels):
    """Returns precision and recall."""
    group_of = {member: number for number, group in enumerate(groups) for member in group}
    pairs = [(group_of.get(member, member), label) for member, label in labels.items()]
    sizes = [Counter(side) for side in zip(*pairs, strict=True)]
    return [
        sum(count**2 / sizes[side][pair[side]] for pair, count in Counter(pairs).items()) / len(pairs)
        for side in (0, 1)
    ]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/release/kaiwa", help="the server binary")
    parser.add_argument("--model", help="the name or directory of an embedding model")
    parser.add_argument("files", nargs="+", type=Path)
    args = parser.parse_args()
    settings = f"[embeddings]\nmodel = {json.dumps(args.model)}\n" if args.model else ""
    yesterday = int(time.time()) - 86_400
    day = time.strftime("%F", time.gmtime(yesterday))
    with Sandbox(args.kaiwa) as sandbox:
        node = Node(sandbox, config=settings).start().init()
        base = f"/v1/admin/tenants/{node.load_sample_tenant()}"
        for number, file in enumerate(args.files):
            rows = [line.split("\t") for line in file.read_text().splitlines()[1:] if not line.startswith("-\t")]
            labels = import_questions(node, base, rows[:QUESTIONS_MAX], f"set{number}", yesterday * 1_000)
            path = f"{base}/reports/topics?from={day}&to={day}&time_zone=UTC&tag=set{number}"
            topics = complete_report(node, path, len(labels), args.model)["topics"]
            groups = [sum(topic["series"], []) for topic in topics]
            precision, recall = b_cubed(groups, labels)
            print(
                f"{file}: {len(labels)} questions, {len(set(labels.values()))} labels, {len(topics)} topics, "
                f"{sum(map(len, groups)) / len(labels):.0%} in a topic, precision {precision:.2f}, "
                f"recall {recall:.2f}, F1 {2 * precision * recall / (precision + recall):.2f}"
            )
            print("  " + "; ".join(f"{topic['label']} ({topic['count']})" for topic in topics[:25]), flush=True)


if __name__ == "__main__":
    main()
