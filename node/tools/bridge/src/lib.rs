//! The voice bridge (`kaiwa bridge`): a SIP back-to-back user agent with an audio mixer.
//!
//! The bridge runs on the same machine as Kamailio and rtpengine:
//!
//! ```text
//!   carrier, phones ── SIP ── Kamailio ──┐ loopback
//!   audio, softphones ─────── rtpengine ─┴── bridge ── HTTP ── any node
//! ```
//!
//! It answers each caller itself and opens a separate leg to each agent, so an agent's phone cannot drop the caller's
//! leg. It is a separate process from the nodes, so audio continues when a node fails.
//!
//! # Example
//!
//! The `kaiwa bridge` command parses [`BridgeArgs`] and calls [`run`]:
//!
//! ```sh
//! export KAIWA_VOICE_LINE_SECRET=...
//! kaiwa bridge --node https://node1.example.org --tenant "$TENANT_ID" --voice-line support \
//!     --sounds ./sounds --kamailio 127.0.0.1:5060
//! ```
//!
//! # Scope
//!
//! The cluster decides which agents are rung and which participants hear each other (see `voice::calls`). Registration,
//! authentication, NAT traversal, encryption and all codecs except PCMU are left to Kamailio and rtpengine.

mod call;
mod caller;
mod desk;
mod dtmf;
mod external;
mod heartbeat;
mod ivr;
mod leg;
mod membership;
mod nodes;
mod recording;
mod rtp;
mod sip;
mod sounds;
mod telemetry;
mod test_call;
mod voicemail;

use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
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

use self::membership::Membership;
use self::nodes::Nodes;
use self::sip::Sip;
use self::sounds::Sounds;
use self::telemetry::Metrics;

const SECRET: &str = "KAIWA_VOICE_LINE_SECRET";
/// The time allowed at shutdown for hanging up and uploading the last recordings.
const STOP_MAX: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The command-line arguments of `kaiwa bridge`.
#[derive(Debug, Args)]
#[command(after_help = "Set KAIWA_VOICE_LINE_SECRET in the environment to the voice line's secret.")]
pub struct BridgeArgs {
    /// Public URL of a cluster node (repeat for each node)
    #[arg(long = "node", value_name = "URL", required = true)]
    nodes: Vec<reqwest::Url>,
    /// ID of the tenant that owns the voice line
    #[arg(long, value_name = "ID")]
    tenant: String,
    /// Name of the tenant's `voice_line` resource
    #[arg(long, value_name = "NAME")]
    voice_line: String,
    /// Directory with hold music and announcements (generate one with `ops/telephone/sounds.sh`)
    #[arg(long, value_name = "DIR")]
    sounds: PathBuf,
    /// SIP address of Kamailio on this machine
    #[arg(long, value_name = "IP:PORT")]
    kamailio: SocketAddr,
    /// Control address of rtpengine (its `listen-ng` setting)
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:2223")]
    rtpengine: SocketAddr,
    /// Local address of rtpengine's media ports, if it advertises a public address behind NAT
    #[arg(long, value_name = "IP")]
    media_address: Option<Ipv4Addr>,
    /// SIP port on 127.0.0.1 on which to accept calls from Kamailio
    #[arg(long, value_name = "PORT", default_value_t = 5070)]
    sip_port: u16,
    /// HTTP address to listen on
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7600")]
    listen: SocketAddr,
    /// URL at which nodes reach --listen (default: the voice line's `bridge_url`)
    #[arg(long, value_name = "URL")]
    url: Option<reqwest::Url>,
    /// Name that is unique within the voice line (default: from the host name, --kamailio and --sip-port)
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Time for calls to finish after SIGTERM, while new calls go to other bridges
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    drain_seconds: u32,
    /// Maximum number of concurrent callers (further callers get a busy signal)
    #[arg(long, value_name = "N", default_value_t = 200)]
    calls_max: u16,
    /// Maximum number of open callbacks (further callers are not offered one)
    #[arg(long, value_name = "N", default_value_t = 200)]
    callbacks_max: u16,
}

/// The state that all calls share.
struct Bridge {
    nodes: Nodes,
    membership: Membership,
    media_address: Option<Ipv4Addr>,
    sip: Sip,
    sounds: Sounds,
    rtpengine: SocketAddr,
    /// For each call, the channel that delivers agents' new softphone connections to the task that runs the call.
    calls: Mutex<HashMap<ConversationId, mpsc::Sender<desk::Arrival>>>,
    /// Limits the number of concurrent inbound calls to `--calls-max`. Each call holds one permit.
    caller_slots: Arc<Semaphore>,
    calls_max: usize,
    callback_slots: Arc<Semaphore>,
    metrics: Metrics,
    stopping: CancellationToken,
    /// The tasks that shutdown waits for.
    tasks: TaskTracker,
}

impl Bridge {
    /// Returns the number of inbound callers who are connected.
    fn callers(&self) -> usize {
        self.calls_max - self.caller_slots.available_permits()
    }

    /// Returns the number of callbacks that are pending or in progress.
    fn callbacks(&self) -> usize {
        self.calls.lock().len().saturating_sub(self.callers())
    }
}

/// Runs the bridge until the process receives SIGTERM or SIGINT.
///
/// # Errors
///
/// Fails if the secret or the sounds are missing, a port cannot be bound, another bridge takes the same name, or
/// hanging up and uploading take more than 20 seconds.
pub async fn run(args: BridgeArgs) -> Result<()> {
    let filter = "info,rsipstack=error".to_owned();
    runtime::logging::install(&LogSettings {
        filter,
        format: LogFormat::Text,
    })?;
    let secret = std::env::var(SECRET)
        .with_context(|| format!("set the environment variable {SECRET} to the voice line's secret"))?;
    let sounds = Sounds::read(&args.sounds)?;
    let listener = TcpListener::bind(args.listen)
        .await
        .with_context(|| format!("cannot bind --listen {}", args.listen))?;
    let nodes = Nodes::new(&args, secret)?;
    let (sip, requests) = Sip::listen(args.sip_port, args.kamailio).await?;
    let bridge = Arc::new(Bridge {
        nodes,
        membership: Membership::new(&args)?,
        sip,
        sounds,
        rtpengine: args.rtpengine,
        media_address: args.media_address,
        calls: Mutex::default(),
        caller_slots: Arc::new(Semaphore::new(args.calls_max.into())),
        calls_max: args.calls_max.into(),
        callback_slots: Arc::new(Semaphore::new(args.callbacks_max.into())),
        metrics: Metrics::install()?,
        stopping: CancellationToken::new(),
        tasks: TaskTracker::new(),
    });
    runtime::task::spawn(sip::serve(bridge.clone(), call::begin, requests));
    runtime::task::spawn(heartbeat::check_health(bridge.clone()));
    let serve = async {
        while !bridge.membership.takes_calls() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        tracing::info!(voice_line = args.voice_line, "bridge started");
        axum::serve(listener, desk::router(bridge.clone())).await
    };
    let result = tokio::select! {
        served = serve => served.context("the HTTP server failed"),
        replaced = heartbeat::run(&bridge) => replaced,
        drained = drain_on_signal(&bridge, Duration::from_secs(args.drain_seconds.into())) => drained,
    };
    bridge.membership.update(|status| status.draining = true);
    bridge.membership.instance().ended.cancel();
    bridge.stopping.cancel();
    bridge.tasks.close();
    let finished = tokio::time::timeout(STOP_MAX, bridge.tasks.wait());
    let (stopped, ()) = tokio::join!(finished, heartbeat::sign_off(&bridge));
    result?;
    stopped.context("shutdown timed out before all calls were ended and all recordings uploaded")
}

/// Waits for SIGINT, or for SIGTERM and then up to `limit` for calls and uploads to end. A second signal ends the wait.
async fn drain_on_signal(bridge: &Bridge, limit: Duration) -> Result<()> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    tokio::select! {
        _ = terminate.recv() => bridge.membership.update(|status| status.draining = true),
        _ = interrupt.recv() => return Ok(()),
    }
    let idle = async {
        // Unsent audio exists only in memory, and its next attempt can be further away than `STOP_MAX`.
        while bridge.callers() > 0 || !bridge.sip.is_idle() || bridge.nodes.has_unsent_audio() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        // A callback that has just ended would be dialed again unless its last report reaches the cluster.
        tokio::time::sleep(Duration::from_secs(1)).await;
    };
    tokio::select! {
        _ = tokio::time::timeout(limit, idle) => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}
