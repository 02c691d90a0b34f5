//! Converts a conversation's transcript into steps that the simulator can replay.

use routing::command::{Schedule, ScheduleUntil, TransferTarget};
use routing::event::{CloseOutcome, ConversationView, Entry, EntryKind, UnassignReason};
use routing::ids::{AgentId, Millis};
use routing::simulation::{Step, StepAction};

/// How long a transferred conversation waits exclusively for the target agent, in milliseconds. Transcripts do not
/// record the actual value.
const TRANSFER_WAIT_MS: u64 = 60_000;

/// The timeline of one conversation, which [`extract`] reconstructs from its transcript for replay.
#[derive(Debug, Default)]
pub(super) struct Scenario {
    pub steps: Vec<Step>,
    pub answered_at_ms: Option<Millis>,
    pub waited_ms: Option<u64>,
    pub first_end: Option<(Millis, CloseOutcome)>,
    pub schedule: Option<Schedule>,
    pub offers_failed: u32,
}

/// The working state of [`extract`] as it iterates over a transcript.
struct Extractor<'a> {
    extracted: Scenario,
    entries: &'a [Entry],
    /// The time of the previous replay step, or of the assignment if that is later. `None` while no agent is assigned.
    since_ms: Option<Millis>,
    /// Handling time to add to the next replay step's delay, in milliseconds. It accumulates when an assignment ends
    /// involuntarily, for example because the agent lost their connection.
    over_ms: u64,
    /// The time at which the conversation started waiting.
    waits_since_ms: Millis,
    /// The total time that the conversation has been assigned to agents so far, in milliseconds.
    held_ms: u64,
    /// Whether the conversation is currently closed. While it is, a participant's departure is not recorded as an
    /// action to replay.
    closed: bool,
}

/// Extracts a scenario from a transcript, with one step for each deliberate agent action.
///
/// Involuntary events, such as an unassignment after a lost connection, are not steps. The simulation derives them
/// again from the presence history and the policy.
pub(super) fn extract(view: &ConversationView, entries: &[Entry]) -> Scenario {
    let mut extractor = Extractor {
        extracted: Scenario::default(),
        entries,
        since_ms: None,
        over_ms: 0,
        waits_since_ms: view.started_at_ms,
        held_ms: 0,
        closed: false,
    };
    let mut epochs_known = 0;
    for (at, entry) in entries.iter().enumerate() {
        // Every reopening, unassignment and offer advances the epoch. A warm transfer advances it only once. Any
        // remaining epochs are failed offers.
        epochs_known += match entry.kind {
            EntryKind::Reopened | EntryKind::Left { .. } => 1,
            EntryKind::Joined { agent } if !extractor.was_there(at, agent) => 1,
            _ => 0,
        };
        extractor.record_entry(at, entry);
    }
    let Extractor {
        mut extracted,
        held_ms,
        waits_since_ms,
        ..
    } = extractor;
    // Transcripts do not record wrap-up, so attribute the remaining handling time to it.
    let wrap_ms = view.served_ms.saturating_sub(held_ms);
    let last_close = extracted
        .steps
        .iter_mut()
        .rev()
        .find(|step| step.what == StepAction::Closes);
    if let Some(close) = last_close {
        close.after_ms += wrap_ms;
    }
    if let [only] = &extracted.steps[..]
        && only.what == StepAction::Closes
    {
        extracted.steps.clear();
    }
    if extracted.waited_ms.is_none()
        && let Some((ended_at_ms, outcome)) = extracted.first_end
        && outcome != CloseOutcome::Offline
    {
        extracted.waited_ms = Some(ended_at_ms.saturating_sub(waits_since_ms));
    }
    extracted.offers_failed = u32::try_from(view.epoch.0.saturating_sub(epochs_known)).unwrap_or(0);
    extracted
}

impl Extractor<'_> {
    fn step(&mut self, at_ms: Millis, what: StepAction) {
        let since_ms = self.since_ms.replace(at_ms).unwrap_or(at_ms);
        let after_ms = std::mem::take(&mut self.over_ms) + at_ms.saturating_sub(since_ms);
        self.held_ms += match what {
            StepAction::Reopens => 0,
            _ => at_ms.saturating_sub(since_ms),
        };
        self.extracted.steps.push(Step { after_ms, what });
    }

    fn record_entry(&mut self, at: usize, entry: &Entry) {
        let at_ms = entry.at_ms;
        match &entry.kind {
            EntryKind::Joined { .. } | EntryKind::TookOver { .. } => {
                self.since_ms = Some(at_ms);
                if self.extracted.answered_at_ms.is_none() {
                    self.extracted.answered_at_ms = Some(at_ms);
                    self.extracted.waited_ms = Some(at_ms.saturating_sub(self.waits_since_ms));
                }
            }
            EntryKind::Left { reason, .. } => {
                match reason {
                    UnassignReason::Transferred => {
                        let what = self.transfer(at, at_ms);
                        self.step(at_ms, what);
                    }
                    // The next entry contains the schedule.
                    UnassignReason::Scheduled => return,
                    _ => {
                        let lasted_ms = at_ms.saturating_sub(self.since_ms.unwrap_or(at_ms));
                        self.held_ms += lasted_ms;
                        self.over_ms += lasted_ms;
                    }
                }
                self.since_ms = None;
            }
            EntryKind::Scheduled { schedule } => {
                let until_ms = match schedule.until {
                    ScheduleUntil::At { at_ms } => at_ms,
                    // Treat the next assignment as the time at which the agent returned.
                    ScheduleUntil::AgentReturns { latest_ms, .. } => {
                        self.next_joined(at).map_or(latest_ms, |(_, joined_ms)| joined_ms)
                    }
                };
                let keep_age = schedule.keep_age;
                if self.since_ms.is_some() {
                    let for_ms = until_ms.saturating_sub(at_ms);
                    self.step(at_ms, StepAction::Snoozes { for_ms, keep_age });
                    self.since_ms = None;
                } else if self.extracted.answered_at_ms.is_none() && until_ms > at_ms {
                    let until = ScheduleUntil::At { at_ms: until_ms };
                    self.extracted.schedule = Some(Schedule { until, keep_age });
                    self.waits_since_ms = until_ms;
                }
            }
            EntryKind::Paused => self.step(at_ms, StepAction::Pauses),
            EntryKind::Resumed => self.step(at_ms, StepAction::Resumes),
            EntryKind::ParticipantJoined { agent, role } if !role.supervises() && self.since_ms.is_some() => {
                let (agent, role) = (*agent, *role);
                self.step(at_ms, StepAction::Joins { agent, role });
            }
            EntryKind::ParticipantLeft { agent, role }
                if !role.supervises() && self.since_ms.is_some() && !self.closed =>
            {
                self.step(at_ms, StepAction::Leaves { agent: *agent });
            }
            EntryKind::Closed { outcome } => {
                self.extracted.first_end.get_or_insert((at_ms, *outcome));
                self.closed = true;
                if self.since_ms.is_some() {
                    self.step(at_ms, StepAction::Closes);
                }
            }
            EntryKind::Reopened => {
                self.closed = false;
                if self.since_ms.is_some() {
                    self.step(at_ms, StepAction::Reopens);
                }
                self.since_ms = None;
            }
            _ => {}
        }
    }

    /// Determines the kind of the transfer at index `at` from the entries that follow it.
    fn transfer(&self, at: usize, at_ms: Millis) -> StepAction {
        let next = self.entries[at + 1..].iter().take_while(|entry| entry.at_ms == at_ms);
        for entry in next {
            match entry.kind {
                EntryKind::Moved { queue } => return StepAction::Transfers(TransferTarget::Queue(queue)),
                EntryKind::TookOver { agent } => return StepAction::HandsOver { agent },
                EntryKind::ParticipantLeft { agent, .. } if self.next_joined(at) == Some((agent, at_ms)) => {
                    return StepAction::HandsOver { agent };
                }
                _ => {}
            }
        }
        let (agent, _) = self.next_joined(at).unwrap_or((AgentId(0), 0));
        let wait_ms = TRANSFER_WAIT_MS;
        StepAction::Transfers(TransferTarget::Agent { agent, wait_ms })
    }

    fn next_joined(&self, at: usize) -> Option<(AgentId, Millis)> {
        let mut later = self.entries[at + 1..].iter();
        later.find_map(|entry| Some((entry.kind.new_owner()?, entry.at_ms)))
    }

    /// Returns whether `agent` stopped being a participant just before transcript entry `at`, with the same timestamp.
    /// This indicates a warm transfer to that agent.
    fn was_there(&self, at: usize, agent: AgentId) -> bool {
        let before = self.entries[..at].iter().rev();
        let mut now = before.take_while(|entry| entry.at_ms == self.entries[at].at_ms);
        now.any(|entry| matches!(entry.kind, EntryKind::ParticipantLeft { agent: who, .. } if who == agent))
    }
}
