//! Language models, over the OpenAI-compatible API. Every call goes through [`LlmClient::ask`], which hides what must not leave the cluster, counts it
//! against the tenant's budget, and keeps the deadline.
//!
//! What a model says is a label out of a fixed list, or a text for staff to read. Nothing of it reaches a customer unless an agent sends it, and
//! nothing fails because a model does.

pub mod labels;
pub mod watch;

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::http::StatusCode;
use engine::executor::{CommandExecutor, list_resources};
use engine::{counters, query};
use moka::policy::EvictionPolicy;
use moka::sync::Cache;
use policy::resources::{Assistant, LlmProvider, RedactionRule, Redactor, Resource, Secret, id_of};
use routing::event::Entry;
use routing::ids::{CustomerId, TenantId};
use routing::resources::{ResourceId, ResourceVersion};
use runtime::clock::now_ms;
use runtime::http_client::{client, read_limited, short};
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::bots::talk::message_text;

/// Of what a model is given to read. With the tokens of its answer this bounds the price of a call, so that a budget can count calls.
pub const TEXT_MAX_BYTES: usize = 12_000;
const RESPONSE_MAX_BYTES: usize = 256 << 10;
/// In a day, at one node.
const CALLS_PER_CUSTOMER_MAX: u32 = 50;
const TRACKED_CUSTOMERS_MAX: u64 = 50_000;
const DAY_MS: u64 = 24 * 3_600_000;

/// A day since the Unix epoch, and a customer.
type CustomerDay = (u64, TenantId, CustomerId);

/// The number of model calls that each customer has caused on this node.
static CUSTOMER_CALLS: LazyLock<Cache<CustomerDay, Arc<AtomicU32>>> = LazyLock::new(|| {
    Cache::builder()
        .max_capacity(TRACKED_CUSTOMERS_MAX)
        .eviction_policy(EvictionPolicy::lru())
        .time_to_live(Duration::from_millis(DAY_MS))
        .build()
});

/// The checkpoint of an `assistant`.
#[derive(Debug, Default, Serialize, Deserialize)]
struct DailyUsage {
    day: u64,
    calls: u32,
    /// Of the feed.
    read: u64,
}

/// A tenant's assistant, ready to be asked.
pub(crate) struct LlmClient<'a> {
    core: &'a dyn CommandExecutor,
    tenant: TenantId,
    id: ResourceId,
    version: u64,
    pub settings: Assistant,
}

/// What a model is asked.
pub(crate) struct Prompt {
    /// Ours and the tenant's words.
    pub task: String,
    /// What people wrote, and our words between. Each piece is masked by itself: a pattern may be for a whole message.
    pub text: Vec<String>,
    pub tokens_max: u32,
    /// Of the answer, if that is JSON.
    pub schema: Option<Value>,
}

/// What it said.
pub(crate) struct Completion {
    pub text: String,
    /// Its name at its API.
    pub model: String,
    /// It had not finished when its tokens were used up.
    pub is_truncated: bool,
}

fn llm_unavailable(why: impl std::fmt::Display) -> Problem {
    Problem::new(
        StatusCode::BAD_GATEWAY,
        "llm_unavailable",
        format!("the model does not answer as it should: {why}"),
    )
}

/// The last messages, as many as fit, one after the other. None is cut: half a card number would not be recognised.
pub(crate) fn transcript(entries: &[Entry], room: usize) -> Vec<String> {
    let (mut lines, mut bytes) = (Vec::new(), 0);
    for (theirs, text) in entries.iter().rev().filter_map(message_text) {
        let who = if theirs { "\nCustomer: " } else { "\nAgent: " };
        bytes += who.len() + text.len();
        if !lines.is_empty() && bytes > room {
            break;
        }
        lines.push([who.to_owned(), text]);
    }
    lines.into_iter().rev().flatten().collect()
}

/// Models know languages better by name.
pub(crate) fn language_name(code: &str) -> String {
    let names = [
        ("en", "English"),
        ("ja", "Japanese"),
        ("de", "German"),
        ("es", "Spanish"),
        ("zh", "Chinese"),
        ("ko", "Korean"),
    ];
    let known = names.into_iter().find(|(known, _)| *known == code);
    known.map_or_else(
        || format!("the language with the code {code}"),
        |(_, name)| name.to_owned(),
    )
}

impl<'a> LlmClient<'a> {
    pub(crate) fn of(core: &'a dyn CommandExecutor, tenant: TenantId, said: &ResourceVersion) -> Option<Self> {
        Some(Self {
            core,
            tenant,
            id: said.resource.clone(),
            version: said.version,
            settings: serde_json::from_str(said.body.as_deref()?).ok()?,
        })
    }

    pub(crate) async fn find(core: &'a dyn CommandExecutor, tenant: TenantId) -> Result<Option<Self>, Problem> {
        let all = list_resources(core, tenant, Assistant::KIND).await?;
        Ok(all.first().and_then(|first| Self::of(core, tenant, first)))
    }

    async fn resource<T: Resource>(&self, name: Option<&String>) -> Result<Option<T>, Problem> {
        let Some(id) = name.map(|name| id_of::<T>(name)) else {
            return Ok(None);
        };
        let found = self
            .core
            .query(self.tenant, query::Resource { id, version: None })
            .await?;
        Ok(found.and_then(|one| serde_json::from_str(one.body.as_deref()?).ok()))
    }

    /// Also by the tenant's masks: a first message and a draft have not been through the log.
    async fn redact(&self, mut pieces: Vec<String>) -> Result<String, Problem> {
        let all = list_resources(self.core, self.tenant, RedactionRule::KIND).await?;
        let all: Result<Vec<RedactionRule>, _> = all
            .iter()
            .filter_map(|one| one.body.as_deref())
            .map(serde_json::from_str)
            .collect();
        let cards = RedactionRule {
            card_numbers: true,
            pattern: None,
            replacement: String::new(),
        };
        let masks: Redactor = all
            .map_err(|_| Problem::internal())?
            .into_iter()
            .chain(self.settings.redact.clone())
            .chain([cards])
            .collect();
        pieces.iter_mut().for_each(|piece| masks.redact(piece));
        Ok(pieces.concat())
    }

    /// Before a call that a customer has caused: one who begins conversations without end must not use up the budget of all.
    fn check_customer_limit(&self, customer: &CustomerId) -> Result<(), Problem> {
        let calls = CUSTOMER_CALLS.get_with((now_ms() / DAY_MS, self.tenant, customer.clone()), Arc::default);
        if calls.fetch_add(1, Ordering::Relaxed) < CALLS_PER_CUSTOMER_MAX {
            return Ok(());
        }
        metrics::model_call("over_budget");
        let detail = format!("this customer has caused {CALLS_PER_CUSTOMER_MAX} calls of the model today");
        Err(Problem::unprocessable("budget_exhausted", detail))
    }

    /// In the log before the call leaves, so that no node and no restart goes beyond the budget.
    async fn consume_daily_quota(&self) -> Result<(), Problem> {
        let (today, most) = (now_ms() / DAY_MS, self.settings.requests_per_day);
        let count = |used: &mut DailyUsage| {
            if used.day < today {
                (used.day, used.calls) = (today, 0);
            }
            used.calls = used.calls.saturating_add(1);
            used.calls <= most
        };
        if counters::change(self.core, self.tenant, &self.id, count).await? {
            return Ok(());
        }
        metrics::model_call("over_budget");
        let detail = format!(
            "today's {most} calls of the model are used up: `requests_per_day` of {} allows more",
            self.id
        );
        Err(Problem::unprocessable("budget_exhausted", detail))
    }

    pub(crate) async fn ask(
        &self,
        Prompt {
            task,
            text,
            tokens_max,
            schema,
        }: Prompt,
    ) -> Result<Completion, Problem> {
        let model: LlmProvider = self
            .resource(self.settings.llm_provider.as_ref())
            .await?
            .ok_or_else(|| llm_unavailable("none is named"))?;
        let key: Option<Secret> = self.resource(model.key.as_ref()).await?;
        let mut text = self.redact(text).await?;
        text.truncate(text.floor_char_boundary(TEXT_MAX_BYTES));
        self.consume_daily_quota().await?;
        let messages = json!([{ "role": "system", "content": task }, { "role": "user", "content": text }]);
        let mut body =
            json!({ "model": model.model, "messages": messages, "max_tokens": tokens_max, "temperature": 0 });
        if let Some(schema) = schema {
            let named = json!({ "name": "labels", "strict": true, "schema": schema });
            body["response_format"] = json!({ "type": "json_schema", "json_schema": named });
        }
        let said = call(&model, key, &body).await;
        metrics::model_call(if said.is_ok() { "answered" } else { "failed" });
        said.map_err(llm_unavailable)
    }

    /// Whole, or not at all.
    pub(crate) async fn translate(&self, text: String, into: &str) -> Result<Completion, Problem> {
        let task = format!(
            "Translate the user's text into {}. Do not answer it. Write only the translation.",
            language_name(into)
        );
        let tokens_max = 64 + text.len().min(4_000) as u32;
        let said = self
            .ask(Prompt {
                task,
                text: vec![text],
                tokens_max,
                schema: None,
            })
            .await?;
        if said.is_truncated {
            Err(llm_unavailable("its translation does not end"))
        } else {
            Ok(said)
        }
    }
}

async fn call(model: &LlmProvider, key: Option<Secret>, body: &Value) -> Result<Completion, String> {
    let mut request = client()?.post(model.endpoint("chat/completions")).json(body);
    if let Some(key) = key {
        request = request.bearer_auth(key.value);
    }
    let answer = request.timeout(Duration::from_millis(model.timeout_ms)).send().await;
    let answer = answer.map_err(|error| match error.is_timeout() {
        true => format!("no answer within {} ms", model.timeout_ms),
        false => short(&error),
    })?;
    // Not its words: some repeat a part of the key.
    if !answer.status().is_success() {
        return Err(answer.status().to_string());
    }
    let answer: Value = serde_json::from_slice(&read_limited(answer, RESPONSE_MAX_BYTES).await?).unwrap_or_default();
    let choice = &answer["choices"][0];
    let text = choice["message"]["content"]
        .as_str()
        .map(str::trim)
        .filter(|text| !text.is_empty());
    Ok(Completion {
        text: text
            .ok_or("there is no text in `choices[0].message.content`")?
            .to_owned(),
        model: model.model.clone(),
        is_truncated: choice["finish_reason"] == "length",
    })
}
