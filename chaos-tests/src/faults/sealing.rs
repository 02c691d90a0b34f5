//! Crashes at each step of sealing, rewriting and deleting a segment and of compacting the row store or merging its
//! files, and erasure during a rewrite.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::time::Duration;

use anyhow::{Context, Result};
use async_trait::async_trait;
use rand::Rng;
use reqwest::Method;
use serde_json::json;

use super::power::PowerLoss;
use super::{Fault, FaultEffect, FaultRng, Impact, Kind};
use crate::testbed::Testbed;

/// Defines a kill and a power cut for each failpoint `archive::STEP`, followed by the other faults.
macro_rules! kinds {
    ($($step:literal: $when:literal,)* ; $($other:expr),*) => {
        &[$(
            Kind {
                name: concat!("kill-at-", $step),
                about: concat!("kill -9 of a node ", $when),
                holds: "AHR",
                takes: Impact::Node,
                lasts_ms: (300, 2000),
                alone: true,
                make: || Box::new(CrashAtStep::new(Step::Archive(concat!("archive::", $step)), false)),
            },
            Kind {
                name: concat!("power-at-", $step),
                about: concat!("one node or all nodes lose power ", $when),
                holds: "AHR",
                takes: Impact::Service,
                lasts_ms: (300, 2000),
                alone: true,
                make: || Box::new(CrashAtStep::new(Step::Archive(concat!("archive::", $step)), true)),
            },
        )* $($other),*]
    };
}

pub(super) const KINDS: &[Kind] = kinds! {
    "built": "after a segment is built",
    "stored": "after a segment is stored",
    "proposed": "after a segment has entered the catalog",
    "evicting": "before sealed rows are removed",
    "rewriting": "while a segment is rewritten",
    "deleting": "before a replaced object is deleted",
    ;
    Kind {
        name: "kill-in-compaction",
        about: "kill -9 of a node at a random step of compacting its row store",
        holds: "AHR",
        takes: Impact::Node,
        lasts_ms: (300, 2000),
        alone: true,
        make: || Box::new(CrashAtStep::new(Step::Compaction, false)),
    },
    Kind {
        name: "power-in-compaction",
        about: "one node or all nodes lose power at a random step of compacting the row store",
        holds: "AHR",
        takes: Impact::Service,
        lasts_ms: (300, 2000),
        alone: true,
        make: || Box::new(CrashAtStep::new(Step::Compaction, true)),
    },
    Kind {
        name: "kill-in-merge",
        about: "kill -9 of a node while its row store merges sorted files",
        holds: "AHR",
        takes: Impact::Node,
        lasts_ms: (300, 2000),
        alone: true,
        make: || Box::new(CrashAtStep::new(Step::Merge, false)),
    },
    Kind {
        name: "power-in-merge",
        about: "one node or all nodes lose power while the row store merges sorted files",
        holds: "AHR",
        takes: Impact::Service,
        lasts_ms: (300, 2000),
        alone: true,
        make: || Box::new(CrashAtStep::new(Step::Merge, true)),
    },
    Kind {
        name: "erase-during-rewrite",
        about: "conversations are erased and redacted while their segments are rewritten slowly",
        holds: "R",
        takes: Impact::Nothing,
        lasts_ms: (500, 3000),
        alone: true,
        make: || Box::new(EraseDuringRewrite::default()),
    }
};

/// How long to wait until a node reaches a step. A deletion comes two erasure passes after an erasure.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// Configures a failpoint on every running node.
pub(super) async fn set_failpoint(testbed: &mut Testbed, name: &str, actions: &str) -> Result<()> {
    let (path, body) = (format!("/v1/admin/failpoints/{name}"), json!({ "actions": actions }));
    for node in testbed.awake() {
        testbed
            .world
            .cluster
            .admin(node, Method::PUT, &path, Some(&body))
            .await?;
    }
    Ok(())
}

/// Returns whether what was appended to a log since it was opened contains `text`.
pub(super) fn has_logged((mut log, start): (&File, u64), text: &str) -> bool {
    let mut appended = Vec::new();
    let read = log
        .seek(SeekFrom::Start(start))
        .and_then(|_| log.read_to_end(&mut appended));
    read.is_ok() && String::from_utf8_lossy(&appended).contains(text)
}

/// The failpoints that pause a compaction of the row store.
const COMPACTION_STEPS: [&str; 4] = ["rows::copying", "rows::copied", "rows::switching", "rows::switched"];
/// The failpoint that starts a compaction although none is due.
const COMPACT_ALWAYS: &str = "rows::compact_always";
/// The failpoint that pauses a merge of the row store's sorted files.
const MERGING: &str = "rows::merging";
/// The failpoint that makes every write a sorted file. A run writes too little to get any otherwise.
const FLUSH_ALWAYS: &str = "rows::flush_always";

#[derive(Clone, Copy)]
enum Step {
    /// The step of the archiver with this failpoint.
    Archive(&'static str),
    /// One of [`COMPACTION_STEPS`].
    Compaction,
    /// The step [`MERGING`].
    Merge,
}

impl Step {
    /// Returns the failpoint without which a node would not reach the step.
    const fn trigger(self) -> Option<&'static str> {
        match self {
            Self::Archive(_) => None,
            Self::Compaction => Some(COMPACT_ALWAYS),
            Self::Merge => Some(FLUSH_ALWAYS),
        }
    }
}

struct CrashAtStep {
    step: Step,
    cuts_power: bool,
    power_loss: Option<PowerLoss>,
    node: Option<u64>,
}

impl CrashAtStep {
    const fn new(step: Step, cuts_power: bool) -> Self {
        Self {
            step,
            cuts_power,
            power_loss: None,
            node: None,
        }
    }
}

#[async_trait(?Send)]
impl Fault for CrashAtStep {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let hits_all = dice.random_bool(0.5);
        let (failpoint, action, message) = match self.step {
            // Like a pause, a panic keeps the worker from passing the step. Unlike a pause, it shows in the log.
            Step::Archive(failpoint) => (failpoint, "panic", format!("failpoint {failpoint} panic")),
            Step::Compaction => {
                let failpoint = COMPACTION_STEPS[dice.random_range(0..COMPACTION_STEPS.len())];
                (failpoint, "return", format!("paused at failpoint {failpoint}"))
            }
            Step::Merge => (MERGING, "return", format!("paused at failpoint {MERGING}")),
        };
        let mut logs = Vec::new();
        for node in testbed.awake() {
            let log = File::open(testbed.world.cluster.log_file(node))?;
            logs.push((node, log.metadata()?.len(), log));
        }
        set_failpoint(testbed, failpoint, action).await?;
        if let Some(trigger) = self.step.trigger() {
            set_failpoint(testbed, trigger, "return").await?;
        }
        let stopped = || logs.iter().find(|(_, start, log)| has_logged((log, *start), &message));
        let is_stopped = async |_: &mut Testbed| stopped().is_some();
        // After a timeout the fault has no target, and the run tries it again.
        let _ = testbed.until(&message, STEP_TIMEOUT, is_stopped).await;
        self.node = stopped().map(|(node, _, _)| *node);
        let how = match self.node {
            None => None,
            Some(node) if self.cuts_power => {
                let power_loss = if hits_all {
                    PowerLoss::all()
                } else {
                    PowerLoss::one(Some(node))
                };
                self.power_loss.insert(power_loss).strike(testbed, dice).await?
            }
            Some(node) => {
                testbed.kill(node)?;
                Some("killed".to_owned())
            }
        };
        if let Some(trigger) = self.step.trigger() {
            set_failpoint(testbed, trigger, "off").await?;
        }
        set_failpoint(testbed, failpoint, "off").await?;
        Ok(self
            .node
            .zip(how)
            .map(|(node, how)| format!("node {node} reached {failpoint}; {how}")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<FaultEffect> {
        if let Some(power_loss) = &mut self.power_loss {
            return power_loss.heal(testbed, dice).await;
        }
        testbed.start_node(self.node.context("no node was killed")?)?;
        Ok(FaultEffect::new(1, "processes killed"))
    }
}

/// The steps of a rewrite after it has read the old segment, and after it has built the new one.
const REWRITE_STEPS: [&str; 2] = ["archive::rewriting", "archive::built"];

#[derive(Default)]
struct EraseDuringRewrite {
    erasures_before: u64,
}

async fn rewrites(testbed: &mut Testbed) -> f64 {
    let mut sum = 0.0;
    for node in testbed.awake() {
        if let Ok(scrape) = testbed.world.cluster.metrics(node).await {
            sum += scrape.sum("kaiwa_archive_segment_changes_total", "change=\"rewritten\"");
        }
    }
    sum
}

/// Starts or ends the fault, and returns the number of erasures so far.
async fn set_erasing(testbed: &mut Testbed, is_active: bool) -> Result<u64> {
    // The delay is longer than the interval between erasures. It blocks a thread, so it must not be much longer.
    let actions = if is_active { "sleep(600)" } else { "off" };
    for step in REWRITE_STEPS {
        set_failpoint(testbed, step, actions).await?;
    }
    let workload = testbed
        .archive
        .as_ref()
        .context("the scenario has no workload for the archive")?;
    workload.set_only_erasing(is_active);
    Ok(workload.erasures())
}

#[async_trait(?Send)]
impl Fault for EraseDuringRewrite {
    async fn strike(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<Option<String>> {
        self.erasures_before = set_erasing(testbed, true).await?;
        // The first rewrite may have begun before the delays.
        let wanted = rewrites(testbed).await + 2.0;
        let is_done = async |testbed: &mut Testbed| rewrites(testbed).await >= wanted;
        if testbed
            .until("segments are rewritten", STEP_TIMEOUT, is_done)
            .await
            .is_err()
        {
            set_erasing(testbed, false).await?;
            return Ok(None);
        }
        Ok(Some(
            "rewrites are delayed, and every edit erases or redacts".to_owned(),
        ))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let erasures = set_erasing(testbed, false).await? - self.erasures_before;
        Ok(FaultEffect::new(erasures, "erasures and redactions"))
    }
}
