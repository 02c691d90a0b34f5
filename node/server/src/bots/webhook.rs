//! A bot that is a program behind a URL: each turn is one signed POST, and its answer says what to do.

use std::collections::BTreeMap;
use std::time::Duration;

use policy::documents::{Bot, Flow, Secret};
use reqwest::header::CONTENT_TYPE;
use routing::event::{ConversationView, Entry};
use routing::turn::Then;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use super::turn::{Talk, spoken};
use crate::api::ApiState;
use crate::api::problem::Problem;
use crate::articles;
use crate::channels::request::{at_most, client, short};
use crate::query::{Answer, Query};
use crate::webhooks::sending::signed;

const ANSWER_MAX_BYTES: usize = 96 << 10;
/// Before the second try; twice as long each time.
const PAUSE: Duration = Duration::from_millis(250);

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Reply {
    say: Vec<String>,
    /// To the last of those.
    choices: Vec<String>,
    /// What the bot vouches for.
    set: BTreeMap<String, Value>,
    /// What the customer says of themselves.
    heard: BTreeMap<String, Value>,
    hand_over: Option<Target>,
    end: bool,
}

/// By their names.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Target {
    queue: Option<String>,
    agent: Option<String>,
}

/// The outer error is the cluster's, the inner one the bot's.
pub(super) async fn ask(
    state: &ApiState,
    bot: &Bot,
    (view, entries): (&ConversationView, &[Entry]),
    talk: &mut Talk,
) -> Result<Result<(), String>, Problem> {
    let (tenant, text, [attributes, trusted]) = (talk.tenant, talk.text(), talk.known());
    let secret: Option<Secret> = state
        .document(tenant, bot.secret.as_deref().unwrap_or_default())
        .await?;
    let articles = articles::search(state, tenant, (&text, &talk.language), false).await?;
    let line = |(theirs, text)| json!({ "role": if theirs { "customer" } else { "agent" }, "text": text });
    let messages: Vec<_> = entries.iter().filter_map(spoken).map(line).collect();
    let body = json!({
        "conversation": view.conversation, "customer": view.customer, "channel": talk.channel, "language": talk.language,
        "text": text, "messages": messages, "attributes": attributes, "trusted": trusted, "articles": articles,
    });
    let id = format!("{}-{}", view.conversation, view.last_seq);
    let reply = match call(bot, secret.as_ref(), &id, &body.to_string()).await {
        Ok(reply) => reply,
        Err(why) => return Ok(Err(why)),
    };
    if reply.say.iter().any(|text| text.trim().is_empty()) || (reply.say.is_empty() && !reply.choices.is_empty()) {
        return Ok(Err(
            "the bot says an empty text, or has `choices` without `say`".to_owned()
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
        talk.moves.then = Then::Close { resolved: true };
    }
    let Some(to) = reply.hand_over else { return Ok(Ok(())) };
    let (mut queue, mut agent) = (bot.people, None);
    if let Some(name) = to.queue
        && let Answer::Queues(all) = state.ask(tenant, Query::Queues).await?
    {
        match all.iter().find(|one| one.settings.name == name) {
            Some(found) => queue = found.queue,
            None => return Ok(Err(format!("the bot names a queue `{name}`, and there is none"))),
        }
    }
    if let Some(name) = to.agent
        && let Answer::Agent(found) = state.ask(tenant, Query::AgentNamed(name)).await?
    {
        agent = found.map(|found| found.agent);
    }
    talk.moves.then = Then::HandOver { queue, agent };
    Ok(Ok(()))
}

/// Tries until the bot's deadline, so that it can be restarted without anybody noticing.
async fn call(bot: &Bot, secret: Option<&Secret>, id: &str, body: &str) -> Result<Reply, String> {
    let (deadline, mut pause) = (Instant::now() + Duration::from_millis(bot.deadline_ms), PAUSE);
    let mut why = "it is too slow".to_owned();
    while let Some(left) = deadline.checked_duration_since(Instant::now()) {
        let request = client()?
            .post(bot.url.as_deref().unwrap_or_default())
            .timeout(left)
            .header(CONTENT_TYPE, "application/json");
        let request = secret.and_then(|secret| signed(request, secret, id, body));
        match request.ok_or("the bot's secret is not written `whsec_…`")?.send().await {
            Ok(answer) if answer.status().is_success() => match at_most(answer, ANSWER_MAX_BYTES).await {
                Ok(bytes) => match serde_json::from_slice(&bytes)
                    .map(Value::Object)
                    .and_then(serde_json::from_value)
                {
                    Err(error) if error.is_eof() => why = "its answer broke off".to_owned(),
                    read => return read.map_err(|error| format!("the bot's answer cannot be read: {error}")),
                },
                Err(broken) => why = broken,
            },
            Ok(answer) if answer.status().is_server_error() || answer.status() == 429 => {
                why = answer.status().to_string()
            }
            Ok(answer) => return Err(format!("the bot answered {}", answer.status())),
            Err(error) if error.is_timeout() => {}
            Err(error) => why = short(&error),
        }
        sleep_until(deadline.min(Instant::now() + pause)).await;
        pause *= 2;
    }
    Err(format!("the bot did not answer within {} ms: {why}", bot.deadline_ms))
}
