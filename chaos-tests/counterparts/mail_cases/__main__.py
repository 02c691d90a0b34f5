"""Tests the email channel with one small case for each kind of email that a help desk receives or sends.

    cargo xtask suite channels mail_inbound mail_outbound mail_transport
    python3 chaos-tests/counterparts/mail_cases --kaiwa target/debug/kaiwa [TOPIC | CASE ...]

Starts one node and fake SMTP and IMAP servers on free ports. Email is delivered over LMTP, and the results are read
through the API. Each case states the correct behavior in its docstring. All people and texts are invented.
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

import case_runner
from desk import CASES, Desk

TOPICS = ["senders", "bodies", "attachments", "threads", "automatic", "replies", "composing", "branding", "transport"]


def run_cases(cases, kaiwa, folder):
    with Desk(kaiwa, folder).running() as desk:
        for case in cases:
            yield case_runner.run(case, desk)
            desk.reset()


if __name__ == "__main__":
    sys.exit(case_runner.main(__doc__, TOPICS, CASES, run_cases))
