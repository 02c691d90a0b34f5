//! Human-readable explanations of routing decisions: why an agent was or was not chosen, and why a conversation is
//! still waiting.
//!
//! The functions turn an [`Explanation`] of a past offer, or the queue manager's [`WaitDiagnosis`] of a waiting
//! conversation, into English sentences. The caller supplies agent and queue names through [`Names`].

use crate::command::{Explanation, WaitEstimate};
use crate::ids::{AgentId, Millis, QueueId};
use crate::queue_manager::{FailedPredicate, NextStep, WaitDiagnosis};
use crate::view::NoCapacity;

/// Resolves agent and queue IDs to display names.
pub trait Names {
    /// Returns the display name of an agent.
    fn agent(&self, agent: AgentId) -> String;
    /// Returns the display name of a queue.
    fn queue(&self, queue: QueueId) -> String;
}

/// The facts about an offer that are needed to explain it but are not stored in its [`Explanation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The agent who received the offer.
    pub agent: AgentId,
    /// The queue from which the conversation was offered.
    pub queue: QueueId,
    /// The agent's tier in the offer's queue: 0 for a primary agent, and higher for a backup agent. It is also 0 if the
    /// tier is unknown.
    pub tier: u8,
    /// A bit mask of the relaxation steps that were applied before the offer, with bit n for step n. A relaxation step
    /// lowers a conversation's skill requirements after it has waited for some time.
    pub relaxed: u8,
}

/// Returns sentences that explain why the offer's agent was chosen for a conversation.
pub fn explain_assignment(offer: &Offer, why: &Explanation, names: &impl Names) -> Vec<String> {
    let (agent, queue) = (names.agent(offer.agent), names.queue(offer.queue));
    if is_manual(why) {
        return vec![format!("The conversation was assigned to {agent}: {}.", why.tie_break)];
    }
    let mut sentences = vec![format!(
        "{agent} was chosen from {} of queue {queue}, using policy version {}.",
        counted(why.considered, "member"),
        why.policy_version
    )];
    if !why.removed.is_empty() {
        sentences.push(format!("Ruled out: {}.", removed(&why.removed)));
    }
    if !why.tie_break.is_empty() {
        sentences.push(format!("Deciding factor: {}.", why.tie_break));
    }
    let best: Vec<String> = (why.best.iter())
        .map(|(agent, score)| format!("{} ({score})", names.agent(*agent)))
        .collect();
    if best.len() > 1 {
        sentences.push(format!("Top candidates and their scores: {}.", best.join(", ")));
    }
    if offer.tier > 0 {
        sentences.push(format!(
            "{agent} is in overflow ring {}, which was open or shared.",
            offer.tier
        ));
    }
    if offer.relaxed != 0 {
        let steps = counted(offer.relaxed.count_ones(), "step");
        sentences.push(format!("The skill requirements had been relaxed by {steps}."));
    }
    if why.batch > 1 {
        sentences.push(format!(
            "{} were matched in one batch. This match contributed {} to the score gained by batching.",
            counted(why.batch.into(), "conversation"),
            why.batch_gain
        ));
    }
    if let Some(estimate) = why.estimate {
        sentences.push(format!("Estimated wait on joining the queue: {}.", wait(estimate)));
    }
    sentences
}

/// Returns whether the conversation was assigned without comparing agents, for example manually or by resuming it.
fn is_manual(why: &Explanation) -> bool {
    why.considered == 0 && why.removed.is_empty() && !why.tie_break.is_empty()
}

/// Returns sentences that explain why a given agent (`asked`) was not chosen in a past routing decision.
///
/// If the agent was a top candidate, the result gives their rank. Otherwise it describes each entry of `lacking`, the
/// eligibility checks that the agent fails with their current settings.
pub fn explain_not_chosen(
    asked: AgentId,
    why: &Explanation,
    lacking: &[FailedPredicate],
    names: &impl Names,
) -> Vec<String> {
    let who = names.agent(asked);
    if is_manual(why) {
        return vec![format!(
            "{who} was not considered, because the conversation was not assigned by automatic routing."
        )];
    }
    if let Some(place) = why.best.iter().position(|(agent, _)| *agent == asked) {
        let (_, score) = why.best[place];
        let nth = match place {
            0 => "1st",
            1 => "2nd",
            _ => "3rd or later",
        };
        return vec![format!("{who} was eligible and ranked {nth}, with a score of {score}.")];
    }
    if lacking.is_empty() {
        return vec![format!(
            "{who} is qualified, but was either ruled out at the time or not a top candidate. No further details were recorded."
        )];
    }
    let reasons = lacking.iter();
    reasons
        .map(|failed| format!("{who} {}.", reason(failed, names)))
        .collect()
}

/// Returns sentences that explain why a conversation is still waiting. If the diagnosis covers a specific agent, they
/// also say whether that agent is eligible.
pub fn explain_waiting(why: &WaitDiagnosis, now_ms: Millis, names: &impl Names) -> Vec<String> {
    let queue = names.queue(why.queue);
    let mut sentences = vec![match why.ahead {
        0 => format!("The conversation is next in queue {queue}."),
        1 => format!("1 conversation is ahead in queue {queue}."),
        ahead => format!("{ahead} conversations are ahead in queue {queue}."),
    }];
    for reason in &why.withheld {
        sentences.push(
            match *reason {
                "pick_only" => "The queue does not assign email and messaging automatically. An agent must pick it.",
                "held" => "The customer has disconnected but keeps their position in the queue.",
                "rules" => "The conversation is new, and the automation rules run before it is assigned.",
                "proposed" => "An offer is being sent to an agent.",
                "refused" => "A recent attempt to offer the conversation failed and will be retried shortly.",
                "closed" => "The conversation arrived while the queue was closed and is waiting for it to open.",
                other => other,
            }
            .to_owned(),
        );
    }
    if why.closed {
        sentences.push(format!("Queue {queue} is closed."));
    }
    if let Some(agent) = why.awaited {
        let until = why
            .awaited_until_ms
            .map(|until_ms| format!(" until {}", clock(until_ms)));
        sentences.push(format!(
            "The conversation is reserved for {}{}.",
            names.agent(agent),
            until.unwrap_or_default()
        ));
    }
    sentences.push(match (why.eligible, why.considered) {
        (0, 0) => format!("Queue {queue} has no agents."),
        (0, _) => format!("No agent can take the conversation now: {}.", removed(&why.removed)),
        (some, _) => format!("{} can take the conversation now.", counted(some, "agent")),
    });
    if let Some(step) = &why.next_step {
        sentences.push(next_step(step, now_ms));
    }
    // The estimate assumes that any eligible agent can take the conversation, so omit it if the conversation is
    // withheld or reserved.
    if let Some(estimate) = why
        .estimate
        .filter(|_| why.withheld.is_empty() && why.awaited.is_none())
    {
        sentences.push(format!("Estimated remaining wait: {}.", wait(estimate)));
    }
    if let Some(one) = &why.agent {
        let who = names.agent(one.agent);
        if one.reasons.is_empty() {
            sentences.push(format!("{who} can take the conversation now."));
        }
        sentences.extend(
            one.reasons
                .iter()
                .map(|failed| format!("{who} {}.", reason(failed, names))),
        );
    }
    sentences
}

fn next_step(step: &NextStep, now_ms: Millis) -> String {
    let when = match step.at_ms.saturating_sub(now_ms) {
        0 => "Now".to_owned(),
        later_ms => format!("In {}", duration(later_ms)),
    };
    let more = match step.more_eligible {
        0 => "no more agents".to_owned(),
        more => counted(more, "more agent"),
    };
    match step.ring {
        Some(ring) => format!("{when}, overflow ring {ring} opens, making {more} eligible."),
        None => format!("{when}, the skill requirements are relaxed, making {more} eligible."),
    }
}

/// Describes a failed eligibility check as a phrase that follows the agent's name.
fn reason(failed: &FailedPredicate, names: &impl Names) -> String {
    match failed {
        FailedPredicate::Unknown => "is not a known agent".to_owned(),
        FailedPredicate::Presence { is } => format!("is {is}"),
        FailedPredicate::Queue { queue } => format!("is not a member of queue {}", names.queue(*queue)),
        FailedPredicate::Ring { ring } => format!("is in overflow ring {ring}, which is not open"),
        FailedPredicate::Skill { skill, needs, has: 0 } => {
            format!("lacks the skill {skill}, which is required at level {needs}")
        }
        FailedPredicate::Skill { skill, needs, has } => {
            format!("has the skill {skill} at level {has}, but level {needs} is required")
        }
        FailedPredicate::Attribute { attribute } => format!("does not meet the condition on attribute {attribute}"),
        FailedPredicate::Channel { channel } => format!("does not handle channel {channel}"),
        FailedPredicate::Capacity {
            why,
            channel,
            held,
            most,
        } => match why {
            NoCapacity::ChannelFull => format!("has reached the limit for channel {channel} ({held} of {most})"),
            NoCapacity::TotalFull => "has no capacity left".to_owned(),
            NoCapacity::ExclusiveNeedsAll => format!("has other conversations, and channel {channel} is exclusive"),
            NoCapacity::ExclusiveHeld => "is handling a conversation on an exclusive channel".to_owned(),
            NoCapacity::ChannelNotServed => format!("does not handle channel {channel}"),
            NoCapacity::InterruptibleFull => "has no capacity left for interruptible work".to_owned(),
            NoCapacity::RateReached => "has reached their assignment rate limit".to_owned(),
            NoCapacity::WarmingUp => "is still warming up after signing in".to_owned(),
        },
        FailedPredicate::Pace { until_ms } => {
            format!("is rate-limited or warming up until {}", clock(*until_ms))
        }
        FailedPredicate::Backoff => "is skipped briefly because a recent attempt to make an offer failed".to_owned(),
        FailedPredicate::Excluded => {
            "is temporarily excluded after declining, missing or losing the conversation".to_owned()
        }
        FailedPredicate::Preference { agent } => {
            format!("is not {}, for whom the conversation is reserved", names.agent(*agent))
        }
    }
}

/// Formats the number of agents who failed each eligibility check, as in `3 agents are at capacity`.
fn removed(removed: &[(String, u32)]) -> String {
    let words: Vec<String> = (removed.iter())
        .map(|(predicate, count)| {
            let agents = counted(*count, "agent");
            let (is, s) = if *count == 1 { ("is", "s") } else { ("are", "") };
            match predicate.split_once(':') {
                Some(("skill", skill)) => {
                    let lack = if *count == 1 { "lacks" } else { "lack" };
                    format!("{agents} {lack} the skill {skill} at the required level")
                }
                Some(("attribute", attribute)) => {
                    format!("{agents} {is} ruled out by the condition on attribute {attribute}")
                }
                _ => match predicate.as_str() {
                    "presence" => format!("{agents} {is} not available"),
                    "ring" => format!("{agents} {is} in an overflow ring that is not open"),
                    "channel" => format!("{agents} handle{s} only other channels"),
                    "capacity" => format!("{agents} {is} at capacity"),
                    "rate" => format!("{agents} {is} rate-limited or warming up"),
                    "excluded" => format!("{agents} recently declined, missed or lost the conversation"),
                    "preference" => format!("{agents} {is} ruled out by a reservation for another agent"),
                    other => format!("{agents} failed the check {other}"),
                },
            }
        })
        .collect();
    if words.is_empty() {
        return "there are no candidates".to_owned();
    }
    words.join(", ")
}

fn counted(count: u32, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

fn wait(estimate: WaitEstimate) -> String {
    if estimate == WaitEstimate::default() {
        return "none".to_owned();
    }
    let (half, most) = (duration(estimate.p50_ms), duration(estimate.p90_ms));
    format!("{half} (median), up to {most} in 90% of cases")
}

/// Formats a duration as `12 s` or `1 min 5 s`, rounded up to whole seconds.
fn duration(ms: u64) -> String {
    let seconds = ms.div_ceil(1_000);
    match (seconds / 3_600, seconds / 60 % 60, seconds % 60) {
        (0, 0, seconds) => format!("{seconds} s"),
        (0, minutes, 0) => format!("{minutes} min"),
        (0, minutes, seconds) => format!("{minutes} min {seconds} s"),
        (hours, minutes, _) => format!("{hours} h {minutes} min"),
    }
}

/// Formats the time of day in UTC.
fn clock(at_ms: Millis) -> String {
    let seconds = at_ms / 1_000;
    format!(
        "{:02}:{:02}:{:02} UTC",
        seconds / 3_600 % 24,
        seconds / 60 % 60,
        seconds % 60
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ConversationId;
    use crate::queue_manager::AgentEligibility;

    struct Short;

    impl Names for Short {
        fn agent(&self, agent: AgentId) -> String {
            format!("agent{}", { agent.0 })
        }

        fn queue(&self, queue: QueueId) -> String {
            format!("queue{}", { queue.0 })
        }
    }

    #[test]
    fn explains_chosen_agent() {
        let why = Explanation {
            policy_version: 7,
            considered: 9,
            removed: vec![("presence".to_owned(), 5), ("skill:billing".to_owned(), 1)],
            best: vec![(AgentId(1), 30), (AgentId(2), 20)],
            tie_break: "longest idle".to_owned(),
            estimate: Some(WaitEstimate {
                p50_ms: 61_000,
                p90_ms: 7_200_000,
            }),
            batch: 4,
            batch_gain: 17,
        };
        let offer = Offer {
            agent: AgentId(1),
            queue: QueueId(3),
            tier: 2,
            relaxed: 0b101,
        };
        assert_eq!(
            explain_assignment(&offer, &why, &Short),
            [
                "agent1 was chosen from 9 members of queue queue3, using policy version 7.",
                "Ruled out: 5 agents are not available, 1 agent lacks the skill billing at the required level.",
                "Deciding factor: longest idle.",
                "Top candidates and their scores: agent1 (30), agent2 (20).",
                "agent1 is in overflow ring 2, which was open or shared.",
                "The skill requirements had been relaxed by 2 steps.",
                "4 conversations were matched in one batch. This match contributed 17 to the score gained by batching.",
                "Estimated wait on joining the queue: 1 min 1 s (median), up to 2 h 0 min in 90% of cases.",
            ]
        );
    }

    #[test]
    fn explains_agent_not_chosen() {
        let why = Explanation {
            best: vec![(AgentId(1), 30), (AgentId(2), 20)],
            ..Explanation::default()
        };
        let skill = FailedPredicate::Skill {
            skill: "billing".to_owned(),
            needs: 3,
            has: 0,
        };
        let lacking = [FailedPredicate::Queue { queue: QueueId(3) }, skill];
        assert_eq!(
            explain_not_chosen(AgentId(2), &why, &lacking, &Short),
            ["agent2 was eligible and ranked 2nd, with a score of 20."]
        );
        assert_eq!(
            explain_not_chosen(AgentId(7), &why, &lacking, &Short),
            [
                "agent7 is not a member of queue queue3.",
                "agent7 lacks the skill billing, which is required at level 3."
            ]
        );
        let unclear = explain_not_chosen(AgentId(7), &why, &[], &Short);
        assert!(unclear[0].starts_with("agent7 is qualified"), "{unclear:?}");
    }

    #[test]
    fn explains_wait_and_ineligible_agent() {
        let why = WaitDiagnosis {
            conversation: ConversationId(1),
            queue: QueueId(3),
            policy_version: 7,
            ahead: 2,
            withheld: vec!["held"],
            considered: 3,
            eligible: 0,
            removed: vec![("ring".to_owned(), 2), ("capacity".to_owned(), 1)],
            closed: true,
            awaited: Some(AgentId(4)),
            awaited_until_ms: Some(37_930_000),
            next_step: Some(NextStep {
                at_ms: 12_000,
                ring: None,
                more_eligible: 2,
            }),
            estimate: None,
            agent: Some(AgentEligibility {
                agent: AgentId(5),
                failed: Vec::new(),
                reasons: vec![
                    FailedPredicate::Skill {
                        skill: "billing".to_owned(),
                        needs: 5,
                        has: 3,
                    },
                    FailedPredicate::Capacity {
                        why: NoCapacity::ChannelFull,
                        channel: "chat".to_owned(),
                        held: 3,
                        most: 3,
                    },
                ],
            }),
        };
        assert_eq!(
            explain_waiting(&why, 0, &Short),
            [
                "2 conversations are ahead in queue queue3.",
                "The customer has disconnected but keeps their position in the queue.",
                "Queue queue3 is closed.",
                "The conversation is reserved for agent4 until 10:32:10 UTC.",
                "No agent can take the conversation now: 2 agents are in an overflow ring that is not open, 1 agent is at capacity.",
                "In 12 s, the skill requirements are relaxed, making 2 more agents eligible.",
                "agent5 has the skill billing at level 3, but level 5 is required.",
                "agent5 has reached the limit for channel chat (3 of 3).",
            ]
        );
    }
}
