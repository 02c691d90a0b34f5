//! Manages the conversations that a connection follows.
//!
//! Customers automatically follow their own conversations. Agents follow their notification stream and their assigned
//! conversations. Both can also follow any conversation that they may see.

use std::sync::Arc;
use std::time::Duration;

use engine::query::{self, ConversationFilter, is_full};
use engine::service::commands;
use engine::subscriptions::inbox::Pushed;
use engine::subscriptions::watchers::EVERYTHING_CHANGED;
use engine::subscriptions::{ListenAs, Push};
use futures::FutureExt;
use protocol::access::IdentityKind;
use protocol::frames::{Ack, EntryContent, Party, Resume, ServerFrame, TranscriptEntry};
use protocol::limits::PAGE_MAX;
use routing::event::{ConversationView, Phase};
use routing::ids::{ConversationId, Seq};
use runtime::error::EngineError;
use runtime::limits::{FOLLOWED_MAX, READ_PAGE, READS_IN_FLIGHT_MAX, REMEMBERED_MAX};
use runtime::problem::Problem;
use runtime::{metrics, traces};
use tokio::time::Instant;

use super::{Connection, JobResult, PageRead, READ_RETRY_DELAY, fail};
use crate::websocket::backend::{GatewayBackend, SubscriptionGuard};
use crate::websocket::delivery::{AgentCursor, EntryCursor};
use crate::websocket::outbound::OutboundQueue;

/// How long an agent stays subscribed to a conversation after it ends. The final transcript entries can arrive after
/// the notification that it ended.
const ENDED_FOLLOW_TTL: Duration = Duration::from_secs(10);
/// How long an entry waits for the push of the state that its access check needs, before that state is read instead.
const LOST_VIEW_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Followed {
    pub(super) cursor: EntryCursor,
    /// The latest known state of the conversation.
    pub(super) view: Option<Arc<ConversationView>>,
    view_wanted: bool,
    /// Whether the agent follows the conversation because of an assignment rather than an explicit request.
    pub(super) by_assignment: bool,
    /// Set by [`Connection::end_following_soon`].
    pub(super) ends_at: Option<Instant>,
    queued: bool,
    /// Whether a live update delivered the conversation's state after the latest query for it started. If so, the
    /// query's result may be stale and is ignored.
    pub(super) view_pushed: bool,
    pub(super) round: u64,
    /// The subscription to the queue position, while the conversation is waiting.
    pub(super) position: Option<SubscriptionGuard>,
    _guard: SubscriptionGuard,
}

pub(super) struct AgentFollowed {
    pub(super) cursor: AgentCursor,
    _guard: SubscriptionGuard,
}

impl Connection {
    pub(super) fn begin(&mut self, resume: Resume) {
        let identity = &self.caller.identity;
        let tenant = identity.tenant;
        self.remembered = resume
            .conversations
            .iter()
            .take(REMEMBERED_MAX)
            .map(|(id, seq)| (*id, *seq))
            .collect();
        if let Some(agent) = identity.agent() {
            let guard = self.backend.follow_agent(tenant, agent, self.pushes.clone());
            // A client without a cursor receives only the snapshot, which reflects all earlier items.
            let cursor = AgentCursor::new(resume.agent_seq.unwrap_or(u64::MAX));
            self.agent = Some(AgentFollowed { cursor, _guard: guard });
        } else if let Some(customer) = identity.customer().cloned() {
            for (conversation, cursor) in resume.conversations.into_iter().take(FOLLOWED_MAX) {
                self.check_follow(None, conversation, cursor);
            }
            let backend = Arc::clone(&self.backend);
            self.jobs.push(Box::pin(async move {
                JobResult::Mine(open_conversations(&*backend, tenant, customer).await)
            }));
        }
    }

    /// Starts checking whether the caller may follow a conversation. `id` is the ID of the client's `follow` frame, or
    /// `None` for a subscription resumed in the `hello` frame.
    pub(super) fn check_follow(&mut self, id: Option<u64>, conversation: ConversationId, cursor: Seq) {
        let (backend, caller) = (Arc::clone(&self.backend), Arc::clone(&self.caller));
        self.jobs.push(Box::pin(async move {
            let mut result = commands::authorize_follow(&*backend, &caller.identity, conversation).await;
            if id.is_none() && result.as_ref().is_err_and(|problem| problem.retry_after_ms.is_some()) {
                tokio::time::sleep(READ_RETRY_DELAY).await; // the client does not retry cursors from `hello`
                result = commands::authorize_follow(&*backend, &caller.identity, conversation).await;
            }
            JobResult::Follow {
                id,
                cursor,
                conversation,
                result: result.map(Arc::new),
            }
        }));
    }

    pub(super) fn follow_checked(
        &mut self,
        id: Option<u64>,
        cursor: Seq,
        conversation: ConversationId,
        result: Result<Arc<ConversationView>, Problem>,
        out: &mut OutboundQueue,
    ) {
        let result = result.and_then(|view| {
            let last = self.caller.identity.viewer().conversation(&view).last_seq;
            if cursor > view.last_seq {
                let detail =
                    format!("cannot subscribe from cursor {cursor}: the conversation's last entry is number {last}");
                return Err(Problem::bad_request("cursor_ahead", detail));
            }
            // Assigned conversations do not count, or a large backlog would keep an agent from opening any other.
            let requested = self.conversations.values().filter(|followed| !followed.by_assignment);
            if requested.count() >= FOLLOWED_MAX && !self.conversations.contains_key(&conversation) {
                let detail = format!("a WebSocket connection can subscribe to at most {FOLLOWED_MAX} conversations");
                return Err(Problem::bad_request("too_many_subscriptions", detail));
            }
            Ok(view)
        });
        match (result, id) {
            (Ok(view), _) => {
                // An explicit request restarts from the given cursor, even if later entries were already sent.
                if id.is_some() {
                    self.drop_following(conversation);
                }
                self.follow(conversation, Some(cursor), false, Some(view));
                if let Some(id) = id {
                    out.push(&ServerFrame::Ack(Ack {
                        id,
                        conversation: Some(conversation),
                        ..self.ack_now()
                    }));
                }
            }
            (Err(problem), Some(id)) => fail(id, problem, out),
            (Err(problem), None) => {
                tracing::debug!(%conversation, code = %problem.code, "failed to resume a conversation listed in `hello`");
                // After a temporary failure, close the connection so that the client reconnects with its cursors.
                if problem.retry_after_ms.is_some() {
                    out.abort("unavailable");
                }
            }
        }
    }

    /// Subscribes to a conversation. The transcript is read only after the subscription is confirmed, so no entries can
    /// be missed in between.
    ///
    /// If the conversation is already followed, this only cancels its expiry and updates `by_assignment`.
    pub(super) fn follow(
        &mut self,
        conversation: ConversationId,
        cursor: Option<Seq>,
        by_assignment: bool,
        view: Option<Arc<ConversationView>>,
    ) {
        if let Some(followed) = self.conversations.get_mut(&conversation) {
            followed.ends_at = None;
            followed.by_assignment &= by_assignment;
            return;
        }
        if self.conversations.len() >= FOLLOWED_MAX {
            self.forget_ended(true);
        }
        let remembered = self.remembered.remove(&conversation);
        let cursor = cursor.or(remembered).unwrap_or(0);
        let listen_as = if self.for_customer() {
            ListenAs::Customer
        } else {
            ListenAs::Staff
        };
        let identity = &self.caller.identity;
        let tenant = identity.tenant;
        let cursor = match identity.who {
            IdentityKind::Agent { .. } if !identity.sees_all_conversations() => EntryCursor::guarded(cursor),
            _ => EntryCursor::new(identity.viewer(), cursor),
        };
        let guard = self
            .backend
            .follow_conversation(tenant, conversation, listen_as, self.pushes.clone());
        self.rounds += 1;
        let followed = Followed {
            cursor,
            view,
            view_wanted: true,
            by_assignment,
            ends_at: None,
            queued: false,
            view_pushed: false,
            round: self.rounds,
            position: None,
            _guard: guard,
        };
        self.conversations.insert(conversation, followed);
        // The confirmation, and the read that it causes.
        self.steps_before_write = 2;
    }

    /// Returns the [news](Self::news) that are ready just after a subscription has begun. The local replica usually
    /// has its first page at once, which can then share a write with the acknowledgment or assignment.
    pub(in crate::websocket) fn subscription_news(&mut self) -> Option<(Vec<JobResult>, Pushed)> {
        let steps = std::mem::take(&mut self.steps_before_write).checked_sub(1)?;
        let news = self.news().now_or_never()?;
        self.steps_before_write = steps;
        Some(news)
    }

    pub(super) fn unfollow(&mut self, conversation: ConversationId) {
        self.drop_following(conversation);
    }

    pub(super) fn drop_following(&mut self, conversation: ConversationId) {
        if let Some(followed) = self.conversations.remove(&conversation) {
            if self.remembered.len() >= REMEMBERED_MAX
                && let Some(any) = self.remembered.keys().next().copied()
            {
                self.remembered.remove(&any);
            }
            self.remembered.insert(conversation, followed.cursor.have());
        }
    }

    /// Unfollows a conversation after a grace period, unless it is followed again.
    pub(super) fn end_following_soon(&mut self, conversation: ConversationId) {
        if let Some(followed) = self.conversations.get_mut(&conversation) {
            let ends_at = Instant::now() + ENDED_FOLLOW_TTL;
            followed.ends_at = Some(ends_at);
            self.sweep_by(ends_at);
        }
    }

    fn sweep_by(&mut self, at: Instant) {
        self.sweep_at = Some(self.sweep_at.map_or(at, |planned| planned.min(at)));
    }

    /// Returns when [`Self::sweep`] must be called next, if at all.
    pub(in crate::websocket) fn sweep_at(&self) -> Option<Instant> {
        self.sweep_at
    }

    /// Unfollows the conversations whose grace period has expired, and reloads those that wait for an access check.
    pub(in crate::websocket) fn sweep(&mut self) {
        self.forget_ended(false);
        self.sweep_at = self
            .conversations
            .values()
            .filter_map(|followed| followed.ends_at)
            .min();
        self.ask_lost_views();
    }

    /// Unfollows ended conversations whose grace period has expired, or all ended conversations if `now` is `true`.
    fn forget_ended(&mut self, now: bool) {
        let at = Instant::now();
        let ended = |followed: &Followed| followed.ends_at.is_some_and(|ends_at| now || ends_at <= at);
        let over: Vec<_> = self
            .conversations
            .iter()
            .filter(|(_, f)| ended(f))
            .map(|(id, _)| *id)
            .collect();
        over.into_iter()
            .for_each(|conversation| self.drop_following(conversation));
    }

    /// Handles an update pushed by the engine and queues any resulting frames.
    pub(in crate::websocket) fn pushed(&mut self, push: Push, out: &mut OutboundQueue) {
        match push {
            Push::Entry(entry) => {
                if let Some(followed) = self.conversations.get_mut(&entry.conversation) {
                    let conversation = entry.conversation;
                    let mut frames = Vec::new();
                    followed.cursor.pushed(entry, &mut frames);
                    self.send_entries(frames, out);
                    self.want_read(conversation);
                }
            }
            Push::Conversation(view) => self.view_pushed(view, out),
            // The client has chosen to leave a chat that it has unfollowed.
            Push::OwnChat(view) if self.remembered.contains_key(&view.conversation) => {}
            Push::OwnChat(view) => self.follow_own(view),
            Push::Position(conversation, waiting) => {
                if self
                    .conversations
                    .get(&conversation)
                    .is_some_and(|f| f.position.is_some())
                {
                    out.push(&ServerFrame::Waiting { conversation, waiting });
                }
            }
            Push::CheckAccess => self.doubt_rights(),
            Push::Read(conversation, reader, seq) => {
                if self.notices(conversation, reader) {
                    out.push(&ServerFrame::Read {
                        conversation,
                        reader: reader.into(),
                        seq,
                    });
                }
            }
            Push::Typing(conversation, who, typing) => {
                if self.notices(conversation, who) && self.caller.identity.reader() != Some(who) {
                    out.push(&ServerFrame::Typing {
                        conversation,
                        who: Party::from(who),
                        typing,
                    });
                }
            }
            Push::Viewing(conversation, agent, activity) => self.on_viewing(conversation, agent, activity, out),
            Push::InboxChanged {
                conversations,
                settings,
            } => self.on_inbox_changed(conversations, settings, out),
            Push::Signal(_, _, Some(to), _) if self.caller.identity.reader() != Some(to) => {}
            Push::Signal(conversation, from, _, signal) => self.on_signal(conversation, from, &signal, out),
            Push::AgentItem(item) => {
                let items = self
                    .agent
                    .as_mut()
                    .map(|agent| agent.cursor.pushed(item))
                    .unwrap_or_default();
                self.send_items(&items, out);
            }
            Push::Resync(conversation) => self.resync(conversation),
            Push::ResyncAgent(_) => {
                if let Some(agent) = &mut self.agent {
                    agent.cursor.resync();
                }
            }
            Push::Drain(_) => {} // handled by the socket
        }
    }

    /// Schedules a catch-up read for every subscription. Call this when live updates may have been lost.
    pub(in crate::websocket) fn resync_all(&mut self) {
        if let Some(watch) = &self.inbox_watch {
            watch.put(EVERYTHING_CHANGED);
        }
        self.doubt_rights();
        // The read subscribes again, which repeats the position.
        self.conversations
            .values_mut()
            .for_each(|followed| followed.position = None);
        let all: Vec<_> = self.conversations.keys().copied().collect();
        all.into_iter().for_each(|conversation| self.resync(conversation));
        if let Some(agent) = &mut self.agent {
            agent.cursor.resync();
        }
    }

    pub(super) fn resync(&mut self, conversation: ConversationId) {
        if let Some(followed) = self.conversations.get_mut(&conversation) {
            followed.cursor.resync();
            followed.view_wanted = true;
            self.want_read(conversation);
        }
    }

    /// Schedules what a conversation's cursor needs in order to advance. Call this after every input to the cursor.
    fn want_read(&mut self, conversation: ConversationId) {
        let Some(followed) = self.conversations.get_mut(&conversation) else {
            return;
        };
        if followed.cursor.wants_read() && !followed.queued {
            followed.queued = true;
            self.wanting.push_back(conversation);
        }
        if followed.cursor.needs_visibility_check() {
            self.sweep_by(Instant::now() + LOST_VIEW_DELAY);
        }
    }

    /// Starts pending reads of transcripts and agent notifications, provided that the outbound queue has space for the
    /// results.
    pub fn start_reads(&mut self, out: &OutboundQueue) {
        if out.has_room() {
            self.continue_watches();
        }
        let (backend, tenant) = (&self.backend, self.caller.identity.tenant);
        if out.has_room()
            && let Some(agent_id) = self.caller.identity.agent()
            && let Some(agent) = &mut self.agent
            && let Some(after) = agent.cursor.start_read()
        {
            let backend = Arc::clone(backend);
            self.jobs.push(Box::pin(async move {
                let events = query::AgentEvents { agent: agent_id, after };
                let result = backend.query(tenant, events).await.map_err(Problem::from);
                if result.is_err() {
                    tokio::time::sleep(READ_RETRY_DELAY).await;
                }
                JobResult::Stream(result)
            }));
        }
        while self.reads < READS_IN_FLIGHT_MAX && out.has_room() {
            let Some(conversation) = self.wanting.pop_front() else {
                return;
            };
            let Some(followed) = self.conversations.get_mut(&conversation) else {
                continue;
            };
            followed.queued = false;
            let Some(after) = followed.cursor.start_read() else {
                continue;
            };
            let with_view = std::mem::take(&mut followed.view_wanted) || followed.cursor.is_guarded();
            followed.view_pushed &= !with_view;
            let (round, backend) = (followed.round, Arc::clone(backend));
            self.reads += 1;
            self.jobs.push(Box::pin(async move {
                let result = read_page(&*backend, tenant, conversation, after, with_view).await;
                if result.is_err() {
                    tokio::time::sleep(READ_RETRY_DELAY).await;
                }
                JobResult::Read {
                    conversation,
                    round,
                    result,
                }
            }));
        }
    }

    pub(super) fn read_done(
        &mut self,
        conversation: ConversationId,
        round: u64,
        result: Result<PageRead, Problem>,
        out: &mut OutboundQueue,
    ) {
        self.reads -= 1;
        let Some(followed) = self.conversations.get_mut(&conversation).filter(|f| f.round == round) else {
            return;
        };
        let is_closed = followed.view.as_ref().is_some_and(|view| view.phase == Phase::Closed);
        match result {
            // Only a closed conversation can be erased. Any other is missing because the replica has yet to start it.
            Ok(page) if page.is_missing && is_closed => {
                self.drop_following(conversation);
                out.push(&ServerFrame::FollowingEnded { conversation });
            }
            Ok(page) => {
                let view = page.view.filter(|_| !followed.view_pushed);
                let mut frames = Vec::new();
                if let Some(view) = &view {
                    if !self.caller.identity.may_see(view) {
                        followed.cursor.read_failed();
                        return self.revoke_visibility(view, (&page.entries, page.more), out);
                    }
                    followed.cursor.set_visible_until(view.last_seq, &mut frames);
                }
                followed.cursor.read(&page.entries, page.more, &mut frames);
                self.send_entries(frames, out);
                if let Some(view) = view {
                    self.view_changed(Arc::new(view), out);
                }
            }
            Err(problem) => {
                tracing::debug!(%conversation, code = %problem.code, "failed to read a conversation; retrying");
                followed.view_wanted = true;
                followed.cursor.read_failed();
            }
        }
        self.want_read(conversation);
    }

    pub(super) fn send_entries(&mut self, frames: Vec<TranscriptEntry>, out: &mut OutboundQueue) {
        for frame in frames {
            if matches!(frame.content, EntryContent::Message { .. } | EntryContent::Note { .. }) {
                metrics::message("out", self.role());
                // This compares the log's timestamp with the local clock, so it includes clock skew.
                metrics::message_delivery(Duration::from_millis(self.backend.now_ms().saturating_sub(frame.at_ms)));
                let tenant = self.caller.identity.tenant;
                traces::delivered(tenant, frame.conversation, frame.seq, frame.at_ms, self.role());
            }
            let can_share_write = out.is_empty() && self.precedes_own_ack(&frame);
            let frame = ServerFrame::Entry(frame.named(|agent| self.agent_name(agent)));
            match can_share_write {
                true => out.push_held(&frame),
                false => out.push(&frame),
            }
        }
    }

    fn follow_own(&mut self, view: Arc<ConversationView>) {
        // An internal ticket is filed under its customer, who must not learn of it.
        if self.conversations.len() < FOLLOWED_MAX && self.caller.identity.may_see(&view) {
            self.follow(view.conversation, None, false, Some(view));
        }
    }

    pub(super) fn open_conversations_done(&mut self, result: Result<Vec<ConversationView>, Problem>) {
        match result {
            Ok(open) => {
                for view in open {
                    self.follow_own(Arc::new(view));
                }
            }
            Err(problem) => tracing::debug!(code = %problem.code, "failed to list a customer's conversations"),
        }
    }
}

async fn read_page(
    backend: &dyn GatewayBackend,
    tenant: routing::ids::TenantId,
    conversation: ConversationId,
    after: Seq,
    with_view: bool,
) -> Result<PageRead, Problem> {
    let page = query::Entries {
        conversation,
        after,
        limit: READ_PAGE,
    };
    let (entries, view) = backend.read_followed(tenant, page, with_view).await?;
    Ok(PageRead {
        more: is_full(&entries, READ_PAGE),
        is_missing: with_view && view.is_none(),
        entries,
        view,
    })
}

/// Returns whether the conversation is open from the customer's point of view. Wrap-up counts as ended.
fn is_ongoing(view: &ConversationView) -> bool {
    !matches!(view.phase, Phase::Closed | Phase::WrapUp)
}

/// Returns the customer's open conversations, retrying temporary failures indefinitely.
async fn open_conversations(
    backend: &dyn GatewayBackend,
    tenant: routing::ids::TenantId,
    customer: routing::ids::CustomerId,
) -> Result<Vec<ConversationView>, Problem> {
    let (mut open, mut after) = (Vec::new(), None);
    loop {
        let filter = ConversationFilter::Customer(customer.clone());
        match backend
            .query(
                tenant,
                query::Conversations {
                    filter,
                    after,
                    limit: PAGE_MAX,
                },
            )
            .await
        {
            Ok(page) => {
                let full = is_full(&page, PAGE_MAX);
                after = page.last().map(|view| view.conversation);
                open.extend(page.into_iter().filter(is_ongoing));
                if !full || open.len() >= FOLLOWED_MAX {
                    return Ok(open);
                }
            }
            Err(EngineError::NoLeader | EngineError::OutcomeUnknown | EngineError::Overloaded { .. }) => {
                tokio::time::sleep(READ_RETRY_DELAY).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
}
