//! The requests and responses of `/v1/admin/node/drain`.

use std::sync::Arc;

use futures::future::BoxFuture;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A function that performs an action on the local node's drain and returns the resulting progress.
pub type DrainFn = Arc<dyn Fn(DrainAction) -> BoxFuture<'static, Result<DrainResponse, Problem>> + Send + Sync>;

/// An operator's request concerning the local node's drain.
#[derive(Clone, Copy, Debug)]
pub enum DrainAction {
    /// Starts a drain, or changes the options of the current one.
    Start(DrainBody),
    /// Returns the node to service.
    Cancel,
    /// Changes nothing.
    Inspect,
}

/// The options for draining a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct DrainBody {
    /// Seconds between failing the readiness check and moving anything, so that load balancers can react. The default
    /// is 5, and the maximum is 300.
    pub delay_s: u64,
    /// Seconds over which clients are asked to reconnect. The default is 30, and the maximum is 1800.
    pub period_s: u64,
    /// Whether to drain even if stopping the node would leave a shard without a quorum.
    pub force: bool,
}

impl Default for DrainBody {
    fn default() -> Self {
        Self {
            delay_s: 5,
            period_s: 30,
            force: false,
        }
    }
}

impl DrainBody {
    pub(crate) fn validate(&self) -> Result<(), Problem> {
        for (name, value, max) in [("delay_s", self.delay_s, 300), ("period_s", self.period_s, 1_800)] {
            if value > max {
                let detail = format!("`{name}` must be at most {max} seconds");
                return Err(Problem::invalid("invalid_value", format!("/{name}"), detail));
            }
        }
        Ok(())
    }
}

/// The stage of a node's drain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DrainState {
    /// The node is not draining.
    #[default]
    Serving,
    /// The node is waiting for load balancers, or moving leadership and clients.
    Draining,
    /// Nothing more can move, but stopping the node would leave a shard without a quorum.
    Blocked,
    /// The drain is complete. Unless it was forced, the node is safe to stop.
    Drained,
}

/// The progress of a node's drain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DrainResponse {
    /// The stage of the drain. The node is safe to stop if this is `drained` and `shards_at_risk` is empty.
    pub state: DrainState,
    /// The shards that the node leads.
    pub shards_led: Vec<u32>,
    /// The number of client connections on the node, over WebSocket, SSE and long polling.
    pub connections: u64,
    /// The shards that would have no quorum of healthy voters if the node stopped now.
    pub shards_at_risk: Vec<u32>,
}
