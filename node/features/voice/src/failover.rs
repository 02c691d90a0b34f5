//! Gives every open call a running bridge.
//!
//! Bridges send heartbeats to any node. The [`dispatcher`] on the shard's leader changes the owner of calls that have
//! no running bridge, and lists them in a record. The response to a heartbeat delivers them to the new owner.
//!
//! A silent bridge loses a call only to a bridge whose heartbeats kept arriving for ten seconds meanwhile, so an outage
//! of the cluster moves nothing. New calls do not wait for this lease, because Kamailio tries the next bridge after a
//! second. [`crate::calls::ownership`] keeps the previous owner out.

pub(crate) mod dispatcher;
mod liveness;

use std::time::Duration;

use axum::Json;
use call_control::{AssignedCalls, BridgeHeartbeat, CallReport};
use engine::http::input::JsonBody;
use engine::service::records::{Batch, Collection, KeyRange, retry_on_conflict};
use engine::{Reply, routes};
use routing::ids::ConversationId;
use runtime::clock::now_ms;
use runtime::metrics::voice::LineMetrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use utoipa_axum::router::OpenApiRouter;

use crate::bridges::{BRIDGES, BridgeRecord, line_key};
use crate::calls::{AuthenticatedLine, DIALED, PHONE, string_attribute};

const ASSIGNMENTS: Collection<Assignments> = Collection::new("voice.assignments");
/// How long a heartbeat waits for a call. This sets the interval between heartbeats.
const WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The maximum number of calls in one response.
const CALLS_MAX: usize = 32;
/// The maximum number of bridge names that a line remembers.
const BRIDGES_MAX: usize = 256;
/// The bridge counters that nodes export. The list is fixed so that a tenant cannot create time series.
const EVENTS: [&str; 6] = [
    "calls",
    "busy",
    "calls_without_key_events",
    "calls_recovered",
    "recordings_lost",
    "late_frames",
];

/// A line's open calls whose owner the dispatcher chose.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Assignments {
    /// The highest cursor so far.
    cursor: u64,
    /// The calls with their cursors, in ascending order.
    calls: Vec<(u64, Assignment)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Assignment {
    conversation: ConversationId,
    instance: String,
    recovered: bool,
}

pub(crate) fn routes() -> OpenApiRouter<engine::AppState> {
    OpenApiRouter::new().routes(routes!(bridge_heartbeat))
}

/// Reports the status of a bridge and returns the calls that were assigned to it.
///
/// `kaiwa bridge` uses this endpoint. After 10 seconds without it, another bridge takes over the bridge's calls.
///
/// # Errors
/// Returns `unauthenticated` if the voice line does not exist or the bearer token is not its secret, and `too_large` if
/// the line already has 256 bridges.
#[utoipa::path(
    post, path = "/v1/voice-lines/{tenant}/{line}/heartbeat", tag = "channels", request_body = BridgeHeartbeat,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("line" = String, Path, description = "The name of the voice line.")),
    responses((status = 200, body = AssignedCalls)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
async fn bridge_heartbeat(
    line: AuthenticatedLine,
    JsonBody(mut heartbeat): JsonBody<BridgeHeartbeat>,
) -> Reply<AssignedCalls> {
    let until = Instant::now() + WAIT;
    for (pointer, text) in [
        ("/status/name", &heartbeat.status.name),
        ("/status/instance", &heartbeat.status.instance),
    ] {
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(Problem::invalid(
                "invalid_value",
                pointer,
                "use ASCII characters without spaces",
            ));
        }
    }
    heartbeat
        .status
        .events
        .retain(|name, _| EVENTS.contains(&name.as_str()));
    let mut response = AssignedCalls {
        calls: Vec::new(),
        cursor: heartbeat.cursor,
        check_carrier: line.settings.trunk.as_ref().is_some_and(|trunk| trunk.check_carrier),
        replaced: !retry_on_conflict(|| store(&line, &heartbeat)).await?,
    };
    let (records, key, mut seen) = (line.state.records(line.tenant), line_key(&line.name), 0);
    while !response.replaced {
        if records.version(ASSIGNMENTS, &key).await? != seen
            && let Some(record) = records.get(ASSIGNMENTS, &key).await?
        {
            seen = record.version;
            let mut calls = record.value.calls;
            calls.retain(|(cursor, call)| *cursor > heartbeat.cursor && call.instance == heartbeat.status.instance);
            for (cursor, call) in calls.into_iter().take(CALLS_MAX) {
                response.calls.extend(describe(&line, call).await?);
                response.cursor = cursor;
            }
        }
        if !heartbeat.wait || response.cursor != heartbeat.cursor || Instant::now() >= until {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(Json(response))
}

/// Stores a heartbeat. Returns `false` if its instance has stopped or was replaced.
async fn store(line: &AuthenticatedLine, heartbeat: &BridgeHeartbeat) -> Result<bool, Problem> {
    let (records, prefix, status) = (line.state.records(line.tenant), line_key(&line.name), &heartbeat.status);
    let key = format!("{prefix}{}", status.name);
    let old = records.get(BRIDGES, &key).await?;
    if old.is_none() && records.keys(BRIDGES, KeyRange::prefix(prefix)).await?.len() >= BRIDGES_MAX {
        let detail = format!("a voice line can have {BRIDGES_MAX} bridges; give each a stable --name");
        return Err(Problem::unprocessable("too_large", detail));
    }
    let (version, old) = old.map(|old| (old.version, old.value)).unwrap_or_default();
    let is_same = old.status.instance == status.instance;
    if old.replaced.as_ref() == Some(&status.instance) || (is_same && old.stopped) {
        return Ok(false);
    }
    let mut new = BridgeRecord {
        status: status.clone(),
        seen_ms: now_ms(),
        stopped: heartbeat.stopped,
        replaced: if is_same {
            old.replaced
        } else {
            Some(old.status.instance)
        },
    };
    new.status.last_inbound_ms = status.last_inbound_ms.or(old.status.last_inbound_ms);
    let mut batch = Batch::default();
    batch.expect(BRIDGES, &key, version).put(BRIDGES, &key, &new);
    records.commit(batch).await?;
    if let Some(tenant) = line.state.backend.metadata().tenants.get(&line.tenant) {
        let metrics = LineMetrics {
            tenant: &tenant.name,
            line: &line.name,
        };
        for event in EVENTS {
            // A restarted bridge reports zeros first.
            let [before, now] = [&old.status.events, &status.events].map(|all| all.get(event).copied().unwrap_or(0));
            metrics.bridge_events(event, now.saturating_sub(before));
        }
    }
    Ok(true)
}

/// Returns the report with which a bridge starts an assigned call, or `None` if the conversation was erased.
async fn describe(line: &AuthenticatedLine, call: Assignment) -> Result<Option<CallReport>, Problem> {
    let view = match line.call(call.conversation).await {
        Err(problem) if problem.status == 404 => return Ok(None),
        view => view?,
    };
    let number = |name| {
        string_attribute(&view, name)
            .unwrap_or_default()
            .chars()
            .take(16)
            .collect()
    };
    Ok(Some(CallReport {
        call: format!("{:032x}", { view.conversation.0 }),
        conversation: Some(view.conversation),
        from: number(PHONE),
        to: number(DIALED),
        recovered: call.recovered,
        ..CallReport::default()
    }))
}
