//! Tests of this crate's routes on the in-memory backend.

mod email;
pub(crate) mod files;
mod object_store;

use std::sync::Arc;

use runtime::config::settings;
use testing::TestNode;

async fn rig() -> TestNode {
    TestNode::new(vec![Arc::new(
        crate::FilesFeature::new(&settings::blank().files).unwrap(),
    )])
    .await
}
