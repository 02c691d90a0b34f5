"""Tests security and privacy from outside, as a visitor, a customer, a member of staff and another tenant.

    cargo xtask suite security
    python3 chaos-tests/counterparts/security --kaiwa target/debug/kaiwa [TOPIC | CASE ...]

Starts its own nodes and fake external services on free ports. Each case has its own tenants, uses harmless input, and
states the correct behavior in its docstring. `FAIL` means that kaiwa behaves differently. `ERROR` means that the case
could not be set up. Both exit with code 1.
"""

import sys
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

import case_runner
from fixture import CASES, Server

TOPICS = ["visitors", "identity", "isolation", "staff", "sign_in", "privacy", "credentials", "integrations"]


def run_cases(cases, kaiwa, folder):
    with ExitStack() as stack:
        servers = {}
        for case in cases:
            if case.profile not in servers:
                servers[case.profile] = stack.enter_context(Server(kaiwa, folder, case.profile).running())
            yield case_runner.run(case, servers[case.profile])


if __name__ == "__main__":
    sys.exit(case_runner.main(__doc__, TOPICS, CASES, run_cases))
