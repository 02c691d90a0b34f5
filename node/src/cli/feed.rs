//! `kaiwa feed`: what happens in a tenant, line by line.

use clap::Args;
use reqwest::Method;

use super::admin::{Admin, AdminArgs};
use super::tenant::{escaped, named};
use super::{CliError, block_on, print_line};

/// For each request, in seconds.
const WAIT_S: u64 = 30;

#[derive(Debug, Args)]
pub(super) struct FeedArgs {
    /// Its id, `ten_…`, or its name
    #[arg(value_name = "TENANT")]
    tenant: String,
    /// Goes on, and prints what happens
    #[arg(long, short)]
    follow: bool,
    /// The `id` of the last event that is known, or `latest`; without it, from the oldest that is kept
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,
    /// Only these: `conversation.message,resource`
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
        events.iter().for_each(|event| print_line(&event.to_string()));
        if events.is_empty() && !args.follow {
            return Ok(());
        }
        after = page["next"].as_str().map(str::to_owned);
    }
}
