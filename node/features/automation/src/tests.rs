//! Tests of this crate's routes on the in-memory backend.

mod bots;
mod flows;
mod ivr;
mod routes;

use std::sync::Arc;

use testing::TestNode;

pub(crate) async fn rig() -> TestNode {
    TestNode::new(vec![
        Arc::new(knowledge::KnowledgeFeature::default()),
        Arc::new(crate::AutomationFeature),
        Arc::new(engagement::EngagementFeature),
    ])
    .await
}
