"""Checks that every query in the Grafana dashboards (ops/grafana) returns data from the demo."""

import json
import time

import pytest

from harness import ROOT, Demo, within
from monitoring.prometheus import Prometheus

DASHBOARDS = sorted((ROOT / "ops/grafana").glob("*.json"))
DEADLINE_S = 180
MAY_BE_EMPTY = [
    # The demo runs only briefly.
    "kaiwa_service_level_ratio",
    "kaiwa_abandonment_ratio",
    "kaiwa_occupancy_ratio",
    # The demo has no automation, backups, webhooks, streams, searches, exports or snapshot transfers.
    "kaiwa_analytics_export_lag_seconds",
    "kaiwa_analytics_exports_total",
    "kaiwa_backup_last_run_timestamp_seconds",
    "kaiwa_log_archive_lag_seconds",
    "kaiwa_log_archive_last_gap_timestamp_seconds",
    "kaiwa_log_archive_uploaded_bytes_total",
    "kaiwa_log_archive_unpreserved_objects_total",
    "kaiwa_automation_runs_total",
    "kaiwa_automation_triggers_total",
    "kaiwa_automation_errors_total",
    "kaiwa_external_events_total",
    "kaiwa_webhook_lag_seconds",
    "kaiwa_stream_lag_seconds",
    "kaiwa_index_query_duration_seconds",
    "kaiwa_raft_catch_up_sent_bytes_total",
    "kaiwa_raft_catch_up_resumptions_total",
    "kaiwa_raft_log_holds_abandoned_total",
    # These appear only after the first planning job, quality review, fallback request or article search.
    "kaiwa_workforce_job_duration_seconds",
    "kaiwa_quality_samples_total",
    "kaiwa_quality_review_changes_total",
    "kaiwa_fallback_requests_total",
    "kaiwa_article_searches_total",
    "kaiwa_article_search_duration_seconds",
    "kaiwa_embedded_texts_total",
    "kaiwa_embedding_pending_passages",
    # The demo runs without a phone line.
    "kaiwa_voice_",
    "kaiwa_speech_",
    # The demo has one site.
    "kaiwa_site_",
    # The demo neither moves nor throttles its tenant.
    "kaiwa_tenant_throttle_limit",
    "kaiwa_tenant_move_pause_seconds",
    # The demo's customers do not visit the help center.
    'route=~"/help/.*"',
]

for_each_dashboard = pytest.mark.parametrize("dashboard", DASHBOARDS, ids=lambda file: file.stem)


def panels(dashboard):
    return [panel for panel in json.loads(dashboard.read_text())["panels"] if panel["type"] != "row"]


@pytest.fixture(scope="module")
def deadline():
    """The time by which all series must exist. They appear as the demo's conversations progress."""
    return time.monotonic() + DEADLINE_S


@pytest.fixture(scope="module")
def prometheus(module_sandbox):
    demo = Demo(module_sandbox, "--fresh", "--customers-per-minute=120")
    config = {
        "global": {"scrape_interval": "1s"},
        "scrape_configs": [
            {"job_name": "kaiwa", "static_configs": [{"targets": [demo.admin_address(node) for node in (1, 2, 3)]}]}
        ],
    }
    return Prometheus(module_sandbox, json.dumps(config))


@for_each_dashboard
def test_panels_have_a_unit_and_a_description(dashboard):
    for panel in panels(dashboard):
        assert panel["description"] and panel["fieldConfig"]["defaults"]["unit"], panel["title"]


@for_each_dashboard
def test_queries_return_data(deadline, prometheus, dashboard):
    def has_data(query):
        query = query.replace("$tenant", ".*").replace("$queue", ".*")
        # A query that may be empty must still be valid.
        series = prometheus.query(query.replace("[5m]", "[30s]").replace("[1m]", "[30s]"))
        return series or any(name in query for name in MAY_BE_EMPTY)

    def empty_queries():
        queries = [(panel["title"], target["expr"]) for panel in panels(dashboard) for target in panel["targets"]]
        return [f"{title}: {query}" for title, query in queries if not has_data(query)]

    assert within(deadline - time.monotonic(), lambda: not empty_queries(), interval_s=2), "\n".join(empty_queries())
