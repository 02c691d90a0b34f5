//! One person's page: it sends the recorded requests for each phase, and reacts to the node's frames.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

use futures::future::join_all;
use local_cluster::ledger::Faults;
use protocol::frames::{Ack, ClientFrame, EntryContent, Resume, ServerFrame, TranscriptEntry, Welcome};
use protocol::inbox::ViewerActivity;
use routing::event::{self, OfferOutcome};
use routing::ids::{ConversationId, Epoch, Millis, Seq, TenantId};
use serde::Deserialize;
use tokio::sync::{Notify, oneshot};
use tokio::task::spawn_local;
use tokio::time::Instant;

use super::chat::{Chat, Queue, Stage};
use super::http_client::HttpClient;
use super::network::{Host, Network};
use super::plan::{Period, Role};
use super::recorder::{Recorder, Timer};
use super::requests::{Action, Phase, Request, Requests, Watch};
use super::socket::{Listener, Socket};
use crate::run::record::Measure;

/// The number of the watch of the topic `visit`. The other watches count up from 1.
const VISIT_WATCH: u32 = u32::MAX;

/// What the people of a generator share.
pub(super) struct Workspace {
    pub network: Rc<Network>,
    pub tenant: TenantId,
    pub requests: &'static Requests,
}

/// What fills the placeholders of a phase's requests.
#[derive(Clone, Copy, Default)]
pub(super) struct Subject<'a> {
    pub chat: Option<&'a Chat>,
    /// A search term, which must need no encoding.
    pub text: &'a str,
}

impl<'a> From<&'a Rc<Chat>> for Subject<'a> {
    fn from(chat: &'a Rc<Chat>) -> Self {
        Self {
            chat: Some(chat),
            text: "",
        }
    }
}

/// A person's copy of a transcript.
struct Transcript {
    chat: Rc<Chat>,
    cursor: Seq,
    /// Whether an agent has received the conversation's state. The node refuses `typing` until it has sent that.
    is_loaded: bool,
    /// Whether `follow` was sent on the current connection.
    is_followed: bool,
    /// Whether the page has lost what it fetched about the chat.
    is_forgotten: bool,
}

struct ActiveWatch {
    watch: &'static Watch,
    /// The operations that end with the watch's next complete update.
    loading: Vec<Timer>,
    /// Whether an update with all items has begun, and continues in the next frame.
    is_resetting: bool,
}

#[derive(Default)]
struct Page {
    /// The phase that opened the page, or `None` while the person only has a socket.
    screen: Option<Phase>,
    /// The person's ID.
    subject: String,
    transcripts: Vec<Transcript>,
    selected: Option<Rc<Chat>>,
    agent_seq: Option<u64>,
    /// Whether the next handshake asks for the transcripts from their start.
    is_reloading: bool,
    /// The watches by number, which increases.
    watches: BTreeMap<u32, ActiveWatch>,
    last_watch: u32,
    watches_inbox: bool,
}

pub(super) struct Person {
    workspace: Rc<Workspace>,
    queue: Rc<Queue>,
    role: Role,
    /// The index among the team's agents, for an agent.
    agent: Option<usize>,
    pub socket: Rc<Socket>,
    pub http: HttpClient,
    page: RefCell<Page>,
    requests_in_flight: Cell<usize>,
    /// Signals that a request or a watch has finished loading.
    progress: Notify,
}

/// The parts of a `watch_update` frame that matter. The items are skipped without being copied.
#[derive(Deserialize)]
struct UpdateHead {
    watch: u32,
    #[serde(default)]
    reset: bool,
    #[serde(default)]
    more: bool,
}

#[derive(Deserialize)]
struct ListUpdate<'a> {
    #[serde(default, borrow)]
    set: HashMap<Cow<'a, str>, ListItem>,
    #[serde(default, borrow)]
    patch: HashMap<Cow<'a, str>, ListItem>,
}

/// A row, or the fields of it that have changed.
#[derive(Deserialize)]
struct ListItem {
    preview: Option<Preview>,
}

#[derive(Deserialize)]
struct Preview {
    at_ms: Option<Millis>,
}

impl Person {
    /// Creates a person, who starts to connect.
    pub(super) fn connect(
        workspace: &Rc<Workspace>,
        queue: &Rc<Queue>,
        host: Host,
        agent: Option<usize>,
        token: String,
    ) -> Rc<Self> {
        let host = Rc::new(host);
        let person = Rc::new(Self {
            workspace: Rc::clone(workspace),
            queue: Rc::clone(queue),
            role: host.role,
            agent,
            http: HttpClient::new(Rc::clone(&host), &token),
            socket: Rc::new(Socket::new(host, token)),
            page: RefCell::default(),
            requests_in_flight: Cell::default(),
            progress: Notify::new(),
        });
        spawn_local(Rc::clone(&person.socket).run(Rc::clone(&person)));
        person
    }

    fn recorder(&self) -> &Recorder {
        &self.workspace.network.recorder
    }

    /// Returns the actions of one of this person's phases.
    pub(super) fn actions(&self, phase: Phase) -> &'static [Action] {
        self.workspace.requests.of(self.role, phase)
    }

    /// Returns the phase that opened the page.
    pub(super) fn screen(&self) -> Option<Phase> {
        self.page.borrow().screen
    }

    /// Marks the page as opened by `screen`. From now on, it reacts to messages and changes.
    pub(super) fn set_screen(&self, screen: Phase) {
        self.page.borrow_mut().screen = Some(screen);
    }

    /// Starts to track a chat's transcript.
    pub(super) fn add_chat(&self, chat: &Rc<Chat>) {
        let transcripts = &mut self.page.borrow_mut().transcripts;
        if !transcripts.iter().any(|own| Rc::ptr_eq(&own.chat, chat)) {
            transcripts.push(Transcript {
                chat: Rc::clone(chat),
                cursor: 0,
                is_loaded: false,
                is_followed: false,
                is_forgotten: false,
            });
        }
    }

    pub(super) fn remove_chat(&self, chat: &Rc<Chat>) {
        let mut page = self.page.borrow_mut();
        page.transcripts.retain(|own| !Rc::ptr_eq(&own.chat, chat));
        page.selected.take_if(|selected| Rc::ptr_eq(selected, chat));
    }

    /// Returns the chats that are assigned to this agent.
    pub(super) fn assigned(&self) -> Vec<Rc<Chat>> {
        let is_own = |chat: &&Rc<Chat>| matches!(*chat.stage.borrow(), Stage::Assigned { agent, .. } if Some(agent) == self.agent);
        let page = self.page.borrow();
        page.transcripts
            .iter()
            .map(|own| &own.chat)
            .filter(is_own)
            .cloned()
            .collect()
    }

    /// Puts a chat on screen, and returns whether that is a change.
    pub(super) fn select(&self, chat: &Rc<Chat>) -> bool {
        let before = self.page.borrow_mut().selected.replace(Rc::clone(chat));
        before.is_none_or(|before| !Rc::ptr_eq(&before, chat))
    }

    /// Puts a chat on screen, with the requests and frames that this takes.
    pub(super) fn switch_to(self: &Rc<Self>, chat: &Rc<Chat>, intended: Instant) {
        let Some(conversation) = chat.id.get().filter(|_| self.select(chat)) else {
            return;
        };
        // After a reload, a chat needs as much as a new one.
        let phase = match self.with_transcript(conversation, |own| std::mem::take(&mut own.is_forgotten)) {
            Some(true) => Phase::AcceptOffer,
            _ => Phase::SwitchChat,
        };
        let is_followed = self.with_transcript(conversation, |own| own.is_followed);
        if is_followed == Some(false) && !self.actions(phase).contains(&Action::Follow) {
            drop(self.follow(conversation));
        }
        self.perform(phase, chat.into(), intended);
    }

    /// Sends a typing indicator, unless an agent's page does not have the conversation yet.
    pub(super) fn set_typing(&self, conversation: ConversationId, typing: bool) {
        if self.agent.is_none() || self.with_transcript(conversation, |own| own.is_loaded) == Some(true) {
            self.socket.send(ClientFrame::Typing { conversation, typing });
        }
    }

    pub(super) fn selected(&self) -> Option<Rc<Chat>> {
        self.page.borrow().selected.clone()
    }

    pub(super) fn watches_list(&self) -> bool {
        let page = self.page.borrow();
        page.watches
            .values()
            .any(|active| active.watch.topic == "conversations")
    }

    /// Closes the page and its connections, and connects again with an empty cache.
    pub(super) fn reload(&self) {
        let mut page = self.page.borrow_mut();
        (page.screen, page.selected, page.watches_inbox, page.is_reloading) = (None, None, false, true);
        for own in &mut page.transcripts {
            (own.is_loaded, own.is_forgotten) = (false, true);
        }
        let loading = std::mem::take(&mut page.watches)
            .into_values()
            .flat_map(|active| active.loading);
        loading.for_each(|timer| self.recorder().cancel(timer));
        self.progress.notify_waiters();
        self.http.reset();
        self.socket.reconnect();
    }

    /// Waits until the requests of earlier phases are answered, and every watch has its items.
    pub(super) async fn loaded(&self) {
        let is_loading = || {
            self.page
                .borrow()
                .watches
                .values()
                .any(|active| !active.loading.is_empty())
        };
        while self.requests_in_flight.get() > 0 || is_loading() {
            self.progress.notified().await;
        }
    }

    /// Sends what accompanies a phase, without waiting for the responses. Does nothing while the page is not open.
    pub(super) fn perform(self: &Rc<Self>, phase: Phase, subject: Subject<'_>, intended: Instant) {
        if self.screen().is_some() {
            for action in self.actions(phase) {
                self.act(action, subject, intended);
            }
        }
    }

    /// Sends one request or frame. A frame about a conversation is skipped if `subject` has none.
    pub(super) fn act(self: &Rc<Self>, action: &'static Action, subject: Subject<'_>, intended: Instant) {
        let conversation = subject.chat.and_then(|chat| chat.id.get());
        match (action, conversation) {
            (Action::Http(request), _) => self.fetch(request, subject, intended),
            (Action::Watch(watch), _) => self.watch(watch, intended),
            (Action::WatchInbox, _) => {
                self.page.borrow_mut().watches_inbox = true;
                drop(self.socket.request(ClientFrame::WatchInbox {}));
            }
            (Action::WatchVisit, Some(conversation)) => drop(self.socket.request(ClientFrame::Watch {
                watch: VISIT_WATCH,
                topic: "visit".to_owned(),
                params: BTreeMap::from([("conversation".to_owned(), conversation.to_string())]),
            })),
            (Action::UnwatchVisit, _) => drop(self.socket.request(ClientFrame::Unwatch { watch: VISIT_WATCH })),
            (Action::Follow, Some(conversation)) => drop(self.follow(conversation)),
            (Action::Read, Some(conversation)) => {
                if let seq @ 1.. = self.cursor(conversation) {
                    drop(self.socket.request(ClientFrame::Read { conversation, seq }));
                }
            }
            (Action::Typing, Some(conversation)) => self.set_typing(conversation, false),
            (Action::Viewing, Some(conversation)) => {
                let activity = ViewerActivity::Viewing;
                self.socket.send(ClientFrame::Viewing { conversation, activity });
            }
            (_, None) => {}
        }
    }

    /// Returns a request's path and query with the placeholders filled in.
    pub(super) fn target(&self, request: &Request, subject: Subject<'_>) -> String {
        let mut parts = request.target.split(['{', '}']);
        let mut target = parts.next().unwrap_or_default().to_owned();
        while let (Some(name), Some(rest)) = (parts.next(), parts.next()) {
            target += &match (name, subject.chat) {
                ("tenant", _) => self.workspace.tenant.to_string(),
                ("text", _) => subject.text.to_owned(),
                ("agent", Some(chat)) => chat.agent_id.borrow().clone(),
                ("agent", None) => self.page.borrow().subject.clone(),
                ("conversation", Some(chat)) => chat.id.get().map(|id| id.to_string()).unwrap_or_default(),
                ("customer", Some(chat)) => chat.customer.clone(),
                ("number", Some(chat)) => chat.number.get().to_string(),
                // The node refuses the request, so the mistake is reported.
                _ => format!("unknown-{name}"),
            };
            target += rest;
        }
        target
    }

    fn fetch(self: &Rc<Self>, request: &'static Request, subject: Subject<'_>, intended: Instant) {
        let (person, target) = (Rc::clone(self), self.target(request, subject));
        let timer = self.recorder().begin(request.measure, intended);
        self.requests_in_flight.update(|count| count + 1);
        spawn_local(async move {
            let succeeded = person.http.send(request, &target, request.body()).await;
            person.recorder().end_timer(timer, succeeded);
            person.requests_in_flight.update(|count| count - 1);
            person.progress.notify_waiters();
        });
    }

    /// Fetches a constant target again, after any request for it that is in flight.
    pub(super) fn refresh(self: &Rc<Self>, request: &'static Request, intended: Instant) {
        let person = Rc::clone(self);
        self.requests_in_flight.update(|count| count + 1);
        spawn_local(async move {
            person.http.refresh(request, intended).await;
            person.requests_in_flight.update(|count| count - 1);
            person.progress.notify_waiters();
        });
    }

    fn with_transcript<T>(&self, conversation: ConversationId, access: impl FnOnce(&mut Transcript) -> T) -> Option<T> {
        let mut page = self.page.borrow_mut();
        let is_it = |own: &&mut Transcript| own.chat.id.get() == Some(conversation);
        page.transcripts.iter_mut().find(is_it).map(access)
    }

    fn cursor(&self, conversation: ConversationId) -> Seq {
        self.with_transcript(conversation, |own| own.cursor).unwrap_or(0)
    }

    fn follow(&self, conversation: ConversationId) -> oneshot::Receiver<Ack> {
        self.with_transcript(conversation, |own| own.is_followed = true);
        let cursor = self.cursor(conversation);
        self.socket.request(ClientFrame::Follow { conversation, cursor })
    }

    /// Starts a watch, or starts it again if it exists.
    fn watch(self: &Rc<Self>, watch: &'static Watch, intended: Instant) {
        let mut page = self.page.borrow_mut();
        let existing = page.watches.iter().find(|(_, active)| active.watch == watch);
        let number = existing.map_or(page.last_watch + 1, |(number, _)| *number);
        page.last_watch = page.last_watch.max(number);
        let active = page.watches.entry(number).or_insert(ActiveWatch {
            watch,
            loading: Vec::new(),
            is_resetting: false,
        });
        active.loading.push(self.recorder().begin(watch.measure(), intended));
        let answer = self.socket.request(ClientFrame::Watch {
            watch: number,
            topic: watch.topic.clone(),
            params: watch.params.clone(),
        });
        let person = Rc::clone(self);
        spawn_local(async move {
            if answer.await.is_err() {
                person.end_watch(number);
            }
        });
    }

    fn end_watch(&self, number: u32) {
        let ended = self.page.borrow_mut().watches.remove(&number);
        let loading = ended.into_iter().flat_map(|active| active.loading);
        loading.for_each(|timer| self.recorder().cancel(timer));
        self.progress.notify_waiters();
    }

    fn on_update(&self, text: &str) -> serde_json::Result<()> {
        let head: UpdateHead = serde_json::from_str(text)?;
        let mut page = self.page.borrow_mut();
        let Some(active) = page.watches.get_mut(&head.watch) else {
            return Ok(());
        };
        let kind = format!("watch_update {}", active.watch.topic);
        self.recorder().received(self.role, &kind, text);
        active.is_resetting |= head.reset;
        if !head.more && std::mem::take(&mut active.is_resetting) {
            active.loading.drain(..).for_each(|timer| self.recorder().finish(timer));
            self.progress.notify_waiters();
        }
        if self.agent.is_some() && active.watch.topic == "conversations" {
            let update: ListUpdate<'_> = serde_json::from_str(text)?;
            for Transcript { chat, .. } in &page.transcripts {
                let key = chat.id.get().map(|id| id.to_string()).unwrap_or_default();
                let item = update.set.get(key.as_str()).or_else(|| update.patch.get(key.as_str()));
                if let Some(at_ms) = item.and_then(|item| item.preview.as_ref()?.at_ms) {
                    chat.listed(self.recorder(), at_ms);
                }
            }
        }
        Ok(())
    }

    fn on_entry(self: &Rc<Self>, entry: &TranscriptEntry) {
        let mut page = self.page.borrow_mut();
        // A customer's first entry can overtake the acknowledgment that names the conversation.
        let is_it = |own: &&mut Transcript| own.chat.id.get().is_none_or(|id| id == entry.conversation);
        let Some(transcript) = page.transcripts.iter_mut().find(is_it) else {
            return;
        };
        if entry.seq <= transcript.cursor {
            return;
        }
        let (chat, has_gap) = (Rc::clone(&transcript.chat), entry.prev > transcript.cursor);
        if !has_gap {
            transcript.cursor = entry.seq;
        }
        drop(page);
        chat.id.set(Some(entry.conversation));
        if has_gap {
            let gaps = 1;
            self.recorder().add_faults(&Faults {
                gaps,
                ..Faults::default()
            });
            drop(self.follow(entry.conversation));
        } else if let EntryContent::Message { body, .. } = &entry.content {
            let is_delivery = chat.received(self.recorder(), self.agent, &body.text, entry.seq, entry.at_ms);
            // Reading the first message is part of accepting the chat.
            if is_delivery && body.text != chat.texts[0] {
                self.perform(Phase::ReceiveMessage, (&chat).into(), Instant::now());
            }
        }
    }

    /// Handles an offer or, with `assigned_at_ms`, an assignment. Both can be repeated by a snapshot.
    fn on_routed(&self, customer: &str, conversation: ConversationId, epoch: Epoch, assigned_at_ms: Option<Millis>) {
        let (Some(agent), Some(chat)) = (self.agent, self.queue.get(customer)) else {
            return;
        };
        chat.id.set(Some(conversation));
        self.add_chat(&chat);
        if chat.agent_id.replace(self.page.borrow().subject.clone()).is_empty() {
            self.queue.offered(self.recorder());
        }
        match assigned_at_ms {
            Some(at_ms) => chat.assigned(agent, epoch, at_ms),
            None => drop(chat.stage.send_replace(Stage::Offered { agent, epoch })),
        }
    }

    fn chat(&self, conversation: ConversationId) -> Option<Rc<Chat>> {
        self.with_transcript(conversation, |own| Rc::clone(&own.chat))
    }

    fn on_released(&self, conversation: ConversationId, at_ms: Millis) {
        if let (Some(agent), Some(chat)) = (self.agent, self.chat(conversation)) {
            chat.released(agent, at_ms);
        }
    }

    fn on_inbox_changed(self: &Rc<Self>, change: Phase) {
        let Some(screen) = self.screen() else { return };
        for request in self.workspace.requests.after_change(self.role, screen, change) {
            self.refresh(request, Instant::now());
        }
    }

    fn on_frame(self: &Rc<Self>, frame: ServerFrame) {
        if let Some(agent_seq) = frame.agent_seq() {
            self.page.borrow_mut().agent_seq = Some(agent_seq);
        }
        match frame {
            ServerFrame::Entry(entry) => self.on_entry(&entry),
            ServerFrame::Offered {
                customer,
                conversation,
                epoch,
                ..
            } => {
                self.on_routed(&customer, conversation, epoch, None);
            }
            ServerFrame::Assigned {
                customer,
                conversation,
                epoch,
                at_ms,
                ..
            } => {
                self.on_routed(&customer, conversation, epoch, Some(at_ms));
            }
            ServerFrame::OfferEnded {
                conversation,
                outcome,
                at_ms,
                ..
            } if outcome != OfferOutcome::Accepted => {
                self.on_released(conversation, at_ms);
            }
            ServerFrame::Unassigned {
                conversation, at_ms, ..
            } => self.on_released(conversation, at_ms),
            ServerFrame::Snapshot {
                conversations, at_ms, ..
            } => {
                let is_held = |chat: &Chat| {
                    conversations
                        .iter()
                        .any(|held| Some(held.conversation) == chat.id.get())
                };
                for own in self.page.borrow().transcripts.iter().filter(|own| !is_held(&own.chat)) {
                    // The time is unknown. With 0, it cannot count as a double assignment.
                    self.agent.into_iter().for_each(|agent| own.chat.released(agent, 0));
                }
                for held in conversations {
                    let at_ms = (held.phase != event::Phase::Offered).then_some(at_ms);
                    self.on_routed(&held.customer, held.conversation, held.epoch.unwrap_or_default(), at_ms);
                }
            }
            ServerFrame::Conversation(state) => {
                self.with_transcript(state.conversation, |own| {
                    own.is_loaded = true;
                    own.chat.number.set(state.number);
                });
            }
            ServerFrame::InboxChanged {
                conversations,
                settings,
            } => {
                let changes = [
                    conversations.then_some(Phase::InboxChangedConversations),
                    settings.then_some(Phase::InboxChangedSettings),
                ];
                changes
                    .into_iter()
                    .flatten()
                    .for_each(|change| self.on_inbox_changed(change));
            }
            ServerFrame::WatchEnded { watch, code, .. } => {
                self.recorder().failure(&format!("{code} (watch)"));
                self.end_watch(watch);
            }
            _ => {}
        }
    }

    /// Subscribes again after a connection was lost. The person is served again when all of that has been answered.
    async fn resubscribe(self: Rc<Self>, lost_at: Instant) {
        let timer = self.recorder().begin(Measure::Reconnect, lost_at);
        let (watches, watches_inbox, chat) = {
            let page = self.page.borrow();
            let watches: Vec<&'static Watch> = page.watches.values().map(|active| active.watch).collect();
            (watches, page.watches_inbox, page.selected.clone())
        };
        watches.into_iter().for_each(|watch| self.watch(watch, lost_at));
        let answers = [
            watches_inbox.then(|| self.socket.request(ClientFrame::WatchInbox {})),
            chat.and_then(|chat| chat.id.get()).map(|id| self.follow(id)),
        ];
        join_all(answers.into_iter().flatten()).await;
        self.loaded().await;
        self.recorder().finish(timer);
    }
}

impl Listener for Person {
    fn resume(&self) -> Resume {
        let page = self.page.borrow();
        let cursors = page.transcripts.iter().filter(|_| !page.is_reloading);
        Resume {
            conversations: cursors
                .filter_map(|own| Some((own.chat.id.get()?, own.cursor)))
                .collect(),
            agent_seq: page.agent_seq,
            timeline: None,
        }
    }

    fn connected(self: &Rc<Self>, welcome: Welcome, lost_at: Option<Instant>) {
        let mut page = self.page.borrow_mut();
        (page.subject, page.is_reloading) = (welcome.subject, false);
        page.transcripts.iter_mut().for_each(|own| own.is_followed = false);
        if let Some(noticed_at) = lost_at {
            // Thousands of connections end at the kill, and the generator notices them one by one.
            let killed_at = self.recorder().window(Period::Failover).map(|(at, _)| at);
            let lost_at = killed_at.filter(|at| *at <= noticed_at).unwrap_or(noticed_at);
            spawn_local(Rc::clone(self).resubscribe(lost_at));
        }
    }

    fn receive(self: &Rc<Self>, kind: &str, text: &str) {
        let are_loaded = || self.page.borrow().transcripts.iter().all(|own| own.is_loaded);
        let handled = match kind {
            "typing" | "read" | "viewing" | "waiting" => Ok(()),
            "conversation" if self.agent.is_none() || are_loaded() => Ok(()),
            "watch_update" => self.on_update(text),
            _ => ServerFrame::parse(text).map(|frame| self.on_frame(frame)),
        };
        if handled.is_err() {
            self.recorder().failure(&format!("unreadable frame ({kind})"));
        }
    }
}

#[cfg(test)]
mod tests;
