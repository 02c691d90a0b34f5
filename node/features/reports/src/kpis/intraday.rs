//! The intraday report, which reconstructs one day's queue activity minute by minute.

use std::collections::BTreeMap;

use engine::http::input::moment;
use engine::reports::intraday::{LongWait, Peaks};
use engine::{AppState, Reply, query};
use protocol::access::Identity;
use routing::ids::{ConversationId, Millis, QueueId};
use runtime::clock::now_ms;
use runtime::limits::DAY_HOURS_MAX;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::history::HistoryRange;
use super::may_see_customers;

/// The time range of an intraday report.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct IntradayParams {
    /// The start of the day (inclusive), in Unix milliseconds.
    #[serde(deserialize_with = "moment")]
    pub from_ms: Millis,
    /// The end of the day (exclusive), in Unix milliseconds. It can be at most 25 hours after `from_ms`.
    #[serde(deserialize_with = "moment")]
    pub until_ms: Millis,
}

/// The minute-by-minute activity of the conversations that started on one day.
///
/// Each series has one value per elapsed minute: the highest count reached during that minute. Conversations are
/// counted once a second.
#[derive(Debug, PartialEq, Eq, Serialize, ToSchema)]
pub(super) struct IntradayReport {
    /// The combined conversation counts of all queues.
    pub all: IntradayCounts,
    /// The conversation counts of each queue, keyed by queue ID. Each conversation is attributed to the first queue it
    /// entered.
    #[schema(value_type = BTreeMap<String, IntradayCounts>)]
    pub queues: BTreeMap<QueueId, IntradayCounts>,
    /// The peak number of available agents in each minute, without bots.
    pub available: Vec<u32>,
    /// The 50 conversations with the longest waits, longest first.
    pub longest: Vec<IntradayWait>,
}

/// The peak number of conversations in each minute of a day.
#[derive(Debug, PartialEq, Eq, Serialize, ToSchema)]
pub(super) struct IntradayCounts {
    /// The peak number of waiting conversations in each minute. A conversation waits until it first reaches an agent or
    /// ends.
    pub waiting: Vec<u32>,
    /// The peak number of active conversations in each minute. A conversation is active from when it first reaches an
    /// agent until it ends.
    pub serving: Vec<u32>,
}

/// A conversation's initial wait for an agent.
#[derive(Debug, PartialEq, Eq, Serialize, ToSchema)]
pub(super) struct IntradayWait {
    /// The ID of the conversation.
    pub conversation: ConversationId,
    /// The ID of the conversation's customer. Omitted unless the caller has `conversations:read` or `contacts:read`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub customer: Option<String>,
    /// The name or address that the customer gave, if any. Omitted whenever `customer` is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contact_name: Option<String>,
    /// The ID of the first queue in which the conversation waited.
    pub queue: QueueId,
    /// The time at which the conversation started, in Unix milliseconds.
    pub started_at_ms: u64,
    /// The time at which the conversation first reached an agent, in Unix milliseconds. `null` if it has not.
    pub answered_at_ms: Option<u64>,
    /// The time at which the conversation ended, in Unix milliseconds. `null` if it is still open.
    pub ended_at_ms: Option<u64>,
}

impl From<Peaks> for IntradayCounts {
    fn from(Peaks { waiting, serving }: Peaks) -> Self {
        Self { waiting, serving }
    }
}

pub(super) async fn build_report(
    state: &AppState,
    identity: &Identity,
    params: IntradayParams,
) -> Reply<IntradayReport> {
    let range = HistoryRange::new(state, identity.tenant, (params.from_ms, params.until_ms), DAY_HOURS_MAX).await?;
    let intraday = query::Intraday {
        from_ms: range.from_ms,
        until_ms: range.until_ms,
        now_ms: now_ms(),
        scope: identity.queues.clone(),
    };
    let day = *state.query(identity.tenant, intraday).await?;
    let wait = |wait: LongWait| IntradayWait {
        conversation: wait.conversation,
        customer: may_see_customers(identity).then_some(wait.customer.0),
        contact_name: wait.contact_name.filter(|_| may_see_customers(identity)),
        queue: wait.queue,
        started_at_ms: wait.started_at_ms,
        answered_at_ms: wait.answered_at_ms,
        ended_at_ms: wait.ended_at_ms,
    };
    let queues = day.queues.into_iter();
    Ok(axum::Json(IntradayReport {
        all: day.all.into(),
        queues: queues.map(|(queue, peaks)| (queue, peaks.into())).collect(),
        available: day.available,
        longest: day.longest.into_iter().map(wait).collect(),
    }))
}
