//! Metrics: one function per metric, all of them here, all names in [`table`].
//!
//! One prefix (`kaiwa_`), base units, `_total` on counters. Labels are bounded: tenants, queues and words of this code;
//! never an id of a conversation, an agent or a customer. Those of the `raft`, `storage` and `link` areas are reported by
//! `cluster` itself; the table describes them all the same.

pub mod counted;
pub mod process;
pub mod table;
#[cfg(test)]
mod tests;
mod told;

use std::fs::File;
use std::io::{self, Read};
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use metrics::{Label, Unit, counter, gauge, histogram};
use metrics_exporter_prometheus::{BuildError, Matcher, PrometheusBuilder, PrometheusHandle};
use policy::time_zones::current;
use xxhash_rust::xxh3::Xxh3;

use self::counted::{AtomicCounterVec, AtomicHistogram};
use self::table::{Kind, METRICS};
use self::told::{ExpiringGauges, Recorders, SERIES_TTL};
use crate::error::EngineError;

/// How often samples are folded: until then the recorder keeps every one, whether somebody scrapes or not.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

static HANDLE: OnceLock<(PrometheusHandle, ExpiringGauges)> = OnceLock::new();

static MESSAGES: AtomicCounterVec<2, 4> = AtomicCounterVec::new(
    "kaiwa_messages_total",
    ["direction", "role"],
    (["in", "out"], ["customer", "agent", "supervisor", "admin"]),
);
static MESSAGE_DELIVERY: AtomicHistogram = AtomicHistogram::new("kaiwa_message_delivery_seconds");

/// Installs the recorder of this process, and the thread that looks after it. Later calls change nothing.
///
/// # Errors
/// The buckets of [`table`] are not usable, or there is no thread to be had.
pub fn install() -> io::Result<()> {
    if HANDLE.get().is_some() {
        return Ok(());
    }
    let recorder = recorder().map_err(io::Error::other)?;
    let (handle, told) = (recorder.others.handle(), recorder.told.clone());
    // Another recorder is there already only in tests that share a process; theirs stays.
    if metrics::set_global_recorder(recorder).is_ok() {
        upkeep_loop(handle.clone())?;
        let _ = HANDLE.set((handle, told));
    }
    describe();
    begin();
    Ok(())
}

/// What is there before anything happens.
fn begin() {
    draining(false);
    outbound_pending_bytes(0);
    for (name, labels) in table::INITIAL_COUNTERS {
        let labels: Vec<Label> = labels.iter().map(Label::from).collect();
        counter!(*name, labels).increment(0);
    }
}

/// Folds samples as long as the process runs, on a thread of its own: it needs no runtime, and nobody can forget to call it.
fn upkeep_loop(handle: PrometheusHandle) -> io::Result<()> {
    let fold = move || {
        // It may read the whole binary, which nobody waits for.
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

/// Everything there is, in Prometheus' text format.
pub fn render() -> String {
    time_zones();
    let mut text = String::new();
    if let Some((handle, told)) = HANDLE.get() {
        text = handle.render();
        told.render_into(&mut text, SERIES_TTL);
    }
    render_custom_into(&mut text);
    text
}

/// What the recorder does not hold.
fn render_custom_into(text: &mut String) {
    MESSAGES.render_into(text);
    MESSAGE_DELIVERY.render_into(text);
    process::render_into(text);
}

/// Media type of [`render`].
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
        told: ExpiringGauges::default(),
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

/// The gauges of a queue, or (`None`) of a tenant with all its queues, end: it is gone, or another node tells them from now on.
pub fn gone(tenant: &str, queue: Option<&str>) {
    if let Some((_, told)) = HANDLE.get() {
        let tenant = ("tenant", tenant);
        match queue {
            Some(queue) => told.end(&[tenant, ("queue", queue)]),
            None => told.end(&[tenant]),
        }
    }
}

/// Conversations that wait in a queue, by priority.
pub fn queue_depth(tenant: &str, queue: &str, priority: u8, waiting: u64) {
    gauge!("kaiwa_queue_depth", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "priority" => priority.to_string())
        .set(waiting as f64);
}

/// How long the oldest has waited.
pub fn queue_oldest_wait_seconds(tenant: &str, queue: &str, wait: Duration) {
    gauge!("kaiwa_queue_oldest_wait_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .set(wait.as_secs_f64());
}

/// Slots that are free for this queue.
pub fn queue_eligible_free_slots(tenant: &str, queue: &str, slots: u64) {
    gauge!("kaiwa_queue_eligible_free_slots", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .set(slots as f64);
}

/// Agents of a queue, by presence.
pub fn queue_agents(tenant: &str, queue: &str, state: &'static str, agents: u64) {
    gauge!("kaiwa_queue_agents", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "state" => state)
        .set(agents as f64);
}

/// Slots of a queue's agents: `free`, `used`.
pub fn queue_slots(tenant: &str, queue: &str, state: &'static str, slots: u64) {
    gauge!("kaiwa_queue_slots", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "state" => state)
        .set(slots as f64);
}

/// How long the first of a priority has waited.
pub fn queue_longest_wait_seconds(tenant: &str, queue: &str, priority: u8, wait: Duration) {
    gauge!("kaiwa_queue_longest_wait_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "priority" => priority.to_string())
        .set(wait.as_secs_f64());
}

/// A service level, by formula. NaN: nothing to tell, and no series.
pub fn service_level_ratio(tenant: &str, queue: &str, formula: &'static str, ratio: f64) {
    gauge!("kaiwa_service_level_ratio", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "formula" => formula)
        .set(ratio);
}

/// Mean wait of the answered. NaN: nothing to tell, and no series.
pub fn answer_speed_seconds(tenant: &str, queue: &str, seconds: f64) {
    gauge!("kaiwa_average_speed_of_answer_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .set(seconds);
}

/// Abandoned of offered. NaN: nothing to tell, and no series.
pub fn abandonment_ratio(tenant: &str, queue: &str, ratio: f64) {
    gauge!("kaiwa_abandonment_ratio", "tenant" => tenant.to_owned(), "queue" => queue.to_owned()).set(ratio);
}

/// Coverage of an estimate: `50`, `90`. NaN: nothing to tell, and no series.
pub fn estimate_coverage_ratio(tenant: &str, queue: &str, percentile: &'static str, ratio: f64) {
    gauge!("kaiwa_estimate_coverage_ratio", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "percentile" => percentile)
        .set(ratio);
}

/// Gain of batches.
pub fn batch_gain(tenant: &str, queue: &str, gain: u64) {
    gauge!("kaiwa_batch_gain", "tenant" => tenant.to_owned(), "queue" => queue.to_owned()).set(gain as f64);
}

/// Occupancy of a queue's agents. NaN: nothing to tell, and no series.
pub fn occupancy_ratio(tenant: &str, queue: &str, ratio: f64) {
    gauge!("kaiwa_occupancy_ratio", "tenant" => tenant.to_owned(), "queue" => queue.to_owned()).set(ratio);
}

/// Fairness of it. NaN: nothing to tell, and no series.
pub fn occupancy_jain_ratio(tenant: &str, queue: &str, ratio: f64) {
    gauge!("kaiwa_occupancy_jain_ratio", "tenant" => tenant.to_owned(), "queue" => queue.to_owned()).set(ratio);
}

/// Occupancy of all agents of a tenant. NaN: nothing to tell, and no series.
pub fn tenant_occupancy_ratio(tenant: &str, ratio: f64) {
    gauge!("kaiwa_tenant_occupancy_ratio", "tenant" => tenant.to_owned()).set(ratio);
}

/// Fairness of it. NaN: nothing to tell, and no series.
pub fn tenant_occupancy_jain_ratio(tenant: &str, ratio: f64) {
    gauge!("kaiwa_tenant_occupancy_jain_ratio", "tenant" => tenant.to_owned()).set(ratio);
}

/// A tenant's commands that were applied here.
pub fn tenant_commands(tenant: &str, commands: u64) {
    counter!("kaiwa_tenant_commands_total", "tenant" => tenant.to_owned()).increment(commands);
}

/// A command or a question that this node could not have served, though nothing was wrong with it.
pub fn request_failed(error: &EngineError) {
    use EngineError::{DiskFull, Internal, NoLeader, OutcomeUnknown, Overloaded};
    if let NoLeader | OutcomeUnknown | DiskFull | Overloaded { .. } | Internal(_) = error {
        counter!("kaiwa_requests_failed_total", "reason" => error.code()).increment(1);
    }
}

/// A turn of a bot that the cluster runs is in the log.
pub fn bot_turn(outcome: &'static str) {
    counter!("kaiwa_bot_turns_total", "outcome" => outcome).increment(1);
}

/// What came of asking a language model.
pub fn model_call(outcome: &'static str) {
    counter!("kaiwa_llm_requests_total", "outcome" => outcome).increment(1);
}

/// Counts a webhook delivery attempt: `delivered`, `rejected`, `unavailable` or `gone`.
pub fn webhook_attempt(outcome: &'static str) {
    counter!("kaiwa_webhook_attempts_total", "outcome" => outcome).increment(1);
}

/// For how long the oldest event has waited that a webhook of the tenant has not delivered.
pub fn webhook_lag_seconds(tenant: &str, behind: Duration) {
    gauge!("kaiwa_webhook_lag_seconds", "tenant" => tenant.to_owned()).set(behind.as_secs_f64());
}

/// What a customer said by way of a channel was taken, or has to come again.
pub fn channel_received(taken: bool) {
    let outcome = if taken { "accepted" } else { "rejected" };
    counter!("kaiwa_channel_received_total", "outcome" => outcome).increment(1);
}

/// Counts an attempt to send a message through a channel: `accepted`, `rejected`, `retried` or `unknown`.
pub fn channel_sent(outcome: &'static str) {
    counter!("kaiwa_channel_sent_total", "outcome" => outcome).increment(1);
}

/// Counts a virus scan: `clean`, `infected` or `unavailable`.
pub fn file_scanned(outcome: &'static str) {
    counter!("kaiwa_files_scanned_total", "outcome" => outcome).increment(1);
}

/// The store of files was asked for something.
pub fn file_store_call(op: &'static str, went_well: bool) {
    let outcome = if went_well { "ok" } else { "failed" };
    counter!("kaiwa_file_store_requests_total", "op" => op, "outcome" => outcome).increment(1);
}

/// A conversation came to a queue.
pub fn conversation_offered(tenant: &str, queue: &str) {
    counter!("kaiwa_conversations_offered_total", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .increment(1);
}

/// A conversation closed.
pub fn conversation_closed(tenant: &str, queue: &str, outcome: &'static str) {
    counter!("kaiwa_conversations_closed_total", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "outcome" => outcome)
        .increment(1);
}

/// A wait ended: `answered`, `abandoned`, …
pub fn waited(tenant: &str, queue: &str, outcome: &'static str, wait: Duration) {
    histogram!("kaiwa_wait_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned(), "outcome" => outcome)
        .record(wait.as_secs_f64());
}

/// An assignment ended, wrap-up included.
pub fn handled(tenant: &str, queue: &str, time: Duration) {
    histogram!("kaiwa_handle_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .record(time.as_secs_f64());
}

/// From assignment to the agent's first message.
pub fn first_response(tenant: &str, queue: &str, time: Duration) {
    histogram!("kaiwa_first_response_seconds", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .record(time.as_secs_f64());
}

/// A conversation was answered within the queue's target.
pub fn answered_in_threshold(tenant: &str, queue: &str) {
    counter!("kaiwa_answered_in_threshold_total", "tenant" => tenant.to_owned(), "queue" => queue.to_owned())
        .increment(1);
}

// ---- routing

/// One run of the queue manager.
pub fn assign_duration(policy: &'static str, took: Duration) {
    histogram!("kaiwa_assign_duration_seconds", "policy" => policy).record(took.as_secs_f64());
}

/// A decision was settled: `applied`, `rejected`, `unknown`.
pub fn assign_decision(policy: &'static str, result: &'static str) {
    counter!("kaiwa_assign_decisions_total", "policy" => policy, "result" => result).increment(1);
}

/// An offer timed out.
pub fn offer_timeout() {
    counter!("kaiwa_offer_timeouts_total").increment(1);
}

/// A conversation was taken from an agent and put back: `no_reply`, `lease_lost`, `sign_out`, `transfer`, …
pub fn reassignment(reason: &'static str) {
    counter!("kaiwa_reassignments_total", "reason" => reason).increment(1);
}

/// An invariant did not hold.
pub fn invariant_violation(letter: char) {
    counter!("kaiwa_invariant_violations_total", "invariant" => letter.to_string()).increment(1);
}

/// Rules failed while a conversation was classified.
pub fn rule_failures(tenant: &str, failures: u64) {
    counter!("kaiwa_rule_failures_total", "tenant" => tenant.to_owned()).increment(failures);
}

// ---- actors

/// Actors alive.
pub fn actors(actor_type: &'static str, alive: u64) {
    gauge!("kaiwa_actors", "actor_type" => actor_type).set(alive as f64);
}

/// Messages in all mailboxes of a type.
pub fn actor_mailbox_depth(actor_type: &'static str, messages: u64) {
    gauge!("kaiwa_actor_mailbox_depth", "actor_type" => actor_type).set(messages as f64);
}

/// A message was taken out of a mailbox.
pub fn actor_mailbox_wait(actor_type: &'static str, wait: Duration) {
    histogram!("kaiwa_actor_mailbox_wait_seconds", "actor_type" => actor_type).record(wait.as_secs_f64());
}

/// A message was handled.
pub fn actor_message_duration(actor_type: &'static str, took: Duration) {
    histogram!("kaiwa_actor_message_duration_seconds", "actor_type" => actor_type).record(took.as_secs_f64());
}

/// An actor was restarted.
pub fn actor_restart(actor_type: &'static str, reason: &'static str) {
    counter!("kaiwa_actor_restarts_total", "actor_type" => actor_type, "reason" => reason).increment(1);
}

/// A mailbox was full.
pub fn actor_mailbox_rejected(actor_type: &'static str) {
    counter!("kaiwa_actor_mailbox_rejected_total", "actor_type" => actor_type).increment(1);
}

/// Creates the effect series of one kind of sink, so that dashboards show zero and alerts see the first panic.
pub fn register_effects(kind: &'static str) {
    effects_pending(kind, 0.0);
    counter!("kaiwa_effect_panics_total", "kind" => kind).increment(0);
}

/// Changes the number of effects that wait for a conversation actor or are running.
pub fn effects_pending(kind: &'static str, change: f64) {
    gauge!("kaiwa_effects_pending", "kind" => kind).increment(change);
}

/// Counts an attempt of an effect that panicked.
pub fn effect_panicked(kind: &'static str) {
    counter!("kaiwa_effect_panics_total", "kind" => kind).increment(1);
}

/// Counts an effect that its sink gave up on.
pub fn effect_skipped(kind: &'static str) {
    counter!("kaiwa_effects_skipped_total", "kind" => kind).increment(1);
}

/// Counts restarts of a background worker. Zero creates the series, so that alerts see the first restart.
pub fn worker_restarts(worker: &'static str, restarts: u64) {
    counter!("kaiwa_worker_restarts_total", "worker" => worker).increment(restarts);
}

/// Changes the number of running workers with this name.
pub fn workers_running(worker: &'static str, change: f64) {
    gauge!("kaiwa_workers_running", "worker" => worker).increment(change);
}

/// Changes the number of workers with this name that keep failing.
pub fn workers_failing(worker: &'static str, change: f64) {
    gauge!("kaiwa_workers_failing", "worker" => worker).increment(change);
}

// ---- edge

/// A client's connection opened.
pub fn connection_opened(role: &'static str, transport: &'static str) {
    counter!("kaiwa_connections_opened_total").increment(1);
    gauge!("kaiwa_connections", "role" => role, "transport" => transport).increment(1.0);
}

/// A client's connection closed; once for each [`connection_opened`].
pub fn connection_closed(role: &'static str, transport: &'static str, reason: &'static str) {
    counter!("kaiwa_connections_closed_total", "reason" => reason).increment(1);
    gauge!("kaiwa_connections", "role" => role, "transport" => transport).decrement(1.0);
}

/// TCP connections that a listener took, or that ended.
pub fn accepted_connections(listener: &'static str, more: f64) {
    gauge!("kaiwa_accepted_connections", "listener" => listener).increment(more);
}

/// A listener ended a connection that kept it waiting.
pub fn connection_dropped(listener: &'static str, reason: &'static str) {
    counter!("kaiwa_connections_dropped_total", "listener" => listener, "reason" => reason).increment(1);
}

/// A client's frame: `in`, `out`.
pub fn message(direction: &'static str, role: &'static str) {
    MESSAGES.increment(direction, role);
}

/// From commit to the listener's socket.
pub fn message_delivery(took: Duration) {
    MESSAGE_DELIVERY.record(took);
}

/// Messages that were sent again after a reconnect.
pub fn messages_redelivered(count: u64) {
    counter!("kaiwa_messages_redelivered_total").increment(count);
}

/// Bytes that wait for sockets, all together: the change.
pub fn outbound_pending_bytes(change: i64) {
    gauge!("kaiwa_outbound_pending_bytes").increment(change as f64);
}

/// A connection was cut off because it read too slowly. Clients only; links between nodes are counted by `cluster`.
pub fn slow_consumer_disconnect(kind: &'static str) {
    counter!("kaiwa_slow_consumer_disconnects_total", "kind" => kind).increment(1);
}

/// A token or key was refused ([`engine::service::auth::AuthError::reason`]).
pub fn auth_failure(reason: &'static str) {
    counter!("kaiwa_auth_failures_total", "reason" => reason).increment(1);
}

/// A request over HTTP was answered. Methods beyond the usual ones are one: they are the caller's words.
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

/// Something was over a limit.
pub fn rate_limited(limit: &'static str) {
    counter!("kaiwa_rate_limited_total", "limit" => limit).increment(1);
}

/// A frame or request was refused before it became a command.
pub fn frame_rejected(reason: &'static str) {
    counter!("kaiwa_frames_rejected_total", "reason" => reason).increment(1);
}

// ---- node

/// Version and commit of this binary.
pub fn build_info() {
    gauge!("kaiwa_build_info", "version" => VERSION, "commit" => commit()).set(1.0);
}

/// Where the build was told no commit, a sum of the running binary: another build is another one all the same.
fn commit() -> String {
    let sum = || -> io::Result<String> {
        let (mut binary, mut sum) = (File::open("/proc/self/exe")?, Xxh3::new());
        let mut part = vec![0; 1 << 16];
        loop {
            match binary.read(&mut part)? {
                0 => return Ok(format!("binary-{:016x}", sum.digest())),
                read => sum.update(&part[..read]),
            }
        }
    };
    let told = option_env!("KAIWA_COMMIT").map(str::to_owned);
    told.or_else(|| sum().ok()).unwrap_or_else(|| "unknown".to_owned())
}

/// The rules of time zones that are in use.
fn time_zones() {
    let zones = current();
    let (release, source) = (zones.release().to_owned(), zones.source());
    gauge!("kaiwa_time_zones_info", "release" => release, "source" => source).set(1.0);
}

/// Version of this binary.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// What `/readyz` says.
pub fn ready(ready: bool) {
    gauge!("kaiwa_ready").set(f64::from(u8::from(ready)));
}

/// The process before this one ended because its storage had failed.
pub fn storage_had_failed() {
    counter!("kaiwa_storage_errors_total", "op" => "previous_run", "kind" => "other error").increment(1);
}

/// This node drains.
pub fn draining(draining: bool) {
    gauge!("kaiwa_draining").set(f64::from(u8::from(draining)));
}

/// The configuration was read again: `ok`, `rejected`.
pub fn config_reload(result: &'static str) {
    counter!("kaiwa_config_reloads_total", "result" => result).increment(1);
}

/// When a certificate ends.
pub fn tls_cert_not_after(cert: &'static str, unix_s: i64) {
    gauge!("kaiwa_tls_cert_not_after_timestamp_seconds", "cert" => cert).set(unix_s as f64);
}
