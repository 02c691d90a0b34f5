//! Fills the inbox with email and messaging conversations, through the channels and the public API.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use reqwest::Method;
use runtime::clock::now_ms;
use serde_json::{Value, json};

use crate::fixture::Fixture;
use crate::providers;
use crate::scenario::{STORIES, Ticket};

const ARRIVAL_INTERVAL: Duration = Duration::from_secs(90);
const DAY_MS: u64 = 86_400_000;
const SNOOZE_MS: u64 = 2 * DAY_MS;

/// Creates the companies and the conversations that are open when the demo starts for the first time.
pub(super) async fn seed(fixture: &Fixture) -> Result<()> {
    let supervisor = &fixture.personas.supervisor;
    for company in &STORIES.companies {
        fixture
            .call(supervisor, Method::POST, "/v1/companies", company.clone())
            .await?;
    }
    for ticket in STORIES.tickets.iter().filter(|ticket| !ticket.later) {
        open(fixture, ticket).await?;
    }
    add_personal_items(fixture).await
}

/// Adds what people create for themselves, and a tenant file therefore cannot hold.
async fn add_personal_items(fixture: &Fixture) -> Result<()> {
    let personas = &fixture.personas;
    for name in &personas.played {
        let given_name = name.split(' ').next();
        let path = format!("/agents/{}/profile", personas.agents[name]);
        fixture
            .admin(Method::PATCH, &path, json!({"display_name": given_name}))
            .await?;
    }
    // The shop's widget shows those who serve its queue and have a profile.
    for (name, agent) in &personas.agents {
        if personas.accounts.values().any(|account| account == agent) {
            let path = format!("/agents/{agent}/profile");
            fixture
                .admin(Method::PATCH, &path, json!({"display_name": name}))
                .await?;
        }
    }
    let view = json!({"name": "Wholesale", "filter": {"tag": "wholesale"}, "shared": true});
    fixture.supervise(Method::POST, "/v1/views", view).await?;
    let text = "Happy steeping, and write any time!\n\n**Alex** from Hana's Tea Shop";
    let response = json!({"name": "My sign-off", "response": {"text": text, "markdown": true}});
    fixture
        .call(&personas.yours, Method::PUT, "/v1/me/canned-responses/1", response)
        .await?;
    // After the weeks that have a schedule.
    let today = Timestamp::now().to_zoned(TimeZone::UTC).date();
    let [first, last] = [21, 25].map(|days: i32| (today + days.days()).to_string());
    let request = json!({"first_day": first, "last_day": last, "reason": "vacation", "note": "My sister's wedding"});
    let agent = &STORIES.staff[0].name;
    fixture
        .call(agent, Method::POST, "/v1/workforce/me/time-off", request)
        .await
        .map(drop)
}

/// Lets the remaining conversations arrive one by one.
pub(super) async fn arrive(fixture: Arc<Fixture>) {
    for ticket in STORIES.tickets.iter().filter(|ticket| ticket.later) {
        tokio::time::sleep(ARRIVAL_INTERVAL).await;
        // This fails while the user has killed most of the nodes.
        if let Err(error) = open(&fixture, ticket).await {
            tracing::warn!(%error, "failed to deliver a sample message");
        }
    }
}

async fn open(fixture: &Fixture, ticket: &Ticket) -> Result<()> {
    let (first, rest) = ticket.turns.split_first().context("a ticket has no message")?;
    if ticket.spam {
        return providers::deliver(fixture, ticket, first).await;
    }
    let (personas, customer) = (&fixture.personas, ticket.customer().id());
    let call = async |method, path: &str, body| fixture.call(&personas.supervisor, method, path, body).await;
    let mut addresses = vec![json!({"channel": "email", "address": ticket.email})];
    addresses.extend((ticket.channel.iter()).map(|channel| json!({"channel": channel, "address": ticket.address})));
    let contact = json!({"fields": {"name": ticket.name}, "add_addresses": addresses});
    call(Method::PATCH, &format!("/v1/contacts/{customer}"), contact).await?;

    if ticket.logged {
        let start = json!({
            "customer": customer,
            "channel": "email",
            "to": {"address": ticket.email},
            "attributes": {"subject": ticket.subject},
            "note": {"text": first},
        });
        call(Method::POST, "/v1/conversations", start).await?;
    } else {
        providers::deliver(fixture, ticket, first).await?;
    }
    let latest = format!("/v1/contacts/{customer}/conversations?limit=1");
    let latest = call(Method::GET, &latest, Value::Null).await?;
    let id = latest["conversations"][0]["conversation"].as_str();
    let path = format!(
        "/v1/conversations/{}",
        id.context("the message started no conversation")?
    );
    let conversation = call(Method::PATCH, &path, triage(fixture, ticket)).await?;

    let assignee = ticket.assignee.as_ref().unwrap_or(&personas.supervisor);
    for pair in rest.chunks(2) {
        let reply = json!({"body": {"text": pair[0]}, "epoch": conversation["epoch"]});
        fixture
            .call(assignee, Method::POST, &format!("{path}/messages"), reply)
            .await?;
        if let Some(answer) = pair.get(1) {
            providers::deliver(fixture, ticket, answer).await?;
        }
    }
    if let Some(text) = &ticket.scheduled_reply {
        let reply = json!({"body": {"text": text}, "send_at_ms": now_ms() + DAY_MS});
        let path = format!("{path}/scheduled-replies");
        fixture.call(assignee, Method::POST, &path, reply).await?;
    }
    if let Some(text) = &ticket.mention {
        let text = format!("@{} {text}", personas.yours);
        let note = json!({"body": {"text": text}, "mentions": [personas.agents.get(&personas.yours)]});
        call(Method::POST, &format!("{path}/notes"), note).await?;
    }
    let update = match ticket.status.as_deref() {
        None => return Ok(()),
        Some("snoozed") => json!({"status": "snoozed", "snoozed_until_ms": now_ms() + SNOOZE_MS}),
        Some(status) => json!({"status": status}),
    };
    call(Method::PATCH, &path, update).await.map(drop)
}

/// Returns the update that gives a new conversation the ticket's properties.
fn triage(fixture: &Fixture, ticket: &Ticket) -> Value {
    let mut queues = fixture.personas.queues.iter();
    let mut update = json!({
        "subject": ticket.subject.as_ref().filter(|_| ticket.channel.is_some()),
        "queue": queues.find(|(_, name)| Some(*name) == ticket.queue.as_ref()).map(|(id, _)| id),
        "assignee": ticket.assignee.as_ref().and_then(|name| fixture.personas.agents.get(name)),
        "team": ticket.team,
        "priority": ticket.priority,
        "add_tags": ticket.tags,
    });
    if let Some(fields) = update.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    update
}
