//! `kaiwa reindex`: rebuilds search indexes and shows their progress.

use std::time::Duration;

use clap::Args;
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use super::admin::{Admin, AdminArgs, read};
use super::{CliError, print_line, tenant};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(super) struct ReindexArgs {
    /// Name or ID (`ten_…`) of the tenant. By default, all tenants are reindexed, one at a time
    #[arg(long, value_name = "TENANT")]
    tenant: Option<String>,
    /// Print the state of the index without rebuilding it
    #[arg(long)]
    status: bool,
    /// Start the rebuild without waiting for it to finish
    #[arg(long, conflicts_with = "status")]
    no_wait: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

/// The fields of an index's state that the command prints.
#[derive(Debug, Deserialize)]
struct IndexStatus {
    node: u64,
    conversations: Option<u64>,
    contacts: Option<u64>,
    lag_events: u64,
    rebuild_percent: Option<u8>,
    error: Option<String>,
}

impl IndexStatus {
    fn describe(&self, tenant: &str) -> String {
        let mut parts = vec![match self.rebuild_percent {
            Some(percent) => format!("rebuilding, {percent}%"),
            None => format!("{} events behind", self.lag_events),
        }];
        parts.extend(self.conversations.map(|count| format!("{count} conversations")));
        parts.extend(self.contacts.map(|count| format!("{count} contacts")));
        parts.extend(
            self.error
                .as_ref()
                .map(|error| format!("retrying after an error: {error}")),
        );
        format!("{tenant} on node {}: {}", self.node, parts.join(", "))
    }
}

pub(super) async fn run(args: &ReindexArgs) -> Result<(), CliError> {
    let admin = Admin::new(&args.admin)?;
    let tenants = match &args.tenant {
        Some(wanted) => vec![tenant::named(&admin, wanted).await?],
        None => tenant::tenants(&admin).await?,
    };
    let mut incomplete = Vec::new();
    for row in tenants {
        let path = format!("/v1/admin/tenants/{}/search-index", row.id);
        if !args.status {
            let (rebuild, body) = (format!("{path}/rebuild"), json!({}));
            admin.call_until_done(Method::POST, &rebuild, Some(&body)).await?;
        }
        let mut printed = String::new();
        loop {
            let status: IndexStatus = read(admin.call_until_done(Method::GET, &path, None).await?)?;
            let line = status.describe(&row.name);
            if line != printed {
                print_line(&line);
                printed = line;
            }
            if args.status || args.no_wait {
                break;
            }
            if status.rebuild_percent.is_none() {
                incomplete.extend(status.error.map(|_| row.name));
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    if !incomplete.is_empty() {
        return Err(CliError::Failed(anyhow::anyhow!(
            "the index of {} is incomplete. The node keeps retrying; `kaiwa archive status` lists any damaged segments",
            incomplete.join(", ")
        )));
    }
    Ok(())
}
