//! The protocol state of an authenticated connection: its commands, subscriptions and outgoing frames.
//!
//! Every asynchronous operation is a future in `jobs` that yields a [`JobResult`]. Commands for the same conversation
//! form a lane and run one at a time. The `socket` module drives this state and performs the I/O.
//!
//! A message or read receipt normally needs no job. It takes the [short path](commands::short_path), and its outcome
//! arrives in a queue.

mod agent_snapshot;
mod inbox;
mod permissions;
mod signals;
mod subscriptions;
mod targets;
mod visibility;
mod watches;

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use cluster::shards::Outcomes;
use engine::query::AgentStream;
use engine::service::abuse::{self, Client};
use engine::service::blocklist::callback_of;
use engine::service::commands::short_path::{Begun, Submitted, Unfinished};
use engine::service::commands::{self, CommandRequest, Start};
use engine::service::scope;
use engine::subscriptions::inbox::{Inbox, Pushed};
use foldhash::HashMap;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use protocol::access::{Action, Identity, IdentityKind, Permission};
use protocol::frames::{
    Ack, ClientEnvelope, ClientFrame, EntryContent, Party, Resume, ServerFrame, Targets, Text, TranscriptEntry,
    web_chat,
};
use routing::event::{ConversationView, Entry, Receipt};
use routing::ids::{ConversationId, Seq};
use runtime::budgets::Budget;
use runtime::limits::COMMANDS_IN_FLIGHT_MAX;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::time::Instant;

use self::permissions::PermissionState;
use self::subscriptions::{AgentFollowed, Followed};
use self::watches::{WatchEvent, Watched};
use super::backend::{Caller, GatewayBackend, SubscriptionGuard};
use super::outbound::OutboundQueue;

/// The key that determines command ordering: commands with the same key run one at a time.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Lane {
    /// The commands for a conversation, or those without one.
    Commands(Option<ConversationId>),
    /// A conversation's read receipts, which may wait for another command.
    Receipts(ConversationId),
}

impl Lane {
    fn of(frame: &ClientFrame) -> Self {
        match frame {
            ClientFrame::Read { conversation, .. } => Self::Receipts(*conversation),
            other => Self::Commands(other.conversation()),
        }
    }
}

/// What a command does to its conversation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CommandEffect {
    /// It starts one.
    Starts,
    /// It adds a message or a read receipt.
    KeepsView,
    /// It may change who is assigned or takes part.
    MayChangeView,
}

impl CommandEffect {
    fn of(frame: &ClientFrame) -> Self {
        match frame {
            ClientFrame::Start { .. } => Self::Starts,
            ClientFrame::Message { .. } | ClientFrame::Read { .. } => Self::KeepsView,
            _ => Self::MayChangeView,
        }
    }
}

/// The result of a command or read that a connection started.
pub enum JobResult {
    /// A client's command completed.
    Command {
        /// The ID of the client's frame, which the response repeats.
        id: u64,
        /// The lane in which the command ran.
        lane: Lane,
        /// What the command does.
        effect: CommandEffect,
        /// The command's receipt, or the error to send to the client.
        result: Result<Receipt, Problem>,
    },
    /// The result of checking whether the client may subscribe to a conversation.
    Follow {
        /// The ID of the client's `follow` frame, or `None` if the client resumed the subscription in its `hello`
        /// frame.
        id: Option<u64>,
        /// The sequence number of the last entry that the client already has.
        cursor: Seq,
        /// The conversation that the client wants to follow.
        conversation: ConversationId,
        /// The conversation's current state, or the reason that it cannot be followed.
        result: Result<Arc<ConversationView>, Problem>,
    },
    /// A read of a conversation's transcript completed.
    Read {
        /// The conversation that was read.
        conversation: ConversationId,
        /// The generation number of the subscription, used to discard results that belong to an earlier one.
        round: u64,
        /// The page of transcript entries. If this is an error, the read is retried.
        result: Result<PageRead, Problem>,
    },
    /// The result of reloading a conversation to check whether the agent may still follow it.
    Checked {
        /// The conversation that was looked up.
        conversation: ConversationId,
        /// The conversation's current state, or `None` if it does not exist or the query failed.
        view: Option<Box<ConversationView>>,
    },
    /// A watch has an update or has ended.
    Watch(Box<WatchEvent>),
    /// A read of the agent's notification stream completed.
    Stream(Result<AgentStream, Problem>),
    /// The connection's token was verified again after agents or signing keys changed.
    Identified(Result<Caller, Problem>),
    /// The customer was checked against the block list. The value is whether they are blocked.
    Blocked(bool),
    /// A query for the customer's open conversations completed.
    Mine(Result<Vec<ConversationView>, Problem>),
    /// The result of searching for queues and agents that a conversation can be transferred to.
    Targets {
        /// The ID of the client's frame, which the response repeats.
        id: u64,
        /// One page of matching queues and agents, or the error to send to the client.
        result: Result<Targets, Problem>,
    },
}

/// A page of transcript entries, with the conversation's current state if the read requested it.
pub struct PageRead {
    entries: Vec<Entry>,
    more: bool,
    view: Option<ConversationView>,
    /// Whether the state was requested, but the replica does not have the conversation.
    is_missing: bool,
}

/// A command on the short path.
struct InFlight {
    id: u64,
    lane: Lane,
    submitted: Submitted,
}

/// The protocol state of an authenticated WebSocket connection. It queues outgoing frames but performs no socket I/O.
pub struct Connection {
    backend: Arc<dyn GatewayBackend>,
    caller: Arc<Caller>,
    /// The client whose budgets are charged. Without one, nothing is charged.
    pub(super) client: Option<Client>,
    instance: u64,
    pushes: Inbox,
    /// The commands and reads in flight.
    pub jobs: FuturesUnordered<BoxFuture<'static, JobResult>>,
    /// The commands on the short path, oldest first.
    in_flight: VecDeque<InFlight>,
    outcomes: Outcomes,
    lanes: HashMap<Lane, VecDeque<(u64, ClientFrame)>>,
    commands: usize,
    conversations: HashMap<ConversationId, Followed>,
    /// The client's last known transcript position in each conversation that it is not following. If it follows one
    /// later, delivery resumes from that position.
    remembered: HashMap<ConversationId, Seq>,
    /// The followed conversations whose transcript must be read, in the order in which the reads will start.
    wanting: VecDeque<ConversationId>,
    reads: usize,
    rounds: u64,
    /// How many more steps of the latest subscription may precede the next write. See [`Self::subscription_news`].
    steps_before_write: u8,
    /// When to look for followed conversations that have ended or are stuck in an access check, if there may be any.
    sweep_at: Option<Instant>,
    agent: Option<AgentFollowed>,
    rights: PermissionState,
    inbox_watch: Option<Arc<Inbox>>,
    watches: Vec<Watched>,
    _drain: SubscriptionGuard,
    _own_chats: Option<SubscriptionGuard>,
}

impl Connection {
    /// Creates the connection state and subscribes to the agent's notifications or the customer's open conversations.
    ///
    /// `instance` identifies the client instance in idempotency keys. `resume` holds the cursors from the client's
    /// `hello` frame.
    pub fn new(
        backend: Arc<dyn GatewayBackend>,
        (caller, token): (Arc<Caller>, String),
        instance: u64,
        resume: Resume,
        pushes: Inbox,
    ) -> Self {
        let drain = backend.watch_drain(pushes.clone());
        let own_chats = (caller.identity.customer())
            .map(|customer| backend.follow_customer(caller.identity.tenant, customer.clone(), pushes.clone()));
        let mut connection = Self {
            backend,
            caller,
            client: None,
            instance,
            pushes,
            jobs: FuturesUnordered::new(),
            in_flight: VecDeque::new(),
            outcomes: Outcomes::default(),
            lanes: HashMap::default(),
            commands: 0,
            conversations: HashMap::default(),
            remembered: HashMap::default(),
            wanting: VecDeque::new(),
            reads: 0,
            rounds: 0,
            steps_before_write: 0,
            sweep_at: None,
            agent: None,
            inbox_watch: None,
            watches: Vec::new(),
            rights: PermissionState::of(token),
            _drain: drain,
            _own_chats: own_chats,
        };
        connection.begin(resume);
        connection
    }

    /// Waits until a background job completes or a live update arrives, then returns all results and updates that are
    /// ready. Batching them lets a command's acknowledgment and its transcript entry share one socket write. It also
    /// returns when [`Self::take_outcomes`] has work.
    ///
    /// This method is cancel safe.
    pub fn news(&mut self) -> impl Future<Output = (Vec<JobResult>, Pushed)> {
        std::future::poll_fn(move |context| {
            let mut done = Vec::new();
            while let Poll::Ready(Some(one)) = self.jobs.poll_next_unpin(context) {
                done.push(one);
            }
            match self.pushes.poll_take(context) {
                Poll::Ready(pushed) => Poll::Ready((done, pushed)),
                Poll::Pending if done.is_empty() && !self.has_outcomes(context) => Poll::Pending,
                Poll::Pending => Poll::Ready((done, Pushed::default())),
            }
        })
    }

    /// Returns whether an outcome has arrived. If not, the task is woken when one does.
    fn has_outcomes(&self, context: &Context<'_>) -> bool {
        !self.in_flight.is_empty() && self.outcomes.poll_ready(context).is_ready()
    }

    /// Returns whether `entry` is the caller's own message, in a conversation where they await an acknowledgment.
    fn precedes_own_ack(&self, entry: &TranscriptEntry) -> bool {
        let EntryContent::Message { author, .. } = &entry.content else {
            return false;
        };
        let lane = Lane::Commands(Some(entry.conversation));
        self.caller
            .identity
            .reader()
            .is_some_and(|own| Party::from(own) == *author)
            && self.in_flight.iter().any(|one| one.lane == lane)
    }

    /// Handles the outcomes of commands on the short path, and appends any resulting frames to `out`.
    pub fn take_outcomes(&mut self, out: &mut OutboundQueue) {
        while !self.in_flight.is_empty()
            && let Some((ticket, outcome)) = self.outcomes.pop()
        {
            let place = self.in_flight.iter().position(|one| one.submitted.ticket() == ticket);
            let found = place.and_then(|place| self.in_flight.remove(place));
            let InFlight { id, lane, submitted } = found.expect("each submitted command has one outcome");
            // The acknowledgment that a held frame waits for may now take long.
            out.release();
            match submitted.finish(outcome) {
                Ok(receipt) => self.command_done(id, lane, CommandEffect::KeepsView, Ok(receipt), out),
                Err(unfinished) => self.continue_as_job(id, lane, unfinished),
            }
        }
    }

    /// Returns whether another command may start. The socket is not read while this is `false`.
    pub(super) fn can_accept_frame(&self) -> bool {
        self.commands < COMMANDS_IN_FLIGHT_MAX
    }

    /// Runs the commands that have been read to their end. Call this only when the client has left, because it discards
    /// the results of reads.
    pub(super) async fn finish_commands(&mut self, out: &mut OutboundQueue) {
        // Nothing updates the views any longer, so they must not authorize a command.
        self.conversations
            .values_mut()
            .for_each(|followed| followed.view = None);
        while self.commands > 0 && !self.is_over() {
            self.look_at_rights();
            let next = std::future::poll_fn(|context| match self.jobs.poll_next_unpin(context) {
                Poll::Ready(Some(done)) => Poll::Ready(Some(done)),
                _ if self.has_outcomes(context) => Poll::Ready(None),
                _ => Poll::Pending,
            });
            match next.await {
                Some(done @ (JobResult::Command { .. } | JobResult::Identified(_))) => self.done(done, out),
                Some(_) => {}
                None => self.take_outcomes(out),
            }
        }
    }

    fn for_customer(&self) -> bool {
        self.caller.identity.customer().is_some()
    }

    /// Handles a frame from the client. Immediate responses are appended to `out`, and all other work starts as a job.
    pub fn frame(&mut self, ClientEnvelope { id, frame }: ClientEnvelope, out: &mut OutboundQueue) {
        if let Some(client) = &self.client
            && let Err(problem) = client.charge(Budget::Requests, 1)
        {
            return fail(id, problem, out);
        }
        if let Err(denied) = self.caller.identity.check(frame.requirement()) {
            return fail(id, denied.into(), out);
        }
        match frame {
            ClientFrame::Ping {} => out.push(&ServerFrame::Pong {
                id,
                at_ms: self.backend.now_ms(),
            }),
            ClientFrame::Hello { .. } => {
                fail(
                    id,
                    Problem::bad_request(
                        "already_greeted",
                        "the `hello` frame can be sent only once per WebSocket connection",
                    ),
                    out,
                );
            }
            ClientFrame::Typing { conversation, typing } => self.typing(id, conversation, typing, out),
            ClientFrame::Viewing { conversation, activity } => self.viewing(id, conversation, activity, out),
            ClientFrame::WatchInbox {} => self.watch_inbox(id, out),
            ClientFrame::Watch { watch, topic, params } => self.watch(id, watch, topic, params, out),
            ClientFrame::Unwatch { watch } => self.unwatch(id, watch, out),
            ClientFrame::Signal { conversation, signal } => self.signal(id, conversation, &signal, out),
            ClientFrame::Follow { conversation, cursor } => self.check_follow(Some(id), conversation, cursor),
            ClientFrame::Unfollow { conversation } => {
                self.unfollow(conversation);
                out.push(&ServerFrame::Ack(Ack {
                    id,
                    conversation: Some(conversation),
                    ..self.ack_now()
                }));
            }
            ClientFrame::Targets(wanted) => self.targets(id, wanted, out),
            frame => {
                if let Some(body) = too_long(&frame) {
                    return fail(id, body, out);
                }
                if matches!(
                    frame,
                    ClientFrame::Message { .. } | ClientFrame::Note { .. } | ClientFrame::Whisper { .. }
                ) {
                    metrics::message("in", self.role());
                }
                self.commands += 1;
                let lane = Lane::of(&frame);
                match self.lanes.get_mut(&lane) {
                    Some(waiting) => waiting.push_back((id, frame)),
                    None => {
                        self.lanes.insert(lane, VecDeque::new());
                        self.execute(id, lane, frame, true);
                    }
                }
            }
        }
    }

    /// Returns the caller's role as a metric label.
    pub fn role(&self) -> &'static str {
        role_of(&self.caller)
    }

    fn ack_now(&self) -> Ack {
        Ack {
            at_ms: self.backend.now_ms(),
            ..Ack::default()
        }
    }

    /// Starts a command. Unless `has_current_view` is set, it is authorized by a new read of its conversation.
    fn execute(&mut self, id: u64, lane: Lane, frame: ClientFrame, has_current_view: bool) {
        let known = frame
            .conversation()
            .filter(|_| has_current_view)
            .and_then(|id| self.conversations.get(&id))
            .and_then(|followed| followed.view.clone());
        let effect = CommandEffect::of(&frame);
        let asked = CommandRequest {
            frame,
            instance: self.instance,
            known,
        };
        // The jobs of a caller who has lost access are never polled, but the short path would act at once.
        if effect != CommandEffect::KeepsView || self.is_over() {
            return self.execute_as_job(id, lane, effect, asked);
        }
        let (backend, identity, outcomes) = (&*self.backend, &self.caller.identity, &mut self.outcomes);
        let begin = move || {
            let is_admitted = pending_checks(backend, identity, &asked.frame).is_empty();
            match is_admitted {
                true => backend.begin_command(identity, asked, outcomes),
                false => Begun::Declined(asked),
            }
        };
        let begun = match self.client.clone() {
            Some(client) => client.sync_scope(begin),
            None => begin(),
        };
        match begun {
            Begun::Submitted(submitted) => {
                // Most connections never have a second one, and the capacity stays allocated.
                if self.in_flight.capacity() == 0 {
                    self.in_flight.reserve_exact(1);
                }
                self.in_flight.push_back(InFlight { id, lane, submitted });
            }
            Begun::Unfinished(unfinished) => self.continue_as_job(id, lane, unfinished),
            Begun::Declined(asked) => self.execute_as_job(id, lane, effect, asked),
        }
    }

    fn continue_as_job(&mut self, id: u64, lane: Lane, unfinished: Unfinished) {
        let (backend, caller) = (Arc::clone(&self.backend), Arc::clone(&self.caller));
        self.push_job(async move {
            let result = unfinished.run(&*backend, &caller.identity).await;
            JobResult::Command {
                id,
                lane,
                effect: CommandEffect::KeepsView,
                result,
            }
        });
    }

    /// Runs a command from its start. Messages and read receipts normally bypass this, so a check belongs in
    /// [`pending_checks`].
    fn execute_as_job(&mut self, id: u64, lane: Lane, effect: CommandEffect, asked: CommandRequest) {
        let (backend, caller) = (Arc::clone(&self.backend), Arc::clone(&self.caller));
        self.push_job(async move {
            let allowed = admit(&*backend, &caller.identity, &asked.frame).await.map_err(Box::new);
            let result = match allowed {
                Err(problem) => Err(*problem),
                Ok(()) => match effect {
                    CommandEffect::Starts => Box::pin(start(&*backend, &caller.identity, asked)).await,
                    _ => commands::execute(&*backend, &caller.identity, asked).await,
                },
            };
            JobResult::Command {
                id,
                lane,
                effect,
                result,
            }
        });
    }

    /// Starts a job on behalf of the client.
    fn push_job(&mut self, job: impl Future<Output = JobResult> + Send + 'static) {
        match &self.client {
            Some(client) => self.jobs.push(Box::pin(client.clone().scope(job))),
            None => self.jobs.push(Box::pin(job)),
        }
    }

    /// Processes the result of a completed job and appends any resulting frames to `out`.
    pub fn done(&mut self, done: JobResult, out: &mut OutboundQueue) {
        match done {
            JobResult::Command {
                id,
                lane,
                effect,
                result,
            } => self.command_done(id, lane, effect, result, out),
            JobResult::Follow {
                id,
                cursor,
                conversation,
                result,
            } => self.follow_checked(id, cursor, conversation, result, out),
            JobResult::Read {
                conversation,
                round,
                result,
            } => out.of_read(|out| self.read_done(conversation, round, result, out)),
            JobResult::Checked { conversation, view } => self.checked(conversation, view.as_deref()),
            JobResult::Watch(event) => self.watch_done(*event, out),
            JobResult::Stream(result) => out.of_read(|out| self.stream_done(result, out)),
            JobResult::Identified(result) => self.identified(result, out),
            JobResult::Blocked(blocked) => self.block_list_checked(blocked),
            JobResult::Mine(result) => self.open_conversations_done(result),
            JobResult::Targets { id, result } => match result {
                Ok(targets) => out.push(&ServerFrame::Targets { id, targets }),
                Err(problem) => fail(id, problem, out),
            },
        }
    }

    fn command_done(
        &mut self,
        id: u64,
        lane: Lane,
        effect: CommandEffect,
        result: Result<Receipt, Problem>,
        out: &mut OutboundQueue,
    ) {
        self.commands -= 1;
        match result {
            Ok(receipt) => {
                // Anyone else must ask to follow, which checks their access.
                let is_own = effect == CommandEffect::Starts && self.for_customer();
                if let Some(conversation) = receipt.conversation.filter(|_| is_own) {
                    self.follow(conversation, None, false, None);
                }
                if receipt.repeated {
                    metrics::messages_redelivered(1);
                }
                out.push(&ServerFrame::Ack(Ack::of(id, &receipt)));
                if matches!(lane, Lane::Receipts(_)) {
                    self.acknowledge_earlier_receipts(lane, &receipt, out);
                }
            }
            Err(problem) => {
                // Fail the queued commands too, so that they cannot overtake this one when the client retries it.
                if problem.retry_after_ms.is_some() {
                    for (behind, _) in self.lanes.get_mut(&lane).map(std::mem::take).unwrap_or_default() {
                        self.commands -= 1;
                        fail(behind, problem.clone(), out);
                    }
                }
                fail(id, problem, out);
            }
        }
        let next = self.lanes.get_mut(&lane).and_then(|waiting| match lane {
            Lane::Commands(_) => waiting.pop_front(),
            // The latest receipt usually covers the others.
            Lane::Receipts(_) => waiting.pop_back(),
        });
        match next {
            // The new view may still be in the inbox.
            Some((id, frame)) => self.execute(id, lane, frame, effect != CommandEffect::MayChangeView),
            None => drop(self.lanes.remove(&lane)),
        }
    }

    /// Acknowledges the waiting read receipts that a committed one covers, without a command of their own.
    fn acknowledge_earlier_receipts(&mut self, lane: Lane, committed: &Receipt, out: &mut OutboundQueue) {
        let Some(waiting) = self.lanes.get_mut(&lane) else {
            return;
        };
        waiting.retain(|(id, frame)| match *frame {
            ClientFrame::Read { seq, .. } if Some(seq) <= committed.seq => {
                self.commands -= 1;
                let seq = Some(seq);
                out.push(&ServerFrame::Ack(Ack {
                    seq,
                    ..Ack::of(*id, committed)
                }));
                false
            }
            _ => true,
        });
    }

    fn typing(&mut self, id: u64, conversation: ConversationId, typing: bool, out: &mut OutboundQueue) {
        let identity = &self.caller.identity;
        let seen = self
            .conversations
            .get(&conversation)
            .and_then(|followed| followed.view.as_ref());
        let allowed = seen.is_some_and(|view| protocol::access::permit_on(identity, Action::Typing, view).is_ok());
        match (allowed, identity.reader()) {
            (true, Some(who)) => self.backend.typing(identity.tenant, conversation, who, typing),
            _ => fail(
                id,
                Problem::bad_request(
                    "not_following",
                    "to send typing indicators, you must be subscribed to the conversation and allowed to write in it",
                ),
                out,
            ),
        }
    }
}

/// Returns the caller's role name, as used in metric labels and the `welcome` frame.
pub(super) fn role_of(caller: &Caller) -> &'static str {
    match &caller.identity.who {
        IdentityKind::Customer(_) => "customer",
        IdentityKind::Agent { .. } if caller.identity.has(Permission::ConversationsManage) => "supervisor",
        IdentityKind::Agent { .. } => "agent",
        IdentityKind::ApiKey(_) | IdentityKind::Operator(_) => "admin",
    }
}

/// Queues an error response to the client frame with the given ID.
pub(super) fn fail(id: u64, problem: Problem, out: &mut OutboundQueue) {
    out.push(&problem.frame(Some(id)));
}

/// Returns the checks that a command has yet to pass before the service layer sees it. None of them has begun.
///
/// A command takes the short path only if there is none, so every check that is listed here covers both paths.
fn pending_checks<'a>(
    backend: &'a dyn GatewayBackend,
    identity: &'a Identity,
    frame: &'a ClientFrame,
) -> Vec<BoxFuture<'a, Result<(), Problem>>> {
    let mut checks = Vec::new();
    if identity.customer().is_some() {
        checks.extend(backend.check_customer(identity));
    }
    if let Some(typed) = callback_of(frame) {
        checks.push(backend.check_callback(identity, typed));
    }
    checks
}

async fn admit(backend: &dyn GatewayBackend, identity: &Identity, frame: &ClientFrame) -> Result<(), Problem> {
    for check in pending_checks(backend, identity, frame) {
        check.await?;
    }
    Ok(())
}

async fn start(backend: &dyn GatewayBackend, identity: &Identity, request: CommandRequest) -> Result<Receipt, Problem> {
    let ClientFrame::Start {
        number,
        customer,
        channel,
        attributes,
        message,
        schedule,
        callback,
    } = request.frame
    else {
        return Err(Problem::internal());
    };
    let customer = commands::on_behalf_of(identity, customer)?;
    // Only the REST route resolves recipients and checks a team's queues.
    if identity.customer().is_none() && (channel != web_chat() || !scope::served_queues(identity).is_all()) {
        let detail =
            "use `POST /v1/conversations` for channels other than `web_chat`, or if you are limited to some queues";
        return Err(Problem::bad_request("invalid_frame", detail));
    }
    abuse::charge(Budget::Conversations)?;
    let mut start = Start {
        message,
        callback,
        ..Start::new(identity, customer, channel, attributes, schedule)?
    };
    let classification = backend.classify(identity.tenant, &mut start).await?;
    let key = Some(identity.key(request.instance, number));
    commands::submit(backend, identity, key, start.command(classification)).await
}

/// Returns an error if the frame's message body is too large, so that it is rejected before it reaches the log.
fn too_long(frame: &ClientFrame) -> Option<Problem> {
    let body: &Text = match frame {
        ClientFrame::Message { body, .. } | ClientFrame::Note { body, .. } | ClientFrame::Whisper { body, .. } => body,
        ClientFrame::Start {
            message: Some(body), ..
        } => body,
        _ => return None,
    };
    let max = routing::limits::BODY_MAX_BYTES;
    (body.text.len() > max).then(|| {
        Problem::bad_request(
            "too_large",
            format!("the message body exceeds the limit of {max} bytes"),
        )
    })
}

/// The delay before a failed read is retried.
const READ_RETRY_DELAY: Duration = Duration::from_millis(150);
