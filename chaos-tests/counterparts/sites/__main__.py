"""Tests a standby site on real processes, in network namespaces with a round trip of 80 ms between the sites. Requires root.

    cargo xtask suite chaos sites [-- NAME …]
"""

import os
import sys
from pathlib import Path

sys.path.insert(1, str(Path(__file__).resolve().parents[1]))
import case_runner
from cluster import tolerate_overload
from deployment import CASES, Deployment
from wan import Wan


def run_cases(cases, kaiwa, folder):
    wan = Wan()
    tolerate_overload()
    os.environ.setdefault("KAIWA_CLUSTER__HEARTBEAT_MS", "300")
    for case in cases:
        (folder / case.__name__).mkdir()
        with Deployment(kaiwa.resolve(), folder / case.__name__, wan, **case.options) as deployment:
            deployment.set_up()
            yield case_runner.run(case, deployment)


if not os.environ.get("SITES_IN_NAMESPACE"):
    os.execvpe("unshare", ["unshare", "--net", *sys.orig_argv], os.environ | {"SITES_IN_NAMESPACE": "1", "no_proxy": "*"})
sys.exit(case_runner.main(__doc__, ["operation", "disasters", "consumers", "interruptions"], CASES, run_cases))
