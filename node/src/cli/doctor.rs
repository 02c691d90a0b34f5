//! `kaiwa doctor`: checks a deployment without changing it, and writes a support bundle.
//!
//! [`host`] examines this machine's files, and needs no running node. [`survey`] queries the nodes, and [`nodes`] and
//! [`thresholds`] judge their responses.
//!
//! A finding has a summary of fixed text and numbers, and a detail that can quote anything. The support bundle takes
//! only the summary.

mod bundle;
mod host;
mod metrics;
mod nodes;
mod report;
mod survey;
mod thresholds;

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, anyhow};
use clap::Args;
use futures::future::join_all;
use runtime::config::NodeConfig;

use self::report::{Check, Findings, Status};
use self::survey::NodeSurvey;
use super::admin::{Admin, AdminArgs, KeyArg, local_url};
use super::{CliError, duration, print_json, print_line};

const DEFAULT_CONFIG: &str = "/etc/kaiwa/node.toml";
const DEFAULT_ADMIN_URL: &str = "http://127.0.0.1:9000";

#[derive(Debug, Args)]
pub(super) struct DoctorArgs {
    /// Configuration file of this machine's node. Defaults to `/etc/kaiwa/node.toml`, if it exists. Variables are also
    /// read from the file `environment` in the same directory
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// URL of a node's admin API. List all nodes, separated by commas, to check and compare them. Defaults to the node of
    /// the configuration file
    #[arg(long, value_name = "URL", env = "KAIWA_ADMIN_URL", value_delimiter = ',')]
    admin: Vec<String>,
    #[command(flatten)]
    key: KeyArg,
    /// Check only this machine, for example before the node's first start
    #[arg(long)]
    offline: bool,
    /// Check only the running nodes, and ignore this machine's files
    #[arg(long, conflicts_with_all = ["offline", "config"])]
    remote: bool,
    /// Checks to leave out of the report and the exit code, separated by commas
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    skip: Vec<Check>,
    /// Also exit with code 1 if there are warnings
    #[arg(long)]
    strict: bool,
    /// Age above which the last successful backup is reported
    #[arg(long, value_name = "DURATION", default_value = "26h", value_parser = duration)]
    max_backup_age: Duration,
    /// Time to wait for each response
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration)]
    timeout: Duration,
    /// Print the report as JSON
    #[arg(long)]
    json: bool,
    /// Write a support bundle without secrets or customer data to this new `.tar.gz` file
    #[arg(long, value_name = "FILE")]
    bundle: Option<PathBuf>,
}

impl DoctorArgs {
    fn config_file(&self) -> Option<PathBuf> {
        let default = PathBuf::from(DEFAULT_CONFIG);
        // A file that this user may not look at is reported, not ignored.
        let use_default = !self.remote && (self.offline || default.try_exists().unwrap_or(true));
        self.config.clone().or(use_default.then_some(default))
    }

    fn clients(&self, config: Option<&NodeConfig>) -> Result<Vec<Admin>, CliError> {
        let configured = config.and_then(|config| config.auth.admin_keys.first());
        let key = self.key.key.clone().or(configured.map(|key| key.key.clone()));
        // The invalid configuration, or its lack of a key, is already a finding.
        if self.offline || (key.is_none() && self.config_file().is_some()) {
            return Ok(Vec::new());
        }
        let mut urls = self.admin.clone();
        if urls.is_empty() {
            urls.push(config.map_or(DEFAULT_ADMIN_URL.to_owned(), |config| local_url(&config.node)));
        }
        let key = KeyArg { key };
        let client = |admin: String| {
            Admin::new(&AdminArgs {
                admin,
                key: key.clone(),
            })
        };
        urls.into_iter()
            .map(|url| Ok(client(url)?.with_timeout(self.timeout)))
            .collect()
    }
}

pub(super) async fn run(args: &DoctorArgs) -> Result<(), CliError> {
    let mut findings = Findings::default();
    let config = args.config_file().and_then(|file| host::check(&file, &mut findings));
    let clients = args.clients(config.as_ref())?;
    let (mut surveys, mut failures) = (Vec::new(), Vec::new());
    for response in join_all(clients.iter().map(|admin| NodeSurvey::take(admin, args.timeout))).await {
        match response {
            Ok(survey) => surveys.push(survey),
            Err(error) => failures.push(error),
        }
    }
    nodes::check(&surveys, &failures, args.max_backup_age, &mut findings);
    if let Some(config) = &config
        && !args.offline
        && surveys.iter().all(|node| node.status.node != config.node.id.0)
    {
        host::connect_to_peers(config, args.timeout, &mut findings).await;
    }

    let report = findings.into_report(&args.skip);
    match args.json {
        true => print_json(&report)?,
        false => print_line(&report.to_string()),
    }
    if let Some(path) = &args.bundle {
        bundle::write(path, &report, config.as_ref(), &surveys)
            .with_context(|| format!("cannot write {}", path.display()))?;
        let _ = writeln!(std::io::stderr(), "wrote the support bundle {}", path.display());
    }
    let is_down = surveys.is_empty()
        && failures
            .iter()
            .all(|error| matches!(error, CliError::Unreachable { .. }));
    match (failures.into_iter().next(), report.status) {
        (Some(unreachable), _) if is_down => Err(unreachable),
        (_, Status::Error) => Err(anyhow!("the deployment has errors").into()),
        (_, Status::Warning) if args.strict => Err(anyhow!("the deployment has warnings").into()),
        _ => Ok(()),
    }
}
