"""Prints the events of each given webhook request, or null if its signature is refused."""

import json
import sys

from kaiwa import SignatureError, verify_webhook


def events(body: str, headers: dict[str, str]) -> object:
    try:
        return verify_webhook(body.encode(), headers, sys.argv[1])
    except SignatureError:
        return None


print(json.dumps([events(**request) for request in json.loads(sys.argv[2])]))
