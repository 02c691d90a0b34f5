use std::collections::BTreeSet;
use std::path::Path;

use super::*;

fn report_everything() {
    let ms = Duration::from_millis(3);
    http_request(&Method::GET, "/v1/conversations", StatusCode::OK, ms);
    queue_depth("acme", "sales", 5, 3);
    queue_unassigned("acme", "sales", "live", 3);
    queue_backlog_age_seconds("acme", "sales", ms);
    queue_oldest_wait_seconds("acme", "sales", ms);
    queue_eligible_free_slots("acme", "sales", 2);
    queue_agents("acme", "sales", "available", 4);
    queue_slots("acme", "sales", "free", 2);
    queue_longest_wait_seconds("acme", "sales", 5, ms);
    service_level_ratio("acme", "sales", "abandon_ignored", 0.8);
    answer_speed_seconds("acme", "sales", 3.5);
    abandonment_ratio("acme", "sales", 0.1);
    estimate_coverage_ratio("acme", "sales", "90", 0.9);
    batch_gain("acme", "sales", 7);
    occupancy_ratio("acme", "sales", 0.7);
    occupancy_jain_ratio("acme", "sales", 0.99);
    tenant_occupancy_ratio("acme", 0.7);
    tenant_occupancy_jain_ratio("acme", 0.98);
    TenantCommands::default().add("acme", 3);
    conversation_offered("acme", "sales");
    conversation_closed("acme", "sales", "resolved");
    waited("acme", "sales", "answered", ms);
    handled("acme", "sales", ms);
    first_response("acme", "sales", ms);
    answered_in_threshold("acme", "sales");
    assign_duration("longest_idle", ms);
    assign_decision("longest_idle", "applied");
    offer_timeout();
    search_index_discarded();
    reassignment("no_reply");
    invariant_violation('C');
    rule_failures("acme", 1);
    actors("conversation", 9);
    actor_mailbox_depth("conversation", 1);
    actor_mailbox_wait("conversation", ms);
    actor_message_duration("conversation", ms);
    actor_restart("conversation", "panic");
    actor_mailbox_rejected("conversation");
    effects_pending("bot", 1.0);
    effect_panicked("bot");
    effect_skipped("survey");
    erasure("contact", true);
    address_index_backfilled("indexed");
    worker_restarts("announce", 1);
    workers_running("announce", 1.0);
    workers_failing("announce", 1.0);
    connection_opened("agent", "websocket");
    fallback_request("poll", true);
    connection_closed("agent", "websocket", "client");
    accepted_connections("api", 1.0);
    connection_dropped("api", "header_timeout");
    message("in", "agent");
    message_delivery(ms);
    messages_redelivered(3);
    outbound_pending_bytes(100);
    slow_consumer_disconnect("bytes");
    auth_failure("expired");
    session_started("password");
    sign_in_attempt("password", "success");
    account_email("invitation", "sent");
    rate_limited("connections");
    expensive_request();
    grant_expiry("ended");
    inbox::scheduled_reply("sent");
    budget_exhausted("connections", "address");
    blocked("email");
    frame_rejected("too_large");
    build_info();
    time_zones();
    ready(true);
    draining(false);
    diverged_directories(0);
    balancer(true, 1);
    balancer_planned_moves(1);
    shards_pending(0);
    tenant_throttle_limit("t", 500.0);
    command_throttled("delayed");
    config_reload("ok");
    request_failed(&EngineError::NoLeader);
    bot_turn("answered");
    model_call("answered");
    speech_request("transcribe", "ok", std::time::Duration::from_secs(1));
    ai_tokens(1);
    ai_tool_call("succeeded");
    egress_refused();
    oauth_token_fetch("ok");
    oauth_grant("issued");
    idempotent_request("replayed");
    mcp_tool_call("report", StatusCode::OK);
    webhook_attempt("delivered");
    webhook_lag_seconds("t", Duration::from_secs(5));
    stream_attempt("delivered");
    stream_lag_seconds("t", Duration::from_secs(5));
    events_undelivered("expired", 1);
    file_scanned("clean");
    file_store_call("put", true);
    archive_store_request("put", "ok");
    archive::unsealed(3, ms);
    archive::contents(2, 2_000, 1_000);
    archive::damaged(0, 1);
    archive::repaired();
    archive::segment_changed("sealed");
    archive::rows_removed(4);
    archive::report_sealed();
    archive::object_deleted();
    archive::failed("seal");
    backup_finished(true, 1_900_000_000_000);
    retention::removed("contacts", 1);
    retention::contacts_skipped("active", 1);
    analytics::lag(ms);
    analytics::exported(true);
    log_archive::progress(1, ms, 0);
    log_archive::uploaded(1);
    log_archive::unpreserved(1);
    staff_notifications("push", "sent", 1);
    quality_samples("queued", 1);
    quality_review_changed("submitted");
    retrieval::model_up(true);
    retrieval::embedded("ok", 1);
    retrieval::backlog(1);
    retrieval::searched("hybrid", "confident", ms);
    voice::event("voicemail_left");
    let line = voice::LineMetrics {
        tenant: "acme",
        line: "main",
    };
    line.bridges("ready", 1);
    line.problem("no_bridge", false);
    line.calls("inbound", 1);
    line.bridge_events("busy", 1);
    workforce::backlog(1, ms);
    workforce::job_ended("forecast", "succeeded", ms);
    automation::runs("acme", 1, 0);
    automation::evaluated("late", 1);
    automation::interrupted(1);
    automation::event_received(false);
    index_state("acme", (3, ms), Some((2, 1)), Some(50));
    index_bytes("acme", 1_000);
    index_written(1, 1, 20);
    index_copied();
    index_bytes_copied(1_000);
    feed_items_read("applied", 20);
    index_error("write");
    index_query("conversations", ms);
    inbox::queried("memory");
    inbox::visit_reported("stored");
    inbox::canned_file("stored");
    inbox::entry_revised("edit");
    inbox::notified();
    inbox::scanned("table");
    inbox::watches_changed(1);
    inbox::watch_loaded("views", 1);
    inbox::watch_retried("no_leader");
    inbox::bulk_updated(true);
    signals::delivered(100);
    signals::dropped(100);
    sockets::positions_requested(3, true);
    sockets::access_rechecked();
    sockets::delivery_source_changed(1, "switching", "local");
    read_barrier();
    subscriptions_resynced(1);
    command_undecryptable();
    conversation_restored();
    conversation_restore_skipped();
    import_line("imported");
    messages_imported(3);
    repeat_contacts(1);
    channel_received(true);
    messaging_event("line", "stored");
    media_download("stored");
    channel_failing("shop", "whatsapp", true);
    email_quarantined("spam");
    sla_result("acme", "Standard", "first_response", true);
    channel_sent("accepted");
    email_bounced();
    mailbox_failing("t", "support", "receiving", true);
    mailbox_token_refresh("refreshed");
    data_keys("current", 1);
    wrapping_key("transit:kaiwa:v1", true);
    tenant_move_finished("completed", Some(Duration::ZERO));
    tenant_move_age(Duration::ZERO);
    unseal_failure("corrupt");
    request_failed(&EngineError::RequestQuotaExceeded { retry_after_ms: 1 });
    tenant_deleted();
    tls_cert_not_after("node", 1_900_000_000);
}

fn rendered() -> String {
    let recorder = recorder().unwrap();
    metrics::with_local_recorder(&recorder, || {
        describe();
        report_everything();
    });
    let mut text = recorder.others.handle().render();
    recorder.expiring.render_into(&mut text, SERIES_TTL);
    render_custom_into(&mut text);
    text
}

fn own() -> impl Iterator<Item = &'static table::Metric> {
    let of_cluster = ["kaiwa_raft_", "kaiwa_site_", "kaiwa_storage_", "kaiwa_link_"];
    METRICS
        .iter()
        .filter(move |metric| !of_cluster.iter().any(|prefix| metric.name.starts_with(prefix)))
}

#[test]
fn every_declared_metric_is_rendered_with_its_type() {
    let text = rendered();
    for metric in own() {
        let kind = match metric.kind {
            Kind::Counter => "counter",
            Kind::Gauge | Kind::ExpiringGauge => "gauge",
            Kind::Histogram(_) => "histogram",
        };
        assert!(
            text.contains(&format!("# TYPE {} {kind}\n", metric.name)),
            "{} in\n{text}",
            metric.name
        );
        assert!(text.contains(&format!("# HELP {} ", metric.name)), "{}", metric.name);
    }
    assert!(!text.contains("quantile="), "a histogram without buckets:\n{text}");
}

#[test]
fn expiring_gauges_are_removed_when_stale_or_ended() {
    let recorder = recorder().unwrap();
    let series = |ends_after| {
        let mut text = String::new();
        recorder.expiring.render_into(&mut text, ends_after);
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        lines.map(str::to_owned).collect::<Vec<_>>()
    };
    metrics::with_local_recorder(&recorder, || {
        for queue in ["sales", "a \"b\""] {
            queue_oldest_wait_seconds("acme", queue, Duration::from_millis(1_500));
            abandonment_ratio("acme", queue, f64::NAN);
        }
        queue_oldest_wait_seconds("other", "sales", Duration::ZERO);
    });
    let quoted = r#"kaiwa_queue_oldest_wait_seconds{tenant="acme",queue="a \"b\""} 1.5"#;
    let others = r#"kaiwa_queue_oldest_wait_seconds{tenant="other",queue="sales"} 0"#;
    let sales = r#"kaiwa_queue_oldest_wait_seconds{tenant="acme",queue="sales"} 1.5"#;
    let all = series(SERIES_TTL);
    assert_eq!(all.len(), 3, "NaN series must be omitted: {all:?}");
    assert!(
        [quoted, others, sales]
            .iter()
            .all(|line| all.iter().any(|rendered| rendered == line)),
        "{all:?}"
    );
    recorder.expiring.end(&[("tenant", "acme"), ("queue", "sales")]);
    assert!(!series(SERIES_TTL).iter().any(|line| line == sales));
    recorder.expiring.end(&[("tenant", "acme")]);
    assert_eq!(series(SERIES_TTL), [others]);
    assert_eq!(series(Duration::ZERO), [""; 0], "stale series must expire");
    metrics::with_local_recorder(&recorder, || {
        queue_oldest_wait_seconds("other", "sales", Duration::ZERO)
    });
    assert_eq!(series(SERIES_TTL), [others], "an updated series must reappear");
}

#[test]
fn every_rendered_metric_is_in_the_table() {
    let names: BTreeSet<&str> = METRICS.iter().map(|metric| metric.name).collect();
    for line in rendered().lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
        let name = line.split(' ').next().unwrap();
        assert!(names.contains(name) || name.starts_with("process_"), "{name}");
    }
}

#[test]
fn metric_names_follow_conventions() {
    let mut seen = BTreeSet::new();
    for metric in METRICS {
        let name = metric.name;
        assert!(seen.insert(name), "{name} is declared twice");
        assert!(
            name.starts_with("kaiwa_") && name.chars().all(|c| c.is_ascii_lowercase() || c == '_'),
            "{name}"
        );
        assert_eq!(metric.kind == Kind::Counter, name.ends_with("_total"), "{name}");
        for suffix in ["_count", "_sum", "_bucket", "_ms", "_millis"] {
            assert!(!name.ends_with(suffix), "{name}");
        }
        assert!(metric.help.ends_with('.'), "{name}");
    }
}

/// Collects the metric names used in the source files under `dir`.
fn names_in(dir: &Path, found: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            names_in(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            for macro_name in ["counter!(", "gauge!(", "histogram!("] {
                for call in text.split(macro_name).skip(1) {
                    let quoted = call
                        .trim_start()
                        .strip_prefix('"')
                        .and_then(|rest| rest.split('"').next());
                    found.extend(quoted.filter(|name| name.starts_with("kaiwa_")).map(str::to_owned));
                }
            }
        }
    }
}

#[test]
fn every_metric_in_the_sources_is_in_the_table() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let mut found = BTreeSet::new();
    for name in ["node/core/runtime/src", "cluster/src"] {
        names_in(&crates.join(name), &mut found);
    }
    assert!(found.len() > own().count() / 2, "{found:?}");
    let known: BTreeSet<&str> = METRICS.iter().map(|metric| metric.name).collect();
    let unknown: Vec<&String> = found.iter().filter(|name| !known.contains(name.as_str())).collect();
    assert!(
        unknown.is_empty(),
        "not described in node/core/runtime/src/metrics/table.rs: {unknown:?}"
    );
}

/// Checks that every public function in `metrics.rs` is called outside tests. Otherwise, a documented metric would
/// never be exported.
#[test]
fn every_recording_function_is_used() {
    fn all(dir: &Path, text: &mut String) {
        for entry in std::fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() && !path.ends_with("tests") {
                all(&path, text);
            } else if path.extension().is_some_and(|extension| extension == "rs") && !path.ends_with("tests.rs") {
                text.push_str(&std::fs::read_to_string(path).unwrap());
            }
        }
    }
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut text = String::new();
    all(&source.join("../../.."), &mut text);
    let own = std::fs::read_to_string(source.join("metrics.rs")).unwrap();
    for function in own.split("\npub fn ").skip(1).filter_map(|rest| rest.split('(').next()) {
        let is_call = |rest: &str| !rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_');
        let name = format!("metrics::{function}");
        let mut calls = text.split(&name).skip(1);
        // Some functions are called only from within `metrics.rs`.
        let here = own.matches(&format!("    {function}(")).count() > 0;
        assert!(here || calls.any(is_call), "`metrics::{function}` is never called");
    }
}

#[test]
fn initial_counters_are_declared_as_counters() {
    for (name, _) in table::INITIAL_COUNTERS {
        let known = METRICS.iter().find(|metric| metric.name == *name);
        assert!(known.is_some_and(|metric| metric.kind == Kind::Counter), "{name}");
    }
}

/// Checks that the rendered metrics end with a newline, as the Prometheus text format requires.
///
/// Set `KAIWA_METRICS_TO=file` to save the output for `promtool check metrics < file`.
#[test]
fn rendered_metrics_end_with_a_newline() {
    let text = rendered();
    if let Some(path) = std::env::var_os("KAIWA_METRICS_TO") {
        std::fs::write(path, &text).unwrap();
    }
    assert!(text.ends_with('\n'));
}

#[test]
fn the_list_of_metrics_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/metrics.md");
    if std::env::var_os("KAIWA_UPDATE").is_some() {
        std::fs::write(&path, table::document()).unwrap();
    }
    let written = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        written == table::document(),
        "docs/reference/metrics.md is out of date: run the test with KAIWA_UPDATE=1"
    );
}

#[test]
fn alerts_name_metrics_that_exist_and_have_runbooks() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let read = |path: &str| std::fs::read_to_string(root.join(path)).unwrap();
    let (alerts, runbooks) = (read("ops/prometheus/alerts.yml"), read("docs/operators/runbooks.md"));
    let after = |text: &str, mark: &str| -> BTreeSet<String> {
        let lines = text.lines().filter_map(|line| line.trim().strip_prefix(mark));
        lines.map(str::to_owned).collect()
    };
    let names = after(&alerts, "- alert: ");
    assert!(!names.is_empty());
    assert_eq!(names, after(&runbooks, "## "));
    let causes_in = |text: &str| -> BTreeSet<String> {
        let names = text.split("cause: ").skip(1).filter_map(|rest| rest.split(' ').next());
        names.map(str::to_owned).collect()
    };
    let causes = causes_in(&alerts);
    assert_eq!(causes.len(), alerts.matches("- alert: ").count());
    assert_eq!(causes, after(&runbooks, "### "));
    assert_eq!(causes, causes_in(&read("ops/prometheus/alerts.test.yml")));
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    for expression in after(&alerts, "expr: ") {
        for word in expression
            .split(|c| !is_word(c))
            .filter(|word| word.starts_with("kaiwa_"))
        {
            let of_histogram = ["_bucket", "_sum", "_count"]
                .iter()
                .find_map(|end| word.strip_suffix(end));
            let known = |name: &str| METRICS.iter().any(|metric| metric.name == name);
            assert!(known(word) || of_histogram.is_some_and(known), "{word}");
        }
    }
}

/// Checks that every histogram bucket used by an alert or dashboard exists. For example, an alert on `le="0.01"` never
/// fires unless the histogram has that bound.
#[test]
fn alerts_and_dashboards_use_existing_buckets() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../ops");
    let mut looked = 0;
    for file in [
        "prometheus/alerts.yml",
        "grafana/kaiwa-cluster.json",
        "grafana/kaiwa-history.json",
        "grafana/kaiwa-overview.json",
        "grafana/kaiwa-security.json",
        "grafana/kaiwa-voice.json",
    ] {
        let text = std::fs::read_to_string(root.join(file)).unwrap().replace('\\', "");
        for (at, _) in text.match_indices("_bucket{") {
            let name = text[..at]
                .rsplit(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                .next()
                .unwrap();
            let labels = &text[at..at + text[at..].find('}').unwrap()];
            let Some((_, edge)) = labels.split_once("le=\"") else {
                continue;
            };
            let edge: f64 = edge[..edge.find('"').unwrap()].parse().unwrap();
            let metric = METRICS.iter().find(|metric| metric.name == name);
            let Some(Kind::Histogram(buckets)) = metric.map(|metric| metric.kind) else {
                panic!("{file}: {name} is not a histogram");
            };
            assert!(
                buckets.unwrap_or(table::DURATION_BUCKETS_S).contains(&edge),
                "{file}: {name} has no bucket up to {edge}"
            );
            looked += 1;
        }
    }
    assert!(looked > 3, "{looked}");
}
