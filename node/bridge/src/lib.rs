//! `kaiwa bridge`: a back-to-back user agent with a mixer, on the machine of Kamailio and rtpengine.
//!
//! ```text
//!   carrier, phones ── SIP ── Kamailio ──┐ loopback
//!   their sound, desks ────── rtpengine ─┴── bridge ── HTTP ── any node
//! ```
//!
//! It answers each caller itself and has a line of its own to each agent, so nothing that an agent's phone does can end the caller's line. It is a
//! process apart from the nodes, so that no sound stops with one. Who is rung and who hears whom is the cluster's to say ([`voice::calls`]).
//!
//! Absent on purpose: registration, authentication, NAT, encryption, and every codec but PCMU. Those are Kamailio's and rtpengine's.

mod call;
mod desk;
mod leg;
mod nodes;
mod rtp;
mod sip;
mod sounds;
mod telemetry;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use parking_lot::Mutex;
use routing::ids::ConversationId;
use runtime::config::LogFormat;
use runtime::config::LogSettings;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::nodes::Nodes;
use self::sip::Sip;
use self::sounds::Sounds;
use self::telemetry::Metrics;

const SECRET: &str = "KAIWA_VOICE_LINE_SECRET";
/// For hanging up and for the last recordings, when it is stopped.
const STOP_MAX: Duration = Duration::from_secs(20);

/// Arguments of `kaiwa bridge`.
#[derive(Debug, Args)]
#[command(after_help = "The line's secret is taken from the environment: KAIWA_VOICE_LINE_SECRET")]
pub struct BridgeArgs {
    /// The public address of a node; give it once for each
    #[arg(long = "node", value_name = "URL", required = true)]
    nodes: Vec<reqwest::Url>,
    /// The tenant's id
    #[arg(long, value_name = "ID")]
    tenant: String,
    /// The name of its resource of the kind `voice_line`
    #[arg(long, value_name = "NAME")]
    voice_line: String,
    /// Folder with music and announcements; `ops/telephone/sounds.sh` makes one
    #[arg(long, value_name = "DIR")]
    sounds: PathBuf,
    /// Where Kamailio listens, on this machine
    #[arg(long, value_name = "IP:PORT")]
    kamailio: SocketAddr,
    /// Where rtpengine takes commands (its `listen-ng`)
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:2223")]
    rtpengine: SocketAddr,
    /// The port on 127.0.0.1 to which Kamailio sends calls
    #[arg(long, value_name = "PORT", default_value_t = 5070)]
    sip_port: u16,
    /// Where the nodes reach it: the resource's `bridge_url`
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7600")]
    listen: SocketAddr,
    /// Callers on the line at once; further ones hear that it is busy
    #[arg(long, value_name = "N", default_value_t = 200)]
    calls_max: u16,
    /// Callbacks that are open at once; further callers are offered none
    #[arg(long, value_name = "N", default_value_t = 200)]
    callbacks_max: u16,
}

/// What all calls share.
struct Bridge {
    nodes: Nodes,
    sip: Sip,
    sounds: Sounds,
    rtpengine: SocketAddr,
    /// Where desks are handed to their calls.
    calls: Mutex<HashMap<ConversationId, mpsc::Sender<desk::Arrival>>>,
    /// For those who call.
    caller_slots: Arc<Semaphore>,
    calls_max: usize,
    callback_slots: Arc<Semaphore>,
    metrics: Metrics,
    stopping: CancellationToken,
    /// What is waited for at the end.
    tasks: TaskTracker,
}

impl Bridge {
    /// Those who have called, and are on the line.
    fn callers(&self) -> usize {
        self.calls_max - self.caller_slots.available_permits()
    }

    /// All other calls: they wait to be called back, or have been.
    fn callbacks(&self) -> usize {
        self.calls.lock().len().saturating_sub(self.callers())
    }
}

/// Runs the bridge until the process receives SIGTERM or SIGINT.
///
/// # Errors
///
/// Fails if the secret or the sounds are missing, a port cannot be bound, or calls are still open 20 seconds after the signal.
pub async fn run(args: BridgeArgs) -> Result<()> {
    let filter = "info,rsipstack=error".to_owned();
    runtime::logging::install(&LogSettings {
        filter,
        format: LogFormat::Text,
    })?;
    let secret = std::env::var(SECRET).with_context(|| format!("{SECRET} has to have the secret of the voice line"))?;
    let sounds = Sounds::read(&args.sounds)?;
    let listener = TcpListener::bind(args.listen)
        .await
        .with_context(|| format!("--listen {}", args.listen))?;
    let nodes = Nodes::new(&args, secret)?;
    // Before any call is taken: what is open now has no line.
    let open = nodes.open_calls().await;
    let (sip, requests) = Sip::listen(args.sip_port, args.kamailio).await?;
    let bridge = Arc::new(Bridge {
        nodes,
        sip,
        sounds,
        rtpengine: args.rtpengine,
        calls: Mutex::default(),
        caller_slots: Arc::new(Semaphore::new(args.calls_max.into())),
        calls_max: args.calls_max.into(),
        callback_slots: Arc::new(Semaphore::new(args.callbacks_max.into())),
        metrics: Metrics::install()?,
        stopping: CancellationToken::new(),
        tasks: TaskTracker::new(),
    });
    tracing::info!(voice_line = args.voice_line, open = open.len(), "the bridge is up");
    for report in open {
        call::begin(&bridge, report, None);
    }
    tokio::spawn(sip::serve(bridge.clone(), call::begin, requests));
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        served = axum::serve(listener, desk::router(bridge.clone())).into_future() => served?,
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    bridge.caller_slots.close();
    bridge.stopping.cancel();
    bridge.tasks.close();
    let stopped = tokio::time::timeout(STOP_MAX, bridge.tasks.wait()).await;
    stopped.context("not every line was ended and every recording sent")
}
