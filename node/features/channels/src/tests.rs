//! Tests of this crate's routes on the in-memory backend.

mod chat_events;
mod customer_change;
mod inbound;
mod messaging_accounts;
mod outbound;
mod receiving;
mod sending;
mod translations;
mod verification;
mod widget;

use std::sync::Arc;

use runtime::config::settings;
use testing::TestNode;

pub(crate) async fn rig() -> TestNode {
    rig_with_files(&settings::blank().files).await
}

async fn rig_with_files(settings: &runtime::config::FileSettings) -> TestNode {
    TestNode::new(vec![
        Arc::new(webhooks::WebhooksFeature),
        Arc::new(files::FilesFeature::new(settings).unwrap()),
        Arc::new(crate::ChannelsFeature::default()),
    ])
    .await
}
