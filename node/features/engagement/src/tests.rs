//! Tests of this crate's routes on the in-memory backend.

mod canned_responses;
mod pins;
mod reactions;
mod sidebar;
mod split;
mod surveys;
mod transcript;

use std::sync::Arc;

use runtime::config::settings;
use testing::TestNode;

async fn rig() -> TestNode {
    TestNode::new(vec![
        Arc::new(webhooks::WebhooksFeature),
        Arc::new(files::FilesFeature::new(&settings::blank().files).unwrap()),
        Arc::new(channels::ChannelsFeature::default()),
        Arc::new(crate::EngagementFeature),
        Arc::new(reports::ReportsFeature),
    ])
    .await
}
