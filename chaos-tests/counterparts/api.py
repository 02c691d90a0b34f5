#!/usr/bin/env python3
"""Whether a node keeps what its API's description says: Schemathesis, on both listeners, with a tenant that is there.

    cargo xtask suite api schemathesis [--seed N] [-- --cases N]

Starts a node of its own on free ports and ends it. Exit code 1: an answer that the description does not have, or a request that it
allows and the node refused, unless by one of `RULES`.
"""

import argparse
import secrets
import subprocess
import sys
import tempfile
from pathlib import Path

from node import ROOT, Node

# They end what is being looked at, or change who is in the cluster.
NOT_ASKED = r"^/v1/admin/(cluster/(init|nodes|shards|version)|node/drain|failpoints)"

# What no schema can say: how fields, moments and other settings go together. Each stands in an answer's text.
RULES = [
    "the routing rules and the request specify",
    "specify at most one of `queue`, `agent` and `customer`",
    "must be 1 when `auto_accept` is enabled",
    "the time range is empty",
    "`customer` is required when staff start a conversation",
    "is not in the future (the current time is",
    "snooze duration in milliseconds",
    "policy_rejected",
    "bad_rule",
    "an EdDSA key must be",
    "an HS256 secret must be at least",
    "cannot group or filter by both queues and agents",
    "must be ordered by their delay",
    "a rule needs at least one part",
    "no_channel_account",
    "cannot be combined with",
    "`from_ms` must be before `until_ms`, by at most",
    "`text` must contain at least one word",
    "`attributes` must be a JSON object",
    "attribute key:",
    "a contact cannot be merged with itself",
    "already_merged",
    "no_translation",
    "no_queue",
    "unknown_version",
    "bad_cursor",
    "unknown contact field",
    "replay_failed",
    "unknown_driver",
    "a higher priority must not have a lower rate than a lower priority",
]

# Resources have constraints that their schemas do not express: URLs, CEL expressions, time zones, and fields that depend on each other.
RESOURCE_PATHS = r"/(resources|flows/try)"
RESOURCE_CODES = ["invalid", "invalid_value", "missing_field", "unknown_field"]

# Schemathesis forgets the pattern of a header that may be left out; and a key that is used twice gets the first answer again.
HOOKS = f"""
import itertools
import re
import schemathesis

schemathesis.serializer.alias("application/offset+octet-stream", "application/octet-stream")

RULES = {RULES}

NUMBERS = itertools.count(1)

@schemathesis.hook
def before_call(context, case, kwargs):
    if case.headers and "Idempotency-Key" in case.headers and case.meta and case.meta.generation.mode.is_positive:
        case.headers["Idempotency-Key"] = f"7-{{next(NUMBERS)}}"

@schemathesis.hook
def after_call(context, case, response):
    is_resource = response.status_code == 422 and re.search({RESOURCE_PATHS!r}, case.path)
    if is_resource and response.json()["code"] in {RESOURCE_CODES}:
        response.status_code = 409
    if response.status_code in (400, 413, 422) and any(rule in response.text for rule in RULES):
        response.status_code = 409  # a conflict, which it expects
"""


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="the binary")
    parser.add_argument("--cases", type=int, default=20, help="random requests for each operation")
    parser.add_argument("--seed", type=int, default=16)
    parser.add_argument("--paths", default="", help="a regular expression; checks only the paths that contain a match")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        return check(given, Path(folder))


def check(given, folder):
    node = Node(given.kaiwa, folder, more="[limits]\nrate_per_principal = 1000000\nburst_per_principal = 1000000\n")
    node.environment |= {"SECRET": secrets.token_hex(32), "SCHEMATHESIS_HOOKS": "hooks", "PYTHONPATH": str(folder)}
    (folder / "hooks.py").write_text(HOOKS)
    with node.running():
        key = '\n[[key]]\nkid = "check"\nalgorithm = "HS256"\nsecret_env = "SECRET"\n'
        tenant = node.with_the_demo(key)
        supervisor = ["--role", "supervisor", "--sub", "hana", "--kid", "check", "--secret-env", "SECRET"]
        token = node.run("token", "issue", "--tenant", tenant, *supervisor).strip()
        (folder / "schemathesis.toml").write_text(f'[parameters]\n"path.tenant" = "{tenant}"\n')
        selected = f"^(?=.*(?:{given.paths}))"
        listeners = [
            (f"http://127.0.0.1:{node.api}", f"Authorization: Bearer {token}", ["--include-path-regex", f"{selected}/v1/(?!admin)"]),
            (node.admin, f"X-Api-Key: {node.key}", ["--include-path-regex", f"{selected}/v1/admin", "--exclude-path-regex", NOT_ASKED]),
        ]
        codes = []
        for url, header, which in listeners:
            asked = ["--phases", "coverage,fuzzing", "--checks", "all", "--exclude-checks", "ignored_auth"]
            asked += ["-n", str(given.cases), "--seed", str(given.seed), "--continue-on-failure", "--warnings", "off"]
            command = ["schemathesis", "run", f"{url}/openapi.json", "-u", url, "-H", header, *which, *asked]
            codes.append(subprocess.run(command, env=node.environment, cwd=folder).returncode)
        return max(codes)


if __name__ == "__main__":
    sys.exit(main())
