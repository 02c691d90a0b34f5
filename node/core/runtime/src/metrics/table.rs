//! The name, type and help text of every metric, and the histogram buckets.

/// The declaration of one Prometheus metric.
pub struct Metric {
    /// The metric's full name, including the `kaiwa_` prefix.
    pub name: &'static str,
    /// The metric's type, such as counter or gauge.
    pub kind: Kind,
    /// The description shown in the `# HELP` line and the metrics reference.
    pub help: &'static str,
}

/// The type of a Prometheus metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// A value that only increases.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// A gauge that must be set periodically. A series is removed after 30 seconds without an update.
    ExpiringGauge,
    /// A distribution of samples. Contains custom bucket bounds, or `None` to use the defaults for the metric's unit.
    Histogram(Option<&'static [f64]>),
}

/// The default histogram bucket bounds for durations, in seconds, from 50 µs to 30 s.
pub const DURATION_BUCKETS_S: &[f64] = &[
    0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0,
    10.0, 30.0,
];
/// The bucket bounds for wait and handle times, from half a second to two hours.
const HUMAN_BUCKETS_S: &[f64] = &[
    0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1_200.0, 2_400.0, 7_200.0,
];
/// The bucket bounds for the duration of routing decisions, from 1 µs to 1 s.
const DECISION_BUCKETS_S: &[f64] = &[
    0.000_001, 0.000_002, 0.000_005, 0.000_01, 0.000_025, 0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.005, 0.01,
    0.025, 0.1, 1.0,
];
/// The histogram bucket bounds for the number of commands in a batch.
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

const fn expiring_gauge(name: &'static str, help: &'static str) -> Metric {
    Metric {
        name,
        kind: Kind::ExpiringGauge,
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

/// All metrics that a node exports, except the standard `process_*` metrics. Those of the `cluster` crate come last.
pub const METRICS: &[Metric] = &[
    expiring_gauge("kaiwa_queue_depth", "Waiting conversations, by priority."),
    expiring_gauge(
        "kaiwa_queue_unassigned",
        "Waiting and offered conversations, by mode: live, asynchronous. Any behind the oldest 10,000, or behind 100 live ones, count as live.",
    ),
    expiring_gauge(
        "kaiwa_queue_backlog_age_seconds",
        "Age of the oldest unassigned email or messaging conversation in the queue.",
    ),
    expiring_gauge(
        "kaiwa_queue_oldest_wait_seconds",
        "Wait time of the oldest conversation in the queue.",
    ),
    expiring_gauge(
        "kaiwa_queue_eligible_free_slots",
        "Free capacity slots of agents who are currently eligible for the queue.",
    ),
    expiring_gauge(
        "kaiwa_queue_agents",
        "Agents in the queue, by state: available, away, draining, disconnected, offline.",
    ),
    expiring_gauge(
        "kaiwa_queue_slots",
        "Capacity slots of the queue's agents, by state: free, used.",
    ),
    expiring_gauge(
        "kaiwa_queue_longest_wait_seconds",
        "Wait time of the first conversation in the queue, by priority.",
    ),
    expiring_gauge(
        "kaiwa_service_level_ratio",
        "Service level over recent 15-minute intervals, by formula: abandon_ignored, answered_only, abandon_negative, abandon_positive.",
    ),
    expiring_gauge(
        "kaiwa_average_speed_of_answer_seconds",
        "Average speed of answer (ASA) over recent 15-minute intervals.",
    ),
    expiring_gauge(
        "kaiwa_abandonment_ratio",
        "Abandoned conversations as a fraction of those offered, over recent 15-minute intervals.",
    ),
    expiring_gauge(
        "kaiwa_estimate_coverage_ratio",
        "Fraction of answered conversations that waited no longer than the estimated percentile, over recent 15-minute intervals.",
    ),
    expiring_gauge(
        "kaiwa_batch_gain",
        "Improvement of batch matching over one-by-one matching, summed over recent 15-minute intervals.",
    ),
    expiring_gauge(
        "kaiwa_occupancy_ratio",
        "Handle time as a fraction of handle and idle time for the queue's agents, over recent 15-minute intervals.",
    ),
    expiring_gauge(
        "kaiwa_occupancy_jain_ratio",
        "Jain's fairness index of occupancy across the queue's agents. 1 means that all are equally busy.",
    ),
    expiring_gauge(
        "kaiwa_tenant_occupancy_ratio",
        "Handle time as a fraction of handle and idle time for the tenant's agents, over recent 15-minute intervals.",
    ),
    expiring_gauge(
        "kaiwa_tenant_occupancy_jain_ratio",
        "Jain's fairness index of occupancy across the tenant's agents. 1 means that all are equally busy.",
    ),
    counter(
        "kaiwa_tenant_commands_total",
        "Commands applied on this node, by tenant.",
    ),
    counter(
        "kaiwa_requests_failed_total",
        "Valid client requests that failed because the cluster was unavailable, by reason: no_leader, outcome_unknown, overloaded, disk_full, archive_unavailable, archive_corrupt, search_unavailable, internal.",
    ),
    counter(
        "kaiwa_bot_turns_total",
        "Turns of flows and webhook bots, by outcome: answered, handoff, closed, failed (also ends in a handoff).",
    ),
    counter(
        "kaiwa_llm_requests_total",
        "Requests to LLM providers, by outcome: answered, failed (includes timeouts), over_budget (not sent).",
    ),
    counter(
        "kaiwa_speech_requests_total",
        "Requests to speech providers, by operation (synthesize, transcribe) and outcome (ok, failed).",
    ),
    histogram(
        "kaiwa_speech_request_seconds",
        Some(&[0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0]),
        "Duration of requests to speech providers, by operation.",
    ),
    counter(
        "kaiwa_ai_agent_tokens_total",
        "Input and output tokens that AI agents used, estimated if the provider reports none.",
    ),
    counter(
        "kaiwa_ai_agent_tool_calls_total",
        "Tool calls of AI agents, by outcome: succeeded, rejected (such as an order that does not exist), failed (not sent), unknown (no usable response).",
    ),
    counter(
        "kaiwa_egress_refused_total",
        "Outbound requests and settings refused because the address is neither public nor in `egress.allow`.",
    ),
    counter(
        "kaiwa_oauth_token_fetches_total",
        "Requests to the OAuth token endpoints of external systems, by outcome: ok, failed.",
    ),
    counter(
        "kaiwa_oauth_grants_total",
        "Requests to `/oauth/token`, by outcome: issued, or the OAuth error code.",
    ),
    counter(
        "kaiwa_grant_expiries_total",
        "Attempts to end a mention or an external participant that has expired, by outcome: ended or failed.",
    ),
    counter(
        "kaiwa_mcp_tool_calls_total",
        "Tool calls on `/mcp`, by tool and outcome: succeeded, rejected (4xx), failed (5xx).",
    ),
    counter(
        "kaiwa_webhook_attempts_total",
        "Webhook delivery attempts, by outcome: delivered, rejected, unavailable, gone.",
    ),
    expiring_gauge(
        "kaiwa_webhook_lag_seconds",
        "Age of the oldest undelivered event across the tenant's webhooks.",
    ),
    counter(
        "kaiwa_stream_attempts_total",
        "Attempts to publish to NATS or Kafka, by outcome: delivered, rejected, unavailable.",
    ),
    expiring_gauge(
        "kaiwa_stream_lag_seconds",
        "Age of the oldest unpublished event across the tenant's streams.",
    ),
    counter(
        "kaiwa_events_undelivered_total",
        "Events that a webhook, stream or channel account gave up on, by reason: expired, dead_lettered.",
    ),
    counter(
        "kaiwa_channel_received_total",
        "Inbound channel messages (email, messaging), by outcome: accepted, rejected (the provider redelivers them).",
    ),
    counter(
        "kaiwa_messaging_events_total",
        "Events from messaging services, by service and outcome: stored, duplicate, ignored, blocked, unmatched (no conversation), invalid, unknown_account, failed (the service redelivers them).",
    ),
    counter(
        "kaiwa_media_downloads_total",
        "Attempts to download a file from a messaging service, by outcome: stored, retried, failed (given up).",
    ),
    counter(
        "kaiwa_email_quarantined_total",
        "Inbound emails that were put in quarantine, by reason, such as spam, loop or flood.",
    ),
    counter(
        "kaiwa_channel_sent_total",
        "Outbound channel messages, by outcome: accepted, rejected, retried, unknown (possibly sent).",
    ),
    counter(
        "kaiwa_email_bounces_total",
        "Bounces that were matched to an outbound email.",
    ),
    expiring_gauge(
        "kaiwa_channel_failing",
        "1 if a messaging account is misconfigured, disconnected or rejected by its service. Reported by the leader of the tenant's shard.",
    ),
    expiring_gauge(
        "kaiwa_mailbox_failing",
        "1 if the mailbox is failing, by direction: receiving, sending. Reported by the leader of the tenant's shard.",
    ),
    counter(
        "kaiwa_mailbox_token_refreshes_total",
        "Attempts to refresh a mailbox's OAuth access token, by outcome: refreshed, revoked, failed.",
    ),
    counter(
        "kaiwa_commands_undecryptable_total",
        "Commands in the Raft log that were rejected because they could not be decrypted with their tenant's key.",
    ),
    counter(
        "kaiwa_conversations_restored_total",
        "Closed conversations that were read from storage and brought back into memory for a command.",
    ),
    counter(
        "kaiwa_import_lines_total",
        "Lines of completed import requests, by status: imported, updated, exists, changed, erased, expired, failed.",
    ),
    counter(
        "kaiwa_import_messages_total",
        "Messages and notes that were imported through this node.",
    ),
    counter(
        "kaiwa_staff_notifications_total",
        "Notifications of staff, by channel (app, push, email) and outcome: sent, retried, failed, no_access.",
    ),
    counter(
        "kaiwa_quality_samples_total",
        "Conversations that a sampling rule selected for a quality review, by outcome: queued, queue_full.",
    ),
    counter(
        "kaiwa_quality_review_changes_total",
        "Changes to quality reviews, by the new status: submitted, acknowledged, disputed, resolved.",
    ),
    counter(
        "kaiwa_repeat_contacts_total",
        "Repeat contacts that this node added to the reports while it was the leader.",
    ),
    counter(
        "kaiwa_conversation_restores_skipped_total",
        "Closed conversations that a returning customer went on without, because the archive could not be read.",
    ),
    counter(
        "kaiwa_files_scanned_total",
        "Virus scans by clamd, by outcome: clean, infected, unavailable.",
    ),
    counter(
        "kaiwa_file_store_requests_total",
        "Requests to the object store, by op (put, get, delete) and outcome: ok, failed. A file whose upload fails stays in the cluster.",
    ),
    gauge(
        "kaiwa_archive_unsealed_conversations",
        "Closed conversations that have left memory and wait to be sealed, on the shards that this node leads. The count stops at about 100,000 per tenant.",
    ),
    gauge(
        "kaiwa_archive_unsealed_age_seconds",
        "How long the oldest unsealed conversation has waited. It stays below `archive.seal_after_s` while sealing keeps up.",
    ),
    gauge(
        "kaiwa_archive_objects",
        "Archive objects in the catalogs of this node's replicas.",
    ),
    gauge(
        "kaiwa_archive_bytes",
        "Total size of the archive objects in the catalogs of this node's replicas.",
    ),
    gauge(
        "kaiwa_archive_pending_bytes",
        "Size of the archive objects that this node still has to fetch or verify.",
    ),
    gauge(
        "kaiwa_archive_damaged_objects",
        "Archive objects of which this node found no intact copy, by damage: missing, corrupt.",
    ),
    counter(
        "kaiwa_archive_repairs_total",
        "Missing or corrupt archive objects that were replaced with an intact copy.",
    ),
    counter(
        "kaiwa_archive_segment_changes_total",
        "Changes to the archive's segments, by change: sealed, merged, rewritten, expired.",
    ),
    counter(
        "kaiwa_archive_rows_removed_total",
        "Rows and runs of rows that were removed from the key-value store because they are archived, erased or expired.",
    ),
    counter(
        "kaiwa_archive_reports_sealed_total",
        "Report rollups and days of presence changes that this node added to the archive.",
    ),
    counter(
        "kaiwa_archive_objects_deleted_total",
        "Archive objects that this node deleted from its directory or the bucket.",
    ),
    counter(
        "kaiwa_archive_errors_total",
        "Failed background operations on the archive, by step: seal, seal_reports, rewrite, fetch, scrub, remove_rows, delete.",
    ),
    counter(
        "kaiwa_archive_store_requests_total",
        "Operations on the archive's directory or bucket, by op (put, get, head, delete, list) and outcome: ok, unavailable, not_found, corrupt.",
    ),
    gauge(
        "kaiwa_backup_last_run_timestamp_seconds",
        "Unix time at which the latest backup run finished, by outcome: ok, failed. Every node reports it for the whole cluster.",
    ),
    gauge(
        "kaiwa_log_archive_lag_seconds",
        "Age of the latest time that a shard's archived log covers, as far as this node knows.",
    ),
    gauge(
        "kaiwa_log_archive_last_gap_timestamp_seconds",
        "Unix time at which archiving of a shard's log last resumed after a gap, or 0. Later times need a later backup.",
    ),
    counter(
        "kaiwa_log_archive_uploaded_bytes_total",
        "Size of the log files that this node has written to the backup location.",
    ),
    counter(
        "kaiwa_log_archive_unpreserved_objects_total",
        "Attachments and archive objects that were deleted while they could not be copied to the backup location.",
    ),
    gauge(
        "kaiwa_analytics_export_lag_seconds",
        "Time since the last complete analytics export began, for the most delayed tenant that this node leads.",
    ),
    counter(
        "kaiwa_automation_runs_total",
        "Runs of automation rules, by tenant and outcome: ok, failed (at least one action).",
    ),
    counter(
        "kaiwa_automation_triggers_total",
        "Events and deadlines for automation rules, by timing: on_time, late (over a minute), expired (never evaluated).",
    ),
    counter(
        "kaiwa_automation_errors_total",
        "Errors after which the evaluation of a tenant's automation rules restarted.",
    ),
    counter(
        "kaiwa_external_events_total",
        "CloudEvents that other systems posted, by outcome: accepted, duplicate.",
    ),
    counter(
        "kaiwa_retention_removed_total",
        "Items that the retention policy removed, by data: contacts, report_objects, quality_records.",
    ),
    counter(
        "kaiwa_retention_contacts_skipped_total",
        "Expired contacts that were not erased, by reason: active (changed or held at that moment), quota, failed.",
    ),
    counter(
        "kaiwa_analytics_exports_total",
        "Updates of a tenant's continuous analytics export, by outcome: ok, failed.",
    ),
    gauge(
        "kaiwa_embedding_model_up",
        "1 if the embedding model works, 0 while it loads or fails. Absent if no model is configured.",
    ),
    counter(
        "kaiwa_embedded_texts_total",
        "Texts sent to the embedding model, by outcome: ok, failed.",
    ),
    gauge(
        "kaiwa_embedding_pending_passages",
        "Passages of articles that wait for their embeddings on this node.",
    ),
    counter(
        "kaiwa_article_searches_total",
        "Searches for articles, by mode (hybrid, keyword) and outcome (confident, unsure).",
    ),
    histogram(
        "kaiwa_article_search_duration_seconds",
        Some(DURATION_BUCKETS_S),
        "Duration of a search for articles, including the embedding of the question.",
    ),
    expiring_gauge(
        "kaiwa_voice_bridges",
        "Bridges of a voice line, by state: ready, impaired, draining, down.",
    ),
    expiring_gauge(
        "kaiwa_voice_line_problem",
        "1 if a voice line has the problem, otherwise 0. The problems are those in the line's health report.",
    ),
    expiring_gauge(
        "kaiwa_voice_calls",
        "Calls of a voice line, by kind: inbound, callback (includes outbound calls), unowned (no bridge), capacity (the limit for inbound).",
    ),
    counter(
        "kaiwa_voice_bridge_events_total",
        "Events on a voice line's bridges, by event: calls, busy, calls_without_key_events, calls_recovered, recordings_lost, late_frames.",
    ),
    counter(
        "kaiwa_voice_events_total",
        "Events in this node's handling of calls, by event, such as ivr_failed, outbound_blocked and voicemail_left.",
    ),
    counter(
        "kaiwa_workforce_jobs_total",
        "Attempts to run a planning job, by kind and outcome: succeeded, rejected (unusable input), failed, canceled, interrupted (will be retried).",
    ),
    histogram(
        "kaiwa_workforce_job_duration_seconds",
        Some(HUMAN_BUCKETS_S),
        "Duration of an attempt to run a planning job, by kind: forecast, staffing, schedule, prediction.",
    ),
    gauge(
        "kaiwa_workforce_jobs_pending",
        "Queued and running planning jobs of the tenants that this node leads.",
    ),
    gauge(
        "kaiwa_workforce_oldest_job_age_seconds",
        "Age of the oldest queued or running planning job of the tenants that this node leads.",
    ),
    counter(
        "kaiwa_conversations_offered_total",
        "Conversations that entered the queue.",
    ),
    counter(
        "kaiwa_sla_results_total",
        "SLA targets that were met or breached, by policy and metric.",
    ),
    counter("kaiwa_conversations_closed_total", "Closed conversations, by outcome."),
    histogram(
        "kaiwa_wait_seconds",
        Some(HUMAN_BUCKETS_S),
        "Time from entering a queue until assignment to the agent who first replied, or until abandonment, by outcome.",
    ),
    histogram(
        "kaiwa_handle_seconds",
        Some(HUMAN_BUCKETS_S),
        "Handle time, from assignment to the end of wrap-up.",
    ),
    histogram(
        "kaiwa_first_response_seconds",
        Some(HUMAN_BUCKETS_S),
        "Time from the customer's arrival to the first message from an agent.",
    ),
    counter(
        "kaiwa_answered_in_threshold_total",
        "Conversations answered within the queue's service-level threshold.",
    ),
    histogram(
        "kaiwa_assign_duration_seconds",
        Some(DECISION_BUCKETS_S),
        "Average time per decision in one assignment run of a queue manager.",
    ),
    counter(
        "kaiwa_assign_decisions_total",
        "Assignment decisions of queue managers, by result.",
    ),
    counter("kaiwa_offer_timeouts_total", "Offers that timed out."),
    counter(
        "kaiwa_reassignments_total",
        "Conversations unassigned from an agent and requeued, by reason.",
    ),
    counter(
        "kaiwa_invariant_violations_total",
        "Invariant violations. Any violation is a bug.",
    ),
    counter(
        "kaiwa_rule_failures_total",
        "Errors while evaluating classification rules.",
    ),
    gauge("kaiwa_actors", "Running actors, by type."),
    gauge(
        "kaiwa_actor_mailbox_depth",
        "Messages queued in actor mailboxes, by actor type.",
    ),
    histogram(
        "kaiwa_actor_mailbox_wait_seconds",
        None,
        "Time that messages spend queued in actor mailboxes.",
    ),
    histogram(
        "kaiwa_actor_message_duration_seconds",
        None,
        "Time that an actor takes to handle a message.",
    ),
    counter("kaiwa_actor_restarts_total", "Actor restarts, by reason."),
    counter(
        "kaiwa_actor_mailbox_rejected_total",
        "Messages rejected because too many were waiting for the actor.",
    ),
    gauge(
        "kaiwa_effects_pending",
        "Side effects that wait for a conversation actor or are running, by kind: channel, bot, assistant, survey.",
    ),
    counter(
        "kaiwa_effect_panics_total",
        "Attempts of side effects that panicked, by kind.",
    ),
    counter(
        "kaiwa_effects_skipped_total",
        "Side effects that failed and are not retried, by kind: assistant, erasure_receipt, reference, report_schedule, survey, transcription.",
    ),
    counter(
        "kaiwa_erasures_total",
        "Erasures, by target (contact, conversation, expired_copy) and outcome: complete, or incomplete if data was kept that staff may have to remove.",
    ),
    counter(
        "kaiwa_address_index_backfilled_total",
        "Conversations from before log version 2 that were read for the address index, by outcome: indexed, unreadable.",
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
    gauge("kaiwa_connections", "Open client connections, by role and transport."),
    counter(
        "kaiwa_fallback_requests_total",
        "Requests of clients without a WebSocket, by kind and by whether they were forwarded to another node.",
    ),
    counter("kaiwa_connections_opened_total", "Client connections opened."),
    counter(
        "kaiwa_connections_closed_total",
        "Client connections closed, by reason.",
    ),
    gauge(
        "kaiwa_accepted_connections",
        "Open TCP connections, authenticated or not, by listener: api, admin.",
    ),
    counter(
        "kaiwa_connections_dropped_total",
        "TCP connections dropped by a listener, by reason: header_timeout, idle, write_timeout, evicted (to admit another client), tls (failed handshake).",
    ),
    counter(
        "kaiwa_http_requests_total",
        "Completed HTTP requests, by method, route and status.",
    ),
    histogram(
        "kaiwa_http_request_seconds",
        None,
        "Time from receiving a request's headers to its response, by method.",
    ),
    counter(
        "kaiwa_messages_total",
        "Client WebSocket frames, by direction and role.",
    ),
    histogram(
        "kaiwa_message_delivery_seconds",
        None,
        "Time from committing a message to writing it to a subscriber's socket.",
    ),
    counter(
        "kaiwa_messages_redelivered_total",
        "Entries resent to clients that reconnected.",
    ),
    gauge("kaiwa_outbound_pending_bytes", "Bytes buffered for client sockets."),
    counter(
        "kaiwa_slow_consumer_disconnects_total",
        "Clients disconnected because they read too slowly.",
    ),
    counter(
        "kaiwa_queue_position_lookups_total",
        "Queue positions that this node requested from a leader for its connections, by outcome: ok, failed.",
    ),
    counter(
        "kaiwa_access_rechecks_total",
        "Connections that were woken because their access may have ended.",
    ),
    counter(
        "kaiwa_read_barriers_total",
        "Read barriers that queries asked for. Each waits until the local replica has caught up with the leader.",
    ),
    counter(
        "kaiwa_subscription_resyncs_total",
        "Followed conversations and agents that were read again because their source changed or an update was lost.",
    ),
    gauge(
        "kaiwa_delivery_source",
        "1 for the source of the shard's messages to this node's connections: local (its replica), leader (no replica, or log version 1), switching. A shard has no series until a connection on this node uses it.",
    ),
    counter("kaiwa_auth_failures_total", "Rejected tokens and API keys, by reason."),
    counter(
        "kaiwa_sign_in_attempts_total",
        "Attempts to sign in to built-in accounts, by method and outcome.",
    ),
    counter(
        "kaiwa_account_emails_total",
        "Invitation and password reset emails, by kind and outcome.",
    ),
    counter("kaiwa_sessions_started_total", "Sign-ins of staff, by method."),
    counter(
        "kaiwa_idempotent_requests_total",
        "Requests whose `Idempotency-Key` was already known or whose response could not be stored, by outcome.",
    ),
    counter(
        "kaiwa_rate_limited_total",
        "Requests, frames and connections rejected by a limit, by limit.",
    ),
    counter(
        "kaiwa_expensive_requests_total",
        "Requests and WebSocket frames that ran on low-priority threads because of their size or CPU time.",
    ),
    counter(
        "kaiwa_budget_refusals_total",
        "Requests of anonymous visitors refused by an `[abuse]` budget, by budget and scope.",
    ),
    counter(
        "kaiwa_blocked_total",
        "Requests, messages and calls refused by a block list, by the kind of value that matched.",
    ),
    counter(
        "kaiwa_frames_rejected_total",
        "Frames and requests rejected before they became a command, by reason.",
    ),
    gauge(
        "kaiwa_build_info",
        "Always 1. The labels hold the version and the commit, or a checksum of the binary if it was built without `KAIWA_COMMIT`.",
    ),
    expiring_gauge(
        "kaiwa_time_zones_info",
        "Always 1. The labels hold the release and source of the time zone database.",
    ),
    gauge("kaiwa_ready", "1 if the node is ready, as reported by /readyz."),
    counter(
        "kaiwa_tenant_moves_total",
        "Tenant moves that this node finished, by outcome: completed, rolled_back.",
    ),
    gauge(
        "kaiwa_tenant_move_pause_seconds",
        "How long the tenant paused in the last move that this node coordinated.",
    ),
    gauge(
        "kaiwa_tenant_move_age_seconds",
        "Age of the oldest unfinished tenant move, or 0 if there is none.",
    ),
    gauge(
        "kaiwa_data_keys",
        "Tenants' data keys, by state: current (wrapped with this node's first encryption key), previous (with another of its keys), unwrapped (stored without encryption), unavailable (this node lacks the key).",
    ),
    gauge(
        "kaiwa_wrapping_key_info",
        "1 for the version of the wrapping key that protects this node's data directory, and 0 for one that it has replaced. Absent without a wrapping key.",
    ),
    expiring_gauge(
        "kaiwa_index_lag_events",
        "Feed events since the oldest change that is overdue for the search index, by tenant.",
    ),
    expiring_gauge(
        "kaiwa_index_lag_seconds",
        "Age of the oldest change that is overdue for the search index, by tenant.",
    ),
    expiring_gauge(
        "kaiwa_index_bytes",
        "Size of the embedded search index on this node's disk, by tenant.",
    ),
    expiring_gauge(
        "kaiwa_index_documents",
        "Documents in the search index, by tenant and kind: conversation, contact.",
    ),
    expiring_gauge(
        "kaiwa_index_rebuild_progress_ratio",
        "Estimated progress of rebuilding the search index, by tenant. It is 1 when the index is complete.",
    ),
    counter(
        "kaiwa_index_copies_total",
        "Embedded search indexes that were copied from another node instead of being rebuilt.",
    ),
    counter(
        "kaiwa_index_copied_bytes_total",
        "Bytes of embedded search indexes received from other nodes.",
    ),
    counter(
        "kaiwa_index_writes_total",
        "Batches written to the search index. Each is one commit of the embedded engine.",
    ),
    counter(
        "kaiwa_index_documents_written_total",
        "Documents added to or replaced in the search index, by kind: conversation, contact.",
    ),
    counter(
        "kaiwa_index_entries_written_total",
        "Transcript entries with searchable text in the documents written to the search index.",
    ),
    counter(
        "kaiwa_feed_items_read_total",
        "Feed items read by the indexer and the search for repeat contacts, by source: applied (events in memory), rows (after a gap).",
    ),
    counter(
        "kaiwa_index_errors_total",
        "Failed operations of the search index, by op: open, read, write, query, purge, scrub, copy, remove.",
    ),
    histogram(
        "kaiwa_index_query_duration_seconds",
        None,
        "Duration of index queries, including the wait for the index, by kind: conversations, contacts, counts, reports, churn_risk.",
    ),
    counter(
        "kaiwa_entry_revisions_total",
        "Messages and notes that their authors corrected, by action: edit, delete.",
    ),
    counter(
        "kaiwa_inbox_queries_total",
        "Conversation lists, searches and sets of view counts, by source: memory, index.",
    ),
    counter(
        "kaiwa_inbox_notifications_total",
        "Frames that told a client to refresh its inbox.",
    ),
    counter(
        "kaiwa_inbox_scans_total",
        "Passes over a tenant's conversations in memory, by what they built: table, selection (of one filter).",
    ),
    gauge("kaiwa_watches", "Open watches of staff."),
    counter(
        "kaiwa_watch_loads_total",
        "Times that a watch's items were loaded and compared, by topic.",
    ),
    counter("kaiwa_watch_bytes_total", "Bytes of `watch_update` frames, by topic."),
    counter(
        "kaiwa_watch_retries_total",
        "Failed attempts to update watches, by error code. While it rises, lists and wallboards are out of date.",
    ),
    counter(
        "kaiwa_signal_bytes_total",
        "Bytes of co-browsing and call signaling for this node's clients, by outcome: delivered, dropped.",
    ),
    counter(
        "kaiwa_visit_reports_total",
        "Reports of a visitor's pages and device, by outcome: stored, unchanged, limited.",
    ),
    counter(
        "kaiwa_canned_files_total",
        "Files of canned responses, by outcome: stored, deleted.",
    ),
    counter(
        "kaiwa_scheduled_replies_total",
        "Changes of scheduled replies, by their new status: scheduled, sent, held, failed or canceled.",
    ),
    counter(
        "kaiwa_bulk_updates_total",
        "Conversations in bulk updates, by outcome: ok, failed.",
    ),
    counter(
        "kaiwa_search_indexes_discarded_total",
        "Embedded search indexes that must be rebuilt because they were corrupt, incomplete or of another version.",
    ),
    counter(
        "kaiwa_unseal_failures_total",
        "Failures to decrypt a tenant's secret, by reason: key_unavailable, corrupt.",
    ),
    counter(
        "kaiwa_quota_rejections_total",
        "Requests rejected because a tenant reached a quota.",
    ),
    counter("kaiwa_tenants_deleted_total", "Tenants deleted through this node."),
    gauge("kaiwa_draining", "1 while the node is draining."),
    counter(
        "kaiwa_config_reloads_total",
        "Configuration reloads, by result: ok, rejected.",
    ),
    gauge(
        "kaiwa_tls_cert_not_after_timestamp_seconds",
        "Expiry of a TLS certificate, as Unix time.",
    ),
    // ---- reported by `cluster`
    expiring_gauge("kaiwa_raft_is_leader", "1 if this node is the shard's leader."),
    expiring_gauge(
        "kaiwa_raft_replica_stalled",
        "1 while this node's replica has stopped following the shard's log, so that the node sends its clients elsewhere.",
    ),
    expiring_gauge(
        "kaiwa_raft_has_leader",
        "1 if the shard has a leader that is confirmed by a quorum.",
    ),
    expiring_gauge("kaiwa_raft_term", "Current Raft term of the shard."),
    counter(
        "kaiwa_raft_leader_changes_total",
        "Leader changes of the shard observed by this node.",
    ),
    expiring_gauge("kaiwa_raft_last_log_index", "Index of the last log entry."),
    expiring_gauge("kaiwa_raft_commit_index", "Highest log index known to be committed."),
    expiring_gauge(
        "kaiwa_raft_applied_index",
        "Highest log index applied to the state machine.",
    ),
    expiring_gauge("kaiwa_raft_snapshot_index", "Log index of the latest snapshot."),
    expiring_gauge("kaiwa_raft_purged_index", "Highest index purged from the log."),
    counter("kaiwa_raft_proposals_total", "Raft proposals, by result."),
    expiring_gauge("kaiwa_raft_proposals_pending", "Commands queued in the proposer."),
    histogram(
        "kaiwa_raft_commit_duration_seconds",
        None,
        "Time from proposing a batch until it is applied.",
    ),
    histogram(
        "kaiwa_raft_apply_duration_seconds",
        None,
        "Time to apply one log entry.",
    ),
    counter(
        "kaiwa_raft_commit_thread_busy_seconds_total",
        "Time that the thread for Raft, peer links and small log entries was busy, in whole seconds.",
    ),
    histogram("kaiwa_raft_batch_entries", None, "Commands per batch, by stage."),
    expiring_gauge(
        "kaiwa_raft_replication_lag_entries",
        "Log entries by which a peer lags, as seen by the leader.",
    ),
    histogram("kaiwa_raft_peer_rtt_seconds", None, "Round-trip time to a peer."),
    counter("kaiwa_raft_rpc_failures_total", "Failed RPCs to peers."),
    gauge(
        "kaiwa_raft_clock_skew_seconds",
        "Offset of this node's clock from the median of its peers.",
    ),
    counter(
        "kaiwa_raft_leadership_transfers_total",
        "Leadership transfers from this node, by reason: requested, drain, low_disk, slow_disk, clock_skew, diverged, rebalance, missing_rows.",
    ),
    expiring_gauge(
        "kaiwa_raft_command_rate",
        "Commands per second in the shard, averaged over about 30 seconds. The balancer uses it as the shard's load.",
    ),
    gauge(
        "kaiwa_site_active",
        "1 if this node's site is the active one. Only nodes with a site report the site metrics.",
    ),
    gauge(
        "kaiwa_site_serving",
        "1 unless this node is fenced, is being promoted or has lost its lease.",
    ),
    gauge(
        "kaiwa_site_fenced",
        "1 if a promotion took place without this node, which must rejoin.",
    ),
    gauge(
        "kaiwa_site_epoch",
        "The epoch of this node's data, which increases with each promotion.",
    ),
    gauge(
        "kaiwa_site_witness_reachable",
        "1 if the witness responds to this node.",
    ),
    counter(
        "kaiwa_site_witness_requests_total",
        "Lease requests, by outcome: granted, refused, failed. Only the witness reports it.",
    ),
    gauge(
        "kaiwa_site_lease_remaining_seconds",
        "Time left on this node's lease. Reported only with a witness.",
    ),
    expiring_gauge(
        "kaiwa_site_replication_lag_seconds",
        "Age of the shard's oldest committed entry that no standby replica has confirmed. 0 except on the leader.",
    ),
    expiring_gauge(
        "kaiwa_site_replication_lag_entries",
        "Committed entries of the shard that no standby replica has confirmed. 0 except on the leader.",
    ),
    expiring_gauge(
        "kaiwa_site_standby_replicas",
        "The shard's replicas at other sites. 0 except on the leader.",
    ),
    gauge(
        "kaiwa_site_diverged_directories",
        "Directories on this node that hold data from before a rejoin.",
    ),
    gauge("kaiwa_balancer_enabled", "1 if the balancer is enabled."),
    gauge(
        "kaiwa_balancer_planned_transfers",
        "Leadership transfers in the balancer's plan, at most 16. A disabled balancer still plans.",
    ),
    expiring_gauge(
        "kaiwa_balancer_planned_moves",
        "Tenant moves in the balancer's plan, at most 16. The leader of shard 0 reports it.",
    ),
    gauge("kaiwa_shards_pending", "Added shards that do not accept tenants yet."),
    expiring_gauge(
        "kaiwa_tenant_throttle_limit",
        "Commands per second to which a flooding tenant is throttled. The leader of shard 0 reports it.",
    ),
    counter(
        "kaiwa_commands_throttled_total",
        "Commands of throttled tenants, by outcome: delayed, rejected.",
    ),
    expiring_gauge("kaiwa_raft_voters", "Voting members of the shard."),
    expiring_gauge("kaiwa_raft_learners", "Non-voting members of the shard."),
    expiring_gauge(
        "kaiwa_raft_version",
        "Version enabled in the shard. A build must support it to participate.",
    ),
    counter(
        "kaiwa_raft_divergences_total",
        "Replicas whose state differed from the others at the same index. Any divergence indicates a bug or faulty memory.",
    ),
    gauge(
        "kaiwa_raft_closed_replicas",
        "Closed replicas on this node, by reason: disk_full, unreadable, resync, internal_error.",
    ),
    histogram(
        "kaiwa_raft_snapshot_duration_seconds",
        None,
        "Time to build, send or install a snapshot.",
    ),
    gauge("kaiwa_raft_snapshot_bytes", "Size of the latest snapshot."),
    expiring_gauge(
        "kaiwa_raft_catch_up_replicas",
        "Replicas that are catching up with this leader.",
    ),
    counter(
        "kaiwa_raft_catch_up_sent_bytes_total",
        "Bytes of rows and snapshots sent to replicas that are catching up.",
    ),
    counter(
        "kaiwa_raft_catch_up_resumptions_total",
        "Snapshot transfers that continued an interrupted one.",
    ),
    expiring_gauge(
        "kaiwa_raft_replica_lacks_rows",
        "1 while this replica votes but is still copying the key-value store. Other nodes answer its reads.",
    ),
    expiring_gauge(
        "kaiwa_raft_log_held",
        "1 if the leader keeps its log for a replica that is catching up.",
    ),
    counter(
        "kaiwa_raft_log_holds_abandoned_total",
        "Times that the leader stopped keeping its log before a replica had caught up, by reason: stalled, disk_space, erasure.",
    ),
    histogram(
        "kaiwa_storage_fsync_duration_seconds",
        None,
        "Duration of fsync, by kind: log, kv, snapshot.",
    ),
    histogram(
        "kaiwa_storage_append_duration_seconds",
        None,
        "Time from appending to the log until the entries are durable.",
    ),
    expiring_gauge(
        "kaiwa_storage_log_flush_seconds",
        "Median flush time of the shard's log over the last few seconds, or longer while a flush is stalled.",
    ),
    counter(
        "kaiwa_storage_errors_total",
        "Storage I/O errors, by operation and kind.",
    ),
    gauge(
        "kaiwa_storage_compaction_pending",
        "1 while a compaction of the key-value store is due or running, otherwise 0.",
    ),
    gauge(
        "kaiwa_storage_compaction_failing",
        "1 while a compaction of the key-value store is due and its last attempt failed, otherwise 0.",
    ),
    counter(
        "kaiwa_storage_keys_written_total",
        "Keys of rows written to or removed from the key-value store, by store: sled, lsm. From log version 2, a message adds none to sled.",
    ),
    gauge(
        "kaiwa_storage_sorted_files",
        "Sorted files in the LSM tree of the key-value store. A read of older messages searches each.",
    ),
    gauge("kaiwa_storage_bytes", "Disk usage, by kind: log, snapshots, kv."),
    gauge(
        "kaiwa_storage_free_bytes",
        "Free space on the file system of the data directory.",
    ),
    counter(
        "kaiwa_storage_corruptions_total",
        "Corrupt files detected, by file: log, kv, snapshot.",
    ),
    counter(
        "kaiwa_storage_repairs_total",
        "Repairs of missing or damaged files that this node has begun, by part: log, snapshot, rows, identity, index. The part `copy` counts the start of a single node from a copy of its data.",
    ),
    counter(
        "kaiwa_storage_scrubs_total",
        "Background checks of the logs, the snapshots and the key-value store, by result: intact, damaged.",
    ),
    expiring_gauge(
        "kaiwa_raft_replica_repairing",
        "1 while this node's replica is being rebuilt from its peers, or may not vote yet.",
    ),
    counter(
        "kaiwa_link_bytes_total",
        "Bytes sent and received on connections between nodes.",
    ),
    counter(
        "kaiwa_link_connect_failures_total",
        "Failed connection attempts to a peer.",
    ),
    counter(
        "kaiwa_link_rejected_total",
        "Connections from other nodes that were rejected, by reason.",
    ),
];

/// The counters that are initialized to zero at startup, as `(name, labels)` pairs.
///
/// They count rare events. Prometheus must scrape a zero first, or an alert on the counter's increase misses the first
/// event.
pub const INITIAL_COUNTERS: &[(&str, &[(&str, &str)])] = &[
    ("kaiwa_offer_timeouts_total", &[]),
    ("kaiwa_tenant_moves_total", &[("outcome", "completed")]),
    ("kaiwa_tenant_moves_total", &[("outcome", "rolled_back")]),
    ("kaiwa_voice_events_total", &[("event", "ivr_failed")]),
    ("kaiwa_voice_events_total", &[("event", "outbound_blocked")]),
    (
        "kaiwa_workforce_jobs_total",
        &[("kind", "forecast"), ("outcome", "failed")],
    ),
    (
        "kaiwa_workforce_jobs_total",
        &[("kind", "staffing"), ("outcome", "failed")],
    ),
    (
        "kaiwa_workforce_jobs_total",
        &[("kind", "schedule"), ("outcome", "failed")],
    ),
    (
        "kaiwa_workforce_jobs_total",
        &[("kind", "prediction"), ("outcome", "failed")],
    ),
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
    (
        "kaiwa_actor_restarts_total",
        &[("actor_type", "queue_manager"), ("reason", "behind")],
    ),
    ("kaiwa_effects_skipped_total", &[("kind", "assistant")]),
    ("kaiwa_effects_skipped_total", &[("kind", "erasure_receipt")]),
    ("kaiwa_effects_skipped_total", &[("kind", "reference")]),
    ("kaiwa_effects_skipped_total", &[("kind", "report_schedule")]),
    ("kaiwa_effects_skipped_total", &[("kind", "survey")]),
    ("kaiwa_effects_skipped_total", &[("kind", "transcription")]),
    ("kaiwa_rule_failures_total", &[]),
    ("kaiwa_bot_turns_total", &[("outcome", "answered")]),
    ("kaiwa_bot_turns_total", &[("outcome", "failed")]),
    ("kaiwa_llm_requests_total", &[("outcome", "answered")]),
    ("kaiwa_llm_requests_total", &[("outcome", "failed")]),
    ("kaiwa_llm_requests_total", &[("outcome", "over_budget")]),
    (
        "kaiwa_speech_requests_total",
        &[("operation", "synthesize"), ("outcome", "failed")],
    ),
    (
        "kaiwa_speech_requests_total",
        &[("operation", "transcribe"), ("outcome", "failed")],
    ),
    ("kaiwa_ai_agent_tokens_total", &[]),
    ("kaiwa_ai_agent_tool_calls_total", &[("outcome", "succeeded")]),
    ("kaiwa_ai_agent_tool_calls_total", &[("outcome", "failed")]),
    ("kaiwa_ai_agent_tool_calls_total", &[("outcome", "unknown")]),
    ("kaiwa_egress_refused_total", &[]),
    ("kaiwa_oauth_token_fetches_total", &[("outcome", "ok")]),
    ("kaiwa_oauth_token_fetches_total", &[("outcome", "failed")]),
    ("kaiwa_oauth_grants_total", &[("outcome", "issued")]),
    ("kaiwa_grant_expiries_total", &[("outcome", "failed")]),
    (
        "kaiwa_mcp_tool_calls_total",
        &[("tool", "find_conversations"), ("outcome", "succeeded")],
    ),
    ("kaiwa_webhook_attempts_total", &[("outcome", "delivered")]),
    ("kaiwa_webhook_attempts_total", &[("outcome", "rejected")]),
    ("kaiwa_stream_attempts_total", &[("outcome", "delivered")]),
    ("kaiwa_stream_attempts_total", &[("outcome", "unavailable")]),
    ("kaiwa_events_undelivered_total", &[("reason", "expired")]),
    ("kaiwa_events_undelivered_total", &[("reason", "dead_lettered")]),
    ("kaiwa_channel_received_total", &[("outcome", "accepted")]),
    ("kaiwa_channel_received_total", &[("outcome", "rejected")]),
    (
        "kaiwa_messaging_events_total",
        &[("service", "http"), ("outcome", "stored")],
    ),
    ("kaiwa_media_downloads_total", &[("outcome", "stored")]),
    ("kaiwa_media_downloads_total", &[("outcome", "retried")]),
    ("kaiwa_media_downloads_total", &[("outcome", "failed")]),
    ("kaiwa_email_quarantined_total", &[("reason", "spam")]),
    ("kaiwa_email_quarantined_total", &[("reason", "unparseable")]),
    ("kaiwa_email_quarantined_total", &[("reason", "loop")]),
    ("kaiwa_email_quarantined_total", &[("reason", "unmatched_report")]),
    ("kaiwa_email_quarantined_total", &[("reason", "complaint")]),
    ("kaiwa_email_quarantined_total", &[("reason", "auto_reply")]),
    ("kaiwa_email_quarantined_total", &[("reason", "flood")]),
    ("kaiwa_email_quarantined_total", &[("reason", "too_large")]),
    ("kaiwa_email_quarantined_total", &[("reason", "blocked")]),
    ("kaiwa_email_quarantined_total", &[("reason", "rejected")]),
    ("kaiwa_channel_sent_total", &[("outcome", "accepted")]),
    ("kaiwa_channel_sent_total", &[("outcome", "rejected")]),
    ("kaiwa_channel_sent_total", &[("outcome", "retried")]),
    ("kaiwa_channel_sent_total", &[("outcome", "unknown")]),
    ("kaiwa_email_bounces_total", &[]),
    ("kaiwa_mailbox_token_refreshes_total", &[("outcome", "refreshed")]),
    ("kaiwa_mailbox_token_refreshes_total", &[("outcome", "revoked")]),
    ("kaiwa_mailbox_token_refreshes_total", &[("outcome", "failed")]),
    ("kaiwa_files_scanned_total", &[("outcome", "infected")]),
    ("kaiwa_files_scanned_total", &[("outcome", "unavailable")]),
    (
        "kaiwa_file_store_requests_total",
        &[("op", "put"), ("outcome", "failed")],
    ),
    (
        "kaiwa_file_store_requests_total",
        &[("op", "get"), ("outcome", "failed")],
    ),
    ("kaiwa_requests_failed_total", &[("reason", "no_leader")]),
    ("kaiwa_requests_failed_total", &[("reason", "outcome_unknown")]),
    ("kaiwa_connections_closed_total", &[("reason", "idle")]),
    ("kaiwa_raft_leadership_transfers_total", &[("reason", "requested")]),
    ("kaiwa_actor_mailbox_rejected_total", &[("actor_type", "supervisor")]),
    ("kaiwa_messages_redelivered_total", &[]),
    ("kaiwa_queue_position_lookups_total", &[("outcome", "ok")]),
    ("kaiwa_queue_position_lookups_total", &[("outcome", "failed")]),
    ("kaiwa_access_rechecks_total", &[]),
    ("kaiwa_read_barriers_total", &[]),
    ("kaiwa_subscription_resyncs_total", &[]),
    ("kaiwa_slow_consumer_disconnects_total", &[("kind", "client")]),
    (
        "kaiwa_sign_in_attempts_total",
        &[("method", "password"), ("outcome", "failure")],
    ),
    (
        "kaiwa_account_emails_total",
        &[("kind", "invitation"), ("outcome", "failed")],
    ),
    (
        "kaiwa_account_emails_total",
        &[("kind", "password_reset"), ("outcome", "failed")],
    ),
    ("kaiwa_sessions_started_total", &[("method", "password")]),
    ("kaiwa_auth_failures_total", &[("reason", "expired")]),
    ("kaiwa_auth_failures_total", &[("reason", "bad_signature")]),
    ("kaiwa_idempotent_requests_total", &[("outcome", "replayed")]),
    ("kaiwa_idempotent_requests_total", &[("outcome", "reused")]),
    ("kaiwa_idempotent_requests_total", &[("outcome", "in_use")]),
    ("kaiwa_idempotent_requests_total", &[("outcome", "unavailable")]),
    ("kaiwa_idempotent_requests_total", &[("outcome", "not_stored")]),
    ("kaiwa_rate_limited_total", &[("limit", "frames")]),
    ("kaiwa_rate_limited_total", &[("limit", "requests")]),
    ("kaiwa_rate_limited_total", &[("limit", "connections")]),
    ("kaiwa_rate_limited_total", &[("limit", "connections_per_address")]),
    ("kaiwa_rate_limited_total", &[("limit", "descriptors")]),
    (
        "kaiwa_connections_dropped_total",
        &[("listener", "api"), ("reason", "header_timeout")],
    ),
    (
        "kaiwa_connections_dropped_total",
        &[("listener", "api"), ("reason", "write_timeout")],
    ),
    (
        "kaiwa_connections_dropped_total",
        &[("listener", "api"), ("reason", "evicted")],
    ),
    ("kaiwa_frames_rejected_total", &[("reason", "too_large")]),
    (
        "kaiwa_budget_refusals_total",
        &[("budget", "tokens_per_hour"), ("scope", "tenant")],
    ),
    ("kaiwa_blocked_total", &[("by", "network")]),
    ("kaiwa_quota_rejections_total", &[]),
    ("kaiwa_commands_throttled_total", &[("outcome", "delayed")]),
    ("kaiwa_commands_throttled_total", &[("outcome", "rejected")]),
    ("kaiwa_tenants_deleted_total", &[]),
    ("kaiwa_commands_undecryptable_total", &[]),
    ("kaiwa_conversations_restored_total", &[]),
    ("kaiwa_conversation_restores_skipped_total", &[]),
    ("kaiwa_repeat_contacts_total", &[]),
    ("kaiwa_entry_revisions_total", &[("action", "edit")]),
    ("kaiwa_entry_revisions_total", &[("action", "delete")]),
    ("kaiwa_inbox_queries_total", &[("source", "memory")]),
    ("kaiwa_inbox_queries_total", &[("source", "index")]),
    ("kaiwa_inbox_notifications_total", &[]),
    ("kaiwa_inbox_scans_total", &[("built", "table")]),
    ("kaiwa_inbox_scans_total", &[("built", "selection")]),
    ("kaiwa_watch_loads_total", &[("topic", "views")]),
    ("kaiwa_watch_bytes_total", &[("topic", "views")]),
    ("kaiwa_watch_retries_total", &[("code", "no_leader")]),
    ("kaiwa_signal_bytes_total", &[("outcome", "delivered")]),
    ("kaiwa_signal_bytes_total", &[("outcome", "dropped")]),
    ("kaiwa_scheduled_replies_total", &[("status", "failed")]),
    (
        "kaiwa_staff_notifications_total",
        &[("channel", "push"), ("outcome", "failed")],
    ),
    (
        "kaiwa_staff_notifications_total",
        &[("channel", "email"), ("outcome", "failed")],
    ),
    ("kaiwa_visit_reports_total", &[("outcome", "limited")]),
    ("kaiwa_canned_files_total", &[("outcome", "deleted")]),
    ("kaiwa_bulk_updates_total", &[("outcome", "ok")]),
    ("kaiwa_bulk_updates_total", &[("outcome", "failed")]),
    ("kaiwa_import_lines_total", &[("status", "imported")]),
    ("kaiwa_import_messages_total", &[]),
    ("kaiwa_archive_repairs_total", &[]),
    ("kaiwa_archive_rows_removed_total", &[]),
    ("kaiwa_archive_reports_sealed_total", &[]),
    ("kaiwa_archive_objects_deleted_total", &[]),
    ("kaiwa_archive_segment_changes_total", &[("change", "sealed")]),
    ("kaiwa_archive_errors_total", &[("step", "seal")]),
    (
        "kaiwa_archive_store_requests_total",
        &[("op", "put"), ("outcome", "unavailable")],
    ),
    ("kaiwa_index_errors_total", &[("op", "write")]),
    ("kaiwa_search_indexes_discarded_total", &[]),
    ("kaiwa_unseal_failures_total", &[("reason", "key_unavailable")]),
    ("kaiwa_unseal_failures_total", &[("reason", "corrupt")]),
    ("kaiwa_config_reloads_total", &[("result", "ok")]),
    ("kaiwa_config_reloads_total", &[("result", "rejected")]),
    ("kaiwa_storage_corruptions_total", &[("file", "log")]),
    ("kaiwa_storage_corruptions_total", &[("file", "kv")]),
    ("kaiwa_storage_corruptions_total", &[("file", "snapshot")]),
    ("kaiwa_storage_repairs_total", &[("part", "log")]),
    ("kaiwa_storage_repairs_total", &[("part", "snapshot")]),
    ("kaiwa_storage_repairs_total", &[("part", "rows")]),
    ("kaiwa_storage_repairs_total", &[("part", "identity")]),
    ("kaiwa_storage_repairs_total", &[("part", "index")]),
    ("kaiwa_storage_repairs_total", &[("part", "copy")]),
    ("kaiwa_storage_scrubs_total", &[("result", "intact")]),
    ("kaiwa_storage_scrubs_total", &[("result", "damaged")]),
    ("kaiwa_index_copies_total", &[]),
    ("kaiwa_index_copied_bytes_total", &[]),
    (
        "kaiwa_storage_errors_total",
        &[("op", "log_flush"), ("kind", "other error")],
    ),
    ("kaiwa_link_rejected_total", &[("reason", "connections")]),
];

/// Returns the Markdown source of `docs/reference/metrics.md`.
#[cfg(test)]
pub(super) fn document() -> String {
    let mut text = String::from(
        "# Metrics\n\n\
         Each node exports these Prometheus metrics at `/metrics` on its admin listener. Counters marked *at startup*\n\
         are initialized to zero, so that alerts on them work from the first scrape.\n\n\
         This page is generated from `node/core/runtime/src/metrics/table.rs`.\n\n\
         | Metric | Type | Initialized | Description |\n|---|---|---|---|\n",
    );
    for metric in METRICS {
        let kind = match metric.kind {
            Kind::Counter => "counter",
            Kind::Gauge | Kind::ExpiringGauge => "gauge",
            Kind::Histogram(_) => "histogram",
        };
        let from_the_start = INITIAL_COUNTERS.iter().any(|(name, _)| *name == metric.name);
        let there = if from_the_start { "at startup" } else { "" };
        let help = metric.help.replace('|', "\\|");
        text += &format!("| `{}` | {kind} | {there} | {help} |\n", metric.name);
    }
    text
}
