//! The list of feature crates that a node runs, such as webhooks, files and voice. Register new feature crates here.

use std::sync::Arc;

use analytics::AnalyticsFeature;
use anyhow::Context;
use automation::AutomationFeature;
use channels::{ChannelsFeature, Lmtp};
use engagement::EngagementFeature;
use engine::Feature;
use files::FilesFeature;
use identity::IdentityFeature;
use identity::accounts::AccountsFeature;
use knowledge::KnowledgeFeature;
use quality::QualityFeature;
use reports::ReportsFeature;
use runtime::config::NodeConfig;
use streams::StreamsFeature;
use voice::VoiceFeature;
use webhooks::WebhooksFeature;
use workforce::WorkforceFeature;

/// Returns every feature except the core API, which needs the running engine.
pub(crate) fn all(config: &NodeConfig, lmtp: Option<Lmtp>) -> anyhow::Result<Vec<Arc<dyn Feature>>> {
    Ok(vec![
        Arc::new(WebhooksFeature),
        Arc::new(StreamsFeature),
        Arc::new(FilesFeature::new(&config.files).context("files.bucket")?),
        Arc::new(ChannelsFeature { lmtp }),
        Arc::new(KnowledgeFeature::new(&config.embeddings, &config.node.data_dir)),
        Arc::new(AutomationFeature),
        Arc::new(VoiceFeature),
        Arc::new(IdentityFeature::default()),
        Arc::new(AccountsFeature::new(&config.mail)?),
        Arc::new(EngagementFeature),
        Arc::new(ReportsFeature),
        Arc::new(QualityFeature),
        Arc::new(WorkforceFeature),
        Arc::new(AnalyticsFeature::new(&config.analytics).context("analytics.url")?),
    ])
}
