//! `kaiwa import`: loads contacts, conversations and content from another help desk.

mod attachments;
mod client;
mod native;
mod pipeline;
mod report;
mod resources;

use std::path::{Path, PathBuf};

use ::import::convert::Converter;
use ::import::mapping::Mapping;
use ::import::sources::{self, Credentials, Format, Options};
use clap::Args;
use clap::builder::PossibleValuesParser;

use self::attachments::Downloader;
use self::client::Client;
use self::pipeline::Pipeline;
use self::report::Report;
use super::admin::AdminArgs;
use super::{CliError, block_on, print_json, print_line};

/// The name of kaiwa's own format.
const NATIVE: &str = "kaiwa";
const TOKEN_VARIABLE: &str = "KAIWA_IMPORT_TOKEN";

#[derive(Debug, Args)]
pub(super) struct ImportArgs {
    /// File or directory of an export, or URL of a help desk whose API token is in KAIWA_IMPORT_TOKEN. With `--from
    /// kaiwa`, `-` is standard input
    #[arg(value_name = "INPUT")]
    input: String,
    /// Product or format to read
    #[arg(long, value_name = "FORMAT", default_value = NATIVE, value_parser = formats())]
    from: String,
    /// Tenant name or ID (`ten_…`)
    #[arg(long, value_name = "TENANT")]
    tenant: String,
    /// Validate every record and write the report, but store and download nothing
    #[arg(long)]
    dry_run: bool,
    /// File for the records that were left out or adapted [default: import-report.ndjson, or import-dry-run.ndjson]
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Print the totals as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    admin: AdminArgs,
}

/// The options that do not apply to kaiwa's own format.
#[derive(Debug, Default, PartialEq, Args)]
struct SourceArgs {
    /// Also import unresolved conversations. Use this for the last run, when agents have left the old system
    #[arg(long)]
    include_open: bool,
    /// Put a group's conversations into a queue with another name. Can be repeated
    #[arg(long, value_name = "GROUP=QUEUE", value_parser = pair)]
    map_queue: Vec<(String, String)>,
    /// Queue for conversations whose group has none. Defaults to the only queue
    #[arg(long, value_name = "QUEUE")]
    default_queue: Option<String>,
    /// Attribute the work of a person, given by name or email address, to an agent. Can be repeated
    #[arg(long, value_name = "PERSON=AGENT", value_parser = pair)]
    map_agent: Vec<(String, String)>,
    /// Mailbox that sends future replies. Defaults to the only mailbox
    #[arg(long, value_name = "NAME")]
    mailbox: Option<String>,
    /// Email address or domain of your own staff, for mbox and vCon. Can be repeated
    #[arg(long, value_name = "ADDRESS")]
    staff: Vec<String>,
    /// Prefix of external IDs, which keeps two accounts of one product apart. Defaults to the format
    #[arg(long, value_name = "NAME")]
    source_name: Option<String>,
    /// Private host or network from which attachments may be downloaded. Can be repeated
    #[arg(long, value_name = "HOST")]
    allow_host: Vec<String>,
    /// Import a conversation even if the download of an attachment fails in a way that may be temporary
    #[arg(long)]
    allow_missing_attachments: bool,
}

fn formats() -> PossibleValuesParser {
    PossibleValuesParser::new(Format::ALL.iter().map(|format| format.name()).chain([NATIVE]))
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (from, to) = text
        .rsplit_once('=')
        .ok_or("expected two names with `=` between them")?;
    Ok((from.to_owned(), to.trim().to_owned()))
}

pub(super) fn run(args: &ImportArgs) -> Result<(), CliError> {
    let format = Format::ALL.iter().copied().find(|format| format.name() == args.from);
    if format.is_none() && args.source != SourceArgs::default() {
        return Err(CliError::Usage(
            "these options need --from with the name of a product".to_owned(),
        ));
    }
    block_on(async {
        let client = Client::connect(&args.admin, &args.tenant, args.dry_run).await?;
        let default = if args.dry_run {
            "import-dry-run.ndjson"
        } else {
            "import-report.ndjson"
        };
        let path = args.report.clone().unwrap_or_else(|| default.into());
        if is_within(&path, Path::new(&args.input)) {
            return Err(CliError::Usage(
                "the report would become part of the input; pass --report with a path outside it".to_owned(),
            ));
        }
        let timeline = if args.dry_run { None } else { client.timeline().await? };
        let key = timeline.as_deref().filter(|_| format.is_some());
        let mut report = Report::open(path, key.map(|timeline| run_key(args, &client, timeline)))?;
        let mut result = match format {
            Some(format) => import(args, format, &client, &mut report).await,
            None => native::import(&args.input, &client, &mut report).await,
        };
        // Requests are retried, so a run can outlast the loss of what it has imported.
        if result.is_ok() && timeline.is_some() {
            result = client.timeline().await.and_then(|now| match now == timeline {
                true => Ok(()),
                false => Err(CliError::Failed(anyhow::anyhow!(
                    "the cluster was restored or its site was promoted during the import: run the command again"
                ))),
            });
        }
        let summary = report.finish(result.is_ok(), args.dry_run)?;
        match &result {
            Err(CliError::Usage(_)) => {}
            _ if args.json => print_json(&summary)?,
            _ => print_line(summary.to_string().trim_end()),
        }
        result?;
        match summary.failed() {
            0 => Ok(()),
            failed => Err(CliError::Failed(anyhow::anyhow!("{failed} of the records failed"))),
        }
    })?
}

/// Returns whether `file`, which need not exist, is `input` or lies below it.
fn is_within(file: &Path, input: &Path) -> bool {
    let resolve = |file: PathBuf| Some(file.parent()?.canonicalize().ok()?.join(file.file_name()?));
    let file = std::path::absolute(file).ok().and_then(resolve);
    file.zip(input.canonicalize().ok())
        .is_some_and(|(file, input)| file.starts_with(input))
}

/// Returns what must be unchanged for a run to continue an interrupted one.
fn run_key(args: &ImportArgs, client: &Client, timeline: &str) -> String {
    let modified = std::fs::metadata(&args.input)
        .and_then(|metadata| metadata.modified())
        .ok();
    format!(
        "{:?}",
        (
            &args.admin.admin,
            client.tenant,
            timeline,
            &args.from,
            &args.input,
            modified,
            &args.source
        )
    )
}

async fn import(args: &ImportArgs, format: Format, client: &Client, report: &mut Report) -> Result<(), CliError> {
    let (input, source) = (&args.input, &args.source);
    let unusable = |error: anyhow::Error| CliError::Usage(format!("{error:#}"));
    let options = Options {
        staff: source.staff.clone(),
        token: std::env::var(TOKEN_VARIABLE).ok(),
        done: report.take_done(),
    };
    let converter = Converter {
        source: source.source_name.clone().unwrap_or_else(|| args.from.clone()),
        mapping: mapping(source, client).await?,
        mailbox: source.mailbox.clone(),
        ..Converter::default()
    };
    let credentials = Credentials::new(format, input, &options).map_err(unusable)?;
    let downloader = Downloader::new(credentials, input, &source.allow_host, source.allow_missing_attachments)?;
    let items = tokio::task::block_in_place(|| sources::open(format, input, &options)).map_err(unusable)?;
    Pipeline::new(client, report, converter, downloader, source.include_open)
        .run(items)
        .await
}

async fn mapping(args: &SourceArgs, client: &Client) -> Result<Mapping, CliError> {
    let (queues, agents) = (client.names("queues").await?, client.names("agents").await?);
    let mut mapping = Mapping::default();
    queues.values().for_each(|name| mapping.add_queue(name, name));
    agents.values().for_each(|name| mapping.add_agent(name, name));
    for account in client.accounts().await? {
        if let Some((email, name)) = account.email.zip(agents.get(&account.agent)) {
            mapping.add_agent(&email, name);
        }
    }
    let find = |what: &str, all: &client::Names, name: &str| {
        let found = all.values().find(|known| *known == name).cloned();
        found.ok_or_else(|| CliError::Usage(format!("the {what} `{name}` does not exist")))
    };
    for (group, queue) in &args.map_queue {
        mapping.add_queue(group, &find("queue", &queues, queue)?);
    }
    for (person, agent) in &args.map_agent {
        mapping.add_agent(person, &find("agent", &agents, agent)?);
    }
    mapping.default_queue = match &args.default_queue {
        Some(queue) => Some(find("queue", &queues, queue)?),
        None => queues.values().next().filter(|_| queues.len() == 1).cloned(),
    };
    Ok(mapping)
}
