"""Measures how long a node takes to acknowledge a webhook with text, and one with media that takes 5 s to download.

    PYTHONPATH=node/acceptance python -m messaging.benchmark --kaiwa target/release/kaiwa

Text and media take turns, so that both meet the same load. Fails only if a file does not arrive.
"""

import argparse
import statistics
import time
from pathlib import Path

from harness import Node, Sandbox, until
from messaging.providers import Line, Slack, Telegram, WhatsApp
from messaging.providers.base import picture
from messaging.shop import Shop

DOWNLOAD_S = 5


def measure(shop, provider, pairs):
    """Returns the latencies of `pairs` webhooks of each kind, in milliseconds."""
    provider.on_download = lambda _: time.sleep(DOWNLOAD_S)
    latencies = {"text": [], "media": []}
    for number in range(pairs):
        # A conversation downloads its files in order, so each pair has its own customer.
        provider.customer = f"{type(provider).customer[:-2]}{number + 100}"
        provider.user_id = f"BR.44{number:08}"
        provider.write("Hello")
        for kind in sorted(latencies, reverse=number % 2 == 0):
            webhook = provider.webhook(provider.text("Hello") if kind == "text" else provider.image(picture()))
            began = time.perf_counter()
            provider.post(webhook).require()
            latencies[kind].append((time.perf_counter() - began) * 1000)
    for conversation in shop.conversations():
        until("the file has arrived", lambda: conversation.entries("file"), pairs * DOWNLOAD_S + 30)
    return latencies["text"], latencies["media"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, help="the binary under test (default: $KAIWA_BIN, or the debug build)")
    parser.add_argument("--pairs", type=int, default=40, help="the number of webhooks of each kind for each service")
    arguments = parser.parse_args()
    print("| Service | Text, median | Media, median | Ratio | Text, p95 | Media, p95 |\n|---|--:|--:|--:|--:|--:|")
    with Sandbox(arguments.kaiwa) as sandbox:
        node = Node(sandbox).start().init()
        for kind in (WhatsApp, Line, Telegram, Slack):
            with Shop(node, sandbox) as shop:
                latencies = measure(shop, shop.open(kind(sandbox)), arguments.pairs)
            text, media = map(statistics.median, latencies)
            tails = " | ".join(f"{statistics.quantiles(values, n=20)[-1]:.1f} ms" for values in latencies)
            print(f"| {kind.service} | {text:.1f} ms | {media:.1f} ms | {media / text:.2f} | {tails} |", flush=True)


if __name__ == "__main__":
    main()
