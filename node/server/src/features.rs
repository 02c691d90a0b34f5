//! The list of feature crates that a node runs, such as webhooks, files and voice. Register new feature crates here.

use std::sync::Arc;

use anyhow::Context;
use channels::{ChannelsFeature, Lmtp};
use engine::Feature;
use files::FilesFeature;
use runtime::config::NodeConfig;
use webhooks::WebhooksFeature;

/// Returns every feature except the core API, which needs the running engine.
///
/// Without the Cargo feature `full`, these are only the features that the core API depends on.
pub(crate) fn all(config: &NodeConfig, lmtp: Option<Lmtp>) -> anyhow::Result<Vec<Arc<dyn Feature>>> {
    Ok(vec![
        Arc::new(WebhooksFeature),
        #[cfg(feature = "full")]
        Arc::new(streams::StreamsFeature),
        Arc::new(FilesFeature::new(&config.files).context("files.bucket")?),
        Arc::new(ChannelsFeature { lmtp }),
        #[cfg(feature = "full")]
        Arc::new(knowledge::KnowledgeFeature::new(
            &config.embeddings,
            &config.node.data_dir,
        )),
        #[cfg(feature = "full")]
        Arc::new(automation::AutomationFeature),
        #[cfg(feature = "full")]
        Arc::new(voice::VoiceFeature),
        #[cfg(feature = "full")]
        Arc::new(identity::IdentityFeature::default()),
        #[cfg(feature = "full")]
        Arc::new(identity::accounts::AccountsFeature::new(&config.mail)?),
        #[cfg(feature = "full")]
        Arc::new(engagement::EngagementFeature),
        #[cfg(feature = "full")]
        Arc::new(reports::ReportsFeature),
        #[cfg(feature = "full")]
        Arc::new(quality::QualityFeature),
        #[cfg(feature = "full")]
        Arc::new(workforce::WorkforceFeature),
        #[cfg(feature = "full")]
        Arc::new(analytics::AnalyticsFeature::new(&config.analytics).context("analytics.url")?),
    ])
}
