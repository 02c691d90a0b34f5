//! Groups of conversation fields that are allocated separately to save memory. They are either shared between
//! conversations or usually empty while a conversation waits.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thin_vec::ThinVec;

use crate::command::{Explanation, Reader};
use crate::event::CloseOutcome;
use crate::ids::{AgentId, Millis, Seq};
use crate::settings::{Requirement, Selector};
use crate::state::rows::sparse_box::impl_shared_default;

/// The requirements that an agent must meet to handle a conversation. Each list is sorted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct RoutingRequirements {
    /// The required skills as originally requested. The `required` field holds the current ones, which the queue may
    /// lower as the conversation waits.
    pub asked_required: Arc<[Requirement]>,
    pub asked_preferred: Arc<[Requirement]>,
    pub required: Arc<[Requirement]>,
    pub preferred: Arc<[Requirement]>,
    /// The conditions that the agent's attributes must satisfy.
    pub selectors: Arc<[Selector]>,
}

impl RoutingRequirements {
    /// Creates requirements whose current skills equal the originally requested ones. The skills may be given in any
    /// order.
    pub(crate) fn unrelaxed(required: &[Requirement], preferred: &[Requirement], selectors: Arc<[Selector]>) -> Self {
        let [required, preferred] = [required, preferred].map(|given| {
            let mut sorted = given.to_vec();
            sorted.sort_unstable();
            Arc::<[_]>::from(sorted)
        });
        Self {
            asked_required: required.clone(),
            asked_preferred: preferred.clone(),
            required,
            preferred,
            selectors,
        }
    }

    /// Returns all required and preferred skills, both as originally requested and as currently applied. May contain
    /// duplicates.
    pub(crate) fn skills(&self) -> impl Iterator<Item = &Requirement> {
        let asked = self.asked_required.iter().chain(&*self.asked_preferred);
        asked.chain(&*self.required).chain(&*self.preferred)
    }
}

/// A conversation's offer details: its pending offers, its preferred and previous agents, and the agents who may not
/// receive it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Offers {
    /// The additional recipients of an offer that went to several agents at once, sorted by ID. The first recipient is
    /// stored in the conversation's `Stage::Offered`.
    pub also_offered: ThinVec<AgentId>,
    pub terms: OfferTerms,
    pub only: Option<AgentId>,
    pub last_agent: Option<AgentId>,
    /// The agents who may not be offered the conversation, each with the end of the exclusion, sorted by agent.
    pub excluded: ThinVec<(AgentId, Millis)>,
}

/// The policy settings captured when an offer is made. Later policy changes do not affect the offer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OfferTerms {
    pub policy_version: u64,
    pub exclude_ms: u64,
    pub auto_away_after_timeouts: u8,
}

/// Notes on a conversation: how far each participant has read, why it was routed to its agent, and its disposition
/// (outcome code).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Annotations {
    /// The last transcript position that each reader has read, sorted by reader.
    pub read: ThinVec<(Reader, Seq)>,
    pub explanation: Option<Arc<Explanation>>,
    pub disposition: Option<Arc<String>>,
}

/// A conversation's service times and outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Service {
    /// The time of the first assignment since the conversation started or was reopened.
    pub answered_at_ms: Option<Millis>,
    pub ended_at_ms: Option<Millis>,
    pub outcome: Option<CloseOutcome>,
    /// The total duration of all assignments in milliseconds, including wrap-up.
    pub served_ms: u64,
    /// How the customer's first wait for a reply ended. Reopening does not reset it.
    pub first_wait: Option<FirstWait>,
    /// Whether the conversation has ever ended. The intraday report lists no waits after that.
    pub has_ended: bool,
    /// The assignee of a conversation that has ended.
    pub assignee: Option<AgentId>,
    /// Whether the customer's last message was unanswered when the conversation ended.
    pub ended_unanswered: bool,
    /// How long the conversation has been snoozed during the current assignment, in milliseconds.
    pub snoozed_ms: u64,
}

/// A customer's finished wait for a first reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FirstWait {
    pub waited_ms: u64,
    /// Whether the wait was no longer than the queue's SLA threshold.
    pub within_target: bool,
    pub end: WaitEnd,
}

/// The way in which a wait for a first reply ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WaitEnd {
    /// `reply_ms` is the first response time. A call has none.
    Answered {
        reply_ms: Option<u64>,
    },
    Abandoned {
        short: bool,
    },
    Canceled,
}

impl_shared_default!(Offers, Annotations, Service);
