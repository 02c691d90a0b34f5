//! Runs a [witness](cluster::sites::witness) process.

use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use cluster::descriptors::Descriptors;
use cluster::sites::witness::WitnessServer;
use engine::http::audit::audited;
use futures::future::LocalBoxFuture;
use gateway::listener::{Listener, ListenerLimits, TlsCertificateStore, serve};
use routing::command::FORMAT;
use runtime::certificate::{BETWEEN_NODES, CertificateMonitor, FOR_CLIENTS};
use runtime::config::NodeConfig;
use runtime::metrics;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::{StopCondition, bind, wait_for_shutdown};

const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(3600);

/// Runs a witness until it receives SIGINT or SIGTERM. SIGHUP reloads its certificates. It serves `/metrics` and
/// `/livez` on `node.admin_listen`, over HTTPS if `node.admin_tls` is set.
///
/// # Errors
/// Fails if the data directory or the certificates cannot be read, or an address cannot be bound.
pub fn run(config: NodeConfig) -> LocalBoxFuture<'static, Result<()>> {
    Box::pin(async move {
        let node = &config.node;
        let mut hangups = signal(SignalKind::hangup())?;
        metrics::install().context("failed to install the metrics recorder")?;
        let https_files = node.api_https.as_ref().filter(|_| node.admin_tls);
        let https = https_files.map(TlsCertificateStore::load).transpose();
        let https = https.context("node.api_tls_cert_file")?;
        let admin_listener = bind(node.admin_listen).await.context("node.admin_listen")?;
        let witness = WitnessServer::start(
            node.id,
            FORMAT,
            node.cluster_listen,
            config.tls.as_ref(),
            &node.data_dir,
        )
        .context("the witness cannot start")?;
        let stop = CancellationToken::new();
        let limits = ListenerLimits::admin(&config.limits, Descriptors::raise());
        let admin_listener = Listener::new(admin_listener, https.clone());
        runtime::task::spawn(serve(admin_listener, admin_router(), limits, stop.clone()));
        tracing::info!(id = %node.id, address = %node.cluster_listen, "the witness is up");
        let mut shutdown = std::pin::pin!(wait_for_shutdown(StopCondition::default()));
        let mut certificate = CertificateMonitor::new(BETWEEN_NODES);
        let mut https_certificate = CertificateMonitor::new(FOR_CLIENTS);
        let reload = || -> Result<()> {
            let fresh = https_files.map(TlsCertificateStore::load).transpose()?;
            witness.renew_certificates()?;
            if let (Some(running), Some(fresh)) = (&https, &fresh) {
                running.take(fresh);
            }
            Ok(())
        };
        loop {
            if let Some(https) = &https {
                https_certificate.report_expiry(https.not_after_unix());
            }
            if let Some(expiry) = witness.certificate_expiry_unix() {
                certificate.report_expiry(expiry);
            }
            tokio::select! {
                () = &mut shutdown => break,
                () = tokio::time::sleep(CERTIFICATE_CHECK_INTERVAL) => {}
                _ = hangups.recv() => match reload() {
                    Ok(()) => tracing::info!("reloaded the certificates"),
                    Err(error) => tracing::error!(%error, "failed to reload the certificates; the previous ones stay in use"),
                },
            }
        }
        stop.cancel();
        witness.stop().await;
        Ok(())
    })
}

fn admin_router() -> Router {
    let render = || async { ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], metrics::render()) };
    Router::new()
        .route("/metrics", audited("none", get(render)))
        .route("/livez", audited("none", get(|| async { "ok" })))
}
