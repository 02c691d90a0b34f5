//! The support bundle.
//!
//! It is built from allowlists: numbers, booleans and text that kaiwa defines. No file or response is copied whole, so a
//! new setting, field or metric label cannot leak. Logs and error messages are left out, because they can quote anything.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

use api::admin::backups::RecordedBackup;
use engine::archive::status::NodeArchiveStatus;
use flate2::Compression;
use flate2::write::GzEncoder;
use protocol::status::ShardBody;
use protocol::token::unix_now_s;
use runtime::config::NodeConfig;
use runtime::config::kinds::Kind;
use runtime::config::settings::SETTINGS;
use serde_json::{Value, json};

use super::metrics::Scrape;
use super::report::Report;
use super::survey::NodeSurvey;

/// The metric labels whose values are numbers or constants in the source code.
const FIXED_LABELS: &[&str] = &[
    "actor_type",
    "budget",
    "cert",
    "commit",
    "damage",
    "direction",
    "file",
    "invariant",
    "kind",
    "le",
    "limit",
    "listener",
    "method",
    "op",
    "outcome",
    "peer",
    "purpose",
    "reason",
    "result",
    "route",
    "scope",
    "shard",
    "stage",
    "state",
    "status",
    "step",
    "transport",
    "version",
    "worker",
];

/// Writes the bundle to a new file that only this user can read.
pub(super) fn write(
    path: &Path,
    report: &Report,
    config: Option<&NodeConfig>,
    surveys: &[NodeSurvey],
) -> anyhow::Result<()> {
    let file = ::cluster::private::create_file(path)?;
    let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
    let report = report.without_details();
    append(&mut archive, "report.txt", &report.to_string())?;
    append(&mut archive, "report.json", &serde_json::to_string_pretty(&report)?)?;
    append(&mut archive, "system.json", &format!("{:#}", system()))?;
    if let Some(config) = config {
        append(&mut archive, "settings.txt", &settings(config))?;
    }
    let mut pseudonyms = Pseudonyms::default();
    for survey in surveys {
        let node = survey.status.node;
        append(
            &mut archive,
            &format!("node-{node}/status.json"),
            &format!("{:#}", status(survey)),
        )?;
        if let Ok(scrape) = &survey.metrics {
            append(
                &mut archive,
                &format!("node-{node}/metrics.txt"),
                &metrics(scrape, &mut pseudonyms),
            )?;
        }
    }
    Ok(archive.into_inner()?.finish()?.sync_all()?)
}

fn append(archive: &mut tar::Builder<impl Write>, name: &str, text: &str) -> std::io::Result<()> {
    let content = format!("{text}\n");
    let mut header = tar::Header::new_gnu();
    header.set_size(content.len() as u64);
    header.set_mode(0o600);
    header.set_mtime(unix_now_s());
    archive.append_data(&mut header, format!("kaiwa-support/{name}"), content.as_bytes())
}

fn system() -> Value {
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").ok();
    json!({
        "created_at": jiff::Timestamp::now().to_string(),
        "version": env!("CARGO_PKG_VERSION"),
        "data_format": routing::command::FORMAT,
        "os": std::env::consts::OS,
        "arch": std::env::consts::ARCH,
        "kernel": kernel.as_deref().map(str::trim),
        "cpus": std::thread::available_parallelism().ok(),
    })
}

fn settings(config: &NodeConfig) -> String {
    let mut lines = Vec::new();
    for setting in SETTINGS {
        let Some(value) = config.given.get(&setting.path()) else {
            continue;
        };
        let is_allowed = value == setting.default
            || matches!(
                setting.kind,
                Kind::Integer(..) | Kind::Flag(_) | Kind::Choice(..) | Kind::Allowance(_)
            );
        lines.push(format!(
            "{} = {}",
            setting.path(),
            if is_allowed { value.as_str() } else { "[set]" }
        ));
    }
    lines.join("\n")
}

fn status(survey: &NodeSurvey) -> Value {
    let status = &survey.status;
    let backups = survey
        .backups
        .as_ref()
        .map(|history| Vec::from_iter(history.backups.iter().map(backup)));
    let archives = survey
        .archive
        .as_ref()
        .map(|all| Vec::from_iter(all.nodes.iter().map(archive)));
    json!({
        "node": status.node,
        "cluster": status.cluster,
        "ready": survey.readiness.is_ok(),
        "nodes": Vec::from_iter(status.nodes.keys()),
        "reachable": Vec::from_iter(status.versions.keys()),
        "draining": status.draining,
        "non_voting": status.non_voting,
        "replicas": status.replicas,
        "remote_shards": status.remote_shards,
        "shards": Vec::from_iter(status.shards.iter().map(replica)),
        "backups": backups.ok(),
        "archive": archives.ok(),
    })
}

fn replica(replica: &ShardBody) -> Value {
    json!({
        "shard": replica.shard,
        "role": replica.role,
        "term": replica.term,
        "leader": replica.leader,
        "voters": replica.voters,
        "learners": replica.learners,
        "last_index": replica.last_index,
        "commit_index": replica.commit_index,
        "applied_index": replica.applied_index,
        "snapshot_index": replica.snapshot_index,
        "purged_index": replica.purged_index,
        "version": replica.version,
        "closed": replica.closed.is_some(),
        "pending": replica.pending,
        "lag": replica.lag,
    })
}

fn backup(backup: &RecordedBackup) -> Value {
    json!({
        "finished_at_ms": backup.finished_at_ms,
        "duration_ms": backup.run.duration_ms,
        "encrypted": backup.run.encrypted,
        "failed": backup.run.error.is_some(),
    })
}

fn archive(archive: &NodeArchiveStatus) -> Value {
    json!({
        "node": archive.node,
        "shared": archive.shared,
        "objects": archive.objects,
        "bytes": archive.bytes,
        "pending_bytes": archive.pending_bytes,
        "unsealed_conversations": archive.unsealed_conversations,
        "damaged_objects": archive.damaged.len(),
    })
}

/// Numbers that replace label values, so that series stay distinct and comparable across nodes. Unlike a hash, a number
/// cannot confirm a guessed name.
#[derive(Default)]
struct Pseudonyms(BTreeMap<String, usize>);

impl Pseudonyms {
    fn label(&mut self, name: &str, value: &str) -> String {
        if FIXED_LABELS.contains(&name) {
            return format!("{name}=\"{value}\"");
        }
        let next = self.0.len() + 1;
        format!("{name}=\"redacted-{}\"", self.0.entry(value.to_owned()).or_insert(next))
    }
}

fn metrics(scrape: &Scrape, pseudonyms: &mut Pseudonyms) -> String {
    let mut lines = Vec::new();
    for sample in &scrape.0 {
        let labels: Vec<String> = sample
            .labels
            .iter()
            .map(|(name, value)| pseudonyms.label(name, value))
            .collect();
        lines.push(format!("{}{{{}}} {}", sample.name, labels.join(","), sample.value));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_outside_the_allowlist_get_stable_pseudonyms() {
        let mut pseudonyms = Pseudonyms::default();
        let mut redact = |line: &str| metrics(&Scrape::parse(line).unwrap(), &mut pseudonyms);
        assert_eq!(
            redact(r#"waiting{tenant="acme",queue="vip",shard="2"} 3"#),
            r#"waiting{tenant="redacted-1",queue="redacted-2",shard="2"} 3"#
        );
        assert_eq!(redact(r#"added{later="vip"} 1"#), r#"added{later="redacted-2"} 1"#);
    }
}
