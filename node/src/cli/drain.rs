//! `kaiwa cluster drain`: starts or cancels a drain, and follows its progress.

use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use api::drain::{DrainResponse, DrainState};
use clap::Args;
use reqwest::Method;
use serde_json::{Value, json};

use super::admin::{Admin, AdminArgs};
use super::{CliError, duration, print_line};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(super) struct DrainArgs {
    /// Time between failing the readiness check and moving anything, so that load balancers can react
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
    delay: Duration,
    /// Time over which clients are asked to reconnect
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
    period: Duration,
    /// Time to wait beyond the delay and the period before the command fails. The node keeps draining
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration)]
    timeout: Duration,
    /// Drain even if stopping the node would leave a shard without a quorum
    #[arg(long)]
    force: bool,
    /// Cancel the drain and return the node to service
    #[arg(long, conflicts_with_all = ["delay", "period", "timeout", "force"])]
    cancel: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

pub(super) async fn run(args: &DrainArgs) -> Result<(), CliError> {
    let admin = Admin::new(&args.admin)?;
    let url = admin.url();
    if args.cancel {
        call(&admin, Method::DELETE, None).await?;
        print_line(&format!("the node at {url} is back in service"));
        return Ok(());
    }
    let body = json!({ "delay_s": args.delay.as_secs(), "period_s": args.period.as_secs(), "force": args.force });
    let mut progress = call(&admin, Method::POST, Some(&body)).await?;
    print_line(&format!(
        "the node at {url} is draining; to undo this, run the command with --cancel"
    ));
    let started = Instant::now();
    let limit = args.timeout.saturating_add(args.delay + args.period);
    let mut shown = String::new();
    loop {
        let line = describe(&progress);
        if line != shown {
            print_line(&format!("{:>4} s  {line}", started.elapsed().as_secs()));
            shown = line;
        }
        match progress.state {
            DrainState::Drained => break,
            DrainState::Serving => {
                return Err(CliError::Failed(anyhow!(
                    "the drain was canceled, or the node restarted"
                )));
            }
            _ if started.elapsed() >= limit => {
                return Err(CliError::Failed(anyhow!(
                    "timed out, and the node is still draining ({shown}); check `kaiwa cluster status`"
                )));
            }
            DrainState::Draining | DrainState::Blocked => tokio::time::sleep(POLL_INTERVAL).await,
        }
        progress = call(&admin, Method::GET, None).await?;
    }
    print_line(match progress.shards_at_risk.is_empty() {
        true => "the node is drained and safe to stop",
        false => "warning: the node is drained, but stopping it may make shards unavailable",
    });
    Ok(())
}

async fn call(admin: &Admin, method: Method, body: Option<&Value>) -> Result<DrainResponse, CliError> {
    let response = admin.call(method, "/v1/admin/node/drain", body).await?;
    serde_json::from_value(response)
        .context("the node did not report the progress of its drain")
        .map_err(CliError::Failed)
}

fn describe(progress: &DrainResponse) -> String {
    let (led, connections) = (progress.shards_led.len(), progress.connections);
    let line = format!("shards led: {led}, connections: {connections}");
    match progress.shards_at_risk.as_slice() {
        [] => line,
        shards => format!("{line}, needed for the quorum of shards {shards:?}"),
    }
}
