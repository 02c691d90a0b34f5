//! The `kaiwa-bench generate` command, which simulates one generator's share of a distributed run.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::mpsc as channel;

use super::clock::{self, Clock};
use super::wire::{
    self, ACCOUNTS_AT_ONCE, ClockOffset, Frames, FromGenerator, GREETING_WITHIN, Hello, Outcome, PROTOCOL, SILENCE_MAX,
    Tick, ToGenerator, Welcome,
};
use crate::machine::CpuTimes;
use crate::run::environment::build;
use crate::run::events::EventSender;
use crate::run::live::{Control, Live};
use crate::run::sampler::memory_mib;
use crate::run::world::schedule::Share;
use crate::run::world::{Parts, PeerLink, World, WorldCommand, WorldReply, WorldResult};
use crate::run::{say, sign_in};
use crate::scenario::Scenario;

/// How long a generator keeps trying to connect to the coordinator.
const LOOKED_FOR: Duration = Duration::from_secs(60);
/// How long a generator waits for the `Welcome` frame. The coordinator may need to start a cluster first.
const WELCOME_WITHIN: Duration = Duration::from_secs(600);
const LOOK_EVERY: Duration = Duration::from_millis(200);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Arguments of `kaiwa-bench generate`.
#[derive(Debug, Args)]
pub(crate) struct GenerateArgs {
    /// Address that `kaiwa-bench coordinate` listens on
    #[arg(long, value_name = "ADDRESS")]
    coordinator: SocketAddr,
    /// Local copy of the coordinator's scenario file. Required only if the scenario reads customer arrivals from trace
    /// files
    #[arg(long, value_name = "FILE")]
    scenario: Option<PathBuf>,
    /// Name of this generator in the report. Defaults to the host name and process ID
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
}

/// Connects to a coordinator and generates a share of its load until the run ends.
///
/// # Errors
///
/// Returns an error if the coordinator is unreachable, rejects this generator or disconnects, or if the simulation
/// fails.
pub(crate) fn generate(args: &GenerateArgs) -> Result<ExitCode> {
    crate::run::runtime()?.block_on(take_part(args))?;
    Ok(ExitCode::SUCCESS)
}

fn own_name() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    format!("{}-{}", host.trim(), std::process::id())
}

async fn connected(address: SocketAddr) -> Result<TcpStream> {
    let until = Instant::now() + LOOKED_FOR;
    loop {
        let tried = tokio::time::timeout(GREETING_WITHIN, TcpStream::connect(address)).await;
        match tried {
            Ok(Ok(stream)) => {
                stream.set_nodelay(true)?;
                return Ok(stream);
            }
            Ok(Err(error)) if Instant::now() > until => {
                return Err(error).with_context(|| format!("failed to connect to the coordinator at {address}"));
            }
            Err(_) if Instant::now() > until => bail!("timed out connecting to the coordinator at {address}"),
            _ => tokio::time::sleep(Duration::from_millis(250)).await,
        }
    }
}

/// Sends `hello` to the coordinator and returns its description of the run.
///
/// # Errors
///
/// Returns an error if the coordinator rejects this generator, does not respond in time or disconnects.
pub(super) async fn greeted(
    from: &mut Frames<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
    hello: Hello,
) -> Result<Box<Welcome>> {
    wire::write(to, &FromGenerator::Hello(hello)).await?;
    loop {
        let answer = tokio::time::timeout(WELCOME_WITHIN, from.next())
            .await
            .context("timed out waiting for the coordinator's response")??;
        match answer {
            Some(ToGenerator::Welcome(welcome)) => return Ok(welcome),
            Some(ToGenerator::Refused { why }) => bail!("rejected by the coordinator: {why}"),
            Some(_) => {}
            None => bail!("the coordinator closed the connection"),
        }
    }
}

async fn take_part(args: &GenerateArgs) -> Result<()> {
    let own = args.scenario.as_deref().map(crate::run::scenario).transpose()?;
    let clock = Clock::new();
    let (from, mut to) = connected(args.coordinator).await?.into_split();
    let mut from = Frames::new(from);
    let hello = Hello {
        protocol: PROTOCOL,
        version: build(),
        name: args.name.clone().unwrap_or_else(own_name),
        machine: wire::machine(),
        cores: std::thread::available_parallelism().map_or(0, usize::from),
        scenario: own.as_ref().map(super::hash),
    };
    let name = hello.name.clone();
    let welcome = greeted(&mut from, &mut to, hello).await?;
    let mut scenario = match own {
        Some(scenario) => scenario,
        None => Scenario::parse(&welcome.scenario, &welcome.text, Path::new("."))
            .context("failed to parse the coordinator's scenario (if it refers to trace files, pass a local copy with --scenario)")?,
    };
    ensure!(
        super::hash(&scenario) == welcome.hash,
        "the load generator and the coordinator parsed the scenario differently; use the same kaiwa-bench build for both"
    );
    (scenario.warm_up_ms, scenario.length_ms) = (welcome.warm_up_ms, welcome.length_ms);
    let found = clock::compare(&clock, &mut from, &mut to).await?;
    wire::write(&mut to, &FromGenerator::Clock(found)).await?;
    say(&format!(
        "{name}: generator {} of {} for scenario {}; clock offset {:+} µs, round trip {} µs\n",
        welcome.generator + 1,
        welcome.of,
        welcome.scenario,
        found.offset_us,
        found.round_trip_us
    ))?;
    let played = play(scenario, *welcome, (clock, found), &mut from, &mut to).await;
    if let Err(error) = &played {
        let why = format!("{error:#}");
        // Ignore write errors, because the connection itself may be the cause of the failure.
        let _ = tokio::time::timeout(GREETING_WITHIN, wire::write(&mut to, &FromGenerator::Failed { why })).await;
    }
    played
}

/// Runs the simulation, relaying commands from the coordinator and sending back progress and results.
async fn play<R, W>(
    scenario: Scenario,
    welcome: Welcome,
    (clock, found): (Clock, ClockOffset),
    from: &mut Frames<R>,
    to: &mut W,
) -> Result<()>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    let (wire, heard) = EventSender::new(welcome.nonce, true);
    let (orders, given) = mpsc::channel();
    let (answers, mut replies) = channel::unbounded_channel();
    let live = Arc::new(Mutex::new(Live::default()));
    let control = Arc::new(Control::default());
    let mut world = World::new(Parts {
        scenario: Arc::new(scenario),
        seed: welcome.seed,
        scale: welcome.scale,
        urls: welcome.urls,
        tenants: welcome.tenants,
        wire,
        live: Arc::clone(&live),
        control: Arc::clone(&control),
        company: Some(PeerLink {
            share: Share {
                generator: welcome.generator,
                of: welcome.of,
            },
            orders: given,
            answers,
        }),
    });
    let _ends_with_this = WorldGuard(control.clone());
    let agents = world.connect_agents()?;
    let count = agents.len();
    let mut lookout = ResourceMonitor::default();
    let mut playing = None;
    let mut signing_in = Box::pin(sign_in(agents));
    let mut world = Some((world, heard));
    let mut every = tokio::time::interval(LOOK_EVERY);
    let mut heard_at = Instant::now();
    let outcome = loop {
        tokio::select! {
            signed_in = &mut signing_in, if playing.is_none() => {
                signed_in?;
                if let Some((world, heard)) = world.take() {
                    playing = Some(tokio::task::spawn_blocking(move || world.play(&heard)));
                }
            }
            played = async { playing.as_mut().expect("this branch is enabled only while `playing` is set").await }, if playing.is_some() => {
                break played??;
            }
            Some(answer) = replies.recv() => {
                for frame in of_answer(answer) {
                    wire::write(to, &frame).await?;
                }
            }
            _ = every.tick() => {
                let silent = heard_at.elapsed();
                ensure!(silent < SILENCE_MAX, "the coordinator has not responded for {} s", silent.as_secs());
                if let Some(tick) = lookout.tick(&live) {
                    wire::write(to, &FromGenerator::Tick(Box::new(tick))).await?;
                }
            }
            frame = from.next() => {
                heard_at = Instant::now();
                match frame? {
                    None => bail!("the coordinator closed the connection"),
                    Some(ToGenerator::Begin { at_us }) => {
                        let _ = orders.send(WorldCommand::Begin(clock.moment(at_us, found)));
                    }
                    Some(ToGenerator::Stop { at_us }) => control.stop_at(at_us),
                    Some(ToGenerator::Account) => {
                        let _ = orders.send(WorldCommand::Account);
                    }
                    Some(ToGenerator::End) => {
                        let _ = orders.send(WorldCommand::End);
                    }
                    Some(_) => {}
                }
            }
        }
    };
    hand_over(outcome, count, clock, from, to).await
}

/// A guard that aborts the simulation when dropped, so that it cannot outlive the connection to the coordinator.
struct WorldGuard(Arc<Control>);

impl Drop for WorldGuard {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn hand_over<R, W>(
    played: WorldResult,
    agents: usize,
    clock: Clock,
    from: &mut Frames<R>,
    to: &mut W,
) -> Result<()>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    // Measure the clock offset again to detect drift.
    let found = clock::compare(&clock, from, to).await?;
    wire::write(to, &FromGenerator::Clock(found)).await?;
    let outcome = Outcome {
        agents,
        record: played.record.pack(),
        tally: played.tally,
        event_log: played.event_log,
        cut_us: played.cut_us,
    };
    wire::write(to, &FromGenerator::Outcome(Box::new(outcome))).await?;
    say("done\n")?;
    Ok(())
}

fn of_answer(answer: WorldReply) -> Vec<FromGenerator> {
    match answer {
        WorldReply::Ready => vec![FromGenerator::Ready],
        WorldReply::Settled => vec![FromGenerator::Settled],
        WorldReply::Accounts(mut rows) => {
            let mut frames = Vec::new();
            loop {
                let rest = rows.split_off(rows.len().min(ACCOUNTS_AT_ONCE));
                let last = rest.is_empty();
                frames.push(FromGenerator::Accounts { rows, last });
                if last {
                    return frames;
                }
                rows = rest;
            }
        }
    }
}

/// Samples the CPU usage of this process and its machine for progress reports.
#[derive(Default)]
struct ResourceMonitor {
    last: Option<(Instant, CpuTimes)>,
    /// The CPU usage of this process and of the whole machine, in cores.
    cpu: (f64, f64),
    last_report: Option<(Instant, u64)>,
}

impl ResourceMonitor {
    fn look(&mut self) {
        let now = Instant::now();
        if self.last.as_ref().is_some_and(|(at, _)| now - *at < REPORT_INTERVAL) {
            return;
        }
        let Ok(times) = CpuTimes::now(&[std::process::id()]) else {
            return;
        };
        if let Some((before, last)) = &self.last {
            let (used, took_s) = (times.since(last), (now - *before).as_secs_f64());
            self.cpu = (used.processes[0] / took_s, used.machine / took_s);
        }
        self.last = Some((now, times));
    }

    /// Returns a progress report for the coordinator if a reporting interval has ended or a heartbeat is due.
    fn tick(&mut self, live: &Mutex<Live>) -> Option<Tick> {
        self.look();
        let live = live.lock().expect("the live statistics lock is not poisoned");
        if let Some((at, ticks)) = self.last_report
            && ticks == live.ticks
            && at.elapsed() < REPORT_INTERVAL
        {
            return None;
        }
        self.last_report = Some((Instant::now(), live.ticks));
        Some(Tick {
            ticks: live.ticks,
            at_s: live.at_s,
            interval_s: live.interval_s,
            counts: [live.arrivals, live.assigned, live.messages, live.acknowledged],
            waiting: live.waiting,
            busy: live.busy,
            present: live.present,
            totals: live.totals,
            faults: live.faults,
            refused: live.refused,
            packed: live.packed.clone(),
            cpu: self.cpu.0,
            mib: memory_mib(std::process::id()),
            machine_cpu: self.cpu.1,
        })
    }
}
