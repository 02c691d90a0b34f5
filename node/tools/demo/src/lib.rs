//! `kaiwa demo`: a local cluster with a sample tenant, simulated customers and agents, and a load balancer.
//!
//! The nodes are child processes ([`local_cluster`]). The simulated clients are tasks of this process and use only the
//! public APIs. Every acknowledged message is recorded in a ledger and read back from each node after its conversation
//! has ended. One agent and one queue are reserved for the user, who can chat as both customer and agent in two browser
//! tabs.
//!
//! The [`practice`] module implements `kaiwa practice`, which trains an agent with scripted customers.
//!
//! This crate does not parse command-line arguments or apply tenant files. The caller supplies a [`TenantLoader`] for
//! the latter. For load testing, use the harness in `benches/` instead.
//!
//! # Examples
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use demo::{DemoOptions, TenantLoader};
//!
//! # async fn example(load_tenant: TenantLoader) -> anyhow::Result<()> {
//! let options = DemoOptions {
//!     run_time: Some(Duration::from_secs(20)),
//!     ..DemoOptions::default()
//! };
//! // The current executable must be `kaiwa`, because it is also started as each node.
//! demo::run(options, load_tenant).await
//! # }
//! ```

use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use axum::serve::ListenerExt;
use futures::future::BoxFuture;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch as channel;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use local_cluster::{LocalCluster, LocalOptions, NodeSetup, load_or_create_secret};
use policy::tenant_file::TenantFile;
use protocol::token::Role;
use routing::ids::TenantId;
use runtime::config::NodeConfig;

mod account;
mod agents;
mod audit;
mod balancer;
mod customers;
mod data_dir;
mod fixture;
mod history;
mod personas;
pub mod practice;
mod providers;
mod scenario;
mod scripted_model;
mod site;
mod ticker;
mod tickets;
mod token_issuer;
mod tracker;
mod voice;
mod watch;

use fixture::Fixture;
use tracker::Totals;
use watch::{Nodes, SharedView};

/// The number of tenant shards, not counting the metadata shard.
const SHARDS: u32 = 2;
/// How long simulated customers have to finish their conversations when a timed demo stops.
const CLOSING: Duration = Duration::from_secs(15);
/// The nodes' Raft timeouts, in milliseconds. With the defaults, unoptimized nodes on a busy laptop miss heartbeats and
/// hold elections instead of working. Failover after a kill stays fast, because the closed connection triggers it.
const RAFT_TIMEOUTS: [(&str, &str); 3] = [
    ("KAIWA_CLUSTER__HEARTBEAT_MS", "500"),
    ("KAIWA_CLUSTER__ELECTION_MIN_MS", "4000"),
    ("KAIWA_CLUSTER__ELECTION_MAX_MS", "6000"),
];

/// A function that applies a tenant file through a node's admin API and returns the tenant's ID. The CLI supplies its
/// implementation of `kaiwa tenant load`.
pub type TenantLoader =
    fn(admin_url: String, admin_key: String, file: TenantFile) -> BoxFuture<'static, Result<TenantId>>;

/// Options for running the demo cluster with [`run`].
#[derive(Clone, Debug)]
pub struct DemoOptions {
    /// Whether to empty the data directory before starting. A directory that the demo did not create is never emptied.
    pub fresh: bool,
    /// The directory for the nodes' configuration, data and logs.
    pub data: PathBuf,
    /// The port of the demo's URL. Node `n` listens on `port_base + n` for peers, `port_base + 100 + n` for the public
    /// API, and `port_base + 200 + n` for the admin API.
    pub port_base: u16,
    /// How long the demo runs before it stops and prints its summary. `None` runs it until Ctrl-C.
    pub run_time: Option<Duration>,
    /// The number of nodes in the cluster.
    pub nodes: u64,
    /// The average arrival rate of simulated customers. 0 disables them. With `None`, they come quickly at first and while
    /// the cluster panel is open, and otherwise as rarely as in the history.
    pub customers_per_minute: Option<u32>,
    /// Whether to run a phone line, which needs Kamailio and rtpengine. It uses ports from `port_base + 300`.
    pub voice: bool,
}

impl Default for DemoOptions {
    fn default() -> Self {
        Self {
            fresh: false,
            data: PathBuf::from("data/demo"),
            port_base: 7_400,
            run_time: None,
            nodes: 3,
            customers_per_minute: None,
            voice: false,
        }
    }
}

/// Runs the demo until Ctrl-C or for the configured time. The nodes are child processes of the current executable.
///
/// # Errors
///
/// Fails if the cluster does not start, a message is lost or duplicated, or a timed run completes no conversation.
pub async fn run(options: DemoOptions, load_tenant: TenantLoader) -> Result<()> {
    if options.voice {
        voice::check_programs()?;
    }
    let dir = data_dir::prepare(&options.data, options.fresh)?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let interrupted = CancellationToken::new();
    let on_signal = interrupted.clone();
    let signals = runtime::task::spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        on_signal.cancel();
    });
    // Dropping the future at any point stops the nodes.
    let result = tokio::select! {
        demo = open(&options, load_tenant) => match demo {
            Ok(demo) => demo.run(&options, &interrupted).await,
            Err(error) => Err(error),
        },
        () = interrupted.cancelled() => Ok(()),
    };
    signals.abort();
    drop(dir);
    result
}

/// A demo whose cluster has started and whose sample tenant is loaded.
struct RunningDemo {
    fixture: Arc<Fixture>,
    nodes: Nodes,
    /// The servers and the status poller. They end only if they fail.
    services: JoinSet<Result<()>>,
    is_first_run: bool,
}

async fn open(options: &DemoOptions, load_tenant: TenantLoader) -> Result<RunningDemo> {
    let base = options.port_base;
    let dir = options.data.display();
    // The cluster's membership stores the nodes' addresses, so the ports cannot change.
    if let Ok(first) = NodeConfig::load(&options.data.join("node-1.toml"))
        && let Some(before) = first.node.cluster_listen.port().checked_sub(1)
        && before != base
    {
        bail!(
            "the cluster in {dir} was created with different ports; use --port-base {before} to resume it, or --fresh to delete it and start over"
        );
    }
    let listener = TcpListener::bind(("127.0.0.1", base)).await.with_context(|| {
        format!("cannot listen on port {base} (if it is in use, choose other ports with --port-base)")
    })?;
    say(&format!("Starting {} nodes in {dir} …", options.nodes));
    let url = format!("http://127.0.0.1:{base}");
    let lmtp = (0..options.nodes)
        .map(|_| cluster::ports::reserve())
        .collect::<Result<Vec<_>, _>>()?;
    let setups = lmtp.iter().map(|address| NodeSetup {
        environment: [
            ("KAIWA_AUTH__PUBLIC_URL".to_owned(), url.clone().into()),
            ("KAIWA_NODE__LMTP_LISTEN".to_owned(), address.to_string().into()),
        ]
        .into_iter()
        .chain(RAFT_TIMEOUTS.map(|(name, ms)| (name.to_owned(), ms.into())))
        .collect(),
        ..NodeSetup::default()
    });
    let cluster = LocalCluster::start(LocalOptions {
        places: (1..).zip(setups).collect(),
        port_base: Some(base),
        shards: SHARDS,
        ..LocalOptions::new(std::env::current_exe()?, &options.data, options.nodes)
    })
    .await?;
    let smtp = TcpListener::bind("127.0.0.1:0").await?;
    let provider_secret = load_or_create_secret(&options.data.join("provider.key"))?;
    let phone_line = if options.voice {
        voice::resources(base)
    } else {
        String::new()
    };
    let file = personas::tenant_file(&url, &smtp.local_addr()?.to_string(), &provider_secret, &phone_line)?;
    let (issuer, personas) = personas::load(&cluster, &options.data, file, load_tenant)
        .await
        .context("failed to load the sample tenant")?;
    let admin_urls = (1..=options.nodes).map(|id| cluster.admin_url(id));
    let admin_urls = admin_urls.collect::<Result<Vec<_>>>()?;
    let http = reqwest::Client::builder()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none());
    let fixture = Arc::new(Fixture {
        urls: cluster.api_urls(),
        admin_urls,
        admin_key: cluster.admin_key().to_owned(),
        url,
        lmtp,
        http: http.build()?,
        password: load_or_create_secret(&options.data.join("password"))?
            .chars()
            .take(20)
            .collect(),
        provider_secret,
        replies: parking_lot::Mutex::default(),
        issuer,
        personas,
        tracker: tracker::Tracker::default(),
        ticker: ticker::Ticker::default(),
        nudge: channel::Sender::new(0),
        watched: tokio::sync::Notify::new(),
        draining: CancellationToken::new(),
        shutdown: CancellationToken::new(),
    });
    serve(fixture, cluster, (listener, smtp), load_tenant).await
}

/// Starts the demo's servers and, in the first run, creates the user's account and fills the inbox through them.
async fn serve(
    fixture: Arc<Fixture>,
    cluster: LocalCluster,
    (http, smtp): (TcpListener, TcpListener),
    load_tenant: TenantLoader,
) -> Result<RunningDemo> {
    let (nodes, view) = (Arc::new(tokio::sync::Mutex::new(cluster)), SharedView::default());
    let router = site::router(site::Site {
        fixture: Arc::clone(&fixture),
        nodes: Arc::clone(&nodes),
        view: Arc::clone(&view),
        load_tenant,
    });
    let http = http.tap_io(|stream| _ = stream.set_nodelay(true));
    let mut services = JoinSet::new();
    services.spawn(async move { Ok(axum::serve(http, router).await?) });
    services.spawn(providers::serve_smtp(smtp));
    services.spawn(watch::run(Arc::clone(&fixture), Arc::clone(&nodes), view));
    let is_first_run = account::ensure(&fixture, &*nodes.lock().await)
        .await
        .context("failed to create the demo's account")?;
    if is_first_run {
        tickets::seed(&fixture).await.context("failed to fill the inbox")?;
    }
    Ok(RunningDemo {
        fixture,
        nodes,
        services,
        is_first_run,
    })
}

impl RunningDemo {
    async fn run(self, options: &DemoOptions, interrupted: &CancellationToken) -> Result<()> {
        let mut phone_line = None;
        if options.voice {
            say("Starting the phone line …");
            let started = voice::start(&self.fixture, &options.data, options.port_base);
            let Some(started) = interrupted.run_until_cancelled(started).await else {
                return Ok(());
            };
            phone_line = Some(started?);
        }
        self.greet(options).await?;
        let Self {
            fixture,
            nodes,
            mut services,
            is_first_run,
        } = self;
        if is_first_run && options.customers_per_minute != Some(0) {
            runtime::task::spawn(
                fixture
                    .draining
                    .clone()
                    .run_until_cancelled_owned(tickets::arrive(Arc::clone(&fixture))),
            );
        }
        let history = history::seed(Arc::clone(&fixture));
        runtime::task::spawn(fixture.draining.clone().run_until_cancelled_owned(history));
        let auditor = Arc::new(audit::Auditor::new(Arc::clone(&fixture), Arc::clone(&nodes))?);
        let audits = Arc::clone(&auditor);
        let auditing = runtime::task::spawn(async move { audits.run().await });

        let played = &fixture.personas.played;
        let mut agents: JoinSet<()> = played
            .iter()
            .map(|name| agents::play(Arc::clone(&fixture), name.clone()))
            .collect();
        let mut customers = runtime::task::spawn(customers::run(Arc::clone(&fixture), options.customers_per_minute));
        tokio::select! {
            () = interrupted.cancelled() => {}
            () = sleep(options.run_time.unwrap_or_default()), if options.run_time.is_some() => {}
            Some(ended) = services.join_next() => ended?.context("one of the demo's servers failed")?,
        }

        let closing = if interrupted.is_cancelled() {
            CLOSING / 5
        } else {
            CLOSING
        };
        say("Stopping the demo and verifying messages …");
        drop(phone_line);
        fixture.draining.cancel();
        if timeout(closing, &mut customers).await.is_err() {
            fixture.shutdown.cancel();
            let _ = timeout(CLOSING / 5, &mut customers).await;
            customers.abort();
        }
        fixture.shutdown.cancel();
        let _ = timeout(CLOSING / 3, async { while agents.join_next().await.is_some() {} }).await;
        agents.abort_all();
        auditing.abort();
        let verified = match timeout(CLOSING * 4, auditor.verify_remaining()).await {
            Ok(verified) => verified,
            Err(_) => Err(anyhow::anyhow!("timed out reading the transcripts")),
        };
        services.abort_all();
        nodes.lock().await.stop_all(Duration::from_secs(10)).await?;
        let asked = verified.context("failed to verify all conversations")?;
        say(&summary(fixture.tracker.totals(), &asked));
        check_totals(
            fixture.tracker.totals(),
            &fixture.tracker.faults(),
            options.run_time.is_some(),
        )
    }

    async fn greet(&self, options: &DemoOptions) -> Result<()> {
        let supervisor = self
            .fixture
            .issuer
            .token(Role::Supervisor, &self.fixture.personas.supervisor)?;
        let cluster = self.nodes.lock().await;
        let urls = &self.fixture.urls;
        let mut text = format!(
            "\nThe kaiwa demo is running: {} nodes, with data in {}\n\n  Open  http://127.0.0.1:{}/\n\n",
            options.nodes,
            options.data.display(),
            options.port_base
        );
        for id in cluster.ids() {
            let (api, admin) = (cluster.api_url(id)?, cluster.admin_url(id)?);
            text += &format!(
                "  node {id}   api {api}   admin {admin}   pid {}   log {}\n",
                cluster.pid(id).unwrap_or_default(),
                cluster.log_file(id).display()
            );
        }
        let admin_url = cluster.admin_url(1)?;
        text += &format!(
            "\n  account           {}\n  password          {}\n  admin key         {}\n  tenant            {}\n  \
             supervisor token  {supervisor}\n\nThings to try:\n  - Answer the waiting email and messages. Go online to take live chats.\n  \
             - Chat with yourself from the sample shop: {}/shop\n  - {}\n  \
             - Sign in to the shop to chat with the AI agent. Its model is a script, not an LLM, so that it works offline.\n  \
             - Select Demo in the top bar, kill the leader, and keep chatting. Then restart it.\n  \
             - Inspect the cluster with the admin key: {admin_url}/system\n  - curl -H 'Authorization: Bearer \
             {supervisor}' '{}/v1/conversations?limit=3'\n  - KAIWA_ADMIN_KEY={} kaiwa cluster status --admin \
             {admin_url}\n\nNine weeks of sample history are loading. Reports and plans fill as they arrive.\n\
             Press Ctrl-C to stop the demo.\n",
            account::EMAIL,
            self.fixture.password,
            cluster.admin_key(),
            self.fixture.issuer.tenant,
            self.fixture.url,
            voice::hint(options.voice, &options.data),
            urls.first().map_or("", String::as_str),
            cluster.admin_key(),
        );
        say(&text);
        Ok(())
    }
}

fn summary(totals: Totals, asked: &[u64]) -> String {
    let nodes: Vec<String> = asked.iter().map(u64::to_string).collect();
    format!(
        "Conversations: {} started, {} answered, {} closed, {} abandoned.\nMessages: {} acknowledged, {} \
         rejected.\nRead back from nodes {}: {} conversations, {} message copies found, {} lost, {} duplicated.\n\
         Delivery gaps detected by clients: {}.",
        totals.started,
        totals.answered,
        totals.closed,
        totals.gave_up,
        totals.acknowledged,
        totals.refused,
        nodes.join(", "),
        totals.read_back,
        totals.found,
        totals.lost,
        totals.duplicated,
        totals.gaps,
    )
}

fn check_totals(totals: Totals, faults: &[String], timed: bool) -> Result<()> {
    if totals.lost > 0 || totals.duplicated > 0 || !faults.is_empty() {
        bail!(
            "verification failed: {} acknowledged messages lost, {} duplicated:\n  {}",
            totals.lost,
            totals.duplicated,
            faults.join("\n  ")
        );
    }
    if timed && [totals.started, totals.answered, totals.closed, totals.found].contains(&0) {
        bail!("the demo did not complete any conversation: {totals:?}");
    }
    Ok(())
}

/// Prints a line to standard output, ignoring write errors.
fn say(text: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_run_or_lost_message_fails_the_demo() {
        let good = Totals {
            started: 3,
            answered: 2,
            closed: 2,
            acknowledged: 9,
            read_back: 3,
            found: 27,
            ..Totals::default()
        };
        assert!(check_totals(good, &[], true).is_ok());
        assert!(
            check_totals(Totals::default(), &[], false).is_ok(),
            "an untimed run may be idle"
        );
        assert!(check_totals(Totals::default(), &[], true).is_err());
        assert!(check_totals(Totals { answered: 0, ..good }, &[], true).is_err());
        assert!(check_totals(Totals { lost: 1, ..good }, &[], false).is_err());
        assert!(check_totals(Totals { duplicated: 1, ..good }, &[], true).is_err());
        assert!(check_totals(good, &["replicas differ".to_owned()], true).is_err());
        assert!(summary(good, &[1, 3]).contains("from nodes 1, 3"));
    }
}
