//! Runs one scenario: a safety phase with faults, a healing phase without faults, and then the invariant checks.
//!
//! ```text
//!   clients send traffic ──────────────────────────────────────────► clients stop ─► restart all ─► check
//!     │ pause │ one or two faults │ pause │ fault │ … │ all healed │   converge    │ durability scan │
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};

use crate::automation::AutomationWorkload;
use crate::deliveries;
use crate::faults::{self, Fault, FaultRng, Impact, Kind};
use crate::history;
use crate::invariants::{self, Coverage};
use crate::oracle::{self, Evidence};
use crate::report::{Fired, Outcome};
use crate::scenarios::Scenario;
use crate::testbed::{Testbed, TestbedOptions, WAIT_TIMEOUT};
use crate::world::World;

/// How long traffic continues after the last fault. During this time, no conversation may keep waiting while an agent
/// is free.
const CALM: Duration = Duration::from_secs(6);
/// The time within which the cluster must acknowledge a message after a fault is healed.
const BACK_WITHIN: Duration = Duration::from_secs(30);
/// The maximum number of times to inject a fault that keeps having no effect. For example, an injected panic has no
/// effect if its target actor receives no message.
const ATTEMPTS_MAX: u32 = 8;

/// The options for one run of a chaos scenario.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// The random seed that determines the faults, their targets and their timing.
    pub seed: u64,
    /// How long to inject faults. The run continues beyond this until each fault has had an effect.
    pub faults_for: Duration,
    /// The directory for the run's node data, logs and history.
    pub folder: PathBuf,
    /// The value of the `FAILPOINTS` environment variable on every node, or `None` to leave it unset.
    pub failpoints: Option<String>,
    /// The names of the faults to inject. If empty, all of the scenario's faults are injected.
    pub only: Vec<String>,
}

/// Runs a scenario and returns its outcome, including any invariant violations.
///
/// # Errors
/// Returns an error if the cluster or its workload cannot be started, `options.only` selects none of the scenario's
/// faults, or an output file cannot be written.
pub async fn run(scenario: &Scenario, options: &RunOptions) -> Result<Outcome> {
    let began = Instant::now();
    let mut testbed = Testbed::start(arena_options(scenario, options))
        .await
        .context("failed to start the test cluster")?;
    if scenario.name == crate::scenarios::AUTOMATION {
        testbed.automation = Some(AutomationWorkload::start(&testbed.world).await?);
    }
    let mut play = RunState::new(scenario, options)?;
    let recorder = testbed.clients.recorder.clone();
    testbed.clients.wait_until_owned(testbed.options.customers / 2).await?;
    let mut violations = BTreeMap::new();
    let evidence = match play.through(&mut testbed).await {
        Ok(evidence) => Some(evidence),
        Err(error) => {
            violations.insert('I', format!("{error:#}"));
            let lost = oracle::find_lost_message(&mut testbed.world, &testbed.clients.client_log).await;
            violations.extend(lost.map(|violation| ('A', violation)));
            None
        }
    };
    history::write(&recorder.history(), &options.folder.join("history.jsonl"))?;
    let mut outcome = Outcome {
        scenario: scenario.name.to_owned(),
        seed: options.seed,
        fired: play.fired,
        ineffective: play.ineffective,
        violations,
        ..Outcome::default()
    };
    if let Some(evidence) = evidence {
        let verdict = invariants::judge(&evidence);
        outcome.messages = verdict.messages;
        outcome.conversations = verdict.conversations;
        outcome.operations = evidence.history.len();
        outcome.offers = verdict.offers.0;
        outcome.violations.extend(verdict.violated);
        for (letter, looked) in verdict.held {
            match looked {
                Coverage::At(0) => drop(outcome.violations.insert(letter, invariants::NOTHING_TO_CHECK.into())),
                Coverage::At(count) => drop(outcome.held.insert(letter, count)),
                Coverage::NotApplicable(why) => drop(outcome.not_looked_at.insert(letter, why)),
            }
        }
    }
    let watched = testbed.watch.watched();
    outcome.terms = watched.terms_led;
    outcome.samples = watched.samples;
    outcome.took_s = began.elapsed().as_secs();
    Ok(outcome)
}

fn arena_options(scenario: &Scenario, options: &RunOptions) -> TestbedOptions {
    // Every move copies all that the clients have written so far, so a debug build needs capacity to spare.
    let moves_tenants = scenario.faults.iter().any(|(name, _)| faults::is_sharding(name));
    let (customers, agents) = if moves_tenants { (12, 4) } else { (32, 10) };
    TestbedOptions {
        folder: options.folder.clone(),
        disks: scenario.disks.to_vec(),
        clocks: scenario.clocks.iter().copied().collect(),
        customers,
        agents,
        concurrent: 4,
        seed: options.seed,
        failpoints: options.failpoints.clone(),
        archive: scenario.archive(),
    }
}

/// Returns the name of the group that a fault belongs to, such as `net` or `kill`. Two faults from one group are never
/// active together, because healing one would also heal the other.
fn family(kind: &Kind) -> &'static str {
    match kind.name.split('-').next() {
        Some("partition" | "reset") => "net",
        Some(first) => first,
        None => kind.name,
    }
}

/// A fault that has been injected and not yet healed.
struct ActiveFault {
    kind: &'static Kind,
    fault: Box<dyn Fault>,
    struck: Instant,
    what: String,
}

struct RunState {
    dice: FaultRng,
    end: Instant,
    began: Instant,
    weights: Vec<(&'static Kind, u32)>,
    /// The faults that still have to be injected at least once.
    first: Vec<&'static Kind>,
    fired: Vec<Fired>,
    attempts: BTreeMap<&'static str, u32>,
    ineffective: BTreeSet<String>,
    log: File,
}

impl RunState {
    fn new(scenario: &Scenario, options: &RunOptions) -> Result<Self> {
        let mut dice = FaultRng::seed_from_u64(options.seed);
        let wanted = |name: &str| options.only.is_empty() || options.only.iter().any(|only| only == name);
        let weights: Vec<_> = scenario
            .faults
            .iter()
            .filter(|(name, _)| wanted(name))
            .map(|(name, weight)| {
                Ok((
                    faults::named(name).context("the scenario refers to an unknown fault")?,
                    *weight,
                ))
            })
            .collect::<Result<_>>()?;
        ensure!(
            !weights.is_empty(),
            "the scenario {} includes none of the selected faults",
            scenario.name
        );
        let mut first: Vec<_> = weights.iter().map(|(kind, _)| *kind).collect();
        first.shuffle(&mut dice);
        Ok(Self {
            dice,
            end: Instant::now() + options.faults_for,
            began: Instant::now(),
            weights,
            first,
            fired: Vec::new(),
            attempts: BTreeMap::new(),
            ineffective: BTreeSet::new(),
            log: File::create(options.folder.join("faults.log"))?,
        })
    }

    fn note(&mut self, what: &str) -> Result<()> {
        let line = format!("{:8.3} {what}", self.began.elapsed().as_secs_f64());
        tracing::info!("{line}");
        Ok(writeln!(self.log, "{line}")?)
    }

    async fn pause(&mut self, ms: std::ops::Range<u64>) {
        let ms = self.dice.random_range(ms);
        tokio::time::sleep(Duration::from_millis(ms)).await;
    }

    fn next_kind(&mut self) -> &'static Kind {
        self.first.pop().unwrap_or_else(|| {
            let kind = self.weights.choose_weighted(&mut self.dice, |(_, weight)| *weight);
            kind.expect("fault weights must be positive").0
        })
    }

    async fn through(&mut self, testbed: &mut Testbed) -> Result<Evidence> {
        self.safety(testbed).await?;
        self.healing(testbed).await
    }

    /// Runs the fault injection phase of a scenario. It repeatedly injects one or two faults, heals them and pauses.
    async fn safety(&mut self, testbed: &mut Testbed) -> Result<()> {
        self.end = Instant::now() + (self.end - self.began);
        self.began = Instant::now();
        while Instant::now() < self.end || !self.first.is_empty() {
            self.pause(500..2_500).await;
            let kind = self.next_kind();
            if kind.alone {
                // These faults call the admin API of nodes that an earlier fault may have just restarted.
                testbed.make_whole().await?;
            }
            testbed.clients.client_log.lock().await.watch_pause();
            let Some(first) = self.strike(testbed, kind).await? else {
                self.require_effect(kind);
                continue;
            };
            let mut on = vec![first];
            // Sometimes add a concurrent fault that does not reduce availability.
            if !kind.alone && self.dice.random_bool(0.4) {
                let beside = self.concurrent_fault(kind);
                self.pause(0..800).await;
                if let Some(kind) = beside {
                    on.extend(self.strike(testbed, kind).await?);
                }
            }
            let (from_ms, to_ms) = kind.lasts_ms;
            self.pause(from_ms..to_ms).await;
            self.heal(testbed, on).await?;
            self.require_effect(kind);
        }
        Ok(())
    }

    /// Schedules the fault `kind` to be injected again if it has had no effect yet. After [`ATTEMPTS_MAX`] attempts,
    /// marks it as ineffective, which fails the run.
    fn require_effect(&mut self, kind: &'static Kind) {
        if self.fired.iter().any(|fired| fired.fault == kind.name && fired.met > 0) {
            return;
        }
        let attempts = self.attempts.entry(kind.name).or_default();
        *attempts += 1;
        if *attempts < ATTEMPTS_MAX {
            self.first.push(kind);
        } else {
            self.ineffective.insert(kind.name.to_owned());
        }
    }

    fn concurrent_fault(&mut self, kind: &Kind) -> Option<&'static Kind> {
        let others: Vec<_> = self
            .weights
            .iter()
            .map(|(other, _)| *other)
            .filter(|other| other.takes == Impact::Nothing && !other.alone && other.name != kind.name)
            .filter(|other| family(other) != family(kind))
            .collect();
        others.choose(&mut self.dice).copied()
    }

    async fn strike(&mut self, testbed: &mut Testbed, kind: &'static Kind) -> Result<Option<ActiveFault>> {
        let mut fault = (kind.make)();
        let struck = Instant::now();
        let what = fault
            .strike(testbed, &mut self.dice)
            .await
            .with_context(|| format!("failed to inject the fault {}", kind.name))?;
        let Some(what) = what else {
            self.note(&format!("{}: no suitable target", kind.name))?;
            return Ok(None);
        };
        self.note(&format!("{}: {what}", kind.name))?;
        Ok(Some(ActiveFault {
            kind,
            fault,
            struck,
            what,
        }))
    }

    /// Heals the active faults in reverse order, and waits until the cluster acknowledges a message.
    async fn heal(&mut self, testbed: &mut Testbed, on: Vec<ActiveFault>) -> Result<()> {
        let mut healed = Vec::new();
        for mut on in on.into_iter().rev() {
            let met = on.fault.heal(testbed, &mut self.dice).await;
            let met = met.with_context(|| format!("failed to heal the fault {} ({})", on.kind.name, on.what))?;
            healed.push((on, met, Instant::now()));
        }
        let names: Vec<&str> = healed.iter().map(|(on, _, _)| on.kind.name).collect();
        let (whole, before) = (Instant::now(), testbed.clients.acknowledged().await);
        let served = async |testbed: &mut Testbed| testbed.clients.acknowledged().await > before;
        testbed
            .until(
                &format!("service recovers from {}", names.join(" and ")),
                BACK_WITHIN,
                served,
            )
            .await?;
        let back = whole.elapsed();
        let stood_still = testbed.clients.client_log.lock().await.longest_pause;
        for (on, met, at) in healed {
            self.note(&format!("{}: healed, effect: {} {}", on.kind.name, met.count, met.what))?;
            self.fired.push(Fired {
                fault: on.kind.name.to_owned(),
                what: on.what,
                met: met.count,
                lasted_ms: (at - on.struck).as_millis() as u64,
                back_ms: back.as_millis() as u64,
                stood_still_ms: stood_still.as_millis() as u64,
            });
        }
        self.note(&format!(
            "service recovered after {back:?}; the longest stall was {stood_still:?}"
        ))
    }

    /// Removes all faults and collects the data for the invariant checks. Fails unless the cluster serves clients, its
    /// replicas converge, and no data is lost when all nodes are killed and restarted.
    async fn healing(&mut self, testbed: &mut Testbed) -> Result<Evidence> {
        self.note("healing all faults")?;
        testbed.make_whole().await?;
        let before = testbed.clients.acknowledged().await;
        testbed.watch.set_calm(true);
        tokio::time::sleep(CALM).await;
        testbed.watch.set_calm(false);
        let served = async |testbed: &mut Testbed| testbed.clients.acknowledged().await > before;
        testbed
            .until("service recovers from all faults", BACK_WITHIN, served)
            .await?;
        self.note("stopping client traffic")?;
        testbed.clients.sign_agents_in();
        ensure!(
            testbed.clients.fall_silent(WAIT_TIMEOUT).await,
            "some commands got no response within {WAIT_TIMEOUT:?}"
        );
        testbed.clients.wait_until_offers_ended().await?;
        testbed.platform.fall_silent();
        testbed.provider.fall_silent();
        if let Some(archive) = &mut testbed.archive {
            archive.stop().await?;
        }
        if let Some(automation) = &mut testbed.automation {
            automation.settle().await?;
        }
        self.note("adding an agent to handle the backlog")?;
        testbed.provider.serve_backlog(&mut testbed.world).await?;
        testbed.world.wait_quiet(WAIT_TIMEOUT).await?;
        testbed.clients.wait_until_offers_ended().await?;
        testbed.world.wait_equal(WAIT_TIMEOUT).await?;
        let client_log = testbed.clients.client_log.clone();
        let (outage, deliveries) = {
            let client_log = client_log.lock().await;
            (client_log.longest_outage, client_log.deliveries.clone())
        };
        deliveries::wait_until(&deliveries, |all| all.lost_replies().is_empty()).await;
        let mut evidence = Evidence::gather(&mut testbed.world, &client_log, outage).await?;
        evidence.deliveries = Some(deliveries.lock().clone());
        let feed = evidence.feeds.values().next().context("no node is running")?;
        evidence.received = Some(testbed.platform.received(&mut testbed.world, feed).await);
        evidence.channels = Some(testbed.provider.verify(&mut testbed.world).await?);
        if let Some(archive) = &mut testbed.archive {
            self.note("reading and searching the archive")?;
            archive.seal(&mut testbed.world).await?;
            archive.check(&mut testbed.world).await?;
        }
        let is_lost = self.weights.iter().any(|(kind, _)| kind.name == faults::BACKUP);
        if is_lost {
            testbed.back_up().await?;
        }
        self.note("killing all nodes for the durability scan")?;
        testbed.world.cluster.kill_all()?;
        if is_lost {
            self.note("deleting all data and restoring from the backup")?;
            testbed.restore_all().await?;
        }
        for node in testbed.members() {
            testbed.start_node(node)?;
        }
        testbed.make_whole().await?;
        scan(&mut testbed.world, &evidence).await?;
        evidence.files = Some(testbed.platform.read_files(&mut testbed.world).await?);
        if let Some(archive) = &mut testbed.archive {
            evidence.archive = Some(archive.check(&mut testbed.world).await?);
        }
        if let Some(automation) = &mut testbed.automation {
            evidence.automation = Some(automation.settle().await?);
        }
        evidence.watched = Some(testbed.watch.watched());
        evidence.distrust = testbed.distrust.clone();
        evidence.distrust.reversions = log_reversions(testbed)?;
        evidence.folder = Some(testbed.options.folder.clone());
        Ok(evidence)
    }
}

/// Returns openraft's warnings about followers that have lost acknowledged entries, from the logs of all members.
fn log_reversions(testbed: &Testbed) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for node in testbed.members() {
        let log = std::fs::read(testbed.world.cluster.log_file(node))?;
        let log = String::from_utf8_lossy(&log);
        let lines = log.lines().filter(|line| line.contains("follower log is reverted"));
        found.extend(lines.map(|line| format!("node {node} logged: {line}")));
    }
    Ok(found)
}

/// Checks that killing and restarting all nodes lost no data. Every node must still have each transcript entry recorded
/// in `evidence`.
async fn scan(world: &mut World, evidence: &Evidence) -> Result<()> {
    let conversations: Vec<_> = evidence.first().keys().copied().collect();
    for node in world.cluster.running() {
        let now = oracle::transcripts(world, node, &conversations).await?;
        for (id, before) in evidence.first() {
            ensure!(
                now.get(id).is_some_and(|now| now.starts_with(before)),
                "A: {id} lost entries on node {node} when all nodes were killed: before {before:?}, after {:?}",
                now.get(id)
            );
        }
    }
    Ok(())
}
