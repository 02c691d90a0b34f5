//! `kaiwa site`: the status, switchover, promotion and rejoin of a standby site.

use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

use api::admin::sites::model::{PromotedShardBody, PromotionBody, SiteNodeBody, SiteShardBody, SitesBody};
use clap::Subcommand;
use protocol::status::StatusBody;
use reqwest::Method;
use runtime::clock::written;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::admin::{Admin, AdminArgs, read};
use super::status::table;
use super::{CliError, print_json, print_line, warn};

const PATH: &str = "/v1/admin/cluster/sites";
const CLUSTER_PATH: &str = "/v1/admin/cluster/status";
/// The replication lag that `status` reports as a problem, in milliseconds. The alert uses the same value.
const LAG_MAX_MS: u64 = 30_000;
/// How often a switchover or promotion is tried. One attempt can take a minute, so a deadline would allow no retry.
const ATTEMPTS: u32 = 5;
const DIAGNOSTIC_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The number of polls in a row for which a rejoining node may be unreachable.
const SILENT_POLLS_MAX: u32 = 120;
/// The number of polls for which a rejoin waits for nodes that it has not heard from. A node that has just started, or
/// whose link has just healed, is unreachable for a moment and then turns out to be fenced.
const CONNECT_POLLS: u32 = 10;

#[derive(Debug, Subcommand)]
pub(super) enum SiteCommand {
    /// Show each node's site and role, the replication lag and the last promotion.
    ///
    /// The exit code is 1 if a node or the witness is down, or if a shard lacks a standby that keeps up.
    Status {
        /// Print the status as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Make another site the active one, without losing data. Both sites must be up
    Switchover {
        /// Name of the site that becomes active
        site: String,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Promote the site of the node at `--admin` after the active site is lost, and report what may be lost.
    ///
    /// Run the command again to resume an interrupted promotion. To abort one, promote the old site instead.
    Promote {
        /// Promote the site even though recent writes may be lost. Without this flag, the command only prints the report
        #[arg(long)]
        accept_data_loss: bool,
        /// Confirm that the other site is down and cannot restart. Required unless a witness responds
        #[arg(long)]
        confirm_down: bool,
        /// Continue although too many of the site's replicas have lost their logs. This can lose writes that the site had confirmed
        #[arg(long)]
        accept_lost_logs: bool,
        /// Print the report as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Bring the fenced nodes back after a promotion, and wait until they have caught up.
    ///
    /// Each node restarts, sets its data aside and copies the active site's. Interrupting the command does not stop that.
    Rejoin {
        #[command(flatten)]
        admin: AdminArgs,
    },
}

pub(super) async fn run(command: SiteCommand) -> Result<(), CliError> {
    match command {
        SiteCommand::Status { json, admin } => {
            let admin = Admin::new(&admin)?;
            let status = status(&admin).await?;
            match json {
                true => print_json(&status)?,
                false => print_line(render_status(&status).trim_end()),
            }
            let mut problems = problems(&status);
            if !problems.is_empty() {
                if let Some(cluster) = diagnose::<StatusBody>(&admin, CLUSTER_PATH, "the shards' quorums").await {
                    problems.extend(lost_quorums(&status, &cluster));
                }
                return Err(anyhow::anyhow!(problems.join("; ")).into());
            }
        }
        SiteCommand::Switchover { site, admin } => {
            let (admin, body) = (Admin::new(&admin)?.without_timeout(), json!({ "site": site }));
            resume_until_done(&admin, "switchover", &body).await?;
            print_line(&format!("site {site} is now active"));
        }
        SiteCommand::Promote {
            accept_data_loss,
            confirm_down,
            accept_lost_logs,
            json,
            admin,
        } => {
            let admin = Admin::new(&admin)?.without_timeout();
            let mut body = json!({ "accept_data_loss": accept_data_loss, "confirm_down": confirm_down });
            // A node of release 1.0 refuses the field.
            if accept_lost_logs {
                body["accept_lost_logs"] = json!(true);
            }
            let before = diagnose::<SitesBody>(&admin, PATH, "whether the site is drained or already active").await;
            let report: PromotionBody = read(resume_until_done(&admin, "promote", &body).await?)?;
            if let Some(sites) = &before
                && let Some(cluster) = diagnose::<StatusBody>(&admin, CLUSTER_PATH, "whether the site is drained").await
                && is_drained(&report.site, sites, &cluster)
            {
                let _ = writeln!(
                    std::io::stderr(),
                    "warning: site {} is drained; run `kaiwa cluster drain --cancel` on its nodes to accept clients",
                    report.site
                );
            }
            if json {
                return print_json(&report);
            }
            let is_working = |sites: &SitesBody| sites.role == "active" && problems(sites).is_empty();
            if !accept_data_loss && before.as_ref().is_some_and(is_working) {
                print_line(&format!(
                    "Site {} is already active and needs no promotion.",
                    report.site
                ));
                return Ok(());
            }
            let earlier = before.and_then(|sites| sites.last_promotion);
            if accept_data_loss && earlier.is_some_and(|earlier| earlier.at_ms == report.at_ms) {
                print_line(&format!(
                    "This is the report of the earlier promotion at {}. Nothing more was lost.\n",
                    written(report.at_ms)
                ));
            }
            print_line(&render_loss(&report));
            print_line(&conclusion(&report, accept_data_loss));
        }
        SiteCommand::Rejoin { admin } => rejoin(&Admin::new(&admin)?).await?,
    }
    Ok(())
}

/// Requests an operation, and resumes it if an election or a timeout interrupts it.
async fn resume_until_done(admin: &Admin, operation: &str, body: &Value) -> Result<Value, CliError> {
    let path = format!("{PATH}/{operation}");
    for _ in 1..ATTEMPTS {
        match admin.call(Method::POST, &path, Some(body)).await {
            Err(CliError::Refused(error)) if matches!(error.status, 503 | 504) => {
                let _ = writeln!(std::io::stderr(), "{error}; retrying");
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            result => return result,
        }
    }
    admin.call(Method::POST, &path, Some(body)).await
}

async fn status(admin: &Admin) -> Result<SitesBody, CliError> {
    read(admin.call(Method::GET, PATH, None).await?)
}

/// Returns the response, or warns that `subject` was not checked if the request fails or is slow. A diagnostic must not
/// block a failover.
async fn diagnose<T: DeserializeOwned>(admin: &Admin, path: &str, subject: &str) -> Option<T> {
    let reason = match tokio::time::timeout(DIAGNOSTIC_TIMEOUT, admin.get::<T>(path)).await {
        Ok(Ok(response)) => return Some(response),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no response within {} s", DIAGNOSTIC_TIMEOUT.as_secs()),
    };
    let _ = writeln!(std::io::stderr(), "warning: could not check {subject}: {reason}");
    None
}

fn is_drained(site: &str, sites: &SitesBody, cluster: &StatusBody) -> bool {
    let mut nodes = sites
        .nodes
        .iter()
        .filter(|node| node.site.as_deref() == Some(site))
        .peekable();
    nodes.peek().is_some() && nodes.all(|node| cluster.draining.contains(&node.node))
}

/// Describes the node's shards that lack a reachable majority of voters. Such a shard may still report a leader.
fn lost_quorums(status: &SitesBody, cluster: &StatusBody) -> Vec<String> {
    let mut found = Vec::new();
    for shard in &cluster.shards {
        let voters = &shard.voters;
        let down = status
            .nodes
            .iter()
            .filter(|node| node.role == "unreachable" && voters.contains(&node.node))
            .count();
        if down > 0 && down * 2 >= voters.len() {
            found.push(format!(
                "shard {} has no reachable quorum ({down} of {} voters unreachable)",
                shard.shard,
                voters.len()
            ));
        }
    }
    found
}

async fn rejoin(admin: &Admin) -> Result<(), CliError> {
    let (mut nodes, mut shown, mut silent_polls) = (BTreeSet::new(), String::new(), 0);
    for poll in 0.. {
        silent_polls += 1;
        if silent_polls > SILENT_POLLS_MAX {
            break;
        }
        match advance_rejoin(admin, &mut nodes).await {
            // The node at `--admin` may be one of those that restart.
            Err(CliError::Unreachable { .. }) if !nodes.is_empty() => {}
            Err(error) => return Err(error),
            Ok(unhealthy) => {
                let is_pending = |node: &SiteNodeBody| {
                    nodes.contains(&node.node) || (node.role == "unreachable" && poll < CONNECT_POLLS)
                };
                if !unhealthy.iter().any(is_pending) {
                    print_line(&match nodes.is_empty() {
                        true => "no reachable node is fenced".to_owned(),
                        false => format!("nodes {nodes:?} have rejoined, and keep their previous data in `diverged-*`"),
                    });
                    for node in &unhealthy {
                        warn(&format!(
                            "{}; run the command again if it returns as fenced",
                            describe(node)
                        ));
                    }
                    return Ok(());
                }
                if unhealthy.iter().any(|node| node.role == "rejoining") {
                    silent_polls = 0;
                }
                let progress = unhealthy.iter().map(describe).collect::<Vec<_>>().join(", ");
                if progress != shown {
                    print_line(&progress);
                    shown = progress;
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(anyhow::anyhow!("some nodes did not come back; check their logs, and run the command again").into())
}

/// Adds the fenced and rejoining nodes to `nodes`, and returns all nodes that are not healthy. Fenced nodes are asked each
/// time, because a request is lost if its link is still reconnecting.
async fn advance_rejoin(admin: &Admin, nodes: &mut BTreeSet<u64>) -> Result<Vec<SiteNodeBody>, CliError> {
    let mut all = status(admin).await?.nodes;
    let affected = all
        .iter()
        .filter(|node| matches!(node.role.as_str(), "fenced" | "rejoining"));
    nodes.extend(affected.map(|node| node.node));
    if all.iter().any(|node| node.role == "fenced") {
        admin.call(Method::POST, &format!("{PATH}/rejoin"), None).await?;
    }
    all.retain(|node| !is_healthy(node));
    Ok(all)
}

fn is_healthy(node: &SiteNodeBody) -> bool {
    matches!(node.role.as_str(), "active" | "standby")
}

fn describe(node: &SiteNodeBody) -> String {
    format!("node {} is {}", node.node, node.role)
}

/// Describes what keeps the sites from serving or from failing over.
pub(super) fn problems(status: &SitesBody) -> Vec<String> {
    let mut found: Vec<String> = status
        .nodes
        .iter()
        .filter(|node| !is_healthy(node))
        .map(describe)
        .collect();
    if !status.serving {
        found.push("this node does not serve requests".to_owned());
    }
    if status.witness_reachable == Some(false) {
        found.push("the witness is unreachable".to_owned());
    }
    found.extend(
        status
            .unavailable_shards
            .iter()
            .map(|shard| format!("shard {shard} has no reachable leader")),
    );
    for shard in &status.shards {
        let number = shard.shard;
        if shard.standby_replicas == 0 {
            found.push(format!("shard {number} has no standby replica"));
        }
        if shard.lag_ms > LAG_MAX_MS {
            found.push(format!(
                "the standby of shard {number} is {} s behind",
                shard.lag_ms / 1000
            ));
        }
        if status.active_site.as_ref().is_some_and(|active| *active != shard.site) {
            found.push(format!(
                "shard {number} is at site {}, so a switchover is unfinished",
                shard.site
            ));
        }
    }
    found
}

fn render_status(status: &SitesBody) -> String {
    let witness = match status.witness_reachable {
        None => "none".to_owned(),
        Some(is_reachable) => format!(
            "{}, {:.1} s left on this node's lease",
            if is_reachable { "reachable" } else { "unreachable" },
            status.lease_remaining_ms.unwrap_or(0) as f64 / 1000.0
        ),
    };
    let node_row = |node: &SiteNodeBody| {
        vec![
            node.node.to_string(),
            node.site.clone().unwrap_or_default(),
            node.role.clone(),
        ]
    };
    let shard_row = |shard: &SiteShardBody| {
        let numbers = [shard.standby_replicas, shard.lag_entries, shard.lag_ms].map(|number| number.to_string());
        Vec::from_iter([shard.shard.to_string(), shard.site.clone()].into_iter().chain(numbers))
    };
    let mut sections = vec![
        format!(
            "active site: {}\nthis node: {} at {}, epoch {}\nwitness: {witness}\n",
            status.active_site.as_deref().unwrap_or("unknown"),
            status.role,
            status.site,
            status.epoch
        ),
        table(
            &["NODE", "SITE", "ROLE"],
            &Vec::from_iter(status.nodes.iter().map(node_row)),
        ),
    ];
    if !status.shards.is_empty() {
        let heads = ["SHARD", "LED AT", "STANDBY REPLICAS", "LAG (ENTRIES)", "LAG (MS)"];
        sections.push(table(&heads, &Vec::from_iter(status.shards.iter().map(shard_row))));
    }
    if let Some(report) = &status.last_promotion {
        sections.push(format!(
            "last promotion: site {} at {}\n",
            report.site,
            written(report.at_ms)
        ));
        sections.push(render_loss(report));
    }
    let diverged = status.diverged_directories.iter();
    sections.extend(diverged.map(|path| format!("data from before a rejoin: {path}\n")));
    sections.join("\n")
}

fn render_loss(report: &PromotionBody) -> String {
    let row = |shard: &PromotedShardBody| {
        vec![
            shard.shard.to_string(),
            match shard.recovery_point_ms {
                0 => "-".to_owned(),
                at_ms => written(at_ms),
            },
            shard.last_index.to_string(),
            match shard.known_lost_entries {
                0 => "unknown".to_owned(),
                count => format!("at least {count}"),
            },
            match shard.shard {
                0 => "accounts, sessions, API keys, new tenants".to_owned(),
                _ => shard.tenants.join(", "),
            },
        ]
    };
    let heads = ["SHARD", "LAST WRITE KEPT", "LOG INDEX", "LOST ENTRIES", "AFFECTS"];
    let mut text = table(&heads, &Vec::from_iter(report.shards.iter().map(row)));
    text += "\nAny later write to a shard is lost, even if it was acknowledged. An idle shard shows an old time.\n";
    for shard in report.shards.iter().filter(|shard| shard.rows_discarded) {
        text += &format!(
            "WARNING: shard {} was receiving a snapshot, so older records that were changed later are missing too.\n",
            shard.shard
        );
    }
    text
}

fn conclusion(report: &PromotionBody, is_promoted: bool) -> String {
    let site = &report.site;
    let mut lines = vec![match (is_promoted, report.witnessed) {
        (false, _) => format!("Nothing was changed. Pass --accept-data-loss to promote site {site}."),
        (true, true) => format!("Site {site} is now active. The other site's lease has expired, so it has stopped."),
        (true, false) => format!("Site {site} is now active. Keep the other site down until it can reach this one."),
    }];
    let missing = report.missing_nodes.iter();
    lines.extend(
        missing.map(|node| format!("Node {node} is not part of the promotion, and must rejoin when it is back.")),
    );
    if is_promoted {
        lines.push(
            "Next, take a full backup, and repeat any erasures and revocations since the times above.".to_owned(),
        );
    }
    lines.join("\n")
}
