//! The intraday report, which reconstructs one day's queue activity minute by minute.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use engine::http::input::moment;
use engine::query::{self, ConversationFilter};
use engine::{AppState, Reply};
use protocol::access::Identity;
use protocol::limits::PAGE_MAX;
use routing::event::{ConversationView, Phase};
use routing::ids::{AgentId, ConversationId, Millis, QueueId};
use routing::view::Presence;
use runtime::clock::now_ms;
use runtime::limits::{DAY_HOURS_MAX, DAY_LONGEST, REPORT_ROWS_READ_MAX};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::history::HistoryRange;
use super::may_see_customers;

const MINUTE_MS: u64 = 60_000;

/// The time range of an intraday report.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct IntradayParams {
    /// The start of the day (inclusive), in Unix milliseconds.
    #[serde(deserialize_with = "moment")]
    pub from_ms: Millis,
    /// The end of the day (exclusive), in Unix milliseconds. It can be at most 25 hours after `from_ms`.
    #[serde(deserialize_with = "moment")]
    pub until_ms: Millis,
}

/// The minute-by-minute activity of the conversations that started on one day.
///
/// Each series has one value per elapsed minute: the highest count reached during that minute.
#[derive(Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct IntradayReport {
    /// The combined conversation counts of all queues.
    pub all: IntradayCounts,
    /// The conversation counts of each queue, keyed by queue ID. Each conversation is attributed to the first queue it
    /// entered.
    #[schema(value_type = BTreeMap<String, IntradayCounts>)]
    pub queues: BTreeMap<QueueId, IntradayCounts>,
    /// The peak number of available agents in each minute.
    pub available: Vec<u32>,
    /// The 50 conversations with the longest waits, longest first.
    pub longest: Vec<IntradayWait>,
}

/// The peak number of conversations in each minute of a day.
#[derive(Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct IntradayCounts {
    /// The peak number of waiting conversations in each minute. A conversation waits until it first reaches an agent or
    /// ends.
    pub waiting: Vec<u32>,
    /// The peak number of active conversations in each minute. A conversation is active from when it first reaches an
    /// agent until it ends.
    pub serving: Vec<u32>,
}

/// A conversation's initial wait for an agent.
#[derive(Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct IntradayWait {
    /// The ID of the conversation.
    pub conversation: ConversationId,
    /// The ID of the conversation's customer. Omitted unless the caller has `conversations:read` or `contacts:read`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub customer: Option<String>,
    /// The ID of the first queue in which the conversation waited.
    pub queue: QueueId,
    /// The time at which the conversation started, in Unix milliseconds.
    pub started_at_ms: u64,
    /// The time at which the conversation first reached an agent, in Unix milliseconds. `null` if it has not.
    pub answered_at_ms: Option<u64>,
    /// The time at which the conversation ended, in Unix milliseconds. `null` if it is still open.
    pub ended_at_ms: Option<u64>,
}

impl IntradayWait {
    fn of(view: ConversationView) -> Option<Self> {
        let is_put_off = view.phase == Phase::Scheduled && view.answered_at_ms.is_none();
        Some(Self {
            conversation: view.conversation,
            customer: Some(view.customer.0),
            queue: view.entered.filter(|_| !is_put_off)?,
            started_at_ms: view.started_at_ms,
            answered_at_ms: view.answered_at_ms,
            ended_at_ms: view.ended_at_ms,
        })
    }

    fn waited_until_ms(&self) -> Option<Millis> {
        self.answered_at_ms.or(self.ended_at_ms)
    }
}

pub(crate) async fn build_report(
    state: &AppState,
    identity: &Identity,
    params: IntradayParams,
) -> Reply<IntradayReport> {
    let (tenant, scope) = (identity.tenant, &identity.queues);
    let past = HistoryRange::new(state, tenant, (params.from_ms, params.until_ms), DAY_HOURS_MAX)?;
    let open = |after: Option<ConversationId>| query::Conversations {
        filter: ConversationFilter::All,
        after: after.or(Some(past.ids().0)),
        limit: PAGE_MAX,
    };
    let open = past.conversations(open, REPORT_ROWS_READ_MAX, IntradayWait::of).await?;
    let closed = |after| past.closed(after);
    let mut all = past
        .conversations(closed, REPORT_ROWS_READ_MAX, IntradayWait::of)
        .await?;
    all.extend(open);
    let now_ms = now_ms();
    let minutes = MinuteRange(past.from_ms, past.until_ms.min(now_ms));
    let mut presences = past.presences().await?;
    if !scope.is_all() {
        all.retain(|_, wait| scope.contains(wait.queue));
        let (_, agents) = engine::service::reads::routing_config(state, tenant).await?;
        presences.retain(|(agent, ..)| agents.get(agent).is_some_and(|settings| scope.has_agent(settings)));
    }
    let mut report = minutes.day(all.into_values().collect(), &presences, now_ms);
    if !may_see_customers(identity) {
        for wait in &mut report.longest {
            wait.customer = None;
        }
    }
    Ok(axum::Json(report))
}

/// The start (inclusive) and end (exclusive) of a report, in Unix milliseconds.
struct MinuteRange(Millis, Millis);

impl MinuteRange {
    fn day(
        &self,
        mut all: Vec<IntradayWait>,
        presences: &[(AgentId, Millis, Presence)],
        now_ms: Millis,
    ) -> IntradayReport {
        all.sort_by_key(|one| one.queue);
        let queues = all.chunk_by(|a, b| a.queue == b.queue);
        let queues = queues.map(|some| (some[0].queue, self.counts(some))).collect();
        let mut there = BTreeSet::new();
        let changes = presences.iter().filter_map(|(agent, at_ms, presence)| match presence {
            Presence::Available => there.insert(agent).then_some((*at_ms, 1)),
            _ => there.remove(agent).then_some((*at_ms, -1)),
        });
        let (counts, available) = (self.counts(&all), self.peak_per_minute(changes.collect()));
        all.sort_by_key(|one| {
            Reverse(
                one.waited_until_ms()
                    .unwrap_or(now_ms)
                    .saturating_sub(one.started_at_ms),
            )
        });
        all.truncate(DAY_LONGEST);
        IntradayReport {
            all: counts,
            queues,
            available,
            longest: all,
        }
    }

    fn counts(&self, some: &[IntradayWait]) -> IntradayCounts {
        let span = |from_ms, until_ms: Option<Millis>| [(from_ms, 1), (until_ms.unwrap_or(Millis::MAX), -1)];
        let waits = some
            .iter()
            .flat_map(|one| span(one.started_at_ms, one.waited_until_ms()));
        let services = some
            .iter()
            .filter_map(|one| Some(span(one.answered_at_ms?, one.ended_at_ms)));
        IntradayCounts {
            waiting: self.peak_per_minute(waits.collect()),
            serving: self.peak_per_minute(services.flatten().collect()),
        }
    }

    /// Returns the peak of a counter in each minute, given its changes as `(time, delta)` pairs.
    fn peak_per_minute(&self, mut changes: Vec<(Millis, i32)>) -> Vec<u32> {
        changes.sort_unstable();
        let (mut changes, mut count) = (changes.into_iter().peekable(), 0);
        let in_minute = |from_ms: Millis| {
            let mut most = count;
            while let Some((at_ms, by)) = changes.next_if(|(at_ms, _)| *at_ms < from_ms + MINUTE_MS) {
                count += by;
                most = if at_ms <= from_ms { count } else { most.max(count) };
            }
            u32::try_from(most).unwrap_or(0)
        };
        (self.0..self.1).step_by(MINUTE_MS as usize).map(in_minute).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_minute_reports_its_peak_count() {
        let ms = |seconds: u64| 600_000 + seconds * 1_000;
        let wait = |id, queue, began, answered: Option<u64>, ended: Option<u64>| IntradayWait {
            conversation: ConversationId(id),
            customer: None,
            queue: QueueId(queue),
            started_at_ms: ms(began),
            answered_at_ms: answered.map(ms),
            ended_at_ms: ended.map(ms),
        };
        let all = vec![
            wait(1, 1, 5, Some(10), Some(120)),
            wait(2, 2, 10, None, Some(70)),
            wait(3, 1, 65, None, None),
        ];
        let presences = [
            (AgentId(1), 0, Presence::Available),
            (AgentId(2), 1, Presence::Offline),
            (AgentId(1), ms(3), Presence::Available),
            (AgentId(1), ms(61), Presence::Draining),
        ];
        let day = MinuteRange(ms(0), ms(170)).day(all, &presences, ms(170));
        assert_eq!((day.all.waiting, day.all.serving), (vec![1, 2, 1], vec![1, 1, 0]));
        assert_eq!(day.queues[&QueueId(2)].waiting, [1, 1, 0]);
        assert_eq!(day.available, [1, 1, 0]);
        let longest: Vec<_> = day.longest.iter().map(|one| one.conversation.0).collect();
        assert_eq!(longest, [3, 2, 1]);
    }
}
