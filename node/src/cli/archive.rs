//! `kaiwa archive`: the status of the archive, and sealing and scrubbing on demand.

use std::time::Duration;

use anyhow::anyhow;
use clap::{Args, Subcommand};
use engine::archive::status::{ArchiveStatus, NodeArchiveStatus, ObjectDamage};
use reqwest::Method;
use serde_json::json;

use super::admin::{Admin, AdminArgs, read};
use super::status::table;
use super::{CliError, print_json, print_line};

const PATH: &str = "/v1/admin/archive";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Subcommand)]
pub(super) enum ArchiveCommand {
    /// Show each node's objects, the conversations that wait to be sealed, and damaged objects
    Status(ArchiveArgs),
    /// Seal all closed conversations that have left memory, remove erased data from segments, and wait for both
    Seal(ArchiveArgs),
    /// Verify all objects, repair damaged ones from another copy, and fail if any remain
    Scrub(ArchiveArgs),
}

#[derive(Debug, Args)]
pub(super) struct ArchiveArgs {
    /// Print the status as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

pub(super) async fn run(command: ArchiveCommand) -> Result<(), CliError> {
    let (ArchiveCommand::Status(args) | ArchiveCommand::Seal(args) | ArchiveCommand::Scrub(args)) = &command;
    let (admin, body) = (Admin::new(&args.admin)?, json!({}));
    let answer = match command {
        ArchiveCommand::Status(_) => admin.call(Method::GET, PATH, None).await,
        ArchiveCommand::Seal(_) => {
            admin
                .call_until_done(Method::POST, &format!("{PATH}/seal"), Some(&body))
                .await
        }
        ArchiveCommand::Scrub(_) => admin.call(Method::POST, &format!("{PATH}/scrub"), Some(&body)).await,
    };
    let mut status: ArchiveStatus = read(answer?)?;
    let is_scrub = matches!(command, ArchiveCommand::Scrub(_));
    while is_scrub && status.nodes.iter().any(|node| node.scrubbing) {
        tokio::time::sleep(POLL_INTERVAL).await;
        status = read(admin.call_until_done(Method::GET, PATH, None).await?)?;
    }
    if args.json {
        print_json(&status)?;
    } else {
        print_status(&status);
    }
    let is_intact = |node: &NodeArchiveStatus| node.damaged.is_empty() && node.pending_bytes == 0;
    if is_scrub && !(status.unreachable.is_empty() && status.nodes.iter().all(is_intact)) {
        return Err(anyhow!("some objects are damaged or could not be verified").into());
    }
    Ok(())
}

fn print_status(status: &ArchiveStatus) {
    let row = |node: &NodeArchiveStatus| {
        vec![
            node.node.to_string(),
            if node.shared { "bucket" } else { "directory" }.to_owned(),
            node.objects.to_string(),
            node.bytes.to_string(),
            node.pending_bytes.to_string(),
            node.unsealed_conversations.to_string(),
            format!("{} s", node.unsealed_age_ms / 1000),
        ]
    };
    let rows: Vec<_> = status.nodes.iter().map(row).collect();
    let heads = [
        "NODE",
        "STORE",
        "OBJECTS",
        "BYTES",
        "PENDING BYTES",
        "UNSEALED",
        "OLDEST",
    ];
    print_line(table(&heads, &rows).trim_end());
    for node in &status.nodes {
        for damaged in &node.damaged {
            let damage = match damaged.damage {
                ObjectDamage::Missing => "missing",
                ObjectDamage::Corrupt => "corrupt",
            };
            print_line(&format!(
                "node {}: {}/{} is {damage}",
                node.node, damaged.tenant, damaged.object
            ));
        }
    }
    for node in &status.unreachable {
        print_line(&format!("node {node} did not respond"));
    }
}
