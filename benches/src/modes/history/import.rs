//! Creates history with the bulk import.

use std::ops::Range;

use anyhow::{Context, Result, bail};
use futures::{StreamExt, TryStreamExt, stream};
use protocol::attribute::Attribute;
use protocol::import::{
    self, ImportAuthor, ImportContact, ImportConversation, ImportMessage, ImportReport, ImportStatus,
};
use reqwest::header::CONTENT_TYPE;
use routing::ids::Millis;

use super::api;
use super::site::{DAY_MS, Oldest, Site, TENANT, agent_name, customer_id, queue_name};
use super::text::{is_customer_turn, unique_word};

/// The volume of the high-volume operator that the benchmark models.
const CONVERSATIONS_PER_DAY: u64 = 500_000;
const LINES_PER_REQUEST: u64 = 500;
const REQUESTS_IN_FLIGHT: usize = 3;
const TURN_MS: Millis = 30_000;

/// Returns the time in which the modeled operator has `count` conversations.
pub(super) fn reference_span_ms(count: u64) -> Millis {
    count * DAY_MS / CONVERSATIONS_PER_DAY
}

/// The conversations of one call of [`fill`].
struct Plan {
    numbers: Range<u64>,
    messages: u64,
    from_ms: Millis,
    span_ms: Millis,
}

/// Adds `count` closed conversations, spread evenly over the `span_ms` before the existing history.
///
/// The history grows into the past, so that a later run can extend it without reaching the future. A run that was
/// interrupted sends the same lines again, which the import ignores.
pub(super) async fn fill(site: &mut Site, count: u64, messages: u64, span_ms: Millis) -> Result<()> {
    let first = site.history.conversations;
    let plan = Plan {
        numbers: first..first + count,
        messages,
        from_ms: site.history.from_ms - span_ms,
        span_ms,
    };
    let batches: Vec<(String, u64)> = stream::iter(plan.numbers.clone().step_by(LINES_PER_REQUEST as usize))
        .map(|start| send(site, &plan, start..plan.numbers.end.min(start + LINES_PER_REQUEST)))
        .buffered(REQUESTS_IN_FLIGHT)
        .try_collect()
        .await?;
    let (id, _) = batches.first().context("there is nothing to import")?;
    site.history.oldest = Some(Oldest {
        id: id.clone(),
        word: unique_word(first),
    });
    site.history.from_ms = plan.from_ms;
    site.add(count, messages, batches.iter().map(|(_, bytes)| bytes).sum())
}

/// Imports one batch. Returns the ID of its first conversation and the size of its text.
async fn send(site: &Site, plan: &Plan, numbers: Range<u64>) -> Result<(String, u64)> {
    let lines: Vec<ImportConversation> = numbers.map(|number| conversation(site, plan, number)).collect();
    let request = site.admin.post(&import::path(TENANT), site.cluster.admin_key());
    let request = request
        .header(CONTENT_TYPE, import::MEDIA_TYPE)
        .body(import::to_ndjson(&lines));
    let report: ImportReport = serde_json::from_value(api::write(request).await?)?;
    for result in &report.results {
        if !matches!(result.status, ImportStatus::Imported | ImportStatus::Exists) {
            bail!("a conversation was not imported: {result:?}");
        }
    }
    let first = report.results.first().and_then(|result| result.conversation);
    let messages = lines.iter().flat_map(|line| &line.messages);
    Ok((
        first.context("the import returned no conversation ID")?.to_string(),
        messages.map(|message| message.text.len() as u64).sum(),
    ))
}

fn conversation(site: &Site, plan: &Plan, number: u64) -> ImportConversation {
    let Range { start, end } = plan.numbers;
    let mut transcript = site.transcript(number, plan.messages);
    if number == start {
        transcript.mark(number);
    }
    let started_at_ms = plan.from_ms + (number - start) * plan.span_ms / (end - start);
    let agent = number % site.history.agents;
    let queue = queue_name(agent % site.history.queues());
    let message = |(turn, text): (u64, String)| ImportMessage {
        author: if is_customer_turn(turn) {
            ImportAuthor::Customer
        } else {
            ImportAuthor::Agent
        },
        at_ms: started_at_ms + turn * TURN_MS,
        text,
        ..ImportMessage::default()
    };
    let field = |name: &str, value: &str| (name.to_owned(), Attribute::Text(value.to_owned()));
    ImportConversation {
        external_id: format!("history-{number}"),
        contact: ImportContact {
            id: customer_id(number),
            fields: [field("name", &transcript.name)].into(),
        },
        attributes: [field("topic", &queue), field("language", transcript.language)].into(),
        queue: Some(queue),
        agent: Some(agent_name(agent)),
        started_at_ms,
        closed_at_ms: Some(started_at_ms + plan.messages * TURN_MS),
        resolved: Some(true),
        messages: (0..).zip(transcript.messages).map(message).collect(),
        ..ImportConversation::default()
    }
}
