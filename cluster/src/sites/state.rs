//! The durable site state of a node, which is part of its identity file.
//!
//! ```text
//!   Open ──promise──► Frozen ──plan──► Installing ──► Open, in the new epoch
//!     └──a plan without this node──► Fenced ──rejoin, restart──► Open, empty, in the new epoch
//! ```

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::plan::{Epoch, Plan};
use crate::state_machine::ShardId;
use crate::status::Closed;
use crate::transport::NodeId;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    #[default]
    Open,
    /// The node has promised an epoch, and its logs must not change until it learns the plan.
    Frozen,
    /// The node has adopted a plan, but has not written it to all of its logs.
    Installing,
    /// The node's data may have diverged from the epoch of `by`. If `rejoin` is set, the next start sets it aside.
    Fenced { by: Box<Plan>, rejoin: bool },
}

/// The facts about a node that a promotion needs after that node is gone. They rarely change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeRecord {
    pub(crate) site: Option<String>,
    pub(crate) epoch: Epoch,
    /// The node's witness, and the duration of its lease in milliseconds.
    pub(crate) witness: Option<(NodeId, u64)>,
    /// See [`SiteState::is_sole_site`].
    pub(crate) is_sole_site: bool,
    /// The shards that the node has a replica of.
    pub(crate) shards: BTreeSet<ShardId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SiteState {
    /// The promotion that began the epoch of this node's data.
    pub(crate) plan: Option<Plan>,
    /// The node takes part in no promotion up to this epoch, and grants no lease below it.
    pub(crate) promised: Epoch,
    pub(crate) phase: Phase,
    /// Whether no other site is known to have joined since the promotion. None can then be promoted.
    pub(crate) is_sole_site: bool,
    /// Whether the node still has to catch up and become a member of its shards.
    pub(crate) is_rejoining: bool,
    pub(crate) peers: BTreeMap<NodeId, NodeRecord>,
    /// The shards that are known to have commands. A promotion must not start them empty.
    pub(crate) used_shards: BTreeSet<ShardId>,
}

impl SiteState {
    /// Returns the state of an empty node that joins in the epoch of `plan`.
    pub(crate) fn joining(plan: Option<Plan>) -> Self {
        Self {
            promised: plan.as_ref().map(|plan| plan.epoch).unwrap_or_default(),
            is_sole_site: plan.is_some(),
            plan,
            ..Self::default()
        }
    }

    /// Returns the epoch of this node's data.
    pub(crate) fn epoch(&self) -> Epoch {
        self.plan.as_ref().map(|plan| plan.epoch).unwrap_or_default()
    }

    pub(crate) fn newest_plan(&self) -> Option<&Plan> {
        match &self.phase {
            Phase::Fenced { by, .. } => Some(by),
            _ => self.plan.as_ref(),
        }
    }

    /// Returns why the replicas must be closed, if they must.
    pub(crate) fn closed(&self) -> Option<Closed> {
        match self.phase {
            Phase::Open => None,
            Phase::Frozen | Phase::Installing => Some(Closed::Promoting),
            Phase::Fenced { .. } => Some(Closed::Fenced),
        }
    }

    /// Freezes the node for a promotion to `epoch`, and returns whether it did. An epoch is promised only once, so at
    /// most one attempt gets a majority for it.
    pub(crate) fn promise(&mut self, epoch: Epoch) -> bool {
        let accepts = epoch > self.promised && !matches!(self.phase, Phase::Fenced { .. });
        if accepts {
            (self.promised, self.phase) = (epoch, Phase::Frozen);
        }
        accepts
    }

    /// Records a promotion that `node`, which is at `site`, has learned of.
    pub(crate) fn learn(&mut self, plan: &Plan, node: NodeId, site: Option<&str>) {
        if self.newest_plan().is_some_and(|known| known.epoch >= plan.epoch) {
            return;
        }
        // A later attempt of the same site decides what becomes of this node.
        if self.promised > plan.epoch && site == Some(plan.report.site.as_str()) {
            return;
        }
        let rejoin = matches!(self.phase, Phase::Fenced { rejoin: true, .. });
        if self.promised == plan.epoch && plan.report.nodes.contains(&node) && !rejoin {
            (self.plan, self.phase) = (Some(plan.clone()), Phase::Installing);
            self.is_sole_site = true;
        } else {
            let by = Box::new(plan.clone());
            (self.promised, self.phase) = (self.promised.max(plan.epoch), Phase::Fenced { by, rejoin });
        }
    }
}
