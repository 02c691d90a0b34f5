//! Prometheus metrics, with one recording function per metric. [`table`] lists their names and help texts.
//!
//! Names start with `kaiwa_`, use base units, and end with `_total` for counters. Labels have bounded cardinality: they
//! hold tenants, queues and fixed strings, but never the ID of a conversation, agent or customer. The `cluster` crate
//! records the `raft`, `storage` and `link` metrics itself, but the table describes them too.

pub mod analytics;
pub mod archive;
pub mod automation;
pub mod counted;
mod expiring;
pub mod inbox;
pub mod log_archive;
pub mod process;
pub mod retention;
pub mod retrieval;
pub mod signals;
pub mod sockets;
pub mod table;
#[cfg(test)]
mod tests;
pub mod voice;
pub mod workforce;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use metrics::{Counter, Histogram, Label, Unit, counter, gauge, histogram};
use metrics_exporter_prometheus::{BuildError, Matcher, PrometheusBuilder, PrometheusHandle};
use policy::time_zones::current;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::counted::{AtomicCounterVec, AtomicHistogram};
use self::expiring::{ExpiringGauges, Recorders, SERIES_TTL};
use self::table::{Kind, METRICS};
use crate::error::EngineError;

/// The interval at which histogram samples are aggregated. The recorder buffers every sample until then.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

static HANDLE: OnceLock<(PrometheusHandle, ExpiringGauges)> = OnceLock::new();

static MESSAGES: AtomicCounterVec<2, 4> = AtomicCounterVec::new(
    "kaiwa_messages_total",
    ["direction", "role"],
    (["in", "out"], ["customer", "agent", "supervisor", "admin"]),
);
static MESSAGE_DELIVERY: AtomicHistogram = AtomicHistogram::new("kaiwa_message_delivery_seconds");

/// Installs the global metrics recorder and starts its maintenance thread. Later calls have no effect.
///
/// # Errors
/// Fails if the histogram buckets in [`table`] are invalid or the thread cannot be spawned.
pub fn install() -> io::Result<()> {
    if HANDLE.get().is_some() {
        return Ok(());
    }
    let recorder = recorder().map_err(io::Error::other)?;
    let (handle, expiring) = (recorder.others.handle(), recorder.expiring.clone());
    // Tests that share a process may already have installed a recorder, which is left in place.
    if metrics::set_global_recorder(recorder).is_ok() {
        upkeep_loop(handle.clone())?;
        let _ = HANDLE.set((handle, expiring));
    }
    describe();
    begin();
    Ok(())
}

/// Initializes the gauges and counters that must be exported as zero from startup.
fn begin() {
    draining(false);
    outbound_pending_bytes(0);
    for (name, labels) in table::INITIAL_COUNTERS {
        let labels: Vec<Label> = labels.iter().map(Label::from).collect();
        counter!(*name, labels).increment(0);
    }
}

/// Spawns a thread that periodically aggregates buffered histogram samples. It is an OS thread so that metrics work
/// without a Tokio runtime.
fn upkeep_loop(handle: PrometheusHandle) -> io::Result<()> {
    let fold = move || {
        build_info();
        loop {
            thread::sleep(UPKEEP_INTERVAL);
            handle.run_upkeep();
        }
    };
    thread::Builder::new()
        .name("metrics-upkeep".to_owned())
        .spawn(fold)
        .map(drop)
}

/// Renders all metrics in the Prometheus text format.
pub fn render() -> String {
    time_zones();
    let mut text = String::new();
    if let Some((handle, expiring)) = HANDLE.get() {
        text = handle.render();
        expiring.render_into(&mut text, SERIES_TTL);
    }
    render_custom_into(&mut text);
    text
}

/// Appends the per-message and process metrics to `text`. They are tracked separately from the global `metrics`
/// recorder.
fn render_custom_into(text: &mut String) {
    MESSAGES.render_into(text);
    MESSAGE_DELIVERY.render_into(text);
    process::render_into(text);
}

/// The HTTP content type of the output of [`render`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

fn recorder() -> Result<Recorders, BuildError> {
    let mut builder = PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), table::DURATION_BUCKETS_S)?
        .set_buckets_for_metric(Matcher::Suffix("_entries".to_owned()), table::BATCH_BUCKETS)?;
    for metric in METRICS {
        if let Kind::Histogram(Some(buckets)) = metric.kind {
            builder = builder.set_buckets_for_metric(Matcher::Full(metric.name.to_owned()), buckets)?;
        }
    }
    Ok(Recorders {
        others: builder.build_recorder(),
        expiring: ExpiringGauges::default(),
    })
}

fn describe() {
    for metric in METRICS {
        let unit = if metric.name.contains("_seconds") {
            Unit::Seconds
        } else if metric.name.contains("_bytes") {
            Unit::Bytes
        } else {
            Unit::Count
        };
        match metric.kind {
            Kind::Counter => metrics::describe_counter!(metric.name, unit, metric.help),
            Kind::Gauge | Kind::ExpiringGauge => metrics::describe_gauge!(metric.name, unit, metric.help),
            Kind::Histogram(_) => metrics::describe_histogram!(metric.name, unit, metric.help),
        }
    }
}

// ---- queue

/// Removes the gauges of a queue, or all of a tenant's gauges if `queue` is `None`. Call it when the queue or tenant is
/// deleted, or when another node takes over reporting.
pub fn gone(tenant: &str, queue: Option<&str>) {
    if let Some((_, expiring)) = HANDLE.get() {
        let tenant = ("tenant", tenant);
        match queue {
            Some(queue) => expiring.end(&[tenant, ("queue", queue)]),
            None => expiring.end(&[tenant]),
        }
    }
}

/// Sets the number of conversations with the given priority that are waiting in a queue.
pub fn queue_depth(tenant: &str, queue: &str, priority: u8, waiting: u64) {
    gauge!("kaiwa_queue_depth", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "priority" => priority.to_string())
        .set(waiting as f64);
}

/// Sets the number of a queue's waiting and offered conversations whose `mode` is `live` or `asynchronous`.
pub fn queue_unassigned(tenant: &str, queue: &str, mode: &'static str, count: u64) {
    gauge!("kaiwa_queue_unassigned", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "mode" => mode)
        .set(count as f64);
}

/// Sets the age of the oldest unassigned asynchronous conversation in a queue.
pub fn queue_backlog_age_seconds(tenant: &str, queue: &str, age: Duration) {
    gauge!("kaiwa_queue_backlog_age_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .set(age.as_secs_f64());
}

/// Sets the wait time of the oldest conversation in a queue.
pub fn queue_oldest_wait_seconds(tenant: &str, queue: &str, wait: Duration) {
    gauge!("kaiwa_queue_oldest_wait_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .set(wait.as_secs_f64());
}

/// Sets the gauge of spare capacity among the agents who can currently take conversations from a queue. Capacity is
/// measured in slots, which assigned conversations occupy.
pub fn queue_eligible_free_slots(tenant: &str, queue: &str, slots: u64) {
    gauge!("kaiwa_queue_eligible_free_slots", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .set(slots as f64);
}

/// Sets the gauge that counts a queue's agents with the given status, such as available or away.
pub fn queue_agents(tenant: &str, queue: &str, state: &'static str, agents: u64) {
    gauge!("kaiwa_queue_agents", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "state" => state)
        .set(agents as f64);
}

/// Sets the gauge of `free` or `used` capacity among a queue's agents. Capacity is measured in slots, which assigned
/// conversations occupy.
pub fn queue_slots(tenant: &str, queue: &str, state: &'static str, slots: u64) {
    gauge!("kaiwa_queue_slots", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "state" => state)
        .set(slots as f64);
}

/// Sets the gauge that shows how long a queue's next conversation of the given priority has been waiting.
pub fn queue_longest_wait_seconds(tenant: &str, queue: &str, priority: u8, wait: Duration) {
    gauge!("kaiwa_queue_longest_wait_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "priority" => priority.to_string())
        .set(wait.as_secs_f64());
}

/// Sets a queue's service level, from 0 to 1, as computed by `formula`. NaN means no data and omits the series.
pub fn service_level_ratio(tenant: &str, queue: &str, formula: &'static str, ratio: f64) {
    gauge!("kaiwa_service_level_ratio", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "formula" => formula)
        .set(ratio);
}

/// Sets a queue's average speed of answer (ASA). NaN means no data and omits the series.
pub fn answer_speed_seconds(tenant: &str, queue: &str, seconds: f64) {
    gauge!("kaiwa_average_speed_of_answer_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .set(seconds);
}

/// Sets the fraction of a queue's conversations that customers abandoned. NaN means no data and omits the series.
pub fn abandonment_ratio(tenant: &str, queue: &str, ratio: f64) {
    gauge!("kaiwa_abandonment_ratio", "tenant" => tenant.to_owned(), "queue" => queue.to_owned()).set(ratio);
}

/// Sets the gauge that shows how accurate a queue's wait estimates are. `ratio` is the fraction of answered
/// conversations whose wait was within the estimate for `percentile` (`50` or `90`). NaN means no data and omits the
/// series.
pub fn estimate_coverage_ratio(tenant: &str, queue: &str, percentile: &'static str, ratio: f64) {
    gauge!("kaiwa_estimate_coverage_ratio", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "percentile" => percentile)
        .set(ratio);
}

/// Sets the gauge that shows a queue's recent benefit from batch assignment. `gain` is the improvement in total match
/// score over assigning conversations to agents one at a time.
pub fn batch_gain(tenant: &str, queue: &str, gain: u64) {
    gauge!("kaiwa_batch_gain", "tenant" => tenant.to_owned(), "queue" => queue.to_owned()).set(gain as f64);
}

/// Sets the occupancy of a queue's agents, from 0 to 1. NaN means no data and omits the series.
pub fn occupancy_ratio(tenant: &str, queue: &str, ratio: f64) {
    gauge!("kaiwa_occupancy_ratio", "tenant" => tenant.to_owned(), "queue" => queue.to_owned()).set(ratio);
}

/// Sets Jain's fairness index of occupancy across a queue's agents. NaN means no data and omits the series.
pub fn occupancy_jain_ratio(tenant: &str, queue: &str, ratio: f64) {
    gauge!("kaiwa_occupancy_jain_ratio", "tenant" => tenant.to_owned(), "queue" => queue.to_owned()).set(ratio);
}

/// Sets the occupancy of all of a tenant's agents, from 0 to 1. NaN means no data and omits the series.
pub fn tenant_occupancy_ratio(tenant: &str, ratio: f64) {
    gauge!("kaiwa_tenant_occupancy_ratio", "tenant" => tenant.to_owned()).set(ratio);
}

/// Sets Jain's fairness index of occupancy across a tenant's agents. NaN means no data and omits the series.
pub fn tenant_occupancy_jain_ratio(tenant: &str, ratio: f64) {
    gauge!("kaiwa_tenant_occupancy_jain_ratio", "tenant" => tenant.to_owned()).set(ratio);
}

/// The counters of the commands that a replica has applied, by tenant name. Looking one up in the recorder takes five
/// allocations.
#[derive(Default)]
pub struct TenantCommands(BTreeMap<String, Counter>);

impl TenantCommands {
    /// Counts a tenant's commands.
    pub fn add(&mut self, tenant: &str, commands: u64) {
        if !self.0.contains_key(tenant) {
            let counter = counter!("kaiwa_tenant_commands_total", "tenant" => tenant.to_owned());
            self.0.insert(tenant.to_owned(), counter);
        }
        self.0[tenant].increment(commands);
    }
}

/// Counts a read barrier that a query asked for. Concurrent barriers share their messages, but each is counted.
pub fn read_barrier() {
    counter!("kaiwa_read_barriers_total").increment(1);
}

/// Counts followed conversations and agents whose sockets read them again, because updates may have been lost.
pub fn subscriptions_resynced(count: usize) {
    counter!("kaiwa_subscription_resyncs_total").increment(count as u64);
}

/// Counts a valid request that failed because of a server-side condition, such as a missing leader or a full disk.
/// An exceeded quota has its own counter. Other errors are ignored.
pub fn request_failed(error: &EngineError) {
    request_failed_with_code(error.code());
}

/// Like [`request_failed`], for an error of which only the code is known.
pub(crate) fn request_failed_with_code(code: &'static str) {
    match code {
        "no_leader"
        | "outcome_unknown"
        | "overloaded"
        | "disk_full"
        | "archive_unavailable"
        | "archive_corrupt"
        | "search_unavailable"
        | "internal" => {
            counter!("kaiwa_requests_failed_total", "reason" => code).increment(1);
        }
        "quota_exceeded" => counter!("kaiwa_quota_rejections_total").increment(1),
        _ => {}
    }
}

/// Counts a deleted tenant.
pub fn tenant_deleted() {
    counter!("kaiwa_tenants_deleted_total").increment(1);
}

/// Counts a bot's completed turn in a conversation, by outcome: `answered`, `handoff`, `closed` or `failed`.
pub fn bot_turn(outcome: &'static str) {
    counter!("kaiwa_bot_turns_total", "outcome" => outcome).increment(1);
}

/// Counts a request to an LLM provider, by outcome: `answered`, `failed` or `over_budget`.
pub fn model_call(outcome: &'static str) {
    counter!("kaiwa_llm_requests_total", "outcome" => outcome).increment(1);
}

/// Counts a request to a speech provider, by operation (`synthesize` or `transcribe`) and outcome (`ok` or `failed`).
pub fn speech_request(operation: &'static str, outcome: &'static str, elapsed: std::time::Duration) {
    counter!("kaiwa_speech_requests_total", "operation" => operation, "outcome" => outcome).increment(1);
    histogram!("kaiwa_speech_request_seconds", "operation" => operation).record(elapsed);
}

/// Counts the input and output tokens of an AI agent's request to its model.
pub fn ai_tokens(tokens: u64) {
    counter!("kaiwa_ai_agent_tokens_total").increment(tokens);
}

/// Counts a call of an AI agent's tool, by outcome: `succeeded`, `rejected`, `failed` or `unknown`.
pub fn ai_tool_call(outcome: &'static str) {
    counter!("kaiwa_ai_agent_tool_calls_total", "outcome" => outcome).increment(1);
}

/// Counts a destination that was refused because it is not public.
pub fn egress_refused() {
    counter!("kaiwa_egress_refused_total").increment(1);
}

/// Counts a request to an external system's token endpoint: `ok` or `failed`.
pub fn oauth_token_fetch(outcome: &'static str) {
    counter!("kaiwa_oauth_token_fetches_total", "outcome" => outcome).increment(1);
}

/// Counts a request to this node's token endpoint: `issued`, or an OAuth error code.
pub fn oauth_grant(outcome: &'static str) {
    counter!("kaiwa_oauth_grants_total", "outcome" => outcome).increment(1);
}

/// Counts an attempt to end an expired grant: `ended` or `failed`.
pub fn grant_expiry(outcome: &'static str) {
    counter!("kaiwa_grant_expiries_total", "outcome" => outcome).increment(1);
}

/// Counts a tool call on the MCP endpoint, by the status of its REST request.
pub fn mcp_tool_call(tool: &'static str, status: StatusCode) {
    let outcome = match status.as_u16() {
        ..400 => "succeeded",
        400..500 => "rejected",
        _ => "failed",
    };
    counter!("kaiwa_mcp_tool_calls_total", "tool" => tool, "outcome" => outcome).increment(1);
}

/// Counts a webhook delivery attempt: `delivered`, `rejected`, `unavailable` or `gone`.
pub fn webhook_attempt(outcome: &'static str) {
    counter!("kaiwa_webhook_attempts_total", "outcome" => outcome).increment(1);
}

/// Sets the age of the oldest undelivered event across a tenant's webhooks.
pub fn webhook_lag_seconds(tenant: &str, behind: Duration) {
    gauge!("kaiwa_webhook_lag_seconds", "tenant" => tenant.to_owned()).set(behind.as_secs_f64());
}

/// Counts an attempt to publish to a stream: `delivered`, `rejected` or `unavailable`.
pub fn stream_attempt(outcome: &'static str) {
    counter!("kaiwa_stream_attempts_total", "outcome" => outcome).increment(1);
}

/// Sets the age of the oldest unpublished event across a tenant's streams.
pub fn stream_lag_seconds(tenant: &str, lag: Duration) {
    gauge!("kaiwa_stream_lag_seconds", "tenant" => tenant.to_owned()).set(lag.as_secs_f64());
}

/// Counts events that a webhook, stream or channel account gave up on: `expired` or `dead_lettered`.
pub fn events_undelivered(reason: &'static str, count: u64) {
    counter!("kaiwa_events_undelivered_total", "reason" => reason).increment(count);
}

/// Counts a message received from an external channel, such as email or SMS. It is labeled `accepted` if `taken` is
/// true, and `rejected` otherwise.
pub fn channel_received(taken: bool) {
    let outcome = if taken { "accepted" } else { "rejected" };
    counter!("kaiwa_channel_received_total", "outcome" => outcome).increment(1);
}

/// Counts an event from a messaging service. `service` is the name of the account's driver.
pub fn messaging_event(service: &str, outcome: &'static str) {
    counter!("kaiwa_messaging_events_total", "service" => service.to_owned(), "outcome" => outcome).increment(1);
}

/// Counts an attempt to download a file from a messaging service: `stored`, `retried` or `failed`.
pub fn media_download(outcome: &'static str) {
    counter!("kaiwa_media_downloads_total", "outcome" => outcome).increment(1);
}

/// Counts an inbound email that was put in quarantine.
pub fn email_quarantined(reason: &'static str) {
    counter!("kaiwa_email_quarantined_total", "reason" => reason).increment(1);
}

/// Counts an attempt to send a message through a channel: `accepted`, `rejected`, `retried` or `unknown`.
pub fn channel_sent(outcome: &'static str) {
    counter!("kaiwa_channel_sent_total", "outcome" => outcome).increment(1);
}

/// Counts a bounce that was matched to an outbound email.
pub fn email_bounced() {
    counter!("kaiwa_email_bounces_total").increment(1);
}

/// Sets whether a mailbox fails in one direction: `receiving` or `sending`.
pub fn mailbox_failing(tenant: &str, mailbox: &str, direction: &'static str, is_failing: bool) {
    let (tenant, mailbox) = (tenant.to_owned(), mailbox.to_owned());
    gauge!("kaiwa_mailbox_failing", "tenant" => tenant, "mailbox" => mailbox, "direction" => direction)
        .set(f64::from(is_failing));
}

/// Sets whether a channel account other than a mailbox has a problem that keeps it from working.
pub fn channel_failing(tenant: &str, account: &str, is_failing: bool) {
    let (tenant, account) = (tenant.to_owned(), account.to_owned());
    gauge!("kaiwa_channel_failing", "tenant" => tenant, "account" => account).set(f64::from(is_failing));
}

/// Counts an attempt to refresh a mailbox's OAuth access token: `refreshed`, `revoked` or `failed`.
pub fn mailbox_token_refresh(outcome: &'static str) {
    counter!("kaiwa_mailbox_token_refreshes_total", "outcome" => outcome).increment(1);
}

/// Counts a command in the Raft log that a replica rejected because it could not decrypt it.
pub fn command_undecryptable() {
    counter!("kaiwa_commands_undecryptable_total").increment(1);
}

/// Counts a closed conversation that this node brought back into memory for a command.
pub fn conversation_restored() {
    counter!("kaiwa_conversations_restored_total").increment(1);
}

/// Counts a line of an import request by its result.
pub fn import_line(status: &'static str) {
    counter!("kaiwa_import_lines_total", "status" => status).increment(1);
}

/// Counts the messages and notes of an imported conversation.
pub fn messages_imported(messages: u64) {
    counter!("kaiwa_import_messages_total").increment(messages);
}

/// Counts conversations that a sampling rule selected for a quality review.
pub fn quality_samples(outcome: &'static str, count: usize) {
    counter!("kaiwa_quality_samples_total", "outcome" => outcome).increment(count as u64);
}

/// Counts the notifications of staff on a `channel`: `app`, `push` or `email`.
pub fn staff_notifications(channel: &'static str, outcome: &'static str, count: usize) {
    counter!("kaiwa_staff_notifications_total", "channel" => channel, "outcome" => outcome).increment(count as u64);
}

/// Counts a change to a quality review.
pub fn quality_review_changed(status: &'static str) {
    counter!("kaiwa_quality_review_changes_total", "status" => status).increment(1);
}

/// Counts repeat contacts that this node added to the reports.
pub fn repeat_contacts(count: usize) {
    counter!("kaiwa_repeat_contacts_total").increment(count as u64);
}

/// Counts a customer's command that went on without a conversation, because the archive could not be read.
pub fn conversation_restore_skipped() {
    counter!("kaiwa_conversation_restores_skipped_total").increment(1);
}

/// Counts a virus scan: `clean`, `infected` or `unavailable`.
pub fn file_scanned(outcome: &'static str) {
    counter!("kaiwa_files_scanned_total", "outcome" => outcome).increment(1);
}

/// Counts a request to the object store, by operation (`put`, `get` or `delete`) and success.
pub fn file_store_call(op: &'static str, went_well: bool) {
    let outcome = if went_well { "ok" } else { "failed" };
    counter!("kaiwa_file_store_requests_total", "op" => op, "outcome" => outcome).increment(1);
}

/// Counts an operation on the archive's directory or bucket.
pub fn archive_store_request(op: &'static str, outcome: &'static str) {
    counter!("kaiwa_archive_store_requests_total", "op" => op, "outcome" => outcome).increment(1);
}

/// Counts a conversation that entered a queue.
pub fn conversation_offered(tenant: &str, queue: &str) {
    counter!("kaiwa_conversations_offered_total", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .increment(1);
}

/// Counts an SLA target that was met or breached.
pub fn sla_result(tenant: &str, policy: &str, metric: &'static str, is_met: bool) {
    // Both series are created together, so that `increase()` can see the first breach.
    for (result, count) in [("met", is_met), ("breached", !is_met)] {
        counter!("kaiwa_sla_results_total", "tenant" => tenant.to_owned(), "policy" => policy.to_owned(), "metric" => metric, "result" => result)
            .increment(count.into());
    }
}

/// Counts a closed conversation, by queue and outcome.
pub fn conversation_closed(tenant: &str, queue: &str, outcome: &'static str) {
    counter!("kaiwa_conversations_closed_total", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "outcome" => outcome)
        .increment(1);
}

/// Records how long a conversation waited in a queue, by outcome: `answered` or `abandoned`.
pub fn waited(tenant: &str, queue: &str, outcome: &'static str, wait: Duration) {
    histogram!("kaiwa_wait_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "outcome" => outcome)
        .record(wait.as_secs_f64());
}

/// Records a conversation's handle time, from assignment to the end of wrap-up.
pub fn handled(tenant: &str, queue: &str, time: Duration) {
    histogram!("kaiwa_handle_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .record(time.as_secs_f64());
}

/// Records how long a customer waited for the first reply from a human agent.
pub fn first_response(tenant: &str, queue: &str, time: Duration) {
    histogram!("kaiwa_first_response_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .record(time.as_secs_f64());
}

/// Counts a conversation that was answered within its queue's service-level threshold.
pub fn answered_in_threshold(tenant: &str, queue: &str) {
    counter!("kaiwa_answered_in_threshold_total", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .increment(1);
}

// ---- routing

/// Records the average time per routing decision in one round of assignments, labeled by the assignment policy.
pub fn assign_duration(policy: &'static str, took: Duration) {
    histogram!("kaiwa_assign_duration_seconds", "policy" => policy).record(took.as_secs_f64());
}

/// Counts a routing decision, by result: `applied`, `rejected` or `unknown`.
pub fn assign_decision(policy: &'static str, result: &'static str) {
    counter!("kaiwa_assign_decisions_total", "policy" => policy, "result" => result).increment(1);
}

/// Counts an offer that expired before the agent responded.
pub fn offer_timeout() {
    counter!("kaiwa_offer_timeouts_total").increment(1);
}

/// Counts a conversation that was unassigned and requeued, by reason, such as `no_reply`, `lease_lost` or `transfer`.
pub fn reassignment(reason: &'static str) {
    counter!("kaiwa_reassignments_total", "reason" => reason).increment(1);
}

/// Counts a failed consistency check of the routing state. `letter` identifies the check and becomes the `invariant`
/// label. Any failure is a bug.
pub fn invariant_violation(letter: char) {
    counter!("kaiwa_invariant_violations_total", "invariant" => letter.to_string()).increment(1);
}

/// Counts errors in evaluating a tenant's classification rules.
pub fn rule_failures(tenant: &str, failures: u64) {
    counter!("kaiwa_rule_failures_total", "tenant" => tenant.to_owned()).increment(failures);
}

// ---- actors

/// Sets the number of running actors of a type.
pub fn actors(actor_type: &'static str, alive: u64) {
    gauge!("kaiwa_actors", "actor_type" => actor_type).set(alive as f64);
}

/// Sets the total number of messages queued in the mailboxes of all actors of a type.
pub fn actor_mailbox_depth(actor_type: &'static str, messages: u64) {
    gauge!("kaiwa_actor_mailbox_depth", "actor_type" => actor_type).set(messages as f64);
}

/// Records how long a message was queued in an actor's mailbox.
pub fn actor_mailbox_wait(actor_type: &'static str, wait: Duration) {
    record_for_actor("kaiwa_actor_mailbox_wait_seconds", actor_type, wait);
}

/// Records how long an actor took to handle a message.
pub fn actor_message_duration(actor_type: &'static str, took: Duration) {
    record_for_actor("kaiwa_actor_message_duration_seconds", actor_type, took);
}

/// Records a duration with a handle that the thread keeps, because every actor message has two of them.
fn record_for_actor(name: &'static str, actor_type: &'static str, duration: Duration) {
    thread_local! {
        static HANDLES: RefCell<BTreeMap<[&'static str; 2], Histogram>> = const { RefCell::new(BTreeMap::new()) };
    }
    HANDLES.with_borrow_mut(|handles| {
        let resolve = || histogram!(name, "actor_type" => actor_type);
        handles
            .entry([name, actor_type])
            .or_insert_with(resolve)
            .record(duration);
    });
}

/// Counts a restart of an actor, by actor type and reason.
pub fn actor_restart(actor_type: &'static str, reason: &'static str) {
    counter!("kaiwa_actor_restarts_total", "actor_type" => actor_type, "reason" => reason).increment(1);
}

/// Counts a message that was rejected because an actor's mailbox was full.
pub fn actor_mailbox_rejected(actor_type: &'static str) {
    counter!("kaiwa_actor_mailbox_rejected_total", "actor_type" => actor_type).increment(1);
}

/// Initializes the metrics for one kind of background task, such as `bot`, to zero. Dashboards then show 0 instead of
/// no data, and alerts can detect the first panic.
pub fn register_effects(kind: &'static str) {
    effects_pending(kind, 0.0);
    counter!("kaiwa_effect_panics_total", "kind" => kind).increment(0);
}

/// Adds `change` to the number of side effects, such as bot turns or channel deliveries, that are queued or running.
pub fn effects_pending(kind: &'static str, change: f64) {
    gauge!("kaiwa_effects_pending", "kind" => kind).increment(change);
}

/// Counts a panic during an attempt to run a side effect, such as a bot turn or a channel delivery.
pub fn effect_panicked(kind: &'static str) {
    counter!("kaiwa_effect_panics_total", "kind" => kind).increment(1);
}

/// Counts an erasure of a `contact`, a `conversation` or an `expired_copy`. It is incomplete if it kept data that staff
/// may have to remove.
pub fn erasure(target: &'static str, is_complete: bool) {
    let outcome = if is_complete { "complete" } else { "incomplete" };
    counter!("kaiwa_erasures_total", "target" => target, "outcome" => outcome).increment(1);
}

/// Counts a conversation from before log version 2 that was `indexed` by its addresses, or was `unreadable`.
pub fn address_index_backfilled(outcome: &'static str) {
    counter!("kaiwa_address_index_backfilled_total", "outcome" => outcome).increment(1);
}

/// Counts a side effect, such as sending a survey, that failed and will not be retried.
pub fn effect_skipped(kind: &'static str) {
    counter!("kaiwa_effects_skipped_total", "kind" => kind).increment(1);
}

/// Counts restarts of a background worker. Passing 0 creates the time series in advance, so that alerts see the first
/// restart.
pub fn worker_restarts(worker: &'static str, restarts: u64) {
    counter!("kaiwa_worker_restarts_total", "worker" => worker).increment(restarts);
}

/// Adds `change` to the gauge of running background workers named `worker`.
pub fn workers_running(worker: &'static str, change: f64) {
    gauge!("kaiwa_workers_running", "worker" => worker).increment(change);
}

/// Adds `change` to the gauge of repeatedly failing background workers named `worker`.
pub fn workers_failing(worker: &'static str, change: f64) {
    gauge!("kaiwa_workers_failing", "worker" => worker).increment(change);
}

// ---- edge

/// Counts a new client connection and increments the gauge of open connections.
pub fn connection_opened(role: &'static str, transport: &'static str) {
    counter!("kaiwa_connections_opened_total").increment(1);
    gauge!("kaiwa_connections", "role" => role, "transport" => transport).increment(1.0);
}

/// Counts a closed client connection and decrements the gauge of open connections. Call it once for each
/// [`connection_opened`].
pub fn connection_closed(role: &'static str, transport: &'static str, reason: &'static str) {
    counter!("kaiwa_connections_closed_total", "reason" => reason).increment(1);
    gauge!("kaiwa_connections", "role" => role, "transport" => transport).decrement(1.0);
}

/// Counts a request of the HTTP transports. `forwarded` means that another node holds the connection.
pub fn fallback_request(kind: &'static str, forwarded: bool) {
    let forwarded = if forwarded { "true" } else { "false" };
    counter!("kaiwa_fallback_requests_total", "kind" => kind, "forwarded" => forwarded).increment(1);
}

/// Adds `more` to the gauge of open TCP connections on a listening socket. Pass a negative value when connections
/// close.
pub fn accepted_connections(listener: &'static str, more: f64) {
    gauge!("kaiwa_accepted_connections", "listener" => listener).increment(more);
}

/// Counts a TCP connection that the server dropped, by listening socket and reason, such as `header_timeout` or
/// `evicted`.
pub fn connection_dropped(listener: &'static str, reason: &'static str) {
    counter!("kaiwa_connections_dropped_total", "listener" => listener, "reason" => reason).increment(1);
}

/// Counts a WebSocket frame, by direction (`in` or `out`) and the client's role.
pub fn message(direction: &'static str, role: &'static str) {
    MESSAGES.increment(direction, role);
}

/// Records the time from committing a message to writing it to a subscriber's socket.
pub fn message_delivery(took: Duration) {
    MESSAGE_DELIVERY.record(took);
}

/// Counts transcript entries that were resent to a client after it reconnected.
pub fn messages_redelivered(count: u64) {
    counter!("kaiwa_messages_redelivered_total").increment(count);
}

/// Changes the total number of bytes buffered for client sockets by `change`.
pub fn outbound_pending_bytes(change: i64) {
    gauge!("kaiwa_outbound_pending_bytes").increment(change as f64);
}

/// Counts a client that was disconnected because it read too slowly.
pub fn slow_consumer_disconnect(kind: &'static str) {
    counter!("kaiwa_slow_consumer_disconnects_total", "kind" => kind).increment(1);
}

/// Counts a rejected token or API key, by reason, such as `expired` or `bad_signature`.
pub fn auth_failure(reason: &'static str) {
    counter!("kaiwa_auth_failures_total", "reason" => reason).increment(1);
}

/// Counts an attempt to sign in to a built-in account, by method and outcome.
pub fn sign_in_attempt(method: &'static str, outcome: &'static str) {
    counter!("kaiwa_sign_in_attempts_total", "method" => method, "outcome" => outcome).increment(1);
}

/// Counts an invitation or password reset email, by outcome: `sent`, `failed` or `not_configured`.
pub fn account_email(kind: &'static str, outcome: &'static str) {
    counter!("kaiwa_account_emails_total", "kind" => kind, "outcome" => outcome).increment(1);
}

/// Counts a sign-in, by method, such as `password` or `sso`.
pub fn session_started(method: &'static str) {
    counter!("kaiwa_sessions_started_total", "method" => method).increment(1);
}

/// Counts a completed HTTP request and records its duration. Uncommon methods share the label `other`, which bounds
/// cardinality.
pub fn http_request(method: &Method, route: &str, status: StatusCode, took: Duration) {
    let method = match *method {
        Method::GET => "GET",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::PATCH => "PATCH",
        Method::DELETE => "DELETE",
        _ => "other",
    };
    let (route, status) = (route.to_owned(), status.as_str().to_owned());
    counter!("kaiwa_http_requests_total", "method" => method, "route" => route, "status" => status).increment(1);
    histogram!("kaiwa_http_request_seconds", "method" => method).record(took.as_secs_f64());
}

/// Counts a request whose `Idempotency-Key` was already known, or whose response could not be stored.
pub fn idempotent_request(outcome: &'static str) {
    counter!("kaiwa_idempotent_requests_total", "outcome" => outcome).increment(1);
}

/// Counts a request, frame or connection that was rejected by the named limit.
pub fn rate_limited(limit: &'static str) {
    counter!("kaiwa_rate_limited_total", "limit" => limit).increment(1);
}

/// Counts a request or frame that ran on a low-priority thread because of its cost.
pub fn expensive_request() {
    counter!("kaiwa_expensive_requests_total").increment(1);
}

/// Counts a request of an anonymous visitor that was refused because the named budget is exhausted in `scope`.
pub fn budget_exhausted(budget: &'static str, scope: &'static str) {
    counter!("kaiwa_budget_refusals_total", "budget" => budget, "scope" => scope).increment(1);
}

/// Counts a request, message or call that a block list refused. `by` is the kind of value that matched.
pub fn blocked(by: &'static str) {
    counter!("kaiwa_blocked_total", "by" => by).increment(1);
}

/// Counts a WebSocket frame or HTTP request that was rejected before it reached command processing, by reason.
pub fn frame_rejected(reason: &'static str) {
    counter!("kaiwa_frames_rejected_total", "reason" => reason).increment(1);
}

// ---- node

/// Sets the `kaiwa_build_info` gauge, whose labels hold this binary's version and commit.
pub fn build_info() {
    gauge!("kaiwa_build_info", "version" => VERSION, "commit" => commit()).set(1.0);
}

/// Returns `KAIWA_COMMIT` from build time. Falls back to a checksum of the binary, so that builds remain
/// distinguishable.
fn commit() -> String {
    let sum = || -> io::Result<String> {
        // The start of the file has the linker's build ID and the addresses of the code. The rest takes long to read.
        let binary = File::open("/proc/self/exe")?;
        let (length, mut start) = (binary.metadata()?.len(), Vec::new());
        binary.take(1 << 20).read_to_end(&mut start)?;
        Ok(format!("binary-{:016x}", xxh3_64_with_seed(&start, length)))
    };
    let from_build = option_env!("KAIWA_COMMIT").map(str::to_owned);
    from_build
        .or_else(|| sum().ok())
        .unwrap_or_else(|| "unknown".to_owned())
}

/// Reports the release and source of the time zone database in use.
fn time_zones() {
    let zones = current();
    let (release, source) = (zones.release().to_owned(), zones.source());
    gauge!("kaiwa_time_zones_info", "release" => release, "source" => source).set(1.0);
}

/// The version of this kaiwa build, from its Cargo manifest.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Sets the gauge that shows whether the node is ready, as reported by `/readyz`.
pub fn ready(ready: bool) {
    gauge!("kaiwa_ready").set(f64::from(u8::from(ready)));
}

/// Increments the storage error counter to report that a storage failure terminated the node's previous run. Called at
/// startup.
pub fn storage_had_failed() {
    counter!("kaiwa_storage_errors_total", "op" => "previous_run", "kind" => "other error").increment(1);
}

/// Sets the gauge that shows whether the node is moving its work and clients to other nodes before it stops.
pub fn draining(draining: bool) {
    gauge!("kaiwa_draining").set(f64::from(u8::from(draining)));
}

/// Reports the number of directories that hold this node's data from before it rejoined.
pub fn diverged_directories(count: usize) {
    gauge!("kaiwa_site_diverged_directories").set(count as f64);
}

/// Reports whether the leader balancer is enabled, and the number of transfers in its plan.
pub fn balancer(enabled: bool, planned_transfers: usize) {
    gauge!("kaiwa_balancer_enabled").set(f64::from(u8::from(enabled)));
    gauge!("kaiwa_balancer_planned_transfers").set(planned_transfers as f64);
}

/// Sets the number of tenant moves in the balancer's plan.
pub fn balancer_planned_moves(moves: usize) {
    gauge!("kaiwa_balancer_planned_moves").set(moves as f64);
}

/// Sets the number of shards that are being created.
pub fn shards_pending(shards: u32) {
    gauge!("kaiwa_shards_pending").set(f64::from(shards));
}

/// Sets the commands per second to which a tenant is throttled.
pub fn tenant_throttle_limit(tenant: &str, limit: f64) {
    gauge!("kaiwa_tenant_throttle_limit", "tenant" => tenant.to_owned()).set(limit);
}

/// Counts a command of a throttled tenant, by outcome: `delayed` or `rejected`.
pub fn command_throttled(outcome: &'static str) {
    counter!("kaiwa_commands_throttled_total", "outcome" => outcome).increment(1);
}

/// Reports a tenant's search index: its lag in events and time, its numbers of conversations and contacts, and the
/// progress of a rebuild.
pub fn index_state(tenant: &str, lag: (u64, Duration), documents: Option<(u64, u64)>, rebuild_percent: Option<u8>) {
    gauge!("kaiwa_index_lag_events", "tenant" => tenant.to_owned()).set(lag.0 as f64);
    gauge!("kaiwa_index_lag_seconds", "tenant" => tenant.to_owned()).set(lag.1.as_secs_f64());
    let progress = f64::from(rebuild_percent.unwrap_or(100)) / 100.0;
    gauge!("kaiwa_index_rebuild_progress_ratio", "tenant" => tenant.to_owned()).set(progress);
    if let Some((conversations, contacts)) = documents {
        for (kind, count) in [("conversation", conversations), ("contact", contacts)] {
            gauge!("kaiwa_index_documents", "tenant" => tenant.to_owned(), "kind" => kind).set(count as f64);
        }
    }
}

/// Sets the size of a tenant's embedded search index on this node's disk.
pub fn index_bytes(tenant: &str, bytes: u64) {
    gauge!("kaiwa_index_bytes", "tenant" => tenant.to_owned()).set(bytes as f64);
}

/// Counts one write to the search index, with its documents and the transcript entries whose text they hold.
pub fn index_written(conversations: usize, contacts: usize, entries: usize) {
    counter!("kaiwa_index_writes_total").increment(1);
    for (kind, count) in [("conversation", conversations), ("contact", contacts)] {
        counter!("kaiwa_index_documents_written_total", "kind" => kind).increment(count as u64);
    }
    counter!("kaiwa_index_entries_written_total").increment(entries as u64);
}

/// Counts a search index that was copied from another node and installed.
pub fn index_copied() {
    counter!("kaiwa_index_copies_total").increment(1);
}

/// Counts bytes of a search index that were received from another node.
pub fn index_bytes_copied(bytes: usize) {
    counter!("kaiwa_index_copied_bytes_total").increment(bytes as u64);
}

/// Counts the feed items that the indexer or the search for repeat contacts read from `applied` events or from `rows`.
pub fn feed_items_read(source: &'static str, count: usize) {
    counter!("kaiwa_feed_items_read_total", "source" => source).increment(count as u64);
}

/// Counts a failed operation on the search index: `open`, `read`, `write`, `query`, `purge`, `scrub`, `copy` or `remove`.
pub fn index_error(op: &'static str) {
    counter!("kaiwa_index_errors_total", "op" => op).increment(1);
}

/// Records the duration of a query for `conversations` or `contacts`, including its wait for the index.
pub fn index_query(kind: &'static str, duration: Duration) {
    histogram!("kaiwa_index_query_duration_seconds", "kind" => kind).record(duration.as_secs_f64());
}

/// Counts a failure to decrypt a tenant's secret, by reason: `key_unavailable` or `corrupt`.
pub fn unseal_failure(reason: &'static str) {
    counter!("kaiwa_unseal_failures_total", "reason" => reason).increment(1);
}

/// Counts an embedded search index that was deleted because it was unusable.
pub fn search_index_discarded() {
    counter!("kaiwa_search_indexes_discarded_total").increment(1);
}

/// Counts an embedded search index that was found damaged, and will be copied or rebuilt.
pub fn search_index_damaged() {
    counter!("kaiwa_storage_repairs_total", "part" => "index").increment(1);
}

/// Counts a tenant move that this node finished, by outcome: `completed` or `rolled_back`.
pub fn tenant_move_finished(outcome: &'static str, pause: Option<Duration>) {
    counter!("kaiwa_tenant_moves_total", "outcome" => outcome).increment(1);
    if let Some(pause) = pause {
        gauge!("kaiwa_tenant_move_pause_seconds").set(pause.as_secs_f64());
    }
}

/// Sets the age of the oldest unfinished tenant move, which is zero if there is none.
pub fn tenant_move_age(age: Duration) {
    gauge!("kaiwa_tenant_move_age_seconds").set(age.as_secs_f64());
}

/// Sets the number of tenants' data keys in one state: `current`, `previous`, `unwrapped` or `unavailable`.
pub fn data_keys(state: &'static str, count: usize) {
    gauge!("kaiwa_data_keys", "state" => state).set(count as f64);
}

/// Records whether a version of the wrapping key protects this node's storage key.
pub fn wrapping_key(version: &str, is_in_use: bool) {
    gauge!("kaiwa_wrapping_key_info", "version" => version.to_owned()).set(f64::from(u8::from(is_in_use)));
}

/// Counts a configuration reload, by result: `ok` or `rejected`.
pub fn config_reload(result: &'static str) {
    counter!("kaiwa_config_reloads_total", "result" => result).increment(1);
}

/// Sets the time at which the latest successful or failed backup run finished, given in Unix milliseconds.
pub fn backup_finished(is_success: bool, at_ms: u64) {
    let outcome = if is_success { "ok" } else { "failed" };
    gauge!("kaiwa_backup_last_run_timestamp_seconds", "outcome" => outcome).set(at_ms as f64 / 1_000.0);
}

/// Sets the expiry time of a TLS certificate, in seconds since the Unix epoch.
pub fn tls_cert_not_after(cert: &'static str, unix_s: i64) {
    gauge!("kaiwa_tls_cert_not_after_timestamp_seconds", "cert" => cert).set(unix_s as f64);
}
