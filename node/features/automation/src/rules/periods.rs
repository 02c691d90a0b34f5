//! Finds the conversations in which an elapsed-time rule is due and has not run, from log version 2.
//!
//! A conversation is tested when its time is up, and whenever it changes after that. A periodic scan collects the deadlines
//! until the next one. Everything that is overdue is tested again only at the start, when queues open or close, and when the
//! routing policy changes, because nothing else can make a rule's conditions true.

use std::collections::{BTreeMap, BTreeSet};

use policy::calendars::BusinessClock;
use policy::resources::AutomationTrigger;
use routing::ids::{CalendarId, ConversationId, Millis};
use routing::platform::automation::{Cause, ElapsedSince};
use routing::state::{Change, ChangeCursor, Tenant};
use runtime::problem::Problem;

use super::deadlines::{SCAN_PAGE, rule_clock};
use super::firing::Evaluator;
use super::occurrence::{Occurrence, Signal, Subject};
use super::rule::Rule;

const SCAN_INTERVAL_MS: u64 = 30_000;

struct TimeRule {
    name: String,
    since: ElapsedSince,
    after_ms: u64,
    calendar: Option<CalendarId>,
    ignore_before_ms: Millis,
}

/// The version of the routing policy, and whether each calendar is open.
type Hours = (u64, Vec<bool>);

pub(super) struct Periods {
    rules: Vec<TimeRule>,
    clocks: BTreeMap<Option<CalendarId>, BusinessClock>,
    /// The time of the next scan.
    horizon_ms: Millis,
    /// The hours at the last scan.
    hours: Hours,
    /// The position up to which changes have been read.
    changes: Option<ChangeCursor>,
    /// The tests up to the horizon, as the deadline, the conversation, the index of the rule and the start of the period.
    pending: BTreeSet<(Millis, ConversationId, usize, Millis)>,
}

impl Periods {
    pub(super) fn new(rules: &[Rule]) -> Self {
        let rules = rules.iter().filter_map(|rule| match rule.definition.trigger {
            AutomationTrigger::Elapsed {
                since,
                after_ms,
                calendar,
            } => Some(TimeRule {
                name: rule.name.clone(),
                since,
                after_ms,
                calendar,
                ignore_before_ms: rule.definition.ignore_before_ms.unwrap_or(0),
            }),
            _ => None,
        });
        let rules: Vec<TimeRule> = rules.collect();
        Self {
            horizon_ms: if rules.is_empty() { Millis::MAX } else { 0 },
            rules,
            clocks: BTreeMap::new(),
            hours: Hours::default(),
            changes: None,
            pending: BTreeSet::new(),
        }
    }

    /// Returns the latest time up to which nothing remains to be tested.
    pub(super) fn clear_until_ms(&self) -> Millis {
        let next = self.pending.first();
        next.map_or(self.horizon_ms, |(due_ms, ..)| due_ms.saturating_sub(1))
    }

    /// Removes and returns up to `limit` tests that are due at the log time `at_ms`.
    pub(super) async fn take(
        &mut self,
        evaluator: &Evaluator,
        at_ms: Millis,
        limit: usize,
    ) -> Result<Vec<Occurrence>, Problem> {
        if !self.rules.is_empty() {
            self.refill(evaluator, at_ms).await?;
        }
        let mut due = Vec::new();
        while let Some(&(due_ms, conversation, index, since_ms)) = self.pending.first()
            && due_ms <= at_ms
            && due.len() < limit
        {
            self.pending.pop_first();
            let rule = &self.rules[index];
            due.push(Occurrence {
                cause: Cause::Elapsed {
                    due_ms,
                    conversation,
                    since: rule.since,
                    since_ms,
                },
                // An old deadline does not mean that the runner is late.
                at_ms,
                subject: Subject::Conversation(conversation),
                signal: Signal::Overdue(rule.name.clone()),
            });
        }
        Ok(due)
    }

    async fn refill(&mut self, evaluator: &Evaluator, at_ms: Millis) -> Result<(), Problem> {
        let (changed, end, hours) = evaluator.read(|tenant| {
            let changed = self.changes.as_ref().and_then(|cursor| changed_since(tenant, cursor));
            let open = tenant.calendars().map(|(.., is_open)| is_open).collect();
            let hours: Hours = (tenant.policy_version(), open);
            (changed, tenant.changes().end(), hours)
        })?;
        self.changes = Some(end);
        let Some(changed) = changed.filter(|_| hours == self.hours) else {
            self.hours = hours;
            self.pending.clear();
            return self.scan(evaluator, at_ms, None).await;
        };
        for ids in changed.chunks(SCAN_PAGE) {
            evaluator.read(|tenant| {
                let starts_of = |id| ElapsedSince::ALL.map(|since| tenant.period_start_ms(id, since));
                let page: Vec<_> = ids.iter().map(|id| (*id, starts_of(*id))).collect();
                self.collect(tenant, &page, None);
            })?;
        }
        if at_ms > self.horizon_ms {
            let known_ms = Some(self.horizon_ms);
            self.scan(evaluator, at_ms, known_ms).await?;
        }
        Ok(())
    }

    /// Moves the horizon, and collects the deadlines up to it, except for those up to `known_ms`.
    async fn scan(&mut self, evaluator: &Evaluator, at_ms: Millis, known_ms: Option<Millis>) -> Result<(), Problem> {
        self.horizon_ms = at_ms + SCAN_INTERVAL_MS;
        self.clocks.clear();
        let calendars: BTreeSet<_> = self.rules.iter().map(|rule| rule.calendar).collect();
        for calendar in calendars {
            if let Some(clock) = rule_clock(&evaluator.replica, evaluator.tenant, calendar, self.horizon_ms) {
                self.clocks.insert(calendar, clock);
            }
        }
        let mut next = Some(ConversationId(0));
        while let Some(from) = next {
            next = evaluator.read(|tenant| {
                let mut rows = tenant.period_starts(from);
                let page: Vec<_> = rows.by_ref().take(SCAN_PAGE).collect();
                self.collect(tenant, &page, known_ms);
                rows.next().map(|(id, _)| id)
            })?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Schedules a test for each period that is due by the horizon but not by `known_ms`, unless its rule is done with it.
    fn collect(&mut self, tenant: &Tenant, page: &[(ConversationId, [Option<Millis>; 4])], known_ms: Option<Millis>) {
        for (index, rule) in self.rules.iter().enumerate() {
            let Some(clock) = self.clocks.get(&rule.calendar) else {
                continue;
            };
            let first_ms = known_ms.map_or(0, |known_ms| clock.started_before_ms(known_ms, rule.after_ms));
            let starts_ms =
                first_ms.max(rule.ignore_before_ms)..clock.started_before_ms(self.horizon_ms, rule.after_ms);
            let mut handled_periods = None;
            for &(id, starts) in page {
                let Some(since_ms) = starts[rule.since as usize].filter(|since_ms| starts_ms.contains(since_ms)) else {
                    continue;
                };
                let is_handled = handled_periods.get_or_insert_with(|| tenant.handled_periods(&rule.name));
                if !is_handled(id, since_ms) {
                    // A period that is older than the clock has no deadline on it.
                    let due_ms = clock.deadline_ms(since_ms, rule.after_ms).unwrap_or(0);
                    self.pending.insert((due_ms, id, index, since_ms));
                }
            }
        }
    }
}

/// Returns the conversations that changed after `cursor`, or `None` if any may have.
fn changed_since(tenant: &Tenant, cursor: &ChangeCursor) -> Option<Vec<ConversationId>> {
    let ids = tenant.changes().since(cursor)?.filter_map(|change| match change {
        Change::Conversation(id) => Some(id),
        _ => None,
    });
    Some(Vec::from_iter(BTreeSet::from_iter(ids)))
}
