//! Background workers for node housekeeping, such as replica placement and clock synchronization. Feature crates start
//! their own workers in [`engine::Feature::start`].

use std::sync::Arc;
use std::time::Duration;

use engine::engine::{agent_cache, indexing, tenants};
use engine::metadata::MetadataCommand;
use engine::{Engine, placement};
use gateway::listener::TlsCertificateStore;
use runtime::certificate::{BETWEEN_NODES, CertificateMonitor, FOR_CLIENTS};
use runtime::config::NodeConfig;
use runtime::quotas::QuotaEnforcer;

use crate::reload::{self, Reloader};

/// How often the node synchronizes its clock with the cluster and checks its TLS certificates for upcoming expiration.
const CLOCK_INTERVAL: Duration = Duration::from_secs(1);
/// The delay before each attempt to register this node's URL and zone in the cluster metadata. It gives a restarted
/// node time to load the existing metadata first.
const ANNOUNCE_DELAY: Duration = Duration::from_secs(1);
/// The interval between purges of expired event feed items.
const FEED_PURGE_INTERVAL: Duration = Duration::from_secs(600);

/// Starts the node's housekeeping workers, which run until the node stops.
pub(crate) fn start(engine: &Engine, config: &NodeConfig, https: Option<TlsCertificateStore>, reloader: Arc<Reloader>) {
    let workers = engine.workers();
    let address = (config.node.api_advertise.clone(), config.node.zone.clone());
    workers.spawn_with("announce", (engine.clone(), address), |(engine, (url, zone))| {
        announce(engine, url, zone)
    });
    let replace_after = Duration::from_secs(config.cluster.replace_after_s);
    workers.spawn_with("placement", engine.clone(), move |engine| {
        placement::run(engine, replace_after)
    });
    workers.spawn_with("balancer", engine.clone(), crate::balancer::run);
    workers.spawn_with("tenant_balancer", engine.clone(), crate::tenant_balancer::run);
    workers.spawn_with("flood_control", engine.clone(), crate::flood_control::run);
    workers.spawn_with("shard_growth", engine.clone(), engine::engine::growth::run);
    if config.site.name.is_some() {
        workers.spawn_with("site_redirect", engine.clone(), crate::sites::redirect_clients);
        workers.spawn_with("promotions", engine.clone(), crate::sites::record_promotions);
    }
    workers.spawn_with("tenant_moves", engine.clone(), engine::moves::run);
    workers.spawn_with("moved_rows", engine.clone(), engine::moves::remove_rows);
    workers.spawn_with("agent_cache", engine.clone(), agent_cache::run);
    let quotas = QuotaEnforcer::new(config.quotas);
    workers.spawn_with("tenants", (engine.clone(), quotas), |(engine, quotas)| {
        tenants::run(engine, quotas)
    });
    let for_search = config.clone();
    let open: indexing::OpenIndex = Arc::new(move |cluster| search::open(&for_search, &cluster.to_string()));
    indexing::start(engine, open, config.to_cluster_config().erasure_deadline);
    backup::shipper::start(engine, config);
    let data_dir = config.node.data_dir.clone();
    workers.spawn_with("last_backup", (engine.clone(), data_dir), |(engine, data_dir)| {
        crate::last_backup::record(engine, data_dir)
    });
    engine::archiver::start(engine, config);
    workers.spawn_with("feed_retention", engine.clone(), purge_old_feeds);
    workers.spawn_with("clock", (engine.clone(), https), |(engine, https)| {
        track_time(engine, https)
    });
    workers.spawn_with("config_reload", reloader, reload::on_hangup);
}

/// Keeps this node's zone and public URL up to date in the cluster metadata.
async fn announce(engine: Engine, url: String, zone: String) {
    let node = engine.shards().node().0;
    let mut changes = engine.metadata_changes();
    loop {
        // A restored cluster is not ready until a node has registered.
        let is_urgent = engine.metadata().restores.is_pending();
        tokio::time::sleep(if is_urgent { ANNOUNCE_DELAY / 20 } else { ANNOUNCE_DELAY }).await;
        changes.mark_unchanged();
        let directory = engine.metadata();
        let has_zone = directory.placement.zones.get(&node).map_or("", String::as_str) == zone;
        let has_url =
            directory.nodes.get(&node) == Some(&url) && (engine.draining() || !directory.draining.contains(&node));
        if has_zone && has_url {
            // The engine holds the sender.
            let _ = changes.changed().await;
        } else if engine.shards().cluster_id().is_some() {
            let zone = zone.clone();
            if !has_zone && let Err(error) = engine.propose_metadata(MetadataCommand::SetZone { node, zone }).await {
                tracing::debug!(%error, "failed to register this node's zone; will retry");
            }
            let url = url.clone();
            if !has_url && let Err(error) = engine.propose_metadata(MetadataCommand::PutNode { node, url }).await {
                tracing::debug!(%error, "failed to register this node's public URL; will retry");
            }
        }
    }
}

async fn purge_old_feeds(engine: Engine) {
    loop {
        tokio::time::sleep(FEED_PURGE_INTERVAL).await;
        let engine = engine.clone();
        let forgotten = runtime::task::spawn_blocking(move || engine.purge_old_feeds()).await;
        if let Err(error) = forgotten.map_err(std::io::Error::other).and_then(|forgotten| forgotten) {
            tracing::warn!(%error, "failed to purge expired feed items; will retry");
        }
    }
}

/// Periodically synchronizes the node's clock with the cluster's time, and warns about TLS certificates that expire
/// soon.
async fn track_time(engine: Engine, https: Option<TlsCertificateStore>) {
    let (mut between_nodes, mut for_clients) = (
        CertificateMonitor::new(BETWEEN_NODES),
        CertificateMonitor::new(FOR_CLIENTS),
    );
    loop {
        if let Some(ends) = engine.shards().certificate_expiry_unix() {
            between_nodes.report_expiry(ends);
        }
        if let Some(https) = &https {
            for_clients.report_expiry(https.not_after_unix());
        }
        runtime::clock::agreed(engine.shards().cluster_time());
        runtime::ticks::sleep_to_tick(CLOCK_INTERVAL).await;
    }
}
