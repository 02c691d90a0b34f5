#!/usr/bin/env python3
"""Checks SCIM 2.0 agent provisioning with the scim2-tester conformance suite.

    cargo xtask suite api scim

Exits with code 1 if a check fails for a reason that is not listed in `KNOWN`.
"""

import argparse
import secrets
import sys
import tempfile
from pathlib import Path

from httpx2 import Client
from node import ROOT, Node
from scim2_client.engines.httpx2 import SyncSCIMClient
from scim2_tester import Status, check_server

# Accepted deviation: a user is always active or inactive, so `active` is still present after it is removed.
KNOWN = ["did not remove attribute 'active'"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, Node(given.kaiwa, folder).running() as node:
        tenant, key = node.with_the_demo(), secrets.token_hex(32)
        login = {"issuer": "https://login.example", "client_id": "kaiwa", "scim_token": key}
        node.ask("PUT", f"/v1/admin/tenants/{tenant}/login", login)
        base = f"http://127.0.0.1:{node.api}/scim/v2/{tenant}"
        directory = SyncSCIMClient(Client(base_url=base, headers={"Authorization": f"Bearer {key}"}))
        directory.discover()
        results = check_server(directory, raise_exceptions=False)
    wrong = [result for result in results if result.status not in (Status.SUCCESS, Status.SKIPPED)]
    wrong = [result for result in wrong if not any(known in (result.reason or "") for known in KNOWN)]
    for result in wrong:
        print(f"{result.title}: {result.reason}")
    print(f"{len(results)} checks, {len(wrong)} failed")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
