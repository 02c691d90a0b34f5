//! Tests of this crate's routes on the in-memory backend.

mod calls;

use std::sync::Arc;

use runtime::config::settings;
use testing::TestNode;

async fn rig() -> TestNode {
    TestNode::new(vec![
        Arc::new(files::FilesFeature::new(&settings::blank().files).unwrap()),
        Arc::new(channels::ChannelsFeature::default()),
        Arc::new(engagement::EngagementFeature),
        Arc::new(crate::VoiceFeature),
    ])
    .await
}
