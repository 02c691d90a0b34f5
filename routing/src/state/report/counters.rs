//! Metrics that are counted from individual events.

use super::ReportFold;
use crate::event::{AgentItem, AgentItemKind, CloseOutcome, Event, OfferOutcome};
use crate::ids::{AgentId, ConversationId, Millis};
use crate::limits::RATING_MAX;
use crate::platform::repeats::{Mark, Resolution};
use crate::report::{Credit, Metrics, ResultKind, RowKey, Subject, quarter_hour_of};
use crate::state::rows::conversation::{Conversation, Rating};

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
    add_resolution(
        metrics,
        row.resolved.then(|| row.active_ms(at_ms)),
        row.has_agent_reply(),
    );
}

/// Counts a [`ResultKind::Closure`].
pub(super) fn add_resolution(metrics: &mut Metrics, resolution_ms: Option<u64>, has_reply: bool) {
    metrics.work.closed += 1;
    if let Some(took_ms) = resolution_ms {
        metrics.work.resolved_by_agent += u64::from(has_reply);
        metrics.work.resolved_without_agent += u64::from(!has_reply);
        metrics.work.resolution_ms += took_ms;
        metrics.resolutions.record(took_ms);
    }
}

/// Counts a rating from 1 to 5.
pub(super) fn add_rating(metrics: &mut Metrics, stars: u8) {
    metrics.work.ratings += 1;
    metrics.work.satisfied += u64::from(stars.saturating_add(1) >= RATING_MAX);
    metrics.work.rating_sum += u64::from(stars);
}

impl ReportFold<'_> {
    /// Counts a rating in the interval in which its conversation started, and takes back one that no longer counts.
    pub(super) fn count_rating(&mut self, row: &Conversation, rating: Rating) {
        let quarter_ms = quarter_hour_of(row.started_at_ms);
        // Each subject comes with that of its retractions.
        let subjects = |Credit { agent, queue }| {
            let channel = || row.reported_channel().clone();
            let of_queue = (
                Subject::Queue {
                    queue,
                    channel: channel(),
                },
                Subject::RetractedQueue {
                    queue,
                    channel: channel(),
                },
            );
            let of_agent = agent.map(|agent| {
                let retractions = Subject::RetractedAgent {
                    agent,
                    channel: channel(),
                };
                let channel = channel();
                (Subject::Agent { agent, channel }, retractions)
            });
            [of_queue].into_iter().chain(of_agent)
        };
        if let Some((credit, stars)) = rating.retracted {
            let mut counted = Metrics::default();
            add_rating(&mut counted, stars);
            for (subject, retractions) in subjects(credit) {
                // Live KPIs read no retractions, so a row that is still in memory is corrected in place.
                let key = RowKey { quarter_ms, subject };
                let has_rating = self.report.rows.get(&key).is_some_and(|metrics| {
                    (metrics.work.list().zip(counted.work.list())).all(|((_, has), (_, needs))| has >= needs)
                });
                match has_rating {
                    true => self.book(quarter_ms, key.subject, |metrics| metrics.work.subtract(&counted.work)),
                    false => self.book(quarter_ms, retractions, |metrics| metrics.add(&counted)),
                }
            }
        }
        let Some((credit, stars)) = rating.added else { return };
        for (subject, _) in subjects(credit) {
            self.book(quarter_ms, subject, |metrics| add_rating(metrics, stars));
        }
    }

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
                // From version 2, the handler reports its ratings to `count_rating`.
                if let Some(row) = row(conversation).filter(|row| row.responses().is_none()) {
                    self.book_work(row, *agent, |metrics| add_rating(metrics, *rating));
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
            let (queue, channel) = (row.queue, row.reported_channel().clone());
            self.mark(row, Mark::Resolved(Resolution { queue, channel, agent }));
        }
        if outcome == CloseOutcome::SilentAbandoned {
            let (queue, channel) = (row.queue, row.reported_channel().clone());
            let quarter_ms = quarter_hour_of(row.since_ms);
            self.book(quarter_ms, Subject::Queue { queue, channel }, |metrics| {
                metrics.visits.silent_abandoned += 1;
            });
        }
    }
}
