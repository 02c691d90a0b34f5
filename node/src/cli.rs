//! Command definitions, dispatch and error reporting. The doc comments of clap types become `--help` and
//! `docs/reference/cli.md`.
//!
//! Errors are printed without a backtrace. The exit codes are:
//!
//! - 0: success.
//! - 1: the operation failed or was rejected.
//! - 2: invalid arguments or an invalid file.
//! - 3: the node is unreachable.
//! - 4: the node's storage failed.

mod admin;
mod archive;
mod audit;
mod backup;
mod balance;
mod campaign;
mod catch_up;
mod cluster;
#[cfg(feature = "full")]
mod demo;
mod doctor;
mod drain;
mod explain;
#[cfg(feature = "full")]
mod export;
mod feed;
#[cfg(feature = "full")]
mod import;
mod join;
#[cfg(feature = "full")]
mod mcp;
#[cfg(feature = "full")]
mod model;
#[cfg(feature = "full")]
mod plan;
mod policy;
#[cfg(feature = "full")]
mod practice;
mod reindex;
mod replay;
mod report;
mod sharding;
mod site;
#[cfg(feature = "full")]
mod start;
mod status;
mod tenant;
mod tenant_lifecycle;
mod token;
#[cfg(feature = "full")]
mod translations;
mod user;

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, CommandFactory, Parser, Subcommand};
use clap_complete::Shell;

use ::cluster::transport::tls::{TlsError, certificate_expiry_unix};
use ::policy::tenant_file::TenantFileErrors;
use ::policy::toml_input::duration_ms;
use gateway::listener::TlsCertificateStore;
use protocol::status::ReloadBody;
use protocol::token::unix_now_s;
use runtime::certificate::BETWEEN_NODES;
use runtime::certificate::Certificate;
use runtime::certificate::FOR_CLIENTS;
use runtime::config::ConfigErrors;
use runtime::config::NodeConfig;
use runtime::config::reference;
use server::StopCondition;
use server::StorageFailed;

/// The output of `--version`. `cargo xtask dist` rejects a binary with anything after the number.
const VERSION: &str = match cfg!(feature = "full") {
    true => env!("CARGO_PKG_VERSION"),
    false => concat!(env!("CARGO_PKG_VERSION"), " (only for measurements)"),
};

/// A distributed routing cluster for live chat and contact centers.
///
/// Exit codes: 0 on success, 1 if the operation failed or was rejected, 2 for invalid arguments or an invalid file, 3
/// if the node is unreachable, and 4 if the node's storage failed.
#[derive(Debug, Parser)]
#[command(name = "kaiwa", version = VERSION, propagate_version = true, arg_required_else_help = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a local demo cluster with a sample tenant and simulated customers
    #[cfg(feature = "full")]
    Demo(demo::DemoArgs),
    /// Run a single-node cluster without writing a configuration file, and print a link that creates the owner's account
    #[cfg(feature = "full")]
    Start(start::StartArgs),
    /// Run a node from a configuration file
    Serve {
        #[command(flatten)]
        args: ServeArgs,
        /// Form or join a cluster without `kaiwa cluster init` and `add-node`. List the hosts of the initial nodes,
        /// separated by commas, in the same order on every node. A cluster of several nodes needs at least two hosts.
        /// All nodes must use the same ports and first admin key
        #[arg(long, value_name = "HOST", value_delimiter = ',')]
        join: Vec<String>,
    },
    /// Check a deployment, print a remedy for each problem, and optionally write a support bundle.
    ///
    /// The checks of the configuration, certificates and data directory also work while the node is down. The exit code
    /// is 0 if no check found an error, 1 if one did, and 3 if no node responded.
    Doctor(doctor::DoctorArgs),
    /// Run the SIP bridge that connects a voice line's phone calls to the cluster.
    ///
    /// The bridge works with Kamailio and rtpengine. It plays hold music, rings agents, and mixes and records calls.
    #[cfg(feature = "full")]
    Bridge(bridge::BridgeArgs),
    /// Initialize, inspect and manage a cluster
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Inspect the standby site, switch over to it, or promote it after a disaster
    #[command(subcommand)]
    Site(site::SiteCommand),
    /// Run the witness that keeps two sites from being active at once. It belongs at a third site
    Witness {
        /// Configuration file. Only `node.id`, `node.data_dir`, `node.cluster_listen`, `node.admin_listen`, `[tls]` and `[log]` are used
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
    },
    /// Inspect, seal and verify the archive of closed conversations
    #[command(subcommand)]
    Archive(archive::ArchiveCommand),
    /// Create, verify and prune backups
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Restore a backup into the data directory of a node.
    ///
    /// The restored nodes form a new cluster. Run this command for each node with the same `--node` options, then start
    /// all nodes.
    Restore(backup::RestoreArgs),
    /// Validate, reload and print node configuration
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Lint, compare, apply and roll back a tenant's routing policy
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    /// Create, validate, load, show and export tenants
    #[command(subcommand)]
    Tenant(tenant::TenantCommand),
    /// Invite people and recover their accounts
    #[command(subcommand)]
    User(user::UserCommand),
    /// Export and verify a tenant's audit log
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    /// Send an outbound campaign message to a list of recipients, respecting their quiet hours and the agents'
    /// capacity.
    ///
    /// Progress is saved next to the recipient list, in a file with the same name plus `.done`. Run the command again
    /// to resume an interrupted campaign.
    Campaign(campaign::CampaignArgs),
    /// Print a tenant's event feed in order, as one JSON object per line
    Feed(feed::FeedArgs),
    /// Import contacts, conversations, canned responses and articles from another help desk.
    ///
    /// Nothing is sent to customers. Each record is stored only once, so run the command again to resume an interrupted
    /// import. A report file lists every record that was left out or adapted. The exit code is 1 if a record failed.
    #[cfg(feature = "full")]
    Import(Box<import::ImportArgs>),
    /// Run a Model Context Protocol (MCP) server on standard input and output.
    ///
    /// The server gives an AI assistant tools that act with the permissions of one agent or supervisor.
    #[cfg(feature = "full")]
    Mcp(mcp::McpArgs),
    /// Export past traffic and simulate it under other routing policies
    #[command(subcommand)]
    Replay(replay::ReplayCommand),
    /// Forecast volume, compute staffing and generate schedules, from CSV files or on a cluster
    #[command(subcommand)]
    #[cfg(feature = "full")]
    Plan(plan::PlanCommand),
    /// Report KPIs such as service level, wait time, handling time and occupancy
    Report(report::ReportArgs),
    /// Export a tenant's facts for analytics
    #[command(subcommand)]
    #[cfg(feature = "full")]
    Export(export::ExportCommand),
    /// Start a training session for a new agent, with simulated customers in a separate tenant
    #[cfg(feature = "full")]
    Practice(practice::PracticeArgs),
    /// Issue access tokens for customers, agents and supervisors
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Explain why a conversation was routed to an agent, or why it is still waiting
    Explain(explain::ExplainArgs),
    /// Rebuild the search index while the cluster serves, and show the progress.
    ///
    /// With the embedded engine, each node has its own index, and this rebuilds the one of the node that it connects
    /// to. The rebuild continues if the command is interrupted or the node restarts.
    Reindex(reindex::ReindexArgs),
    /// Manage the embedding models for semantic search
    #[command(subcommand)]
    #[cfg(feature = "full")]
    Model(model::ModelCommand),
    /// Export the built-in text for translation, and validate translations
    #[command(subcommand)]
    #[cfg(feature = "full")]
    Translations(translations::TranslationsCommand),
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
    /// Write a man page for each command, for use in packages
    #[command(hide = true)]
    ManPages {
        /// Output directory
        dir: PathBuf,
    },
}

#[derive(Debug, Args)]
struct ServeArgs {
    /// Node configuration file. `kaiwa config default` prints a template
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Stop when standard input closes, so that the node does not outlive the process that started it
    #[arg(long)]
    until_stdin_closes: bool,
}

#[derive(Debug, Subcommand)]
enum ConfigCommand {
    /// Validate a node configuration file, including environment variable overrides, and report all errors
    Check {
        /// Node configuration file to validate
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Make a running node reload its configuration file, and print the settings that changed
    Reload {
        #[command(flatten)]
        admin: admin::AdminArgs,
        /// Print the changes without applying them
        #[arg(long)]
        dry_run: bool,
    },
    /// Print a configuration file with the essential settings and comments
    Default,
    /// Print reference documentation for all node settings as Markdown
    Reference,
}

fn duration(text: &str) -> Result<Duration, String> {
    let ms = duration_ms(text).ok_or("expected a duration such as 30s, 5m or 1h30m")?;
    Ok(Duration::from_millis(ms))
}

/// How long the process waits for remaining background tasks after a command finishes.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// An error that ends a command. The variant determines the exit code.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    /// The node configuration is invalid.
    #[error("{0}")]
    Config(#[from] ConfigErrors),
    /// The tenant file is invalid.
    #[error("{0}")]
    TenantFile(#[from] TenantFileErrors),
    /// The arguments are invalid, or an input file is unreadable or invalid.
    #[error("{0}")]
    Usage(String),
    /// The node could not be reached, or the connection failed before the response was complete.
    #[error("{url} is unreachable: {reason}")]
    Unreachable {
        /// The base URL of the node's admin API.
        url: String,
        /// The root cause, such as `Connection refused`.
        reason: String,
    },
    /// The node returned an error response.
    #[error("{0}")]
    Refused(admin::ApiError),
    /// A storage failure stopped the node that was running in this process.
    #[error("{0}")]
    Storage(#[from] StorageFailed),
    /// The command failed for a reason that no other variant covers.
    #[error("{0:#}")]
    Failed(#[from] anyhow::Error),
}

impl CliError {
    fn exit_code(&self) -> u8 {
        match self {
            Self::Refused(_) | Self::Failed(_) => 1,
            Self::Config(_) | Self::TenantFile(_) | Self::Usage(_) => 2,
            Self::Unreachable { .. } => 3,
            Self::Storage(_) => 4,
        }
    }
}

/// Parses the process's arguments, runs the command, and returns its exit code. Errors are printed to standard error.
pub(crate) fn main() -> ExitCode {
    ::cluster::private::restrict_umask();
    // For every command, because `restore` and `cluster recover` also depend on `runtime::next_format`.
    let _failpoints = ::cluster::failpoints::ENABLED.then(fail::FailScenario::setup);
    match run(Cli::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(io::stderr(), "kaiwa: {error}");
            ExitCode::from(error.exit_code())
        }
    }
}

fn run(cli: Cli) -> Result<(), CliError> {
    match cli.command {
        #[cfg(feature = "full")]
        Command::Demo(args) => demo::run(args),
        #[cfg(feature = "full")]
        Command::Start(args) => start::run(&args),
        Command::Serve { args, join } if join.is_empty() => serve(args, async { Ok(()) }),
        Command::Serve { args, join } => {
            let joiner = join::Joiner::new(&NodeConfig::load(&args.config)?, &join)?;
            serve(args, joiner.run())
        }
        Command::Doctor(args) => block_on(doctor::run(&args))?,
        #[cfg(feature = "full")]
        Command::Bridge(args) => Ok(block_on(bridge::run(args))??),
        Command::Cluster(command) => cluster::run(command),
        Command::Site(command) => block_on(site::run(command))?,
        Command::Witness { config } => {
            let config = NodeConfig::load(&config)?;
            runtime::logging::install(&config.log).map_err(anyhow::Error::from)?;
            Ok(block_on(server::witness::run(config))??)
        }
        Command::Archive(command) => block_on(archive::run(command))?,
        Command::Backup(command) => backup::run(command),
        Command::Restore(args) => backup::restore(&args),
        Command::Config(command) => config(command),
        Command::Policy(command) => policy::run(command),
        Command::Tenant(command) => tenant::run(command),
        Command::Replay(command) => replay::run(command),
        #[cfg(feature = "full")]
        Command::Plan(command) => plan::run(&command),
        Command::User(command) => user::run(command),
        Command::Audit(command) => audit::run(command),
        Command::Campaign(args) => campaign::run(&args),
        Command::Feed(args) => feed::run(&args),
        #[cfg(feature = "full")]
        Command::Import(args) => import::run(&args),
        #[cfg(feature = "full")]
        Command::Mcp(args) => mcp::run(args),
        Command::Report(args) => report::run(&args),
        #[cfg(feature = "full")]
        Command::Export(command) => block_on(export::run(command))?,
        Command::Token(command) => token::run(command),
        #[cfg(feature = "full")]
        Command::Practice(args) => practice::run(args),
        Command::Explain(args) => block_on(explain::run(&args))?,
        Command::Reindex(args) => block_on(reindex::run(&args))?,
        #[cfg(feature = "full")]
        Command::Model(command) => block_on(model::run(command))?,
        #[cfg(feature = "full")]
        Command::Translations(command) => translations::run(command),
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "kaiwa", &mut script);
            print_line(&String::from_utf8_lossy(&script));
            Ok(())
        }
        Command::ManPages { dir } => {
            let written = clap_mangen::generate_to(Cli::command(), &dir);
            written.map_err(|error| CliError::Usage(format!("{}: {error}", dir.display())))
        }
    }
}

/// Runs a node until it stops. The future `beside` runs concurrently, and stops the node if it returns an error.
fn serve(args: ServeArgs, beside: impl Future<Output = Result<(), CliError>>) -> Result<(), CliError> {
    let config = NodeConfig::load(&args.config)?;
    runtime::logging::install(&config.log).map_err(anyhow::Error::from)?;
    if ::cluster::failpoints::ENABLED {
        tracing::warn!("this build has failpoints enabled, which allow fault injection; do not use it in production");
    }
    let until = StopCondition {
        stdin_closes: args.until_stdin_closes,
    };
    let ended = block_on(async {
        tokio::select! {
            ended = server::run(config, args.config, until) => Ok(ended),
            Err(error) = beside => Err(error),
        }
    })??;
    ended.map_err(|error| match error.downcast() {
        Ok(failed) => CliError::Storage(failed),
        Err(error) if error.is::<server::RestartRequired>() => CliError::Failed(error.context(restart())),
        Err(error) => CliError::Failed(error),
    })
}

/// Replaces this process with a new one that has the same ID and arguments. Returns only if that fails.
fn restart() -> io::Error {
    // Unlike `current_exe`, the first argument still works after an upgrade has replaced the file.
    let mut arguments = std::env::args_os();
    let program = arguments.next().unwrap_or_default();
    std::process::Command::new(program).args(arguments).exec()
}

fn config(command: ConfigCommand) -> Result<(), CliError> {
    match command {
        ConfigCommand::Check { file } => {
            let config = NodeConfig::load(&file)?;
            match &config.tls {
                None => print_line("note: traffic between nodes is not encrypted (`insecure_plaintext = true`)"),
                Some(files) => certificate(BETWEEN_NODES, certificate_expiry_unix(config.node.id, files))?,
            }
            if let Some(files) = &config.node.api_https {
                certificate(
                    FOR_CLIENTS,
                    TlsCertificateStore::load(files).map(|https| https.not_after_unix()),
                )?;
            }
            if config.auth.admin_keys.is_empty() {
                print_line("note: no admin key is configured, so the admin API will reject every request");
            }
            print_line(&format!(
                "{}: valid configuration for node {}",
                file.display(),
                config.node.id
            ));
        }
        ConfigCommand::Reload { admin, dry_run } => block_on(reload(&admin, dry_run))??,
        ConfigCommand::Default => print_line(reference::default_file().trim_end()),
        ConfigCommand::Reference => print_line(reference::document().trim_end()),
    }
    Ok(())
}

/// Reports on a TLS certificate for `kaiwa config check`. Prints a note if it expires soon or its file cannot be read,
/// and fails if it is invalid or has expired.
fn certificate(which: Certificate, ends_unix_s: Result<i64, TlsError>) -> Result<(), CliError> {
    match ends_unix_s.map(|ends| which.expiry_warning(ends, unix_now_s())) {
        // The configuration may be validated on a different machine than the one that has the certificate.
        Err(TlsError::File { path, reason }) => {
            print_line(&format!("note: {path} cannot be read on this machine: {reason}"))
        }
        Err(unusable) => return Err(CliError::Usage(format!("{:#}", anyhow::Error::from(unusable)))),
        Ok(Some((..0, words))) => return Err(CliError::Usage(words)),
        Ok(Some((_, words))) => print_line(&format!("note: {words}")),
        Ok(None) => {}
    }
    Ok(())
}

async fn reload(admin: &admin::AdminArgs, dry_run: bool) -> Result<(), CliError> {
    let asked = serde_json::json!({ "dry_run": dry_run });
    let answer = admin::Admin::new(admin)?
        .call(reqwest::Method::POST, "/v1/admin/node/reload", Some(&asked))
        .await?;
    let ReloadBody { changes } = admin::read(answer)?;
    for change in &changes {
        let when = match (change.requires_restart, dry_run) {
            (true, _) => "takes effect after a restart",
            (false, true) => "would take effect immediately",
            (false, false) => "now in effect",
        };
        let given = |value: &str| if value.is_empty() { "(empty)" } else { value }.to_owned();
        print_line(&format!(
            "{}: {} -> {}, {when}",
            change.setting,
            given(&change.from),
            given(&change.to)
        ));
    }
    if changes.is_empty() {
        print_line("no settings changed");
    }
    Ok(())
}

/// Prints a line to standard output, ignoring write errors such as a closed pipe.
fn print_line(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}

/// Prints a warning to standard error, ignoring write errors such as a closed pipe.
fn warn(message: &str) {
    let _ = writeln!(io::stderr(), "warning: {message}");
}

/// Formats a count with a noun that has a regular plural, such as `1 file` or `2 files`.
fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Prints a value to standard output as indented JSON.
fn print_json(what: &impl serde::Serialize) -> Result<(), CliError> {
    print_line(&serde_json::to_string_pretty(what).map_err(anyhow::Error::from)?);
    Ok(())
}

fn block_on<T>(future: impl Future<Output = T>) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(anyhow::Error::from)?;
    let result = runtime.block_on(future);
    // A task may be blocked on a failed disk, so do not wait indefinitely.
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    Ok(result)
}

fn read_file(path: &std::path::Path) -> Result<String, CliError> {
    std::fs::read_to_string(path).map_err(|error| CliError::Usage(format!("{}: {error}", path.display())))
}

#[cfg(test)]
mod tests;
