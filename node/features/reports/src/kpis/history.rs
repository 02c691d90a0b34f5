//! Reads a time range of a tenant's history in pages, so that a large report does not block other work.

use std::collections::BTreeMap;

use engine::AppState;
use engine::query::{self, Query, dated_from, is_full};
use engine::reports::within;
use engine::service::report_cutoff;
use protocol::limits::PAGE_MAX;
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId, Millis, TenantId};
use routing::view::Presence;
use runtime::limits::{GATEWAY_CLOCK_SKEW_MS, REPORT_ROWS_READ_MAX};
use runtime::problem::Problem;

/// A time range of one tenant's history. The end is exclusive.
pub(super) struct HistoryRange<'a> {
    pub state: &'a AppState,
    pub tenant: TenantId,
    pub from_ms: Millis,
    pub until_ms: Millis,
}

impl<'a> HistoryRange<'a> {
    /// Creates a range, or returns `bad_parameter` if it is empty or longer than `hours_max`.
    pub(super) async fn new(
        state: &'a AppState,
        tenant: TenantId,
        (from_ms, until_ms): (Millis, Millis),
        hours_max: u64,
    ) -> Result<Self, Problem> {
        if from_ms >= until_ms || (until_ms - from_ms).div_ceil(3_600_000) > hours_max {
            let why =
                format!("`from_ms` must be before `until_ms`, and the time range must not exceed {hours_max} hours");
            return Err(Problem::bad_request("bad_parameter", why));
        }
        report_cutoff::require_from(state, tenant, from_ms).await?;
        Ok(Self {
            state,
            tenant,
            from_ms,
            until_ms,
        })
    }

    pub(super) fn has(&self, at_ms: Millis) -> bool {
        (self.from_ms..self.until_ms).contains(&at_ms)
    }

    /// Converts the time range to a range of conversation IDs, which encode their creation time. The range is widened
    /// on both sides to allow for clock skew.
    pub(super) fn ids(&self) -> (ConversationId, ConversationId) {
        let from_ms = self.from_ms.saturating_sub(GATEWAY_CLOCK_SKEW_MS);
        let until_ms = self.until_ms.saturating_add(GATEWAY_CLOCK_SKEW_MS);
        (dated_from(from_ms), dated_from(until_ms))
    }

    /// Builds a query for one page of the closed conversations in this time range, starting after the ID `after`.
    pub(super) fn closed(&self, after: Option<ConversationId>) -> query::ClosedConversations {
        let (from_ms, until_ms, limit) = (self.from_ms, self.until_ms, PAGE_MAX);
        query::ClosedConversations {
            from_ms,
            until_ms,
            after,
            limit,
        }
    }

    /// Reads all pages of a query and collects the conversations that started in this time range. `wanted` converts
    /// each conversation, or returns `None` to skip it. Returns a `too_large` error if there are more than `most`
    /// results.
    pub(super) async fn conversations<Q: Query<Output = Vec<ConversationView>>, T>(
        &self,
        page_after: impl Fn(Option<ConversationId>) -> Q,
        most: usize,
        wanted: fn(ConversationView) -> Option<T>,
    ) -> Result<BTreeMap<ConversationId, T>, Problem> {
        let (mut all, mut after) = (BTreeMap::new(), None);
        loop {
            let page = self.state.query(self.tenant, page_after(after)).await?;
            after = page.last().map(|view| view.conversation);
            let is_last = !is_full(&page, PAGE_MAX) || after >= Some(self.ids().1);
            let page = page.into_iter().filter(|view| self.has(view.started_at_ms));
            all.extend(page.filter_map(|view| Some((view.conversation, wanted(view)?))));
            within("the number of conversations in this time range", all.len(), most)?;
            if is_last {
                return Ok(all);
            }
        }
    }

    /// Returns the agent presence changes in this time range, oldest first. The list begins with each agent's last
    /// change before the range, which gives their initial presence.
    pub(super) async fn presences(&self) -> Result<Vec<(AgentId, Millis, Presence)>, Problem> {
        let mut all = self.state.query(self.tenant, query::PresencesAt(self.from_ms)).await?;
        let mut from_ms = self.from_ms;
        while from_ms < self.until_ms {
            let (until_ms, limit) = (self.until_ms, PAGE_MAX);
            let question = query::PresenceChanges {
                from_ms,
                until_ms,
                limit,
            };
            let page = self.state.query(self.tenant, question).await?;
            // A page can end between changes that share a timestamp, so the next page reads that millisecond again.
            from_ms = page.get(PAGE_MAX - 1).map_or(until_ms, |last| last.1.max(from_ms + 1));
            all.extend(page.into_iter().filter(|change| change.1 < from_ms));
            within(
                "the number of presence changes in this time range",
                all.len(),
                REPORT_ROWS_READ_MAX,
            )?;
        }
        Ok(all)
    }
}
