//! The checks of a running node's metrics. Their thresholds are those of `ops/prometheus/alerts.yml`.

use ::cluster::descriptors::Descriptors;
use ::cluster::limits::DISK_LOW_MAX_BYTES;
use protocol::token::unix_now_s;

use super::metrics::{Sample, Scrape};
use super::report::{Check, CheckFindings, Findings, Status};

/// The remedy for a disk that is nearly full.
pub(super) const FREE_DISK_SPACE: &str =
    "Enlarge the volume or free space on it. Do not delete files in the data directory.";
const CERTIFICATE_WARNING_DAYS: i64 = 30;
/// The smallest open file limit that is not reported. Shells and some service managers default to 1,024 or 4,096.
const OPEN_FILES_MIN: u64 = 8_192;

/// A metric that indicates a problem when the magnitude of any of its series exceeds a value.
struct Threshold {
    check: Check,
    severity: Status,
    metric: &'static str,
    /// The value of the `state` label, for a metric that has one.
    state: Option<&'static str>,
    above: f64,
    /// Completes a sentence that starts with "node N".
    problem: &'static str,
    remedy: &'static str,
    alert: &'static str,
}

const THRESHOLDS: &[Threshold] = &[
    Threshold {
        check: Check::Storage,
        severity: Status::Error,
        metric: "kaiwa_storage_errors_total",
        state: None,
        above: 0.0,
        problem: "has had disk I/O errors since it started",
        remedy: "Check the disk and the kernel log. Restart the node after the repair.",
        alert: "KaiwaStorageErrors",
    },
    Threshold {
        check: Check::Storage,
        severity: Status::Warning,
        metric: "kaiwa_storage_corruptions_total",
        state: None,
        above: 0.0,
        problem: "has found corrupt files since it started",
        remedy: "Check the disk. A node with peers repairs itself. On a single node, take a backup before a restart.",
        alert: "KaiwaDataCorruption",
    },
    Threshold {
        check: Check::Storage,
        severity: Status::Warning,
        metric: "kaiwa_storage_compaction_failing",
        state: None,
        above: 0.0,
        problem: "cannot compact its key-value store",
        remedy: "Find the cause in the node's log. A compaction needs free space for a copy of the store.",
        alert: "KaiwaCompactionFailing",
    },
    Threshold {
        check: Check::Replicas,
        severity: Status::Error,
        metric: "kaiwa_raft_divergences_total",
        state: None,
        above: 0.0,
        problem: "has found a diverged replica since it started",
        remedy: "Keep the node's log, test the machine's memory, and report the bug.",
        alert: "KaiwaReplicasDiverged",
    },
    Threshold {
        check: Check::Replicas,
        severity: Status::Warning,
        metric: "kaiwa_raft_replication_lag_entries",
        state: None,
        above: 10_000.0,
        problem: "has a follower that is more than 10,000 entries behind",
        remedy: "Check the follower's disk and network.",
        alert: "KaiwaReplicationLagHigh",
    },
    Threshold {
        check: Check::Replicas,
        severity: Status::Warning,
        metric: "kaiwa_tenant_move_age_seconds",
        state: None,
        above: 1_800.0,
        problem: "reports a tenant move that has run for over 30 minutes",
        remedy: "Run `kaiwa cluster moves`.",
        alert: "KaiwaTenantMoveStuck",
    },
    Threshold {
        check: Check::Clock,
        severity: Status::Error,
        metric: "kaiwa_raft_clock_skew_seconds",
        state: None,
        above: 0.5,
        problem: "has a clock that is more than 500 ms off its peers' clocks",
        remedy: "Synchronize all machines with NTP.",
        alert: "KaiwaClockSkew",
    },
    Threshold {
        check: Check::Encryption,
        severity: Status::Error,
        metric: "kaiwa_data_keys",
        state: Some("unavailable"),
        above: 0.0,
        problem: "lacks the key to some tenants' secrets",
        remedy: "Add the missing key to `encryption.keys`, and reload the configuration.",
        alert: "KaiwaEncryptionKeyMissing",
    },
    Threshold {
        check: Check::Encryption,
        severity: Status::Warning,
        metric: "kaiwa_data_keys",
        state: Some("unwrapped"),
        above: 0.0,
        problem: "stores tenants' secrets without encryption",
        remedy: "Set `encryption.keys` on all nodes, and run `kaiwa cluster rotate-key`.",
        alert: "KaiwaSecretsNotEncrypted",
    },
    Threshold {
        check: Check::Backup,
        severity: Status::Warning,
        metric: "kaiwa_log_archive_lag_seconds",
        state: None,
        above: 600.0,
        problem: "reports that the archived log is more than 10 minutes behind",
        remedy: "Check the location and the credentials in `[log_archive]`.",
        alert: "KaiwaLogArchiveLagHigh",
    },
    Threshold {
        check: Check::Archive,
        severity: Status::Warning,
        metric: "kaiwa_archive_unsealed_age_seconds",
        state: None,
        above: 10_800.0,
        problem: "has conversations that have waited over 3 hours to be archived",
        remedy: "Run `kaiwa archive status`, and check the archive's store.",
        alert: "KaiwaArchiveLagHigh",
    },
    Threshold {
        check: Check::Search,
        severity: Status::Warning,
        metric: "kaiwa_index_lag_seconds",
        state: None,
        above: 300.0,
        problem: "has a search index that is more than 5 minutes behind",
        remedy: "Run `kaiwa reindex --status` to see the cause.",
        alert: "KaiwaIndexLagHigh",
    },
    Threshold {
        check: Check::Search,
        severity: Status::Warning,
        metric: "kaiwa_index_errors_total",
        state: None,
        above: 0.0,
        problem: "has had search index errors since it started",
        remedy: "Run `kaiwa reindex --status` to see whether they persist.",
        alert: "KaiwaIndexErrors",
    },
    Threshold {
        check: Check::Delivery,
        severity: Status::Warning,
        metric: "kaiwa_mailbox_failing",
        state: None,
        above: 0.0,
        problem: "reports a failing mailbox",
        remedy: "Check the mailbox's server and credentials.",
        alert: "KaiwaMailboxFailing",
    },
    Threshold {
        check: Check::Delivery,
        severity: Status::Warning,
        metric: "kaiwa_channel_failing",
        state: None,
        above: 0.0,
        problem: "reports a failing messaging account",
        remedy: "Check the account's settings and credentials.",
        alert: "KaiwaChannelFailing",
    },
    Threshold {
        check: Check::Delivery,
        severity: Status::Warning,
        metric: "kaiwa_webhook_lag_seconds",
        state: None,
        above: 3_600.0,
        problem: "has webhook events that are more than an hour late",
        remedy: "Check the webhook's endpoint.",
        alert: "KaiwaWebhookLagHigh",
    },
    Threshold {
        check: Check::Delivery,
        severity: Status::Warning,
        metric: "kaiwa_stream_lag_seconds",
        state: None,
        above: 3_600.0,
        problem: "has stream events that are more than an hour late",
        remedy: "Check the stream's broker.",
        alert: "KaiwaStreamLagHigh",
    },
];

fn is_copy(repair: &Sample) -> bool {
    repair.label("part") == Some("copy")
}

/// Returns whether the node has no peers and started from a copy of its data.
pub(super) fn started_from_copy(scrape: &Scrape) -> bool {
    let mut repairs = scrape.series("kaiwa_storage_repairs_total");
    repairs.any(|sample| is_copy(sample) && sample.value > 0.0)
}

pub(super) fn check(node: u64, scrape: &Scrape, findings: &mut Findings) {
    for rule in THRESHOLDS {
        let found = findings.of(rule.check);
        let exceeds = |sample: &&Sample| sample.label("state") == rule.state && sample.value.abs() > rule.above;
        let series: Vec<String> = scrape.series(rule.metric).filter(exceeds).map(describe).collect();
        if !series.is_empty() {
            found
                .add(rule.severity, format!("node {node} {}", rule.problem), rule.remedy)
                .detail(series.join("\n"))
                .runbook(rule.alert);
        }
    }
    let repairs = scrape
        .series("kaiwa_storage_repairs_total")
        .filter(|sample| !is_copy(sample));
    let repairs: Vec<String> = repairs.filter(|sample| sample.value > 0.0).map(describe).collect();
    if !repairs.is_empty() {
        findings
            .of(Check::Storage)
            .warning(
                format!("node {node} has repaired damaged files since it started"),
                "Check the disk and the kernel log. Replace the disk if this recurs.",
            )
            .detail(repairs.join("\n"))
            .runbook("KaiwaStorageRepaired");
    }
    let found = findings.of(Check::Certificates);
    for sample in scrape.series("kaiwa_tls_cert_not_after_timestamp_seconds") {
        let purpose = if sample.label("cert") == Some("api") {
            "HTTPS"
        } else {
            "cluster"
        };
        certificate_expiry(
            &format!("the {purpose} certificate that node {node} has loaded"),
            sample.value as i64,
            found,
        );
    }
    let found = findings.of(Check::Disk);
    if let Some(free) = scrape.value("kaiwa_storage_free_bytes")
        && free < DISK_LOW_MAX_BYTES as f64
    {
        let summary = format!("node {node} has {} MiB of free disk space", (free as u64) >> 20);
        found.warning(summary, FREE_DISK_SPACE).runbook("KaiwaDiskFillingUp");
    }
    if let (Some(open), Some(limit)) = (scrape.value("process_open_fds"), scrape.value("process_max_fds")) {
        open_files(node, open as u64, limit as u64, findings.of(Check::Limits));
    }
}

fn describe(sample: &Sample) -> String {
    let labels: Vec<String> = sample
        .labels
        .iter()
        .map(|(name, value)| format!(" {name}={value}"))
        .collect();
    format!("{}{}: {}", sample.name, labels.concat(), sample.value)
}

fn open_files(node: u64, open: u64, limit: u64, found: &mut CheckFindings) {
    let summary = if open > limit / 5 * 4 {
        format!("node {node} uses {open} of its {limit} file descriptors")
    } else if limit < OPEN_FILES_MIN {
        let clients = Descriptors { limit }.for_clients();
        format!("the open file limit of node {node} is {limit}, which allows only {clients} connections")
    } else {
        return;
    };
    let remedy = "Raise the hard limit (`LimitNOFILE` with systemd), and restart the node.";
    found.warning(summary, remedy).runbook("KaiwaFileDescriptorsLow");
}

/// Reports a certificate that has expired or expires soon. `name` must be fixed text.
pub(super) fn certificate_expiry(name: &str, not_after_unix: i64, found: &mut CheckFindings) {
    let remedy = "Replace the certificate, and run `kaiwa config reload`. With the Helm chart, restart the pods.";
    let finding = match (not_after_unix - unix_now_s() as i64).div_euclid(86_400) {
        CERTIFICATE_WARNING_DAYS.. => return,
        ..0 => found.error(format!("{name} has expired"), remedy),
        days => found.warning(
            format!(
                "{name} expires within {}",
                crate::cli::counted(days as usize + 1, "day")
            ),
            remedy,
        ),
    };
    finding.runbook("KaiwaCertificateExpiring");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_threshold_agrees_with_its_alert() {
        let alerts = include_str!("../../../../ops/prometheus/alerts.yml");
        for rule in THRESHOLDS {
            let (_, rest) = alerts
                .split_once(&format!("cause: {} }}\n", rule.alert))
                .expect(rule.alert);
            let expression = rest.lines().next().unwrap();
            assert!(expression.contains(rule.metric), "{expression}");
            assert!(expression.ends_with(&format!("> {}'", rule.above)), "{expression}");
        }
    }

    #[test]
    fn a_repair_is_a_warning() {
        for (value, expected) in [(0, Status::Ok), (1, Status::Warning)] {
            let scrape = Scrape::parse(&format!("kaiwa_storage_repairs_total{{part=\"log\"}} {value}")).unwrap();
            let mut findings = Findings::default();
            check(1, &scrape, &mut findings);
            assert_eq!(findings.into_report(&[]).status, expected);
        }
    }

    #[test]
    fn each_threshold_is_reported_only_when_exceeded() {
        for rule in THRESHOLDS {
            let labels = rule
                .state
                .map(|state| format!("{{state={state:?}}}"))
                .unwrap_or_default();
            for (value, expected) in [(rule.above, Status::Ok), (rule.above + 1.0, rule.severity)] {
                let scrape = Scrape::parse(&format!("{}{labels} {value}", rule.metric)).unwrap();
                let mut findings = Findings::default();
                check(1, &scrape, &mut findings);
                assert_eq!(findings.into_report(&[]).status, expected, "{}", rule.metric);
            }
        }
    }
}
