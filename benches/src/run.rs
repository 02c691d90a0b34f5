//! The `kaiwa-bench run` and `coordinate` commands, which run a scenario against a real cluster.
//!
//! The load is open-loop: simulated agents and customers act on schedule without waiting for earlier responses.

mod display;
pub(crate) mod environment;
pub(crate) mod events;
mod exporter;
pub(crate) mod fixture;
pub(crate) mod fleet;
pub(crate) mod live;
pub(crate) mod record;
pub(crate) mod sampler;
mod screen;
pub(crate) mod transcripts;
pub(crate) mod verdict;
mod world;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use client::Client;
use futures::{StreamExt, TryStreamExt};
use policy::toml_input::duration_ms;

use crate::report::{self, Report, prediction};
use crate::scenario::Scenario;
pub(crate) use display::say;
use events::{EventSender, WorldEvent};
use fixture::{RunFixture, TargetCluster};
use fleet::{Coordinator, Fleet, Welcome};
use live::{Control, Live};
use sampler::Sampler;
use verdict::Findings;
pub(crate) use world::Lost;
use world::{Parts, World};

/// The exit code for an invalid run, in which the load generator or its machine may have been the bottleneck.
pub(crate) const EXIT_INVALID: u8 = 3;
/// The maximum number of agent sign-ins in flight at once.
const SIGNING_IN_AT_ONCE: usize = 64;
const SIGN_IN_WITHIN: Duration = Duration::from_secs(300);

/// Arguments of `kaiwa-bench run`.
#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// Path to a scenario file, or the name of a bundled scenario
    #[arg(value_name = "SCENARIO")]
    scenario: PathBuf,
    #[command(flatten)]
    pub place: TargetArgs,
    /// Override the scenario's random seed
    #[arg(long)]
    seed: Option<u64>,
    /// Override the scenario's measurement duration, for example 30s or 10m
    #[arg(long = "for", value_name = "TIME", value_parser = time)]
    length_ms: Option<u64>,
    /// Override the scenario's warm-up time, which is excluded from the measurements
    #[arg(long, value_name = "TIME", value_parser = time)]
    warm_up: Option<u64>,
    /// Multiply all arrival and message rates by this factor
    #[arg(long, default_value_t = 1.0)]
    scale: f64,
    /// Directory to write report.json and report.html to
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Split the load across this many generator processes
    #[arg(long, value_name = "N")]
    generators: Option<usize>,
    /// Print a status line every few seconds instead of showing the full-screen dashboard
    #[arg(long)]
    plain: bool,
    /// Serve the load generator's Prometheus metrics on this address
    #[arg(long, value_name = "ADDRESS")]
    metrics_addr: Option<SocketAddr>,
}

/// Arguments of `kaiwa-bench coordinate`.
#[derive(Debug, Args)]
pub(crate) struct CoordinateArgs {
    #[command(flatten)]
    run: RunArgs,
    /// Address that generators connect to with `kaiwa-bench generate --coordinator ADDRESS`. Connections are neither
    /// authenticated nor encrypted, so use a trusted network
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:9600")]
    listen: SocketAddr,
}

/// Options that select the cluster under test.
#[derive(Clone, Debug, Args)]
pub(crate) struct TargetArgs {
    /// URL of a node's public API. Repeat for each node. If omitted, a local cluster is started
    #[arg(long, value_name = "URL", requires = "admin", requires = "key")]
    target: Vec<String>,
    /// URL of a node's admin API, used to create tenants and read metrics. Repeat for each node
    #[arg(long, value_name = "URL", requires = "target")]
    admin: Vec<String>,
    /// Admin API key of the target cluster
    #[arg(long, env = "KAIWA_ADMIN_KEY", hide_env_values = true)]
    key: Option<String>,
    /// Name prefix for the tenants created on the target cluster. Other tenants are not modified
    #[arg(long, value_name = "NAME", default_value = "bench")]
    pub tenant: String,
    #[command(flatten)]
    pub own: LocalClusterArgs,
}

/// Options for the local cluster that is started for a test.
#[derive(Clone, Debug, Args)]
pub(crate) struct LocalClusterArgs {
    /// Path to the `kaiwa` binary for the local cluster. Defaults to the one next to this program
    #[arg(long, env = "KAIWA_BIN")]
    pub binary: Option<PathBuf>,
    /// Data directory for the local cluster, on the disk that you want to measure. Defaults to a temporary directory
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// Number of nodes in the local cluster
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=15))]
    pub nodes: u64,
}

/// Parses a command-line duration, such as `30s` or `10m`, into milliseconds.
///
/// # Errors
///
/// Returns an error message if `text` is not a duration of at least one second.
pub(crate) fn time(text: &str) -> Result<u64, String> {
    duration_ms(text)
        .filter(|ms| *ms >= 1_000)
        .ok_or_else(|| "expected a duration of at least 1s, such as 30s or 10m".to_owned())
}

impl LocalClusterArgs {
    /// Returns the path of the `kaiwa` binary, after checking that it exists.
    fn binary(&self) -> Result<PathBuf> {
        let binary = match &self.binary {
            Some(binary) => binary.clone(),
            None => std::env::current_exe()?.with_file_name("kaiwa"),
        };
        let how = "cargo build-release";
        ensure!(
            binary.exists(),
            "{} does not exist; run `{how}` or pass --binary",
            binary.display()
        );
        Ok(binary)
    }

    /// Returns the settings for starting a local cluster. Its data is stored in `temporary` unless `--dir` was given.
    ///
    /// # Errors
    ///
    /// Returns an error if the `kaiwa` binary cannot be found.
    pub(crate) fn place(&self, temporary: &std::path::Path) -> Result<TargetCluster> {
        Ok(TargetCluster::Own {
            binary: self.binary()?,
            dir: self.dir.clone().unwrap_or_else(|| temporary.to_owned()),
            nodes: self.nodes,
        })
    }
}

impl TargetArgs {
    /// Returns whether a local cluster must be started because no `--target` was given.
    pub(crate) fn is_own(&self) -> bool {
        self.target.is_empty()
    }

    /// Returns the size of the local cluster, or the number of `--target` URLs.
    pub(crate) fn node_count(&self) -> usize {
        if self.is_own() {
            self.own.nodes as usize
        } else {
            self.target.len()
        }
    }

    /// Returns the cluster to test: the external one given by `--target`, or else a local one to start. A local cluster
    /// stores its data in `temporary` unless `--dir` was given.
    ///
    /// # Errors
    ///
    /// Returns an error if a local cluster's binary cannot be found, or if `--target` was given without `--key`.
    pub(crate) fn place(&self, temporary: &std::path::Path) -> Result<TargetCluster> {
        if self.is_own() {
            return self.own.place(temporary);
        }
        Ok(TargetCluster::Target {
            urls: self.target.clone(),
            admins: self.admin.clone(),
            key: self.key.clone().context("--key is required with --target")?,
            tenant_prefix: self.tenant.clone(),
        })
    }
}

/// The parameters of one scenario run.
pub(crate) struct Job {
    pub scenario: Arc<Scenario>,
    pub place: TargetArgs,
    pub seed: u64,
    pub scale: f64,
    pub metrics_addr: Option<SocketAddr>,
    /// Whether to suppress progress output.
    pub quiet: bool,
    /// Whether to print status lines instead of showing the full-screen dashboard.
    pub plain: bool,
    /// The generators of a distributed run, or `None` to generate all load in this process.
    pub fleet: Option<Fleet>,
}

impl Job {
    fn say(&self, text: &str) -> Result<()> {
        if !self.quiet {
            display::say(text)?;
        }
        Ok(())
    }
}

/// Loads a scenario from a file path or by the name of a bundled scenario.
///
/// # Errors
///
/// Returns an error if the file cannot be read or is not a valid scenario.
pub(crate) fn scenario(path: &std::path::Path) -> Result<Scenario> {
    let shipped = std::path::Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("scenarios")
        .join(path)
        .with_extension("toml");
    let by_name = !path.exists() && path.components().count() == 1 && path.extension().is_none();
    Scenario::load(if by_name && shipped.exists() { &shipped } else { path })
}

/// Builds the two-thread Tokio runtime for client connections. The simulation itself runs on a separate thread.
///
/// # Errors
///
/// Returns an error if the operating system cannot provide the runtime's resources.
pub(crate) fn runtime() -> Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?)
}

/// Runs a scenario, prints its report and returns the exit code for the verdict.
///
/// # Errors
///
/// Returns an error if the arguments or scenario are invalid, the run cannot be completed, or the report cannot be
/// written.
pub(crate) fn run(args: &RunArgs) -> Result<ExitCode> {
    run_with(args, None)
}

/// Runs a scenario like [`run()`], but waits for separately started generators to connect.
///
/// # Errors
///
/// Returns an error if `--generators` is missing, and in the same cases as [`run()`].
pub(crate) fn coordinate(args: &CoordinateArgs) -> Result<ExitCode> {
    ensure!(
        args.run.generators.is_some(),
        "pass --generators N to set the number of load generators to wait for"
    );
    run_with(&args.run, Some(args.listen))
}

fn run_with(args: &RunArgs, listen: Option<SocketAddr>) -> Result<ExitCode> {
    let mut scenario = scenario(&args.scenario)?;
    let fleet = args.generators.map(|count| Fleet {
        count,
        listen,
        scenario: args.scenario.clone(),
        hash: fleet::hash(&scenario),
    });
    scenario.length_ms = args.length_ms.unwrap_or(scenario.length_ms);
    scenario.warm_up_ms = args.warm_up.unwrap_or(scenario.warm_up_ms);
    ensure!(
        args.scale > 0.0 && args.scale.is_finite(),
        "--scale must be a finite number greater than 0"
    );
    let job = Job {
        seed: args.seed.unwrap_or(scenario.seed),
        scenario: Arc::new(scenario),
        place: args.place.clone(),
        scale: args.scale,
        metrics_addr: args.metrics_addr,
        quiet: false,
        plain: args.plain,
        fleet,
    };
    let report = runtime()?.block_on(make(&job))?;
    display::say(&report::text(&report))?;
    if let Some(out) = &args.out {
        report.write(out)?;
        display::say(&format!("report: {0}/report.html, {0}/report.json\n", out.display()))?;
    }
    Ok(report.verdict.exit_code())
}

/// The cluster and shared state that both single-process and distributed runs need.
struct RunContext {
    stage: RunFixture,
    nonce: u32,
    live: Arc<Mutex<Live>>,
    control: Arc<Control>,
}

/// The source of a run's load: a simulation in this process, or a coordinator of several generators.
enum LoadSource {
    Alone(Box<World>, mpsc::Receiver<WorldEvent>),
    Several(Box<Coordinator>),
}

/// Signs in all `agents`, a limited number at a time.
///
/// # Errors
///
/// Returns an error if a sign-in fails or they do not all complete within [`SIGN_IN_WITHIN`].
pub(crate) async fn sign_in(agents: Vec<Client>) -> Result<()> {
    let signing_in = futures::stream::iter(agents)
        .map(|agent| async move { agent.sign_in().await.context("failed to sign in an agent") })
        .buffer_unordered(SIGNING_IN_AT_ONCE)
        .try_for_each(|_| async { Ok(()) });
    tokio::time::timeout(SIGN_IN_WITHIN, signing_in)
        .await
        .context("timed out signing in the agents")?
}

impl RunContext {
    async fn new(job: &Job, place: &TargetCluster) -> Result<Self> {
        let nonce: u32 = rand::random();
        let scenario = &job.scenario;
        let stage = RunFixture::set(place, scenario, nonce).await?;
        job.say(&stage.introduction())?;
        let live = Live {
            scenario: format!("{}: {}", scenario.name, scenario.about),
            from_s: scenario.warm_up_ms as f64 / 1e3,
            until_s: (scenario.warm_up_ms + scenario.length_ms) as f64 / 1e3,
            settle_s: scenario.settle_ms as f64 / 1e3,
            places: scenario.places() as u64,
            ..Live::default()
        };
        Ok(Self {
            stage,
            nonce,
            live: Arc::new(Mutex::new(live)),
            control: Arc::default(),
        })
    }

    fn sampler(&self, place: &TargetCluster, over: &Arc<AtomicBool>) -> Result<Sampler> {
        let prefix = match place {
            TargetCluster::Own { .. } => "bench",
            TargetCluster::Target { tenant_prefix, .. } => tenant_prefix,
        };
        Ok(Sampler {
            pids: self.stage.pids(),
            admins: self.stage.admins.clone(),
            prefix: format!("{prefix}-{:08x}-", self.nonce),
            http: fixture::client()?,
            live: Arc::clone(&self.live),
            over: Arc::clone(over),
        })
    }

    /// Connects the simulated agents and waits until all are signed in. They run in this process, or in separate load
    /// generators if `coordinator` is given.
    async fn cast(&self, job: &Job, coordinator: Option<Coordinator>) -> Result<LoadSource> {
        if let Some(mut coordinator) = coordinator {
            coordinator.gather(&self.welcome(job)).await?;
            return Ok(LoadSource::Several(Box::new(coordinator)));
        }
        let (wire, heard) = EventSender::new(self.nonce, false);
        let mut world = World::new(Parts {
            scenario: Arc::clone(&job.scenario),
            seed: job.seed,
            scale: job.scale,
            urls: self.stage.urls.clone(),
            tenants: self.stage.tenants.clone(),
            wire,
            live: Arc::clone(&self.live),
            control: Arc::clone(&self.control),
            company: None,
        });
        sign_in(world.connect_agents()?).await?;
        Ok(LoadSource::Alone(Box::new(world), heard))
    }

    /// Builds the run description that is sent to each load generator. The coordinator later fills in the recipient's
    /// index and the number of generators.
    fn welcome(&self, job: &Job) -> Welcome {
        Welcome {
            generator: 0,
            of: 0,
            scenario: job.scenario.name.clone(),
            text: job.scenario.text.clone(),
            hash: job.fleet.as_ref().map(|fleet| fleet.hash.clone()).unwrap_or_default(),
            warm_up_ms: job.scenario.warm_up_ms,
            length_ms: job.scenario.length_ms,
            seed: job.seed,
            scale: job.scale,
            nonce: self.nonce,
            urls: self.stage.urls.clone(),
            tenants: self.stage.tenants.clone(),
        }
    }

    async fn play(&self, job: &Job, cast: LoadSource) -> Result<Findings> {
        match cast {
            LoadSource::Alone(world, heard) => {
                let played = tokio::task::spawn_blocking(move || world.play(&heard)).await??;
                Ok(Findings {
                    record: played.record,
                    tally: played.tally,
                    samples: Vec::new(),
                    generators: Vec::new(),
                    accounted: None,
                    cut_us: played.cut_us,
                })
            }
            LoadSource::Several(mut coordinator) => {
                let plans: Vec<usize> = self.stage.tenants.iter().map(|tenant| tenant.plan).collect();
                let gathered = coordinator
                    .run(&job.scenario, &self.live, &self.control, &plans)
                    .await?;
                Ok(Findings {
                    record: gathered.merged.record,
                    tally: gathered.merged.tally,
                    samples: Vec::new(),
                    generators: gathered.generators,
                    accounted: Some(gathered.accounted),
                    cut_us: gathered.cut_us,
                })
            }
        }
    }
}

/// Sets up the cluster, runs `job` once and returns its report.
///
/// # Errors
///
/// Returns an error if setup or shutdown fails, a generator fails, or the user aborts the run or stops it before one
/// second has been measured.
pub(crate) async fn make(job: &Job) -> Result<Report> {
    let temporary = tempfile::tempdir()?;
    let place = job.place.place(temporary.path())?;
    let load_before = crate::machine::load_average();
    job.say(&format!(
        "{}: {} tenants, {} agents\n",
        job.scenario.name,
        job.scenario.tenant_count(),
        job.scenario.agent_count()
    ))?;
    // Bind before starting the cluster, so that an address in use fails immediately.
    let coordinator = match &job.fleet {
        Some(fleet) => Some(Coordinator::new(fleet.clone()).await?),
        None => None,
    };
    let mut setting = RunContext::new(job, &place).await?;
    let cast = setting.cast(job, coordinator).await?;
    let over = Arc::new(AtomicBool::new(false));
    let sampling = tokio::spawn(setting.sampler(&place, &over)?.run());
    if let Some(address) = job.metrics_addr {
        exporter::serve(address, Arc::clone(&setting.live)).await?;
    }
    let (live, control) = (Arc::clone(&setting.live), Arc::clone(&setting.control));
    let display = (!job.quiet).then(|| display::start(live, Arc::clone(&over), control, job.plain));
    let played = setting.play(job, cast).await;
    // Restore the terminal before printing anything, even if the run failed.
    over.store(true, Ordering::Relaxed);
    if let Some(display) = display {
        display.await?;
    }
    let samples = sampling.await?;
    let mut found = Findings { samples, ..played? };
    transcripts::look_up(&setting.stage, setting.nonce, &mut found.tally.lost).await?;
    let mut scenario = Scenario::clone(&job.scenario);
    if let Some(cut_us) = found.cut_us {
        let measured_ms = (cut_us / 1_000).saturating_sub(scenario.warm_up_ms);
        ensure!(
            measured_ms >= 1_000,
            "the run was stopped before one second had been measured"
        );
        scenario.length_ms = measured_ms;
    }
    let environment = environment::look(&setting.stage, &place, load_before);
    let mut report = verdict::report(job, found, environment);
    report.durability.clone_from(&setting.stage.durability);
    report.prediction = prediction::predict(&scenario, job.scale);
    setting.stage.end().await?;
    Ok(report)
}
