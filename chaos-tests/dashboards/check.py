#!/usr/bin/env python3
"""Checks that every query in the Grafana dashboards (ops/grafana) returns data from a running cluster.

    cargo xtask suite ops dashboards

Runs the demo and Prometheus on loopback ports. Exits with code 1 if a query is invalid or returns no data, or if a panel has no unit
or description.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "counterparts"))
from node import PORTS, ROOT, free_ports, reserve, wait_for

# The demo's page listens on the base port. Node n listens on the offsets n, 100 + n and 200 + n.
DEMO_OFFSETS = [0, *(hundreds + node for hundreds in (0, 100, 200) for node in (1, 2, 3))]
BASE_PORT = next(base for base in PORTS if all(reserve(base + offset) for offset in DEMO_OFFSETS))
PROMETHEUS = f"127.0.0.1:{free_ports(1)[0]}"
DEADLINE_S = 180
# Metrics that may have no series yet, because the demo runs only briefly.
MAY_BE_EMPTY = ["kaiwa_service_level_ratio", "kaiwa_abandonment_ratio", "kaiwa_occupancy_ratio"]
# Metrics of things that the demo does not do by itself: automation, backups, webhooks, streams, searches, exports and snapshot transfers.
MAY_BE_EMPTY += ["kaiwa_analytics_export_lag_seconds", "kaiwa_analytics_exports_total", "kaiwa_backup_last_run_timestamp_seconds"]
MAY_BE_EMPTY += [f"kaiwa_log_archive_{name}" for name in ("lag_seconds", "last_gap_timestamp_seconds", "uploaded_bytes_total", "unpreserved_objects_total")]
MAY_BE_EMPTY += ["kaiwa_automation_runs_total", "kaiwa_automation_triggers_total", "kaiwa_automation_errors_total", "kaiwa_external_events_total"]
MAY_BE_EMPTY += ["kaiwa_webhook_lag_seconds", "kaiwa_stream_lag_seconds", "kaiwa_index_query_duration_seconds"]
MAY_BE_EMPTY += ["kaiwa_raft_catch_up_sent_bytes_total", "kaiwa_raft_catch_up_resumptions_total", "kaiwa_raft_log_holds_abandoned_total"]
# These appear only after the first planning job or quality review.
MAY_BE_EMPTY += ["kaiwa_workforce_job_duration_seconds", "kaiwa_quality_samples_total", "kaiwa_quality_review_changes_total"]
MAY_BE_EMPTY += ["kaiwa_fallback_requests_total"]
MAY_BE_EMPTY += ["kaiwa_article_searches_total", "kaiwa_article_search_duration_seconds", "kaiwa_embedded_texts_total", "kaiwa_embedding_pending_passages"]
# The demo runs without a phone line.
MAY_BE_EMPTY += ["kaiwa_voice_", "kaiwa_speech_"]
# The demo has one site.
MAY_BE_EMPTY += ["kaiwa_site_"]
# The demo neither moves nor throttles its tenant.
MAY_BE_EMPTY += ["kaiwa_tenant_throttle_limit", "kaiwa_tenant_move_pause_seconds"]
# The demo's customers do not visit the help center.
MAY_BE_EMPTY += ['route=~"/help/.*"']


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    parser.add_argument("--prometheus", default="prometheus", help="path to the Prometheus binary")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        return check(given, Path(folder))


def check(given, folder):
    nodes = [f"127.0.0.1:{BASE_PORT + 200 + node}" for node in (1, 2, 3)]
    (folder / "prometheus.yml").write_text(f"""
global: {{ scrape_interval: 1s }}
scrape_configs:
  - job_name: kaiwa
    static_configs: [{{ targets: {json.dumps(nodes)} }}]
""")
    log = open(folder / "log", "w")
    demo = [given.kaiwa, "demo", "--fresh", "--data", folder / "demo", "--port-base", str(BASE_PORT), "--customers-per-minute", "120"]
    watcher = [given.prometheus, f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data", f"--web.listen-address={PROMETHEUS}"]
    processes = [subprocess.Popen(words, stdout=log, stderr=log) for words in (demo, watcher)]
    try:
        wait_for(f"http://{PROMETHEUS}/-/ready")
        dashboards = sorted((ROOT / "ops/grafana").glob("*.json"))
        deadline = time.monotonic() + DEADLINE_S
        # Series appear as the demo's conversations progress.
        while (faults := [fault for file in dashboards for fault in faults_of(file)]) and time.monotonic() < deadline:
            time.sleep(2)
        print(*faults, f"{len(dashboards)} dashboards, {len(faults)} problems", sep="\n")
        return 1 if faults else 0
    finally:
        for process in processes:
            process.terminate()
        for process in processes:
            process.wait()


def found(query):
    """Returns the number of series that a dashboard query matches, or Prometheus's error message."""
    for name in ("$tenant", "$queue"):
        query = query.replace(name, ".*")
    asked = urllib.parse.urlencode({"query": query.replace("[5m]", "[30s]").replace("[1m]", "[30s]")})
    try:
        answer = urllib.request.urlopen(f"http://{PROMETHEUS}/api/v1/query?{asked}", timeout=10)
        return len(json.load(answer)["data"]["result"])
    except urllib.error.HTTPError as error:
        return json.load(error)["error"]


def faults_of(file):
    for panel in json.loads(file.read_text())["panels"]:
        if panel["type"] == "row":
            continue
        if not panel["description"] or not panel["fieldConfig"]["defaults"]["unit"]:
            yield f"{file.name}: {panel['title']} has no unit or no description"
        for target in panel["targets"]:
            result = found(target["expr"])
            if result == 0 and any(name in target["expr"] for name in MAY_BE_EMPTY):
                continue
            if not isinstance(result, int) or result == 0:
                yield f"{file.name}: {panel['title']}: {target['expr']}: {result}"


if __name__ == "__main__":
    sys.exit(main())
