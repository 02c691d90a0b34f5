"""Builds both SDK packages, installs them in an empty project, and tests them and the examples against real nodes.

    cargo xtask suite api sdk
    python3 chaos-tests/counterparts/sdk --kaiwa target/debug/kaiwa [TOPIC | CASE ...]

To test packages that are already built, set `KAIWA_SDK_PACKAGES` to their directory.
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

import case_runner
from fixture import CASES, Project

TOPICS = ["packages", "faults", "conversations", "examples"]


def run_cases(cases, kaiwa, folder):
    project = Project(kaiwa, folder)
    project.install()
    for case in cases:
        yield case_runner.run(case, project)


if __name__ == "__main__":
    sys.exit(case_runner.main(__doc__, TOPICS, CASES, run_cases))
