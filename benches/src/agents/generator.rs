//! The process that simulates some of the teams, on one thread.
//!
//! It exchanges one JSON value per line with the coordinator, so that all generators pass each stage together:
//!
//! | Standard input | The generator | Standard output |
//! |---|---|---|
//! | [`Assignment`] | Signs the agents in, and brings their chats to random ages | `null` |
//! | `null` | Opens everyone's page | `null` |
//! | The start, in Unix microseconds | Runs the load | [`Outcome`](super::recorder::Outcome) |
//! | End of input | Exits | |

use std::process::ExitCode;
use std::rc::Rc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, BufReader, Lines, Stdin};
use tokio::task::LocalSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::network::Network;
use super::person::Workspace;
use super::plan::Assignment;
use super::recorder::Recorder;
use super::requests::Requests;
use super::team::{Team, Visit};
use crate::run::say;

/// The name of the hidden subcommand.
pub(super) const COMMAND: &str = "agents-generator";
const CHATS_PREPARED_AT_ONCE: usize = 100;
const PAGES_OPENED_AT_ONCE: usize = 8;
/// How long the generator waits for responses after the last window.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
const DRAIN_POLL: Duration = Duration::from_millis(100);

/// Runs this process as a generator.
///
/// # Errors
///
/// Fails if the setup does, or if standard input ends early or is invalid.
pub(crate) fn run() -> Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = LocalSet::new().block_on(&runtime, generate());
    // The thread that reads standard input cannot be interrupted.
    runtime.shutdown_background();
    result.map(|()| ExitCode::SUCCESS)
}

type Input = Lines<BufReader<Stdin>>;

async fn read<T: DeserializeOwned>(input: &mut Input) -> Result<T> {
    let line = input.next_line().await?.context("the coordinator has stopped")?;
    Ok(serde_json::from_str(&line)?)
}

/// Reports the result of a stage. Fails if the coordinator stops first, so that no generator outlives it.
async fn report<T: Serialize>(input: &mut Input, stage: impl Future<Output = Result<T>>) -> Result<()> {
    tokio::select! {
        result = stage => Ok(say(&format!("{}\n", serde_json::to_string(&result?)?))?),
        _ = input.next_line() => anyhow::bail!("the coordinator has stopped"),
    }
}

async fn generate() -> Result<()> {
    let input = &mut BufReader::new(tokio::io::stdin()).lines();
    let assignment: Rc<Assignment> = Rc::new(read(input).await?);
    let recorder = Rc::new(Recorder::new(assignment.windows.clone()));
    let network = Network::new(assignment.nodes.clone(), Rc::clone(&recorder))?;
    let workspace = Rc::new(Workspace {
        network: Rc::new(network),
        tenant: assignment.tenant.id,
        // The tasks of all people refer to the requests until the process exits.
        requests: Box::leak(Box::new(Requests::load(assignment.has_watches)?)),
    });

    let mut teams: Vec<(Rc<Team>, Vec<Visit>)> = Vec::new();
    let prepared = async {
        for plan in &assignment.teams {
            let team = Team::connect(&workspace, &assignment, plan)?;
            team.sign_in().await?;
            let chats = stream::iter(0..team.capacity()).map(|_| team.prepare_chat());
            let visits = chats.buffer_unordered(CHATS_PREPARED_AT_ONCE).try_collect().await?;
            teams.push((team, visits));
        }
        Ok(())
    };
    let result = report(input, prepared).await;
    result.with_context(|| {
        format!(
            "the setup failed with the errors {:?}",
            recorder.close().windows[0].1.errors
        )
    })?;

    read::<()>(input).await?;
    let staff = stream::iter(teams.iter().flat_map(|(team, _)| team.staff()));
    let open = async |(person, screen)| Team::open_page(&person, screen).await;
    report(input, async {
        staff.for_each_concurrent(PAGES_OPENED_AT_ONCE, open).await;
        Ok(())
    })
    .await?;

    let start = UNIX_EPOCH + Duration::from_micros(read(input).await?);
    let start = match start.duration_since(SystemTime::now()) {
        Ok(ahead) => Instant::now() + ahead,
        Err(behind) => Instant::now() - behind.duration(),
    };
    recorder.start_at(start);
    for (team, visits) in &mut teams {
        team.work(std::mem::take(visits), start);
    }
    let measured = async {
        let end = recorder.end().context("there is no window")?;
        sleep_until(end).await;
        let is_drained = || recorder.is_idle() && teams.iter().all(|(team, _)| team.queue.is_settled());
        while !is_drained() && end.elapsed() < DRAIN_TIMEOUT {
            sleep(DRAIN_POLL).await;
        }
        teams.iter().for_each(|(team, _)| team.queue.close(&recorder));
        Ok(recorder.close())
    };
    report(input, measured).await?;
    // Closing thousands of connections would delay the responses for which other generators still wait.
    input.next_line().await?;
    Ok(())
}
