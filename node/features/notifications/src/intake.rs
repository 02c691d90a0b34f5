//! Puts new items into the inboxes of their recipients.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::AppState;
use engine::actors::sink::Subscription;
use engine::notifications::{Notice, NotificationKind as Kind, OUTBOX, Recipients, outbox_time};
use engine::service::records::{Batch, KeyRange, RecordStore, retry_on_conflict};
use protocol::access::Permission;
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId, Millis, TenantId};
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;

use crate::inbox::{Inbox, Item, NotificationDelivery};
use crate::preferences::Person;
use crate::reading::{Member, Views};
use crate::roster::{Group, Roster};

/// The most members of a queue who are all notified of a conversation that nobody owns. In a larger queue, only its
/// supervisors are.
const SMALL_QUEUE_MAX: usize = 10;
/// The inboxes per write. Each takes three of a batch's 500 changes and conditions.
const INBOXES_PER_BATCH: usize = 100;
const NOTICES_PER_STEP: usize = 100;
const NOTICES_PAUSE: Duration = Duration::from_millis(500);
/// The longest wait for the next notice, in milliseconds, because the clock can be set in the meantime.
const WAIT_MAX_MS: Millis = 60_000;

enum Change {
    Add(Item, Option<Arc<ConversationView>>),
    Withdraw(Item),
}

/// Collects the changes to inboxes that one step causes, and commits them together.
pub(crate) struct Intake<'a> {
    pub state: &'a AppState,
    pub tenant: TenantId,
    pub store: RecordStore,
    /// Unlike the fields below, it is kept between steps.
    pub roster: Roster<'a>,
    members: BTreeMap<AgentId, Option<Arc<Member>>>,
    views: Views,
    changes: BTreeMap<AgentId, Vec<Change>>,
}

impl<'a> Intake<'a> {
    pub(crate) fn new(state: &'a AppState, tenant: TenantId) -> Self {
        Self {
            state,
            tenant,
            store: state.records(tenant),
            roster: Roster::new(state, tenant),
            members: BTreeMap::new(),
            views: Views::default(),
            changes: BTreeMap::new(),
        }
    }

    /// Starts a step, which sees the current state.
    pub(crate) async fn begin(&mut self) -> Result<(), Problem> {
        (self.members, self.views, self.changes) = Default::default();
        self.roster.refresh().await
    }

    pub(crate) async fn view(&mut self, id: Option<ConversationId>) -> Result<Option<Arc<ConversationView>>, Problem> {
        self.views.get(self.state, self.tenant, id).await
    }

    pub(crate) async fn member(&mut self, agent: AgentId) -> Result<Option<Arc<Member>>, Problem> {
        if let Some(known) = self.members.get(&agent) {
            return Ok(known.clone());
        }
        let member = Member::load(self.state, self.tenant, agent).await?.map(Arc::new);
        self.members.insert(agent, member.clone());
        Ok(member)
    }

    pub(crate) async fn resolve(
        &mut self,
        recipients: &Recipients,
        view: Option<&ConversationView>,
    ) -> Result<Vec<AgentId>, Problem> {
        let group = match recipients {
            Recipients::Agents(agents) => return Ok(agents.clone()),
            Recipients::Queue(queue) => Group::Queue(*queue),
            Recipients::Team(team) => Group::Team(team.clone()),
            Recipients::Permission(permission) => Group::Holders(*permission, None),
            Recipients::Responsible => {
                if let Some(assignee) = view.and_then(|view| view.assignee)
                    && self.member(assignee).await?.is_some()
                {
                    return Ok(vec![assignee]);
                }
                let supervisors = |queue| Group::Holders(Permission::ConversationsManage, queue);
                let group = match view.and_then(|view| view.queue) {
                    Some(queue) if self.roster.members(Group::Queue(queue)).await?.len() <= SMALL_QUEUE_MAX => {
                        Group::Queue(queue)
                    }
                    queue => supervisors(queue),
                };
                match self.roster.members(group.clone()).await?.is_empty() {
                    true => supervisors(None),
                    false => group,
                }
            }
        };
        Ok(self.roster.members(group).await?.to_vec())
    }

    /// Adds `item` for a member who wants it, may see it and has not read it yet. Returns whether they want it.
    pub(crate) async fn add(&mut self, agent: AgentId, mut item: Item) -> Result<bool, Problem> {
        let (app, push, email) = match self.roster.person(agent) {
            Some(person) => person.wants(item.kind),
            None => Person::default().wants(item.kind),
        };
        if !(app || push || email) || item.by == Some(agent) {
            return Ok(false);
        }
        let Some(member) = self.member(agent).await? else {
            return Ok(false);
        };
        let view = self.view(item.conversation).await?;
        if !member.may_see(self.state, &item, view.as_deref()) {
            metrics::staff_notifications("app", "no_access", 1);
            return Ok(true);
        }
        for (attempts, is_wanted) in [(&mut item.push, push), (&mut item.email, email)] {
            attempts.state = NotificationDelivery::Pending;
            attempts.require(is_wanted);
        }
        if member.is_done_with(&item, view.as_deref()) {
            // An agent who is in a chat causes no writes. Mentions and failures are kept, so that they can be found again.
            if item.mention.is_none() {
                return Ok(true);
            }
            item.mark_read();
        }
        metrics::staff_notifications("app", "sent", 1);
        self.changes.entry(agent).or_default().push(Change::Add(item, view));
        Ok(true)
    }

    /// Marks the item that `item` would replace as read.
    pub(crate) fn withdraw(&mut self, agent: AgentId, item: Item) {
        self.changes.entry(agent).or_default().push(Change::Withdraw(item));
    }

    /// Returns whether this step has added an item of `kind` about a conversation for `agent`.
    pub(crate) fn has_added(&self, agent: AgentId, kind: Kind, conversation: ConversationId) -> bool {
        let mut changes = self.changes.get(&agent).into_iter().flatten();
        changes.any(|change| matches!(change, Change::Add(item, _) if item.kind == kind && item.conversation == Some(conversation)))
    }

    pub(crate) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Writes the changed inboxes.
    pub(crate) async fn commit(&self) -> Result<(), Problem> {
        let agents: Vec<AgentId> = self.changes.keys().copied().collect();
        for agents in agents.chunks(INBOXES_PER_BATCH) {
            retry_on_conflict(|| self.commit_for(agents)).await?;
        }
        Ok(())
    }

    async fn commit_for(&self, agents: &[AgentId]) -> Result<(), Problem> {
        let (mut batch, mut is_changed) = (Batch::default(), false);
        for agent in agents {
            let (version, before) = Inbox::load(&self.store, *agent).await?;
            let mut inbox = before.clone();
            for change in &self.changes[agent] {
                self.apply(*agent, change, &mut inbox);
            }
            if inbox != before {
                inbox.stage(&mut batch, *agent, version);
                is_changed = true;
            }
        }
        if is_changed {
            self.store.commit(batch).await?;
        }
        Ok(())
    }

    fn apply(&self, agent: AgentId, change: &Change, inbox: &mut Inbox) {
        let member = self.members.get(&agent).and_then(Option::as_ref);
        for old in &mut inbox.items {
            let is_done = match change {
                Change::Withdraw(item) => item.replaces(old) && old.stamp <= item.stamp,
                Change::Add(item, view) if item.conversation.is_some() && item.conversation == old.conversation => {
                    // The assignment already notifies them of the messages before it.
                    let is_covered = (item.kind, old.kind) == (Kind::Assigned, Kind::Reply) && old.stamp < item.stamp;
                    is_covered || member.is_some_and(|member| member.is_done_with(old, view.as_deref()))
                }
                Change::Add(..) => false,
            };
            if is_done {
                old.mark_read();
            }
        }
        if let Change::Add(item, _) = change {
            inbox.add(item.clone());
        }
    }

    async fn add_notice(&mut self, notice: Notice, stamp: u64, now_ms: Millis) -> Result<(), Problem> {
        let view = self.view(notice.conversation).await?;
        let mut agents = self.resolve(&notice.recipients, view.as_deref()).await?;
        // The conversation may have been assigned since its queue was notified.
        if let (true, Some(queue)) = (notice.is_withdrawal, view.and_then(|view| view.queue)) {
            agents.extend_from_slice(self.roster.members(Group::Queue(queue)).await?);
        }
        let item = Item {
            stamp,
            conversation: notice.conversation,
            by: notice.by,
            about: notice.about,
            requires: match notice.recipients {
                Recipients::Permission(permission) => Some(permission),
                _ => None,
            },
            reference: notice.reference,
            detail: notice.detail,
            path: notice.path,
            ..Item::new(notice.kind, now_ms)
        };
        for agent in agents {
            if notice.is_withdrawal {
                self.withdraw(agent, item.clone());
            } else {
                self.add(agent, item.clone()).await?;
            }
        }
        Ok(())
    }

    /// Handles the notices that are due at `now_ms`, and returns whether there were any.
    pub(crate) async fn take_notices(&mut self, now_ms: Millis) -> Result<bool, Problem> {
        let due = KeyRange::between("", outbox_time(now_ms + 1));
        let notices = self.store.list(OUTBOX, due, NOTICES_PER_STEP).await?;
        if notices.is_empty() {
            return Ok(false);
        }
        self.begin().await?;
        let mut batch = Batch::default();
        for record in notices {
            batch.delete(OUTBOX, &record.key);
            self.add_notice(record.value, record.version, now_ms).await?;
        }
        self.commit().await?;
        self.store.commit(batch).await?;
        Ok(true)
    }
}

/// Empties a tenant's outbox. The subscription is stopped once that is done.
pub(crate) async fn run(state: &AppState, subscription: &mut Subscription) -> Result<(), Problem> {
    let mut intake = Intake::new(state, subscription.tenant);
    while !subscription.is_stopping() {
        let seen = subscription.revision(OUTBOX.name());
        if intake.take_notices(now_ms()).await? {
            continue;
        }
        // A reminder can stay for a year, so the outbox is read again only when it changes or something is due.
        let next = intake.store.list(OUTBOX, KeyRange::all(), 1).await?;
        let due_ms = (next.first()).and_then(|record| record.key.split('/').next()?.parse::<Millis>().ok());
        subscription.sleep(NOTICES_PAUSE).await;
        let wait_ms = due_ms.map_or(0, |due_ms| due_ms.saturating_sub(now_ms()).min(WAIT_MAX_MS));
        let changed = subscription.records_changed(OUTBOX.name(), seen);
        _ = tokio::time::timeout(Duration::from_millis(wait_ms), changed).await;
    }
    Ok(())
}
