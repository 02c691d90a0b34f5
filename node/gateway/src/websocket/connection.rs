//! One greeted connection, without its socket: commands in order, what is followed, what is sent.
//!
//! All that waits is a future in `jobs`; its result comes back as a [`JobResult`]. Commands about one conversation are a lane:
//! the next starts when the one before is answered. [`crate::websocket::socket`] drives this and moves the bytes.

mod agent_snapshot;
mod permissions;
mod signals;
mod subscriptions;
mod targets;
mod visibility;
mod waiting;

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use engine::query::{AgentStream, WaitStatus};
use engine::service::commands::{self, CommandRequest, Start};
use engine::subscriptions::inbox::{Inbox, Pushed};
use foldhash::HashMap;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use protocol::access::{Action, Identity, IdentityKind};
use protocol::frames::{Ack, ClientEnvelope, ClientFrame, Resume, ServerFrame, Targets, Text};
use routing::event::{ConversationView, Entry, Receipt};
use routing::ids::{ConversationId, Seq};
use runtime::limits::COMMANDS_IN_FLIGHT_MAX;
use runtime::metrics;
use runtime::problem::Problem;

use self::permissions::PermissionState;
use self::subscriptions::{AgentFollowed, Followed};
use super::backend::{Caller, GatewayBackend, SubscriptionGuard};
use super::outbound::OutboundQueue;

/// A lane: commands about one conversation, or (`None`) about none.
type Lane = Option<ConversationId>;

/// The result of a command or read that a connection started.
#[allow(missing_docs, reason = "opaque outside this crate")]
pub enum JobResult {
    Command {
        id: u64,
        lane: Lane,
        started: bool,
        result: Result<Receipt, Problem>,
    },
    /// May this conversation be followed, from after `cursor`?
    Follow {
        id: Option<u64>,
        cursor: Seq,
        conversation: ConversationId,
        result: Result<Arc<ConversationView>, Problem>,
    },
    /// A page of entries, and the view where it was asked for. `round` tells a following from an earlier one of the same
    /// conversation.
    Read {
        conversation: ConversationId,
        round: u64,
        result: Result<PageRead, Problem>,
    },
    /// Whether an agent may still follow this; `None`: nobody could say.
    Checked {
        conversation: ConversationId,
        view: Option<Box<ConversationView>>,
    },
    /// Where a followed conversation stands; `None`: it does not wait, or nobody could say.
    Waiting {
        conversation: ConversationId,
        round: u64,
        place: Option<WaitStatus>,
    },
    Stream(Result<AgentStream, Problem>),
    /// Who the caller is now, by the same token.
    Identified(Result<Caller, Problem>),
    /// The customer's open conversations.
    Mine(Result<Vec<ConversationView>, Problem>),
    Targets {
        id: u64,
        result: Result<Targets, Problem>,
    },
}

/// A page of a conversation.
#[allow(missing_docs, reason = "opaque outside this crate")]
pub struct PageRead {
    entries: Vec<Entry>,
    more: bool,
    view: Option<ConversationView>,
}

/// A greeted connection.
pub struct Connection {
    backend: Arc<dyn GatewayBackend>,
    caller: Arc<Caller>,
    instance: u64,
    pushes: Inbox,
    /// The commands and reads in flight.
    pub jobs: FuturesUnordered<BoxFuture<'static, JobResult>>,
    lanes: HashMap<Lane, VecDeque<(u64, ClientFrame)>>,
    commands: usize,
    conversations: HashMap<ConversationId, Followed>,
    /// Cursors of conversations that are not followed (yet, or any more).
    remembered: HashMap<ConversationId, Seq>,
    /// Followed conversations that want a read.
    wanting: VecDeque<ConversationId>,
    reads: usize,
    rounds: u64,
    agent: Option<AgentFollowed>,
    rights: PermissionState,
    _drain: SubscriptionGuard,
}

impl Connection {
    /// Begins to follow what its caller follows by themselves.
    pub fn new(
        backend: Arc<dyn GatewayBackend>,
        (caller, token): (Arc<Caller>, String),
        instance: u64,
        resume: Resume,
        pushes: Inbox,
    ) -> Self {
        let drain = backend.watch_drain(pushes.clone());
        let mut connection = Self {
            backend,
            caller,
            instance,
            pushes,
            jobs: FuturesUnordered::new(),
            lanes: HashMap::default(),
            commands: 0,
            conversations: HashMap::default(),
            remembered: HashMap::default(),
            wanting: VecDeque::new(),
            reads: 0,
            rounds: 0,
            agent: None,
            rights: PermissionState::of(token),
            _drain: drain,
        };
        connection.begin(resume);
        connection
    }

    /// Waits for a job or a push, and gives all there are of both: an acknowledgement and its entry go out in one write. May be dropped at
    /// any point.
    pub fn news(&mut self) -> impl Future<Output = (Vec<JobResult>, Pushed)> {
        std::future::poll_fn(|context| {
            let mut done = Vec::new();
            while let Poll::Ready(Some(one)) = self.jobs.poll_next_unpin(context) {
                done.push(one);
            }
            match self.pushes.poll_take(context) {
                Poll::Ready(pushed) => Poll::Ready((done, pushed)),
                Poll::Pending if done.is_empty() => Poll::Pending,
                Poll::Pending => Poll::Ready((done, Pushed::default())),
            }
        })
    }

    /// Whether it takes another frame now; otherwise the socket is not read.
    pub(super) fn can_accept_frame(&self) -> bool {
        self.commands < COMMANDS_IN_FLIGHT_MAX
    }

    fn for_customer(&self) -> bool {
        self.caller.identity.customer().is_some()
    }

    /// A frame came.
    pub fn frame(&mut self, ClientEnvelope { id, frame }: ClientEnvelope, out: &mut OutboundQueue) {
        match frame {
            ClientFrame::Ping {} => out.push(&ServerFrame::Pong {
                id,
                at_ms: self.backend.now_ms(),
            }),
            ClientFrame::Hello { .. } => {
                fail(
                    id,
                    Problem::bad_request("already_greeted", "hello is the first frame, and the only one"),
                    out,
                );
            }
            ClientFrame::Typing { conversation, typing } => self.typing(id, conversation, typing, out),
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
                let lane = frame.conversation();
                match self.lanes.get_mut(&lane) {
                    Some(waiting) => waiting.push_back((id, frame)),
                    None => {
                        self.lanes.insert(lane, VecDeque::new());
                        self.execute(id, lane, frame);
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

    fn execute(&mut self, id: u64, lane: Lane, frame: ClientFrame) {
        let known = lane
            .and_then(|id| self.conversations.get(&id))
            .and_then(|followed| followed.view.clone());
        let started = matches!(frame, ClientFrame::Start { .. });
        let asked = CommandRequest {
            frame,
            instance: self.instance,
            known,
        };
        let (backend, caller) = (Arc::clone(&self.backend), Arc::clone(&self.caller));
        self.jobs.push(Box::pin(async move {
            let result = match started {
                true => Box::pin(start(&*backend, &caller.identity, asked)).await,
                false => commands::execute(&*backend, &caller.identity, asked).await,
            };
            JobResult::Command {
                id,
                lane,
                started,
                result,
            }
        }));
    }

    /// A job is done.
    pub fn done(&mut self, done: JobResult, out: &mut OutboundQueue) {
        match done {
            JobResult::Command {
                id,
                lane,
                started,
                result,
            } => self.command_done(id, lane, started, result, out),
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
            JobResult::Waiting {
                conversation,
                round,
                place,
            } => self.wait_status_done(conversation, round, place, out),
            JobResult::Stream(result) => out.of_read(|out| self.stream_done(result, out)),
            JobResult::Identified(result) => self.identified(result, out),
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
        started: bool,
        result: Result<Receipt, Problem>,
        out: &mut OutboundQueue,
    ) {
        self.commands -= 1;
        match result {
            Ok(receipt) => {
                if let (true, Some(conversation)) = (started, receipt.conversation) {
                    self.follow(conversation, None, false, None);
                }
                if receipt.repeated {
                    metrics::messages_redelivered(1);
                }
                out.push(&ServerFrame::Ack(Ack::of(id, &receipt)));
            }
            Err(problem) => {
                // Those behind it must not overtake it when it is repeated.
                if problem.retry_after_ms.is_some() {
                    for (behind, _) in self.lanes.get_mut(&lane).map(std::mem::take).unwrap_or_default() {
                        self.commands -= 1;
                        fail(behind, problem.clone(), out);
                    }
                }
                fail(id, problem, out);
            }
        }
        match self.lanes.get_mut(&lane).and_then(VecDeque::pop_front) {
            Some((id, frame)) => self.execute(id, lane, frame),
            None => drop(self.lanes.remove(&lane)),
        }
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
                Problem::bad_request("not_following", "typing is told to those who follow the conversation"),
                out,
            ),
        }
    }
}

/// `customer`, `agent`, `supervisor`: labels of metrics, and the word in the welcome.
pub(super) fn role_of(caller: &Caller) -> &'static str {
    match &caller.identity.who {
        IdentityKind::Customer(_) => "customer",
        IdentityKind::Agent { .. } => "agent",
        IdentityKind::Supervisor { .. } => "supervisor",
        IdentityKind::Admin(_) => "admin",
    }
}

/// Tells a problem.
pub(super) fn fail(id: u64, problem: Problem, out: &mut OutboundQueue) {
    out.push(&problem.frame(Some(id)));
}

async fn start(backend: &dyn GatewayBackend, identity: &Identity, asked: CommandRequest) -> Result<Receipt, Problem> {
    let ClientFrame::Start {
        number,
        channel,
        attributes,
        message,
        schedule,
        callback,
    } = asked.frame
    else {
        return Err(Problem::internal());
    };
    let IdentityKind::Customer(customer) = &identity.who else {
        return Err(Problem::forbidden("conversations are started by customers"));
    };
    let mut start = Start {
        message,
        callback,
        ..Start::new(identity, customer.clone(), channel, attributes, schedule)?
    };
    let classification = backend.classify(identity.tenant, &mut start).await?;
    let key = Some(identity.key(asked.instance, number));
    commands::submit(backend, identity, key, start.command(classification)).await
}

/// Refused before the log is troubled with it.
fn too_long(frame: &ClientFrame) -> Option<Problem> {
    let body: &Text = match frame {
        ClientFrame::Message { body, .. } | ClientFrame::Note { body, .. } | ClientFrame::Whisper { body, .. } => body,
        ClientFrame::Start {
            message: Some(body), ..
        } => body,
        _ => return None,
    };
    let max = routing::limits::BODY_MAX_BYTES;
    (body.text.len() > max).then(|| Problem::bad_request("too_large", format!("a body has at most {max} bytes")))
}

/// Between a failed read and the next try.
const READ_RETRY_DELAY: Duration = Duration::from_millis(150);
