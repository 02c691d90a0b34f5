//! Tests of this crate's routes on the in-memory backend.

mod routes;

use std::sync::Arc;

use testing::TestNode;

async fn rig() -> TestNode {
    TestNode::new(vec![Arc::new(crate::WebhooksFeature)]).await
}
