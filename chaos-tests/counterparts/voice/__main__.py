"""Tests phone calls through Kamailio, rtpengine and the bridge, with SIP phones, SIPp and Chromium.

    cargo xtask suite voice
    python3 chaos-tests/counterparts/voice --kaiwa target/debug/kaiwa [TOPIC | SCENARIO ...]

Each module in this directory is a topic, and `harness` holds their fixtures. Scenarios judge a call by the audio that
each phone receives. Logs and audio are kept if a scenario fails. Set KAIWA_SHOTS to a directory to save screenshots.
"""

import itertools
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent))

import case_runner
from cluster import Cluster
from harness import SCENARIOS

TOPICS = sorted(file.stem for file in HERE.glob("[a-z]*.py"))


def run_scenarios(scenarios, kaiwa, folder):
    for (stack, nodes, _), (*group,) in itertools.groupby(scenarios, lambda scenario: scenario.setup):
        own = folder / group[0].__name__
        own.mkdir()
        print(f"start {own}", flush=True)
        with stack(Cluster(kaiwa.resolve(), own, nodes), own).running() as running:
            for scenario in group:
                yield case_runner.run(scenario, running)


if __name__ == "__main__":
    sys.exit(case_runner.main(__doc__, TOPICS, SCENARIOS, run_scenarios))
