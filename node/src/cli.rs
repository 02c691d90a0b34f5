//! The command line. Errors are for people: what went wrong and what to do, no backtrace. Exit codes: 0 done, 1 refused
//! or failed, 2 wrong usage or a file with mistakes, 3 nobody answers, 4 the storage of a node has failed.

mod admin;
mod audit;
mod backup;
mod campaign;
mod cluster;
mod explain;
mod feed;
mod mcp;
mod policy;
mod practice;
mod replay;
mod report;
mod start;
mod status;
mod tenant;
mod token;

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, CommandFactory, Parser, Subcommand};
use clap_complete::Shell;

use ::cluster::transport::tls::{TlsError, certificate_expiry_unix};
use ::policy::tenant_file::TenantFileErrors;
use ::policy::toml_input::duration_ms;
use demo::DemoOptions;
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

/// A distributed routing cluster for live chat.
#[derive(Debug, Parser)]
#[command(name = "kaiwa", version, propagate_version = true, arg_required_else_help = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Starts a cluster on this machine with a sample tenant, and prints where to look
    Demo(DemoArgs),
    /// Runs a cluster of one node for your own chats, and prints where to set it up in a browser
    Start(start::StartArgs),
    /// Runs one node
    Serve(ServeArgs),
    /// Holds the calls of a telephone line, beside Kamailio and rtpengine: music, ringing, mixing, recording
    Bridge(bridge::BridgeArgs),
    /// Makes a cluster, looks at it, changes it
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Takes and checks backups
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Makes the data folder of a node of a new cluster out of a backup
    Restore(backup::RestoreArgs),
    /// Checks or prints configuration
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Checks, compares, changes and shows what decides routing
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    /// Checks, loads or shows a tenant
    #[command(subcommand)]
    Tenant(tenant::TenantCommand),
    /// Writes who has changed settings and read the conversations of others, and verifies what was written
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    /// Writes to a list of customers who have not written first, each when it suits them and those who answer
    Campaign(campaign::CampaignArgs),
    /// Prints what has happened in a tenant, in order, and goes on with it
    Feed(feed::FeedArgs),
    /// Gives an assistant tools (Model Context Protocol, on standard input and output), with the rights of one person
    Mcp(mcp::McpArgs),
    /// Runs what has happened again, under another policy
    #[command(subcommand)]
    Replay(replay::ReplayCommand),
    /// KPIs of a period or of this moment: service levels, waits, handling, occupancy, …
    Report(report::ReportArgs),
    /// Lets a new agent practise: at the real desk, with simulated customers, on a tenant of their own
    Practice(practice::PracticeArgs),
    /// Signs tokens for customers and agents
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Says why a conversation went to whom it went, or why it still waits
    Explain(explain::ExplainArgs),
    /// Prints what a shell needs to complete commands: `kaiwa completions bash`
    Completions {
        /// Which shell
        shell: Shell,
    },
    /// Writes a manual page for each command, for packages
    #[command(hide = true)]
    ManPages {
        /// The folder
        dir: PathBuf,
    },
}

#[derive(Debug, Args)]
struct DemoArgs {
    /// Empties the folder first
    #[arg(long)]
    fresh: bool,
    /// Folder for everything that the demo keeps
    #[arg(long, value_name = "DIR", default_value_os_t = DemoOptions::default().data)]
    data: PathBuf,
    /// First port; node n uses N + n, N + 100 + n and N + 200 + n
    #[arg(long, value_name = "N", default_value_t = DemoOptions::default().port_base)]
    port_base: u16,
    /// Runs for so long, then stops and accounts for everything (`30s`, `5m`)
    #[arg(long = "duration", value_name = "DURATION", value_parser = duration)]
    run_time: Option<Duration>,
    /// Nodes
    #[arg(long, value_name = "N", default_value_t = DemoOptions::default().nodes)]
    nodes: u64,
    /// Simulated customers that come per minute; 0 for none
    #[arg(long, value_name = "N", default_value_t = DemoOptions::default().customers_per_minute)]
    customers_per_minute: u32,
}

#[derive(Debug, Args)]
struct ServeArgs {
    /// Configuration file; `kaiwa config default` prints one
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Stops when standard input closes: for a process that starts nodes and may be killed
    #[arg(long)]
    until_stdin_closes: bool,
}

#[derive(Debug, Subcommand)]
enum ConfigCommand {
    /// Reports everything that is wrong with a file (and with the environment over it)
    Check {
        /// The file
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Has a running node read its file again, and shows what has changed
    Reload {
        #[command(flatten)]
        admin: admin::AdminArgs,
        /// Only shows it
        #[arg(long)]
        dry_run: bool,
    },
    /// Prints a complete, commented file
    Default,
    /// Prints the reference of all settings, in Markdown
    Reference,
}

fn duration(text: &str) -> Result<Duration, String> {
    let ms = duration_ms(text).ok_or("a duration is written like 30s, 5m or 1h30m")?;
    Ok(Duration::from_millis(ms))
}

/// How long work on other threads may take after everything else has ended.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a command did not do what it was told.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    /// The configuration has mistakes.
    #[error("{0}")]
    Config(#[from] ConfigErrors),
    /// The tenant file has mistakes.
    #[error("{0}")]
    TenantFile(#[from] TenantFileErrors),
    /// The arguments do not fit each other, or a file cannot be read.
    #[error("{0}")]
    Usage(String),
    /// Nobody answers.
    #[error("{url} does not answer: {reason}")]
    Unreachable {
        /// Who was asked.
        url: String,
        /// What happened.
        reason: String,
    },
    /// The node refused.
    #[error("{0}")]
    Refused(admin::ApiError),
    /// The disk of a node has failed under it.
    #[error("{0}")]
    Storage(#[from] StorageFailed),
    /// Anything else.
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

/// Runs the command of this process's arguments.
pub(crate) fn main() -> ExitCode {
    ::cluster::private::restrict_umask();
    // For every command, because `restore` and `cluster recover` also depend on `runtime::next_format`.
    let _failpoints = fail::has_failpoints().then(fail::FailScenario::setup);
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
        Command::Demo(args) => demo(args),
        Command::Start(args) => start::run(&args),
        Command::Serve(args) => serve(args, async { Ok(()) }),
        Command::Bridge(args) => Ok(block_on(bridge::run(args))??),
        Command::Cluster(command) => cluster::run(command),
        Command::Backup(command) => backup::run(command),
        Command::Restore(args) => backup::restore(&args),
        Command::Config(command) => config(command),
        Command::Policy(command) => policy::run(command),
        Command::Tenant(command) => tenant::run(command),
        Command::Replay(command) => replay::run(command),
        Command::Audit(command) => audit::run(command),
        Command::Campaign(args) => campaign::run(&args),
        Command::Feed(args) => feed::run(&args),
        Command::Mcp(args) => mcp::run(args),
        Command::Report(args) => report::run(&args),
        Command::Token(command) => token::run(command),
        Command::Practice(args) => practice::run(args),
        Command::Explain(args) => block_on(explain::run(&args))?,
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

fn demo(args: DemoArgs) -> Result<(), CliError> {
    let DemoArgs {
        fresh,
        data,
        port_base,
        run_time,
        nodes,
        customers_per_minute,
    } = args;
    let options = DemoOptions {
        fresh,
        data,
        port_base,
        run_time,
        nodes,
        customers_per_minute,
    };
    Ok(block_on(demo::run(options, tenant::load_file))??)
}

/// `beside` runs with the node, and ends it if it fails.
fn serve(args: ServeArgs, beside: impl Future<Output = Result<(), CliError>>) -> Result<(), CliError> {
    let config = NodeConfig::load(&args.config)?;
    runtime::logging::install(&config.log).map_err(anyhow::Error::from)?;
    if fail::has_failpoints() {
        tracing::warn!("this build has fail points: faults can be put into it. It is for tests alone");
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
        Err(error) => CliError::Failed(error),
    })
}

fn config(command: ConfigCommand) -> Result<(), CliError> {
    match command {
        ConfigCommand::Check { file } => {
            let config = NodeConfig::load(&file)?;
            print_line(&format!("{}: right, for node {}", file.display(), config.node.id));
            match &config.tls {
                None => print_line("note: the links between nodes are plaintext (`insecure_plaintext = true`)"),
                Some(files) => certificate(BETWEEN_NODES, certificate_expiry_unix(config.node.id, files))?,
            }
            if let Some(files) = &config.node.api_https {
                certificate(
                    FOR_CLIENTS,
                    TlsCertificateStore::load(files).map(|https| https.not_after_unix()),
                )?;
            }
            if config.auth.admin_keys.is_empty() {
                print_line("note: there is no admin key, so the admin API will refuse every call");
            }
        }
        ConfigCommand::Reload { admin, dry_run } => block_on(reload(&admin, dry_run))??,
        ConfigCommand::Default => print_line(reference::default_file().trim_end()),
        ConfigCommand::Reference => print_line(reference::document().trim_end()),
    }
    Ok(())
}

/// Says what is wrong with a certificate, or soon will be.
fn certificate(which: Certificate, ends_unix_s: Result<i64, TlsError>) -> Result<(), CliError> {
    match ends_unix_s.map(|ends| which.expiry_warning(ends, unix_now_s())) {
        // The file may be checked elsewhere than where it is used.
        Err(TlsError::File { path, reason }) => print_line(&format!("note: {path} cannot be read here: {reason}")),
        Err(unusable) => return Err(CliError::Failed(unusable.into())),
        Ok(Some((..0, words))) => return Err(CliError::Failed(anyhow::anyhow!(words))),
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
            (true, _) => "holds from the next start on",
            (false, true) => "would hold at once",
            (false, false) => "holds now",
        };
        let given = |value: &str| if value.is_empty() { "nothing" } else { value }.to_owned();
        print_line(&format!(
            "{}: {} -> {}, {when}",
            change.setting,
            given(&change.from),
            given(&change.to)
        ));
    }
    if changes.is_empty() {
        print_line("no setting has changed");
    }
    Ok(())
}

/// A line to standard output. A reader who has gone away is no error.
fn print_line(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}

/// The same, of what programs read.
fn print_json(what: &impl serde::Serialize) -> Result<(), CliError> {
    print_line(&serde_json::to_string_pretty(what).map_err(anyhow::Error::from)?);
    Ok(())
}

fn block_on<T>(future: impl Future<Output = T>) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(anyhow::Error::from)?;
    let result = runtime.block_on(future);
    // What still waits for a disk that failed is not waited for.
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    Ok(result)
}

fn read_file(path: &std::path::Path) -> Result<String, CliError> {
    std::fs::read_to_string(path).map_err(|error| CliError::Usage(format!("{}: {error}", path.display())))
}

#[cfg(test)]
mod tests;
