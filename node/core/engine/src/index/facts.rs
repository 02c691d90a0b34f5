//! Derives a conversation's facts for reports. Its results are those that the state recorded and counted in the KPIs.

use protocol::attribute::origin::unprefixed;
use protocol::attribute::reserved::{COMPANY, HANDOFF_REASON, HUMAN_REQUESTED, UNANSWERED, UNHELPFUL_ARTICLE};
use routing::command::{Author, Value};
use routing::event::{ConversationView, Entry, EntryKind, Phase, UnassignReason};
use routing::ids::{AgentId, CustomerId, Millis};
use routing::limits::UNDO_CLOSE_MS;
use routing::report::{Credit, ResultKind, Results};
use routing::response::{Effect, agent_of};
use runtime::error::EngineError;
use runtime::limits::ORDER_TOTAL_MAX;

use super::exclusion::RatingExclusion;
use crate::feature_history::EntryType;
use crate::measures::{BotFacts, Facts, HandoffReason, is_angry, mentions_cancellation};
use crate::query::{CombinedFeedback, Replica, conversation_summary};

/// The attribute in which the widget reports the value of the visitor's cart.
const CART_TOTAL: &str = "cart_total";
const TOPIC: &str = "topic";
const TOPIC_CHARS: usize = 100;
/// How soon after a reopening a customer's message counts as its cause.
const REOPENING_MESSAGE_MS: u64 = 60_000;

struct Assignment {
    agent: AgentId,
    since_ms: Millis,
    end: Option<(Millis, UnassignReason)>,
}

/// Collects the facts that only the transcript has.
#[derive(Default)]
pub(super) struct FactsBuilder {
    assignments: Vec<Assignment>,
    /// The first person or bot who replied.
    responder: Option<AgentId>,
    has_customer_message: bool,
    messages: u32,
    /// The time of the latest closure that followed a reply.
    closed_at_ms: Option<Millis>,
    reopened_at_ms: Option<Millis>,
    is_reopened: bool,
    /// The time of the latest closure, unless the conversation was reopened since.
    closed_since_ms: Option<Millis>,
    closed_periods: Vec<(Millis, Millis)>,
    is_rating_excluded: bool,
    mentions_cancellation: bool,
}

impl FactsBuilder {
    pub(super) fn add(&mut self, entry: &Entry) {
        if let EntryKind::Message {
            author: Author::Customer,
            body,
        } = &entry.kind
        {
            self.mentions_cancellation |= mentions_cancellation(&body.text);
        }
        // People and bots count alike here.
        let effect = Effect::of_entry(&entry.kind, |_| false);
        self.messages = self.messages.saturating_add(u32::from(effect != Effect::None));
        match &entry.kind {
            EntryKind::Message { author, .. } | EntryKind::File { author, .. } => match effect {
                Effect::Asks => {
                    self.is_reopened |= self
                        .reopened_at_ms
                        .is_some_and(|at_ms| entry.at_ms <= at_ms + REOPENING_MESSAGE_MS);
                    self.has_customer_message = true;
                }
                Effect::Responds | Effect::BotReplies => self.responder = self.responder.or(agent_of(author)),
                Effect::None => {}
            },
            EntryKind::Joined { agent } | EntryKind::TookOver { agent } => {
                self.end_assignment(entry.at_ms, UnassignReason::Reassigned);
                self.assignments.push(Assignment {
                    agent: *agent,
                    since_ms: entry.at_ms,
                    end: None,
                });
            }
            EntryKind::Left { reason, .. } => self.end_assignment(entry.at_ms, reason.clone()),
            EntryKind::Closed { .. } => {
                self.end_assignment(entry.at_ms, UnassignReason::Closed);
                self.closed_since_ms = Some(entry.at_ms);
                self.closed_at_ms = (self.has_customer_message && self.responder.is_some()).then_some(entry.at_ms);
            }
            EntryKind::Reopened => {
                // An early reopening is an undo by staff, unless it comes with a message from the customer.
                self.is_reopened |= self
                    .closed_at_ms
                    .is_some_and(|at_ms| entry.at_ms > at_ms + UNDO_CLOSE_MS);
                self.reopened_at_ms = self.closed_at_ms.and(Some(entry.at_ms));
                // An outbound conversation can start closed.
                let closed_ms = self.closed_since_ms.take().unwrap_or(0);
                self.closed_periods.push((closed_ms, entry.at_ms));
            }
            EntryKind::Feature(_) => {
                if let Some(change) = RatingExclusion::from_entry(&entry.kind) {
                    self.is_rating_excluded = change.excluded;
                }
            }
            _ => {}
        }
    }

    fn end_assignment(&mut self, at_ms: Millis, reason: UnassignReason) {
        if let Some(last) = self.assignments.last_mut() {
            last.end.get_or_insert((at_ms, reason));
        }
    }

    /// Returns the part that bots played, and the first person who transferred the conversation.
    fn handling(&self, is_bot: impl Fn(AgentId) -> bool) -> (Option<BotFacts>, Option<AgentId>) {
        let (mut bot, mut transferred_by) = (None::<BotFacts>, None::<AgentId>);
        for Assignment { agent, since_ms, end } in &self.assignments {
            if is_bot(*agent) {
                let bot = bot.get_or_insert(BotFacts {
                    agent: *agent,
                    handoff: None,
                    is_waiting: false,
                    handle_ms: 0,
                });
                bot.handle_ms += end.as_ref().map_or(0, |(at_ms, _)| at_ms.saturating_sub(*since_ms));
                bot.handoff = bot.handoff.or(match end {
                    None | Some((_, UnassignReason::Closed)) => None,
                    Some((_, UnassignReason::Transferred)) => Some(HandoffReason::Planned),
                    Some((_, UnassignReason::Reassigned | UnassignReason::Scheduled)) => Some(HandoffReason::TakenOver),
                    Some(_) => Some(HandoffReason::Error),
                });
            } else {
                if matches!(end, Some((_, UnassignReason::Transferred))) {
                    transferred_by.get_or_insert(*agent);
                }
                if let Some(bot) = &mut bot {
                    bot.handoff.get_or_insert(HandoffReason::TakenOver);
                }
            }
        }
        // An imported conversation has only its last assignment, so an earlier bot shows only by its reply.
        let earlier_bot = self.responder.filter(|agent| is_bot(*agent)).map(|agent| BotFacts {
            agent,
            handoff: Some(HandoffReason::Planned),
            is_waiting: false,
            handle_ms: 0,
        });
        (bot.or(earlier_bot), transferred_by)
    }

    /// Completes the recorded results with what only the transcript and the surveys have. `agent` is the last assignee.
    fn results(
        &self,
        recorded: &Results,
        view: &ConversationView,
        agent: Option<AgentId>,
        feedback: &CombinedFeedback,
    ) -> Results {
        let (mut results, mut ratings) = (Results::default(), Vec::<(Credit, Option<&str>, u8)>::new());
        let mut rate = |credit: Credit, team, rating| {
            ratings.retain(|(earlier, ..)| earlier.agent != credit.agent);
            ratings.push((credit, team, rating));
        };
        let mut rated_agent = None;
        for ((at_ms, mut credit, kind), team) in recorded.with_teams() {
            match kind {
                ResultKind::Rating(rating) => {
                    rated_agent = Some(credit.agent);
                    rate(credit, team, *rating);
                    continue;
                }
                ResultKind::Sla { .. } if view.spam => continue,
                ResultKind::Wait(wait) if !wait.is_answered => {}
                // Release 1.0 did not record who answered.
                ResultKind::Wait(_) | ResultKind::FirstResponse(_) if at_ms == view.started_at_ms => {
                    credit.agent = credit.agent.or(self.responder).or(agent);
                }
                _ => {}
            }
            results.record(at_ms, credit, team, kind.clone());
        }
        let unrecorded = feedback.rating.filter(|_| rated_agent.is_none());
        // Only version 1 leaves a survey's rating unrecorded. Its own ratings have the conversation's start time.
        let is_superseded = |rated: Option<AgentId>| {
            (recorded.ratings()).any(|(at_ms, credit, _)| credit.agent == rated && at_ms != view.started_at_ms)
        };
        if let Some((rated, rating)) = (feedback.survey_rating)
            .filter(|(rated, _)| !is_superseded(*rated))
            .or(unrecorded.map(|rating| (feedback.agent, rating)))
        {
            let agent = rated.or(rated_agent.flatten()).or(agent);
            let latest = recorded.with_teams().rfind(|((_, credit, _), _)| credit.agent == agent);
            let current = (view.queue, view.team.as_deref());
            let (queue, team) = latest.map_or(current, |((_, credit, _), team)| (credit.queue, team));
            rate(Credit { agent, queue }, team, rating);
        }
        for (credit, team, rating) in ratings {
            results.record(view.started_at_ms, credit, team, ResultKind::Rating(rating));
        }
        results
    }

    /// Returns `None` for a conversation that reports leave out.
    pub(super) fn finish(
        self,
        replica: &Replica<'_>,
        view: &ConversationView,
        closed_at_ms: Option<Millis>,
    ) -> Result<Option<Facts>, EngineError> {
        if view.quarantine.is_some() {
            return Ok(None);
        }
        let Some(summary) = conversation_summary(replica, view.conversation)? else {
            return Ok(None);
        };
        let is_discarded = view.spam || view.merged_into.is_some();
        let has_results = summary.results.iter().next().is_some();
        // A merged conversation was still a repeat contact.
        if view.spam && !has_results {
            return Ok(None);
        }
        let (metrics, agent) = (&summary.metrics, view.assignee.or(summary.last_agent));
        let (visits, work) = (&metrics.visits, &metrics.work);
        let has_waited = matches!(view.phase, Phase::Waiting | Phase::Offered)
            || visits.answered + visits.abandoned + visits.canceled + visits.offline > 0;
        // Campaign messages and survey invitations count only once the customer answers.
        if !has_waited && !has_results && !self.has_customer_message && agent.is_none() {
            return Ok(None);
        }
        // The conversation remembers its last bot even if that has been deleted.
        let last_bot = view.features.bot.as_ref().map(|state| state.bot);
        let (bot, transferred_by) = replica.with_tenant(|tenant| {
            self.handling(|id| last_bot == Some(id) || tenant.agent(id).is_some_and(|agent| agent.settings.is_bot()))
        })?;
        let feedback = replica.combined_feedback(view.conversation)?;
        let results = self.results(&summary.results, view, agent, &feedback);
        let attributes = unprefixed(&view.attributes);
        let tags: Vec<String> = view.features.tags.iter().cloned().collect();
        let topic: Option<String> = match attributes.get(TOPIC) {
            Some(Value::Text(topic)) => Some(topic.chars().take(TOPIC_CHARS).collect()),
            _ => None,
        };
        let company = match view.attributes.get(COMPANY) {
            Some(Value::Text(id)) => Some(CustomerId(id.clone())).filter(CustomerId::is_company),
            _ => None,
        };
        Ok(Some(Facts {
            channel: view.reported_channel().0.clone(),
            queue: view.queue,
            team: view.team.clone(),
            sla_policy: view.sla.as_ref().map(|sla| sla.reported_policy().to_owned()),
            agent,
            rated_agent: feedback.agent,
            disposition: view.disposition.clone(),
            topic: topic.filter(|topic| !topic.is_empty() && !tags.contains(topic)),
            tags,
            is_discarded,
            is_resolved_by_agent: work.resolved_by_agent > 0,
            is_reopened: self.is_reopened,
            transferred_by,
            rating: feedback.rating.or(view.rating),
            is_rating_excluded: self.is_rating_excluded,
            nps: feedback.nps,
            has_comments: !feedback.comments.is_empty(),
            mentions_cancellation: self.mentions_cancellation,
            is_angry: is_angry(&view.attributes),
            has_unanswered: view.attributes.contains_key(UNANSWERED),
            bot: bot.map(|bot| BotFacts {
                handoff: bot.handoff.map(|apparent| handoff_reason(view, apparent)),
                is_waiting: last_bot.is_some(),
                ..bot
            }),
            review: feedback.review,
            company: company.map(|id| id.0),
            cart: attributes.get(CART_TOTAL).copied().and_then(amount),
            orders: feedback.orders,
            messages: self.messages,
            results,
            handle_ms: (work.handled > 0).then_some(work.talk_ms),
            started_at_ms: view.started_at_ms,
            closed_at_ms,
            closed_periods: self.closed_periods,
            contact: replica.contact_hash(&view.customer)?,
            id: view.conversation,
        }))
    }
}

/// Refines the reason that the transcript suggests with what the bot or the customer recorded.
fn handoff_reason(view: &ConversationView, apparent: HandoffReason) -> HandoffReason {
    let recorded = match view.attributes.get(HANDOFF_REASON) {
        Some(Value::Text(name)) => HandoffReason::from_name(name),
        _ => None,
    };
    let has = |name: &str| view.attributes.contains_key(name);
    match recorded.unwrap_or(apparent) {
        HandoffReason::Planned if recorded.is_none() && has(HUMAN_REQUESTED) => HandoffReason::Requested,
        // A bot that hands off clears its state.
        HandoffReason::Planned if recorded.is_none() && view.features.bot.is_some() => HandoffReason::TakenOver,
        HandoffReason::Planned if has(UNHELPFUL_ARTICLE) => HandoffReason::NotHelpful,
        HandoffReason::Planned if has(UNANSWERED) => HandoffReason::NoAnswer,
        reason => reason,
    }
}

fn amount(value: &Value) -> Option<f64> {
    let amount: f64 = match value {
        Value::Number(number) => *number as f64,
        Value::Decimal(number) => number.to_string().parse().ok()?,
        Value::Text(text) => text.parse().ok()?,
        Value::Bool(_) => return None,
    };
    (amount > 0.0 && amount <= ORDER_TOTAL_MAX).then_some(amount)
}

#[cfg(test)]
mod tests {
    use routing::command::{Body, Principal};
    use routing::event::CloseOutcome;
    use routing::ids::{ConversationId, Epoch};

    use super::*;

    fn message(author: Author) -> EntryKind {
        let body = Body {
            media_type: "text/plain".to_owned(),
            text: "Hello".to_owned(),
        };
        EntryKind::Message { author, body }
    }

    fn build(kinds: Vec<EntryKind>) -> FactsBuilder {
        let mut builder = FactsBuilder::default();
        for (seq, kind) in (1..).zip(kinds) {
            builder.add(&Entry {
                conversation: ConversationId(1),
                seq,
                prev_for_customer: 0,
                at_ms: seq,
                kind,
                by: None,
            });
        }
        builder
    }

    #[test]
    fn a_transfer_counts_for_the_first_person_who_made_one() {
        let (bot, first, second) = (AgentId(1), AgentId(2), AgentId(3));
        let turns = [bot, first, second].map(|agent| {
            [
                EntryKind::Joined { agent },
                message(Author::Agent { agent, epoch: Epoch(1) }),
                EntryKind::Left {
                    agent,
                    reason: UnassignReason::Transferred,
                },
            ]
        });
        assert_eq!(build(turns.concat()).handling(|agent| agent == bot).1, Some(first));
    }

    #[test]
    fn a_conversation_that_a_supervisor_answered_can_be_reopened() {
        let supervisor = Author::Supervisor(Principal::Agent(AgentId(1)));
        for (author, expected) in [(supervisor, true), (Author::System, false)] {
            let closed = EntryKind::Closed {
                outcome: CloseOutcome::Answered,
            };
            let kinds = vec![
                message(Author::Customer),
                message(author),
                closed,
                EntryKind::Reopened,
                message(Author::Customer),
            ];
            assert_eq!(build(kinds).is_reopened, expected);
        }
    }
}
