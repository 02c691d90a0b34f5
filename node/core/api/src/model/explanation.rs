//! The JSON representations of routing explanations.

use engine::query::{RoutingExplanation, WaitDetails};
use routing::command::Explanation;
use routing::command::factor::Factor;
use routing::ids::AgentId;
use serde::Serialize;
use utoipa::ToSchema;

/// The recorded reasons why a conversation was routed to a particular agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Decision {
    /// The version of the routing policy under which the decision was made.
    pub policy_version: u64,
    /// The number of agents who were considered.
    pub considered: u32,
    /// The eligibility filters that excluded agents, and how many agents each one excluded.
    pub removed: Vec<FilteredAgents>,
    /// The highest-scoring candidates, best first.
    pub best: Vec<Candidate>,
    /// The criterion that decided among the best candidates, in English, such as `longest idle`.
    pub tie_break: String,
    /// The reasons in `tie_break`, as stable codes.
    pub factors: Vec<DecisionFactor>,
    /// The wait estimate made when the conversation entered the queue, as `[median, 90th percentile]` in milliseconds.
    /// `null` if there was no estimate.
    pub estimate_ms: Option<[u64; 2]>,
    /// The size of the batch, if several conversations were matched to agents together. 0 if this conversation was
    /// matched on its own.
    pub batch: u8,
    /// The routing score gained by matching conversations to agents in a batch instead of one at a time. Each decision
    /// reports only its share of the batch's total gain.
    pub batch_gain: u32,
}

/// One reason for a routing decision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct DecisionFactor {
    /// The kind of reason. Later versions may add codes.
    pub code: Factor,
    /// The name of the person who acted for `manual` and transfers, the number of agents for `first_to_accept`, and
    /// English text for `other`. Otherwise `null`.
    pub value: Option<String>,
}

/// An eligibility filter and the number of agents that it excluded from a routing decision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct FilteredAgents {
    /// The name of the filter, such as `presence`, `skill:billing`, `capacity`, `excluded` or `preference`.
    pub predicate: String,
    /// The number of agents that the filter excluded.
    pub agents: u32,
}

/// An agent who was eligible for a conversation, and their routing score.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Candidate {
    /// The ID of the agent.
    pub agent: AgentId,
    /// The agent's routing score. Higher is better.
    pub score: i64,
}

fn removed_out(removed: &[(String, u32)]) -> Vec<FilteredAgents> {
    let one = |(predicate, agents): &(String, u32)| FilteredAgents {
        predicate: predicate.clone(),
        agents: *agents,
    };
    removed.iter().map(one).collect()
}

impl From<&Explanation> for Decision {
    fn from(explanation: &Explanation) -> Self {
        Self {
            policy_version: explanation.policy_version,
            considered: explanation.considered,
            removed: removed_out(&explanation.removed),
            best: explanation
                .best
                .iter()
                .map(|&(agent, score)| Candidate { agent, score })
                .collect(),
            tie_break: explanation.tie_break.clone(),
            factors: Factor::parse(&explanation.tie_break)
                .into_iter()
                .map(|(code, value)| DecisionFactor {
                    code,
                    value: value.map(str::to_owned),
                })
                .collect(),
            estimate_ms: explanation.estimate.map(|estimate| [estimate.p50_ms, estimate.p90_ms]),
            batch: explanation.batch,
            batch_gain: explanation.batch_gain,
        }
    }
}

/// An explanation of why a conversation was routed to its agent, or why it is still waiting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ExplanationResponse {
    /// A one-sentence summary of the explanation.
    pub summary: String,
    /// The full explanation, with one fact per sentence.
    pub sentences: Vec<String>,
    /// The recorded routing decision. `null` if no decision has been made.
    pub decided: Option<Decision>,
    /// The position of a waiting conversation in its queue, starting at 1.
    pub position: Option<u64>,
    /// The eligibility filters that currently exclude agents from a waiting conversation. If the request names an
    /// agent, only the filters that exclude that agent are listed. For a conversation that is no longer waiting, they
    /// are the requirements that the agent's current settings do not meet.
    pub removed: Vec<FilteredAgents>,
    /// The other facts about a waiting conversation. `null` if it is not waiting.
    pub wait: Option<WaitDetails>,
}

impl From<RoutingExplanation> for ExplanationResponse {
    fn from(why: RoutingExplanation) -> Self {
        Self {
            decided: why.decided.as_deref().map(Decision::from),
            position: why.position,
            removed: removed_out(&why.removed),
            wait: why.wait.map(|wait| *wait),
            summary: why.summary,
            sentences: why.sentences,
        }
    }
}
