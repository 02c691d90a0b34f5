//! Delayed surveys, which are sent hours or days after a conversation ends.
//!
//! The leader of the tenant's shard reads the event feed, lagging behind by the survey's delay. For each conversation
//! that ended, it sends a survey link through a campaign. The feed position is stored in a replicated checkpoint, and
//! each invitation uses its event's number as the idempotency key. A failover therefore neither skips nor repeats an
//! invitation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use channels::channel::AddressKind;
use channels::registry;
use engine::AppState;
use engine::actors::effect::EffectError;
use engine::actors::sink::{Sink, Subscription};
use engine::feedback;
use engine::query::{self, is_full};
use engine::service::request_key::RequestKey;
use futures::future::BoxFuture;
use policy::language::chosen_language;
use policy::resources::{Campaign, ChannelAccount, Resource, Survey, SurveyDelay, id_of};
use protocol::access::Identity;
use protocol::attribute::reserved::SURVEY_INVITATION;
use protocol::frames::Text;
use routing::command::Command;
use routing::event::{Entry, EntryKind, Phase};
use routing::ids::{ConversationId, Millis, TenantId};
use routing::settings::resources::CheckpointSlot;
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use serde_json::Value;
use text::template::Template;
use xxhash_rust::xxh3::xxh3_64;

use super::token::SurveyToken;
use crate::campaigns::{CampaignRecipient, send_to_recipient};
use crate::{emails, integrations};

/// The maximum delay before a failed survey invitation is retried. It does not apply while waiting for the campaign's
/// sending hours.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// The maximum number of event feed items to read without saving the feed position. The position is also saved whenever
/// a conversation ends.
const CHECKPOINT_INTERVAL_ITEMS: u64 = 1_000;
/// The page size for reading the event feed and a survey's configuration history.
const PAGE_SIZE: usize = 100;
/// The maximum number of times to retry a survey invitation after an internal error before skipping it. Later
/// invitations are blocked during these retries.
const RETRIES_MAX: u32 = 10;

/// The event consumer that sends survey invitations after a configured delay once a conversation ends. Each is sent
/// from that conversation's actor (the task that serializes its work).
pub(crate) struct DelayedSurveys {
    pub state: AppState,
}

impl Sink for DelayedSurveys {
    fn kind(&self) -> &'static str {
        Survey::KIND
    }

    fn depends_on(&self) -> &'static [&'static str] {
        &[Campaign::KIND]
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let followed = follow(&self.state, subscription).await;
            followed.map_err(|problem| anyhow::anyhow!("{}", problem.detail))
        })
    }
}

async fn follow(state: &AppState, subscription: &mut Subscription) -> Result<(), Problem> {
    let (tenant, name) = (subscription.tenant, subscription.resource.name.clone());
    let Some(sender) = InvitationSender::load(state, tenant, &name).await?.map(Arc::new) else {
        return Ok(());
    };
    let Some(checkpoint) = state
        .query(
            tenant,
            query::Checkpoint(id_of::<Survey>(&name), CheckpointSlot::Progress),
        )
        .await?
    else {
        return Ok(());
    };
    let mut revision = checkpoint.revision;
    let mut noted: u64 = checkpoint.content.parse().unwrap_or(checkpoint.begins_after);
    let mut read = noted;
    while !subscription.is_stopping() {
        let items = subscription.read_feed(read, PAGE_SIZE).await?;
        if items.is_empty() {
            subscription.changed().await;
        }
        for item in items {
            let end = item
                .entry
                .filter(|entry| matches!(entry.kind, EntryKind::Closed { .. }) && entry.at_ms >= sender.since_ms);
            if let Some(end) = &end
                && !invite_when_due(&sender, subscription, end, item.number).await
            {
                return Ok(());
            }
            read = item.number;
            if end.is_some() || read >= noted + CHECKPOINT_INTERVAL_ITEMS {
                let command = Command::Checkpoint {
                    slot: CheckpointSlot::Progress,
                    resource: id_of::<Survey>(&name),
                    expected: revision,
                    content: read.to_string().into(),
                };
                state.backend.command(tenant, None, command).await?;
                (revision, noted) = (revision + 1, read);
            }
        }
    }
    Ok(())
}

/// Waits until the survey's delay has passed since the conversation ended, and sends the invitation. `end` is the event
/// that ended it, and `number` is that event's position in the feed.
///
/// Later invitations wait while the campaign cannot send. Returns `false` if the subscription stops first.
async fn invite_when_due(
    sender: &Arc<InvitationSender>,
    subscription: &Subscription,
    end: &Entry,
    number: u64,
) -> bool {
    let (tenant, conversation, ended_at_ms) = (sender.tenant, end.conversation, end.at_ms);
    let due_ms = ended_at_ms.saturating_add(sender.later.after_ms);
    let mut delay = Duration::from_millis(due_ms.saturating_sub(now_ms()));
    let mut retries = 0;
    while subscription.sleep(delay).await {
        let shared = sender.clone();
        let invite = move || {
            let sender = shared.clone();
            async move { sender.invite(conversation, ended_at_ms, number).await }
        };
        let problem = match subscription.effects.perform(conversation, invite).await {
            Ok(Ok(())) => return true,
            Ok(Err(problem)) => problem,
            Err(error) => {
                if error == EffectError::Panicked {
                    // The effect has already been retried.
                    retries = RETRIES_MAX;
                }
                Problem {
                    detail: error.to_string(),
                    ..Problem::internal()
                }
            }
        };
        let Some(next) = retry_delay(&problem, &mut retries) else {
            tracing::error!(%tenant, survey = sender.name, %conversation, error = problem.detail, "skipped a survey invitation");
            metrics::effect_skipped(Survey::KIND);
            return true;
        };
        if problem.status != 429 {
            tracing::warn!(%tenant, survey = sender.name, why = problem.detail, "failed to send a survey invitation, will retry");
        }
        delay = next;
    }
    false
}

/// Returns the delay before a failed invitation is tried again, or `None` if it must be skipped. Counts internal errors in `retries`.
fn retry_delay(problem: &Problem, retries: &mut u32) -> Option<Duration> {
    let asked = problem.retry_after_ms.map_or(RETRY_AFTER, Duration::from_millis);
    match problem.status {
        429 if problem.code == "outside_hours" => Some(asked),
        // The campaign is rate limited, or its agents are unavailable.
        429 => Some(asked.min(RETRY_AFTER)),
        // An internal error may be specific to this invitation, which must not hold up every later customer.
        500 => {
            *retries += 1;
            (*retries <= RETRIES_MAX).then_some(RETRY_AFTER)
        }
        // The cluster is unavailable or the campaign is misconfigured, so later invitations would fail too.
        _ => Some(RETRY_AFTER),
    }
}

/// Returns the time when the survey was last switched to delayed delivery, or `Millis::MAX` if it is not delayed.
///
/// Conversations that ended earlier were surveyed in the chat, so they get no invitation.
async fn sent_later_since(state: &AppState, tenant: TenantId, name: &str) -> Result<Millis, Problem> {
    let (mut since_ms, mut after) = (None, 0);
    loop {
        let (id, limit) = (id_of::<Survey>(name), PAGE_SIZE);
        let versions = state
            .query(tenant, query::ResourceVersions { id, after, limit })
            .await?;
        for one in &versions {
            let definition = one
                .body
                .as_deref()
                .and_then(|definition| serde_json::from_str::<Survey>(definition).ok());
            since_ms = definition
                .and_then(|definition| definition.delayed)
                .and(since_ms.or(Some(one.at_ms)));
            after = one.version;
        }
        if !is_full(&versions, PAGE_SIZE) {
            return Ok(since_ms.unwrap_or(Millis::MAX));
        }
    }
}

/// Returns the template values for a survey invitation: the link, and the customer's name and text fields. Each value
/// is also stored as a conversation attribute, so customer data that the templates do not use is omitted.
fn template_values(campaign: &Campaign, customer: &Value, link: String) -> BTreeMap<String, String> {
    let sources = campaign.sources().map(|(_, source)| source);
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

/// Appends the survey link to a campaign's text that omits it. Fails if a messaging service's template omits it, because
/// nothing can be appended to one.
fn ensure_link(campaign: &mut Campaign) -> Result<(), Problem> {
    let uses_link = |source: &str| Template::parse(source).is_ok_and(|template| template.uses("link"));
    match &campaign.template {
        Some(template) if !template.values.values().any(|value| uses_link(value)) => {
            let detail = "a value of the campaign's `template` must contain `{{ link }}`";
            return Err(Problem::unprocessable("invalid_value", detail));
        }
        None if !uses_link(&campaign.text) => campaign.text += "\n{{ link }}",
        _ => {}
    }
    Ok(())
}

/// The recipient of a survey invitation.
struct Invitee {
    to: CampaignRecipient,
    /// The customer's language code. It is empty if the language is unknown.
    language: String,
    is_email: bool,
}

struct InvitationSender {
    campaign: Campaign,
    /// The campaign's text before the link was added, by which its translations are found.
    original_text: String,
    since_ms: Millis,
    state: AppState,
    tenant: TenantId,
    name: String,
    survey: Survey,
    later: SurveyDelay,
}

impl InvitationSender {
    /// Loads the survey and its campaign. Returns `None` if the survey does not exist or is not delayed.
    async fn load(state: &AppState, tenant: TenantId, name: &str) -> Result<Option<Self>, Problem> {
        let survey: Option<Survey> = state.resource(tenant, name).await?;
        let Some((later, survey)) = survey.and_then(|survey| Some((survey.delayed.clone()?, survey))) else {
            return Ok(None);
        };
        let mut campaign: Campaign = state
            .resource(tenant, &later.campaign)
            .await?
            .ok_or_else(Problem::internal)?;
        let original_text = campaign.text.clone();
        ensure_link(&mut campaign)?;
        Ok(Some(Self {
            campaign,
            original_text,
            since_ms: sent_later_since(state, tenant, name).await?,
            state: state.clone(),
            tenant,
            name: name.to_owned(),
            survey,
            later,
        }))
    }

    async fn invite(&self, conversation: ConversationId, ended_at_ms: Millis, number: u64) -> Result<(), Problem> {
        let Some(invitee) = self.recipient(conversation, ended_at_ms).await? else {
            return Ok(());
        };
        let Some(reason) = self.send(invitee, conversation, number).await? else {
            return Ok(());
        };
        tracing::warn!(tenant = %self.tenant, survey = self.name, %conversation, "skipped a survey invitation");
        metrics::effect_skipped(Survey::KIND);
        let by = Identity::operator(self.tenant, Survey::KIND);
        let note = Command::PostNote {
            conversation,
            by: by.principal(),
            body: Text::plain(format!("The survey \"{}\" was not sent: {reason}", self.name)).into(),
        };
        // The key differs from the invitation's, whose rejection the state may remember.
        let instance = !xxh3_64(self.name.as_bytes());
        match self.state.submit(&by, RequestKey { instance, number }, note).await {
            Err(problem) if problem.status == 429 || problem.status >= 500 => Err(problem),
            _ => Ok(()),
        }
    }

    /// Returns the invitation's recipient, or `None` if the conversation is not eligible or the customer cannot be
    /// reached.
    async fn recipient(&self, conversation: ConversationId, ended_at_ms: u64) -> Result<Option<Invitee>, Problem> {
        let (state, tenant) = (&self.state, self.tenant);
        let Some(view) = state.query(tenant, query::Conversation(conversation)).await? else {
            return Ok(None);
        };
        // A reopened conversation is surveyed after its next close instead.
        let is_over = matches!(view.phase, Phase::WrapUp | Phase::Closed) && view.ended_at_ms <= Some(ended_at_ms);
        let is_a_reply = view.attributes.contains_key(SURVEY_INVITATION);
        let is_discarded = view.spam || view.merged_into.is_some() || view.is_internal();
        // An outbound call has an assignee even if the customer never picked up.
        let dial_status = view.attributes.get(routing::conversation::channels::DIAL_STATUS);
        let was_served = view.answered_at_ms.is_some()
            && dial_status.is_none_or(|it| matches!(it, routing::command::Value::Text(status) if status == "answered"));
        if !is_over || is_a_reply || is_discarded || !was_served || !self.survey.is_for(view.queue) {
            return Ok(None);
        }
        let verdicts = feedback::of(state, tenant, conversation).await?;
        if verdicts.iter().any(|verdict| verdict.answers(&self.name)) {
            return Ok(None);
        }
        let account = &self.campaign.account;
        let account: ChannelAccount = state.resource(tenant, account).await?.ok_or_else(Problem::internal)?;
        let (mut customer, is_unverified) = integrations::customer(state, tenant, &view).await?;
        if is_unverified {
            // Whoever claimed the address also chose the name, which would be their text in the business's message.
            customer["name"] = Value::from("");
        }
        let is_email = registry::capabilities(&account).address_kind == AddressKind::Email;
        let by_mail = customer["email"].as_str().filter(|_| is_email);
        let address = customer["addresses"][&account.channel].as_str().or(by_mail);
        let Some(address) = address.filter(|address| !address.is_empty()) else {
            return Ok(None);
        };
        let survey = self.name.clone();
        let ticket = SurveyToken {
            tenant,
            conversation,
            survey,
        };
        let site = self.later.base_url.as_deref().unwrap_or(&state.public_url);
        let link = format!("{site}/survey#{}", ticket.signed(state).await?);
        let values = template_values(&self.campaign, &customer, link);
        let to = CampaignRecipient {
            address: address.to_owned(),
            values,
            time_zone: None,
        };
        let language = chosen_language(&view.attributes)
            .unwrap_or_else(|| emails::preference(&view, &customer, "language"))
            .to_owned();
        Ok(Some(Invitee { to, language, is_email }))
    }

    /// Sends a survey invitation. Returns the reason if it is permanently rejected, except for lack of consent, and an
    /// error if a retry may succeed.
    async fn send(
        &self,
        Invitee { to, language, is_email }: Invitee,
        about: ConversationId,
        number: u64,
    ) -> Result<Option<String>, Problem> {
        let translations = self.state.translations(self.tenant).await?;
        let mut campaign = Campaign {
            text: translations.translate(&self.original_text, &language),
            subject: (self.campaign.subject.as_deref()).map(|subject| translations.translate(subject, &language)),
            ..self.campaign.clone()
        };
        ensure_link(&mut campaign)?;
        let mut questions = self.survey.questions.clone();
        for question in &mut questions {
            translations.fill_for(&mut question.label, &language);
        }
        // Retrying cannot supply a missing value, and would hold up every later customer.
        if let Err(error) = campaign.render(&to.values) {
            return Ok(Some(error.to_string()));
        }
        let identity = Identity::operator(self.tenant, Survey::KIND);
        let instance = xxh3_64(self.name.as_bytes());
        let key = RequestKey { instance, number };
        let campaign = (self.later.campaign.clone(), campaign);
        let link = to.values.get("link").cloned().unwrap_or_default();
        let format = |text: &str| match is_email {
            true => emails::survey_invitation(text, &link, &questions, &language),
            false => Text::plain(text),
        };
        let survey = Some((self.name.as_str(), about));
        let sent = send_to_recipient(&self.state, &identity, campaign, key, to, survey, format).await;
        let Err(problem) = sent else { return Ok(None) };
        let is_of_the_campaign = matches!(
            problem.code,
            "invalid_value"
                | "channel_misconfigured"
                | "template_required"
                | "unknown_template"
                | "template_not_approved"
                | "templates_unsupported"
        );
        if is_of_the_campaign || problem.status == 429 || problem.status >= 500 {
            return Err(problem);
        }
        Ok((problem.code != "no_consent").then_some(problem.detail))
    }
}

#[cfg(test)]
mod tests {
    use runtime::error::EngineError;
    use serde_json::json;

    use super::*;

    #[test]
    fn an_invitation_is_skipped_after_repeated_internal_errors_but_not_during_an_outage() {
        let mut retries = 0;
        for outage in [
            EngineError::NoLeader,
            EngineError::Stopping,
            EngineError::OutcomeUnknown,
            EngineError::DiskFull,
            EngineError::Overloaded { retry_after_ms: 5_000 },
        ] {
            let problem = Problem::from(outage);
            for _ in 0..=RETRIES_MAX {
                assert_eq!(retry_delay(&problem, &mut retries), Some(RETRY_AFTER), "{problem:?}");
            }
        }
        for _ in 0..RETRIES_MAX {
            assert_eq!(retry_delay(&Problem::internal(), &mut retries), Some(RETRY_AFTER));
        }
        assert_eq!(retry_delay(&Problem::internal(), &mut retries), None);
    }

    #[test]
    fn a_message_template_must_use_the_link() {
        let check = |value: &str| {
            let mut campaign: Campaign = serde_json::from_value(json!({
                "account": "shop", "time_zone": "UTC", "queue": "que_00000000000000000000000000000001",
                "template": {"name": "survey", "language": "en", "values": {"body.1": value}},
            }))
            .unwrap();
            ensure_link(&mut campaign).map_err(|problem| problem.code)
        };
        assert_eq!(check("{{ link }}"), Ok(()));
        assert_eq!(check("{{ name }}"), Err("invalid_value"));
    }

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
