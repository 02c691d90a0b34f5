//! Measures one size: starts the cluster and the generators, samples them, and kills the leader.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use futures::future::{ready, try_join_all};
use futures::{StreamExt, stream};
use local_cluster::ledger::Faults;
use local_cluster::{LocalCluster, LocalOptions};
use protocol::conversation::{EntryContent, EntryPage};
use protocol::token::Role;
use reqwest::Method;
use routing::ids::TenantId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::generator;
use super::plan::{self, Assignment, Period, TeamPlan, Window};
use super::recorder::{MissingMessage, Outcome};
use super::results::{Measurement, Run, counted};
use super::tenant::{self, History};
use super::usage::{Sample, Usage};
use super::webhook::Receiver;
use crate::capacity::requests::{retry, send, send_json};
use crate::machine::load_average;
use crate::modes::connect_storm::files_max;
use crate::run::environment;
use crate::run::fixture::{RunFixture, SHARDS, STOPPED_WITHIN, TargetCluster, Tenant};

/// The limit for a stage of the setup.
const STAGE_TIMEOUT: Duration = Duration::from_secs(900);
/// The time that the generators have to schedule their work.
const START_DELAY: Duration = Duration::from_millis(500);
/// The generators count the recovery from the planned time of the kill.
const KILL_DELAY_MAX: Duration = Duration::from_millis(500);
/// The time for looking up all messages that the clients have missed.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(300);
const LOOKUPS_AT_ONCE: usize = 16;

pub(super) struct RunOptions {
    pub label: String,
    pub binary: PathBuf,
    /// The directory in which the cluster's own is created, and removed after a successful run.
    pub dir: PathBuf,
    pub nodes: u64,
    pub teams: Vec<TeamPlan>,
    pub windows: Vec<Window>,
    /// The number of conversations to import.
    pub history: u64,
    pub seed: u64,
}

/// A generator process. It is killed when this is dropped.
struct Generator {
    process: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Generator {
    fn spawn() -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command
            .arg(generator::COMMAND)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut process = command.kill_on_drop(true).spawn().context("cannot start a generator")?;
        Ok(Self {
            input: process.stdin.take().context("the generator has no input")?,
            output: BufReader::new(process.stdout.take().context("the generator has no output")?).lines(),
            process,
        })
    }

    async fn tell(&mut self, instruction: &impl Serialize) -> Result<()> {
        let line = format!("{}\n", serde_json::to_string(instruction)?);
        Ok(self.input.write_all(line.as_bytes()).await?)
    }

    async fn answer<T: DeserializeOwned>(&mut self) -> Result<T> {
        let line = timeout(STAGE_TIMEOUT, self.output.next_line()).await;
        let line = line.context("timed out waiting for a generator")??;
        Ok(serde_json::from_str(&line.context("a generator has failed")?)?)
    }
}

/// The most nodes that vote, if the build has non-voting nodes.
const VOTERS: u64 = 3;

/// A cluster with the tenant.
struct Site {
    cluster: LocalCluster,
    tenant: Tenant,
    shard: u32,
    webhook: Receiver,
    https: reqwest::Client,
    /// The token of a supervisor.
    token: String,
}

impl Site {
    async fn start(options: &RunOptions, dir: PathBuf) -> Result<Self> {
        let settings = Command::new(&options.binary)
            .args(["config", "reference"])
            .output()
            .await?;
        let voters = match String::from_utf8_lossy(&settings.stdout).contains("non_voting") {
            true => options.nodes.min(VOTERS),
            false => options.nodes,
        };
        let mut cluster = LocalCluster::start(LocalOptions {
            shards: SHARDS,
            https: true,
            // The empty section keeps the default budgets, from which a local cluster otherwise exempts its clients.
            more: "[abuse]".to_owned(),
            ..LocalOptions::new(&options.binary, dir, voters)
        })
        .await?;
        for id in voters + 1..=options.nodes {
            cluster.add_non_voting(id).await?;
        }
        let target = TargetCluster::Target {
            urls: cluster.api_urls(),
            admins: cluster
                .ids()
                .into_iter()
                .map(|id| cluster.admin_url(id))
                .collect::<Result<_>>()?,
            key: cluster.admin_key().to_owned(),
            tenant_prefix: String::new(),
        };
        let (admin, webhook) = (
            RunFixture::without_tenants(&target, "").await?,
            Receiver::start().await?,
        );
        let id = TenantId(uuid::Uuid::now_v7().as_u128());
        let file = |secret: &str| tenant::file(&options.teams, secret, webhook.address);
        let tenant = admin.create_tenant(0, id, tenant::NAME, file, false).await?;
        let history = History {
            teams: &options.teams,
            conversations: options.history,
            seed: options.seed,
        };
        history.import(&admin, id).await?;
        let record = send_json(admin.admin(0, Method::GET, &format!("/v1/admin/tenants/{id}"))).await?;
        let authority = reqwest::Certificate::from_pem(&std::fs::read(cluster.authority_file())?)?;
        let https = reqwest::Client::builder()
            .tls_built_in_root_certs(false)
            .add_root_certificate(authority);
        Ok(Self {
            cluster,
            token: tenant.token(Role::Supervisor, &options.teams[0].supervisors[0].name)?,
            tenant,
            shard: record["shard"].as_u64().context("the tenant has no shard")? as u32,
            webhook,
            https: https.timeout(Duration::from_secs(30)).no_proxy().build()?,
        })
    }

    /// Returns whether the nodes know the `watch` frame, according to their description of the protocol.
    async fn has_watches(&self) -> Result<bool> {
        let url = format!("{}/asyncapi.json", self.cluster.api_url(1)?);
        let description = send(self.https.get(url))
            .await
            .context("cannot read the node's protocol")?;
        Ok(String::from_utf8_lossy(&description).contains(r#""watch_update""#))
    }

    /// Waits until a search succeeds on every node, so that the measurement does not inherit the setup's backlog.
    async fn wait_for_index(&self) -> Result<()> {
        for url in self.cluster.api_urls() {
            let search = || {
                self.https
                    .get(format!("{url}/v1/search?text=parcel"))
                    .bearer_auth(&self.token)
            };
            retry(|_| send(search()))
                .await
                .context("the search index does not catch up")?;
        }
        Ok(())
    }

    /// Returns whether the stored transcript has a message where its acknowledgment said.
    async fn has_stored(&self, message: &MissingMessage) -> Result<bool> {
        let (urls, token) = (
            self.cluster.api_urls(),
            self.tenant.token(Role::Customer, &message.customer)?,
        );
        let (conversation, after) = (message.conversation, message.seq.saturating_sub(1));
        let page = retry(|attempt| {
            let node = &urls[attempt % urls.len()];
            let url = format!("{node}/v1/conversations/{conversation}/entries?after={after}&limit=1");
            send(self.https.get(url).bearer_auth(&token))
        });
        let page = page
            .await
            .with_context(|| format!("cannot read the conversation {conversation}, which may be lost"))?;
        let page: EntryPage = serde_json::from_slice(&page)?;
        Ok(page.entries.iter().any(|entry| {
            entry.seq == message.seq
                && matches!(&entry.content, EntryContent::Message { body, .. } if body.text == message.text)
        }))
    }

    /// Counts the messages that are stored. One that cannot be read in time does not count.
    async fn count_stored(&self, messages: impl Iterator<Item = &MissingMessage>) -> u64 {
        let lookups = stream::iter(messages).map(|message| self.has_stored(message));
        let found = lookups
            .buffer_unordered(LOOKUPS_AT_ONCE)
            .take_until(sleep(LOOKUP_TIMEOUT));
        let add = |count, found: Result<bool>| {
            let is_stored = found.inspect_err(|error| eprintln!("{error:#}")).unwrap_or(false);
            ready(count + u64::from(is_stored))
        };
        found.fold(0, add).await
    }

    /// Samples a window that begins at `from`, and kills the leader then if the window calls for it.
    async fn observe(&mut self, window: &Window, from: Instant, generators: &[u32]) -> Result<Usage> {
        if window.period == Period::Failover {
            sleep_until(from - Duration::from_secs(3)).await;
            let leader = self.cluster.status(1).await?.leader(self.shard);
            sleep_until(from).await;
            ensure!(
                from.elapsed() < KILL_DELAY_MAX,
                "the cluster named its leader too late to kill it on time"
            );
            self.cluster.kill(leader.context("the tenant's shard has no leader")?)?;
        }
        sleep_until(from).await;
        let first = Sample::take(&self.cluster, generators, self.webhook.requests()).await?;
        sleep_until(from + window.length).await;
        let last = Sample::take(&self.cluster, generators, self.webhook.requests()).await?;
        Ok(last.since(&first))
    }
}

/// Runs the benchmark on a new cluster. Progress goes to standard error.
///
/// # Errors
///
/// Fails if the cluster or the chats cannot be set up, or a process exits. The cluster's directory is then kept.
pub(super) async fn measure(options: &RunOptions) -> Result<Run> {
    let dir = std::fs::create_dir_all(&options.dir)
        .and_then(|()| {
            tempfile::Builder::new()
                .prefix("kaiwa-agents-")
                .tempdir_in(&options.dir)
        })
        .with_context(|| format!("cannot write to {}", options.dir.display()))?;
    match measure_in(options, dir.path().to_owned()).await {
        Ok(run) => Ok(run),
        Err(error) => Err(error.context(format!(
            "the run failed; the nodes' logs are in {}",
            dir.keep().display()
        ))),
    }
}

async fn measure_in(options: &RunOptions, dir: PathBuf) -> Result<Run> {
    let (began, load_before) = (Instant::now(), load_average());
    let agents = options.teams.iter().map(|team| team.agents.len() as u64).sum();
    let size = format!("{}, {}", counted(agents, "agent"), counted(options.nodes, "node"));
    let progress = |what: &str| {
        let seconds = began.elapsed().as_secs();
        eprintln!("{size}, {seconds:>3} s: {what}");
    };
    let shares = plan::divide(&options.teams, files_max())?;
    progress("creating the tenant and its history");
    let mut site = Site::start(options, dir.clone()).await?;
    let has_watches = site.has_watches().await?;

    progress("starting the chats");
    let address = |id| Ok(SocketAddr::from(([127, 0, 0, 1], site.cluster.ports(id)?.api)));
    let mut generators = Vec::new();
    for teams in shares {
        let mut generator = Generator::spawn()?;
        let assignment = Assignment {
            tenant: site.tenant.clone(),
            nodes: site.cluster.ids().into_iter().map(address).collect::<Result<_>>()?,
            has_watches,
            teams,
            windows: options.windows.clone(),
            history: options.history,
            seed: options.seed,
        };
        generator.tell(&assignment).await?;
        generators.push(generator);
    }
    try_join_all(generators.iter_mut().map(Generator::answer::<()>)).await?;
    site.wait_for_index().await?;
    progress("opening the pages");
    try_join_all(generators.iter_mut().map(|generator| generator.tell(&()))).await?;
    try_join_all(generators.iter_mut().map(Generator::answer::<()>)).await?;

    progress("warming up and measuring");
    let (start, start_us) = (Instant::now() + START_DELAY, SystemTime::now() + START_DELAY);
    let start_us = start_us.duration_since(UNIX_EPOCH)?.as_micros() as u64;
    try_join_all(generators.iter_mut().map(|generator| generator.tell(&start_us))).await?;
    let pids = generators.iter().filter_map(|generator| generator.process.id());
    let pids: Vec<u32> = pids.chain([std::process::id()]).collect();
    let mut usages = Vec::new();
    for window in &options.windows {
        usages.push(site.observe(window, start + window.from, &pids).await?);
    }
    let outcomes: Vec<Outcome> = try_join_all(generators.iter_mut().map(Generator::answer)).await?;
    // Without the generators, even an overloaded cluster can tell a late message from a lost one.
    let generators = std::mem::take(&mut generators).len();
    let undelivered = site
        .count_stored(outcomes.iter().flat_map(|outcome| &outcome.missing))
        .await;
    site.cluster.stop_all(STOPPED_WITHIN).await?;

    let (faults, measurements) = merge(&options.windows, agents, outcomes, usages, undelivered)?;
    Ok(Run {
        label: options.label.clone(),
        agents,
        supervisors: options.teams.iter().map(|team| team.supervisors.len() as u64).sum(),
        nodes: options.nodes,
        has_watches,
        generators,
        setup_s: (start - began).as_secs_f64(),
        environment: environment::describe(Some(&options.binary), Some(&dir), site.cluster.api_urls(), load_before),
        faults,
        undelivered,
        measurements,
    })
}

fn merge(
    windows: &[Window],
    agents: u64,
    mut outcomes: Vec<Outcome>,
    usages: Vec<Usage>,
    undelivered: u64,
) -> Result<(Faults, Vec<Measurement>)> {
    let mut faults = Faults::default();
    outcomes.iter().for_each(|outcome| faults.add(&outcome.faults));
    faults.lost -= undelivered;
    let counts = [&faults.all()[..], &[("undelivered", undelivered)]].concat();
    let measurements = windows.iter().zip(usages).map(|(window, usage)| {
        let parts = outcomes.iter_mut().map(|outcome| outcome.windows.remove(0)).collect();
        Measurement::new(window, agents, parts, usage, &counts)
    });
    let measurements = measurements.collect::<Result<_>>()?;
    Ok((faults, measurements))
}
