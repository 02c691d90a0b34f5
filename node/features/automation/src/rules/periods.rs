//! Finds the conversations in which an elapsed-time rule is due and has not run, from log version 2.
//!
//! A conversation is tested when its time is up, and whenever it changes after that. A periodic scan collects the deadlines
//! until the next one. Everything that is overdue is tested again only at the start, when the routing policy changes, and when
//! queues open or close if a rule tests that, because nothing else can make a rule's conditions true. This sweep reads one
//! page at a time, and its tests come after all others.

use std::collections::{BTreeMap, BTreeSet};

use policy::calendars::BusinessClock;
use policy::resources::AutomationTrigger;
use routing::conditions::Field;
use routing::ids::{CalendarId, ConversationId, Millis};
use routing::platform::automation::{Cause, ElapsedSince};
use routing::state::{Change, ChangeCursor, Tenant};
use runtime::problem::Problem;

use super::deadlines::{SCAN_PAGE, rule_clock};
use super::firing::Evaluator;
use super::occurrence::{Occurrence, Signal, Subject};
use super::rule::Rule;

const SCAN_INTERVAL_MS: u64 = 30_000;
/// The approximate number of tests that one page of a sweep can yield.
const SWEEP_TESTS_MAX: usize = 10_000;

struct TimeRule {
    name: String,
    since: ElapsedSince,
    after_ms: u64,
    calendar: Option<CalendarId>,
    ignore_before_ms: Millis,
}

/// The version of the routing policy and, if a rule tests business hours, whether each calendar is open.
type Hours = (u64, Vec<bool>);

/// The deadline, the conversation, the index of the rule and the start of the period.
type Test = (Millis, ConversationId, usize, Millis);

/// The search for the periods that were already due at some time.
#[derive(Default)]
struct Sweep {
    due_by_ms: Millis,
    /// The first conversation of the next page.
    next: Option<ConversationId>,
    /// The remaining tests of the current page.
    tests: BTreeSet<Test>,
}

pub(super) struct Periods {
    rules: Vec<TimeRule>,
    tests_hours: bool,
    clocks: BTreeMap<Option<CalendarId>, BusinessClock>,
    /// The time of the next scan.
    horizon_ms: Millis,
    /// The hours at the last scan.
    hours: Hours,
    /// The position up to which changes have been read.
    changes: Option<ChangeCursor>,
    /// The tests up to the horizon, except for those of the sweep.
    pending: BTreeSet<Test>,
    sweep: Sweep,
}

impl Periods {
    pub(super) fn new(rules: &[Rule]) -> Self {
        let tests_hours = rules.iter().any(|rule| {
            matches!(rule.definition.trigger, AutomationTrigger::Elapsed { .. })
                && rule.definition.conditions.tests(&Field::BusinessHours)
        });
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
            tests_hours,
            clocks: BTreeMap::new(),
            hours: Hours::default(),
            changes: None,
            pending: BTreeSet::new(),
            sweep: Sweep::default(),
        }
    }

    /// Returns the latest time up to which nothing remains to be tested, apart from the sweep.
    pub(super) fn clear_until_ms(&self) -> Millis {
        let next = self.pending.first();
        next.map_or(self.horizon_ms, |(due_ms, ..)| due_ms.saturating_sub(1))
    }

    /// Returns whether the sweep has more to test.
    pub(super) fn is_sweeping(&self) -> bool {
        self.sweep.next.is_some() || !self.sweep.tests.is_empty()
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
        let mut tests = BTreeSet::new();
        while tests.len() < limit && self.pending.first().is_some_and(|(due_ms, ..)| *due_ms <= at_ms) {
            tests.extend(self.pending.pop_first());
        }
        if tests.len() < limit && self.sweep.tests.is_empty() {
            self.sweep_page(evaluator).await?;
        }
        while tests.len() < limit
            && let Some(test) = self.sweep.tests.pop_first()
        {
            tests.insert(test);
        }
        let mut due = Vec::new();
        for (due_ms, conversation, index, since_ms) in tests {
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
            let calendars = tenant.calendars().filter(|_| self.tests_hours);
            let open = calendars.map(|(.., is_open)| is_open).collect();
            let hours: Hours = (tenant.policy_version(), open);
            (changed, tenant.changes().end(), hours)
        })?;
        self.changes = Some(end);
        let Some(changed) = changed.filter(|_| hours == self.hours) else {
            self.hours = hours;
            self.pending.clear();
            self.sweep = Sweep {
                due_by_ms: at_ms,
                next: Some(ConversationId(0)),
                tests: BTreeSet::new(),
            };
            return self.scan(evaluator, at_ms, at_ms).await;
        };
        for ids in changed.chunks(SCAN_PAGE) {
            let tests = evaluator.read(|tenant| {
                let starts_of = |id| ElapsedSince::ALL.map(|since| tenant.period_start_ms(id, since));
                let page: Vec<_> = ids.iter().map(|id| (*id, starts_of(*id))).collect();
                self.collect(tenant, &page, None, self.horizon_ms)
            })?;
            self.pending.extend(tests);
        }
        if at_ms > self.horizon_ms {
            let known_ms = self.horizon_ms;
            self.scan(evaluator, at_ms, known_ms).await?;
        }
        Ok(())
    }

    /// Moves the horizon, and collects the deadlines up to it, except for those up to `known_ms`.
    async fn scan(&mut self, evaluator: &Evaluator, at_ms: Millis, known_ms: Millis) -> Result<(), Problem> {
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
                let tests = self.collect(tenant, &page, Some(known_ms), self.horizon_ms);
                self.pending.extend(tests);
                rows.next().map(|(id, _)| id)
            })?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Reads the next page of the sweep, if there is one.
    async fn sweep_page(&mut self, evaluator: &Evaluator) -> Result<(), Problem> {
        let Some(from) = self.sweep.next else { return Ok(()) };
        let length = SWEEP_TESTS_MAX.div_ceil(self.rules.len()).min(SCAN_PAGE);
        self.sweep.next = evaluator.read(|tenant| {
            let mut rows = tenant.period_starts(from);
            let page: Vec<_> = rows.by_ref().take(length).collect();
            self.sweep.tests = self.collect(tenant, &page, None, self.sweep.due_by_ms);
            rows.next().map(|(id, _)| id)
        })?;
        tokio::task::yield_now().await;
        Ok(())
    }

    /// Returns a test for each period that is due by `until_ms` but not by `known_ms`, unless its rule is done with it.
    fn collect(
        &self,
        tenant: &Tenant,
        page: &[(ConversationId, [Option<Millis>; 4])],
        known_ms: Option<Millis>,
        until_ms: Millis,
    ) -> BTreeSet<Test> {
        let mut tests = BTreeSet::new();
        for (index, rule) in self.rules.iter().enumerate() {
            let Some(clock) = self.clocks.get(&rule.calendar) else {
                continue;
            };
            let first_ms = known_ms.map_or(0, |known_ms| clock.started_before_ms(known_ms, rule.after_ms));
            let starts_ms = first_ms.max(rule.ignore_before_ms)..clock.started_before_ms(until_ms, rule.after_ms);
            let mut handled_periods = None;
            for &(id, starts) in page {
                let Some(since_ms) = starts[rule.since as usize].filter(|since_ms| starts_ms.contains(since_ms)) else {
                    continue;
                };
                let is_handled = handled_periods.get_or_insert_with(|| tenant.handled_periods(&rule.name, rule.since));
                if !is_handled(id, since_ms) {
                    // A period that is older than the clock has no deadline on it.
                    let due_ms = clock.deadline_ms(since_ms, rule.after_ms).unwrap_or(0);
                    tests.insert((due_ms, id, index, since_ms));
                }
            }
        }
        tests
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
