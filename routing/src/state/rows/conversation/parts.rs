//! Parts of a conversation's row that are shared between rows, or that waiting conversations do not need yet.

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
    /// The originally requested skills. `required` and `preferred` hold the skills that remain after relaxation in the
    /// current queue.
    pub asked_required: Arc<[Requirement]>,
    pub asked_preferred: Arc<[Requirement]>,
    pub required: Arc<[Requirement]>,
    pub preferred: Arc<[Requirement]>,
    /// The conditions that the agent's attributes must satisfy.
    pub selectors: Arc<[Selector]>,
}

impl RoutingRequirements {
    /// Creates requirements with no relaxation applied. The skills may be given in any order.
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

    /// Returns all original and relaxed skill requirements, including duplicates.
    pub(crate) fn skills(&self) -> impl Iterator<Item = &Requirement> {
        let asked = self.asked_required.iter().chain(&*self.asked_preferred);
        asked.chain(&*self.required).chain(&*self.preferred)
    }
}

/// A conversation's pending offers, preferred and previous agents, and exclusions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Offers {
    /// The other agents who received the offer in parallel with the first agent, sorted by ID.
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

/// A conversation's read positions, routing explanation and disposition.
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
}

impl_shared_default!(Offers, Annotations, Service);
