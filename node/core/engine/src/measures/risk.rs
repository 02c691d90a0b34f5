//! The churn risk score: a sum of points for signals in a contact's recent conversations.
//!
//! The points are fixed rules of thumb, not a trained model, so the score ranks contacts and is not a probability.
//!
//! If a routing rule tests the score, the node looks it up with a deadline before it proposes the conversation.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use routing::command::Value;
use routing::conversation::turn::SENTIMENT;
use routing::ids::{ConversationId, Millis};
use routing::report::ResultKind;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::facts::Facts;

const DAY_MS: u64 = 86_400_000;
/// The age of the oldest conversation that counts.
pub(crate) const RISK_WINDOW_MS: u64 = 90 * DAY_MS;
/// The age after which a conversation's points are halved.
const RECENT_MS: u64 = 30 * DAY_MS;
const OVERDUE_MS: u64 = 3 * DAY_MS;
const FREQUENT_WINDOW_MS: u64 = 14 * DAY_MS;
const FREQUENT_CONVERSATIONS: usize = 3;
/// The most conversations that a reason lists.
const EVIDENCE_MAX: usize = 20;

/// Something in a contact's conversations that changes the churn risk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RiskSignal {
    /// The customer wrote about canceling a subscription, closing the account or going elsewhere.
    Cancellation,
    /// A rating of 1 or 2.
    LowRating,
    /// A Net Promoter Score answer of 6 or less.
    Detractor,
    /// The AI assistant labeled the customer as angry.
    Angry,
    /// The customer gave up after waiting longer than the queue's service level target.
    Abandoned,
    /// An SLA target was missed.
    SlaBreached,
    /// A resolved conversation was reopened.
    Reopened,
    /// A conversation has been open for more than three days.
    Unresolved,
    /// At least three conversations started in the last 14 days.
    FrequentContact,
    /// The latest feedback was positive, and no conversation since then has a signal.
    Satisfied,
}

/// The points of each signal per conversation, and the number of conversations that count.
const POINTS: [(RiskSignal, i32, usize); 8] = [
    (RiskSignal::Cancellation, 50, 1),
    (RiskSignal::LowRating, 30, 2),
    (RiskSignal::Detractor, 30, 1),
    (RiskSignal::Angry, 20, 2),
    (RiskSignal::Abandoned, 10, 2),
    (RiskSignal::SlaBreached, 10, 2),
    (RiskSignal::Reopened, 10, 2),
    (RiskSignal::Unresolved, 10, 2),
];
const FREQUENT_POINTS: i32 = 10;
const SATISFIED_POINTS: i32 = -20;

/// A range of scores: `low` is below 25, and `high` is 50 or more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RiskLevel {
    /// Below 25.
    Low,
    /// From 25 to 49.
    Medium,
    /// 50 or more.
    High,
}

/// What one signal contributes to a score.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RiskReason {
    /// The signal.
    pub signal: RiskSignal,
    /// The points that it adds. They are negative for `satisfied`.
    pub points: i32,
    /// Up to 20 conversations that have the signal, latest first.
    pub conversations: Vec<ConversationId>,
}

/// A contact's risk of leaving, from the conversations that started in the last 90 days.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ChurnRisk {
    /// The sum of the reasons' points, limited to the range from 0 to 100. It is not a probability.
    pub score: u8,
    /// The range that the score is in.
    pub level: RiskLevel,
    /// The reasons, with the most points first.
    pub reasons: Vec<RiskReason>,
}

pub(crate) fn is_angry(attributes: &BTreeMap<String, Value>) -> bool {
    matches!(attributes.get(SENTIMENT), Some(Value::Text(sentiment)) if sentiment == "angry")
}

/// The signals of one conversation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RiskEvidence {
    pub(crate) conversation: ConversationId,
    pub(crate) age_ms: u64,
    pub(crate) signals: Vec<RiskSignal>,
}

impl RiskEvidence {
    /// Returns `None` if the conversation cannot affect the score.
    pub(crate) fn of(facts: &Facts, now_ms: Millis) -> Option<Self> {
        let age_ms = now_ms.saturating_sub(facts.started_at_ms);
        let (low_rating, detractor) = (matches!(facts.rating, Some(..=2)), matches!(facts.nps, Some(..=6)));
        let is_positive = facts.rating >= Some(4) || facts.nps >= Some(9);
        let tests = [
            (RiskSignal::Cancellation, facts.mentions_cancellation),
            (RiskSignal::LowRating, low_rating),
            (RiskSignal::Detractor, detractor),
            (RiskSignal::Angry, facts.is_angry),
            (
                RiskSignal::Abandoned,
                facts.has_result(
                    |kind| matches!(kind, ResultKind::Wait(wait) if !wait.is_answered && !wait.within_target),
                ),
            ),
            (
                RiskSignal::SlaBreached,
                facts.has_result(|kind| matches!(kind, ResultKind::Sla { is_met: false, .. })),
            ),
            (RiskSignal::Reopened, facts.is_reopened),
            (
                RiskSignal::Unresolved,
                facts.closed_at_ms.is_none() && age_ms > OVERDUE_MS,
            ),
            (RiskSignal::Satisfied, is_positive && !low_rating && !detractor),
        ];
        let evidence = Self::new(facts.id, age_ms, &tests);
        let counts = !evidence.signals.is_empty() || age_ms <= FREQUENT_WINDOW_MS;
        (counts && !facts.is_discarded).then_some(evidence)
    }

    pub(crate) fn new(conversation: ConversationId, age_ms: u64, tests: &[(RiskSignal, bool)]) -> Self {
        let present = tests.iter().filter(|(_, is_present)| *is_present);
        Self {
            conversation,
            age_ms,
            signals: present.map(|(signal, _)| *signal).collect(),
        }
    }

    fn weigh(&self, points: i32) -> i32 {
        if self.age_ms > RECENT_MS { points / 2 } else { points }
    }
}

impl ChurnRisk {
    /// Scores one contact's conversations.
    pub fn assess(mut evidence: Vec<RiskEvidence>) -> Self {
        evidence.sort_by_key(|one| (one.age_ms, Reverse(one.conversation)));
        let reason = |signal: RiskSignal, points: i32, found: &[&RiskEvidence]| RiskReason {
            signal,
            points,
            conversations: found.iter().take(EVIDENCE_MAX).map(|one| one.conversation).collect(),
        };
        let mut reasons = Vec::new();
        for (signal, points, counted) in POINTS {
            let found: Vec<&RiskEvidence> = evidence.iter().filter(|one| one.signals.contains(&signal)).collect();
            if !found.is_empty() {
                let points: i32 = found.iter().take(counted).map(|one| one.weigh(points)).sum();
                reasons.push(reason(signal, points, &found));
            }
        }
        let recent: Vec<&RiskEvidence> = evidence.iter().filter(|one| one.age_ms <= FREQUENT_WINDOW_MS).collect();
        if recent.len() >= FREQUENT_CONVERSATIONS {
            reasons.push(reason(RiskSignal::FrequentContact, FREQUENT_POINTS, &recent));
        }
        if let Some(latest) = evidence.iter().find(|one| !one.signals.is_empty())
            && latest.signals.contains(&RiskSignal::Satisfied)
            && !reasons.is_empty()
        {
            reasons.push(reason(RiskSignal::Satisfied, latest.weigh(SATISFIED_POINTS), &[latest]));
        }
        reasons.sort_by_key(|reason| Reverse(reason.points));
        let score = reasons.iter().map(|reason| reason.points).sum::<i32>().clamp(0, 100) as u8;
        let level = match score {
            0..25 => RiskLevel::Low,
            25..50 => RiskLevel::Medium,
            _ => RiskLevel::High,
        };
        Self { score, level, reasons }
    }
}

#[cfg(test)]
mod tests {
    use super::RiskSignal::*;
    use super::*;

    fn score(history: &[(u64, RiskSignal)]) -> u8 {
        let evidence = history
            .iter()
            .map(|&(days, signal)| RiskEvidence::new(ConversationId(days.into()), days * DAY_MS, &[(signal, true)]));
        ChurnRisk::assess(evidence.collect()).score
    }

    #[test]
    fn points_are_capped_and_fade() {
        assert_eq!(score(&[]), 0);
        assert_eq!(score(&[(40, LowRating), (1, LowRating), (50, LowRating)]), 30 + 15);
        assert_eq!(score(&[(1, Reopened), (2, Reopened), (3, Reopened)]), 20 + 10);
        assert_eq!(score(&[(1, Cancellation), (2, LowRating), (3, Detractor)]), 100);
    }

    #[test]
    fn only_later_satisfaction_lowers_the_score() {
        assert_eq!(score(&[(5, Cancellation), (1, Satisfied)]), 30);
        assert_eq!(score(&[(1, Cancellation), (5, Satisfied)]), 50);
    }
}
