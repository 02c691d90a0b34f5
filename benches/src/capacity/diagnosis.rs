//! Names the bottleneck of a load that failed.
//!
//! The rules check utilization, saturation and errors per resource (Gregg, "Thinking Methodically about Performance",
//! 2012). Their thresholds are heuristics, so a cause is named only if every failed trial at that load shows it.

use std::collections::BTreeMap;

use serde::Serialize;

use super::metrics::{NodeUsage, Usage};
use super::trial::Trial;
use crate::slo::Limit;

/// The utilization at which a resource counts as saturated.
const SATURATED: f64 = 0.85;
/// The share of an exceeded latency that a stage must take to explain it.
const DOMINANT: f64 = 0.5;
/// The share of a latency or of the CPU at which the test setup distorts the result.
const DISTORTING: f64 = 0.2;
/// The generator lag that timer granularity and ordinary scheduling explain, in milliseconds.
const LAG_FLOOR_MS: f64 = 5.0;
const LIMIT_CODES: [&str; 4] = ["rate_limited", "quota_exceeded", "too_many_connections", "429"];

/// A bottleneck. Earlier variants take precedence, because they can produce the symptoms of later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Cause {
    RateLimit,
    Generator,
    OtherProcesses,
    Cpu,
    LeaderChanges,
    Apply,
    IndexLag,
    ArchiveLag,
    Disk,
    Network,
    IndexQueries,
    Undetermined,
}

impl Cause {
    /// Returns the cause's title, and what to do about it.
    pub(super) fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::RateLimit => (
                "Rate limit or quota",
                "Raise limits.rate_per_principal or the tenant quotas, or spread the load with more --chats.",
            ),
            Self::Generator => (
                "Load generator",
                "The cluster may sustain more. Run a release build of kaiwa-bench on a larger machine of its own.",
            ),
            Self::OtherProcesses => (
                "Other processes",
                "Repeat the test on an idle machine, with --admin for every node.",
            ),
            Self::Cpu => ("Node CPU", "Give the nodes more or faster cores."),
            Self::LeaderChanges => (
                "Leader changes",
                "Check kaiwa_raft_leadership_transfers_total and the nodes' logs for the reason.",
            ),
            Self::Apply => (
                "Shard state machine",
                "A shard applies commands one at a time. Use faster cores, or split the tenant.",
            ),
            Self::IndexLag => (
                "Search indexing",
                "Give the index more CPU and disk bandwidth, or move it to OpenSearch.",
            ),
            Self::ArchiveLag => ("Archiving", "Check the archive's store and kaiwa_archive_errors_total."),
            Self::Disk => ("Log disk", "Use a disk with a lower fsync latency."),
            Self::Network => ("Network between nodes", "Place the nodes closer together."),
            Self::IndexQueries => (
                "Index queries",
                "Spread searches and reports over more nodes, or move the index to OpenSearch.",
            ),
            Self::Undetermined => (
                "Undetermined",
                "Longer trials (--for) and a higher --max-rate, if you set one, can give more evidence.",
            ),
        }
    }
}

/// The bottleneck and the observations behind it.
#[derive(Debug, Serialize)]
pub(super) struct Diagnosis {
    pub cause: Cause,
    pub evidence: Vec<String>,
    /// Signs of other causes, which have a lower precedence or did not repeat.
    pub also_observed: Vec<String>,
}

/// Diagnoses the failed trials of one load.
pub(super) fn diagnose(failed: &[&Trial], objective: &[Limit]) -> Diagnosis {
    let all: Vec<Findings> = failed.iter().map(|trial| findings(trial, objective)).collect();
    let causes = all.iter().flat_map(|findings| findings.keys().copied());
    let repeated = causes.filter(|cause| all.iter().all(|findings| findings.contains_key(cause)));
    let cause = repeated.min().unwrap_or(Cause::Undetermined);
    let mut evidence: Vec<String> = all
        .iter()
        .filter_map(|findings| findings.get(&cause).cloned())
        .collect();
    if failed.is_empty() {
        evidence.push("no load failed twice, so the limit was not established".to_owned());
    } else if cause == Cause::Undetermined {
        evidence.push("no observed resource explains every failed trial".to_owned());
    }
    let others: Findings = all.into_iter().flatten().filter(|(other, _)| *other != cause).collect();
    Diagnosis {
        cause,
        evidence,
        also_observed: others.into_values().collect(),
    }
}

/// The evidence for each cause that a trial shows.
type Findings = BTreeMap<Cause, String>;

fn findings(trial: &Trial, objective: &[Limit]) -> Findings {
    let mut found = Findings::new();
    let usage = &trial.usage;
    found.extend(rate_limit(trial).map(|text| (Cause::RateLimit, text)));
    let is_machine_full = usage.machine_cpu >= SATURATED * usage.machine_cores;
    if is_machine_full {
        found.extend(machine_cpu(usage));
    }

    let exceeded = trial.exceeded(objective);
    let lowest_ms = |reads: bool| {
        let of_kind = exceeded
            .iter()
            .filter(|(limit, _)| matches!(limit.measure, "search" | "reports") == reads);
        of_kind.map(|(_, ms)| *ms).fold(f64::INFINITY, f64::min)
    };
    let (read_ms, write_ms) = (lowest_ms(true), lowest_ms(false));
    let lag_ms = trial.generator_lag_ms;
    // A full machine delays every process, so there the CPU shares decide.
    if !is_machine_full && lag_ms > LAG_FLOOR_MS.max(DISTORTING * read_ms.min(write_ms)) {
        found.insert(
            Cause::Generator,
            format!("the generator ran {lag_ms:.0} ms behind its schedule at p99"),
        );
    }

    for node in &usage.nodes {
        let name = &node.name;
        if let Some(cores) = usage.node_cores
            && node.cpu >= SATURATED * f64::from(cores)
        {
            found.insert(Cause::Cpu, format!("{name} used {:.2} of {cores} cores", node.cpu));
        }
        if node.leader_changes > 0.0 {
            found.insert(
                Cause::LeaderChanges,
                format!(
                    "kaiwa_raft_leader_changes_total rose by {} on {name}",
                    node.leader_changes
                ),
            );
        }
        if node.apply_busy >= SATURATED {
            let percent = node.apply_busy * 100.0;
            found.insert(
                Cause::Apply,
                format!("{name} spent {percent:.0}% of the time applying the shard's log"),
            );
        }
        found.extend(node.index_backlog().map(|text| (Cause::IndexLag, text)));
        found.extend(node.archive_backlog().map(|text| (Cause::ArchiveLag, text)));
        let (rtt_ms, query_ms) = (node.peer_rtt_p50_ms, node.index_query_p99_ms);
        if node.is_leader && rtt_ms >= DOMINANT * write_ms {
            found.insert(
                Cause::Network,
                format!("the leader's median round trip took {rtt_ms:.1} ms, and writes {write_ms:.1} ms"),
            );
        }
        if write_ms.is_infinite() && query_ms >= DOMINANT * read_ms {
            found.insert(
                Cause::IndexQueries,
                format!("index queries took {query_ms:.0} ms at p99 on {name}, and reads {read_ms:.0} ms"),
            );
        }
    }

    // A quorum hides a minority of slow followers.
    let slow: Vec<&NodeUsage> = usage
        .nodes
        .iter()
        .filter(|node| node.fsync_p99_ms >= DOMINANT * write_ms)
        .collect();
    if let Some(node) = slow
        .iter()
        .find(|node| node.is_leader || 2 * slow.len() > usage.nodes.len())
    {
        let (name, ms) = (&node.name, node.fsync_p99_ms);
        found.insert(
            Cause::Disk,
            format!("the log's fsync took {ms:.1} ms at p99 on {name}, and writes {write_ms:.1} ms"),
        );
    }
    found
}

/// Relies on the generator's own rejections, because the nodes' counter includes other tenants.
fn rate_limit(trial: &Trial) -> Option<String> {
    let rejected: u64 = LIMIT_CODES.iter().filter_map(|code| trial.errors.get(*code)).sum();
    // A node disconnects a client that keeps exceeding its limit, and that client's other messages then time out.
    let explains_errors = 2 * rejected >= trial.error_count() || trial.errors.contains_key("disconnected");
    (rejected > 0 && explains_errors && trial.has_too_many_errors())
        .then(|| format!("a limit or quota rejected {rejected} of {} operations", trial.sent))
}

/// Attributes the saturation of the generator's machine. Returns `None` if the nodes' share is unknown.
fn machine_cpu(usage: &Usage) -> Option<(Cause, String)> {
    if usage.is_colocated && usage.nodes_missing > 0 {
        return None;
    }
    let (generator, cores) = (usage.generator_cpu, usage.machine_cores);
    let nodes: f64 = if usage.is_colocated {
        usage.nodes.iter().map(|node| node.cpu).sum()
    } else {
        0.0
    };
    let others = (usage.machine_cpu - generator - nodes).max(0.0);
    let cause = if generator > nodes.max(others) {
        Cause::Generator
    } else if others > DISTORTING * cores {
        Cause::OtherProcesses
    } else {
        Cause::Cpu
    };
    let text = format!(
        "of the test machine's {cores} cores, nodes used {nodes:.2}, the generator {generator:.2} \
         and other processes {others:.2}"
    );
    Some((cause, text))
}
