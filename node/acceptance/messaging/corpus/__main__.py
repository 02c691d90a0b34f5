"""Delivers the webhook samples of public SDKs to a node, and reports how many reach the agent complete.

    PYTHONPATH=node/acceptance python -m messaging.corpus --pywa DIR --restfb DIR \\
        --line-bot-sdk-java DIR --nutgram DIR --bolt-python DIR

The directories are checkouts of david-lev/pywa, restfb/restfb, line/line-bot-sdk-java, nutgram/nutgram and
slackapi/bolt-python, which are not part of this repository.

A customer's action is complete if the agent's API shows every value that the customer said or chose, outside of any
"unsupported" payload, and serves every file. It is lost if it adds no entry. `expectations.py` defines the values, and
which samples are no action. Those must start no conversation. Fails if an action is lost, or under 98% are complete.
"""

import argparse
import json
import re
import sys
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import Node, Sandbox, within
from messaging.corpus.expectations import READERS, Expectation
from messaging.corpus.samples import EXTRACTORS
from messaging.providers import WEBHOOK_PROVIDERS
from messaging.shop import DEADLINE_S, Shop

PROVIDERS = {kind.service: kind for kind in WEBHOOK_PROVIDERS}
COMPLETE_MIN = 0.98
# Fields of entries that the inbox does not show.
HIDDEN = {
    "seq",
    "of",
    "target",
    "at_ms",
    "kind",
    "type",
    "author",
    "file",
    "files",
    "media_type",
    "media",
    "bytes",
    "sha256",
}


def visible(value):
    """Yields the strings in entries, except for those in unsupported items."""
    if isinstance(value, dict) and value.get("type") != "unsupported":
        yield from visible([item for key, item in value.items() if key not in HIDDEN])
    elif isinstance(value, list):
        for item in value:
            yield from visible(item)
    elif isinstance(value, str):
        yield value


def normalize(text):
    return " ".join(text.lower().split())


def is_shown(value, text):
    """Numbers may be rounded to about a meter, and amounts may be converted from cents."""
    if isinstance(value, str):
        return normalize(value) in text
    return any(
        abs(float(shown) - number) < 1e-5
        for shown in re.findall(r"-?\d+(?:\.\d+)?", text)
        for number in (value, value / 100)
    )


def transcript(shop):
    """Returns all entries of the tenant, by conversation and sequence number."""
    return {
        (conversation.path, entry["seq"]): entry
        for conversation in shop.conversations(with_closed=True)
        for entry in conversation.entries()
    }


def check_action(shop, provider, payload, expected):
    for earlier in expected.earlier:
        provider.post(provider.webhook(earlier))
    before = transcript(shop)
    response = provider.post(provider.webhook(payload))

    def added(*kinds):
        return [entry for key, entry in transcript(shop).items() if key not in before and entry["kind"] in kinds]

    if not response.ok or not added("message", "channel_event"):
        return "lost", f"the response was {response}"
    if expected.exclusion:
        return "excluded", f"{expected.exclusion}; the agent sees an entry"
    within(DEADLINE_S, lambda: len(added("file", "download_failed")) >= len(expected.files))
    entries = added("message", "channel_event", "file")
    text = normalize("\n".join(visible(entries)))
    files = [shop.call("GET", f"/v1/files/{entry['file']}").content for entry in added("file")]
    missing = [value for value in expected.values if not is_shown(value, text)] + [
        "a file" for file in expected.files if file not in files
    ]
    if '"type": "unsupported"' in json.dumps(entries):
        missing.append("an item is unsupported")
    return ("incomplete", f"missing: {missing}; shown: {text[:300]!r}") if missing else ("complete", "")


def check(node, service, payload):
    """Delivers a sample to a new tenant, because samples share their IDs. Returns the outcome and its explanation."""
    with node.sandbox.child() as sandbox, Shop(node, sandbox) as shop:
        provider, expected = PROVIDERS[service](sandbox), Expectation()
        READERS[service](provider, payload, expected)
        shop.open(provider)
        if expected.is_action:
            return check_action(shop, provider, payload, expected)
        response = provider.post(provider.webhook(payload))
        if conversations := shop.conversations():
            return "queued by mistake", f"{expected.exclusion}: {conversations}"
    return "excluded", expected.exclusion + ("" if response.ok else f", refused with {response.status}")


def report(service, results):
    """Prints every miss and the exclusions of one service, and returns whether the result is acceptable."""
    for name, outcome, explanation in results:
        if outcome not in ("complete", "excluded"):
            print(f"  {outcome}: {name}: {explanation}")
    for reason, count in Counter(
        explanation for _, outcome, explanation in results if outcome == "excluded"
    ).most_common():
        print(f"  excluded {count}: {reason}")
    counts = Counter(outcome for _, outcome, _ in results)
    actions = counts["complete"] + counts["incomplete"] + counts["lost"]
    rate = f" ({counts['complete'] / actions:.1%})" if actions else ""
    complete = f"{counts['complete']}/{actions} complete{rate}"
    print(f"{service}: {complete}, {counts['lost']} lost, {counts['excluded']} excluded", flush=True)
    return counts["complete"] >= actions * COMPLETE_MIN and not counts["lost"] and not counts["queued by mistake"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, help="the binary under test (default: $KAIWA_BIN, or the debug build)")
    for name in EXTRACTORS:
        parser.add_argument(f"--{name}", dest=name, type=Path, metavar="DIR")
    parser.add_argument(
        "--only", metavar="REGEX", default="", help="deliver only the samples whose service or name matches"
    )
    arguments, samples, results = vars(parser.parse_args()), defaultdict(dict), []
    for repository, extract in EXTRACTORS.items():
        for service, name, payload in extract(arguments[repository]) if arguments[repository] else []:
            if re.search(arguments["only"], f"{service} {name}"):
                samples[service].setdefault(json.dumps(payload, sort_keys=True), (name, payload))
    for service, unique in samples.items():
        with Sandbox(arguments["kaiwa"]) as sandbox, ThreadPoolExecutor(4) as pool:
            node = Node(sandbox).start().init()
            outcomes = list(pool.map(lambda sample: (sample[0], *check(node, service, sample[1])), unique.values()))
        results.append(report(service, outcomes))
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
