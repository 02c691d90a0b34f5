//! Finds the moments at which elapsed-time rules are due under log version 1. [`super::periods`] takes over from there.
//!
//! A timer per rule and conversation would have to be reset by every message. Instead, a periodic scan collects the
//! deadlines up to a horizon. The horizon is less than the shortest period ahead of the log's time, so no period that starts
//! after the scan can end before it. Business hours only delay the end of a period.

use std::collections::{BTreeMap, VecDeque};

use engine::store::state_machine::SharedState;
use policy::calendars::{BusinessClock, CalendarError};
use policy::resources::AutomationTrigger;
use routing::ids::{CalendarId, ConversationId, Millis, TenantId};
use routing::platform::automation::{Cause, ElapsedSince};
use routing::settings::CalendarSettings;

use super::occurrence::{Occurrence, Signal, Subject};
use super::rule::Rule;

const LOOKAHEAD_MAX_MS: u64 = 30_000;
/// How far back business hours are counted.
const LOOKBACK_MS: u64 = 365 * 24 * 3_600_000;
/// The number of conversations that are read under one lock of the state.
pub(super) const SCAN_PAGE: usize = 1_000;

/// Returns the clock for the periods that end by `until_ms`.
pub(super) fn business_clock(settings: &CalendarSettings, until_ms: Millis) -> Result<BusinessClock, CalendarError> {
    BusinessClock::new(settings, until_ms.saturating_sub(LOOKBACK_MS), until_ms)
}

/// Returns the clock of a rule with this calendar, for the periods that end by `until_ms`.
pub(super) fn rule_clock(
    replica: &SharedState,
    tenant: TenantId,
    calendar: Option<CalendarId>,
    until_ms: Millis,
) -> Option<BusinessClock> {
    let Some(id) = calendar else {
        return Some(BusinessClock::always_open());
    };
    let settings = replica.read().tenant(tenant).and_then(|tenant| {
        let (_, calendar, ..) = tenant.calendars().find(|(other, ..)| *other == id)?;
        Some(calendar.settings.clone())
    });
    let clock = settings.and_then(|settings| business_clock(&settings, until_ms).ok());
    if clock.is_none() {
        tracing::warn!(%tenant, calendar = %id, "automation rules cannot run because their calendar is missing or invalid");
    }
    clock
}

pub(super) struct Deadlines {
    /// The sorted lengths of the rules' periods, by calendar and for each of [`ElapsedSince::ALL`].
    periods_ms: BTreeMap<Option<CalendarId>, [Vec<u64>; 4]>,
    horizon_ms: Millis,
    /// The deadlines up to the horizon, earliest first.
    pending: VecDeque<Occurrence>,
}

/// The span of time that one scan covers, on the clock of one calendar.
struct Window {
    calendar: Option<CalendarId>,
    clock: BusinessClock,
    /// The clock's readings at the previous horizon and at the next one.
    readings_ms: [u64; 2],
}

impl Deadlines {
    /// Creates a schedule of the deadlines after `from_ms`.
    pub(super) fn new(rules: &[Rule], from_ms: Millis) -> Self {
        let mut periods_ms = BTreeMap::<_, [Vec<u64>; 4]>::new();
        for rule in rules {
            if let AutomationTrigger::Elapsed {
                since,
                after_ms,
                calendar,
            } = rule.definition.trigger
            {
                let lengths_ms = &mut periods_ms.entry(calendar).or_default()[since as usize];
                if let Err(index) = lengths_ms.binary_search(&after_ms) {
                    lengths_ms.insert(index, after_ms);
                }
            }
        }
        Self {
            horizon_ms: if periods_ms.is_empty() { Millis::MAX } else { from_ms },
            periods_ms,
            pending: VecDeque::new(),
        }
    }

    /// Returns the latest time up to which no deadline remains.
    pub(super) fn clear_until_ms(&self) -> Millis {
        self.pending.front().map_or(self.horizon_ms, |next| next.at_ms - 1)
    }

    /// Removes and returns up to `limit` deadlines that have passed at the log time `at_ms`.
    pub(super) fn take(&mut self, at_ms: Millis, limit: usize) -> Vec<Occurrence> {
        let due = self.pending.partition_point(|next| next.at_ms <= at_ms);
        self.pending.drain(..due.min(limit)).collect()
    }

    /// Scans the conversations if the log time `at_ms` is beyond the horizon.
    pub(super) async fn refill(&mut self, replica: &SharedState, tenant: TenantId, at_ms: Millis) {
        if at_ms <= self.horizon_ms || !self.pending.is_empty() {
            return;
        }
        let lookahead_ms = self
            .periods_ms
            .values()
            .flatten()
            .flatten()
            .copied()
            .fold(LOOKAHEAD_MAX_MS, u64::min);
        let until_ms = at_ms + lookahead_ms - 1;
        let windows = self.windows(replica, tenant, until_ms);
        let mut from = ConversationId(0);
        while let Some(next) = self.scan_page(replica, tenant, from, &windows) {
            from = next;
            tokio::task::yield_now().await;
        }
        self.pending
            .make_contiguous()
            .sort_unstable_by_key(|deadline| deadline.cause);
        self.horizon_ms = until_ms;
    }

    /// Returns the time from the horizon to `until_ms` on each clock, with the calendars' current settings.
    fn windows(&self, replica: &SharedState, tenant: TenantId, until_ms: Millis) -> Vec<Window> {
        let windows = self.periods_ms.keys().filter_map(|&calendar| {
            let clock = rule_clock(replica, tenant, calendar, until_ms)?;
            Some(Window {
                calendar,
                readings_ms: [self.horizon_ms, until_ms].map(|at_ms| clock.reading_ms(at_ms).unwrap_or(0)),
                clock,
            })
        });
        windows.collect()
    }

    /// Returns the first conversation of the next page, if there is one.
    fn scan_page(
        &mut self,
        replica: &SharedState,
        tenant: TenantId,
        from: ConversationId,
        windows: &[Window],
    ) -> Option<ConversationId> {
        let page: Vec<_> = replica
            .read()
            .tenant(tenant)?
            .period_starts(from)
            .take(SCAN_PAGE + 1)
            .collect();
        for window in windows {
            let (calendar, periods_ms) = (window.calendar, &self.periods_ms[&window.calendar]);
            for &(conversation, starts) in page.iter().take(SCAN_PAGE) {
                for since in ElapsedSince::ALL {
                    let periods_ms = &periods_ms[since as usize];
                    let Some(since_ms) = starts[since as usize].filter(|_| !periods_ms.is_empty()) else {
                        continue;
                    };
                    let Some(start_ms) = window.clock.reading_ms(since_ms) else {
                        continue;
                    };
                    let ended_by =
                        |reading_ms| periods_ms.partition_point(|after_ms| start_ms + after_ms <= reading_ms);
                    let [first, end] = window.readings_ms.map(ended_by);
                    self.pending
                        .extend(periods_ms[first..end].iter().filter_map(|&after_ms| {
                            let due_ms = window.clock.deadline_ms(since_ms, after_ms)?;
                            Some(Occurrence {
                                cause: Cause::Elapsed {
                                    due_ms,
                                    conversation,
                                    since,
                                    since_ms,
                                },
                                at_ms: due_ms,
                                subject: Subject::Conversation(conversation),
                                signal: Signal::Elapsed(AutomationTrigger::Elapsed {
                                    since,
                                    after_ms,
                                    calendar,
                                }),
                            })
                        }));
                }
            }
        }
        page.get(SCAN_PAGE).map(|(next, _)| *next)
    }
}
