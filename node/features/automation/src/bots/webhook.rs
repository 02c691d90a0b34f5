//! Webhook bots. Each turn is a signed POST request, and the response lists the bot's actions.

use std::collections::BTreeMap;
use std::time::Duration;

use backon::{ExponentialBuilder, Retryable};
use engine::measures::HandoffReason;
use engine::message_text::full_text;
use engine::{AppState, interactive, query};
use knowledge::retrieval::{self, ArticleHit, Scope, Search};
use policy::resources::{Bot, Flow, Secret};
use protocol::attribute::{Attribute, AttributeOrNull};
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use routing::command::Body;
use routing::conversation::rich::{RICH, RichAnswer, RichMessage};
use routing::conversation::turn::BotOutcome;
use routing::event::{ConversationView, Entry};
use routing::ids::ConversationId;
use routing::trust::Trust;
use runtime::egress::{Egress, EgressError};
use runtime::http_client::read_limited;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tokio::time::timeout;
use utoipa::{OpenApi, ToSchema};
use webhooks::sending::signed;

use super::talk::{BotTurn, message_text};

const RESPONSE_MAX_BYTES: usize = 96 << 10;
/// The delay before the first retry of a failed request to a bot's webhook. It doubles with each further retry.
const INITIAL_BACKOFF: Duration = Duration::from_millis(250);

/// The schemas of the request and the response, for the OpenAPI document.
#[derive(OpenApi)]
#[openapi(components(schemas(BotRequest, BotResponse)))]
pub(crate) struct Schemas;

/// The request that a webhook bot receives when it gets a conversation, and whenever the customer writes.
#[derive(Serialize, ToSchema)]
struct BotRequest {
    /// The ID of the conversation.
    conversation: ConversationId,
    /// The ID of the customer.
    customer: String,
    /// The name of the channel.
    channel: String,
    /// The code of the language in which to answer.
    language: String,
    /// The customer's messages since the bot's last reply. Empty if there are none.
    text: String,
    /// The messages among the last 60 transcript entries.
    messages: Vec<BotRequestMessage>,
    /// The conversation's attributes.
    #[schema(value_type = BTreeMap<String, Attribute>)]
    attributes: Value,
    /// The attributes that the customer cannot forge.
    #[schema(value_type = BTreeMap<String, Attribute>)]
    trusted: Value,
    /// Up to three articles that match `text`.
    articles: Vec<ArticleHit>,
    /// The customer's answers to interactive messages since the bot's last reply.
    answers: Vec<RichAnswer>,
}

/// A message in the transcript that a webhook bot receives.
#[derive(Serialize, ToSchema)]
struct BotRequestMessage {
    /// The sequence number of the entry.
    seq: u64,
    /// `customer` or `agent`.
    role: &'static str,
    /// The message as plain text.
    text: String,
}

/// The actions with which a webhook bot responds.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BotResponse {
    /// Up to 16 messages to send.
    #[serde(default)]
    say: Vec<BotMessage>,
    /// The quick replies of the last message in `say`.
    #[serde(default)]
    choices: Vec<String>,
    /// Attributes that the bot has verified, which are stored as trusted. `null` removes one.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    set: BTreeMap<String, Value>,
    /// Whether the bot vouches for the values in `set`. If `true`, they are verified, and AI tools receive them. If
    /// `false`, they derive from the customer's input and are not trusted. If omitted, they are trusted but not verified.
    vouch: Option<bool>,
    /// Attributes that the customer has provided, which are stored as untrusted. `null` removes one.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    heard: BTreeMap<String, Value>,
    /// Hands the conversation off to a person.
    handoff: Option<BotHandoff>,
    /// Whether to close the conversation.
    #[serde(default)]
    end: bool,
}

/// A message from a webhook bot: plain text or an interactive message.
#[derive(Deserialize, ToSchema)]
#[serde(untagged, expecting = "each item of `say` must be a string or an object")]
enum BotMessage {
    Text(String),
    #[schema(value_type = RichMessage)]
    Rich(Map<String, Value>),
}

/// The queue and agent that should receive a handoff.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BotHandoff {
    /// The name of the queue. Defaults to the bot's `handoff_queue`.
    queue: Option<String>,
    /// The name of an agent to try first.
    agent: Option<String>,
}

/// Calls the bot's webhook and adds the returned actions to `talk`. The outer `Result` reports a cluster failure, and
/// the inner `Result` reports a failure of the bot.
pub(super) async fn request_turn(
    state: &AppState,
    bot: &Bot,
    (view, entries): (&ConversationView, &[Entry]),
    talk: &mut BotTurn,
) -> Result<Result<(), String>, Problem> {
    let (tenant, text, [attributes, trusted]) = (talk.tenant, talk.text(), talk.known());
    let secret: Option<Secret> = state
        .resource(tenant, bot.secret.as_deref().unwrap_or_default())
        .await?;
    let search = Search {
        scope: Scope::Answers,
        ..Search::new(&text, &talk.language)
    };
    let articles = retrieval::search(state, tenant, search).await?;
    let (messages, answers) = history(entries, view.features.bot.as_ref().map_or(0, |saved| saved.read));
    let body = json!(BotRequest {
        conversation: view.conversation,
        customer: view.customer.0.clone(),
        channel: talk.channel.clone(),
        language: talk.language.clone(),
        text,
        messages,
        attributes,
        trusted,
        articles,
        answers,
    });
    let id = match entries.last().map_or(0, |last| state.backend.entry_salt(last.at_ms)) {
        0 => format!("{}-{}", view.conversation, view.last_seq),
        salt => format!("{}-{}-{salt}", view.conversation, view.last_seq),
    };
    let reply = match call(&state.egress, bot, secret.as_ref(), &id, &body.to_string()).await {
        Ok(reply) => reply,
        Err(why) => return Ok(Err(why)),
    };
    if let Err(why) = add_messages(talk, reply.say, &reply.choices) {
        talk.moves.messages.clear();
        return Ok(Err(why));
    }
    let trust = match reply.vouch {
        Some(true) => Trust::Verified,
        Some(false) => Trust::Unverified,
        None => Trust::Unstated,
    };
    for (is_for_staff, all) in [(true, reply.set), (false, reply.heard)] {
        for (name, value) in all {
            let stored = Flow::may_set(&name).and_then(|()| match is_for_staff {
                true => talk.set_for_staff(&name, value, trust),
                false => talk.set(name, value),
            });
            if let Err(why) = stored {
                return Ok(Err(why));
            }
        }
    }
    if reply.end {
        talk.moves.then = BotOutcome::Close { resolved: true };
    }
    let Some(to) = reply.handoff else { return Ok(Ok(())) };
    let (mut queue, mut agent) = (talk.people, None);
    if let Some(name) = to.queue {
        let all = state.query(tenant, query::Queues).await?;
        match all.iter().find(|one| one.settings.name == name) {
            Some(found) => queue = found.queue,
            None => return Ok(Err(format!("the handoff queue `{name}` was not found"))),
        }
    }
    if let Some(name) = to.agent {
        let found = state.query(tenant, query::AgentByName(name)).await?;
        agent = found.map(|found| found.agent);
    }
    talk.hand_off(HandoffReason::Planned);
    talk.moves.then = BotOutcome::Handoff { queue, agent };
    Ok(Ok(()))
}

/// Returns the request's `messages`, and its `answers`, which follow both the last reply and the entry `read`.
fn history(entries: &[Entry], read: u64) -> (Vec<BotRequestMessage>, Vec<RichAnswer>) {
    let (mut messages, mut answers) = (Vec::new(), Vec::new());
    for (index, entry) in entries.iter().enumerate() {
        let Some((is_customer, text)) = message_text(entry) else {
            continue;
        };
        let role = if is_customer { "customer" } else { "agent" };
        messages.push(BotRequestMessage {
            seq: entry.seq,
            role,
            text,
        });
        if !is_customer {
            answers.clear();
        } else if entry.seq > read {
            answers.extend(interactive::answer_in(entry, &entries[..index]));
        }
    }
    (messages, answers)
}

/// Adds the bot's messages to the turn, with `choices` on the last one.
fn add_messages(talk: &mut BotTurn, say: Vec<BotMessage>, choices: &[String]) -> Result<(), String> {
    const EMPTY: &str = "the bot's response has an empty message, or `choices` without `say`";
    let count = say.len();
    if count == 0 && !choices.is_empty() {
        return Err(EMPTY.to_owned());
    }
    for (index, message) in say.into_iter().enumerate() {
        let choices: &[String] = if index + 1 == count { choices } else { &[] };
        match message {
            BotMessage::Text(text) if text.trim().is_empty() => return Err(EMPTY.to_owned()),
            BotMessage::Text(text) => talk.say(&text, choices),
            BotMessage::Rich(fields) => {
                let body = rich_body(fields, choices).map_err(|why| format!("`say[{index}]` is invalid: {why}"))?;
                talk.moves.messages.push(body);
            }
        }
    }
    Ok(())
}

fn rich_body(mut fields: Map<String, Value>, choices: &[String]) -> Result<Body, String> {
    if !choices.is_empty() && fields.insert("choices".to_owned(), json!(choices)).is_some() {
        return Err("`choices` is set both in the message and in the response".to_owned());
    }
    let body = Body {
        media_type: RICH.to_owned(),
        text: Value::Object(fields).to_string(),
    };
    let message = interactive::parse(&body.text)?;
    if message.answer.is_some() || message.template.is_some() {
        return Err("a bot cannot send `answer` or `template`".to_owned());
    }
    if full_text(&(&body).into()).trim().is_empty() {
        return Err("`text` is required".to_owned());
    }
    Ok(body)
}

/// An error from a single request to a bot's webhook.
enum BotCallError {
    /// The request timed out. If an earlier attempt failed for another reason, that more informative reason is reported
    /// instead.
    TimedOut,
    Transient(String),
    Permanent(String),
}

impl From<EgressError> for BotCallError {
    fn from(error: EgressError) -> Self {
        if error.is_permanent() {
            Self::Permanent(error.to_string())
        } else {
            Self::Transient(error.to_string())
        }
    }
}

/// Calls the bot's webhook, retrying transient failures until the bot's timeout expires. The retries hide a brief
/// restart of the bot's server from customers.
async fn call(
    egress: &Egress,
    bot: &Bot,
    secret: Option<&Secret>,
    id: &str,
    body: &str,
) -> Result<BotResponse, String> {
    let mut why = "the request timed out".to_owned();
    let backoff = ExponentialBuilder::new()
        .with_min_delay(INITIAL_BACKOFF)
        .without_max_times();
    let attempt = || call_once(egress, bot, secret, id, body);
    let retries = attempt
        .retry(backoff)
        .when(|failure| !matches!(failure, BotCallError::Permanent(_)))
        .notify(|failure, _| {
            if let BotCallError::Transient(reason) = failure {
                why.clone_from(reason);
            }
        });
    let result = timeout(Duration::from_millis(bot.timeout_ms), retries).await;
    match result {
        Ok(Ok(reply)) => Ok(reply),
        Ok(Err(BotCallError::Permanent(reason))) => Err(reason),
        _ => Err(format!("the bot did not respond within {} ms: {why}", bot.timeout_ms)),
    }
}

async fn call_once(
    egress: &Egress,
    bot: &Bot,
    secret: Option<&Secret>,
    id: &str,
    body: &str,
) -> Result<BotResponse, BotCallError> {
    let request = egress
        .request(Method::POST, bot.url.as_deref().unwrap_or_default())?
        // Overrides the client's own timeout, which may be shorter.
        .timeout(Duration::from_millis(bot.timeout_ms))
        .header(CONTENT_TYPE, "application/json");
    let request = secret.and_then(|secret| signed(request, secret, id, body));
    let request = request.ok_or_else(|| {
        BotCallError::Permanent("the bot's secret is missing or not in the `whsec_…` format".to_owned())
    })?;
    let response = request.send().await.map_err(|error| match error.is_timeout() {
        true => BotCallError::TimedOut,
        false => BotCallError::from(EgressError::from(error)),
    })?;
    let status = response.status();
    if status.is_server_error() || status == 429 {
        return Err(BotCallError::Transient(status.to_string()));
    }
    if !status.is_success() {
        return Err(BotCallError::Permanent(format!("the bot returned HTTP {status}")));
    }
    let bytes = read_limited(response, RESPONSE_MAX_BYTES)
        .await
        .map_err(BotCallError::Transient)?;
    let reply = serde_json::from_slice(&bytes)
        .map(Value::Object)
        .and_then(serde_json::from_value);
    reply.map_err(|error| match error.is_eof() {
        true => BotCallError::Transient("the bot's response was truncated".to_owned()),
        false => BotCallError::Permanent(format!("the bot's response cannot be parsed: {error}")),
    })
}
