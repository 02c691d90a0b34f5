//! Metrics that are counted from individual events.

use super::ReportFold;
use crate::event::{AgentItem, AgentItemKind, CloseOutcome, Event, OfferOutcome};
use crate::ids::{AgentId, ConversationId, Millis};
use crate::limits::RATING_MAX;
use crate::platform::repeats::{Mark, Resolution};
use crate::report::{Credit, Metrics, ResultKind, Subject, quarter_hour_of};
use crate::state::rows::conversation::Conversation;

/// Returns whether an event contributes to any metric.
pub(super) fn counts(event: &Event) -> bool {
    match event {
        Event::Agent(item) => matches!(item.kind, AgentItemKind::Offered { .. }),
        Event::Started { .. }
        | Event::OfferEnded { .. }
        | Event::Assigned { .. }
        | Event::Closed { .. }
        | Event::Relaxed { .. }
        | Event::RingOpened { .. }
        | Event::Rated { .. } => true,
        _ => false,
    }
}

/// Returns the agent in whose report a closed conversation counts.
pub(super) fn credited_agent(row: &Conversation) -> Option<AgentId> {
    let assignee = row.assignee().filter(|_| row.responses().is_some());
    assignee.or(row.offers.last_agent.filter(|_| row.has_agent_reply()))
}

/// Counts a conversation that closed at `at_ms`, and its resolution if it has one.
pub(super) fn add_closure(metrics: &mut Metrics, row: &Conversation, at_ms: Millis) {
    metrics.work.closed += 1;
    if row.resolved {
        let (took_ms, answered) = (row.active_ms(at_ms), row.has_agent_reply());
        metrics.work.resolved_by_agent += u64::from(answered);
        metrics.work.resolved_without_agent += u64::from(!answered);
        metrics.work.resolution_ms += took_ms;
        metrics.resolutions.record(took_ms);
    }
}

impl ReportFold<'_> {
    /// Records the result of each closure that [`Self::closed`] counts.
    pub(super) fn record_closures(&self, row: &mut Conversation) {
        let (id, counts) = (row.id, !row.is_discarded());
        let closed = self.events.iter().filter_map(super::closed);
        for _ in closed.filter(|(closed, _)| *closed == id && counts) {
            let closure = ResultKind::Closure {
                resolution_ms: row.resolved.then(|| row.active_ms(self.at_ms)),
                has_reply: row.has_agent_reply(),
            };
            let (agent, queue) = (credited_agent(row), row.queue);
            row.record_result(self.at_ms, Credit { agent, queue }, closure);
        }
    }

    pub(super) fn count_event<'b>(&mut self, event: &Event, row: impl Fn(&ConversationId) -> Option<&'b Conversation>) {
        match event {
            // An outbound conversation, which starts closed, is not a repeat contact.
            Event::Started { conversation, .. } => {
                if let Some(row) = row(conversation).filter(|row| row.open() && !row.is_outbound_call()) {
                    self.mark(row, Mark::Contacted);
                }
            }
            Event::Agent(AgentItem {
                agent,
                kind: AgentItemKind::Offered { conversation, .. },
                ..
            }) => {
                if let Some(row) = row(conversation) {
                    self.book_work(row, Some(*agent), |metrics| metrics.work.offers_made += 1);
                }
            }
            Event::OfferEnded {
                conversation,
                agent,
                outcome,
                ..
            } => {
                if let Some(row) = row(conversation) {
                    self.book_work(row, Some(*agent), |metrics| {
                        let work = &mut metrics.work;
                        *match outcome {
                            OfferOutcome::Accepted => &mut work.offers_accepted,
                            OfferOutcome::Declined { .. } => &mut work.offers_declined,
                            OfferOutcome::Expired => &mut work.offers_expired,
                            OfferOutcome::Withdrawn { .. } => &mut work.offers_withdrawn,
                            OfferOutcome::TakenByAnother => &mut work.offers_taken,
                        } += 1;
                    });
                }
            }
            Event::Assigned {
                conversation, agent, ..
            } => {
                self.given_to(*agent);
                if let Some(row) = row(conversation) {
                    self.assigned(row, *agent);
                }
            }
            Event::Closed {
                conversation, outcome, ..
            } => {
                if let Some(row) = row(conversation) {
                    self.closed(row, *outcome);
                }
            }
            Event::Relaxed { conversation, .. } => {
                if let Some(row) = row(conversation) {
                    self.book_work(row, None, |metrics| metrics.work.relaxed += 1);
                }
            }
            Event::RingOpened { conversation, .. } => {
                if let Some(row) = row(conversation) {
                    self.book_work(row, None, |metrics| metrics.work.rings_opened += 1);
                }
            }
            Event::Rated {
                conversation,
                agent,
                rating,
                ..
            } => {
                if let Some(row) = row(conversation) {
                    let rating = *rating;
                    self.book_work(row, *agent, |metrics| {
                        metrics.work.ratings += 1;
                        metrics.work.satisfied += u64::from(rating + 1 >= RATING_MAX);
                        metrics.work.rating_sum += u64::from(rating);
                    });
                }
            }
            _ => {}
        }
    }

    fn assigned(&mut self, row: &Conversation, agent: AgentId) {
        let skills = self.agent(agent).map(|row| row.settings.clone());
        let asked = row.needs.asked_required.iter().chain(row.needs.asked_preferred.iter());
        let (mut levels_asked, mut levels_met) = (0u64, 0u64);
        for one in asked {
            let has = skills.as_ref().and_then(|settings| settings.skills.get(&one.skill));
            levels_asked += u64::from(one.level);
            levels_met += u64::from(one.level.min(has.copied().unwrap_or(0)));
        }
        self.book_work(row, Some(agent), |metrics| {
            metrics.work.assignments += 1;
            metrics.work.levels_asked += levels_asked;
            metrics.work.levels_met += levels_met;
        });
    }

    pub(super) fn closed(&mut self, row: &Conversation, outcome: CloseOutcome) {
        if row.is_discarded() {
            return;
        }
        let (at_ms, agent) = (self.at_ms, credited_agent(row));
        self.book_work(row, agent, |metrics| add_closure(metrics, row, at_ms));
        if row.resolved && !row.triage().has_resolution_mark {
            let (queue, channel) = (row.queue, row.channel.clone());
            self.mark(row, Mark::Resolved(Resolution { queue, channel, agent }));
        }
        if outcome == CloseOutcome::SilentAbandoned {
            let (queue, channel) = (row.queue, row.channel.clone());
            let quarter_ms = quarter_hour_of(row.since_ms);
            self.book(quarter_ms, Subject::Queue { queue, channel }, |metrics| {
                metrics.visits.silent_abandoned += 1;
            });
        }
    }
}
