//! `kaiwa practice`: runs a training session in which a new agent serves simulated customers.

use std::path::PathBuf;

use clap::Args;

use super::admin::AdminArgs;
use super::{CliError, block_on, print_line, read_file, tenant};
use demo::practice::{Outcome, Practice, PracticeOptions, customers};

#[derive(Debug, Args)]
pub(super) struct PracticeArgs {
    /// Name of the agent in training
    #[arg(value_name = "AGENT")]
    agent: String,
    /// URL of a node's public API, where the trainee opens the agent web interface
    #[arg(
        long,
        value_name = "URL",
        env = "KAIWA_API_URL",
        default_value = "http://127.0.0.1:8000"
    )]
    api: String,
    /// TOML file that defines the simulated customers, such as `ops/practice.toml`. Defaults to the built-in customers
    #[arg(long, value_name = "FILE")]
    customers: Option<PathBuf>,
    /// Tenant file to copy canned responses, tags and dispositions from, as written by `kaiwa tenant export`
    #[arg(long, value_name = "FILE")]
    template: Option<PathBuf>,
    /// Number of simulated customers that are active at the same time (1 to 20)
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=20))]
    concurrency: u16,
    #[command(flatten)]
    admin: AdminArgs,
}

pub(super) fn run(args: PracticeArgs) -> Result<(), CliError> {
    let text = args.customers.as_deref().map(read_file).transpose()?;
    let customers = customers(text.as_deref()).map_err(|error| {
        let file = args
            .customers
            .as_ref()
            .map_or_else(String::new, |file| format!("{}: ", file.display()));
        CliError::Usage(format!("{file}{error}"))
    })?;
    let wanted = PracticeOptions {
        agent: args.agent,
        at_once: args.concurrency,
        customers,
        like: args.template.as_deref().map(tenant::parse).transpose()?,
    };
    let key = args.admin.key.key.unwrap_or_default();
    block_on(async {
        let practice = Practice::prepare(tenant::load_file, (&args.admin.admin, &key), vec![args.api], wanted).await?;
        print_line(&format!(
            "Open the inbox and select \"Go online\":\n\n  {}\n",
            practice.desk()?
        ));
        let all = practice.run(|outcome| print_line(&line(outcome))).await?;
        print_line(&summary(&all));
        Ok(())
    })?
}

fn line(outcome: &Outcome) -> String {
    let first = outcome
        .first_reply
        .map_or_else(|| "never".to_owned(), |after| format!("{} s", after.as_secs()));
    format!(
        "{:<10} first reply {first:>6}   left after {:>4} s   {}   {}",
        outcome.name,
        outcome.took.as_secs(),
        "★".repeat(outcome.rating.into()),
        outcome.comment
    )
}

fn summary(all: &[Outcome]) -> String {
    let helped = all.iter().filter(|outcome| outcome.helped).count();
    format!(
        "\n{helped} of {} customers were helped. For details, open your status menu and choose \"My performance\".",
        all.len()
    )
}
