//! One node, from its configuration to its end.
//!
//! Start: storage and links, then the engine, then the listeners. Stop: drain (readiness fails, leadership is handed over,
//! sockets are sent elsewhere), then the listeners, then the links with a goodbye, then storage. When storage fails in a way
//! that room does not mend, the node stops at once, without all that: a start reads again what is on its disk.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use axum::{Extension, Router};
use cluster::format::check_data_dir;
use cluster::shards::Shards;
use futures::future::select_all;
use parking_lot::Mutex;
use routing::command::FORMAT;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::sync::CancellationToken;

use crate::actors::sink::{PerTenant, Sink, Sinks};
use crate::api::health;
use crate::api::seams::{Authority, Gatekeeper};
use crate::api::widget::Widgets;
use crate::api::{self, ApiState};
use crate::articles::Articles;
use crate::auth::{AdminKeys, Verifier};
use crate::bots::Bots;
use crate::certificate::{BETWEEN_NODES, FOR_CLIENTS, Watched};
use crate::channels::delivery::OutboundChannels;
use crate::channels::letterbox::MailboxCache;
use crate::channels::{Channels, imap, lmtp};
use crate::config::NodeConfig;
use crate::directory::{DirectoryCommand, SharedDirectory};
use crate::doors::{self, ClientThreads, DoorLimits, Https, Listener, Proxies};
use crate::engine::{Engine, NodeService};
use crate::feedback::later::DelayedSurveys;
use crate::files::{Files, left_behind};
use crate::gateway::hub::Hub;
use crate::gateway::node::NodeBackend;
use crate::gateway::{self, GatewaySettings};
use crate::limits::ACCEPT_QUEUE;
use crate::login::Logins;
use crate::metrics;
use crate::models::watch::Assistants;
use crate::origins::Origins;
use crate::placement;
use crate::reload::{self, Reloader};
use crate::replicas::{Opened, Replicas};
use crate::rosters;
use crate::scim;
use crate::systems::Systems;
use crate::traces;
use crate::webhooks::Webhooks;
use crate::websocket::Shutdown;
use cluster::descriptors::Descriptors;
use cluster::private;
use policy::rules::Classifier;
use policy::time_zones;

/// How often the node adopts the cluster's time and checks when its certificates expire.
const CLOCK_INTERVAL: Duration = Duration::from_secs(1);
/// The delay before each attempt to announce this node. It gives a restarted node time to replay the directory.
const ANNOUNCE_DELAY: Duration = Duration::from_secs(1);
/// Between two times that what is too old of the feeds is forgotten.
const FEEDS_FORGOTTEN_EVERY: Duration = Duration::from_secs(600);
/// How long an address that is taken is tried again: the process before this one may still be ending.
const BIND_PATIENCE: Duration = Duration::from_secs(5);

/// In the data folder, when storage has failed: why.
const STORAGE_FAILED: &str = "storage-failed";

/// Storage has failed: what is on the disk is known only when it is read again.
#[derive(Debug, thiserror::Error)]
#[error(
    "storage has failed ({0}): the node has stopped. Start it again when the disk is sound; it says if it must be replaced"
)]
pub struct StorageFailed(String);

/// When a node stops by itself.
#[derive(Clone, Copy, Debug, Default)]
pub struct Until {
    /// As well as on SIGINT and SIGTERM: when standard input closes (the process that started it has ended).
    pub stdin_closes: bool,
}

/// Runs a node until it is told to stop. `config` was read from `file`, which is read again when the node is told to.
///
/// ```no_run
/// use std::path::PathBuf;
///
/// use server::config::NodeConfig;
/// use server::server::{Until, run};
///
/// # async fn node() -> anyhow::Result<()> {
/// let file = PathBuf::from("node.toml");
/// run(NodeConfig::load(&file)?, file, Until::default()).await
/// # }
/// ```
///
/// # Errors
/// The data directory has another format, a listener's address is taken, storage cannot be opened, or it has failed since.
pub async fn run(config: NodeConfig, file: PathBuf, until: Until) -> Result<()> {
    // First, because a directory of another build must stay untouched, including its permissions.
    check_data_dir(&config.node.data_dir, FORMAT).context("the node cannot start")?;
    metrics::install().context("metrics cannot be recorded")?;
    keep_private(&config, &file);
    let descriptors = Descriptors::raise();
    let proxies = Proxies::new(&config.node.trusted_proxies);
    let for_clients = DoorLimits::public(&config.limits, proxies, descriptors);
    let for_admins = DoorLimits::admin(&config.limits, descriptors);
    let https = config.node.api_https.as_ref().map(Https::load).transpose();
    let https = https.context("node.api_tls_cert_file")?;
    let api_listener = bind(config.node.api_listen).await.context("node.api_listen")?;
    let admin_listener = bind(config.node.admin_listen).await.context("node.admin_listen")?;
    let mail_listener = match config.node.lmtp_listen {
        Some(address) => Some(bind(address).await.context("node.lmtp_listen")?),
        None => None,
    };
    let clients = ClientThreads::start().context("threads for clients cannot be started")?;
    let files = Arc::new(Files::new(&config.files).context("files.bucket")?);
    let failed = config.node.data_dir.join(STORAGE_FAILED);
    tell_of_failure(&failed);
    let (engine, replicas, opened) = start_engine(&config).await?;
    traces::install(&config.tracing, config.node.id, engine.workers())?;
    let stop = CancellationToken::new();
    let admin_keys = AdminKeys::new(&config.auth.admin_keys);
    let reloader = Arc::new(Reloader {
        file,
        running: Mutex::new(config.clone()),
        shards: engine.shards().clone(),
        https: https.clone(),
        admin_keys,
    });
    let scheme = ["http", "https"][usize::from(config.node.api_advertise.starts_with("https://"))];
    let logins = Logins::new(
        config.auth.audience.clone(),
        config.auth.issuers.first().cloned(),
        scheme,
    );
    let (state, public, admin) = routers(&config, &engine, &reloader, logins, files.clone());
    let (shards, hub, sinks) = (engine.shards().clone(), engine.hub().clone(), sinks(&engine, &state));
    engine.workers().spawn("replicas", move || {
        replicas
            .clone()
            .supervise(shards.clone(), hub.clone(), sinks.clone(), opened.clone())
    });
    let shutdown = Shutdown::default();
    let [public, admin] = [public, admin].map(|router| router.layer(Extension(shutdown.clone())));
    let api_listener = Listener::new(api_listener, https.clone());
    let mut servers = [
        clients.spawn(doors::serve(api_listener, public, for_clients, stop.clone())),
        tokio::spawn(doors::serve(admin_listener, admin, for_admins, stop.clone())),
    ];
    let workers = engine.workers();
    let address = (config.node.api_advertise.clone(), config.node.zone.clone());
    workers.spawn_with("announce", (engine.clone(), address), |(engine, (url, zone))| {
        announce(engine, url, zone)
    });
    let replace_after = Duration::from_secs(config.cluster.replace_after_s);
    workers.spawn_with("placement", engine.clone(), move |engine| {
        placement::keep(engine, replace_after)
    });
    workers.spawn_with("rosters", engine.clone(), rosters::keep);
    workers.spawn_with("feed_retention", engine.clone(), forget_old_feeds);
    workers.spawn_with("upload_cleanup", (engine.clone(), files), |(engine, files)| {
        left_behind::keep(engine, files)
    });
    workers.spawn_with("clock", (engine.clone(), https), |(engine, https)| {
        track_time(engine, https)
    });
    workers.spawn_with("config_reload", reloader, reload::on_hangup);
    let boxes = Arc::new(MailboxCache::default());
    workers.spawn_with(
        "imap",
        (engine.clone(), state.clone(), boxes.clone()),
        |(engine, state, boxes)| imap::keep(engine, state, boxes),
    );
    if let Some(listener) = mail_listener {
        let (workers, arguments) = (workers.clone(), (Arc::new(listener), state, boxes));
        // A worker runs on the runtime that starts it.
        clients.spawn(async move {
            workers.spawn_with("lmtp", arguments, |(listener, state, boxes)| {
                lmtp::serve(listener, state, boxes)
            });
        });
    }
    tracing::info!(
        node = %config.node.id, api = %config.node.api_listen, admin = %config.node.admin_listen,
        cluster = %config.node.cluster_listen, time_zones = time_zones::current().release(), "the node is up"
    );
    tokio::select! {
        () = wait_for_the_end(until) => {}
        // A listener ends early only by a panic, which closes its port. The service manager restarts the node.
        (ended, ..) = select_all(&mut servers) => bail!("a listener has stopped: {ended:?}"),
        // The log has told it as well.
        why = engine.shards().broken() => {
            // If the disk takes it.
            let _ = std::fs::write(failed, &why);
            return Err(StorageFailed(why).into());
        }
    }

    tracing::info!("stopping: draining first");
    let drain_limit = Duration::from_secs(config.node.drain_timeout_s);
    if tokio::time::timeout(drain_limit, drain(&engine)).await.is_err() {
        tracing::warn!(
            seconds = config.node.drain_timeout_s,
            "the drain took too long and was cut short"
        );
    }
    shutdown.close_sockets().await;
    stop.cancel();
    for server in servers {
        // Open WebSockets hold a listener's task: they had their time to go.
        if tokio::time::timeout(Duration::from_secs(1), server).await.is_err() {
            tracing::debug!("a listener was ended with connections open");
        }
    }
    engine.workers().stop();
    engine.shards().stop().await;
    tracing::info!("stopped");
    Ok(())
}

/// A process whose storage has failed ends before anybody asks for its metrics: the next one tells of it, so that there is an alert.
fn tell_of_failure(note: &Path) {
    if let Ok(why) = std::fs::read_to_string(note) {
        tracing::error!(why, "storage had failed when this node stopped: is its disk sound?");
        metrics::storage_had_failed();
        if let Err(error) = std::fs::remove_file(note) {
            tracing::warn!(%error, "it will be told again at the next start");
        }
    }
}

/// Sees to it that no other user of the machine reads what this node keeps, as far as that is ours to say.
fn keep_private(config: &NodeConfig, file: &Path) {
    if let Err(open) = private::close(&config.node.data_dir) {
        tracing::warn!("{open}");
    }
    let keys = config.auth.admin_keys.iter().map(|key| key.key.as_str());
    let of_store = config.files.secret_key.iter().map(|secret| secret.0.as_str());
    if private::is_world_readable(file, keys.chain(of_store)) {
        tracing::warn!(
            file = %file.display(),
            "every user of this machine can read the secrets in this file: run `chmod 600` on it, or give them by the environment"
        );
    }
    let between_nodes = config.tls.as_ref().map(|tls| &tls.key);
    let for_clients = config.node.api_https.as_ref().map(|files| &files.key);
    for key in between_nodes.into_iter().chain(for_clients) {
        if private::is_world_readable(key, ["PRIVATE KEY"]) {
            tracing::warn!(
                file = %key.display(),
                "every user of this machine can read this node's private key, and be taken for it: run `chmod 600` on it"
            );
        }
    }
}

/// Opens storage and links, and puts the engine over them.
async fn start_engine(config: &NodeConfig) -> Result<(Engine, Replicas, Opened)> {
    let directory = SharedDirectory::default();
    let (replicas, opened) = Replicas::new(directory.clone());
    let hub = Hub::new(rand::random(), directory);
    let cell = Arc::new(OnceLock::new());
    let service = NodeService {
        replicas: replicas.clone(),
        hub: hub.clone(),
        engine: cell.clone(),
    };
    let shards = Shards::start(config.to_cluster_config(), replicas.factory(), Arc::new(service))
        .await
        .context("the node cannot start")?;
    hub.connect(shards.clone(), replicas.workers().clone());
    let engine = Engine::new(shards, replicas.clone(), hub);
    // Set once: this is the only place that makes an engine.
    let _ = cell.set(engine.clone());
    Ok((engine, replicas, opened))
}

/// Returns the features that react to events on a shard's leader.
fn sinks(engine: &Engine, state: &ApiState) -> Sinks {
    let pages = Arc::new(PerTenant::default());
    let sinks: [Arc<dyn Sink>; 5] = [
        Arc::new(Webhooks { pages: pages.clone() }),
        Arc::new(OutboundChannels { pages }),
        Arc::new(Bots::new(state.clone())),
        Arc::new(Assistants {
            core: Arc::new(engine.clone()),
        }),
        Arc::new(DelayedSurveys { state: state.clone() }),
    ];
    Arc::from(sinks)
}

/// The routes of the public and of the admin listener.
fn routers(
    config: &NodeConfig,
    engine: &Engine,
    reloader: &Arc<Reloader>,
    logins: Logins,
    files: Arc<Files>,
) -> (ApiState, Router, Router) {
    let authority: Arc<dyn Authority> = Arc::new(Gatekeeper {
        verifier: Verifier::new(&config.auth),
        admin_keys: reloader.admin_keys.clone(),
        engine: engine.clone(),
    });
    let classifier = Arc::new(Classifier::default());
    let sockets = NodeBackend {
        engine: engine.clone(),
        authority: Arc::clone(&authority),
        classifier: Arc::clone(&classifier),
        node: config.node.id.0,
    };
    let settings = GatewaySettings::from(config);
    let rates = settings.rates.clone();
    let sockets = gateway::router(Arc::new(sockets), settings);
    let (to_drain, reloader) = (engine.clone(), Arc::clone(reloader));
    let shards = engine.shards().clone();
    let state = ApiState {
        backend: Arc::new(engine.clone()),
        authority,
        logins,
        rates,
        files,
        classifier,
        articles: Articles::default(),
        widgets: Widgets::default(),
        boards: Default::default(),
        channels: Channels::default(),
        systems: Systems::default(),
        readiness: health::readiness_of(engine.clone()),
        metrics: Arc::new(move || {
            shards.report_metrics();
            metrics::render()
        }),
        drain: Arc::new(move || {
            let engine = to_drain.clone();
            tokio::spawn(async move { drain(&engine).await });
        }),
        reload: Arc::new(move |only_look| reloader.reload(only_look)),
        shard_count: config.cluster.shard_count,
    };
    let known = engine.clone();
    let nodes = move || -> Vec<String> { known.directory().nodes.values().cloned().collect() };
    let origins = Origins::new(&config.auth.allowed_origins, nodes.clone());
    let called = api::public_router(state.clone()).layer(origins.layer());
    let public = called
        .merge(sockets)
        .merge(web::router(nodes))
        .merge(scim::router(state.clone()));
    (
        state.clone(),
        public,
        api::admin_router(state).merge(web::admin_router()),
    )
}

/// Clients that come back all at once wait here; one that finds no room asks again after a second.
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
    let until = tokio::time::Instant::now() + BIND_PATIENCE;
    loop {
        match listen(address) {
            Ok(listener) => return Ok(listener),
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse && tokio::time::Instant::now() < until => {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            Err(error) => return Err(error).with_context(|| format!("{address} cannot be listened on")),
        }
    }
}

/// SIGINT, SIGTERM, or what `until` adds.
async fn wait_for_the_end(until: Until) {
    use tokio::signal::unix::{SignalKind, signal};
    let named = |kind: SignalKind| async move {
        match signal(kind) {
            Ok(mut signal) => {
                signal.recv().await;
            }
            Err(error) => {
                tracing::error!(%error, "a signal cannot be waited for");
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

/// Drains, and waits until the sockets have gone.
async fn drain(engine: &Engine) {
    metrics::draining(true);
    engine.drain().await;
    engine.hub().all_sockets_closed().await;
}

/// Keeps this node's zone and public URL in the directory.
async fn announce(engine: Engine, url: String, zone: String) {
    let node = engine.shards().node().0;
    let mut changes = engine.directory_changes();
    loop {
        tokio::time::sleep(ANNOUNCE_DELAY).await;
        changes.mark_unchanged();
        let directory = engine.directory();
        let has_zone = directory.placement.zones.get(&node).map_or("", String::as_str) == zone;
        let has_url =
            directory.nodes.get(&node) == Some(&url) && (engine.draining() || !directory.draining.contains(&node));
        if has_zone && has_url {
            // The engine holds the sender.
            let _ = changes.changed().await;
        } else if engine.shards().cluster_id().is_some() {
            let zone = zone.clone();
            if !has_zone && let Err(error) = engine.direct(DirectoryCommand::SetZone { node, zone }).await {
                tracing::debug!(%error, "the directory does not know yet in which zone this node is");
            }
            let url = url.clone();
            if !has_url && let Err(error) = engine.direct(DirectoryCommand::PutNode { node, url }).await {
                tracing::debug!(%error, "the directory does not know yet where this node is reached");
            }
        }
    }
}

async fn forget_old_feeds(engine: Engine) {
    loop {
        tokio::time::sleep(FEEDS_FORGOTTEN_EVERY).await;
        let engine = engine.clone();
        let forgotten = tokio::task::spawn_blocking(move || engine.forget_old_feeds()).await;
        if let Err(error) = forgotten.map_err(std::io::Error::other).and_then(|forgotten| forgotten) {
            tracing::warn!(%error, "what is too old of the feeds stays on the disk for now");
        }
    }
}

/// Keeps the wall clock in step with the cluster, and warns of certificates that expire soon.
async fn track_time(engine: Engine, https: Option<Https>) {
    let (mut between_nodes, mut for_clients) = (Watched::new(BETWEEN_NODES), Watched::new(FOR_CLIENTS));
    loop {
        if let Some(ends) = engine.shards().certificate_expiry_unix() {
            between_nodes.look(ends);
        }
        if let Some(https) = &https {
            for_clients.look(https.not_after_unix());
        }
        crate::wall_clock::agreed(engine.shards().cluster_time());
        tokio::time::sleep(CLOCK_INTERVAL).await;
    }
}
