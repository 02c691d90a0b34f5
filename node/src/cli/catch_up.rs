//! Shows the progress of replicas that are catching up.

use std::time::Duration;

use protocol::status::{CatchUpBody, StatusBody};
use reqwest::Method;
use serde_json::Value;

use super::admin::{Admin, AdminArgs, read};
use super::{CliError, print_line};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Sends a request that changes the membership, and prints the progress until it completes. The server fails the
/// request when there is no progress, so the client sets no practical time limit.
pub(super) async fn call_with_progress(
    args: &AdminArgs,
    method: Method,
    path: &str,
    body: Option<&Value>,
) -> Result<(), CliError> {
    let (change, status) = (Admin::new(args)?.without_timeout(), Admin::new(args)?);
    let mut call = std::pin::pin!(change.call(method, path, body));
    loop {
        tokio::select! {
            result = &mut call => return result.map(drop),
            () = print_progress(&status) => {}
        }
    }
}

async fn print_progress(admin: &Admin) {
    tokio::time::sleep(POLL_INTERVAL).await;
    let answer = admin.call(Method::GET, "/v1/admin/cluster/status", None).await;
    // The request for the change reports any failure that matters.
    if let Ok(status) = answer.and_then(read::<StatusBody>) {
        for progress in &status.catching_up {
            print_line(&describe(progress));
        }
    }
}

/// Formats the progress of one replica as a line of text.
pub(super) fn describe(progress: &CatchUpBody) -> String {
    let megabytes = |bytes: u64| format!("{:.1} MB", bytes as f64 / 1e6);
    let activity = match progress.phase.as_str() {
        "waiting" => "waiting for the node".to_owned(),
        "rows" => "copying stored data".to_owned(),
        "snapshot" => "copying the snapshot".to_owned(),
        "install" => "installing the snapshot".to_owned(),
        "log" => "replaying the log".to_owned(),
        "fetch" => format!("fetching the archive ({} left)", megabytes(progress.missing_bytes)),
        other => other.to_owned(),
    };
    let (shard, node, sent, lag) = (
        progress.shard,
        progress.node,
        megabytes(progress.sent_bytes),
        progress.lag,
    );
    format!("shard {shard} on node {node}: {activity}, {sent} sent, {lag} log entries behind")
}
