//! Wires the engine and the features into a node, and runs it from startup to shutdown.
//!
//! A node starts storage and peer links, then the engine, then the features and the listeners. To stop, it drains
//! (readiness fails, leadership is transferred, sockets are redirected), closes the listeners and links, and closes
//! storage. After a storage failure other than a full disk it exits immediately, because only a restart can determine
//! what reached the disk.
//!
//! This crate contains no routing logic or request handlers. It also leaves argument parsing and logging setup to the
//! `kaiwa` binary.
//!
//! # Examples
//!
//! ```no_run
//! use std::path::PathBuf;
//!
//! use runtime::config::NodeConfig;
//! use server::{StopCondition, run};
//!
//! # async fn node() -> anyhow::Result<()> {
//! let file = PathBuf::from("node.toml");
//! run(NodeConfig::load(&file)?, file, StopCondition::default()).await
//! # }
//! ```

mod balancer;
mod drain;
mod features;
mod flood_control;
mod last_backup;
#[cfg(feature = "full")]
mod mcp_endpoint;
pub mod reload;
mod restore_gate;
mod sites;
mod tenant_balancer;
#[cfg(test)]
mod tests;
#[cfg(feature = "full")]
pub mod translations;
pub mod witness;
mod workers;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::ApiFeature;
use api::admin::sites::SiteControl;
use api::health::{self, NodeControl};
use api::router::Routers;
use archive::Store;
use axum::http::{Extensions, HeaderValue, header};
use axum::response::Response;
use axum::{Extension, Router};
use cluster::descriptors::Descriptors;
use cluster::format::check_data_dir;
use cluster::private;
use cluster::recovery::recover_if_copied;
use cluster::shards::Shards;
use engine::Feature;
use engine::actors::sink::Sinks;
use engine::archive::Archive;
use engine::engine::NodeService;
use engine::feature::install_all;
use engine::metadata::{SharedMetadata, recovery_command};
use engine::replicas::{OpenedReplicas, Replicas};
use engine::service::auth::{AdminKeys, Verifier};
use engine::service::backend::NodeAuthenticator;
use engine::{AppState, Engine};
use futures::future::{LocalBoxFuture, select_all};
use gateway::cors::AllowedOrigins;
use gateway::listener::{ClientThreads, Listener, ListenerLimits, TlsCertificateStore, TrustedProxies};
use gateway::websocket::GatewaySettings;
use gateway::websocket::node::NodeBackend;
use parking_lot::Mutex;
use policy::time_zones;
use routing::command::FORMAT;
use runtime::config::NodeConfig;
use runtime::egress::Egress;
use runtime::limits::ACCEPT_QUEUE;
use runtime::shutdown::Shutdown;
use runtime::{metrics, traces};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::sync::CancellationToken;

use crate::drain::Drainer;
use crate::reload::Reloader;
pub use crate::sites::RestartRequired;

/// How long to retry binding an address that is in use, because the previous process may still be exiting.
const BIND_TIMEOUT: Duration = Duration::from_secs(5);

/// The name of the file in the data directory that records a storage failure for the next start.
pub const STORAGE_FAILED: &str = "storage-failed";

/// The error that [`run`] returns when a storage failure stops the node. The node must restart to reload its state from
/// disk.
#[derive(Debug, thiserror::Error)]
#[error(
    "storage has failed ({0}) and the node has stopped; check the disk and restart the node, which then repairs damaged data from its peers"
)]
pub struct StorageFailed(String);

/// The conditions, besides SIGINT and SIGTERM, under which a node shuts down.
#[derive(Clone, Copy, Debug, Default)]
pub struct StopCondition {
    /// Whether the node shuts down when its standard input closes, so that it exits with its parent process.
    pub stdin_closes: bool,
}

/// Runs a node until it receives SIGINT or SIGTERM, or a condition in `until` is met. `file` is the path that `config`
/// was loaded from, and is read again on each configuration reload.
///
/// # Errors
///
/// Fails at startup if the data directory has an incompatible format or cannot be unlocked, a certificate cannot be
/// loaded, an address cannot be bound, or storage cannot be opened. Fails later if a listener stops, or with
/// [`StorageFailed`] if storage fails. Returns [`RestartRequired`] if the node must rejoin.
pub fn run(mut config: NodeConfig, file: PathBuf, until: StopCondition) -> LocalBoxFuture<'static, Result<()>> {
    Box::pin(async move {
        // First, because a directory of another build must stay untouched, including its permissions.
        check_data_dir(&config.node.data_dir, FORMAT).context("the node cannot start")?;
        metrics::install().context("failed to install the metrics recorder")?;
        config.unlock().context("the node cannot start")?;
        restrict_permissions(&config, &file);
        #[cfg(feature = "full")]
        translations::install(translations::read(config.node.translations_dir.as_deref())?);
        let descriptors = Descriptors::raise();
        let proxies = TrustedProxies::new(&config.node.trusted_proxies);
        let for_clients = ListenerLimits::public(&config.limits, proxies, descriptors);
        let for_admins = ListenerLimits::admin(&config.limits, descriptors);
        let https = config
            .node
            .api_https
            .as_ref()
            .map(TlsCertificateStore::load)
            .transpose();
        let https = https.context("node.api_tls_cert_file")?;
        let api_listener = bind(config.node.api_listen).await.context("node.api_listen")?;
        let admin_listener = bind(config.node.admin_listen).await.context("node.admin_listen")?;
        let clients = ClientThreads::start().context("failed to start the threads for client connections")?;
        let lmtp = match config.node.lmtp_listen {
            Some(address) => Some((
                bind(address).await.context("node.lmtp_listen")?,
                clients.requests().clone(),
            )),
            None => None,
        };
        sites::prepare_rejoin(&config.node.data_dir)?;
        let mut features = features::all(&config, lmtp)?;
        let failed = config.node.data_dir.join(STORAGE_FAILED);
        report_failure(&failed);
        let (engine, replicas, opened) = start_engine(&config).await?;
        traces::install(&config.tracing, config.node.id, engine.workers())?;
        let stop = CancellationToken::new();
        let admin_keys = AdminKeys::new(&config.auth.admin_keys);
        let reloader = Arc::new(Reloader {
            egress: Egress::new(config.egress.clone()),
            file,
            running: Mutex::new(config.clone()),
            shards: engine.shards().clone(),
            https: https.clone(),
            admin_keys,
            keyring: engine.keyring().clone(),
        });
        let drainer = Drainer::start(&engine);
        let node = node_control(&config, &engine, &reloader, drainer.clone());
        features.push(Arc::new(ApiFeature { node }));
        let mut extensions = install_all(&features).context("the node cannot start")?;
        extensions.insert(config.wrapping_keys.clone());
        if config.site.name.is_some() {
            let (shards, data_dir) = (engine.shards().clone(), config.node.data_dir.clone());
            extensions.insert(SiteControl { shards, data_dir });
        }
        let (state, public, admin) = routers(&config, &engine, &reloader, &features, extensions);
        let [public, admin] = restore_gate::guard(&engine, public, admin);
        let sinks: Sinks = features.iter().flat_map(|feature| feature.sinks(&state)).collect();
        let shards = engine.shards().clone();
        engine.workers().spawn("replicas", move || {
            replicas
                .clone()
                .supervise(shards.clone(), sinks.clone(), opened.clone())
        });
        let shutdown = Shutdown::default();
        let [public, admin] = [public, admin].map(|router| router.layer(Extension(shutdown.clone())));
        let public = with_security_headers(public, &config.auth.public_url);
        let api_listener = Listener::new(api_listener, https.clone()).on(&clients);
        let mut servers = [
            clients.requests().spawn(gateway::listener::serve(
                api_listener,
                public,
                for_clients,
                stop.clone(),
            )),
            runtime::task::spawn(gateway::listener::serve(
                Listener::new(admin_listener, https.clone().filter(|_| config.node.admin_tls)),
                admin,
                for_admins,
                stop.clone(),
            )),
        ];
        workers::start(&engine, &config, https, reloader);
        let feature_workers = restore_gate::workers(&engine);
        for feature in &features {
            feature.start(&engine, &state, &feature_workers);
        }
        tracing::info!(
            node = %config.node.id, api = %config.node.api_listen, admin = %config.node.admin_listen,
            cluster = %config.node.cluster_listen, time_zones = time_zones::current().release(), "the node is up"
        );
        let must_restart = tokio::select! {
            () = wait_for_shutdown(until) => false,
            () = engine.shards().restart_required() => true,
            // A listener ends early only by a panic, which closes its port. The service manager restarts the node.
            (ended, ..) = select_all(&mut servers) => bail!("a network listener stopped unexpectedly: {ended:?}"),
            // The cluster layer has already logged this failure.
            why = engine.shards().broken() => {
                // Best effort, because the disk may reject this write too.
                let _ = std::fs::write(failed, &why);
                return Err(StorageFailed(why).into());
            }
        };

        let drain_limit = Duration::from_secs(config.node.drain_timeout_s);
        // A fenced node has nothing to hand over.
        if !must_restart && tokio::time::timeout(drain_limit, drainer.shut_down()).await.is_err() {
            tracing::warn!(
                seconds = config.node.drain_timeout_s,
                "the drain timed out; continuing to shut down"
            );
        }
        shutdown.close_sockets().await;
        stop.cancel();
        for server in servers {
            // Open WebSockets keep a listener's task alive, but they have already had time to close.
            if tokio::time::timeout(Duration::from_secs(1), server).await.is_err() {
                tracing::debug!("a listener still had open connections at shutdown");
            }
        }
        engine.workers().stop();
        engine.shards().stop().await;
        tracing::info!("stopped");
        if must_restart {
            return Err(RestartRequired.into());
        }
        Ok(())
    })
}

/// Logs a storage failure that stopped the previous process, records it in the metrics, and deletes the marker file
/// `note`. The previous process exited before its metrics could be scraped, so this one must trigger the alert.
fn report_failure(note: &Path) {
    if let Ok(why) = std::fs::read_to_string(note) {
        tracing::error!(
            why,
            "this node last stopped because of a storage failure; check its disk"
        );
        metrics::storage_had_failed();
        if let Err(error) = std::fs::remove_file(note) {
            tracing::warn!(%error, "failed to delete the storage failure marker; the failure will be reported again at the next start");
        }
    }
}

/// Restricts access to the data directory, and warns about secrets and private keys in world-readable files.
fn restrict_permissions(config: &NodeConfig, file: &Path) {
    if let Err(open) = private::close(&config.node.data_dir) {
        tracing::warn!("{open}");
    }
    let keys = config.auth.admin_keys.iter().chain(&config.encryption_keys);
    let keys = keys.map(|key| key.key.as_str());
    let of_store = config.files.secret_key.iter().chain(&config.archive.s3.secret_key);
    let of_store = of_store.chain(&config.analytics.s3.secret_key);
    let of_store = of_store.chain(&config.log_archive.s3.secret_key);
    let of_store = of_store.chain(&config.log_archive.backup_key);
    let of_store = of_store.map(|secret| secret.0.as_str());
    if private::is_world_readable(file, keys.chain(of_store)) {
        tracing::warn!(
            file = %file.display(),
            "the configuration file contains secrets and is world-readable; run `chmod 600` on it, or move the secrets to environment variables"
        );
    }
    let between_nodes = config.tls.as_ref().map(|tls| &tls.key);
    let for_clients = config.node.api_https.as_ref().map(|files| &files.key);
    for key in between_nodes.into_iter().chain(for_clients) {
        if private::is_world_readable(key, ["PRIVATE KEY"]) {
            tracing::warn!(
                file = %key.display(),
                "this node's private key is world-readable, so any local user can impersonate the node; run `chmod 600` on it"
            );
        }
    }
}

/// Opens storage and peer links, and creates the engine on top of them.
async fn start_engine(config: &NodeConfig) -> Result<(Engine, Replicas, OpenedReplicas)> {
    let directory = SharedMetadata::default();
    let (replicas, opened) = Replicas::new(directory.clone());
    replicas.keyring().replace(&config.encryption_keys);
    if config.encryption_keys.is_empty() && config.storage_key.is_none() {
        tracing::warn!(
            "no encryption key is configured, so anyone who can read the data directory or a backup can read tenants' secrets; set `encryption.keys`"
        );
    }
    let subscriptions = replicas.subscriptions().clone();
    let cell = Arc::new(OnceLock::new());
    let service = NodeService {
        replicas: replicas.clone(),
        subscriptions: subscriptions.clone(),
        engine: cell.clone(),
    };
    let start = async {
        let (cluster_config, now_ms) = (config.to_cluster_config(), runtime::clock::now_ms());
        recover_if_copied(&cluster_config, |ended, version| {
            recovery_command(ended, version, now_ms).map(|command| (now_ms, command))
        })?;
        Shards::start(cluster_config, replicas.factory(), Arc::new(service)).await
    };
    let shards = start
        .await
        .map_err(|error| last_backup::with_remedy(error, &config.node.data_dir))
        .context("the node cannot start")?;
    subscriptions.connect(shards.clone(), replicas.workers().clone());
    // The cluster layer has locked the data directory by now.
    let stores = open_archive(config).context("archive.url")?;
    let archive = Archive::new(shards.clone(), directory, stores, config.archive.cache_bytes);
    let engine = Engine::new(shards, replicas.clone(), subscriptions, archive);
    // The cell is still empty, because only this function sets it.
    let _ = cell.set(engine.clone());
    Ok((engine, replicas, opened))
}

/// Opens the archive's store and, if that is a bucket, the directory that the node used before.
fn open_archive(config: &NodeConfig) -> Result<(Store, Option<Store>)> {
    let store = Store::open(&config.archive, &config.node.data_dir)?;
    let directory = config.node.data_dir.join("archive");
    let previous = (store.is_shared() && directory.is_dir()).then(|| Store::directory(&directory));
    Ok((store, previous.transpose()?))
}

fn node_control(config: &NodeConfig, engine: &Engine, reloader: &Arc<Reloader>, drainer: Drainer) -> NodeControl {
    let (to_measure, reloader) = (engine.clone(), Arc::clone(reloader));
    let site_dir = config.site.name.as_ref().map(|_| config.node.data_dir.clone());
    NodeControl {
        readiness: health::cached_readiness(engine.clone()),
        metrics: Arc::new(move || {
            to_measure.shards().report_metrics();
            to_measure.metadata().backups.report_metrics();
            if let Some(data_dir) = &site_dir {
                metrics::diverged_directories(cluster::recovery::diverged_dirs(data_dir).len());
            }
            metrics::render()
        }),
        drain: Arc::new(move |action| Box::pin(drainer.clone().handle(action))),
        reload: Arc::new(move |dry_run| reloader.reload(dry_run)),
        shard_count: config.cluster.shard_count,
        archive: Some(engine.archive().clone()),
    }
}

/// Builds the HTTP routers. Returns the state shared by all handlers, the public API's router and the admin API's
/// router.
fn routers(
    config: &NodeConfig,
    engine: &Engine,
    reloader: &Reloader,
    features: &[Arc<dyn Feature>],
    extensions: Extensions,
) -> (AppState, Router, Router) {
    let settings = GatewaySettings::from(config);
    let state = AppState {
        budgets: settings.budgets.clone(),
        blocklists: Default::default(),
        backend: Arc::new(engine.clone()),
        authority: Arc::new(NodeAuthenticator {
            verifier: Verifier::new(&config.auth),
            admin_keys: reloader.admin_keys.clone(),
            engine: engine.clone(),
        }),
        token_claims: (&config.auth).into(),
        public_url: config.auth.public_url.as_str().into(),
        rates: settings.rates.clone(),
        quotas: runtime::quotas::QuotaEnforcer::new(config.quotas).with_erased_contacts_max(config.erased_contacts_max),
        classifier: Arc::default(),
        egress: reloader.egress.clone(),
        extensions: Arc::new(extensions),
    };
    let sockets = NodeBackend {
        inbox_watchers: engine::subscriptions::watchers::InboxWatchers::default(),
        engine: engine.clone(),
        state: state.clone(),
        node: config.node.id.0,
    };
    let engine = engine.clone();
    let node_urls = move || -> Vec<String> { engine.metadata().nodes.values().cloned().collect() };
    let cors = AllowedOrigins::new(&config.auth.browser_origins(), node_urls.clone());
    let Routers { public, admin } = Routers::new(features, &state);
    #[cfg(feature = "full")]
    let (others, admin) = (
        mcp_endpoint::router(&state, public.clone(), cors.clone()).merge(web::router(node_urls)),
        admin.merge(web::admin_router()),
    );
    let public = public
        .layer(cors.layer())
        .merge(gateway::websocket::router(Arc::new(sockets), settings));
    #[cfg(feature = "full")]
    let public = public.merge(others);
    let protocols = features.iter().map(|feature| feature.protocol_routes(&state));
    let public = protocols.fold(public, Router::merge);
    (state, public, admin)
}

/// Forbids caching and type sniffing of every response whose route does not decide otherwise.
///
/// Also adds `Strict-Transport-Security` (RFC 6797) if `public_url` is HTTPS. The URL decides, and not the listener,
/// because a proxy may terminate TLS. Subdomains are left out, because they may belong to other services.
fn with_security_headers(router: Router, public_url: &str) -> Router {
    let is_https = public_url.starts_with("https://");
    let add = move |mut response: Response| async move {
        let mut default = |name: header::HeaderName, value| {
            let headers = response.headers_mut();
            headers.entry(name).or_insert(HeaderValue::from_static(value));
        };
        default(header::CACHE_CONTROL, "no-store");
        default(header::X_CONTENT_TYPE_OPTIONS, "nosniff");
        if is_https {
            default(header::STRICT_TRANSPORT_SECURITY, "max-age=31536000");
        }
        response
    };
    router.layer(axum::middleware::map_response(add))
}

/// Opens a listening socket with a backlog large enough for many clients to reconnect at once.
fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(ACCEPT_QUEUE)
}

async fn bind(address: SocketAddr) -> Result<TcpListener> {
    let until = tokio::time::Instant::now() + BIND_TIMEOUT;
    loop {
        match listen(address) {
            Ok(listener) => return Ok(listener),
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse && tokio::time::Instant::now() < until => {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            Err(error) => return Err(error).with_context(|| format!("cannot listen on {address}")),
        }
    }
}

/// Waits for SIGINT, SIGTERM, or a condition in `until`.
async fn wait_for_shutdown(until: StopCondition) {
    use tokio::signal::unix::{SignalKind, signal};
    let named = |kind: SignalKind| async move {
        match signal(kind) {
            Ok(mut signal) => {
                signal.recv().await;
            }
            Err(error) => {
                tracing::error!(%error, "failed to install a shutdown signal handler");
                std::future::pending::<()>().await;
            }
        }
    };
    let stdin = async {
        if until.stdin_closes {
            let mut buffer = [0; 64];
            while matches!(tokio::io::stdin().read(&mut buffer).await, Ok(n) if n > 0) {}
        } else {
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        () = named(SignalKind::interrupt()) => {}
        () = named(SignalKind::terminate()) => {}
        () = stdin => {}
    }
}
