//! Gives the demo its past, while it is already running.
//!
//! Everything follows from the staff's shifts in `shop/stories.toml`. Customers are answered by an agent who is on a shift.
//! Reports, reviews and the forecast read those conversations, and the schedules have the same shifts.

mod conversations;
mod reviews;
mod workforce;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use protocol::import::{self, ImportConversation, ImportReport, ImportStatus};
use reqwest::Method;
use routing::ids::{ConversationId, Millis};
use runtime::clock::now_ms;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::fixture::Fixture;
use crate::scenario::STORIES;
use crate::ticker::Kind;

/// The number of days before today that have conversations.
const DAYS: u64 = 63;
/// The period with which reports open, and which they compare with the one before.
const REPORT_DAYS: u64 = 30;
/// An order is attributed only to a conversation of the last seven days.
const ORDER_DAYS: u64 = 6;
/// About one in this many answered emails is reopened.
const REOPENED_ONE_IN: u64 = 8;
/// About one in this many of the lowest ratings is excluded from reports.
const EXCLUDED_ONE_IN: u64 = 3;
/// How often agents inserted the canned responses of `shop/tenant.toml`.
const CANNED_USES: [(&str, u64); 3] = [
    ("Greeting", 64),
    ("Ask for the order number", 37),
    ("Refund issued", 12),
];
const MINUTE_MS: Millis = 60_000;
const DAY_MS: Millis = 86_400_000;
/// The conversations per request. Lists and searches wait while they are indexed, which is slow in a debug build.
const BATCH: usize = 40;
const ATTEMPTS: u32 = 5;
const RETRY_DELAY: Duration = Duration::from_secs(5);
const WAIT_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Adds what the history lacks. The demo continues if that fails.
pub(super) async fn seed(fixture: Arc<Fixture>) {
    // The user may kill nodes meanwhile. Every step skips what exists.
    for attempt in 1..=ATTEMPTS {
        match add_missing(&fixture).await {
            Ok(()) => return crate::say("The sample history is complete."),
            Err(error) if attempt == ATTEMPTS => {
                let text = format!("The sample history is incomplete: {error:#}");
                crate::say(&text);
                fixture.ticker.log_activity(Kind::Fault, text);
            }
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}

async fn add_missing(fixture: &Fixture) -> Result<()> {
    wait_for_bots(fixture).await?;
    let now_ms = now_ms();
    let mut lines = conversations::generate(&fixture.personas, now_ms);
    // The latest days come first, each with the day that reports compare it with.
    lines.sort_by_key(|line| (age_in_days(line, now_ms) % REPORT_DAYS, line.started_at_ms));
    let reviewer = reviews::Reviewer::new(fixture).await?;
    for batch in lines.chunks(BATCH) {
        let request = fixture.admin_request(Method::POST, "/import/conversations").await?;
        let request = request.header(reqwest::header::CONTENT_TYPE, import::MEDIA_TYPE);
        let response = request.body(import::to_ndjson(batch)).send().await?;
        let report: ImportReport = response.error_for_status()?.json().await?;
        for (line, result) in batch.iter().zip(report.results) {
            ensure!(result.status != ImportStatus::Failed, "invalid line: {result:?}");
            if result.status == ImportStatus::Imported {
                let id = result.conversation.context("an imported conversation has no ID")?;
                let age = age_in_days(line, now_ms);
                reviewer.sample(id, line, age).await?;
                follow_up(fixture, id, line).await?;
                if age < ORDER_DAYS && (line.rating == Some(5) || line.queue.as_deref() == Some("Sales")) {
                    record_order(fixture, line).await?;
                }
            }
        }
        wait_until_indexed(fixture).await;
    }
    reviewer.open_dispute_and_calibration().await?;
    use_canned_responses(fixture).await?;
    workforce::plan(fixture, now_ms).await
}

fn age_in_days(line: &ImportConversation, now_ms: Millis) -> u64 {
    now_ms / DAY_MS - line.started_at_ms / DAY_MS
}

/// Returns the day of the week, from 1 (Monday) to 7, of a day since the Unix epoch, which was a Thursday.
fn weekday(day: u64) -> u64 {
    (day + 3) % 7 + 1
}

/// Waits for the bots' agents, which the server creates in the background and the history refers to.
async fn wait_for_bots(fixture: &Fixture) -> Result<()> {
    for _ in 0..WAIT_MAX.as_millis() / POLL_INTERVAL.as_millis() {
        let page = fixture.admin(Method::GET, "/agents?limit=500", Value::Null).await?;
        let agents = page["agents"].as_array().context("expected a list of agents")?;
        let exists = |name: &str| agents.iter().any(|agent| agent["settings"]["name"] == name);
        if STORIES.bot_chats.iter().all(|chat| exists(&chat.bot)) {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
    bail!("the bots' agents were not created within a minute")
}

/// Lets the supervisor reopen a few conversations and exclude a few ratings. An import can express neither.
async fn follow_up(fixture: &Fixture, id: ConversationId, line: &ImportConversation) -> Result<()> {
    let mut steps = Vec::new();
    // The simulated agents would answer a live chat.
    let is_answered_email = line.channel.as_deref() == Some("email") && line.assigned_at_ms.is_some();
    if is_answered_email && line.started_at_ms.is_multiple_of(REOPENED_ONE_IN) {
        steps.push(("reopen", json!({})));
        steps.push(("macros", json!({"macro": "nothing-to-add"})));
    }
    if line.rating == Some(1) && line.started_at_ms.is_multiple_of(EXCLUDED_ONE_IN) {
        let exclusion = json!({"excluded": true, "reason": "The customer was upset with the carrier, not with us."});
        steps.push(("rating-exclusion", exclusion));
    }
    for (action, body) in steps {
        let path = format!("/v1/conversations/{id}/{action}");
        fixture.supervise(Method::POST, &path, body).await?;
    }
    Ok(())
}

/// Counts the uses that [`CANNED_USES`] has and the canned responses lack.
async fn use_canned_responses(fixture: &Fixture) -> Result<()> {
    let path = "/v1/reports/usage?kind=canned_response";
    let usage = fixture.supervise(Method::GET, path, Value::Null).await?;
    for (name, wanted) in CANNED_USES {
        // The user may have deleted it.
        for _ in usage["uses"][name].as_u64().unwrap_or(wanted)..wanted {
            let path = format!("/v1/canned-responses/{name}/uses");
            fixture.supervise(Method::POST, &path, json!({})).await?;
        }
    }
    Ok(())
}

/// Lets a conversation's customer place an order, for the report on business results.
async fn record_order(fixture: &Fixture, line: &ImportConversation) -> Result<()> {
    let order = json!({"id": line.external_id, "total": 40 + line.started_at_ms % 180, "currency": "EUR"});
    let path = format!("/contacts/{}/orders", line.contact.id);
    fixture.admin(Method::POST, &path, order).await.map(drop)
}

/// Waits until a node has indexed what was imported, but at most [`WAIT_MAX`].
async fn wait_until_indexed(fixture: &Fixture) {
    let indexed = async {
        while let Ok(status) = fixture.admin(Method::GET, "/search-index", Value::Null).await
            && status["lag_events"] != 0
        {
            sleep(POLL_INTERVAL).await;
        }
    };
    let _ = timeout(WAIT_MAX, indexed).await;
}
