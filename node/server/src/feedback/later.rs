//! Surveys that are asked hours or days later. The node that leads a tenant's shard reads its feed that far behind, and has a campaign send a link
//! for each conversation that ended. Its place in the feed is in the log, and each message has the number of its event as idempotency key: the next
//! leader leaves nobody out, and asks nobody twice.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use policy::documents::{Campaign, ChannelAccount, Document, Survey, SurveyDelay, id_of};
use routing::command::Command;
use routing::event::{EntryKind, Phase};
use routing::ids::{ConversationId, Millis, TenantId};
use serde_json::Value;
use text::template::Template;
use xxhash_rust::xxh3::xxh3_64;

use super::ticket::Ticket;
use crate::api::ApiState;
use crate::api::caller::{Administrator, RequestKey};
use crate::api::campaigns::{Recipient, write_to};
use crate::api::problem::Problem;
use crate::channels::channel::AddressKind;
use crate::channels::registry;
use crate::engine::Engine;
use crate::query::{self, is_full};
use crate::wall_clock::now_ms;
use crate::{feedback, systems};

const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Then all surveys are looked at anew.
const TURN: Duration = Duration::from_secs(20);
/// Events that are read at once. While nothing is due, the same are read at every look.
const PAGE: usize = 100;

/// The attribute of such a message that names its survey. Masks leave the message alone: they would take its link for a secret.
pub(crate) const ASKS: &str = "staff.asks.survey";

/// Sends what is due, as long as the node runs.
pub async fn keep(engine: Engine, state: ApiState) {
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let state = &state;
        let turns = engine
            .documents_led(Survey::KIND)
            .into_iter()
            .map(|(tenant, survey)| async move {
                match turn(state, tenant, &survey).await {
                    // Night, or busy agents.
                    Err(problem) if problem.status == 429 => {}
                    Err(problem) => tracing::warn!(%tenant, survey, why = problem.detail, "a survey is not sent now"),
                    Ok(()) => {}
                }
            });
        join_all(turns).await;
    }
}

async fn turn(state: &ApiState, tenant: TenantId, name: &str) -> Result<(), Problem> {
    let survey: Option<Survey> = state.document(tenant, name).await?;
    let Some((survey, later)) = survey.as_ref().and_then(|it| Some((it, it.delayed.as_ref()?))) else {
        return Ok(());
    };
    let Some(noted) = state.ask(tenant, query::Checkpoint(id_of::<Survey>(name))).await? else {
        return Ok(());
    };
    let after = noted.content.parse().unwrap_or(noted.begins_after);
    let mut campaign: Campaign = state
        .document(tenant, &later.campaign)
        .await?
        .ok_or_else(Problem::internal)?;
    if !Template::parse(&campaign.text).is_ok_and(|template| template.uses("link")) {
        campaign.text += "\n{{ link }}";
    }
    let mut sender = Sender {
        campaign,
        since_ms: sent_later_since(state, tenant, name).await?,
        state,
        tenant,
        name,
        survey,
        later,
        revision: noted.revision,
        noted: after,
        read: after,
    };
    let sent = sender.send_what_is_due().await;
    sender.note().await.and(sent)
}

/// Whose conversation ended before, while it was asked in the chat, is not written to.
async fn sent_later_since(state: &ApiState, tenant: TenantId, name: &str) -> Result<Millis, Problem> {
    let (mut since_ms, mut after) = (None, 0);
    loop {
        let (id, limit) = (id_of::<Survey>(name), PAGE);
        let versions = state.ask(tenant, query::ResourceVersions { id, after, limit }).await?;
        for one in &versions {
            let said = one
                .body
                .as_deref()
                .and_then(|said| serde_json::from_str::<Survey>(said).ok());
            since_ms = said.and_then(|said| said.delayed).and(since_ms.or(Some(one.at_ms)));
            after = one.version;
        }
        if !is_full(&versions, PAGE) {
            return Ok(since_ms.unwrap_or(Millis::MAX));
        }
    }
}

/// Returns the link, and the customer's name and text fields. Values become attributes of the conversation, so unused ones are left out.
fn template_values(campaign: &Campaign, customer: &Value, link: String) -> BTreeMap<String, String> {
    let sources = campaign.subject.iter().chain([&campaign.text]);
    let templates: Vec<Template<'_>> = sources.filter_map(|source| Template::parse(source).ok()).collect();
    let fields = customer["fields"].as_object().into_iter().flatten();
    let mut values: BTreeMap<String, String> = fields
        .map(|(name, value)| (name.as_str(), value))
        .chain([("name", &customer["name"])])
        .filter(|(name, _)| templates.iter().any(|template| template.uses(name)))
        .filter_map(|(name, value)| Some((name.to_owned(), value.as_str()?.to_owned())))
        .collect();
    values.insert("link".to_owned(), link);
    values
}

struct Sender<'a> {
    campaign: Campaign,
    since_ms: Millis,
    state: &'a ApiState,
    tenant: TenantId,
    name: &'a str,
    survey: &'a Survey,
    later: &'a SurveyDelay,
    /// Of the checkpoint.
    revision: u64,
    /// The last event that is done with, as the log has it, and as it is.
    noted: u64,
    read: u64,
}

impl Sender<'_> {
    async fn send_what_is_due(&mut self) -> Result<(), Problem> {
        let began = Instant::now();
        loop {
            let (after, limit) = (self.read, PAGE);
            let page = self.state.ask(self.tenant, query::Feed { after, limit }).await?;
            if page.items.is_empty() {
                return Ok(());
            }
            for event in page.items {
                if event.at_ms.saturating_add(self.later.after_ms) > now_ms() || began.elapsed() > TURN {
                    return Ok(());
                }
                let end = event
                    .entry
                    .filter(|entry| matches!(entry.kind, EntryKind::Closed { .. }) && entry.at_ms >= self.since_ms);
                let to = match end {
                    Some(end) => self.recipient(end.conversation, end.at_ms).await?,
                    None => None,
                };
                if let Some(to) = &to {
                    self.send(to, event.number).await?;
                }
                self.read = event.number;
                if to.is_some() {
                    self.note().await?;
                }
            }
        }
    }

    /// `None`: this customer is not asked, or cannot be reached.
    async fn recipient(&self, conversation: ConversationId, ended_at_ms: u64) -> Result<Option<Recipient>, Problem> {
        let (state, tenant) = (self.state, self.tenant);
        let Some(view) = state.ask(tenant, query::Conversation(conversation)).await? else {
            return Ok(None);
        };
        // What was opened again has another end to come.
        let is_over = matches!(view.phase, Phase::WrapUp | Phase::Closed) && view.ended_at_ms <= Some(ended_at_ms);
        let is_a_reply = view.attributes.contains_key(ASKS);
        if !is_over || is_a_reply || view.answered_at_ms.is_none() || !self.survey.is_for(view.queue) {
            return Ok(None);
        }
        let verdicts = feedback::of(state, tenant, conversation).await?;
        if verdicts.iter().any(|verdict| verdict.answers(self.name)) {
            return Ok(None);
        }
        let account = &self.campaign.account;
        let account: ChannelAccount = state.document(tenant, account).await?.ok_or_else(Problem::internal)?;
        let (customer, _) = systems::customer(state, tenant, &view).await?;
        let is_email = registry::capabilities(&account).address_kind == AddressKind::Email;
        let by_mail = customer["email"].as_str().filter(|_| is_email);
        let address = customer["addresses"][&account.channel].as_str().or(by_mail);
        let Some(address) = address.filter(|address| !address.is_empty()) else {
            return Ok(None);
        };
        let survey = self.name.to_owned();
        let ticket = Ticket {
            tenant,
            conversation,
            survey,
        };
        let first_node = || state.backend.directory().nodes.values().next().cloned();
        let site = self.later.base_url.clone().or_else(first_node).unwrap_or_default();
        let link = format!("{site}/survey#{}", ticket.signed(state).await?);
        let mut values = template_values(&self.campaign, &customer, link);
        // Retrying cannot supply a missing value, and would hold up every later customer.
        if let Err(error) = self.campaign.render(&values) {
            tracing::warn!(%tenant, survey = self.name, %conversation, %error, "skipped a survey invitation");
            return Ok(None);
        }
        values.insert(ASKS.to_owned(), self.name.to_owned());
        Ok(Some(Recipient {
            address: address.to_owned(),
            values,
            time_zone: None,
        }))
    }

    /// An error: it is tried again, and all behind it wait.
    async fn send(&self, to: &Recipient, number: u64) -> Result<(), Problem> {
        let identity = Administrator(Survey::KIND.to_owned()).within(self.tenant);
        let instance = xxh3_64(self.name.as_bytes());
        let key = RequestKey { instance, number };
        let campaign = (self.later.campaign.clone(), self.campaign.clone());
        let write = || write_to(self.state, &identity, campaign.clone(), key, to.clone());
        let mut sent = write().await;
        if let Err(problem) = &sent
            && let Some(pause) = problem.retry_after_ms.map(Duration::from_millis)
            && pause < LOOK_EVERY
        {
            tokio::time::sleep(pause).await;
            sent = write().await;
        }
        let Err(problem) = sent else { return Ok(()) };
        let is_of_the_campaign = matches!(problem.code, "invalid_value" | "channel_unusable");
        if is_of_the_campaign || problem.status == 429 || problem.status >= 500 {
            return Err(problem);
        }
        if problem.code != "no_consent" {
            tracing::warn!(tenant = %self.tenant, survey = self.name, code = problem.code, "a customer is not asked");
        }
        Ok(())
    }

    async fn note(&mut self) -> Result<(), Problem> {
        if self.read > self.noted {
            let command = Command::Checkpoint {
                document: id_of::<Survey>(self.name),
                expected: self.revision,
                content: self.read.to_string().into(),
            };
            self.state.backend.command(self.tenant, None, command).await?;
            (self.revision, self.noted) = (self.revision + 1, self.read);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_invitation_gets_only_the_values_that_it_uses() {
        let campaign: Campaign = serde_json::from_value(json!({
            "account": "mail", "time_zone": "UTC", "queue": "que_00000000000000000000000000000001",
            "subject": "{{ name }}", "text": "{{ home_store }} {{ plan | default('basic') }} {{ link }}",
        }))
        .unwrap();
        let customer = json!({ "name": "Hana", "fields": { "home store": "Ginza", "link": "forged", "unused": "x" } });
        let values = template_values(&campaign, &customer, "https://x".to_owned());
        assert_eq!(
            json!(values),
            json!({ "name": "Hana", "home store": "Ginza", "link": "https://x" })
        );
        assert_eq!(campaign.render(&values).unwrap().text, "Ginza basic https://x");
    }
}
