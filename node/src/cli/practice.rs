//! `kaiwa practice`.

use std::path::PathBuf;

use clap::Args;

use super::admin::AdminArgs;
use super::{CliError, block_on, print_line, read_file, tenant};
use demo::practice::{Outcome, Practice, PracticeOptions, customers};

#[derive(Debug, Args)]
pub(super) struct PracticeArgs {
    /// The new agent's name
    #[arg(value_name = "AGENT")]
    agent: String,
    /// Where the desk is reached
    #[arg(
        long,
        value_name = "URL",
        env = "KAIWA_API_URL",
        default_value = "http://127.0.0.1:8000"
    )]
    api: String,
    /// Customers of your own; `ops/practice.toml` is an example
    #[arg(long, value_name = "FILE")]
    customers: Option<PathBuf>,
    /// A tenant whose canned answers, tags and ways to end there are: a file as `kaiwa tenant export` writes it
    #[arg(long, value_name = "FILE")]
    template: Option<PathBuf>,
    /// Customers at the same time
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
            "Open the desk, and choose Available:\n\n  {}\n",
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
        "{:<10} first reply {first:>6}   gone after {:>4} s   {}   {}",
        outcome.name,
        outcome.took.as_secs(),
        "★".repeat(outcome.rating.into()),
        outcome.comment
    )
}

fn summary(all: &[Outcome]) -> String {
    let helped = all.iter().filter(|outcome| outcome.helped).count();
    format!(
        "\n{helped} of {} were helped. The desk tells more: Ctrl K, \"How it went\".",
        all.len()
    )
}
