//! `kaiwa cluster shards` and `moves`, and `kaiwa tenant move` and `placement`.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use clap::Args;
use reqwest::Method;
use serde_json::{Value, json};

use super::admin::{Admin, AdminArgs};
use super::balance::section;
use super::{CliError, print_line};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long `tenant move` follows a move whose target already serves the tenant. The rest can wait for a standby site.
const CLEANUP_WAIT: Duration = Duration::from_secs(15);

#[derive(Debug, Args)]
pub(super) struct MoveArgs {
    /// Shard to move the tenant to. Omit it to follow the tenant's running or latest move
    #[arg(long, value_name = "SHARD", conflicts_with = "cancel")]
    to: Option<u32>,
    /// Roll back the running move. This is possible until it is committed
    #[arg(long)]
    cancel: bool,
    /// Return without waiting for the move to finish
    #[arg(long)]
    no_wait: bool,
}

/// Raises the number of shards to `count` and waits for them, or only prints the number.
pub(super) async fn shards(admin: &AdminArgs, count: Option<u32>) -> Result<(), CliError> {
    const PATH: &str = "/v1/admin/cluster/shards";
    let admin = Admin::new(admin)?;
    let first = match count {
        Some(count) => {
            admin
                .call_until_done(Method::PUT, PATH, Some(&json!({ "count": count })))
                .await?
        }
        None => admin.call(Method::GET, PATH, None).await?,
    };
    let describe = |now: &Value| {
        format!(
            "tenant shards: {} ready, {} being created",
            now["count"], now["pending"]
        )
    };
    let is_done = |now: &Value| now["count"].as_u64() >= count.map(u64::from);
    follow(&admin, PATH, first, describe, is_done).await.map(drop)
}

pub(super) async fn list_moves(admin: &AdminArgs) -> Result<(), CliError> {
    let mut list = Admin::new(admin)?
        .call(Method::GET, "/v1/admin/cluster/moves", None)
        .await?;
    for one in list["moves"].as_array_mut().into_iter().flatten() {
        let at_ms = one["started_at_ms"].as_u64().unwrap_or(0);
        one["started"] = json!(runtime::clock::written(at_ms / 1_000 * 1_000));
    }
    let table = section(
        &list["moves"],
        &[
            "name",
            "from",
            "to",
            "reason",
            "started",
            "phase",
            "copied_bytes",
            "pause_ms",
            "error",
        ],
        &[
            "TENANT",
            "FROM",
            "TO",
            "REASON",
            "STARTED",
            "PHASE",
            "BYTES",
            "PAUSE (MS)",
            "ERROR",
        ],
    );
    print_line(table.trim_end());
    Ok(())
}

pub(super) async fn move_tenant(admin: &Admin, tenant: &str, args: &MoveArgs) -> Result<(), CliError> {
    let path = format!("/v1/admin/tenants/{tenant}/move");
    let first = match args.to {
        Some(shard) => {
            admin
                .call(Method::POST, &path, Some(&json!({ "shard": shard })))
                .await?
        }
        None if args.cancel => admin.call(Method::DELETE, &path, None).await?,
        None => admin.call(Method::GET, &path, None).await?,
    };
    let epoch = first["epoch"].clone();
    let served_since = OnceLock::<Instant>::new();
    let is_cleanup_slow = |now: &Value| {
        let is_served = now["phase"] == "committed" && !now["pause_ms"].is_null();
        is_served && served_since.get_or_init(Instant::now).elapsed() >= CLEANUP_WAIT
    };
    let is_done =
        |now: &Value| args.no_wait || now["epoch"] != epoch || !now["finished_at_ms"].is_null() || is_cleanup_slow(now);
    let last = follow(admin, &path, first, describe_move, is_done).await?;
    if last["epoch"] != epoch {
        return Err(CliError::Failed(anyhow!(
            "the move has ended and another has begun; see `kaiwa cluster moves`"
        )));
    }
    if last["phase"] == "rolled_back" && !args.cancel {
        let (from, why) = (&last["from"], last["error"].as_str().unwrap_or_default());
        return Err(CliError::Failed(anyhow!(
            "the move was rolled back, and the tenant stays on shard {from}: {why}"
        )));
    }
    if is_cleanup_slow(&last) {
        let (from, to) = (&last["from"], &last["to"]);
        print_line(&format!(
            "shard {to} serves the tenant; shard {from} keeps its copy until the archive is handed over and any \
             standby site has caught up"
        ));
    }
    Ok(())
}

fn describe_move(now: &Value) -> String {
    let phase = now["phase"].as_str().unwrap_or_default().replace('_', " ");
    let kib = now["copied_bytes"].as_u64().unwrap_or(0).div_ceil(1_024);
    let line = format!(
        "shard {} to shard {}: {phase}, {kib} KiB copied",
        now["from"], now["to"]
    );
    match now["pause_ms"].as_u64() {
        Some(pause_ms) => format!("{line}, requests paused for {pause_ms} ms"),
        None => line,
    }
}

pub(super) async fn set_mode(admin: &Admin, tenant: &str, mode: &str) -> Result<(), CliError> {
    let (path, body) = (format!("/v1/admin/tenants/{tenant}/placement"), json!({ "mode": mode }));
    admin.call_until_done(Method::PUT, &path, Some(&body)).await?;
    print_line(&format!(
        "the placement mode is now {mode}; run `kaiwa cluster balance` to see the plan"
    ));
    Ok(())
}

/// Polls `path` and prints each change, until the response `is_done`. Returns that response.
async fn follow(
    admin: &Admin,
    path: &str,
    mut now: Value,
    describe: fn(&Value) -> String,
    is_done: impl Fn(&Value) -> bool,
) -> Result<Value, CliError> {
    let mut printed = String::new();
    loop {
        let line = describe(&now);
        if line != printed {
            print_line(&line);
            printed = line;
        }
        if is_done(&now) {
            return Ok(now);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        let polled = admin.call_until_done(Method::GET, path, None).await;
        now = polled.inspect_err(|_| print_line("the operation continues; repeat the command to follow it"))?;
    }
}
