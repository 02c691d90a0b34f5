//! Reads stored transcripts over REST, to verify messages independently of WebSocket delivery.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use local_cluster::ledger::Stream;
use protocol::conversation::{EntryContent, EntryPage};
use protocol::token::Role;
use routing::ids::ConversationId;

use super::events::{customer_name, id_of};
use super::fixture::{RunFixture, client};
use super::world::Lost;

const PAGE: usize = 500;
/// How long a failed request for a transcript page is retried.
const REPEATED_FOR: Duration = Duration::from_secs(30);
const REPEATED_EVERY: Duration = Duration::from_millis(200);

/// Maps each test message, identified by its sender's stream and its number, to its sequence numbers in a transcript.
/// More than one sequence number means that it was stored more than once.
pub(crate) type MessagePositions = HashMap<(Stream, u32), Vec<u64>>;

/// Checks whether each undelivered message in `lost` was nevertheless stored. Sets `on_record` to whether the
/// transcript contains the message exactly once, at its acknowledged position. If the transcript cannot be read,
/// `on_record` is `None`.
///
/// # Errors
///
/// Returns an error if the HTTP client cannot be created.
pub(super) async fn look_up(stage: &RunFixture, nonce: u32, lost: &mut [Lost]) -> Result<()> {
    let http = client()?;
    for lost in lost {
        let Some(conversation) = lost.conversation else {
            continue;
        };
        let found = read(&http, stage, nonce, (lost.tenant, lost.customer, conversation)).await;
        let places = found
            .ok()
            .map(|found| found.get(&lost.message).cloned().unwrap_or_default());
        lost.on_record = places.map(|places| places == [lost.seq]);
    }
    Ok(())
}

/// Fetches a conversation's transcript using the customer's token, and returns the sequence numbers of the messages
/// sent during this run. `tenant` is an index into the fixture's tenants, and `customer` is the customer's number.
///
/// # Errors
///
/// Returns an error if a token cannot be issued, a page cannot be fetched or decoded, or pagination does not advance.
pub(crate) async fn read(
    http: &reqwest::Client,
    stage: &RunFixture,
    nonce: u32,
    (tenant, customer, conversation): (usize, u32, ConversationId),
) -> Result<MessagePositions> {
    let token = stage.tenants[tenant].token(Role::Customer, &customer_name(nonce, customer))?;
    let mut found = MessagePositions::new();
    let mut after = 0;
    loop {
        let path = format!("/v1/conversations/{conversation}/entries?after={after}&limit={PAGE}");
        let page = page(http, &stage.urls, &path, &token).await?;
        for entry in &page.entries {
            let EntryContent::Message { body, .. } = &entry.content else {
                continue;
            };
            if let Some(((of, stream, number), _)) = id_of(&body.text, nonce)
                && of == customer
            {
                found.entry((stream, number)).or_default().push(entry.seq);
            }
        }
        match page.next_after {
            Some(next) => {
                ensure!(next > after, "the transcript's pagination cursor did not advance");
                after = next;
            }
            None => return Ok(found),
        }
    }
}

async fn page(http: &reqwest::Client, urls: &[String], path: &str, token: &str) -> Result<EntryPage> {
    let until = Instant::now() + REPEATED_FOR;
    for url in urls.iter().cycle() {
        let answer = http.get(format!("{url}{path}")).bearer_auth(token).send().await;
        match answer {
            Ok(answer) if answer.status().is_success() => {
                return answer.json().await.context("failed to decode a transcript page");
            }
            _ if Instant::now() < until => tokio::time::sleep(REPEATED_EVERY).await,
            Ok(answer) => bail!(
                "{url}{path}: {}: {}",
                answer.status(),
                answer.text().await.unwrap_or_default()
            ),
            Err(error) => return Err(error).with_context(|| format!("{url}{path}")),
        }
    }
    bail!("no node URL is available to read the transcript from")
}
