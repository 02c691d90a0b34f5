//! Reading a period page by page, so that nothing else waits for it.

use std::collections::BTreeMap;

use engine::AppState;
use engine::query::{self, Query, dated_from, is_full};
use engine::reports::within;
use protocol::limits::PAGE_MAX;
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId, Millis, TenantId};
use routing::view::Presence;
use runtime::limits::{GATEWAY_CLOCK_SKEW_MS, PRESENCES_BEFORE_MS, REPORT_ROWS_READ_MAX};
use runtime::problem::Problem;

/// A period of a tenant.
pub(super) struct HistoryRange<'a> {
    pub state: &'a AppState,
    pub tenant: TenantId,
    pub from_ms: Millis,
    pub until_ms: Millis,
}

impl<'a> HistoryRange<'a> {
    /// Refused when it is empty, or longer than `hours_max`.
    pub(super) fn new(
        state: &'a AppState,
        tenant: TenantId,
        (from_ms, until_ms): (Millis, Millis),
        hours_max: u64,
    ) -> Result<Self, Problem> {
        if from_ms >= until_ms || (until_ms - from_ms).div_ceil(3_600_000) > hours_max {
            let why = format!("from_ms has to be before until_ms, by {hours_max} hours at most");
            return Err(Problem::bad_request("bad_parameter", why));
        }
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

    /// All conversations that began in it have ids between these.
    pub(super) fn ids(&self) -> (ConversationId, ConversationId) {
        let from_ms = self.from_ms.saturating_sub(GATEWAY_CLOCK_SKEW_MS);
        let until_ms = self.until_ms.saturating_add(GATEWAY_CLOCK_SKEW_MS);
        (dated_from(from_ms), dated_from(until_ms))
    }

    /// The question for a page of those that have ended.
    pub(super) fn closed(&self, after: Option<ConversationId>) -> query::ClosedConversations {
        let (from_ms, until_ms, limit) = (self.from_ms, self.until_ms, PAGE_MAX);
        query::ClosedConversations {
            from_ms,
            until_ms,
            after,
            limit,
        }
    }

    /// What is wanted of those that began in it, of all pages of a question. Refused when they are more than `most`.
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
            within("conversations (ask for a shorter period)", all.len(), most)?;
            if is_last {
                return Ok(all);
            }
        }
    }

    /// Changes of presence in order of time, beginning with each agent's last one before it.
    pub(super) async fn presences(&self) -> Result<Vec<(AgentId, Millis, Presence)>, Problem> {
        let (mut before, mut during) = (BTreeMap::new(), Vec::new());
        let mut from_ms = self.from_ms.saturating_sub(PRESENCES_BEFORE_MS);
        while from_ms < self.until_ms {
            let (until_ms, limit) = (self.until_ms, PAGE_MAX);
            let question = query::PresenceChanges {
                from_ms,
                until_ms,
                limit,
            };
            let page = self.state.query(self.tenant, question).await?;
            // A page may end within a millisecond; the next has all of that one, if it fits.
            from_ms = page.get(PAGE_MAX - 1).map_or(until_ms, |last| last.1.max(from_ms + 1));
            for change in page.into_iter().filter(|change| change.1 < from_ms) {
                match self.has(change.1) {
                    true => during.push(change),
                    false => _ = before.insert(change.0, change),
                }
            }
            within(
                "changes of presence (ask for a shorter period)",
                during.len(),
                REPORT_ROWS_READ_MAX,
            )?;
        }
        let mut all: Vec<_> = before.into_values().collect();
        all.sort_by_key(|change| change.1);
        all.extend(during);
        Ok(all)
    }
}
