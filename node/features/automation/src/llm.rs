//! Language model assistance for staff.
//!
//! Every call goes through `LlmClient::ask`, which redacts sensitive data, counts the call against the tenant's daily
//! budget, and enforces the timeout.
//!
//! A model's output is either a label from a fixed list or text for staff. It reaches a customer only if an agent sends
//! it, and conversations continue normally if the model fails.

pub mod labels;
pub mod watch;

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::http::StatusCode;
use engine::executor::{CommandExecutor, list_resources};
use engine::service::abuse;
use engine::{AppState, counters, query};
use policy::resources::{Assistant, LlmProvider, Resource, Secret, id_of};
use routing::event::Entry;
use routing::ids::{CustomerId, TenantId};
use routing::settings::resources::{ResourceId, ResourceVersion};
use runtime::budgets::Budget;
use runtime::cache::Cache;
use runtime::clock::now_ms;
use runtime::egress::Egress;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::bots::talk::message_text;
use crate::completions::{Completion, CompletionRequest, redactor};

/// The maximum size of the text that is sent to a language model, in bytes. This limit and the output token limit cap
/// the cost of each call, so a budget can be a simple number of calls.
pub const TEXT_MAX_BYTES: usize = 12_000;
/// The maximum number of model calls that one customer can trigger per day on each node.
const CALLS_PER_CUSTOMER_MAX: u32 = 50;
const TRACKED_CUSTOMERS_MAX: u64 = 50_000;
const DAY_MS: u64 = 24 * 3_600_000;

/// The key for a customer's daily count of model calls: the number of days since the Unix epoch, the tenant and the
/// customer.
type CustomerDay = (u64, TenantId, CustomerId);

/// The number of language model calls that each customer has triggered on this node, per day.
static CUSTOMER_CALLS: LazyLock<Cache<CustomerDay, Arc<AtomicU32>>> = LazyLock::new(|| {
    Cache::builder()
        .max_capacity(TRACKED_CUSTOMERS_MAX)
        .time_to_live(Duration::from_millis(DAY_MS))
        .build()
});

/// The persisted state of a tenant's `assistant` resource. It holds the number of language model calls made on one UTC
/// day and the assistant's position in the event feed.
#[derive(Debug, Default, Serialize, Deserialize)]
struct DailyUsage {
    day: u64,
    calls: u32,
    /// The number of today's calls that anonymous visitors caused.
    #[serde(default)]
    visitor_calls: u32,
    /// The sequence number of the last processed item in the tenant's event feed.
    read: u64,
}

/// A language model client that applies the settings and budget of a tenant's `assistant` resource.
pub(crate) struct LlmClient<'a> {
    core: &'a dyn CommandExecutor,
    egress: &'a Egress,
    tenant: TenantId,
    id: ResourceId,
    version: u64,
    pub settings: Assistant,
}

/// A request to a language model.
pub(crate) struct Prompt {
    /// The system prompt, built only from fixed text and the tenant's configuration.
    pub task: String,
    /// The text fragments that make up the user message. Each is redacted separately, because a redaction pattern may
    /// be anchored to the start or end of a chat message.
    pub text: Vec<String>,
    pub tokens_max: u32,
    /// The JSON schema that the response must follow, or `None` for plain text.
    pub schema: Option<Value>,
}

fn llm_unavailable(why: impl std::fmt::Display) -> Problem {
    Problem::new(
        StatusCode::BAD_GATEWAY,
        "llm_unavailable",
        format!("language model request failed: {why}"),
    )
}

/// Returns the most recent messages that fit in `room` bytes, oldest first, each preceded by a speaker label.
///
/// The last message is always included. Messages are never truncated, because redaction would miss a partial card
/// number.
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

/// Returns the English name of a language for use in prompts. Models follow names more reliably than codes.
pub(crate) fn language_name(code: &str) -> String {
    let names = [
        ("en", "English"),
        ("ja", "Japanese"),
        ("de", "German"),
        ("es", "Spanish"),
        ("zh", "Chinese"),
        ("ko", "Korean"),
        ("ar", "Arabic"),
        ("da", "Danish"),
        ("nl", "Dutch"),
        ("fr", "French"),
        ("he", "Hebrew"),
        ("id", "Indonesian"),
        ("it", "Italian"),
        ("pl", "Polish"),
        ("pt", "Portuguese"),
        ("sv", "Swedish"),
        ("tr", "Turkish"),
    ];
    let known = names.into_iter().find(|(known, _)| *known == code);
    known.map_or_else(
        || format!("the language with the code {code}"),
        |(_, name)| name.to_owned(),
    )
}

impl<'a> LlmClient<'a> {
    pub(crate) fn of(state: &'a AppState, tenant: TenantId, stored: &ResourceVersion) -> Option<Self> {
        Some(Self {
            core: &*state.backend,
            egress: &state.egress,
            tenant,
            id: stored.resource.clone(),
            version: stored.version,
            settings: serde_json::from_str(stored.body.as_deref()?).ok()?,
        })
    }

    pub(crate) async fn find(state: &'a AppState, tenant: TenantId) -> Result<Option<Self>, Problem> {
        let all = list_resources(&*state.backend, tenant, Assistant::KIND).await?;
        Ok(all.first().and_then(|first| Self::of(state, tenant, first)))
    }

    async fn resource<T: Resource>(&self, name: Option<&String>) -> Result<Option<T>, Problem> {
        let Some(id) = name.map(|name| id_of::<T>(name)) else {
            return Ok(None);
        };
        let found = self
            .core
            .query(self.tenant, query::Resource { id, version: None })
            .await?;
        let Some(body) = found.and_then(|one| one.body) else {
            return Ok(None);
        };
        let unsealer = self.core.secrets().ok_or_else(Problem::internal)?;
        Ok(Some(unsealer.resource(self.tenant, &body)?))
    }

    /// Redacts each text fragment and joins the results. Card numbers are removed, and both the tenant's and the
    /// assistant's redaction rules are applied.
    ///
    /// The tenant's rules are normally applied when a message is submitted. They must also run here, because first
    /// messages and drafts reach the model before that happens.
    async fn redact(&self, mut pieces: Vec<String>) -> Result<String, Problem> {
        let rules = redactor(self.core, self.tenant, &self.settings.redact).await?;
        pieces.iter_mut().for_each(|piece| rules.redact(piece));
        Ok(pieces.concat())
    }

    /// Counts a call against the customer's daily limit, so that one customer cannot exhaust the tenant's budget.
    async fn check_customer_limit(&self, customer: &CustomerId) -> Result<(), Problem> {
        let calls = CUSTOMER_CALLS.get_with((now_ms() / DAY_MS, self.tenant, customer.clone()), Arc::default);
        if calls.fetch_add(1, Ordering::Relaxed) < CALLS_PER_CUSTOMER_MAX {
            return match customer.is_visitor() {
                true => self.consume_visitor_share().await,
                false => Ok(()),
            };
        }
        metrics::model_call("over_budget");
        let detail = format!("this customer has reached the daily limit of {CALLS_PER_CUSTOMER_MAX} model calls");
        Err(Problem::unprocessable("budget_exhausted", detail))
    }

    /// Counts a call that an anonymous visitor causes. Visitors can use half of the daily quota, which leaves the rest
    /// for staff and other customers.
    async fn consume_visitor_share(&self) -> Result<(), Problem> {
        let (today, most) = (now_ms() / DAY_MS, self.settings.requests_per_day.div_ceil(2));
        let count = |used: &mut DailyUsage| {
            if used.day < today {
                (used.day, used.calls, used.visitor_calls) = (today, 0, 0);
            }
            used.visitor_calls = used.visitor_calls.saturating_add(1);
            used.visitor_calls <= most
        };
        if abuse::charge(Budget::ModelCalls).is_ok()
            && counters::change(self.core, self.tenant, &self.id, count).await?
        {
            return Ok(());
        }
        metrics::model_call("over_budget");
        let detail = "anonymous visitors have used up their share of the language model calls";
        Err(Problem::unprocessable("budget_exhausted", detail))
    }

    /// Counts a call against the tenant's daily budget. The count is committed before the call is sent, so the budget
    /// holds across nodes and restarts.
    async fn consume_daily_quota(&self) -> Result<(), Problem> {
        let (today, most) = (now_ms() / DAY_MS, self.settings.requests_per_day);
        let count = |used: &mut DailyUsage| {
            if used.day < today {
                (used.day, used.calls, used.visitor_calls) = (today, 0, 0);
            }
            used.calls = used.calls.saturating_add(1);
            used.calls <= most
        };
        if counters::change(self.core, self.tenant, &self.id, count).await? {
            return Ok(());
        }
        metrics::model_call("over_budget");
        let detail = format!(
            "the daily budget of {most} language model calls is used up; increase `requests_per_day` in {} to allow more",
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
            .ok_or_else(|| {
                llm_unavailable("the `assistant` resource does not name an existing provider in `llm_provider`")
            })?;
        let key: Option<Secret> = self.resource(model.key.as_ref()).await?;
        let mut text = self.redact(text).await?;
        text.truncate(text.floor_char_boundary(TEXT_MAX_BYTES));
        self.consume_daily_quota().await?;
        let request = CompletionRequest {
            system: task,
            user: text,
            tokens_max,
            schema,
        };
        request
            .send(self.egress, &model, key.as_ref())
            .await
            .map_err(llm_unavailable)
    }

    /// Translates `text` into the language with the code `into`. Fails instead of returning a truncated translation.
    pub(crate) async fn translate(&self, text: String, into: &str) -> Result<Completion, Problem> {
        let task = format!(
            "Translate the user's text into {}. Do not answer it. Write only the translation.",
            language_name(into)
        );
        let tokens_max = 64 + text.len().min(4_000) as u32;
        let completion = self
            .ask(Prompt {
                task,
                text: vec![text],
                tokens_max,
                schema: None,
            })
            .await?;
        if completion.is_truncated {
            Err(llm_unavailable(
                "the translation exceeded the model's output token limit",
            ))
        } else {
            Ok(completion)
        }
    }
}
