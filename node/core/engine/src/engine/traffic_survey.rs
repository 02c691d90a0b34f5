//! Collects the nodes' traffic reports, and distributes limits in the same call.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::codec;
use cluster::limits::FRAME_MAX_BYTES;
use cluster::transport::NodeId;
use futures::future::{BoxFuture, join_all};

use super::Engine;
use crate::rpc::TRAFFIC;
use crate::traffic::{TenantLimits, TrafficReport, TrafficSurvey};

const RPC_TIMEOUT: Duration = Duration::from_secs(1);

impl Engine {
    /// Asks every node for its tenants' traffic, and waits at most a second.
    ///
    /// With `limits`, each node also replaces its limits and starts a new window. A node that is not listed gets none.
    pub fn survey_traffic<'a>(
        &'a self,
        limits: Option<&'a BTreeMap<NodeId, TenantLimits>>,
    ) -> BoxFuture<'a, TrafficSurvey> {
        Box::pin(async move {
            let mut calls = Vec::new();
            for node in self.shards().status().nodes.into_keys() {
                let limits = limits.map(|all| all.get(&node).cloned().unwrap_or_default());
                let call = self.shards().call(node, TRAFFIC, codec::encode(&limits), RPC_TIMEOUT);
                calls.push(async move {
                    let report: TrafficReport = codec::decode(&call.await.ok()?, FRAME_MAX_BYTES).ok()?;
                    Some((node, report))
                });
            }
            join_all(calls).await.into_iter().flatten().collect()
        })
    }
}
