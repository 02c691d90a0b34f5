//! The factors that decide an assignment, and their encoding in [`crate::command::Explanation::tie_break`].

use serde::Serialize;
use utoipa::ToSchema;

/// Defines [`Factor`] from one list, so that every factor that is written can also be parsed.
macro_rules! factors {
    ($($(#[$doc:meta])* $name:ident => $text:literal,)+) => {
        /// A reason why a conversation went to a particular agent.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
        #[serde(rename_all = "snake_case")]
        pub enum Factor {
            $($(#[$doc])* $name,)+
        }

        impl Factor {
            const ALL: &[Self] = &[$(Self::$name),+];

            /// Returns the stored text, in which `{}` stands for the factor's value.
            pub(crate) fn text(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)+
                }
            }
        }
    };
}

// The texts are stored, so changing one changes the format. Parsing takes the first that matches.
factors! {
    /// The agent had been idle the longest.
    LongestIdle => "longest idle",
    /// The agent had the lowest load.
    LeastLoaded => "least loaded, then longest idle",
    /// The agent had the highest skill level.
    MostSkilled => "most skilled, then longest idle",
    /// The agent had the lowest sufficient skill level.
    LeastSkilled => "least skilled, then longest idle",
    /// It was the agent's turn.
    RoundRobin => "round robin",
    /// The agent came first in the queue's order.
    FixedOrder => "fixed order, then longest idle",
    /// The agent was drawn at random, by weight.
    WeightedRandom => "weighted random",
    /// The agent had handled the fewest conversations that day.
    FewestHandledToday => "fewest handled today, then longest idle",
    /// The agent's other conversations were slowed down the least.
    LeastSlowdown => "least slowdown, then fewest concurrent conversations, then longest idle",
    /// The conversation was reserved for the agent.
    PreferredAgent => "preferred agent",
    /// The preferred agent was skipped.
    PreferredAgentUnavailable => "preferred agent unavailable",
    /// Queues were served in order of rank.
    QueueRank => "queue rank",
    /// Queues were served by weight.
    QueueWeight => "queue weight",
    /// The conversation had waited the longest in any queue.
    LongestWaitAcrossQueues => "longest wait across queues",
    /// The conversation was due first in any queue.
    EarliestDeadlineAcrossQueues => "earliest deadline across queues",
    /// The queue was the furthest above its target ratio.
    QueueRatio => "queue furthest above its target ratio",
    /// A delay was the most costly in this queue.
    DelayCost => "queue with the highest delay cost per handle time",
    /// The conversation had accumulated the most priority.
    PriorityCredit => "most accumulated priority credit",
    /// The conversation was due first in its queue.
    EarliestDeadline => "earliest deadline",
    /// The queue serves the nearest SLA deadline first.
    NearestSlaBreach => "nearest SLA breach",
    /// The match was the best for a batch of conversations as a whole.
    Batch => "best overall match in a batch",
    /// The agent accepted a parallel offer first. The value is the number of agents who received it.
    FirstToAccept => "first of {} agents to accept",
    /// The agent took the conversation from the queue.
    SelfAssigned => "self-assigned from the queue",
    /// Staff chose the agent. The value is the assigner's name.
    Manual => "assigned manually by {}",
    /// The agent received a warm transfer. The value is the previous assignee's name.
    WarmTransfer => "received in a warm transfer from {}",
    /// The agent took over in a conference. The value is the transferring agent's name.
    ConferenceTransfer => "transferred by {} during a conference",
    /// The agent received a direct transfer. The value is the transferring agent's name.
    Transfer => "transferred by {}",
    /// The conversation returned to its assignee after a pause.
    Resumed => "resumed with the same assignee after a pause",
    /// The conversation returned to its assignee when it was reopened.
    Reopened => "reopened with the same assignee",
    /// The agent started the conversation.
    Started => "started the conversation",
    /// Any other reason. The value is its English text.
    Other => "{}",
}

impl Factor {
    /// Returns the stored text of a factor that has a value.
    pub(crate) fn with(self, value: &str) -> String {
        self.text().replace("{}", value)
    }

    /// Returns the factors in an explanation's `tie_break`, each with its value if it has one.
    pub fn parse(tie_break: &str) -> Vec<(Self, Option<&str>)> {
        match Self::parse_one(tie_break) {
            // A name can contain the separator, but a factor with a name always stands alone.
            Some(only) if only.0 != Self::Other => vec![only],
            _ => tie_break.split_terminator("; ").filter_map(Self::parse_one).collect(),
        }
    }

    fn parse_one(clause: &str) -> Option<(Self, Option<&str>)> {
        Self::ALL
            .iter()
            .find_map(|&factor| match factor.text().split_once("{}") {
                Some((before, after)) => Some((factor, Some(clause.strip_prefix(before)?.strip_suffix(after)?))),
                None => (clause == factor.text()).then_some((factor, None)),
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_factor_is_parsed_from_its_text() {
        for &factor in Factor::ALL {
            let value = factor.text().contains("{}").then_some("Mia");
            assert_eq!(Factor::parse(&factor.with("Mia")), [(factor, value)]);
        }
    }

    #[test]
    fn factors_are_split_but_names_are_not() {
        assert_eq!(
            Factor::parse("round robin; first of 2 agents to accept"),
            [(Factor::RoundRobin, None), (Factor::FirstToAccept, Some("2"))]
        );
        assert_eq!(
            Factor::parse(&Factor::Manual.with("a; b")),
            [(Factor::Manual, Some("a; b"))]
        );
        assert!(Factor::parse("").is_empty());
    }
}
