//! `kaiwa feed`: prints a tenant's events as JSON lines.

use std::io::{self, Write};

use clap::Args;
use reqwest::Method;

use super::admin::{Admin, AdminArgs};
use super::tenant::{escaped, named};
use super::{CliError, block_on};

/// The long-polling timeout of each request in `--follow` mode, in seconds.
const WAIT_S: u64 = 30;

#[derive(Debug, Args)]
pub(super) struct FeedArgs {
    /// Tenant name or ID (`ten_…`)
    #[arg(value_name = "TENANT")]
    tenant: String,
    /// Keep running and print new events as they occur
    #[arg(long, short)]
    follow: bool,
    /// Start after the event with this `id`, or pass `latest` for new events only. Defaults to the oldest retained
    /// event
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,
    /// Comma-separated event types to print, such as `conversation.message,resource`. Defaults to all types
    #[arg(long, value_name = "TYPES")]
    types: Option<String>,
    #[command(flatten)]
    admin: AdminArgs,
}

pub(super) fn run(args: &FeedArgs) -> Result<(), CliError> {
    block_on(read(args))?
}

async fn read(args: &FeedArgs) -> Result<(), CliError> {
    let admin = Admin::new(&args.admin)?;
    let tenant = named(&admin, &args.tenant).await?.id;
    let wait_s = if args.follow { WAIT_S } else { 0 };
    let types = args.types.iter().map(|types| format!("&types={}", escaped(types)));
    let path = format!(
        "/v1/admin/tenants/{tenant}/feed?limit=500&wait_s={wait_s}{}",
        types.collect::<String>()
    );
    let mut after = args.after.clone();
    loop {
        let cursor = after.iter().map(|after| format!("&after={}", escaped(after)));
        let page = admin
            .call_until_done(Method::GET, &format!("{path}{}", cursor.collect::<String>()), None)
            .await?;
        let events = page["events"].as_array().map_or(&[][..], Vec::as_slice);
        let written = events.iter().try_for_each(|event| writeln!(io::stdout(), "{event}"));
        match written {
            Ok(()) => {}
            // The reader has exited, as in `kaiwa feed --follow | head`.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
            Err(error) => return Err(anyhow::anyhow!("cannot write to standard output: {error}").into()),
        }
        if events.is_empty() && !args.follow {
            return Ok(());
        }
        after = page["next"].as_str().map(str::to_owned);
    }
}
