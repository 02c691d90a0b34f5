//! Webhook bots. Each turn is a signed POST request, and the response lists the bot's actions.

use std::collections::BTreeMap;
use std::time::Duration;

use backon::{ExponentialBuilder, Retryable};
use engine::{AppState, query};
use policy::resources::{Bot, Flow, Secret};
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use routing::event::{ConversationView, Entry};
use routing::turn::BotOutcome;
use runtime::egress::{Egress, EgressError};
use runtime::http_client::read_limited;
use runtime::problem::Problem;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;
use webhooks::sending::signed;

use super::talk::{BotTurn, message_text};
use crate::knowledge_base;

const RESPONSE_MAX_BYTES: usize = 96 << 10;
/// The delay before the first retry of a failed request to a bot's webhook. It doubles with each further retry.
const INITIAL_BACKOFF: Duration = Duration::from_millis(250);

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct BotReply {
    say: Vec<String>,
    /// The reply options for the last message in `say`.
    choices: Vec<String>,
    /// Attributes that the bot has verified, which are stored as trusted.
    set: BTreeMap<String, Value>,
    /// Attributes that the customer has provided, which are stored as untrusted.
    heard: BTreeMap<String, Value>,
    handoff: Option<HandoffTarget>,
    end: bool,
}

/// The names of the queue and agent that should receive a handoff.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HandoffTarget {
    queue: Option<String>,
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
    let articles = knowledge_base::search(state, tenant, (&text, &talk.language), false).await?;
    let line = |(theirs, text)| json!({ "role": if theirs { "customer" } else { "agent" }, "text": text });
    let messages: Vec<_> = entries.iter().filter_map(message_text).map(line).collect();
    let body = json!({
        "conversation": view.conversation, "customer": view.customer, "channel": talk.channel, "language": talk.language,
        "text": text, "messages": messages, "attributes": attributes, "trusted": trusted, "articles": articles,
    });
    let id = format!("{}-{}", view.conversation, view.last_seq);
    let reply = match call(&state.egress, bot, secret.as_ref(), &id, &body.to_string()).await {
        Ok(reply) => reply,
        Err(why) => return Ok(Err(why)),
    };
    if reply.say.iter().any(|text| text.trim().is_empty()) || (reply.say.is_empty() && !reply.choices.is_empty()) {
        return Ok(Err(
            "the bot's response has an empty message, or `choices` without `say`".to_owned(),
        ));
    }
    for (at, text) in reply.say.iter().enumerate() {
        talk.say(text, if at + 1 == reply.say.len() { &reply.choices } else { &[] });
    }
    for (origin, all) in [("staff.", reply.set), ("", reply.heard)] {
        for (name, value) in all {
            if let Err(why) = Flow::may_set(&name).and_then(|()| talk.set(format!("{origin}{name}"), value)) {
                return Ok(Err(why));
            }
        }
    }
    if reply.end {
        talk.moves.then = BotOutcome::Close { resolved: true };
    }
    let Some(to) = reply.handoff else { return Ok(Ok(())) };
    let (mut queue, mut agent) = (bot.handoff_queue, None);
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
    talk.moves.then = BotOutcome::Handoff { queue, agent };
    Ok(Ok(()))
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
async fn call(egress: &Egress, bot: &Bot, secret: Option<&Secret>, id: &str, body: &str) -> Result<BotReply, String> {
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
) -> Result<BotReply, BotCallError> {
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
