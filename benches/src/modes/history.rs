//! `kaiwa-bench history`: fills one large tenant with closed conversations, and measures what that history costs at
//! each size.
//!
//! It uses only the public API and the command line, and records what a build refuses, so that two builds can be
//! compared side by side.

mod api;
mod import;
mod live;
mod long_range;
mod plot;
mod probe;
mod queries;
mod recovery;
mod results;
mod site;
mod storage;
mod table;
pub(crate) mod text;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};

use self::results::{Metric, Results, Step, Values};
use self::site::{NODE, Site, SiteOptions};
use super::page::Chart;
use super::{Failures, Finding, ModeEnvironment, Output, connect_storm};
use crate::machine::load_average;
use crate::run::{self, environment};

/// The open files that the generator and the node each need in addition to the agents' sockets.
const SPARE_FILES: u64 = 1_500;
const DURABILITY: &str = "one node, which acknowledges writes after fdatasync; no guarantees are relaxed";

/// How the history is created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Fill {
    /// Connected agents and customers chat, so all conversations are recent
    Live,
    /// The bulk import loads conversations, dated at 500,000 a day
    Import,
}

/// The arguments of `kaiwa-bench history`.
#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// Sizes of the history at which to measure, in conversations
    #[arg(value_name = "CONVERSATIONS", default_value = "210000")]
    sizes: Vec<u64>,
    /// Steps to run, separated by commas. They always run in the order of the list below
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "fill,storage,search,intraday,reports,latency,backup,restore,add-node,restart"
    )]
    steps: Vec<Step>,
    /// How to create the history
    #[arg(long, value_enum, default_value_t = Fill::Live)]
    fill: Fill,
    /// Number of agents
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    agents: u64,
    /// Messages per conversation
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(2..=50))]
    messages: u64,
    /// Number of contacts in the `contacts` step
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    contacts: u64,
    /// Conversations per agent in the `year` step
    #[arg(long, value_name = "N", default_value_t = 52, value_parser = clap::value_parser!(u64).range(1..))]
    per_agent: u64,
    /// Duration of each of the two phases of the `latency` step
    #[arg(long = "for", value_name = "TIME", default_value = "20s", value_parser = run::time)]
    length: u64,
    /// Random seed for the text
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Keep the archive in this bucket, such as `s3://kaiwa/bench`. Set the endpoint and credentials with the
    /// `KAIWA_ARCHIVE__*` variables
    #[arg(long, value_name = "URL")]
    bucket: Option<String>,
    /// The report.json of a baseline build. Adds the ratios to it, with their targets
    #[arg(long, value_name = "FILE")]
    compare: Option<PathBuf>,
    /// The report.json of an earlier run of the same build. Adds the sizes that this run lacks. Can be repeated
    #[arg(long, value_name = "FILE")]
    include: Vec<PathBuf>,
    /// Do not wait for the search indexes of the restored and the added node. The restored node may then still build its
    /// index during the `add-node` step
    #[arg(long)]
    skip_reindex: bool,
    /// Fail if the build refuses a step
    #[arg(long)]
    strict: bool,
    /// Path of the `kaiwa` binary. Defaults to the one in this program's directory
    #[arg(long, env = "KAIWA_BIN")]
    binary: Option<PathBuf>,
    /// Directory for the data, which is kept. A later run continues with its history and results. Defaults to a
    /// temporary directory
    #[arg(long)]
    dir: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

impl HistoryArgs {
    /// Returns whether `step` was selected, or a selected step needs it.
    fn runs(&self, step: Step) -> bool {
        self.steps.contains(&step)
            || match step {
                Step::Backup => self.runs(Step::Restore),
                Step::Restore => self.runs(Step::AddNode),
                _ => false,
            }
    }
}

/// Runs the selected steps and reports the results.
pub(super) fn run(args: &HistoryArgs) -> Result<ExitCode> {
    let files = args.agents + SPARE_FILES;
    ensure!(
        connect_storm::files_max() >= files,
        "the limit on open files must be at least {files}; raise it with `ulimit -n`"
    );
    // Read these first, so that a wrong path does not waste a long run.
    let baseline = args.compare.as_deref().map(Results::read).transpose()?;
    let included: Vec<Results> = args
        .include
        .iter()
        .map(|file| Results::read(file))
        .collect::<Result<_>>()?;
    let temporary = tempfile::tempdir()?;
    let dir = args.dir.as_deref().unwrap_or(temporary.path());
    let options = SiteOptions {
        binary: crate::messages::binary(args.binary.as_deref())?,
        agents: args.agents,
        seed: args.seed,
        bucket: args.bucket.clone(),
    };
    let load_before = load_average();
    let mut results = run::runtime()?.block_on(measure(args, &options, dir))?;
    included.into_iter().for_each(|other| results.include(other));

    let mut failures = Failures::default();
    for (description, problem) in results.problems() {
        if args.strict || !problem.refused {
            failures.fails(description);
        }
    }
    let setting = ModeEnvironment {
        durability: DURABILITY.to_owned(),
        environment: environment::describe(Some(&options.binary), Some(dir), Vec::new(), load_before),
    };
    let tables = table::markdown(&results, baseline.as_ref());
    let svg = plot::draw(&results, baseline.as_ref())?;
    if let Some(out) = &args.output.out {
        std::fs::create_dir_all(out).with_context(|| out.display().to_string())?;
        std::fs::write(out.join("history.md"), &tables)?;
        std::fs::write(out.join("history.svg"), &svg)?;
    }
    let metrics = serde_json::to_value(&results)?;
    let mut finding = Finding::new("history", setting, failures, metrics, format!("\n{tables}\n"));
    finding.pictures.push(Chart {
        title: "Cost by size of the history",
        svg,
    });
    args.output.end(&finding)
}

/// Runs the steps, and returns their results together with those that `dir` holds from earlier runs.
async fn measure(args: &HistoryArgs, options: &SiteOptions, dir: &Path) -> Result<Results> {
    let file = dir.join("results.json");
    let mut results: Results = site::load(&file)?.unwrap_or_default();
    let mut separate = Vec::from_iter([Step::Year, Step::Contacts].into_iter().filter(|step| args.runs(*step)));
    if Step::PER_SIZE
        .into_iter()
        .chain([Step::Fill])
        .any(|step| args.runs(step))
    {
        let mut site = Site::open(options, dir).await?;
        let mut sizes = args.sizes.clone();
        sizes.sort_unstable();
        let mut measured = 0;
        for size in sizes {
            if args.runs(Step::Fill) && site.history.conversations < size {
                args.output.say(&format!("filling to {size} conversations\n"))?;
                let mut values = Values::new();
                let outcome = fill(args, &mut site, size, &mut values).await;
                let column = results.sizes.entry(size).or_default();
                args.output.say(&column.record(Step::Fill, values, outcome))?;
                site::save(&file, &results)?;
                if site.history.conversations < size {
                    break;
                }
            }
            if site.history.conversations == measured {
                continue;
            }
            measured = site.history.conversations;
            args.output.say(&format!("measuring at {measured} conversations\n"))?;
            // Without a settled node the other metrics would mislead, so a problem here skips this size.
            let settled = storage::settle(&site).await;
            let is_settled = settled.is_ok();
            let column = results.sizes.entry(measured).or_default();
            args.output.say(&column.record(Step::Settle, Values::new(), settled))?;
            for step in Step::PER_SIZE.into_iter().filter(|step| is_settled && args.runs(*step)) {
                let mut values = Values::new();
                let outcome = run_step(args, &mut site, step, &mut values).await;
                let column = results.sizes.entry(measured).or_default();
                args.output.say(&column.record(step, values, outcome))?;
                site::save(&file, &results)?;
            }
            recovery::remove_copies(&mut site)?;
        }
        if args.runs(Step::Contacts) && long_range::has_recent_contacts(&site, args.contacts) {
            separate.retain(|step| *step != Step::Contacts);
            let mut values = Values::new();
            let outcome = long_range::repeats(&site, &mut values).await;
            args.output
                .say(&results.other.record(Step::Contacts, values, outcome))?;
            site::save(&file, &results)?;
        }
        site.close().await?;
    }
    // These steps need another kind of history, so each has a cluster of its own.
    for step in separate {
        let dir = dir.join(step.name());
        site::remove_directory(&dir)?;
        let mut site = Site::open(options, &dir).await?;
        let mut values = Values::new();
        let outcome = run_step(args, &mut site, step, &mut values).await;
        args.output.say(&results.other.record(step, values, outcome))?;
        site::save(&file, &results)?;
        site.close().await?;
    }
    Ok(results)
}

async fn run_step(args: &HistoryArgs, site: &mut Site, step: Step, values: &mut Values) -> Result<()> {
    match step {
        Step::Storage => storage::measure(site, values),
        Step::Search => queries::search(site, values).await,
        Step::Intraday => queries::intraday(site, values).await,
        Step::Reports => queries::reports(site, values).await,
        Step::Latency => queries::latency(site, Duration::from_millis(args.length), values).await,
        Step::Backup => recovery::backup(site, values).await,
        Step::Restore => recovery::restore(site, args.skip_reindex, values).await,
        Step::AddNode => recovery::add_node(site, args.skip_reindex, values).await,
        Step::Restart => recovery::restart(site, values).await,
        Step::Year => long_range::year(site, args.per_agent, values).await,
        Step::Contacts => long_range::contacts(site, args.fill, args.contacts, values).await,
        Step::Fill | Step::Settle | Step::None => Ok(()),
    }
}

/// Adds conversations until the history has `size` of them.
async fn fill(args: &HistoryArgs, site: &mut Site, size: u64, values: &mut Values) -> Result<()> {
    let (count, started) = (size - site.history.conversations, Instant::now());
    match args.fill {
        Fill::Live => live::fill(site, count, args.messages, live::TURN).await?,
        Fill::Import => import::fill(site, count, args.messages, import::reference_span_ms(count)).await?,
    }
    let rate = (count * args.messages) as f64 / started.elapsed().as_secs_f64();
    values.insert(Metric::FillMessagesPerS, rate);
    values.insert(Metric::MemoryAfterFillMb, storage::resident_mb(site, NODE)?);
    Ok(())
}
