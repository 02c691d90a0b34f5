//! Simulated agents. They sign in, accept offers, reply, close conversations and wrap up. Occasionally they decline or
//! miss an offer, transfer a conversation, or take a break.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::seq::IndexedRandom;
use routing::event::{OfferOutcome, Phase, UnassignReason};
use routing::ids::{ConversationId, Epoch, QueueId};
use routing::view::Presence;
use tokio::time::{sleep_until, timeout};

use super::fixture::{Connected, Fixture, between, percent};
use super::scenario::{self, Language};
use super::ticker::Kind;
use client::{Client, ClientEvent};
use local_cluster::ledger::Side;
use protocol::frames::RequestedPresence;
use protocol::frames::{ClientFrame, Conversation, EntryContent, Party, ServerFrame, TranscriptEntry};
use protocol::token::Role;

/// How long a simulated agent waits for the customer to answer its first or second reply before closing the
/// conversation.
const SILENCE_EARLY: Duration = Duration::from_secs(25);
/// How long a simulated agent waits for the customer to answer its third or later reply before closing the
/// conversation.
const SILENCE_LATE: Duration = Duration::from_secs(9);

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
    language: Language,
    queue: Option<QueueId>,
    epoch: Epoch,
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

    fn log_activity(&self, kind: Kind, text: String) {
        self.fixture.ticker.log_activity(kind, text);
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
                conversation,
                epoch,
                queue,
                customer,
                ..
            } => {
                let queue = self.fixture.queue(queue);
                self.log_activity(
                    Kind::Offered,
                    format!("{customer} ({queue}) is offered to {}", self.name),
                );
                self.later(between(400, 2_500), Todo::Decide(conversation, epoch));
            }
            ServerFrame::OfferEnded { outcome, .. } => self.offer_ended(&outcome),
            ServerFrame::Assigned {
                conversation,
                epoch,
                queue,
                customer,
                ..
            } => {
                let name = self.fixture.queue(queue);
                self.log_activity(
                    Kind::Assigned,
                    format!("{} is assigned to {customer} ({name})", self.name),
                );
                self.take(conversation, epoch, Some(queue));
                self.later(between(500, 2_000), Todo::Reply(conversation));
            }
            ServerFrame::Unassigned {
                conversation, reason, ..
            } => self.lost(conversation, &reason),
            ServerFrame::WrapUp {
                conversation, epoch, ..
            } => {
                self.chats.remove(&conversation);
                self.later(between(1_000, 4_000), Todo::FinishWrapUp(conversation, epoch));
            }
            ServerFrame::Presence { presence, .. } => self.presence_is(presence),
            ServerFrame::Conversation(frame) => self.seen(&frame),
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
                Phase::Assigned | Phase::Paused if !self.chats.contains_key(&frame.conversation) => {
                    self.take(frame.conversation, epoch, frame.queue);
                    self.seen(&frame);
                    // The reply count is unknown, so stay silent rather than risk repeating a sentence.
                    self.later(between(4_000, 9_000), Todo::CloseIfSilent(frame.conversation, 0));
                }
                _ => {}
            }
        }
    }

    fn take(&mut self, conversation: ConversationId, epoch: Epoch, queue: Option<QueueId>) {
        let chat = self.chats.entry(conversation).or_insert(Conversing {
            language: Language::English,
            queue,
            epoch,
            replies: 0,
            heard: 0,
        });
        chat.epoch = epoch;
    }

    fn seen(&mut self, frame: &Conversation) {
        if let Some(chat) = self.chats.get_mut(&frame.conversation)
            && !frame.attributes.is_empty()
        {
            chat.language = scenario::language(&frame.attributes);
        }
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
            self.later(between(1_000, 4_000), Todo::Reply(conversation));
        }
    }

    fn offer_ended(&mut self, outcome: &OfferOutcome) {
        match outcome {
            OfferOutcome::Accepted => {}
            OfferOutcome::TakenByAnother => {
                self.log_activity(Kind::OfferEnded, format!("{} was not the first to accept", self.name));
            }
            OfferOutcome::Declined { reason } => {
                self.log_activity(Kind::OfferEnded, format!("{} declines an offer: {reason}", self.name));
            }
            OfferOutcome::Expired => self.log_activity(Kind::OfferEnded, format!("An offer to {} expired", self.name)),
            OfferOutcome::Withdrawn { why } => {
                self.log_activity(
                    Kind::OfferEnded,
                    format!("An offer to {} was withdrawn: {why}", self.name),
                );
            }
        }
    }

    fn lost(&mut self, conversation: ConversationId, reason: &UnassignReason) {
        self.chats.remove(&conversation);
        match reason {
            UnassignReason::Closed | UnassignReason::Transferred => {}
            other => self.log_activity(
                Kind::Agent,
                format!("{} is unassigned from a conversation: {other:?}", self.name),
            ),
        }
    }

    fn presence_is(&mut self, presence: Presence) {
        if self.presence != presence {
            let name = self.name;
            match &presence {
                Presence::Available => self.log_activity(Kind::Agent, format!("{name} is available")),
                Presence::Away(reason) if reason.is_empty() => {
                    self.log_activity(Kind::Agent, format!("{name} is away"))
                }
                Presence::Away(reason) => self.log_activity(Kind::Agent, format!("{name} is away: {reason}")),
                Presence::Draining => self.log_activity(
                    Kind::Agent,
                    format!("{name} is finishing their conversations before a break"),
                ),
                Presence::Offline => self.log_activity(Kind::Agent, format!("{name} is offline")),
                Presence::Disconnected { .. } => self.log_activity(Kind::Agent, format!("{name} is disconnected")),
            }
        }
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
                    let reason = "tea".to_owned();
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
        let (n, heard, language) = (chat.replies, chat.heard, chat.language);
        chat.replies += 1;
        let epoch = chat.epoch;
        let passes_on = n == 1 && percent(8) && !self.fixture.draining.is_cancelled();
        if passes_on && self.pass_on(conversation).await {
            return;
        }
        // The epoch keeps the text unique if the conversation returns to the same agent.
        let text = scenario::answer(language, n, &format!("{}·{}", self.name, epoch.0));
        self.fixture.say(self.client, conversation, Side::Agent, &text).await;
        self.client.typing(conversation, false);
        if n >= 5 || self.fixture.draining.is_cancelled() {
            self.later(between(2_000, 4_000), Todo::Close(conversation));
        } else {
            let silence = if n > 1 { SILENCE_LATE } else { SILENCE_EARLY };
            self.later(silence, Todo::CloseIfSilent(conversation, heard));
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
        let Some((colleague, name)) = colleagues.choose(&mut rand::rng()) else {
            return false;
        };
        let transfer = self.client.transfer_to_agent(conversation, *colleague, ALONE_MS);
        let passed = self.fixture.done(transfer).await;
        if passed.is_ok() {
            self.chats.remove(&conversation);
            self.log_activity(
                Kind::Transferred,
                format!("{} transfers a conversation to {name}", self.name),
            );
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
            self.log_activity(Kind::Closed, format!("{} closes a conversation", self.name));
        }
    }
}
