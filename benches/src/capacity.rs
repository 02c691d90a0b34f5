//! `kaiwa-bench capacity`: finds the highest mixed load that meets a latency objective, and what limits it.
//!
//! [`Search`] chooses the load of each trial. [`load`] generates it while [`metrics`] observes the nodes, [`trial`]
//! judges the result, and [`diagnosis`] explains the lowest load that failed.

mod diagnosis;
mod html;
mod load;
mod metrics;
mod mix;
mod report;
pub(crate) mod requests;
mod soak;
mod tenant;
#[cfg(test)]
mod tests;
mod trial;

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use clap::{Args, value_parser};
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};

use crate::access::RAISED_LIMITS;
use crate::machine::load_average;
use crate::modes::connect_storm::files_max;
use crate::run::fixture::RunFixture;
use crate::run::{self, TargetArgs, environment};
use crate::search::{RATE_MIN, Search, SearchOptions};
use crate::slo::Limit;
use metrics::Monitor;
use mix::{Mix, Operation};
use report::CapacityReport;
use requests::Requests;
use soak::SoakReport;
use tenant::TestTenant;
use trial::Trial;

const DEFAULT_SLO: &str = "chat.p99<100ms,conversation.p99<500ms,email.p99<1s,search.p99<2s,reports.p99<5s";

/// The arguments of `kaiwa-bench capacity`.
#[derive(Debug, Args)]
pub(crate) struct CapacityArgs {
    /// Comma-separated latency limits, each of the form `[MEASURE.](p50|p90|p99|p999|max|mean)<TIME`. MEASURE is chat
    /// (the default), delivery, conversation, email, search or reports
    #[arg(long, value_name = "LIMITS", default_value = DEFAULT_SLO)]
    #[arg(value_delimiter = ',', value_parser = mix::parse_limit)]
    slo: Vec<Limit>,
    /// Relative weights of the operations. Defaults to chat=90,conversation=5,email=3,search=1.5,reports=0.5
    #[arg(long, value_name = "WEIGHTS", value_parser = Mix::parse)]
    mix: Option<Mix>,
    /// Load of the first trial, in operations per second
    #[arg(long, default_value_t = 200.0, value_parser = parse_rate)]
    rate: f64,
    /// Highest load to try, in operations per second
    #[arg(long, value_name = "RATE", default_value_t = 1e6, value_parser = parse_rate)]
    max_rate: f64,
    /// Number of concurrent chats. Each has its own customer, and each agent handles four
    #[arg(long, default_value_t = 500, value_parser = value_parser!(u32).range(1..=100_000))]
    chats: u32,
    /// Measurement duration of each trial
    #[arg(long = "for", value_name = "TIME", default_value = "30s", value_parser = run::time)]
    length_ms: u64,
    /// Time under load before each measurement
    #[arg(long = "warm-up", value_name = "TIME", default_value = "5s", value_parser = run::time)]
    warm_up_ms: u64,
    /// Largest gap between the result and the lowest failing load
    #[arg(long, value_name = "PERCENT", default_value_t = 10, value_parser = value_parser!(u8).range(1..=100))]
    precision: u8,
    /// Number of additional trials that must pass at the resulting load
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = value_parser!(u8).range(1..=20))]
    confirmations: u8,
    /// Instead of searching, hold --rate for this long, such as `2h`, and check every trial and the nodes' memory
    #[arg(long = "soak", value_name = "TIME", value_parser = run::time)]
    #[arg(conflicts_with_all = ["max_rate", "precision", "confirmations"])]
    soak_ms: Option<u64>,
    /// Maximum memory growth per node in the second half of a soak test, in MiB per hour
    #[arg(long, value_name = "MIB", default_value_t = 50.0, requires = "soak_ms")]
    growth_mib_per_hour: f64,
    /// Random seed for the schedules and texts
    #[arg(long, default_value_t = 1)]
    seed: u32,
    /// Directory to write report.html and report.json to
    #[arg(long, value_name = "DIR", default_value = "capacity-report")]
    out: PathBuf,
    /// Print the report as JSON instead of a summary
    #[arg(long)]
    json: bool,
    /// LMTP address of a node of the target cluster, which is needed to send email. Repeat for each node
    #[arg(long, value_name = "HOST:PORT", requires = "target", value_parser = parse_address)]
    lmtp: Vec<SocketAddr>,
    /// CPU cores of each node of the target cluster, which are needed to recognize CPU saturation
    #[arg(long, value_name = "N", requires = "target", value_parser = value_parser!(u16).range(1..))]
    node_cores: Option<u16>,
    #[command(flatten)]
    cluster: TargetArgs,
}

fn parse_rate(text: &str) -> Result<f64, String> {
    let rate = text
        .parse::<f64>()
        .ok()
        .filter(|rate| rate.is_finite() && *rate >= RATE_MIN);
    rate.ok_or_else(|| format!("expected a number of at least {RATE_MIN}"))
}

fn parse_address(text: &str) -> Result<SocketAddr, String> {
    let mut addresses = text.to_socket_addrs().map_err(|error| error.to_string())?;
    addresses.next().ok_or_else(|| "the host has no address".to_owned())
}

/// The settings that all trials share.
#[derive(Clone, Debug, Serialize)]
struct Workload {
    objective: Vec<Limit>,
    mix: Mix,
    chats: usize,
    warm_up_ms: u64,
    length_ms: u64,
    seed: u64,
}

impl CapacityArgs {
    fn workload(&self) -> Result<Workload> {
        let can_email = self.cluster.is_own() || !self.lmtp.is_empty();
        let mix = self.mix.clone().unwrap_or_else(|| Mix::standard(can_email));
        ensure!(
            can_email || mix.share(Operation::Email) == 0.0,
            "--mix includes email, so pass a node's `node.lmtp_listen` address as --lmtp"
        );
        let mut objective = self.slo.clone();
        objective.retain(|limit| mix.produces(limit.measure));
        ensure!(!objective.is_empty(), "--slo limits none of the operations in --mix");
        ensure!(
            self.soak_trials().is_none_or(|count| count >= soak::TRIALS_MIN),
            "--soak needs at least {} trials to measure a trend: lengthen it, or shorten --for and --warm-up",
            soak::TRIALS_MIN
        );
        Ok(Workload {
            objective,
            mix,
            chats: self.chats as usize,
            warm_up_ms: self.warm_up_ms,
            length_ms: self.length_ms,
            seed: self.seed.into(),
        })
    }

    fn trial_ms(&self) -> u64 {
        (self.warm_up_ms + self.length_ms).max(1)
    }

    fn soak_trials(&self) -> Option<u64> {
        self.soak_ms.map(|soak_ms| soak_ms.div_ceil(self.trial_ms()))
    }

    fn search(&self) -> Search {
        let options = SearchOptions {
            step: 2.0,
            precision: 1.0 + f64::from(self.precision) / 100.0,
            confirmations: self.confirmations.into(),
            retries: 1,
            rate_max: self.max_rate,
        };
        Search::new(self.rate, options)
    }
}

/// Runs the search, writes the report, deletes the test tenant, and returns the exit code for the result.
///
/// # Errors
///
/// Fails if the arguments conflict, no trial completes, the report cannot be written or the tenant cannot be deleted.
pub(crate) fn run(args: &CapacityArgs) -> Result<ExitCode> {
    let workload = args.workload()?;
    // An unusable directory must not be discovered after a long search.
    std::fs::create_dir_all(&args.out)
        .and_then(|()| tempfile::tempfile_in(&args.out))
        .with_context(|| format!("cannot write to {}", args.out.display()))?;
    // Raise the limit on open files, because every chat and outstanding request has a socket.
    files_max();
    let runtime = tokio::runtime::Runtime::new()?;
    let result = runtime.block_on(measure(args, workload));
    // After an interruption, the sender's thread may still be asleep until its next message.
    runtime.shutdown_background();
    result
}

async fn measure(args: &CapacityArgs, workload: Workload) -> Result<ExitCode> {
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let temporary = tempfile::tempdir()?;
    let target = args.cluster.place(temporary.path())?;
    let load_before = load_average();
    let connecting = async {
        let cluster = RunFixture::without_tenants(&target, RAISED_LIMITS).await?;
        tenant::check_access(&cluster).await?;
        anyhow::Ok(cluster)
    };
    let mut cluster = tokio::select! {
        cluster = connecting => cluster,
        _ = interrupt.recv() => Err(anyhow!("interrupted")),
        _ = terminate.recv() => Err(anyhow!("terminated")),
    }?;
    cluster.mail.extend_from_slice(&args.lmtp);
    let tenant = TestTenant::new(&args.cluster.tenant);
    eprintln!(
        "{}tenant: {}\nmix: {}",
        cluster.introduction(),
        tenant.name,
        workload.mix
    );
    if args.mix.is_none() && cluster.mail.is_empty() {
        eprintln!("The mix has no email, because --lmtp was not given.");
    }

    // From here on, no error may return before the tenant is deleted.
    let (mut search, mut trials) = (args.search(), Vec::new());
    let searched = tokio::select! {
        result = run_trials(args, &workload, &cluster, &tenant, &mut search, &mut trials) => result,
        _ = interrupt.recv() => Err(anyhow!("interrupted")),
        _ = terminate.recv() => Err(anyhow!("terminated")),
    };
    let reported = match searched {
        Err(error) if trials.is_empty() => Err(error.context("no trial completed, so there is no report")),
        soaked if args.soak_ms.is_some() => {
            let stopped = soaked.err().map(|error| format!("{error:#}"));
            SoakReport::new(trials, args.trial_ms(), args.growth_mib_per_hour, stopped).publish(&args.out, args.json)
        }
        searched => {
            let environment = environment::look(&cluster, &target, load_before);
            let stopped = searched.err().map(|error| format!("{error:#}"));
            CapacityReport::new(workload, &search, trials, stopped, environment).publish(&args.out, args.json)
        }
    };
    eprintln!("Deleting the test tenant. Press Ctrl-C to skip this.");
    let deleted = tokio::select! {
        result = tenant.delete(&cluster) => result,
        _ = interrupt.recv() => Err(anyhow!("interrupted")),
    };
    if let (Err(error), Err(_)) = (&reported, &deleted) {
        eprintln!("kaiwa-bench: {error:#}");
    }
    let name = &tenant.name;
    deleted.with_context(|| format!("the test tenant remains; run `kaiwa tenant delete {name} --confirm {name}`"))?;
    cluster.end().await?;
    reported
}

/// Creates the tenant and runs trials until the search or the soak test ends. `search` and `trials` stay consistent if
/// this is canceled.
async fn run_trials(
    args: &CapacityArgs,
    workload: &Workload,
    cluster: &RunFixture,
    tenant: &TestTenant,
    search: &mut Search,
    trials: &mut Vec<Trial>,
) -> Result<()> {
    let (keys, shard) = tenant
        .create(cluster, workload)
        .await
        .context("failed to create the test tenant")?;
    let requests = Arc::new(Requests::new(cluster, keys, tenant.mailbox(), workload.seed)?);
    let monitor = Monitor::new(cluster, &tenant.name, shard, args.node_cores);
    loop {
        let number = trials.len() as u64 + 1;
        requests.wait_until_ready(&workload.mix).await?;
        let chats = load::Chats::open(&requests, workload, number).await?;
        let mut trial = load::run(&chats, &requests, &monitor, workload, number, search.next).await?;
        trial.judge(&workload.objective);
        eprintln!("trial {number}: {:.0} operations/s: {}", trial.rate, trial.verdict());
        if args.soak_ms.is_none() {
            search.learn(trial.passed());
        }
        let faults = trial.faults;
        trials.push(trial);
        ensure!(faults == 0, "{faults} messages were lost, duplicated or reordered");
        if search.ended().is_some() || args.soak_trials() == Some(number) {
            return Ok(());
        }
        chats.close(&requests).await?;
    }
}
