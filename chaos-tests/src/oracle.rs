//! Collects the data that [`crate::invariants`] checks: the client log, every node's transcripts and event feed, and
//! the observations made during the run.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use routing::ids::{ConversationId, Millis, Seq};
use serde_json::Value;
use tokio::sync::Mutex;

use crate::archive::ArchiveEvidence;
use crate::client_log::ClientLog;
use crate::deliveries::Deliveries;
use crate::history::History;
use crate::invariants::{self, Verdict};
use crate::platform::Found;
use crate::rest::{self, Rest};
use crate::watch::Observations;
use crate::world::{TENANT, World};

/// A transcript entry, parsed from the REST API's JSON.
#[derive(Clone, Debug, PartialEq)]
pub struct Line {
    /// The entry's position in the transcript, starting at 1.
    pub seq: Seq,
    /// The entry's timestamp, in Unix milliseconds.
    pub at_ms: Millis,
    /// Whether the entry should be visible to the customer.
    pub for_customer: bool,
    /// The message text, or `None` if the entry is not a message.
    pub text: Option<String>,
    /// The entry's content as JSON. Its `kind` field gives the entry type.
    pub content: Value,
}

impl Line {
    /// Parses a transcript entry from the JSON that the API returns.
    ///
    /// # Errors
    /// Returns an error if `seq` or `at_ms` is missing or is not an unsigned integer.
    pub fn read(entry: &Value) -> Result<Self> {
        let content = entry["content"].clone();
        Ok(Self {
            seq: entry["seq"].as_u64().context("the transcript entry has no `seq`")?,
            at_ms: entry["at_ms"].as_u64().context("the transcript entry has no `at_ms`")?,
            for_customer: for_customer(&content),
            text: (content["kind"] == "message")
                .then(|| content["body"]["text"].as_str().map(str::to_owned))
                .flatten(),
            content,
        })
    }

    /// Returns whether the entry has the type `kind`, such as `message` or `closed`.
    pub fn is(&self, kind: &str) -> bool {
        self.content["kind"] == kind
    }

    /// Returns whether the server generated this transcript entry, as opposed to a person writing it.
    pub fn of_the_system(&self) -> bool {
        self.content["author"]["role"] == "system"
    }
}

/// Returns whether customers may see an entry. Notes, whispers, queue moves, takeovers, ratings and silent participants
/// are hidden.
///
/// This deliberately duplicates the server's rule, so that a bug there is detected.
fn for_customer(content: &Value) -> bool {
    match content["kind"].as_str() {
        Some("participant_joined" | "participant_left") => {
            matches!(content["as_role"].as_str(), Some("conference" | "barge"))
        }
        kind => !matches!(kind, Some("note" | "moved" | "whisper" | "rated" | "took_over" | "sla")),
    }
}

/// The entries of one conversation, in order.
pub type Transcript = Vec<Line>;

/// Fetches the transcripts of `conversations` from one node, with the supervisor's token.
///
/// # Errors
/// Returns an error if the node is unknown, a request fails or a response is malformed.
pub async fn transcripts(
    world: &World,
    node: u64,
    conversations: &[ConversationId],
) -> Result<BTreeMap<ConversationId, Transcript>> {
    let reader = Rest::supervisor(world, vec![world.cluster.api_url(node)?]);
    let mut all = BTreeMap::new();
    for chunk in conversations.chunks(16) {
        let read = futures::future::try_join_all(chunk.iter().map(|id| transcript(&reader, *id))).await?;
        all.extend(chunk.iter().copied().zip(read));
    }
    Ok(all)
}

/// Fetches all entries of a conversation that `reader` is allowed to see.
///
/// # Errors
/// Returns an error if a request fails or a response is malformed.
pub async fn transcript(reader: &Rest, conversation: ConversationId) -> Result<Transcript> {
    let (mut transcript, mut after) = (Transcript::new(), 0);
    loop {
        let page = reader
            .get(&format!(
                "/v1/conversations/{conversation}/entries?after={after}&limit=500"
            ))
            .await?;
        let entries = page["entries"]
            .as_array()
            .context("the transcript page has no `entries`")?;
        for entry in entries {
            transcript.push(Line::read(entry)?);
        }
        match page["next_after"].as_u64() {
            Some(next) => after = next,
            None => return Ok(transcript),
        }
    }
}

/// Fetches the assignee's ID for every assigned or paused conversation.
async fn owned(reader: &Rest) -> Result<BTreeMap<ConversationId, String>> {
    let (mut owners, mut cursor) = (BTreeMap::new(), String::new());
    let started = std::time::Instant::now();
    loop {
        let path = format!("/v1/conversations?phase=assigned,paused&limit=500{cursor}");
        let page = reader.get(&path).await?;
        if page["incomplete"] == true {
            anyhow::ensure!(
                started.elapsed().as_secs() < 60,
                "the search index was not rebuilt within a minute"
            );
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
            continue;
        }
        for conversation in page["conversations"]
            .as_array()
            .context("the response has no `conversations`")?
        {
            if matches!(conversation["phase"].as_str(), Some("assigned" | "paused")) {
                let id = conversation["conversation"]
                    .as_str()
                    .context("a listed conversation has no ID")?;
                let agent = conversation["agent"]
                    .as_str()
                    .context("an assigned conversation has no `agent`")?;
                owners.insert(id.parse()?, agent.to_owned());
            }
        }
        match page["next_cursor"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return Ok(owners),
        }
    }
}

/// An event from the tenant's event feed.
#[derive(Clone, Debug, PartialEq)]
pub struct FeedLine {
    /// The event's position in the feed, starting at 1.
    pub number: u64,
    /// The transcript entry that the event reports, as (conversation, sequence number, timestamp). `None` for other
    /// events.
    pub entry: Option<(ConversationId, Seq, Millis)>,
}

/// Fetches the tenant's event feed from one node. Events after the last transcript event are dropped, because presence
/// events may still be arriving and would differ between nodes.
async fn feed(world: &World, node: u64) -> Result<Vec<FeedLine>> {
    let http = reqwest::Client::builder().timeout(Duration::from_secs(30)).build()?;
    let url = world.cluster.admin_url(node)?;
    let (mut feed, mut after) = (Vec::new(), String::new());
    loop {
        let request = http.get(format!("{url}/v1/admin/tenants/{TENANT}/feed?limit=500{after}"));
        let response = rest::read(request.bearer_auth(world.cluster.admin_key())).await?;
        let page: Value = response.error_for_status()?.json().await?;
        let events = page["events"].as_array().context("the feed page has no `events`")?;
        for event in events {
            let number = event["id"].as_str().and_then(|id| id.rsplit('-').next());
            let data = &event["data"];
            let entry = match data["seq"].as_u64() {
                Some(seq) => {
                    let conversation = data["conversation"]
                        .as_str()
                        .context("a feed event has no `conversation`")?;
                    let at_ms = data["at_ms"].as_u64().context("a feed event has no `at_ms`")?;
                    Some((conversation.parse()?, seq, at_ms))
                }
                None => None,
            };
            feed.push(FeedLine {
                number: number.context("a feed event has no `id`")?.parse()?,
                entry,
            });
        }
        if events.is_empty() {
            // Clients have stopped writing, but agent presence events may still be appended. Ignore them.
            let last_entry = feed.iter().rposition(|line| line.entry.is_some());
            feed.truncate(last_entry.map_or(0, |last| last + 1));
            return Ok(feed);
        }
        after = format!(
            "&after={}",
            page["next"].as_str().context("the feed page has no `next` cursor")?
        );
    }
}

/// The data collected from a run, against which the invariants are checked.
pub struct Evidence {
    /// The record of everything that the clients sent and received.
    pub client_log: ClientLog,
    /// The clients' operations, with their call and return times.
    pub history: History,
    /// The transcripts that each node returned, by node ID and conversation.
    pub transcripts: BTreeMap<u64, BTreeMap<ConversationId, Transcript>>,
    /// The tenant's event feed as each node returned it, by node ID.
    pub feeds: BTreeMap<u64, Vec<FeedLine>>,
    /// The feed positions of the events that the simulated webhook receiver accepted, in arrival order. `None` if the
    /// run has no webhook.
    pub received: Option<Vec<u64>>,
    /// The result of verifying the uploaded files, or `None` if the run uploads no files.
    pub files: Option<Found>,
    /// The result of checking that messages and replies passed through the simulated messaging provider once and in
    /// order. `None` if the run does not use the provider.
    pub channels: Option<Found>,
    /// A record of which messages were acknowledged and which reached their recipients. `None` if the run deliberately
    /// leaves conversations waiting in a queue.
    pub deliveries: Option<Deliveries>,
    /// The result of reading and searching archived conversations, or `None` if the run has no workload for the archive.
    pub archive: Option<ArchiveEvidence>,
    /// The SLA alerts and rule runs of each conversation, or `None` if the run has no workload for them.
    pub automation: Option<BTreeMap<String, crate::automation::EntryCounts>>,
    /// The assignee's ID for each assigned or paused conversation at the end of the run, according to the cluster.
    pub owners: BTreeMap<ConversationId, String>,
    /// The longest time for which the cluster was unavailable. Timers cannot fire during an outage, so the checks allow
    /// them to be this late.
    pub outage: Duration,
    /// The results of monitoring the nodes during the run, or `None` if the run only checks the final state.
    pub watched: Option<Observations>,
    /// The maximum number of concurrent conversations per agent.
    pub capacity: usize,
    /// How nodes responded to injected disk failures.
    pub distrust: DiskFailureResponses,
    /// The directory for detailed reports of linearizability violations, or `None` to write no reports.
    pub folder: Option<PathBuf>,
}

/// How nodes responded to injected disk failures. It is used to check that a node stops using a failed disk (invariant
/// K).
#[derive(Clone, Debug, Default)]
pub struct DiskFailureResponses {
    /// The number of injected disk failures after which the test checked the node's behavior.
    pub looked: u64,
    /// Descriptions of the cases in which a node kept using a failed disk or a corrupt file.
    pub violations: Vec<String>,
    /// Whether a fault corrupted a file, after which a replica may discard its log.
    pub was_corrupted: bool,
    /// The lines in which a leader logged that a follower lacks entries that it had acknowledged.
    pub reversions: Vec<String>,
}

impl Evidence {
    /// Returns the transcripts from the node with the lowest ID. A separate invariant checks that all nodes have the
    /// same transcripts. Panics if there is no node.
    pub fn first(&self) -> &BTreeMap<ConversationId, Transcript> {
        self.transcripts
            .values()
            .next()
            .expect("no node's transcripts were collected")
    }

    /// Collects the transcripts and the event feed from every running node, and takes the contents of `client_log`.
    /// Call this after the clients have stopped writing and the replicas have converged.
    ///
    /// # Errors
    /// Returns an error if no node is running, a request fails or a response is malformed.
    pub async fn gather(world: &mut World, client_log: &Mutex<ClientLog>, outage: Duration) -> Result<Self> {
        let conversations: Vec<ConversationId> = client_log.lock().await.conversations.keys().copied().collect();
        let nodes = world.cluster.running();
        let (mut all, mut feeds) = (BTreeMap::new(), BTreeMap::new());
        for node in &nodes {
            all.insert(*node, transcripts(world, *node, &conversations).await?);
            feeds.insert(*node, feed(world, *node).await?);
        }
        let first = nodes.first().context("no node is running")?;
        everybody_has_read(client_log, &all[first]).await;
        let owners = owned(&Rest::supervisor(world, vec![world.cluster.api_url(*first)?])).await?;
        let mut client_log = client_log.lock().await;
        let history = client_log.recorder.history();
        Ok(Self {
            client_log: std::mem::take(&mut *client_log),
            history,
            transcripts: all,
            feeds,
            received: None,
            files: None,
            channels: None,
            deliveries: None,
            archive: None,
            automation: None,
            owners,
            outage,
            watched: None,
            capacity: world.concurrent,
            distrust: DiskFailureResponses::default(),
            folder: None,
        })
    }
}

/// Collects the data of a finished run and checks it against all invariants. `outage` is the longest period during
/// which timers could not fire.
///
/// # Errors
/// Returns an error if the data cannot be collected or an invariant is violated.
pub async fn check(world: &mut World, client_log: &Mutex<ClientLog>, outage: Duration) -> Result<Verdict> {
    invariants::judge(&Evidence::gather(world, client_log, outage).await?).into_result()
}

/// Checks invariant A after a run has ended early, and returns the first violation. Clients may still be writing, and
/// nodes that cannot be read are skipped.
///
/// A cluster that loses data usually also leaves a client waiting, which would otherwise hide the loss.
pub async fn find_lost_message(world: &mut World, client_log: &Mutex<ClientLog>) -> Option<String> {
    // The copy comes first, so that it has no acknowledgment that is newer than the transcripts.
    let (ledger, conversations) = {
        let client_log = client_log.lock().await;
        let conversations = Vec::from_iter(client_log.conversations.keys().copied());
        (client_log.ledger.clone(), conversations)
    };
    for node in world.cluster.running() {
        match remaining_transcripts(world, node, &conversations).await {
            Ok(transcripts) => {
                if let Err(violation) = invariants::check_acknowledged(&ledger, node, &transcripts) {
                    return Some(violation.to_string());
                }
            }
            Err(error) => tracing::warn!("cannot check node {node} for lost messages: {error:#}"),
        }
    }
    None
}

/// Like [`transcripts`], but leaves out the conversations that the node does not know.
async fn remaining_transcripts(
    world: &World,
    node: u64,
    conversations: &[ConversationId],
) -> Result<BTreeMap<ConversationId, Transcript>> {
    let reader = Rest::supervisor(world, vec![world.cluster.api_url(node)?]);
    let mut known = Vec::new();
    for id in conversations {
        let path = format!("/v1/conversations/{id}/entries?limit=1");
        let (_, body) = reader.call(reqwest::Method::GET, &path, None).await?;
        if body["code"] != "unknown_conversation" {
            known.push(*id);
        }
    }
    transcripts(world, node, &known).await
}

/// Waits up to 20 seconds for each customer to receive the last transcript entry that is visible to them. A timeout is
/// not an error, because the invariant checks later report missing entries.
async fn everybody_has_read(client_log: &Mutex<ClientLog>, transcripts: &BTreeMap<ConversationId, Transcript>) {
    let until = Instant::now() + Duration::from_secs(20);
    loop {
        let missing = {
            let client_log = client_log.lock().await;
            let here = transcripts.iter().filter(|(id, _)| !client_log.gone.contains(id));
            here.into_iter().find_map(|(id, transcript)| {
                let last = transcript
                    .iter()
                    .rev()
                    .find(|entry| entry.for_customer)
                    .map(|entry| entry.seq);
                let seen = client_log
                    .customers
                    .get(id)
                    .and_then(|seen| seen.last())
                    .map(|entry| entry.0);
                (seen != last).then(|| format!("{id}: the customer's last entry is {seen:?} instead of {last:?}"))
            })
        };
        match missing {
            None => return,
            Some(missing) if Instant::now() > until => return tracing::warn!("not delivered within 20 s: {missing}"),
            Some(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}
