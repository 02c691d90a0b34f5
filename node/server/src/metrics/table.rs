//! Names, kinds and help of every metric, and the buckets of histograms.

/// A metric.
pub struct Metric {
    /// Full name.
    pub name: &'static str,
    /// Kind.
    pub kind: Kind,
    /// Help.
    pub help: &'static str,
}

/// Kind of a metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// Only grows.
    Counter,
    /// Goes up and down.
    Gauge,
    /// The same, told again every few seconds; it ends with what it tells of.
    Told,
    /// Distribution; with buckets of its own, if those of its unit do not suit.
    Histogram(Option<&'static [f64]>),
}

/// Durations of the machine: 50 µs to 30 s.
pub const DURATION_BUCKETS_S: &[f64] = &[
    0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0,
    10.0, 30.0,
];
/// Durations of people: half a second to two hours.
const PEOPLE_BUCKETS_S: &[f64] = &[
    0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1_200.0, 2_400.0, 7_200.0,
];
/// Decisions: a microsecond to a second.
const DECISION_BUCKETS_S: &[f64] = &[
    0.000_001, 0.000_002, 0.000_005, 0.000_01, 0.000_025, 0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.005, 0.01,
    0.025, 0.1, 1.0,
];
/// Commands in a batch.
pub const BATCH_BUCKETS: &[f64] = &[1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0];

const fn counter(name: &'static str, help: &'static str) -> Metric {
    Metric {
        name,
        kind: Kind::Counter,
        help,
    }
}

const fn gauge(name: &'static str, help: &'static str) -> Metric {
    Metric {
        name,
        kind: Kind::Gauge,
        help,
    }
}

const fn told(name: &'static str, help: &'static str) -> Metric {
    Metric {
        name,
        kind: Kind::Told,
        help,
    }
}

const fn histogram(name: &'static str, buckets: Option<&'static [f64]>, help: &'static str) -> Metric {
    Metric {
        name,
        kind: Kind::Histogram(buckets),
        help,
    }
}

/// Every metric. Those of the node first, then those that `cluster` reports.
pub const METRICS: &[Metric] = &[
    told("kaiwa_queue_depth", "Conversations that wait, by priority."),
    told(
        "kaiwa_queue_oldest_wait_seconds",
        "How long the oldest conversation of the queue has waited.",
    ),
    told(
        "kaiwa_queue_eligible_free_slots",
        "Free slots of agents who may take from the queue now.",
    ),
    told("kaiwa_queue_agents", "Agents of the queue, by presence."),
    told("kaiwa_queue_slots", "Slots of the queue's agents: free, used."),
    told(
        "kaiwa_queue_longest_wait_seconds",
        "How long the first of each priority has waited.",
    ),
    told(
        "kaiwa_service_level_ratio",
        "Service level of the last quarter hours, by formula: abandon_ignored, answered_only, abandon_negative, abandon_positive.",
    ),
    told(
        "kaiwa_answer_speed_seconds",
        "Mean wait of the answered, of the last quarter hours.",
    ),
    told(
        "kaiwa_abandonment_ratio",
        "Abandoned of offered, of the last quarter hours.",
    ),
    told(
        "kaiwa_estimate_coverage_ratio",
        "Share of the answered who waited no longer than the estimated percentile, of the last quarter hours.",
    ),
    told(
        "kaiwa_batch_gain",
        "By how much matching in batches was better than one by one, summed over the last quarter hours.",
    ),
    told(
        "kaiwa_occupancy_ratio",
        "Handling time of handling and idle time of the queue's agents, of the last quarter hours.",
    ),
    told(
        "kaiwa_occupancy_jain_ratio",
        "Jain's index of the occupancy of the queue's agents: 1 when all are equally busy.",
    ),
    told(
        "kaiwa_tenant_occupancy_ratio",
        "Handling time of handling and idle time of the tenant's agents, of the last quarter hours.",
    ),
    told(
        "kaiwa_tenant_occupancy_jain_ratio",
        "Jain's index of the occupancy of the tenant's agents: 1 when all are equally busy.",
    ),
    counter(
        "kaiwa_tenant_commands_total",
        "Commands of the tenant that this node applied: its share of the log.",
    ),
    counter(
        "kaiwa_calls_not_served_total",
        "Commands and questions of clients that were in order and could not be served, by reason: no_leader, outcome_unknown, overloaded, disk_full.",
    ),
    counter(
        "kaiwa_bot_turns_total",
        "Turns of flows and of bots behind webhooks, by outcome: answered, handed_over, closed, failed (and so handed over).",
    ),
    counter(
        "kaiwa_model_calls_total",
        "Calls of language models, by outcome: answered, failed (also too late), over_budget (not made).",
    ),
    counter(
        "kaiwa_webhook_attempts_total",
        "Events sent to webhooks, by outcome: delivered, refused, no_answer, gone.",
    ),
    told(
        "kaiwa_webhook_behind_seconds",
        "How long the oldest event has waited that a webhook of the tenant has not delivered.",
    ),
    counter(
        "kaiwa_channel_received_total",
        "Messages of customers by way of channels (mail, messaging), by outcome: taken, refused (they come again).",
    ),
    counter(
        "kaiwa_channel_sent_total",
        "Messages to customers by way of channels, by outcome: taken, refused, later (tried again), unknown (perhaps sent).",
    ),
    counter(
        "kaiwa_files_scanned_total",
        "Files that clamd was to look at, by outcome: clean, infected, away.",
    ),
    counter(
        "kaiwa_file_store_calls_total",
        "Calls to the store of files, by call (put, get, delete) and outcome: ok, failed. A file that is not put there stays in the cluster.",
    ),
    counter(
        "kaiwa_conversations_offered_total",
        "Conversations that came to the queue.",
    ),
    counter(
        "kaiwa_conversations_closed_total",
        "Conversations that closed, by outcome.",
    ),
    histogram(
        "kaiwa_wait_seconds",
        Some(PEOPLE_BUCKETS_S),
        "From coming to a queue to the agent who said the first word, or to the end, by outcome.",
    ),
    histogram(
        "kaiwa_handle_seconds",
        Some(PEOPLE_BUCKETS_S),
        "From assignment to its end, wrap-up included.",
    ),
    histogram(
        "kaiwa_first_response_seconds",
        Some(PEOPLE_BUCKETS_S),
        "From a customer's coming to an agent's first message.",
    ),
    counter(
        "kaiwa_answered_in_threshold_total",
        "Conversations whose answer came within the queue's target.",
    ),
    histogram(
        "kaiwa_assign_duration_seconds",
        Some(DECISION_BUCKETS_S),
        "One run of a queue manager.",
    ),
    counter(
        "kaiwa_assign_decisions_total",
        "Decisions of queue managers, by what became of them.",
    ),
    counter("kaiwa_offer_timeouts_total", "Offers that nobody answered in time."),
    counter(
        "kaiwa_reassignments_total",
        "Conversations taken from an agent and put back, by reason.",
    ),
    counter(
        "kaiwa_invariant_violations_total",
        "Invariants that did not hold. Any is a bug.",
    ),
    counter(
        "kaiwa_rule_failures_total",
        "Classification rules that failed when they were evaluated.",
    ),
    gauge("kaiwa_actors", "Actors alive, by type."),
    gauge(
        "kaiwa_actor_mailbox_depth",
        "Messages in the mailboxes of a type of actor.",
    ),
    histogram(
        "kaiwa_actor_mailbox_wait_seconds",
        None,
        "Time of messages in mailboxes.",
    ),
    histogram(
        "kaiwa_actor_message_duration_seconds",
        None,
        "Time that actors take for a message.",
    ),
    counter("kaiwa_actor_restarts_total", "Actors restarted, by reason."),
    counter(
        "kaiwa_actor_mailbox_rejected_total",
        "Messages refused because the mailbox was full.",
    ),
    counter(
        "kaiwa_worker_restarts_total",
        "Restarts of background workers after a failure, by worker.",
    ),
    gauge(
        "kaiwa_workers_running",
        "Background workers that are running, by worker.",
    ),
    gauge(
        "kaiwa_workers_failing",
        "Background workers that failed three times in a row and have not yet run for 10 seconds, by worker.",
    ),
    gauge("kaiwa_connections", "Clients' connections, by role and transport."),
    counter("kaiwa_connections_opened_total", "Clients' connections opened."),
    counter(
        "kaiwa_connections_closed_total",
        "Clients' connections closed, by reason.",
    ),
    gauge(
        "kaiwa_accepted_connections",
        "TCP connections open at a listener (api, admin), whatever they have said.",
    ),
    counter(
        "kaiwa_connections_cut_total",
        "TCP connections that a listener ended, by reason: head (no request), idle, unread (an answer), crowded (others needed the place), tls (no handshake).",
    ),
    counter(
        "kaiwa_http_requests_total",
        "Requests over HTTP that were answered, by method, route and status.",
    ),
    histogram(
        "kaiwa_http_request_seconds",
        None,
        "From a request's head to its answer, by method.",
    ),
    counter("kaiwa_messages_total", "Frames of clients, by direction and role."),
    histogram(
        "kaiwa_message_delivery_seconds",
        None,
        "From a message's commit to a listener's socket.",
    ),
    counter(
        "kaiwa_messages_redelivered_total",
        "Entries sent again to clients that came back.",
    ),
    gauge("kaiwa_outbound_pending_bytes", "Bytes that wait for clients' sockets."),
    counter(
        "kaiwa_slow_consumer_disconnects_total",
        "Clients cut off because they read too slowly.",
    ),
    counter("kaiwa_auth_failures_total", "Tokens and keys refused, by reason."),
    counter("kaiwa_rate_limited_total", "Calls over a limit, by limit."),
    counter(
        "kaiwa_frames_rejected_total",
        "Frames and requests refused before they became a command, by reason.",
    ),
    gauge(
        "kaiwa_build_info",
        "Version and commit of the binary, or a sum of it where the build was told no commit (`KAIWA_COMMIT`); always 1.",
    ),
    told(
        "kaiwa_time_zones_info",
        "Release of the time zone database in use, and where it is from; 1.",
    ),
    gauge("kaiwa_ready", "1 when the node is ready, as /readyz says."),
    gauge("kaiwa_draining", "1 while the node drains."),
    counter(
        "kaiwa_config_reloads_total",
        "Readings of the configuration while running, by result.",
    ),
    gauge(
        "kaiwa_tls_cert_not_after_timestamp_seconds",
        "When a certificate ends, Unix time.",
    ),
    // ---- reported by `cluster`
    told("kaiwa_raft_is_leader", "1 when this node leads the shard."),
    told(
        "kaiwa_raft_has_leader",
        "1 when the shard has a leader whom a majority of its members confirms.",
    ),
    told("kaiwa_raft_term", "Term of the shard."),
    counter(
        "kaiwa_raft_leader_changes_total",
        "Changes of the shard's leader, as seen here.",
    ),
    told("kaiwa_raft_last_log_index", "Last index in the log."),
    told("kaiwa_raft_commit_index", "Last index known to be committed."),
    told("kaiwa_raft_applied_index", "Last index applied."),
    told("kaiwa_raft_snapshot_index", "Index of the newest snapshot."),
    told("kaiwa_raft_purged_index", "Last index purged from the log."),
    counter("kaiwa_raft_proposals_total", "Commands proposed, by result."),
    told("kaiwa_raft_proposals_pending", "Commands that wait in the proposer."),
    histogram("kaiwa_raft_commit_duration_seconds", None, "From proposal to applied."),
    histogram("kaiwa_raft_apply_duration_seconds", None, "Applying one entry."),
    histogram("kaiwa_raft_batch_entries", None, "Commands in one batch, by stage."),
    told(
        "kaiwa_raft_replication_lag_entries",
        "Entries that a peer lacks, as the leader knows.",
    ),
    histogram("kaiwa_raft_peer_rtt_seconds", None, "Round trip to a peer."),
    counter("kaiwa_raft_rpc_failures_total", "Calls to peers that failed."),
    gauge(
        "kaiwa_raft_clock_skew_seconds",
        "How far this node's clock is from the median of its peers.",
    ),
    counter(
        "kaiwa_raft_hand_overs_total",
        "Leaderships that this node handed over, by reason: asked, drain, no_room, slow_disk, clock, diverged.",
    ),
    told("kaiwa_raft_voters", "Members of the shard with a vote."),
    told("kaiwa_raft_learners", "Members of the shard without one."),
    told(
        "kaiwa_raft_version",
        "The version in force in the shard: what a build must read to take part.",
    ),
    counter(
        "kaiwa_raft_divergences_total",
        "Replicas found in another state than the others at the same index. Any is a bug or bad memory.",
    ),
    gauge(
        "kaiwa_raft_closed_replicas",
        "Replicas here that are closed, by reason: no_room, unreadable, refill, fault.",
    ),
    histogram(
        "kaiwa_raft_snapshot_duration_seconds",
        None,
        "Making, sending or installing a snapshot.",
    ),
    gauge("kaiwa_raft_snapshot_bytes", "Size of the newest snapshot."),
    histogram("kaiwa_storage_fsync_duration_seconds", None, "Syncing a file."),
    histogram(
        "kaiwa_storage_append_duration_seconds",
        None,
        "Appending to the log, until it is on disk.",
    ),
    told(
        "kaiwa_storage_log_flush_seconds",
        "What a flush of the shard's log takes: the median of the last seconds, or more if one hangs.",
    ),
    counter("kaiwa_storage_errors_total", "Failures of the disk."),
    gauge("kaiwa_storage_bytes", "Bytes on disk, by kind: log, snapshots, rows."),
    gauge("kaiwa_storage_free_bytes", "Bytes free where the data are."),
    counter("kaiwa_storage_corruptions_total", "Damaged files found."),
    counter("kaiwa_link_bytes_total", "Bytes on the links between nodes."),
    counter("kaiwa_link_connect_failures_total", "Connects to a peer that failed."),
    counter(
        "kaiwa_link_refused_total",
        "Links of other nodes that were refused, by reason.",
    ),
];

/// Counters of what an orderly day does not have, with the labels of their usual reasons. They are there from the start, at 0: who
/// watches for growth must have seen the zero before it.
pub const AT_START: &[(&str, &[(&str, &str)])] = &[
    ("kaiwa_offer_timeouts_total", &[]),
    ("kaiwa_reassignments_total", &[("reason", "no_reply")]),
    ("kaiwa_reassignments_total", &[("reason", "lease_lost")]),
    ("kaiwa_invariant_violations_total", &[("invariant", "C")]),
    ("kaiwa_invariant_violations_total", &[("invariant", "D")]),
    (
        "kaiwa_actor_restarts_total",
        &[("actor_type", "supervisor"), ("reason", "failed")],
    ),
    (
        "kaiwa_actor_restarts_total",
        &[("actor_type", "queue_manager"), ("reason", "failed")],
    ),
    ("kaiwa_rule_failures_total", &[]),
    ("kaiwa_bot_turns_total", &[("outcome", "answered")]),
    ("kaiwa_bot_turns_total", &[("outcome", "failed")]),
    ("kaiwa_model_calls_total", &[("outcome", "answered")]),
    ("kaiwa_model_calls_total", &[("outcome", "failed")]),
    ("kaiwa_model_calls_total", &[("outcome", "over_budget")]),
    ("kaiwa_webhook_attempts_total", &[("outcome", "delivered")]),
    ("kaiwa_webhook_attempts_total", &[("outcome", "refused")]),
    ("kaiwa_channel_received_total", &[("outcome", "taken")]),
    ("kaiwa_channel_received_total", &[("outcome", "refused")]),
    ("kaiwa_channel_sent_total", &[("outcome", "taken")]),
    ("kaiwa_channel_sent_total", &[("outcome", "refused")]),
    ("kaiwa_channel_sent_total", &[("outcome", "later")]),
    ("kaiwa_channel_sent_total", &[("outcome", "unknown")]),
    ("kaiwa_files_scanned_total", &[("outcome", "infected")]),
    ("kaiwa_files_scanned_total", &[("outcome", "away")]),
    (
        "kaiwa_file_store_calls_total",
        &[("call", "put"), ("outcome", "failed")],
    ),
    (
        "kaiwa_file_store_calls_total",
        &[("call", "get"), ("outcome", "failed")],
    ),
    ("kaiwa_calls_not_served_total", &[("reason", "no_leader")]),
    ("kaiwa_calls_not_served_total", &[("reason", "outcome_unknown")]),
    ("kaiwa_connections_closed_total", &[("reason", "idle")]),
    ("kaiwa_raft_hand_overs_total", &[("reason", "asked")]),
    ("kaiwa_actor_mailbox_rejected_total", &[("actor_type", "supervisor")]),
    ("kaiwa_messages_redelivered_total", &[]),
    ("kaiwa_slow_consumer_disconnects_total", &[("kind", "client")]),
    ("kaiwa_auth_failures_total", &[("reason", "expired")]),
    ("kaiwa_auth_failures_total", &[("reason", "bad_signature")]),
    ("kaiwa_rate_limited_total", &[("limit", "frames")]),
    ("kaiwa_rate_limited_total", &[("limit", "requests")]),
    ("kaiwa_rate_limited_total", &[("limit", "connections")]),
    ("kaiwa_rate_limited_total", &[("limit", "connections_per_address")]),
    ("kaiwa_rate_limited_total", &[("limit", "descriptors")]),
    (
        "kaiwa_connections_cut_total",
        &[("listener", "api"), ("reason", "head")],
    ),
    (
        "kaiwa_connections_cut_total",
        &[("listener", "api"), ("reason", "unread")],
    ),
    (
        "kaiwa_connections_cut_total",
        &[("listener", "api"), ("reason", "crowded")],
    ),
    ("kaiwa_frames_rejected_total", &[("reason", "too_large")]),
    ("kaiwa_config_reloads_total", &[("result", "ok")]),
    ("kaiwa_config_reloads_total", &[("result", "refused")]),
    ("kaiwa_storage_corruptions_total", &[("file", "log")]),
    ("kaiwa_storage_corruptions_total", &[("file", "rows")]),
    ("kaiwa_storage_corruptions_total", &[("file", "snapshot")]),
    (
        "kaiwa_storage_errors_total",
        &[("op", "log_flush"), ("kind", "other error")],
    ),
    ("kaiwa_link_refused_total", &[("reason", "connections")]),
];

/// `docs/metrics.md`.
#[cfg(test)]
pub(super) fn document() -> String {
    let mut text = String::from(
        "# Metrics\n\n\
         What `/metrics` of a node says, on its admin listener. Generated from `node/server/src/metrics/table.rs`; a test compares the two.\n\
         Those that are there *from the start* are told before anything happens, so that alerts on them work from the first scrape.\n\n\
         | Metric | Kind | There | What it tells |\n|---|---|---|---|\n",
    );
    for metric in METRICS {
        let kind = match metric.kind {
            Kind::Counter => "counter",
            Kind::Gauge | Kind::Told => "gauge",
            Kind::Histogram(_) => "histogram",
        };
        let from_the_start = AT_START.iter().any(|(name, _)| *name == metric.name);
        let there = if from_the_start { "from the start" } else { "" };
        let help = metric.help.replace('|', "\\|");
        text += &format!("| `{}` | {kind} | {there} | {help} |\n", metric.name);
    }
    text
}
