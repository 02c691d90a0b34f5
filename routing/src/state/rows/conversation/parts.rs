//! Parts of a conversation's row that are shared between rows, or that waiting conversations do not need yet.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thin_vec::ThinVec;

use crate::command::{Explanation, Reader};
use crate::event::CloseOutcome;
use crate::ids::{AgentId, Millis, Seq};
use crate::settings::{Requirement, Selector};
use crate::state::rows::sparse_box::impl_shared_default;

/// What it needs of an agent; each list is sorted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct RoutingRequirements {
    /// As asked for; `required` and `preferred` are what relaxation has left of it in this queue.
    pub asked_required: Arc<[Requirement]>,
    pub asked_preferred: Arc<[Requirement]>,
    pub required: Arc<[Requirement]>,
    pub preferred: Arc<[Requirement]>,
    /// What the agent must be.
    pub selectors: Arc<[Selector]>,
}

impl RoutingRequirements {
    /// Not relaxed yet. Skills may come in any order.
    pub(crate) fn asked(required: &[Requirement], preferred: &[Requirement], selectors: Arc<[Selector]>) -> Self {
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

    /// All skills that it asks or asked for.
    pub(crate) fn skills(&self) -> impl Iterator<Item = &Requirement> {
        let asked = self.asked_required.iter().chain(&*self.asked_preferred);
        asked.chain(&*self.required).chain(&*self.preferred)
    }
}

/// To whom it is offered, may be, or was.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Offers {
    /// Beside the agent of the stage; sorted.
    pub also_offered: ThinVec<AgentId>,
    pub terms: OfferTerms,
    pub only: Option<AgentId>,
    pub last_agent: Option<AgentId>,
    /// Sorted by agent.
    pub excluded: ThinVec<(AgentId, Millis)>,
}

/// What the policy said when an offer was made: it finishes under that, whatever changes meanwhile.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OfferTerms {
    pub policy_version: u64,
    pub exclude_ms: u64,
    pub auto_away_after_timeouts: u8,
}

/// How far each has read, why it went to its agent, and what they made of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Annotations {
    /// Sorted by reader.
    pub read: ThinVec<(Reader, Seq)>,
    pub explanation: Option<Arc<Explanation>>,
    pub disposition: Option<Arc<String>>,
}

/// When it was served, and how that ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Service {
    /// First assignment since it started, or was reopened.
    pub answered_at_ms: Option<Millis>,
    pub ended_at_ms: Option<Millis>,
    pub outcome: Option<CloseOutcome>,
    /// With agents, all assignments together, wrap-up too.
    pub served_ms: u64,
}

impl_shared_default!(Offers, Annotations, Service);
