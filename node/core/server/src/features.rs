//! The list of feature crates that a node runs, such as webhooks, files and voice. Register new feature crates here.

#[cfg(not(feature = "full"))]
mod no_channels;

use std::sync::Arc;

use engine::Feature;
use runtime::config::NodeConfig;
use tokio::net::TcpListener;
use tokio::runtime::Handle;

/// Returns every feature except the core API, which needs the running engine. `lmtp` is the listener for inbound email
/// and the runtime that serves it.
#[cfg(feature = "full")]
pub(crate) fn all(config: &NodeConfig, lmtp: Option<(TcpListener, Handle)>) -> anyhow::Result<Vec<Arc<dyn Feature>>> {
    use anyhow::Context;

    let lmtp = lmtp.map(|(listener, runtime)| channels::Lmtp {
        listener: Arc::new(listener),
        runtime,
    });
    Ok(vec![
        Arc::new(webhooks::WebhooksFeature),
        Arc::new(streams::StreamsFeature),
        Arc::new(files::FilesFeature::new(&config.files).context("files.bucket")?),
        Arc::new(channels::ChannelsFeature { lmtp }),
        Arc::new(knowledge::KnowledgeFeature::new(
            &config.embeddings,
            &config.node.data_dir,
            config.storage_key.clone(),
        )),
        Arc::new(automation::AutomationFeature),
        Arc::new(voice::VoiceFeature),
        Arc::new(identity::IdentityFeature::default()),
        Arc::new(identity::accounts::AccountsFeature::new(&config.mail)?),
        Arc::new(engagement::EngagementFeature),
        Arc::new(reports::KpiFeature),
        Arc::new(reports::ReportsFeature),
        Arc::new(notifications::NotificationsFeature),
        Arc::new(quality::QualityFeature),
        Arc::new(workforce::WorkforceFeature),
        Arc::new(analytics::AnalyticsFeature::new(&config.analytics).context("analytics.url")?),
    ])
}

/// Returns only what the core API depends on and the KPIs, which `kaiwa-bench history` measures. Closes the listener for
/// inbound email. `kaiwa-bench` configures that listener on every node, and a sender notices that it is closed.
///
/// # Errors
///
/// Returns an error if `config` enables a feature that nobody would notice is missing.
#[cfg(not(feature = "full"))]
pub(crate) fn all(config: &NodeConfig, _: Option<(TcpListener, Handle)>) -> anyhow::Result<Vec<Arc<dyn Feature>>> {
    for (setting, value) in [
        ("analytics.url", &config.analytics.url),
        ("embeddings.model", &config.embeddings.model),
        ("embeddings.url", &config.embeddings.url),
        ("files.bucket", &config.files.bucket),
        ("files.clamd", &config.files.clamd),
        ("mail.smtp_url", &config.mail.smtp_url),
    ] {
        anyhow::ensure!(
            value.is_none(),
            "{setting}: this build is for measurements and lacks the feature; use a release build"
        );
    }
    tracing::warn!("this build is for measurements, and has only the message path, the core API and KPIs");
    Ok(vec![Arc::new(no_channels::NoChannels), Arc::new(reports::KpiFeature)])
}
