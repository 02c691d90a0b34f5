//! Simulated agents. They sign in, accept offers, reply, close conversations and wrap up. Occasionally they decline or
//! miss an offer, transfer a conversation, or take a break.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::seq::IndexedRandom;
use routing::event::Phase;
use routing::ids::{ConversationId, Epoch, QueueId};
use routing::view::Presence;
use tokio::time::{sleep_until, timeout};

use super::fixture::{Connected, Fixture, between, percent};
use super::ticker::Kind;
use client::{Client, ClientEvent};
use local_cluster::ledger::Side;
use protocol::frames::RequestedPresence;
use protocol::frames::{ClientFrame, Conversation, EntryContent, Party, ServerFrame, TranscriptEntry, web_chat};
use protocol::token::Role;

/// How long a simulated agent waits for the customer to answer before closing the conversation.
const SILENCE: Duration = Duration::from_secs(25);
/// How long a transferred conversation is reserved for the target agent, in milliseconds.
const ALONE_MS: u64 = 8_000;

/// Runs the simulated agent called `name` until the demo shuts down.
pub(super) async fn play(fixture: Arc<Fixture>, name: String) {
    let (client, events) = match fixture.client(Role::Agent, &name, Default::default()) {
        Ok(connected) => connected,
        Err(error) => {
            return fixture
                .ticker
                .log_activity(Kind::Fault, format!("Cannot issue a token for {name}: {error}"));
        }
    };
    let mut desk = Desk {
        fixture: &fixture,
        client: &client,
        name: &name,
        todo: BTreeMap::new(),
        todo_count: 0,
        chats: HashMap::new(),
        presence: Presence::Offline,
        going: false,
    };
    desk.later(Duration::ZERO, Todo::SignIn);
    desk.run(events).await;
    client.close();
}

/// An action that a simulated agent has scheduled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Todo {
    SignIn,
    Decide(ConversationId, Epoch),
    Reply(ConversationId),
    Close(ConversationId),
    /// Closes the conversation unless the customer has written again. The second field is the customer's message count
    /// when this action was scheduled.
    CloseIfSilent(ConversationId, u64),
    FinishWrapUp(ConversationId, Epoch),
}

struct Conversing {
    queue: Option<QueueId>,
    replies: usize,
    heard: u64,
}

struct Desk<'a> {
    fixture: &'a Fixture,
    client: &'a Client,
    name: &'a str,
    todo: BTreeMap<(Instant, u64), Todo>,
    todo_count: u64,
    chats: HashMap<ConversationId, Conversing>,
    presence: Presence,
    going: bool,
}

impl Desk<'_> {
    async fn run(&mut self, mut events: Connected) {
        let shutdown = self.fixture.shutdown.clone();
        loop {
            let next = self.todo.first_key_value().map(|((at, _), _)| *at);
            let far = Instant::now() + Duration::from_secs(3_600);
            tokio::select! {
                event = events.next(self.fixture) => match event {
                    None | Some(ClientEvent::Refused { .. }) => return,
                    Some(ClientEvent::Frame(frame)) => self.heard(frame),
                    Some(_) => {}
                },
                () = sleep_until(next.unwrap_or(far).into()) => {
                    if let Some((_, todo)) = self.todo.pop_first() {
                        self.act(todo).await;
                    }
                }
                () = shutdown.cancelled() => {
                    let _ = timeout(Duration::from_secs(3), self.client.sign_out()).await;
                    return;
                }
            }
        }
    }

    fn later(&mut self, after: Duration, todo: Todo) {
        self.todo_count += 1;
        self.todo.insert((Instant::now() + after, self.todo_count), todo);
    }

    fn heard(&mut self, frame: ServerFrame) {
        match frame {
            ServerFrame::Snapshot {
                presence,
                conversations,
                ..
            } => {
                self.presence_is(presence);
                self.take_over(conversations);
            }
            ServerFrame::Offered {
                conversation, epoch, ..
            } => self.later(between(400, 2_500), Todo::Decide(conversation, epoch)),
            // Email and messaging have no script, and stay assigned.
            ServerFrame::Assigned {
                conversation,
                queue,
                channel,
                ..
            } if channel == web_chat() => {
                self.take(conversation, Some(queue));
                self.later(between(1_500, 3_000), Todo::Reply(conversation));
            }
            ServerFrame::Unassigned { conversation, .. } => _ = self.chats.remove(&conversation),
            ServerFrame::WrapUp {
                conversation, epoch, ..
            } => {
                self.chats.remove(&conversation);
                self.later(between(1_000, 4_000), Todo::FinishWrapUp(conversation, epoch));
            }
            ServerFrame::Presence { presence, .. } => self.presence_is(presence),
            ServerFrame::Entry(entry) => self.read(&entry),
            _ => {}
        }
    }

    /// Resumes work on the offers and conversations that the server lists for this agent when it connects.
    /// Conversations that the agent is already handling are left unchanged.
    fn take_over(&mut self, conversations: Vec<Conversation>) {
        for frame in conversations {
            let epoch = frame.epoch.unwrap_or_default();
            match frame.phase {
                Phase::Offered => self.later(between(300, 1_500), Todo::Decide(frame.conversation, epoch)),
                Phase::WrapUp => self.later(between(500, 2_000), Todo::FinishWrapUp(frame.conversation, epoch)),
                Phase::Assigned | Phase::Paused
                    if frame.channel == web_chat() && !self.chats.contains_key(&frame.conversation) =>
                {
                    self.take(frame.conversation, frame.queue);
                    self.later(between(4_000, 9_000), Todo::CloseIfSilent(frame.conversation, 0));
                }
                _ => {}
            }
        }
    }

    fn take(&mut self, conversation: ConversationId, queue: Option<QueueId>) {
        self.chats.entry(conversation).or_insert(Conversing {
            queue,
            replies: 0,
            heard: 0,
        });
    }

    fn read(&mut self, entry: &TranscriptEntry) {
        let EntryContent::Message {
            author: Party::Customer,
            ..
        } = &entry.content
        else {
            return;
        };
        let conversation = entry.conversation;
        let Some(chat) = self.chats.get_mut(&conversation) else {
            return;
        };
        chat.heard += 1;
        // The reply to the first message is scheduled on assignment.
        let waits = self.todo.values().any(|todo| *todo == Todo::Reply(conversation));
        if chat.replies > 0 && !waits {
            self.client.read(conversation, entry.seq);
            self.client.typing(conversation, true);
            self.later(between(4_000, 9_000), Todo::Reply(conversation));
        }
    }

    fn presence_is(&mut self, presence: Presence) {
        let back = match &presence {
            Presence::Away(_) => Some(between(6_000, 15_000)),
            Presence::Offline if self.presence != Presence::Offline => Some(between(500, 2_000)),
            _ => None,
        };
        self.presence = presence;
        if let Some(back) = back.filter(|_| !self.going) {
            self.later(back, Todo::SignIn);
        }
    }

    async fn act(&mut self, todo: Todo) {
        match todo {
            Todo::SignIn => {
                let signed_in = match self.presence {
                    Presence::Away(_) | Presence::Draining => self.say_presence(RequestedPresence::Available).await,
                    Presence::Available => true,
                    _ => self.fixture.done(self.client.sign_in()).await.is_ok(),
                };
                if !signed_in {
                    self.later(between(1_000, 3_000), Todo::SignIn);
                }
            }
            Todo::Decide(conversation, epoch) => self.decide(conversation, epoch).await,
            Todo::Reply(conversation) => self.reply(conversation).await,
            Todo::Close(conversation) => self.close(conversation).await,
            Todo::CloseIfSilent(conversation, heard) => {
                if self.chats.get(&conversation).is_some_and(|chat| chat.heard == heard) {
                    self.close(conversation).await;
                }
            }
            Todo::FinishWrapUp(conversation, epoch) => {
                let _ = self.fixture.done(self.client.finish_wrap_up(conversation, epoch)).await;
                if percent(6) && self.presence == Presence::Available && !self.fixture.draining.is_cancelled() {
                    let reason = "Break".to_owned();
                    self.say_presence(RequestedPresence::Away { reason }).await;
                }
            }
        }
    }

    async fn say_presence(&self, presence: RequestedPresence) -> bool {
        let frame = ClientFrame::Presence { number: 0, presence };
        self.fixture.done(self.client.command(frame)).await.is_ok()
    }

    /// Decides at random how the simulated agent responds to an offered conversation. About 88% are accepted, 8% are
    /// declined, and 4% are left to expire.
    async fn decide(&mut self, conversation: ConversationId, epoch: Epoch) {
        let hurry = self.fixture.draining.is_cancelled();
        // A rejection means that the offer has ended. The outcome arrives as a frame.
        if hurry || percent(88) {
            let _ = self.fixture.done(self.client.accept(conversation, epoch)).await;
        } else if percent(66) {
            let why = "about to go to lunch";
            let _ = self.fixture.done(self.client.decline(conversation, epoch, why)).await;
        }
    }

    async fn reply(&mut self, conversation: ConversationId) {
        let Some(chat) = self.chats.get_mut(&conversation) else {
            return;
        };
        let (n, heard) = (chat.replies, chat.heard);
        chat.replies += 1;
        let passes_on = n == 1 && percent(8) && !self.fixture.draining.is_cancelled();
        if passes_on && self.pass_on(conversation).await {
            return;
        }
        let text = (self.fixture.replies.lock().get_mut(&conversation)).and_then(VecDeque::pop_front);
        if let Some(text) = &text {
            self.fixture.say(self.client, conversation, Side::Agent, text).await;
        }
        self.client.typing(conversation, false);
        if text.is_none() || self.fixture.draining.is_cancelled() {
            self.later(between(2_000, 4_000), Todo::Close(conversation));
        } else {
            self.later(SILENCE, Todo::CloseIfSilent(conversation, heard));
        }
    }

    /// Transfers the conversation to a random agent in the same queue. Returns whether the transfer succeeded.
    async fn pass_on(&mut self, conversation: ConversationId) -> bool {
        let queue = self.chats.get(&conversation).and_then(|chat| chat.queue);
        let colleagues = queue.and_then(|queue| self.fixture.personas.members.get(&queue));
        let colleagues: Vec<_> = colleagues
            .into_iter()
            .flatten()
            .filter(|(_, name)| name != self.name)
            .collect();
        let Some((colleague, _)) = colleagues.choose(&mut rand::rng()) else {
            return false;
        };
        let transfer = self.client.transfer_to_agent(conversation, *colleague, ALONE_MS);
        let passed = self.fixture.done(transfer).await;
        if passed.is_ok() {
            self.chats.remove(&conversation);
        }
        passed.is_ok()
    }

    async fn close(&mut self, conversation: ConversationId) {
        if self.chats.remove(&conversation).is_none() {
            return;
        }
        if self
            .fixture
            .done(self.client.close_conversation(conversation))
            .await
            .is_ok()
        {
            self.fixture.tracker.closed(conversation);
        }
    }
}
