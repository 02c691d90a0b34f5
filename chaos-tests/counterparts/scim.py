#!/usr/bin/env python3
"""Whether a company's directory can keep agents by SCIM 2.0, by the tests of another project.

    cargo xtask suite api scim

Exit code 1: something is not as the standard wants it, unless it is one of `KNOWN`.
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

# A user is active or not: `active` may be removed, and is there again.
KNOWN = ["did not remove attribute 'active'"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="the binary")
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
    print(f"{len(results)} checks, {len(wrong)} of them wrong")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
