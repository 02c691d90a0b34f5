//! Imports a month of conversations, so that the demo's search and reports are not empty.

mod bot_chats;

use std::time::Duration;

use anyhow::{Result, ensure};
use local_cluster::LocalCluster;
use protocol::attribute::Attribute;
use protocol::import::{
    self, ImportAuthor, ImportContact, ImportConversation, ImportMessage, ImportReport, ImportStatus,
};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use routing::ids::{Millis, TenantId};

use super::fixture::Personas;
use super::scenario::{Dialog, STORIES};

/// The longest that the demo's start waits for the history to become searchable.
const INDEXING_WAIT_MAX: Duration = Duration::from_secs(30);
const INDEXING_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// About five days of history. An order is attributed only to a conversation of the last seven days.
const ORDERING_CUSTOMERS: usize = 30;
const DAYS: u64 = 30;
const DAY_MS: Millis = 86_400_000;
const HOUR_MS: Millis = 3_600_000;

/// Imports the history before today. A day's conversations are always the same, so a later run adds only new days.
pub(super) async fn seed(cluster: &LocalCluster, tenant: TenantId, personas: &Personas) -> Result<()> {
    wait_for_bot(cluster, tenant).await?;
    let today = runtime::clock::now_ms() / DAY_MS;
    let mut history = bot_chats::generate(personas, today);
    history.extend(generate(personas, today));
    let url = format!("{}{}", cluster.admin_url(1)?, import::path(tenant));
    let http = reqwest::Client::builder().no_proxy().build()?;
    let request = http.post(url).bearer_auth(cluster.admin_key());
    let request = request.header(reqwest::header::CONTENT_TYPE, import::MEDIA_TYPE);
    let response = request.body(import::to_ndjson(&history)).send().await?;
    let report: ImportReport = response.error_for_status()?.json().await?;
    let failed = report.results.iter().find(|line| line.status == ImportStatus::Failed);
    ensure!(failed.is_none(), "a conversation is invalid: {failed:?}");
    record_orders(cluster, tenant, &history).await
}

/// Waits for the bot's agent, which the server creates in the background and the history refers to.
async fn wait_for_bot(cluster: &LocalCluster, tenant: TenantId) -> Result<()> {
    let path = format!("/v1/admin/tenants/{tenant}/agents?limit=500");
    for _ in 0..600 {
        let page = cluster.admin(1, reqwest::Method::GET, &path, None).await?;
        let is_bot = |agent: &serde_json::Value| agent["settings"]["name"] == bot_chats::BOT;
        if page["agents"]
            .as_array()
            .is_some_and(|agents| agents.iter().any(is_bot))
        {
            return Ok(());
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    anyhow::bail!("the bot's agent was not created within a minute")
}

/// Lets some of the latest customers place an order, for the report on business results. A repeated order counts once.
async fn record_orders(cluster: &LocalCluster, tenant: TenantId, history: &[ImportConversation]) -> Result<()> {
    let latest = history.iter().rev().take(ORDERING_CUSTOMERS);
    let buyers = latest.filter(|conversation| conversation.rating == Some(5));
    for conversation in buyers {
        let path = format!("/v1/admin/tenants/{tenant}/contacts/{}/orders", conversation.contact.id);
        let total = 40 + conversation.started_at_ms % 180;
        let order = serde_json::json!({"id": conversation.external_id, "total": total, "currency": "EUR"});
        cluster.admin(1, reqwest::Method::POST, &path, Some(&order)).await?;
    }
    Ok(())
}

/// Waits until nodes 1 to `nodes` have indexed the history. On a busy machine, lists and searches fail until then.
pub(super) async fn wait_until_indexed(cluster: &LocalCluster, tenant: TenantId, nodes: u64) -> Result<()> {
    let http = reqwest::Client::builder().no_proxy().build()?;
    let indexed = async {
        for node in 1..=nodes {
            let url = format!("{}/v1/admin/tenants/{tenant}/search-index", cluster.admin_url(node)?);
            while !is_indexed(http.get(&url).bearer_auth(cluster.admin_key())).await {
                tokio::time::sleep(INDEXING_POLL_INTERVAL).await;
            }
        }
        anyhow::Ok(())
    };
    // Chat works without the index, so the demo starts anyway.
    tokio::time::timeout(INDEXING_WAIT_MAX, indexed).await.unwrap_or(Ok(()))
}

async fn is_indexed(request: reqwest::RequestBuilder) -> bool {
    let Ok(response) = request.send().await else {
        return false;
    };
    let status = response.json::<serde_json::Value>().await;
    status.is_ok_and(|status| status["lag_events"] == 0 && status["rebuild_percent"].is_null())
}

fn generate(personas: &Personas, today: u64) -> Vec<ImportConversation> {
    let mut all = Vec::new();
    for day in today - DAYS..today {
        let mut random = StdRng::seed_from_u64(day);
        // The Unix epoch was a Thursday.
        let is_weekend = matches!(day % 7, 2 | 3);
        let count = if is_weekend { 3 } else { random.random_range(6..11) };
        all.extend((0..count).filter_map(|number| conversation(personas, &mut random, day, number)));
    }
    all
}

fn conversation(personas: &Personas, random: &mut StdRng, day: u64, number: u32) -> Option<ImportConversation> {
    let dialog = Dialog::choose(random);
    // Customers with an assigned ticket are regulars, so that their profiles have a history.
    let regulars = STORIES
        .tickets
        .iter()
        .filter(|ticket| ticket.assignee.is_some() && ticket.name.is_ascii());
    let customer = match dialog.language.is_none() && number == 0 {
        true => regulars.cycle().nth(day as usize % 100)?.customer(),
        false => dialog.choose_customer(random),
    };
    let dialog = dialog.personalize(&customer, random);
    let (queue, _) = personas.queues.iter().find(|(_, name)| **name == dialog.queue)?;
    let (_, agent) = personas.members.get(queue)?.choose(random)?;
    let app = if dialog.language.as_deref() == Some("ja") {
        "line"
    } else {
        "whatsapp"
    };
    let channel = *["web_chat", "web_chat", "email", "email", app].choose(random)?;
    let started_at_ms = day * DAY_MS + random.random_range(8 * HOUR_MS..18 * HOUR_MS);
    let assigned_at_ms = started_at_ms + random.random_range(2..7_u64).pow(2) * 1_000;
    let (mut at_ms, mut messages) = (started_at_ms, Vec::new());
    let authors = [ImportAuthor::Customer, ImportAuthor::Agent];
    for (author, text) in authors.into_iter().cycle().zip(dialog.turns) {
        messages.push(ImportMessage {
            author,
            at_ms,
            text,
            ..ImportMessage::default()
        });
        at_ms = at_ms.max(assigned_at_ms) + random.random_range(15_000..120_000_u64);
    }
    let id = customer.id();
    let fields = [("email", customer.email), ("name", customer.name)];
    let fields = fields.map(|(field, value)| (field.to_owned(), Attribute::Text(value)));
    Some(ImportConversation {
        external_id: format!("demo-{day}-{number}"),
        contact: ImportContact {
            id,
            fields: fields.into(),
        },
        channel: Some(channel.to_owned()),
        queue: Some(dialog.queue),
        tags: dialog.tags,
        attributes: [("subject".to_owned(), Attribute::Text(dialog.subject))].into(),
        agent: Some(agent.clone()),
        started_at_ms,
        assigned_at_ms: Some(assigned_at_ms),
        closed_at_ms: Some(at_ms),
        disposition: Some(dialog.disposition.unwrap_or_else(|| "Answered".to_owned())),
        rating: *[None, None, None, Some(5), Some(5), Some(5), Some(4), Some(2)].choose(random)?,
        messages,
        ..ImportConversation::default()
    })
}

#[cfg(test)]
mod tests {
    use routing::ids::{AgentId, QueueId};

    use super::*;

    #[test]
    fn history_ends_before_today_and_a_later_run_repeats_its_days() {
        let mut personas = Personas::default();
        for (id, name) in (1..).zip(["Sales", "Support", "Billing"]) {
            personas.queues.insert(QueueId(id), name.to_owned());
            personas
                .members
                .insert(QueueId(id), vec![(AgentId(id), "hana".to_owned())]);
        }
        let (first, next) = (generate(&personas, 20_000), generate(&personas, 20_001));
        assert!((100..=import::REQUEST_MAX_LINES).contains(&first.len()));
        assert!(first.iter().all(|line| line.closed_at_ms.unwrap() < 20_000 * DAY_MS));
        assert!(next.contains(first.last().unwrap()));
    }
}
