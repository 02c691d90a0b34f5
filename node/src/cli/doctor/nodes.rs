//! The checks of the running nodes' responses.

use std::collections::BTreeSet;
use std::time::Duration;

use api::admin::backups::BackupList;
use protocol::status::StatusBody;
use runtime::clock::{now_ms, written};

use super::report::{Check, CheckFindings, Findings};
use super::survey::NodeSurvey;
use super::thresholds;
use crate::cli::{CliError, counted, site, status};

/// Judges the nodes that responded, and reports the `failures` of the others.
pub(super) fn check(surveys: &[NodeSurvey], failures: &[CliError], max_backup_age: Duration, findings: &mut Findings) {
    for error in failures {
        connection_failed(error, findings.of(Check::Connection));
    }
    for survey in surveys {
        let node = survey.status.node;
        if let Some(scrape) = received(node, "metrics", &survey.metrics, findings.of(Check::Connection)) {
            thresholds::check(node, scrape, findings);
            if thresholds::started_from_copy(scrape) {
                copied_data(survey, findings.of(Check::Storage));
            }
        }
        readiness(survey, findings.of(Check::Readiness));
        if survey.status.cluster.is_none() {
            continue;
        }
        peers(&survey.status, findings.of(Check::Peers));
        quorum(&survey.status, findings.of(Check::Quorum));
        replicas(&survey.status, findings.of(Check::Replicas));
        log_versions(&survey.status, findings.of(Check::Versions));
        if let Some(history) = received(node, "backup history", &survey.backups, findings.of(Check::Backup)) {
            backups(history, max_backup_age, findings.of(Check::Backup));
        }
        archive(survey, findings.of(Check::Archive));
        if !matches!(&survey.sites, Err(CliError::Refused(error)) if error.code() == "site_not_configured") {
            sites(survey, findings.of(Check::Sites));
        }
    }
    compare_states(surveys, findings);
    compare_builds(surveys, findings);
}

fn connection_failed(error: &CliError, found: &mut CheckFindings) {
    let finding = match error {
        CliError::Unreachable { .. } => found
            .error(
                "a node's admin API is unreachable",
                "Check the URL, and start the node. If it exited, the end of its log gives the reason.",
            )
            .runbook("KaiwaNodeDown"),
        CliError::Refused(error) if matches!(error.status, 401 | 403) => found.error(
            "a node rejected the admin key",
            "Set KAIWA_ADMIN_KEY to one of the node's `auth.admin_keys`.",
        ),
        _ => found.error(
            "a node did not return its status",
            "Check that the URL is that of `node.admin_listen`.",
        ),
    };
    finding.detail(error);
}

/// Returns a response, or reports its absence so that a check never passes for lack of data.
fn received<'a, T>(
    node: u64,
    subject: &'static str,
    response: &'a Result<T, CliError>,
    found: &mut CheckFindings,
) -> Option<&'a T> {
    if let Err(error) = response {
        found
            .error(
                format!("node {node} did not return its {subject}"),
                "Resolve the other findings, and run this command again. On a busy node, raise --timeout.",
            )
            .detail(error);
    }
    response.as_ref().ok()
}

fn readiness(survey: &NodeSurvey, found: &mut CheckFindings) {
    let node = survey.status.node;
    let Err(error) = &survey.readiness else { return };
    if survey.status.cluster.is_none() {
        found.error(
            format!("node {node} does not belong to a cluster"),
            "If it is a former member that has lost its data, do not initialize it again: it repairs itself once its \
             peers have a leader, so run `kaiwa doctor` on a peer. For a new node, run `kaiwa cluster init` or \
             `add-node`. With `serve --join`, the node's log says what it waits for.",
        );
    } else if survey.status.draining.contains(&node) {
        found
            .warning(
                format!("node {node} is draining"),
                "Stop the node, or run `kaiwa cluster drain --cancel`.",
            )
            .runbook("KaiwaNodeLeftDraining");
    } else {
        found
            .error(
                format!("node {node} is not ready"),
                "Resolve the reasons that the node gives.",
            )
            .detail(error)
            .runbook("KaiwaNodeNotReady");
    }
}

fn reaches(status: &StatusBody, peer: u64) -> bool {
    peer == status.node || status.versions.contains_key(&peer.to_string())
}

fn peers(status: &StatusBody, found: &mut CheckFindings) {
    for (peer, address) in &status.nodes {
        if let Ok(peer) = peer.parse::<u64>()
            && !reaches(status, peer)
        {
            let remedy = "Run `kaiwa doctor` on that node. If it is up, read its log, and check DNS and the firewall for its cluster port.";
            let node = status.node;
            let finding = match status.non_voting.contains(&peer) {
                true => found.warning(format!("node {node} cannot reach the non-voting node {peer}"), remedy),
                false => found.error(format!("node {node} cannot reach node {peer}"), remedy),
            };
            finding.detail(address).runbook("KaiwaNodeDown");
        }
    }
}

fn quorum(status: &StatusBody, found: &mut CheckFindings) {
    let (mut lost, mut at_risk) = (Vec::new(), Vec::new());
    for loss in status::lost_majorities(status) {
        found.error(loss, status::RECOVER).runbook("KaiwaShardWithoutLeader");
    }
    for replica in status.shards.iter().filter(|replica| replica.closed.is_none()) {
        if status::lost_majority(status, replica).is_some() {
            continue;
        }
        let has_data = |voter: u64| !status::lost_shards(status, voter).contains(&replica.shard);
        let voters = replica.voters.iter();
        let reachable = voters
            .filter(|voter| reaches(status, **voter) && has_data(**voter))
            .count();
        let majority = replica.voters.len() / 2 + 1;
        if replica.leader.is_none() || reachable < majority {
            lost.push(replica.shard);
        } else if reachable == majority {
            at_risk.push(replica.shard);
        }
    }
    if !lost.is_empty() {
        found
            .error(
                format!("node {} sees no leader with a quorum for shards {lost:?}", status.node),
                "Start the unreachable nodes, or repair the network between them.",
            )
            .runbook("KaiwaShardWithoutLeader");
    }
    if !at_risk.is_empty() {
        found.warning(
            format!("shards {at_risk:?} lose their quorum if one more node fails"),
            "Run at least three voting nodes, and do not restart one while another is down.",
        );
    }
}

fn replicas(status: &StatusBody, found: &mut CheckFindings) {
    for node in status.nodes.keys().filter_map(|node| node.parse::<u64>().ok()) {
        let shards = status::lost_shards(status, node);
        if !shards.is_empty() {
            found
                .warning(
                    format!("node {node} has no data of shards {shards:?}"),
                    "Keep the other nodes' data, and do not initialize this one again. It is repaired once they have a leader.",
                )
                .runbook("KaiwaReplicaRepairing");
        }
    }
    if !status.repairing.is_empty() {
        found
            .warning(
                format!("node {} is repairing shards {:?}", status.node, status.repairing),
                "Follow its progress with `kaiwa cluster status`, and restart no other node meanwhile.",
            )
            .runbook("KaiwaReplicaRepairing");
    }
    for replica in &status.shards {
        if let Some(reason) = &replica.closed
            && !status.repairing.contains(&replica.shard)
        {
            found
                .error(
                    format!(
                        "the replica of shard {} on node {} is closed",
                        replica.shard, status.node
                    ),
                    "Resolve the reason that the node gives.",
                )
                .detail(reason)
                .runbook("KaiwaReplicaClosed");
        }
    }
    for node in BTreeSet::from_iter(status.catching_up.iter().map(|replica| replica.node)) {
        found
            .warning(
                format!("node {node} is catching up"),
                "Follow its progress with `kaiwa cluster status`, and restart no other node meanwhile.",
            )
            .runbook("KaiwaCatchUpStalled");
    }
}

fn log_versions(status: &StatusBody, found: &mut CheckFindings) {
    let newest: BTreeSet<u16> = status.versions.values().map(|versions| versions.newest).collect();
    if newest.len() > 1 {
        found
            .warning(
                format!("the nodes support different log format versions: {newest:?}"),
                "Finish the rolling upgrade, or roll it back.",
            )
            .runbook("KaiwaVersionMismatch");
    }
    if let Some(upgrade) = status.upgrade {
        found.warning(
            format!("the upgrade to log format version {} is not finalized", upgrade.to),
            "Run `kaiwa cluster upgrade` when you no longer need to roll back.",
        );
    }
}

fn copied_data(survey: &NodeSurvey, found: &mut CheckFindings) {
    let mut backups = survey.backups.iter().flat_map(|history| &history.backups);
    let latest = match backups.find(|backup| backup.run.error.is_none()) {
        Some(latest) => format!(
            "The latest backup that this node knows of is in {}, taken at {}.",
            latest.run.location,
            written(latest.finished_at_ms)
        ),
        None => "This node knows of no backup.".to_owned(),
    };
    let node = survey.status.node;
    found
        .warning(
            format!("node {node} started from a copy of its data, so any writes after the copy was made are missing"),
            "If the copy was out of date, look for a later backup with `kaiwa backup list`, and restore it. Send \
             future backups and the log archive to an empty location. If the cluster's ID has changed, erasure no \
             longer reaches the old ID's OpenSearch indexes and archive prefix. See \"Copies of a data directory\" in \
             docs/operators/storage.md.",
        )
        .detail(latest)
        .runbook("KaiwaStorageRepaired");
}

fn backups(history: &BackupList, max_age: Duration, found: &mut CheckFindings) {
    if let Some(error) = history.backups.first().and_then(|latest| latest.run.error.as_ref()) {
        found
            .error(
                "the latest backup failed",
                "Correct the error, and run `kaiwa backup create`.",
            )
            .detail(error)
            .runbook("KaiwaBackupFailing");
    }
    let remedy = "Run `kaiwa backup create`, and check that it runs on a schedule.";
    let Some(last) = history.backups.iter().find(|backup| backup.run.error.is_none()) else {
        found
            .warning("the cluster has never been backed up", remedy)
            .runbook("KaiwaBackupTooOld");
        return;
    };
    if Duration::from_millis(now_ms().saturating_sub(last.finished_at_ms)) > max_age {
        found
            .error(
                format!("no backup has succeeded since {}", written(last.finished_at_ms)),
                remedy,
            )
            .runbook("KaiwaBackupTooOld");
    }
    if !last.run.encrypted {
        found.warning(
            "the last backup is not encrypted",
            "Set KAIWA_BACKUP_KEY, and run `kaiwa backup create --full`.",
        );
    }
}

fn archive(survey: &NodeSurvey, found: &mut CheckFindings) {
    let Some(archive) = received(survey.status.node, "archive status", &survey.archive, found) else {
        return;
    };
    for node in archive.nodes.iter().filter(|node| !node.damaged.is_empty()) {
        found
            .error(
                format!(
                    "node {} has {}",
                    node.node,
                    counted(node.damaged.len(), "damaged archive object")
                ),
                "List them with `kaiwa archive status`, and restore them from a backup.",
            )
            .runbook("KaiwaArchiveDamaged");
    }
}

fn sites(survey: &NodeSurvey, found: &mut CheckFindings) {
    let node = survey.status.node;
    let Some(sites) = received(node, "site status", &survey.sites, found) else {
        return;
    };
    let problems = site::problems(sites);
    if !problems.is_empty() {
        found
            .error(
                format!("node {node} reports that the sites are not ready for a failover"),
                "Run `kaiwa site status`, and restore the nodes or links that it names.",
            )
            .detail(problems.join("\n"));
    }
}

fn compare_states(surveys: &[NodeSurvey], findings: &mut Findings) {
    let statuses: Vec<StatusBody> = surveys.iter().map(|survey| survey.status.clone()).collect();
    let clusters: BTreeSet<&String> = statuses.iter().filter_map(|status| status.cluster.as_ref()).collect();
    if clusters.len() > 1 {
        findings.of(Check::Peers).error(
            "the nodes belong to different clusters",
            "Check the URLs. After a restore or a recovery, stop the nodes of the old cluster.",
        );
    } else if let Some(difference) = status::differing(&statuses) {
        findings
            .of(Check::Replicas)
            .error(
                "replicas differ at the same log index",
                "Keep the nodes' logs, and report the bug.",
            )
            .detail(difference)
            .runbook("KaiwaReplicasDiverged");
    }
}

fn compare_builds(surveys: &[NodeSurvey], findings: &mut Findings) {
    let build = |survey: &NodeSurvey| {
        let info = survey.metrics.as_ref().ok()?.series("kaiwa_build_info").next()?;
        Some(format!("{} ({})", info.label("version")?, info.label("commit")?))
    };
    let builds: BTreeSet<String> = surveys.iter().filter_map(build).collect();
    if builds.len() > 1 {
        findings
            .of(Check::Versions)
            .warning(
                "the nodes run different builds",
                "Finish the rolling upgrade, or roll it back.",
            )
            .detail(Vec::from_iter(builds).join(", "))
            .runbook("KaiwaVersionMismatch");
    }
}
