//! `kaiwa demo`, which runs a local cluster with a sample tenant and simulated customers.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use demo::DemoOptions;

use super::{CliError, block_on, duration, tenant};

#[derive(Debug, Args)]
pub(super) struct DemoArgs {
    /// Delete the data of previous demo runs before starting
    #[arg(long)]
    fresh: bool,
    /// Directory for the demo's configuration, logs and data
    #[arg(long, value_name = "DIR", default_value_os_t = DemoOptions::default().data)]
    data: PathBuf,
    /// Base port number. Node N listens on three ports: base + N, base + 100 + N and base + 200 + N
    #[arg(long, value_name = "N", default_value_t = DemoOptions::default().port_base)]
    pub(super) port_base: u16,
    /// Stop after this duration, such as `30s` or `5m`, and print a summary of conversations and messages
    #[arg(long = "duration", value_name = "DURATION", value_parser = duration)]
    pub(super) run_time: Option<Duration>,
    /// Number of nodes to start
    #[arg(long, value_name = "N", default_value_t = DemoOptions::default().nodes)]
    nodes: u64,
    /// Arrival rate of simulated customers, or 0 to disable them. By default it starts at 10 and falls to the rate of the sample history
    #[arg(long, value_name = "N")]
    customers_per_minute: Option<u32>,
    /// Also run a phone line on this machine (needs Kamailio, rtpengine, baresip, eSpeak NG and SoX)
    #[arg(long)]
    voice: bool,
}

pub(super) fn run(args: DemoArgs) -> Result<(), CliError> {
    let DemoArgs {
        fresh,
        data,
        port_base,
        run_time,
        nodes,
        customers_per_minute,
        voice,
    } = args;
    let options = DemoOptions {
        fresh,
        data,
        port_base,
        run_time,
        nodes,
        customers_per_minute,
        voice,
    };
    Ok(block_on(demo::run(options, tenant::load_file))??)
}
