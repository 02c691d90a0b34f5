//! Collects the evidence for a diagnosis from the nodes' Prometheus metrics and from this machine.

use std::pin::pin;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::join_all;
use local_cluster::Scrape;
use reqwest::Method;
use serde::Serialize;

use super::requests::send;
use crate::machine::CpuTimes;
use crate::run::fixture::RunFixture;

/// The interval at which nodes update the gauges of the index and the archive.
const SCRAPE_INTERVAL: Duration = Duration::from_secs(10);
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);
/// The index lag at which searches stop waiting and fail, in seconds.
const INDEX_LAG_MAX_S: f64 = 5.0;
/// The most conversations that one round seals. A smaller backlog is normal, because sealing waits for a full segment.
const UNSEALED_MAX: f64 = 100_000.0;

/// The use of resources during a trial, including its warm-up. CPU use is in cores.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Usage {
    /// The nodes whose metrics could be read at both ends of the trial, and that did not restart.
    pub nodes: Vec<NodeUsage>,
    /// The number of other nodes.
    pub nodes_missing: usize,
    pub node_cores: Option<u16>,
    pub generator_cpu: f64,
    /// The CPU use of all processes on the generator's machine.
    pub machine_cpu: f64,
    pub machine_cores: f64,
    /// Whether the nodes run on the generator's machine.
    pub is_colocated: bool,
}

/// What one node reported during a trial. Raft values are those of the test tenant's shard.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct NodeUsage {
    /// The host and port of the node's admin API.
    pub name: String,
    pub is_leader: bool,
    pub leader_changes: f64,
    pub cpu: f64,
    pub memory_mib: f64,
    /// The fraction of the time that was spent applying log entries.
    pub apply_busy: f64,
    pub commit_p99_ms: f64,
    pub fsync_p99_ms: f64,
    pub peer_rtt_p50_ms: f64,
    pub index_query_p99_ms: f64,
    pub rate_limited: f64,
    pub index_lag_s: Backlog,
    pub unsealed_conversations: Backlog,
    pub seal_errors: f64,
}

/// The course of a gauge. Growth counts from the lowest value, because the first may date from the previous trial.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Backlog {
    pub lowest: f64,
    pub last: f64,
}

impl NodeUsage {
    /// Summarizes scrapes that span `seconds`. Returns `None` if there are none, or a restart has reset the counters.
    pub(super) fn new(name: &str, scrapes: &[&Scrape], seconds: f64, tenant: &str, shard: u64) -> Option<Self> {
        let (first, last) = (*scrapes.first()?, *scrapes.last()?);
        let (tenant, shard) = (format!("tenant=\"{tenant}\""), format!("shard=\"{shard}\""));
        let increase = |metric: &str, label: &str| last.sum(metric, label) - first.sum(metric, label);
        let ms = |metric: &str, label: &str, q: f64| last.spread(first, metric, &[label]).quantile(q) * 1e3;
        let backlog = |metric: &str, label: &str| {
            // The sum of no series is -0.0.
            let values = scrapes.iter().map(|scrape| scrape.sum(metric, label).abs());
            Backlog {
                lowest: values.fold(f64::INFINITY, f64::min),
                last: last.sum(metric, label).abs(),
            }
        };
        let cpu = increase("process_cpu_seconds_total", "") / seconds;
        (cpu >= 0.0).then(|| Self {
            name: name.to_owned(),
            is_leader: last.sum("kaiwa_raft_is_leader", &shard) > 0.0,
            leader_changes: increase("kaiwa_raft_leader_changes_total", &shard),
            cpu,
            memory_mib: last.sum("process_resident_memory_bytes", "") / 1_048_576.0,
            apply_busy: increase("kaiwa_raft_apply_duration_seconds_sum", &shard) / seconds,
            commit_p99_ms: ms("kaiwa_raft_commit_duration_seconds", &shard, 0.99),
            fsync_p99_ms: ms("kaiwa_storage_fsync_duration_seconds", "kind=\"log\"", 0.99),
            peer_rtt_p50_ms: ms("kaiwa_raft_peer_rtt_seconds", "", 0.5),
            index_query_p99_ms: ms("kaiwa_index_query_duration_seconds", "", 0.99),
            rate_limited: increase("kaiwa_rate_limited_total", ""),
            index_lag_s: backlog("kaiwa_index_lag_seconds", &tenant),
            unsealed_conversations: backlog("kaiwa_archive_unsealed_conversations", ""),
            seal_errors: increase("kaiwa_archive_errors_total", "step=\"seal\""),
        })
    }

    /// Describes the index's lag if it is high and has grown by at least a second.
    pub(super) fn index_backlog(&self) -> Option<String> {
        let (name, Backlog { lowest, last }) = (&self.name, self.index_lag_s);
        (last >= INDEX_LAG_MAX_S && last - lowest >= 1.0)
            .then(|| format!("kaiwa_index_lag_seconds grew from {lowest:.1} to {last:.1} on {name}"))
    }

    /// Describes the archive's backlog if sealing is at its limit, or fails while the backlog grows.
    pub(super) fn archive_backlog(&self) -> Option<String> {
        let (name, Backlog { lowest, last }) = (&self.name, self.unsealed_conversations);
        // The gauge stops at the limit, so growth beyond it is invisible.
        (last >= UNSEALED_MAX || (self.seal_errors > 0.0 && last > lowest))
            .then(|| format!("kaiwa_archive_unsealed_conversations went from {lowest:.0} to {last:.0} on {name}"))
    }
}

/// The counters of this machine and of each node that responded.
pub(super) struct Sample {
    at: Instant,
    cpu: CpuTimes,
    scrapes: Vec<Option<Scrape>>,
}

/// Samples a cluster on behalf of the test tenant.
pub(super) struct Monitor<'a> {
    cluster: &'a RunFixture,
    tenant: &'a str,
    shard: u64,
    node_cores: Option<u16>,
}

impl<'a> Monitor<'a> {
    pub(super) fn new(cluster: &'a RunFixture, tenant: &'a str, shard: u64, node_cores: Option<u16>) -> Self {
        Self {
            cluster,
            tenant,
            shard,
            node_cores,
        }
    }

    /// Reads all counters. Fails only if `/proc` cannot be read.
    pub(super) async fn sample(&self) -> Result<Sample> {
        let (at, cpu) = (Instant::now(), CpuTimes::now(&[std::process::id()])?);
        let scrapes = join_all((0..self.cluster.admins.len()).map(|node| self.scrape(node))).await;
        Ok(Sample { at, cpu, scrapes })
    }

    async fn scrape(&self, node: usize) -> Option<Scrape> {
        let request = self.cluster.admin(node, Method::GET, "/metrics");
        let body = send(request.timeout(SCRAPE_TIMEOUT)).await.ok()?;
        Some(Scrape::parse(&String::from_utf8_lossy(&body)))
    }

    /// Takes samples until `end` completes, and returns the usage since `first`.
    pub(super) async fn observe(&self, first: Sample, end: impl Future) -> Result<Usage> {
        let mut end = pin!(end);
        let mut between = Vec::new();
        while tokio::time::timeout(SCRAPE_INTERVAL, end.as_mut()).await.is_err() {
            between.push(self.sample().await?);
        }
        let last = self.sample().await?;
        let (seconds, cpu) = ((last.at - first.at).as_secs_f64(), last.cpu.since(&first.cpu));
        let admins = &self.cluster.admins;
        let nodes = admins.iter().enumerate().filter_map(|(node, url)| {
            let mut scrapes = vec![first.scrapes[node].as_ref()?];
            scrapes.extend(between.iter().filter_map(|sample| sample.scrapes[node].as_ref()));
            scrapes.push(last.scrapes[node].as_ref()?);
            NodeUsage::new(url.rsplit("://").next()?, &scrapes, seconds, self.tenant, self.shard)
        });
        let nodes: Vec<NodeUsage> = nodes.collect();
        let is_loopback = |url: &String| {
            ["//127.", "//localhost:", "//[::1]"]
                .iter()
                .any(|host| url.contains(*host))
        };
        Ok(Usage {
            nodes_missing: admins.len() - nodes.len(),
            nodes,
            node_cores: self.node_cores,
            generator_cpu: cpu.processes[0] / seconds,
            machine_cpu: cpu.machine / seconds,
            machine_cores: std::thread::available_parallelism().map_or(1, usize::from) as f64,
            is_colocated: self.cluster.urls.iter().all(is_loopback),
        })
    }
}
