//! What the nodes and the generators used during a window, from `/proc` and from the nodes' metrics.

use std::collections::BTreeMap;

use anyhow::Result;
use futures::future::join_all;
use local_cluster::{LocalCluster, Scrape};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::machine::CpuTimes;
use crate::run::sampler::memory_mib;

/// The work by which a counter is divided.
#[derive(Clone, Copy, Debug)]
pub(super) enum Per {
    Message,
    Chat,
}

/// The counters that the report shows if a build has them, summed over the nodes: the row's title, the metric, a label
/// that its series must have, and the unit of work.
pub(super) const COUNTERS: &[(&str, &str, &str, Per)] = &[
    (
        "Read barriers per message",
        "kaiwa_read_barriers_total",
        "",
        Per::Message,
    ),
    (
        "Indexed documents per chat",
        "kaiwa_index_documents_written_total",
        "",
        Per::Chat,
    ),
    (
        "Indexed entries per message",
        "kaiwa_index_entries_written_total",
        "",
        Per::Message,
    ),
    (
        "sled keys per message",
        "kaiwa_storage_keys_written_total",
        "store=\"sled\"",
        Per::Message,
    ),
    (
        "Resyncs per message",
        "kaiwa_subscription_resyncs_total",
        "",
        Per::Message,
    ),
    ("Watch loads per message", "kaiwa_watch_loads_total", "", Per::Message),
    (
        "Raft proposals per message",
        "kaiwa_raft_proposals_total",
        "",
        Per::Message,
    ),
    (
        "Peer bytes per message",
        "kaiwa_link_bytes_total",
        "direction=\"out\"",
        Per::Message,
    ),
    ("Automation runs per chat", "kaiwa_automation_runs_total", "", Per::Chat),
];

/// The gauges that must not grow, in seconds.
const LAGS: [&str; 2] = ["kaiwa_index_lag_seconds", "kaiwa_webhook_lag_seconds"];

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct NodeUsage {
    pub id: u64,
    pub cores: f64,
    /// The cores used by the threads with each name.
    pub threads: BTreeMap<String, f64>,
    /// The resident memory at the end.
    pub memory_mib: f64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Usage {
    /// The nodes that ran throughout the window.
    pub nodes: Vec<NodeUsage>,
    /// The cores used by the coordinator and all generators.
    pub generator_cores: f64,
    pub generator_memory_mib: f64,
    /// The cores used by all processes on the machine.
    pub machine_cores: f64,
    /// The increase per second of each of the [`COUNTERS`], by title.
    pub counters: BTreeMap<String, f64>,
    /// The highest value on any node of each lag gauge, at the start and at the end. `None` if a node's metrics could
    /// not be read.
    pub lags_s: Option<BTreeMap<String, (f64, f64)>>,
    pub webhooks_per_s: f64,
}

/// The cumulative counters at one moment.
pub(super) struct Sample {
    at: Instant,
    /// The ID and process ID of each running node.
    nodes: Vec<(u64, u32)>,
    generators: Vec<u32>,
    /// The times of the nodes, followed by those of the generators.
    cpu: CpuTimes,
    webhooks: u64,
    scrapes: Option<Vec<Scrape>>,
}

impl Sample {
    /// Reads the counters. `generators` are process IDs, and `webhooks` is the number of deliveries so far.
    ///
    /// # Errors
    ///
    /// Fails if a process has exited.
    pub(super) async fn take(cluster: &LocalCluster, generators: &[u32], webhooks: u64) -> Result<Self> {
        let nodes: Vec<(u64, u32)> = cluster
            .ids()
            .into_iter()
            .filter_map(|id| Some((id, cluster.pid(id)?)))
            .collect();
        let pids: Vec<u32> = nodes.iter().map(|(_, pid)| pid).chain(generators).copied().collect();
        let (at, cpu) = (Instant::now(), CpuTimes::now(&pids)?);
        let scrapes = join_all(nodes.iter().map(|(id, _)| cluster.metrics(*id))).await;
        Ok(Self {
            at,
            nodes,
            generators: generators.to_vec(),
            cpu,
            webhooks,
            scrapes: scrapes.into_iter().map(Result::ok).collect(),
        })
    }

    /// Returns the usage since an earlier sample of the same processes.
    pub(super) fn since(&self, first: &Self) -> Usage {
        let (seconds, cpu) = ((self.at - first.at).as_secs_f64(), self.cpu.since(&first.cpu));
        let node = |(index, (id, pid)): (usize, &(u64, u32))| NodeUsage {
            id: *id,
            cores: cpu.processes[index] / seconds,
            threads: cpu.threads[index]
                .iter()
                .map(|(name, time)| (name.clone(), time / seconds))
                .collect(),
            memory_mib: memory_mib(*pid),
        };
        let mut usage = Usage {
            nodes: self.nodes.iter().enumerate().map(node).collect(),
            generator_cores: cpu.processes[self.nodes.len()..].iter().sum::<f64>() / seconds,
            generator_memory_mib: self.generators.iter().copied().map(memory_mib).sum(),
            machine_cores: cpu.machine / seconds,
            webhooks_per_s: (self.webhooks - first.webhooks) as f64 / seconds,
            ..Usage::default()
        };
        let (Some(before), Some(after)) = (&first.scrapes, &self.scrapes) else {
            return usage;
        };
        for (title, metric, label, _) in COUNTERS {
            let total = |scrapes: &[Scrape]| scrapes.iter().map(|scrape| scrape.sum(metric, label)).sum::<f64>();
            if after.iter().any(|scrape| scrape.has(metric)) {
                usage
                    .counters
                    .insert((*title).to_owned(), (total(after) - total(before)) / seconds);
            }
        }
        let highest = |scrapes: &[Scrape], metric| {
            scrapes
                .iter()
                .map(|scrape| scrape.sum(metric, "").abs())
                .fold(0.0, f64::max)
        };
        usage.lags_s = Some(
            LAGS.map(|lag| (lag.to_owned(), (highest(before, lag), highest(after, lag))))
                .into(),
        );
        usage
    }
}
