//! The checks' findings, and the report that presents them.

use std::collections::BTreeMap;
use std::fmt;

use clap::ValueEnum;
use serde::Serialize;

use crate::cli::counted;

/// The checks, in the order of the report. `docs/operators/doctor.md` describes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(super) enum Check {
    Configuration,
    Permissions,
    Certificates,
    Storage,
    Disk,
    Connection,
    Readiness,
    Peers,
    Quorum,
    Replicas,
    Versions,
    Clock,
    Limits,
    Encryption,
    Backup,
    Archive,
    Search,
    Delivery,
    Sites,
}

impl Check {
    fn requirement(self) -> &'static str {
        match self {
            Self::Configuration | Self::Permissions => "needs a valid configuration file (--config)",
            Self::Certificates | Self::Disk => "needs a valid configuration file or a running node",
            Self::Storage => "needs the valid configuration file of a stopped node, or a response from a running one",
            Self::Connection => "no node was queried",
            Self::Sites => "needs a running node with a standby site",
            _ => "needs a running member of the cluster",
        }
    }
}

/// The outcome of a check, from least to most severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Status {
    Skipped,
    Ok,
    Warning,
    Error,
}

/// A problem and its remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    severity: Status,
    /// Goes into the support bundle, so it must consist of fixed text and numbers.
    summary: String,
    /// Text from the deployment, such as a path or an error message. The support bundle omits it.
    detail: Option<String>,
    remedy: &'static str,
    /// The `cause` label of the alert whose runbook applies.
    runbook: Option<&'static str>,
}

impl Finding {
    pub(super) fn detail(&mut self, detail: impl fmt::Display) -> &mut Self {
        self.detail = Some(detail.to_string());
        self
    }

    pub(super) fn runbook(&mut self, alert: &'static str) -> &mut Self {
        self.runbook = Some(alert);
        self
    }
}

/// The findings of the checks that have run.
#[derive(Debug, Default)]
pub(super) struct Findings(BTreeMap<Check, CheckFindings>);

/// The findings of one check.
#[derive(Debug, Default)]
pub(super) struct CheckFindings {
    all: Vec<Finding>,
    /// What the check covered, if it could run only in part.
    pub(super) scope: Option<&'static str>,
}

impl CheckFindings {
    pub(super) fn add(&mut self, severity: Status, summary: impl Into<String>, remedy: &'static str) -> &mut Finding {
        let index = self.all.len();
        self.all.push(Finding {
            severity,
            summary: summary.into(),
            detail: None,
            remedy,
            runbook: None,
        });
        &mut self.all[index]
    }

    pub(super) fn error(&mut self, summary: impl Into<String>, remedy: &'static str) -> &mut Finding {
        self.add(Status::Error, summary, remedy)
    }

    pub(super) fn warning(&mut self, summary: impl Into<String>, remedy: &'static str) -> &mut Finding {
        self.add(Status::Warning, summary, remedy)
    }

    /// Drops repetitions, which arise when several nodes report a problem of the cluster.
    fn into_distinct(self) -> Vec<Finding> {
        let mut distinct = Vec::new();
        for finding in self.all {
            if !distinct.contains(&finding) {
                distinct.push(finding);
            }
        }
        distinct
    }
}

impl Findings {
    /// Marks `check` as run, and returns its findings.
    pub(super) fn of(&mut self, check: Check) -> &mut CheckFindings {
        self.0.entry(check).or_default()
    }

    pub(super) fn into_report(mut self, skip: &[Check]) -> Report {
        let mut checks = Vec::new();
        for &check in Check::value_variants() {
            let scope = self.0.get(&check).and_then(|found| found.scope);
            let (findings, skip_reason) = match self.0.remove(&check) {
                _ if skip.contains(&check) => (Vec::new(), Some("excluded by --skip")),
                None => (Vec::new(), Some(check.requirement())),
                Some(findings) => (findings.into_distinct(), None),
            };
            let status = match skip_reason {
                Some(_) => Status::Skipped,
                None => findings
                    .iter()
                    .map(|finding| finding.severity)
                    .fold(Status::Ok, Ord::max),
            };
            checks.push(CheckResult {
                check,
                status,
                skip_reason,
                scope,
                findings,
            });
        }
        let status = checks.iter().map(|check| check.status).fold(Status::Ok, Ord::max);
        Report { status, checks }
    }
}

/// The result of every check. Its serialization is the output of `--json`.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Report {
    pub(super) status: Status,
    checks: Vec<CheckResult>,
}

#[derive(Clone, Debug, Serialize)]
struct CheckResult {
    check: Check,
    status: Status,
    skip_reason: Option<&'static str>,
    scope: Option<&'static str>,
    findings: Vec<Finding>,
}

impl Report {
    pub(super) fn without_details(&self) -> Self {
        let mut report = self.clone();
        for finding in report.checks.iter_mut().flat_map(|check| &mut check.findings) {
            finding.detail = None;
        }
        report
    }

    fn count(&self, severity: Status) -> usize {
        let findings = self.checks.iter().flat_map(|check| &check.findings);
        findings.filter(|finding| finding.severity == severity).count()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for result in &self.checks {
            let name = format!("{:?}", result.check).to_lowercase();
            match result.skip_reason {
                Some(reason) => writeln!(f, "skipped  {name}: {reason}")?,
                None if result.findings.is_empty() => match result.scope {
                    Some(scope) => writeln!(f, "ok       {name}: {scope}")?,
                    None => writeln!(f, "ok       {name}")?,
                },
                None => {}
            }
            for finding in &result.findings {
                let severity = format!("{:?}", finding.severity).to_uppercase();
                writeln!(f, "{severity:<8} {name}: {}", finding.summary)?;
                for line in finding.detail.iter().flat_map(|detail| detail.lines()) {
                    writeln!(f, "           {line}")?;
                }
                writeln!(f, "           Remedy: {}", finding.remedy)?;
                if let Some(alert) = finding.runbook {
                    writeln!(
                        f,
                        "           Runbook: docs/operators/runbooks.md#{}",
                        alert.to_lowercase()
                    )?;
                }
            }
        }
        let (errors, warnings) = (self.count(Status::Error), self.count(Status::Warning));
        write!(f, "\n{}, {}", counted(errors, "error"), counted(warnings, "warning"))
    }
}
