//! Recomputes a day's KPIs from its transcripts alone, independently of the state and its counters.

use std::collections::{BTreeMap, BTreeSet};

use routing::command::{Author, Role, ScheduleUntil};
use routing::event::{CloseOutcome, Entry, EntryKind, UnassignReason};
use routing::ids::{AgentId, Millis, QueueId};

/// A conversation's initial queue, channel and start time, and all of its transcript entries.
pub(super) struct Transcript {
    pub entered: QueueId,
    pub channel: String,
    pub started_at_ms: Millis,
    pub entries: Vec<Entry>,
}

/// The queue settings that are needed to recompute KPIs and that the transcripts do not contain.
pub(super) struct Rules {
    pub target_ms: u64,
    /// The periods in which the queue is closed, as (start, end) in ascending order.
    pub closed: Vec<(Millis, Millis)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub offered: u64,
    pub answered: u64,
    pub answered_in_time: u64,
    pub waited_ms: u64,
    pub abandoned: u64,
    pub abandoned_in_time: u64,
    pub abandoned_after_ms: u64,
    pub replied: u64,
    pub reply_ms: u64,
    pub closed: u64,
    pub solved: u64,
    pub solved_after_ms: u64,
    pub cold: u64,
    pub warm: u64,
    pub ratings: u64,
    pub satisfied: u64,
}

/// The recomputed KPI totals, per queue and across all customers.
#[derive(Default)]
pub(super) struct Counted {
    pub queues: BTreeMap<QueueId, Totals>,
    pub all: Totals,
}

/// A customer's wait for a first reply.
#[derive(Clone, Copy)]
struct Wait {
    arrived_ms: Millis,
    since_ms: Millis,
    /// The milliseconds spent snoozed or outside business hours, to be deducted from the wait. The first value counts
    /// from `came_ms` and the second from `since_ms`.
    rest_ms: (u64, u64),
}

struct Reader<'a> {
    rules: &'a BTreeMap<QueueId, Rules>,
    counted: &'a mut Counted,
    telephone: bool,
    queue: QueueId,
    of_queue: Option<Wait>,
    of_customer: Option<Wait>,
    /// Whether an agent has replied since the conversation started or was reopened.
    answered: bool,
    owner: Option<AgentId>,
    met_ms: Millis,
    /// The start and end of the current snooze.
    off: Option<(Millis, Millis)>,
    /// The time at which the conversation last started waiting in a queue, if it has no assignee.
    alone_ms: Option<Millis>,
    /// The total time for which the conversation was snoozed, closed or queued outside business hours, in milliseconds.
    rest_ms: u64,
    confer: BTreeSet<AgentId>,
}

/// Recomputes the KPI totals from one day's transcripts. The day ends at `end_ms`.
pub(super) fn recount<'a>(
    day: impl Iterator<Item = &'a Transcript>,
    rules: &BTreeMap<QueueId, Rules>,
    end_ms: Millis,
) -> Counted {
    let mut counted = Counted::default();
    for one in day {
        read(one, rules, end_ms, &mut counted);
    }
    counted
}

fn read(one: &Transcript, rules: &BTreeMap<QueueId, Rules>, end_ms: Millis, counted: &mut Counted) {
    let arrival = wait(one.started_at_ms);
    let mut r = Reader {
        rules,
        counted,
        telephone: one.channel == "voice",
        queue: one.entered,
        of_queue: Some(arrival),
        of_customer: Some(arrival),
        answered: false,
        owner: None,
        met_ms: 0,
        off: None,
        alone_ms: Some(one.started_at_ms),
        rest_ms: 0,
        confer: BTreeSet::new(),
    };
    let mut ended_ms = None;
    let (mut handed_over, mut gone) = (false, None);
    for Entry { at_ms, kind, .. } in &one.entries {
        let at_ms = *at_ms;
        if let Some((from_ms, until_ms)) = r.off.filter(|(_, until_ms)| *until_ms <= at_ms) {
            r.is_back(from_ms, until_ms);
        }
        r.opens_before(at_ms);
        match kind {
            EntryKind::Message { author, .. } => match author {
                Author::Agent { .. } => r.word(at_ms, true),
                Author::Participant { agent } if r.confer.contains(agent) => r.word(at_ms, true),
                Author::Customer if r.off.is_some() => {
                    let (from_ms, _) = r.off.expect("it is snoozed");
                    r.is_back(from_ms, at_ms);
                }
                _ => {}
            },
            EntryKind::ParticipantJoined { agent, role } => match role {
                Role::Conference => _ = r.confer.insert(*agent),
                _ => _ = r.confer.remove(agent),
            },
            EntryKind::ParticipantLeft { agent, .. } => {
                r.confer.remove(agent);
                gone = Some(*agent);
            }
            EntryKind::Left { reason, .. } => {
                (r.owner, gone, r.alone_ms) = (None, None, Some(at_ms));
                handed_over = *reason == UnassignReason::Transferred;
                if handed_over {
                    // Count a cold transfer. It becomes a warm one if a participant takes over next.
                    r.update_totals(|totals| totals.cold += 1);
                }
            }
            EntryKind::Joined { agent } | EntryKind::TookOver { agent } => {
                let was_there = r.confer.remove(agent) || gone == Some(*agent);
                if std::mem::take(&mut handed_over) && was_there {
                    r.update_totals(|totals| (totals.cold, totals.warm) = (totals.cold - 1, totals.warm + 1));
                }
                (r.owner, r.met_ms, r.alone_ms) = (Some(*agent), at_ms, None);
                if r.telephone {
                    r.word(at_ms, false);
                }
            }
            EntryKind::Moved { queue } if *queue != r.queue => {
                (r.queue, handed_over) = (*queue, false);
                (r.of_queue, r.alone_ms) = (Some(wait(at_ms)), Some(at_ms));
            }
            EntryKind::CallbackRequested { .. } => r.telephone = true,
            EntryKind::Scheduled { schedule } => {
                let ScheduleUntil::At { at_ms: until_ms } = schedule.until else {
                    panic!("this test snoozes only until a fixed time");
                };
                r.off = Some((r.off.map_or(at_ms, |(from_ms, _)| from_ms), until_ms));
                r.alone_ms = None;
            }
            EntryKind::Closed { outcome } => {
                if let Some((from_ms, _)) = r.off.take() {
                    r.rest_ms += at_ms - from_ms;
                    (r.of_queue, r.of_customer) = (None, None);
                }
                let took_ms = at_ms - one.started_at_ms - r.rest_ms;
                r.ends(at_ms, *outcome, took_ms);
                (ended_ms, r.alone_ms) = (Some(at_ms), None);
            }
            EntryKind::Reopened => {
                r.rest_ms += at_ms - ended_ms.take().expect("it was closed");
                (r.of_queue, r.of_customer) = (Some(wait(at_ms)), Some(wait(at_ms)));
                (r.answered, r.owner, r.telephone) = (false, None, one.channel == "voice");
                r.alone_ms = Some(at_ms);
                r.confer.clear();
            }
            EntryKind::Rated { rating, .. } => r.update_totals(|totals| {
                totals.ratings += 1;
                totals.satisfied += u64::from(*rating > 3);
            }),
            _ => {}
        }
    }
    // A conversation that is still waiting counts as offered, unless it is snoozed.
    if let Some((from_ms, until_ms)) = r.off.filter(|(_, until_ms)| *until_ms <= end_ms) {
        r.is_back(from_ms, until_ms);
    }
    if r.off.is_none() {
        let (of_queue, of_customer) = (r.of_queue.is_some(), r.of_customer.is_some());
        r.counted.queues.entry(r.queue).or_default().offered += u64::from(of_queue);
        r.counted.all.offered += u64::from(of_customer);
    }
}

fn wait(at_ms: Millis) -> Wait {
    Wait {
        arrived_ms: at_ms,
        since_ms: at_ms,
        rest_ms: (0, 0),
    }
}

impl Reader<'_> {
    /// Applies `add` to both the current queue's KPI totals and the overall totals.
    fn update_totals(&mut self, add: impl Fn(&mut Totals)) {
        add(self.counted.queues.entry(self.queue).or_default());
        add(&mut self.counted.all);
    }

    /// Deducts the time spent queued outside business hours from the conversation's wait. Only closed periods that
    /// ended before `at_ms` are counted.
    fn opens_before(&mut self, at_ms: Millis) {
        let Some(alone_ms) = self.alone_ms else { return };
        let opened = self.rules[&self.queue].closed.iter();
        for (closed_ms, opens_ms) in opened.filter(|(_, opens_ms)| (alone_ms..at_ms).contains(opens_ms)) {
            let rest_ms = opens_ms - alone_ms.max(*closed_ms);
            self.rest_ms += rest_ms;
            for wait in [&mut self.of_queue, &mut self.of_customer].into_iter().flatten() {
                wait.rest_ms = (wait.rest_ms.0 + rest_ms, wait.rest_ms.1 + rest_ms);
            }
            self.alone_ms = Some(opens_ms + 1);
        }
    }

    fn is_back(&mut self, from_ms: Millis, at_ms: Millis) {
        (self.off, self.alone_ms) = (None, Some(at_ms));
        self.rest_ms += at_ms - from_ms;
        let again = |before: Wait| Wait {
            since_ms: at_ms,
            rest_ms: (before.rest_ms.0 + at_ms - from_ms, 0),
            ..before
        };
        self.of_queue = Some(self.of_queue.map_or(wait(at_ms), again));
        self.of_customer = self.of_customer.map(again);
    }

    /// Records that an agent answered the customer. `written` is true for a message, and false if the agent answered a
    /// phone call.
    fn word(&mut self, at_ms: Millis, written: bool) {
        self.answered = true;
        let target_ms = self.rules[&self.queue].target_ms;
        for (wait, customer) in [(self.of_queue.take(), false), (self.of_customer.take(), true)] {
            let Some(wait) = wait else { continue };
            let waited_ms = self.met_ms - wait.since_ms - wait.rest_ms.1;
            let reply_ms = at_ms - wait.arrived_ms - wait.rest_ms.0;
            let totals = match customer {
                true => &mut self.counted.all,
                false => self.counted.queues.entry(self.queue).or_default(),
            };
            totals.offered += 1;
            totals.answered += 1;
            totals.answered_in_time += u64::from(waited_ms <= target_ms);
            totals.waited_ms += waited_ms;
            if written {
                totals.replied += 1;
                totals.reply_ms += reply_ms;
            }
        }
    }

    fn ends(&mut self, at_ms: Millis, outcome: CloseOutcome, took_ms: u64) {
        let gave_up = matches!(outcome, CloseOutcome::Abandoned | CloseOutcome::ShortAbandoned);
        assert!(
            !gave_up || self.of_queue.is_some(),
            "an answered wait cannot end in abandonment"
        );
        assert!(
            outcome != CloseOutcome::Answered || self.answered,
            "closed as answered without a reply"
        );
        let target_ms = self.rules[&self.queue].target_ms;
        for (wait, customer) in [(self.of_queue.take(), false), (self.of_customer.take(), true)] {
            let Some(wait) = wait else { continue };
            let still_closed = self.rules[&self.queue]
                .closed
                .iter()
                .any(|(from, to)| (*from..*to).contains(&at_ms));
            let waited_ms = match still_closed && self.owner.is_none() {
                true => 0,
                false => at_ms - wait.since_ms - wait.rest_ms.1,
            };
            let totals = match customer {
                true => &mut self.counted.all,
                false => self.counted.queues.entry(self.queue).or_default(),
            };
            totals.offered += 1;
            if gave_up {
                totals.abandoned += 1;
                totals.abandoned_in_time += u64::from(waited_ms <= target_ms);
                totals.abandoned_after_ms += waited_ms;
            }
        }
        // A conversation that was back in a queue when it closed does not count as resolved.
        let solved = self.answered && outcome == CloseOutcome::Answered && self.owner.is_some();
        self.update_totals(|totals| {
            totals.closed += 1;
            totals.solved += u64::from(solved);
            totals.solved_after_ms += if solved { took_ms } else { 0 };
        });
        self.owner = None;
    }
}
