//! Creates history with ordinary commands. Agents are on WebSockets, and customers use the REST API.
//!
//! Conversations come in waves that occupy every agent fully. Each turn of a wave adds one message to all of them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use futures::{StreamExt, TryStreamExt, stream};
use protocol::frames::{ClientFrame, RequestedPresence, ServerFrame, Text};
use protocol::token::Role;
use routing::ids::{ConversationId, Epoch};
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::api::{self, Refusal};
use super::site::{CHATS_PER_AGENT, Oldest, Site, agent_name, customer_id, now_ms, queue_name, token};
use super::text::{Transcript, is_customer_turn, unique_word};
use crate::modes::raw::{self, ConnectOptions, Socket};

/// The minimum time between two messages of a conversation. A node packs faster messages into one row, which would
/// make them look cheaper than those of people.
pub(super) const TURN: Duration = Duration::from_millis(2_200);

const REQUESTS_IN_FLIGHT: usize = 192;
const COMMANDS_IN_FLIGHT: usize = 512;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(180);

/// A command for an agent's connection, and where to send its outcome.
type Command = (ClientFrame, oneshot::Sender<Result<()>>);
/// The assignments that agents have been notified of, by conversation ID.
type Assignments = Arc<Mutex<HashMap<String, Assignment>>>;

#[derive(Clone, Copy)]
struct Assignment {
    agent: usize,
    conversation: ConversationId,
    epoch: Epoch,
}

/// A conversation of the current wave.
struct Chat {
    id: String,
    token: String,
    transcript: Transcript,
}

/// The connected agents. Dropping it closes their connections.
struct Agents {
    connections: Vec<mpsc::UnboundedSender<Command>>,
    assignments: Assignments,
    /// The first part of every idempotency key. It is random, so that a later run does not repeat a key.
    instance: u64,
}

/// Adds `count` closed conversations. Their messages are at least `turn` apart.
pub(super) async fn fill(site: &mut Site, count: u64, messages: u64, turn: Duration) -> Result<()> {
    let agents = Agents::connect(site).await?;
    let sign_in = ClientFrame::SignIn {
        number: 0,
        presence: RequestedPresence::Available,
    };
    agents.send_to_all(&sign_in).await?;
    let queues = site.history.queues();
    let capacity = site.history.agents / queues * queues * CHATS_PER_AGENT;
    let end = site.history.conversations + count;
    while site.history.conversations < end {
        let count = capacity.min(end - site.history.conversations);
        wave(site, &agents, count, messages, turn).await?;
    }
    agents.send_to_all(&ClientFrame::SignOut { number: 0 }).await
}

async fn wave(site: &mut Site, agents: &Agents, count: u64, messages: u64, pause: Duration) -> Result<()> {
    let first = site.history.conversations;
    let mut turn_started = Instant::now();
    let mut chats: Vec<Chat> = Vec::new();
    // The first conversation starts alone, so that it is the oldest.
    for numbers in [first..first + 1, first + 1..first + count] {
        let starts = stream::iter(numbers).map(|number| start(site, agents.instance, number, messages));
        let started: Vec<Chat> = starts.buffer_unordered(REQUESTS_IN_FLIGHT).try_collect().await?;
        chats.extend(started);
    }
    let assignments = agents.assignments_of(&chats).await?;
    for turn in 1..messages {
        tokio::time::sleep_until(turn_started + pause).await;
        turn_started = Instant::now();
        if is_customer_turn(turn) {
            let posts = stream::iter(&chats).map(|chat| post(site, agents.instance, chat, turn));
            posts.buffer_unordered(REQUESTS_IN_FLIGHT).try_collect::<()>().await?;
        } else {
            let replies = chats.iter().zip(&assignments).map(|(chat, assignment)| {
                let frame = ClientFrame::Message {
                    number: 0,
                    conversation: assignment.conversation,
                    body: Text::plain(chat.transcript.messages[turn as usize].as_str()),
                    epoch: Some(assignment.epoch),
                };
                (assignment.agent, frame)
            });
            agents.send(replies).await?;
        }
    }
    tokio::time::sleep_until(turn_started + pause).await;
    let closes = assignments.iter().map(|assignment| {
        let frame = ClientFrame::Close {
            number: 0,
            conversation: assignment.conversation,
            epoch: Some(assignment.epoch),
            disposition: None,
            resolved: Some(true),
        };
        (assignment.agent, frame)
    });
    agents.send(closes).await?;
    if first == 0 {
        let (id, word) = (chats[0].id.clone(), unique_word(0));
        site.history.oldest = Some(Oldest { id, word });
    }
    site.history.until_ms = now_ms();
    site.add(count, messages, chats.iter().map(|chat| chat.transcript.bytes()).sum())
}

async fn start(site: &Site, instance: u64, number: u64, messages: u64) -> Result<Chat> {
    let mut transcript = site.transcript(number, messages);
    if number == 0 {
        transcript.mark(0);
    }
    let token = token(Role::Customer, &customer_id(number))?;
    let body = json!({
        "attributes": { "topic": queue_name(number % site.history.queues()), "language": transcript.language },
        "message": { "text": transcript.messages[0] },
    });
    let response = write(site, "/v1/conversations", &token, (instance, 0), &body).await?;
    let id = api::started_conversation(&response)?;
    Ok(Chat { id, token, transcript })
}

async fn post(site: &Site, instance: u64, chat: &Chat, turn: u64) -> Result<()> {
    let path = format!("/v1/conversations/{}/messages", chat.id);
    let body = json!({ "body": { "text": chat.transcript.messages[turn as usize] } });
    write(site, &path, &chat.token, (instance, turn), &body).await.map(drop)
}

async fn write(site: &Site, path: &str, token: &str, (instance, number): (u64, u64), body: &Value) -> Result<Value> {
    let request = site.api.post(path, token).json(body);
    api::write(request.header("idempotency-key", format!("{instance}-{number}"))).await
}

impl Agents {
    async fn connect(site: &Site) -> Result<Self> {
        let (assignments, instance) = (Assignments::default(), u64::from(rand::random::<u32>()));
        let connections = stream::iter(0..site.history.agents)
            .map(|number| connect(&site.api.url, instance, number, Arc::clone(&assignments)))
            .buffered(REQUESTS_IN_FLIGHT)
            .try_collect()
            .await?;
        Ok(Self {
            connections,
            assignments,
            instance,
        })
    }

    /// Sends each frame as the agent with the given index, and waits for all acknowledgments.
    async fn send(&self, commands: impl Iterator<Item = (usize, ClientFrame)>) -> Result<()> {
        let sent = stream::iter(commands).map(|(agent, frame)| self.command(agent, frame));
        sent.buffer_unordered(COMMANDS_IN_FLIGHT).try_collect().await
    }

    async fn send_to_all(&self, frame: &ClientFrame) -> Result<()> {
        self.send((0..self.connections.len()).map(|agent| (agent, frame.clone())))
            .await
    }

    async fn command(&self, agent: usize, frame: ClientFrame) -> Result<()> {
        let closed = || anyhow!("the connection of agent {agent} has closed");
        let (reply, outcome) = oneshot::channel();
        self.connections[agent].send((frame, reply)).map_err(|_| closed())?;
        let outcome = tokio::time::timeout(COMMAND_TIMEOUT, outcome).await;
        outcome
            .context("a command was not acknowledged")?
            .map_err(|_| closed())?
    }

    /// Waits until all `chats` are assigned, and returns their assignments in the same order.
    async fn assignments_of(&self, chats: &[Chat]) -> Result<Vec<Assignment>> {
        let mut found: Vec<Assignment> = Vec::with_capacity(chats.len());
        api::wait_until("the assignment of a wave", COMMAND_TIMEOUT, async || {
            let mut known = self.assignments.lock().expect("the lock is not poisoned");
            let missing = &chats[found.len()..];
            found.extend(missing.iter().map_while(|chat| known.remove(&chat.id)));
            Ok(found.len() == chats.len())
        })
        .await?;
        Ok(found)
    }
}

async fn connect(
    url: &str,
    instance: u64,
    number: u64,
    assignments: Assignments,
) -> Result<mpsc::UnboundedSender<Command>> {
    let options = ConnectOptions {
        url,
        token: token(Role::Agent, &agent_name(number))?,
        instance,
        source: None,
        receive_buffer: None,
    };
    let greeted = raw::greet(&options).await;
    let socket = greeted.map_err(|reason| anyhow!("agent {number} failed to connect: {reason}"))?;
    let (sender, commands) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        if let Err(reason) = serve(socket, number as usize, commands, assignments).await {
            eprintln!("agent {number}: {reason}");
        }
    });
    Ok(sender)
}

/// Runs one agent's connection until `commands` closes.
async fn serve(
    mut socket: Socket,
    agent: usize,
    mut commands: mpsc::UnboundedReceiver<Command>,
    assignments: Assignments,
) -> Result<(), String> {
    let mut pending: HashMap<u64, oneshot::Sender<Result<()>>> = HashMap::new();
    let mut last_id = 0;
    loop {
        tokio::select! {
            command = commands.recv() => {
                let Some((mut frame, reply)) = command else { return Ok(()) };
                last_id += 1;
                if let Some(number) = frame.number_mut() {
                    *number = last_id;
                }
                pending.insert(last_id, reply);
                raw::send(&mut socket, last_id, frame).await?;
            }
            frame = raw::next(&mut socket) => {
                if let Some((id, outcome)) = receive(frame?, agent, &assignments)
                    && let Some(reply) = pending.remove(&id)
                {
                    // The receiver is gone if another command of the same turn has failed.
                    let _ = reply.send(outcome);
                }
            }
        }
    }
}

/// Records an assignment, or returns the ID and the outcome of the command that `frame` responds to.
fn receive(frame: ServerFrame, agent: usize, assignments: &Assignments) -> Option<(u64, Result<()>)> {
    match frame {
        ServerFrame::Ack(ack) => Some((ack.id, Ok(()))),
        ServerFrame::Error(error) => {
            let refusal = Refusal(format!("{}: {}", error.code, error.detail));
            Some((error.id?, Err(refusal.into())))
        }
        ServerFrame::Assigned {
            conversation, epoch, ..
        } => {
            let assignment = Assignment {
                agent,
                conversation,
                epoch,
            };
            let mut known = assignments.lock().expect("the lock is not poisoned");
            known.insert(conversation.to_string(), assignment);
            None
        }
        _ => None,
    }
}
