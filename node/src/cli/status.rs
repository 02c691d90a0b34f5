//! `kaiwa cluster status`: prints the cluster's state as reported by one or more nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use clap::Args;
use reqwest::Method;

use super::admin::{Admin, AdminArgs, KeyArg, read};
use super::catch_up::describe;
use super::{CliError, print_json, print_line};
use protocol::status::{NodeHealthBody, ShardBody, StatusBody, UpgradeBody};

/// What to do about the result of [`lost_majorities`].
pub(super) const RECOVER: &str = "Keep the other nodes' data directories, and run `kaiwa cluster recover` on one of them, or \
    restore a backup. See \"When an operator is needed\" in docs/operators/storage.md.";

#[derive(Debug, Args)]
pub(super) struct StatusArgs {
    /// URL of a node's admin API. List several URLs, separated by commas, to show the nodes side by side and check that
    /// their replicas hold the same state
    #[arg(
        long,
        value_name = "URL",
        env = "KAIWA_ADMIN_URL",
        default_value = "http://127.0.0.1:9000",
        value_delimiter = ','
    )]
    admin: Vec<String>,
    #[command(flatten)]
    key: KeyArg,
    /// Print a JSON array with each node's response
    #[arg(long)]
    json: bool,
    /// Print only problems, and fail if there are any. Intended for scripts and health checks
    #[arg(long, conflicts_with = "json")]
    check: bool,
}

pub(super) async fn run(args: &StatusArgs) -> Result<(), CliError> {
    let mut answers = Vec::new();
    let mut silent = Vec::new();
    for url in &args.admin {
        let admin = Admin::new(&AdminArgs {
            admin: url.clone(),
            key: args.key.clone(),
        })?;
        match admin
            .call(Method::GET, "/v1/admin/cluster/status?probe=true", None)
            .await
        {
            Ok(answer) => answers.push(answer),
            // With several nodes, an unreachable one is reported below the table.
            Err(error @ CliError::Unreachable { .. }) if args.admin.len() > 1 => silent.push(error),
            Err(error) => return Err(error),
        }
    }
    if answers.is_empty() {
        return Err(silent
            .into_iter()
            .next()
            .unwrap_or_else(|| CliError::Usage("--admin requires at least one URL".to_owned())));
    }
    let bodies: Vec<StatusBody> = answers.iter().cloned().map(read).collect::<Result<_, _>>()?;
    if args.check {
        let mut wrong = problems(&bodies);
        wrong.extend(silent.iter().map(CliError::to_string));
        return match wrong.is_empty() {
            true => Ok(()),
            false => Err(CliError::Failed(anyhow::anyhow!(wrong.join("\n")))),
        };
    }
    if args.json {
        print_json(&answers)?;
    } else {
        print_line(&render(&bodies));
        let catching_up = bodies.iter().flat_map(|body| &body.catching_up);
        let by_replica: BTreeMap<_, _> = catching_up.map(|one| ((one.shard, one.node), one)).collect();
        for progress in by_replica.into_values() {
            print_line(&describe(progress));
        }
        silent.iter().for_each(|error| print_line(&format!("{error}")));
    }
    match differing(&bodies) {
        Some(words) => Err(CliError::Failed(anyhow::anyhow!(words))),
        None => Ok(()),
    }
}

/// Formats the status responses of one or more nodes as a node table, a replica table and notes. Panics if `bodies` is
/// empty.
pub(super) fn render(bodies: &[StatusBody]) -> String {
    let first = &bodies[0];
    let cluster = first.cluster.as_deref().unwrap_or(
        "not initialized: run `kaiwa cluster init`, unless this node is a former member, which its peers repair",
    );
    let mut text = format!("cluster  {cluster}\n\n");
    text.push_str(&table(
        &["NODE", "CLUSTER ADDRESS", "PUBLIC ADDRESS", "SUPPORTS", "STATE"],
        &node_rows(bodies),
    ));
    for body in bodies {
        if let Some(zones) = &body.time_zones {
            let (node, release, source) = (body.node, &zones.release, &zones.source);
            let _ = write!(text, "\ntime zones on node {node}: {release} ({source})\n");
        }
    }
    let mut shards: Vec<(u64, &ShardBody)> = bodies
        .iter()
        .flat_map(|body| body.shards.iter().map(|shard| (body.node, shard)))
        .collect();
    if shards.is_empty() {
        return text;
    }
    shards.sort_by_key(|(node, shard)| (shard.shard, *node));
    let heads = [
        "SHARD",
        "NODE",
        "ROLE",
        "LEADER",
        "TERM",
        "VERSION",
        "VOTERS",
        "LEARNERS",
        "LAST",
        "COMMITTED",
        "APPLIED",
        "SNAPSHOT",
        "PURGED",
        "PENDING",
        "LAG",
        "DIGEST",
    ];
    let rows: Vec<Vec<String>> = shards.into_iter().map(|(node, shard)| shard_row(node, shard)).collect();
    text.push('\n');
    text.push_str(&table(&heads, &rows));
    for (node, shard) in bodies
        .iter()
        .flat_map(|body| body.shards.iter().map(|shard| (body.node, shard)))
    {
        if let Some(why) = &shard.closed {
            let _ = write!(text, "\nshard {} on node {node} is closed: {why}\n", shard.shard);
        }
    }
    for loss in BTreeSet::from_iter(bodies.iter().flat_map(lost_majorities)) {
        let _ = write!(text, "\n{loss}. {RECOVER}\n");
    }
    if let Some(replicas) = first.replicas {
        let held = placement(first, Some(replicas));
        let _ = write!(text, "\ntarget placement: each shard is replicated on {held}\n");
    }
    let shown: BTreeSet<u32> = bodies
        .iter()
        .flat_map(|body| &body.shards)
        .map(|shard| shard.shard)
        .collect();
    let remote_shards: BTreeSet<u32> = bodies.iter().flat_map(|body| &body.remote_shards).copied().collect();
    let missing: Vec<String> = remote_shards.difference(&shown).map(u32::to_string).collect();
    if !missing.is_empty() {
        let _ = write!(
            text,
            "\nshards stored only on nodes that were not queried: {}\n",
            missing.join(", ")
        );
    }
    if let Some(UpgradeBody { to, due_s }) = bodies.iter().find_map(|body| body.upgrade) {
        let automatic = due_s.map_or_else(String::new, |due_s| format!("automatically in {}, or ", minutes(due_s)));
        let next = match due_s {
            Some(0) => "it is being enabled".to_owned(),
            _ => format!(
                "it will be enabled {automatic}when you run `kaiwa cluster upgrade`; you can roll back until then"
            ),
        };
        let _ = write!(text, "\nall nodes support version {to}: {next}\n");
    }
    for line in outdated_nodes(bodies) {
        let _ = write!(text, "\n{line}\n");
    }
    if bodies.len() > 1 && differing(bodies).is_none() {
        text.push_str("\nreplica digests match at equal log indexes\n");
    }
    text.trim_end().to_owned()
}

/// Describes the nodes that hold each shard with this number of `replicas`, or with no limit.
pub(super) fn placement(body: &StatusBody, replicas: Option<u16>) -> String {
    let voters = body.nodes.len().saturating_sub(body.non_voting.len());
    match (replicas, body.non_voting.is_empty()) {
        (Some(count), true) if usize::from(count) < voters => format!("{count} nodes"),
        (Some(count), false) if usize::from(count) < voters => format!("{count} voters and every non-voting node"),
        (Some(count), _) if usize::from(count) > voters => {
            format!("every node, because only voters count toward the {count} replicas and the cluster has {voters}")
        }
        _ => "every node".to_owned(),
    }
}

/// Returns a message for each node whose build is too old for a log version that a shard has enabled.
fn outdated_nodes(bodies: &[StatusBody]) -> BTreeSet<String> {
    let shards = bodies.iter().flat_map(|body| &body.shards);
    let enabled = shards.map(|shard| shard.version).max().unwrap_or_default();
    let nodes = bodies.iter().flat_map(|body| &body.versions);
    nodes
        .filter(|(_, reads)| reads.newest < enabled)
        .map(|(node, _)| {
            format!("node {node} does not support log version {enabled}, which can no longer be rolled back: upgrade that node")
        })
        .collect()
}

fn minutes(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        _ => format!("{} min", seconds / 60),
    }
}

fn node_rows(bodies: &[StatusBody]) -> Vec<Vec<String>> {
    let mut nodes: BTreeMap<u64, [String; 4]> = BTreeMap::new();
    for body in bodies {
        for (node, address) in &body.nodes {
            let Ok(node) = node.parse::<u64>() else { continue };
            let public = body
                .public_urls
                .get(&node.to_string())
                .cloned()
                .unwrap_or_else(|| "–".to_owned());
            let zone = body.zones.get(&node.to_string()).map(|zone| format!("zone {zone}"));
            let drains = body.draining.contains(&node).then(|| "draining".to_owned());
            let role = body.non_voting.contains(&node).then(|| "non-voting".to_owned());
            let state = [role, zone, drains]
                .into_iter()
                .flatten()
                .collect::<Vec<_>>()
                .join(", ");
            let reads = body.versions.get(&node.to_string());
            let reads = reads.map_or_else(|| "–".to_owned(), |reads| format!("{}–{}", reads.oldest, reads.newest));
            nodes.insert(node, [address.clone(), public, reads, state]);
        }
    }
    let row = |(node, [address, public, reads, state]): (u64, [String; 4])| {
        let state = [condition(bodies, node), state]
            .into_iter()
            .filter(|word| !word.is_empty())
            .collect::<Vec<_>>()
            .join(", ");
        vec![node.to_string(), address, public, reads, state]
    };
    nodes.into_iter().map(row).collect()
}

/// Describes a node's condition. A node that any of the responding nodes can reach is not down.
fn condition(bodies: &[StatusBody], node: u64) -> String {
    let id = node.to_string();
    let own_first = bodies.iter().filter(|body| body.node == node).chain(bodies);
    let mut reports = own_first.filter_map(|body| body.health.get(&id));
    if let Some(health) = reports.find(|health| health.state != "down") {
        return describe_health(health);
    }
    // A 1.0 node reports no conditions, but knows which nodes answered its last poll.
    let reaches = |body: &StatusBody| body.node == node || (body.health.is_empty() && body.versions.contains_key(&id));
    String::from(if bodies.iter().any(reaches) { "up" } else { "down" })
}

fn describe_health(health: &NodeHealthBody) -> String {
    let state = health.state.replace('_', " ");
    let shards: Vec<String> = health.shards.iter().map(u32::to_string).collect();
    let reason = health
        .reason
        .as_ref()
        .map_or_else(String::new, |reason| format!(": {reason}"));
    match shards.len() {
        0 => state,
        1 => format!("{state} (shard {}{reason})", shards[0]),
        2..=4 => format!("{state} (shards {}{reason})", shards.join(" ")),
        count => format!("{state} ({count} shards{reason})"),
    }
}

fn shard_row(node: u64, shard: &ShardBody) -> Vec<String> {
    let list = |numbers: &[u64]| match numbers {
        [] => "–".to_owned(),
        numbers => numbers.iter().map(u64::to_string).collect::<Vec<_>>().join(","),
    };
    let lag = shard
        .lag
        .iter()
        .map(|(node, lag)| format!("{node}:{lag}"))
        .collect::<Vec<_>>()
        .join(" ");
    vec![
        if shard.shard == 0 {
            "0 metadata".to_owned()
        } else {
            shard.shard.to_string()
        },
        node.to_string(),
        shard.role.clone(),
        shard
            .leader
            .map_or_else(|| "NONE".to_owned(), |leader| leader.to_string()),
        shard.term.to_string(),
        shard.version.to_string(),
        list(&shard.voters),
        list(&shard.learners),
        shard.last_index.to_string(),
        shard.commit_index.to_string(),
        shard.applied_index.to_string(),
        shard.snapshot_index.to_string(),
        shard.purged_index.to_string(),
        shard.pending.to_string(),
        if lag.is_empty() { "–".to_owned() } else { lag },
        format!("{}@{}", shard.digest, shard.digest_index),
    ]
}

/// Returns the shards of which `node` is a voter but has no data.
pub(super) fn lost_shards(body: &StatusBody, node: u64) -> &[u32] {
    match body.health.get(&node.to_string()) {
        Some(health) if health.state == "repairing" && health.reason.is_some() => health.shards.as_slice(),
        _ => &[],
    }
}

/// Returns the voters of `shard` that have no data, if they are a majority. Such a shard cannot repair itself.
pub(super) fn lost_majority(body: &StatusBody, shard: &ShardBody) -> Option<Vec<u64>> {
    let mut lost = shard.voters.clone();
    lost.retain(|voter| lost_shards(body, *voter).contains(&shard.shard));
    (shard.leader.is_none() && lost.len() > shard.voters.len() / 2).then_some(lost)
}

/// Describes each [`lost_majority`] with fixed text and numbers.
pub(super) fn lost_majorities(body: &StatusBody) -> Vec<String> {
    let mut by_nodes: BTreeMap<Vec<u64>, Vec<u32>> = BTreeMap::new();
    for shard in &body.shards {
        if let Some(nodes) = lost_majority(body, shard) {
            by_nodes.entry(nodes).or_default().push(shard.shard);
        }
    }
    let message = |(nodes, shards): (Vec<u64>, Vec<u32>)| {
        format!(
            "nodes {nodes:?}, a majority of the voters, have lost shards {shards:?}, so the data is only on the other nodes"
        )
    };
    by_nodes.into_iter().map(message).collect()
}

/// Returns a message for each problem that the status responses show: uninitialized, unreachable or outdated
/// nodes, nearly full disks, shards without a leader, and replicas that are closed, being repaired or diverged.
pub(super) fn problems(bodies: &[StatusBody]) -> Vec<String> {
    let mut wrong = outdated_nodes(bodies);
    for body in bodies {
        if body.cluster.is_none() {
            wrong.insert(format!("node {} does not belong to a cluster", body.node));
        }
        for shard in &body.shards {
            let (number, node) = (shard.shard, body.node);
            match (&shard.closed, shard.leader) {
                (Some(why), _) => _ = wrong.insert(format!("shard {number} on node {node} is closed: {why}")),
                (None, None) => _ = wrong.insert(format!("shard {number} has no leader confirmed by a quorum")),
                (None, Some(_)) => {}
            }
        }
        wrong.extend(lost_majorities(body).iter().map(|loss| format!("{loss}. {RECOVER}")));
        let answers = |node: &&String| body.versions.contains_key(*node) || **node == body.node.to_string();
        let silent = body.nodes.keys().filter(|node| !answers(node));
        wrong.extend(silent.map(|silent| format!("node {silent} is unreachable")));
        for (node, health) in &body.health {
            let is_asked = bodies.iter().any(|body| body.node.to_string() == *node);
            match health.state.as_str() {
                "down" => _ = wrong.insert(format!("node {node} is unreachable")),
                // The closed replicas of that node are already listed.
                "closed" if is_asked => {}
                "closed" | "repairing" | "low_disk" => {
                    _ = wrong.insert(format!("node {node}: {}", describe_health(health)));
                }
                _ => {}
            }
        }
    }
    wrong.into_iter().chain(differing(bodies)).collect()
}

/// Detects diverged replicas. Returns a description of the first two replicas whose state hashes differ at the same log
/// index, or `None` if there are none.
pub(super) fn differing(bodies: &[StatusBody]) -> Option<String> {
    let mut seen: BTreeMap<(u32, u64), (u64, &str)> = BTreeMap::new();
    for body in bodies {
        for shard in &body.shards {
            let (node, digest) = *seen
                .entry((shard.shard, shard.digest_index))
                .or_insert((body.node, shard.digest.as_str()));
            if digest != shard.digest {
                return Some(format!(
                    "REPLICAS DIFFER: shard {} at index {}: node {node} has {digest}, node {} has {}",
                    shard.shard, shard.digest_index, body.node, shard.digest
                ));
            }
        }
    }
    None
}

pub(super) fn table(heads: &[&str], rows: &[Vec<String>]) -> String {
    let mut widths: Vec<usize> = heads.iter().map(|head| head.chars().count()).collect();
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let line = |cells: Vec<&str>| {
        let padded = cells.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        format!("{}\n", padded.collect::<Vec<_>>().join("  ").trim_end())
    };
    let mut text = line(heads.to_vec());
    for row in rows {
        text.push_str(&line(row.iter().map(String::as_str).collect()));
    }
    text
}
