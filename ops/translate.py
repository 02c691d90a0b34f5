#!/usr/bin/env python3
"""Translates customer messages in one language and adds each translation as a note for agents.

Usage:   translate.py LANGUAGE COMMAND…
Example: translate.py es apertium -u spa-eng

COMMAND reads text from standard input and prints its translation. Set the environment variables KAIWA_ADMIN_URL,
KAIWA_ADMIN_KEY, TENANT (the tenant ID), URL (the public API's base URL) and TOKEN (a supervisor's token).
See docs/developers/event-feed.md.
"""

import json
import os
import subprocess
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from http.client import HTTPException
from itertools import count
from secrets import randbits


def ask(url, bearer, body=None, key=None):
    """Sends a request with the idempotency key `key`, and returns its JSON response.

    Retries network errors, 429 and 5xx indefinitely.
    """
    headers = {"Authorization": f"Bearer {bearer}", "Content-Type": "application/json"}
    if key:
        headers["Idempotency-Key"] = key
    request = urllib.request.Request(url, body and json.dumps(body).encode(), headers)
    while True:
        try:
            return json.load(urllib.request.urlopen(request, timeout=60))
        except (OSError, HTTPException) as error:
            if isinstance(error, urllib.error.HTTPError) and error.code < 500 and error.code != 429:
                raise
            print(f"request failed, retrying: {error}", file=sys.stderr)
            time.sleep(1)


def messages():
    feed, after = f"{os.environ['KAIWA_ADMIN_URL']}/v1/admin/tenants/{os.environ['TENANT']}/feed", "latest"
    while True:
        query = urllib.parse.urlencode(
            {"after": after, "wait_s": 0 if after == "latest" else 30, "types": "conversation.message"}
        )
        page = ask(f"{feed}?{query}", os.environ["KAIWA_ADMIN_KEY"])
        if after == "latest":
            print("waiting for new messages to translate", flush=True)
        yield from (event["data"] for event in page["events"])
        after = page["next"]


def main(language, *command):
    instance, numbers, token = randbits(40), count(1), os.environ["TOKEN"]
    for entry in messages():
        content, conversation = entry["content"], f"{os.environ['URL']}/v1/conversations/{entry['conversation']}"
        try:
            if (
                content["author"]["role"] == "customer"
                and ask(conversation, token).get("attributes", {}).get("language") == language
            ):
                text = subprocess.check_output(command, input=content["body"]["text"], encoding="utf-8", timeout=30)
                ask(f"{conversation}/notes", token, {"body": {"text": text.strip()}}, f"{instance}-{next(numbers)}")
        except (urllib.error.HTTPError, subprocess.SubprocessError) as error:
            print(f"{entry['conversation']}: translation failed: {error}", file=sys.stderr)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) > 2 else __doc__)
