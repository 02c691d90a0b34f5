//! Reads the transcripts of ended conversations from every node and compares them with the messages that were
//! acknowledged.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use local_cluster::ledger::Side;
use reqwest::StatusCode;
use routing::ids::ConversationId;
use tokio::time::sleep;

use super::fixture::Fixture;
use super::tracker::StoredMessage;
use super::watch::Nodes;
use protocol::conversation::{EntryContent, EntryPage, Party, TranscriptEntry};
use protocol::token::Role;

/// The delay between the end of a conversation and the verification of its transcript.
const READ_AFTER: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The delay before retrying a rate-limited request. All transcript reads share one supervisor token, so they can hit
/// that user's rate limit.
const TOO_FAST: Duration = Duration::from_millis(100);
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Verifies that the nodes have stored every acknowledged message exactly once.
pub(super) struct Auditor {
    fixture: Arc<Fixture>,
    nodes: Nodes,
    http: reqwest::Client,
    token: String,
}

impl Auditor {
    /// Creates an auditor that reads transcripts with a supervisor's token.
    pub(super) fn new(fixture: Arc<Fixture>, nodes: Nodes) -> Result<Self> {
        let http = reqwest::Client::builder().timeout(ANSWER_WITHIN).no_proxy().build()?;
        let token = fixture.issuer.token(Role::Supervisor, &fixture.personas.supervisor)?;
        Ok(Self {
            fixture,
            nodes,
            http,
            token,
        })
    }

    /// Checks each conversation's transcript for lost or duplicated messages shortly after the conversation ends. Runs
    /// until the task is aborted.
    pub(super) async fn run(&self) {
        loop {
            while let Some(conversation) = self.fixture.tracker.next_to_read(READ_AFTER) {
                if let Err(error) = self.read_back(conversation).await {
                    // It stays tracked and is verified at shutdown.
                    tracing::warn!(%conversation, %error, "failed to read a transcript for verification");
                }
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Checks the transcripts of all remaining conversations for lost or duplicated messages. Returns the IDs of the
    /// nodes that are running.
    pub(super) async fn verify_remaining(&self) -> Result<Vec<u64>> {
        for conversation in self.fixture.tracker.not_read() {
            self.read_back(conversation).await?;
        }
        Ok(self.nodes.lock().await.running())
    }

    async fn read_back(&self, conversation: ConversationId) -> Result<()> {
        let running = {
            let mut cluster = self.nodes.lock().await;
            let running = cluster.running();
            let url = |id| Ok((id, cluster.api_url(id)?));
            running.into_iter().map(url).collect::<Result<Vec<_>>>()?
        };
        let mut answers = Vec::new();
        let mut failure = None;
        for (node, url) in running {
            match self.transcript(&url, conversation).await {
                Ok(messages) => answers.push((node, messages)),
                Err(error) => failure = Some(error.context(format!("node {node}"))),
            }
        }
        // A node that is starting or was just killed does not respond, so one response is enough.
        if answers.is_empty() {
            return Err(failure.unwrap_or_else(|| anyhow::anyhow!("no node is running")));
        }
        self.fixture.tracker.compare(conversation, &answers);
        Ok(())
    }

    async fn transcript(&self, url: &str, conversation: ConversationId) -> Result<Vec<StoredMessage>> {
        let mut messages = Vec::new();
        let mut after = 0;
        loop {
            let url = format!("{url}/v1/conversations/{conversation}/entries?limit=500&after={after}");
            let answer = self.http.get(url).bearer_auth(&self.token).send().await?;
            if answer.status() == StatusCode::TOO_MANY_REQUESTS {
                sleep(TOO_FAST).await;
                continue;
            }
            let page: EntryPage = answer.error_for_status()?.json().await?;
            messages.extend(page.entries.into_iter().filter_map(message));
            match page.next_after {
                Some(next) => after = next,
                None => return Ok(messages),
            }
        }
    }
}

fn message(entry: TranscriptEntry) -> Option<StoredMessage> {
    let EntryContent::Message { author, body } = entry.content else {
        return None;
    };
    let by = match author {
        Party::Customer => Side::Customer,
        Party::Agent { .. } => Side::Agent,
        Party::Supervisor { .. }
        | Party::System
        | Party::External { .. }
        | Party::ThirdParty { .. }
        | Party::Provider
        | Party::Device => {
            return None;
        }
    };
    Some(((by, body.text), entry.seq))
}
