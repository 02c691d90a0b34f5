//! Runs a [witness](cluster::sites::witness) process.

use anyhow::{Context, Result};
use cluster::sites::witness::WitnessServer;
use routing::command::FORMAT;
use runtime::config::NodeConfig;
use tokio::signal::unix::{SignalKind, signal};

use crate::{StopCondition, wait_for_shutdown};

/// Runs a witness until it receives SIGINT or SIGTERM. SIGHUP reloads its certificates.
///
/// # Errors
/// Fails if the data directory or the certificates cannot be read, or the address cannot be bound.
pub async fn run(config: NodeConfig) -> Result<()> {
    let node = &config.node;
    let mut hangups = signal(SignalKind::hangup())?;
    let witness = WitnessServer::start(
        node.id,
        FORMAT,
        node.cluster_listen,
        config.tls.as_ref(),
        &node.data_dir,
    )
    .context("the witness cannot start")?;
    tracing::info!(id = %node.id, address = %node.cluster_listen, "the witness is up");
    let mut shutdown = std::pin::pin!(wait_for_shutdown(StopCondition::default()));
    loop {
        tokio::select! {
            () = &mut shutdown => break,
            _ = hangups.recv() => match witness.renew_certificates() {
                Ok(()) => tracing::info!("reloaded the certificates"),
                Err(error) => tracing::error!(%error, "failed to reload the certificates; the previous ones stay in use"),
            },
        }
    }
    witness.stop().await;
    Ok(())
}
