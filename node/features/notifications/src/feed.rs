//! Derives notifications from the tenant's event feed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use engine::actors::sink::Subscription;
use engine::notifications::{Mark, NotificationKind as Kind, Recipients};
use engine::query::FeedRecord;
use engine::service::records::{Batch, Collection, KeyRange, is_conflict};
use engine::{AppState, query};
use policy::resources::{AutomationAction, AutomationRule, NotifyRecipient};
use protocol::access::Permission;
use routing::command::factor::Factor;
use routing::command::{Author, Principal};
use routing::event::feed::FeedItem;
use routing::event::{Actor, ConversationChange, ConversationView, Entry, EntryKind, Phase};
use routing::helpdesk::FieldChange;
use routing::ids::{AgentId, ConversationId, Millis, TenantId};
use routing::platform::automation::{ACTOR, RunRecord};
use routing::sla::SlaAlert;
use runtime::clock::now_ms;
use runtime::problem::Problem;

use crate::inbox::{self, DUE, INBOXES, Item};
use crate::intake::Intake;
use crate::preferences::PEOPLE;
use crate::reading::{THIRD_PARTY, ringing};
use crate::reminders::REMINDERS;
use crate::{marks, references};

/// The number of the last event that has taken effect.
pub(crate) const POSITION: Collection<u64> = Collection::new("notifications.position");
const KEY: &str = "current";

const PAGE_EVENTS: usize = 500;
/// The pause before new events are handled. It makes batches, and lets an agent who is in a chat read a message first.
const PAUSE: Duration = Duration::from_secs(1);
/// The time after which the position is saved even if no event notified anyone.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// The least time between two passes over all inboxes for erased conversations, which retention erases continuously.
const FORGET_INTERVAL: Duration = Duration::from_secs(60);
/// The least time between two looks for the records of removed members.
const SWEEP_INTERVAL: Duration = Duration::from_secs(3_600);

/// Makes the tenant's events cause notifications from now on, unless they already do.
pub(crate) async fn activate(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    let store = state.records(tenant);
    if store.version(POSITION, KEY).await? != 0 {
        return Ok(());
    }
    let last = state.query(tenant, query::Feed { after: 0, limit: 1 }).await?.last;
    let mut batch = Batch::default();
    batch.expect(POSITION, KEY, 0).put(POSITION, KEY, &last);
    match store.commit(batch).await {
        Err(problem) if !is_conflict(&problem) => Err(problem),
        _ => Ok(()),
    }
}

pub(crate) async fn run(state: &AppState, subscription: &mut Subscription) -> Result<(), Problem> {
    let mut follower = Follower::load(state, subscription.tenant).await?;
    let mut swept_at: Option<Instant> = None;
    while !subscription.is_stopping() {
        if swept_at.is_none_or(|at| at.elapsed() >= SWEEP_INTERVAL) {
            forget_removed_members(state, subscription.tenant).await?;
            swept_at = Some(Instant::now());
        }
        if follower.step(now_ms()).await? {
            tokio::task::yield_now().await;
        } else {
            match follower.erased.is_empty() {
                true => _ = subscription.changed().await,
                false => _ = tokio::time::timeout(FORGET_INTERVAL, subscription.changed()).await,
            }
            subscription.sleep(PAUSE).await;
        }
    }
    Ok(())
}

async fn forget_removed_members(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    let store = state.records(tenant);
    let mut keys = store.keys(INBOXES, KeyRange::all()).await?;
    keys.extend(store.keys(PEOPLE, KeyRange::all()).await?);
    keys.extend(store.keys(REMINDERS, KeyRange::all()).await?);
    for (key, _) in keys {
        if let Ok(agent) = key.parse::<AgentId>()
            && state.query(tenant, query::Agent(agent)).await?.is_none()
        {
            let mut batch = Batch::default();
            batch.delete(INBOXES, &key).delete(DUE, &key).delete(PEOPLE, &key);
            batch.delete(REMINDERS, &key);
            store.commit(batch).await?;
        }
    }
    Ok(())
}

/// A reader of the feed.
pub(crate) struct Follower<'a> {
    intake: Intake<'a>,
    position: u64,
    saved_at: Instant,
    /// The erased conversations that inboxes may still name. The position is not saved while there are any.
    erased: BTreeSet<ConversationId>,
    forgotten_at: Option<Instant>,
    now_ms: Millis,
    causes: Causes,
    /// The conversations that are on offer. A new leader starts without them, and may report one accepted offer each.
    offered: BTreeSet<ConversationId>,
    /// Who was notified of each waiting conversation, so that their bells clear as soon as it is taken.
    announced: BTreeMap<ConversationId, BTreeSet<AgentId>>,
}

impl<'a> Follower<'a> {
    pub(crate) async fn load(state: &'a AppState, tenant: TenantId) -> Result<Self, Problem> {
        let intake = Intake::new(state, tenant);
        let saved = intake.store.get(POSITION, KEY).await?;
        Ok(Self {
            intake,
            position: saved.ok_or_else(Problem::internal)?.value,
            saved_at: Instant::now(),
            erased: BTreeSet::new(),
            forgotten_at: None,
            now_ms: 0,
            causes: Causes::default(),
            offered: BTreeSet::new(),
            announced: BTreeMap::new(),
        })
    }

    /// Handles the next page of the feed, and returns whether more events are waiting.
    pub(crate) async fn step(&mut self, now_ms: Millis) -> Result<bool, Problem> {
        let next = query::Feed {
            after: self.position,
            limit: PAGE_EVENTS,
        };
        let page = self.intake.state.query(self.intake.tenant, next).await?;
        let Some(position) = page.items.last().map(|record| record.number) else {
            self.save(false).await?;
            return Ok(false);
        };
        self.intake.begin().await?;
        (self.now_ms, self.causes) = (now_ms, Causes::of(&page.items, &mut self.offered));
        // These come first, because the conversations are read as they are now.
        for record in &page.items {
            if let FeedItem::Presence { agent, presence } = &record.item {
                self.intake.roster.set_presence(*agent, presence);
            }
        }
        for record in &page.items {
            if let FeedItem::Updated { conversation, changes } = &record.item
                && changes.iter().any(may_start_ringing)
            {
                self.on_ringing(*conversation).await?;
            }
            match (&record.item, &record.entry) {
                (FeedItem::Entry { .. }, Some(entry)) => self.on_entry(entry).await?,
                (FeedItem::Updated { conversation, changes }, _) if changes.iter().any(may_start_wait) => {
                    self.on_waiting(*conversation).await?;
                }
                (FeedItem::Updated { conversation, .. }, _)
                    if phase_of(record).is_some_and(|phase| phase != Phase::Offered) =>
                {
                    self.on_wait_ended(*conversation);
                }
                (FeedItem::Erased { conversation }, _) => _ = self.erased.insert(*conversation),
                _ => {}
            }
        }
        self.intake.commit().await?;
        self.position = position;
        self.save(self.intake.has_changes() || self.saved_at.elapsed() >= SAVE_INTERVAL)
            .await?;
        Ok(position < page.last)
    }

    /// Completes the erasures if that is due. Saves the position after that, or if `is_wanted` and none is pending.
    async fn save(&mut self, is_wanted: bool) -> Result<(), Problem> {
        let forgets = !self.erased.is_empty() && self.forgotten_at.is_none_or(|at| at.elapsed() >= FORGET_INTERVAL);
        if forgets {
            self.forget(&self.erased).await?;
            (self.erased, self.forgotten_at) = (BTreeSet::new(), Some(Instant::now()));
        }
        if forgets || (is_wanted && self.erased.is_empty()) {
            self.intake.store.put(POSITION, KEY, &self.position).await?;
            self.saved_at = Instant::now();
        }
        Ok(())
    }

    /// Removes the items about erased conversations, which are already hidden.
    async fn forget(&self, erased: &BTreeSet<ConversationId>) -> Result<(), Problem> {
        let keep = |inbox: &mut inbox::Inbox| {
            let is_kept = |item: &Item| item.conversation.is_none_or(|id| !erased.contains(&id));
            inbox.items.retain(is_kept);
        };
        for (key, _) in self.intake.store.keys(INBOXES, KeyRange::all()).await? {
            if let Ok(agent) = key.parse::<AgentId>() {
                inbox::update(&self.intake.store, agent, &keep).await?;
            }
        }
        Ok(())
    }

    async fn on_waiting(&mut self, id: ConversationId) -> Result<(), Problem> {
        let Some(view) = self.intake.view(Some(id)).await? else {
            return Ok(());
        };
        let Some(queue) = view
            .queue
            .filter(|_| matches!(view.phase, Phase::Waiting | Phase::Offered))
        else {
            return Ok(());
        };
        let now_ms = self.now_ms;
        let item = |kind| Item {
            stamp: view.last_seq,
            conversation: Some(id),
            ..Item::new(kind, now_ms)
        };
        let mut notified = BTreeSet::new();
        if view.phase == Phase::Waiting && !self.intake.roster.is_attended(queue).await? {
            for agent in self.intake.resolve(&Recipients::Responsible, Some(&*view)).await? {
                if self.intake.add(agent, item(Kind::Unattended)).await? {
                    notified.insert(agent);
                }
            }
        }
        for agent in self.intake.roster.waiting_subscribers(queue) {
            if !notified.contains(&agent) && self.intake.add(agent, item(Kind::Waiting)).await? {
                notified.insert(agent);
            }
        }
        if !notified.is_empty() {
            self.announced.entry(id).or_default().extend(notified);
        }
        Ok(())
    }

    async fn on_ringing(&mut self, id: ConversationId) -> Result<(), Problem> {
        let Some(view) = self.intake.view(Some(id)).await? else {
            return Ok(());
        };
        for (agent, until_ms) in ringing(&view) {
            let item = Item {
                stamp: until_ms,
                conversation: Some(id),
                ..Item::new(Kind::Offer, self.now_ms)
            };
            self.intake.add(agent, item).await?;
        }
        Ok(())
    }

    fn on_wait_ended(&mut self, id: ConversationId) {
        for agent in self.announced.remove(&id).unwrap_or_default() {
            for kind in [Kind::Waiting, Kind::Unattended] {
                let item = Item {
                    stamp: u64::MAX,
                    conversation: Some(id),
                    ..Item::new(kind, self.now_ms)
                };
                self.intake.withdraw(agent, item);
            }
        }
    }

    async fn on_entry(&mut self, entry: &Entry) -> Result<(), Problem> {
        let (id, now_ms) = (entry.conversation, self.now_ms);
        let view = self.intake.view(Some(id)).await?;
        let Some(view) = view.filter(|view| !view.spam && view.quarantine.is_none()) else {
            return Ok(());
        };
        let item = |kind| Item::of_entry(kind, now_ms, id, entry.seq);
        match &entry.kind {
            EntryKind::Message { author, .. }
            | EntryKind::File {
                author, private: false, ..
            } => self.on_message(entry, author, &view).await?,
            EntryKind::Note { by, body } => {
                if let Some(agent) = agent_of(by) {
                    Box::pin(references::store(
                        &self.intake.store,
                        &view,
                        (entry.seq, agent),
                        &body.text,
                        now_ms,
                    ))
                    .await?;
                }
                let notified = self.on_mention(Kind::Mention, entry, &view).await?;
                let note = Item {
                    by: agent_of(by),
                    ..item(Kind::Followed)
                };
                self.notify_followers(&note, &notified).await?;
            }
            EntryKind::Undelivered { .. } => _ = self.on_mention(Kind::DeliveryFailed, entry, &view).await?,
            EntryKind::Automation(run) => {
                if run.results.iter().any(|result| result.error.is_some()) {
                    self.on_mention(Kind::AutomationFailed, entry, &view).await?;
                }
                self.on_rule(run, entry, &view).await?;
            }
            EntryKind::Joined { agent } if self.is_news(*agent, &view) => {
                let mut assigned = item(Kind::Assigned);
                match entry.by.as_deref() {
                    Some(Actor::Rule(_)) => ACTOR.clone_into(&mut assigned.reference),
                    Some(Actor::Agent(by)) => assigned.by = Some(*by),
                    _ => {}
                }
                self.intake.add(*agent, assigned).await?;
            }
            // A message that ends a snooze is announced as a reply.
            EntryKind::Updated {
                by,
                change: FieldChange::SnoozedUntil(None),
            } if !self.causes.written.contains(&id) => {
                if let Some(assignee) = view.assignee {
                    let by = by.as_ref().and_then(agent_of);
                    self.intake
                        .add(
                            assignee,
                            Item {
                                by,
                                ..item(Kind::SnoozeEnded)
                            },
                        )
                        .await?;
                }
            }
            EntryKind::Sla { alert, policy, .. } => {
                let kind = match alert {
                    SlaAlert::Warning => Kind::SlaWarning,
                    SlaAlert::Breach => Kind::SlaBreach,
                };
                let alert = Item {
                    detail: Some(policy.clone()),
                    ..item(kind)
                };
                let mut notified = BTreeSet::new();
                for agent in self.intake.resolve(&Recipients::Responsible, Some(&*view)).await? {
                    self.intake.add(agent, alert.clone()).await?;
                    notified.insert(agent);
                }
                self.notify_followers(&alert, &notified).await?;
            }
            EntryKind::Merged { .. } => {
                if let Some(target) = self.intake.view(view.merged_into).await? {
                    Box::pin(marks::merge(&self.intake.store, id, target.conversation)).await?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns whether `agent` did not cause their own assignment, and is not notified of it in another way.
    fn is_news(&self, agent: AgentId, view: &ConversationView) -> bool {
        let how = view.explanation.as_ref().map_or("", |why| why.tie_break.as_str());
        // The first assignee of an outbound call placed it.
        let has_placed = view.epoch.0 == 1 && view.attributes.contains_key("token.callee");
        match Factor::parse(how).first() {
            _ if has_placed => false,
            Some((Factor::SelfAssigned | Factor::Started | Factor::Resumed | Factor::Reopened, _)) => false,
            Some((Factor::Manual, by)) => {
                let own = self.intake.state.backend.agent_name(self.intake.tenant, agent);
                *by != own.as_deref()
            }
            _ => !self.causes.expected.contains(&view.conversation),
        }
    }

    async fn on_message(&mut self, entry: &Entry, author: &Author, view: &ConversationView) -> Result<(), Problem> {
        let (id, now_ms) = (entry.conversation, self.now_ms);
        let item = |kind| Item::of_entry(kind, now_ms, id, entry.seq);
        let (by, reference) = match author {
            Author::System => return Ok(()),
            Author::Customer => (None, Some("")),
            Author::External { .. } | Author::ThirdParty { .. } => (None, Some(THIRD_PARTY)),
            Author::Agent { agent, .. } | Author::Participant { agent } => (Some(*agent), None),
            Author::Supervisor(by) => (agent_of(by), None),
        };
        let mut notified = BTreeSet::new();
        // `view` is newer than the entry. An agent who has taken the conversation since then knows what it is about.
        let had_assignee = view.answered_at_ms.is_none_or(|at_ms| at_ms <= entry.at_ms);
        if let Some((reference, assignee)) = reference.zip(view.assignee.filter(|_| had_assignee)) {
            let reply = Item {
                reference: reference.to_owned(),
                ..item(Kind::Reply)
            };
            // The text of a message says more than the name of its attachment.
            let is_attachment =
                matches!(entry.kind, EntryKind::File { .. }) && self.intake.has_added(assignee, Kind::Reply, id);
            if is_attachment || self.intake.add(assignee, reply).await? {
                notified.insert(assignee);
            }
        }
        let followed = Item {
            by,
            ..item(Kind::Followed)
        };
        self.notify_followers(&followed, &notified).await
    }

    /// Notifies the members on whose list of mentions the state has put an entry, and returns them.
    async fn on_mention(
        &mut self,
        kind: Kind,
        entry: &Entry,
        view: &ConversationView,
    ) -> Result<BTreeSet<AgentId>, Problem> {
        let mut candidates = view.features.mentioned.clone();
        candidates.extend(view.assignee);
        let mut notified = BTreeSet::new();
        for agent in candidates {
            let Some(member) = self.intake.member(agent).await? else {
                continue;
            };
            let found = member.unseen.iter().rfind(|mention| {
                // The list holds only the first unseen failure of a conversation.
                let is_earlier_failure = kind == Kind::DeliveryFailed && mention.by == agent && mention.seq < entry.seq;
                mention.conversation == entry.conversation && (mention.seq == entry.seq || is_earlier_failure)
            });
            let Some(mention) = found else { continue };
            let item = Item {
                stamp: entry.seq,
                seq: Some(entry.seq),
                ..Item::of_mention(kind, self.now_ms, mention)
            };
            if self.intake.add(agent, item).await? {
                notified.insert(agent);
            }
        }
        Ok(notified)
    }

    async fn on_rule(&mut self, run: &RunRecord, entry: &Entry, view: &ConversationView) -> Result<(), Problem> {
        if !(run.results.iter()).any(|result| result.action == "notify" && result.error.is_none()) {
            return Ok(());
        }
        let (state, tenant) = (self.intake.state, self.intake.tenant);
        let rule = state.resource::<AutomationRule>(tenant, &run.name).await?;
        for action in rule.map(|rule| rule.actions).unwrap_or_default() {
            let AutomationAction::Notify { recipients, message } = action else {
                continue;
            };
            let mut agents = BTreeSet::new();
            for recipient in recipients {
                let recipients = match (recipient, view.queue) {
                    (NotifyRecipient::Assignee, _) => Recipients::Agents(Vec::from_iter(view.assignee)),
                    (NotifyRecipient::QueueMembers, Some(queue)) => Recipients::Queue(queue),
                    (NotifyRecipient::QueueMembers, None) => continue,
                    (NotifyRecipient::Supervisors, _) => Recipients::Permission(Permission::ConversationsManage),
                    (NotifyRecipient::Agent { agent }, _) => Recipients::Agents(vec![agent]),
                    (NotifyRecipient::Team { team }, _) => Recipients::Team(team),
                };
                agents.extend(self.intake.resolve(&recipients, Some(view)).await?);
            }
            // It has no `seq`, because the transcript does not show the message.
            let item = Item {
                stamp: entry.seq,
                conversation: Some(entry.conversation),
                reference: run.name.clone(),
                title: Some(run.title.clone()).filter(|title| !title.is_empty()),
                detail: message.filter(|message| !message.trim().is_empty()),
                ..Item::new(Kind::Rule, self.now_ms)
            };
            for agent in agents {
                self.intake.add(agent, item.clone()).await?;
            }
        }
        Ok(())
    }

    async fn notify_followers(&mut self, item: &Item, except: &BTreeSet<AgentId>) -> Result<(), Problem> {
        let Some(id) = item.conversation else { return Ok(()) };
        for agent in marks::holders(&self.intake.store, id, Mark::Follow).await? {
            if !except.contains(&agent) {
                self.intake.add(agent, item.clone()).await?;
            }
        }
        Ok(())
    }
}

fn may_start_wait(change: &ConversationChange) -> bool {
    matches!(
        change,
        ConversationChange::Phase(Phase::Waiting) | ConversationChange::Queue(Some(_))
    )
}

/// An invitation, and an offer to a further agent, are reported as `Other`.
fn may_start_ringing(change: &ConversationChange) -> bool {
    matches!(
        change,
        ConversationChange::Phase(Phase::Offered) | ConversationChange::Agent(Some(_)) | ConversationChange::Other
    )
}

fn agent_of(principal: &Principal) -> Option<AgentId> {
    match principal {
        Principal::Agent(agent) => Some(*agent),
        _ => None,
    }
}

/// Why conversations changed hands in one page of the feed. An entry alone does not say.
#[derive(Default)]
struct Causes {
    /// The conversations whose offer was accepted, or whose snooze ended.
    expected: BTreeSet<ConversationId>,
    /// The conversations in which the customer wrote.
    written: BTreeSet<ConversationId>,
}

impl Causes {
    /// `offered` has the conversations that are on offer, before and after `page`.
    fn of(page: &[FeedRecord], offered: &mut BTreeSet<ConversationId>) -> Self {
        let mut causes = Self::default();
        for record in page {
            let Some(id) = record.item.conversation() else { continue };
            match (phase_of(record), record.entry.as_ref().map(|entry| &entry.kind)) {
                (Some(Phase::Offered), _) => _ = offered.insert(id),
                (Some(phase), _) => {
                    let is_accepted = offered.remove(&id) && phase == Phase::Assigned;
                    causes.expected.extend(is_accepted.then_some(id));
                }
                (
                    _,
                    Some(EntryKind::Updated {
                        change: FieldChange::SnoozedUntil(None),
                        ..
                    }),
                ) => _ = causes.expected.insert(id),
                (
                    _,
                    Some(EntryKind::Message {
                        author: Author::Customer,
                        ..
                    }),
                ) => _ = causes.written.insert(id),
                _ => {}
            }
        }
        causes
    }
}

/// Returns the phase that a conversation has entered.
fn phase_of(record: &FeedRecord) -> Option<Phase> {
    let FeedItem::Updated { changes, .. } = &record.item else {
        return None;
    };
    changes.iter().find_map(|change| match change {
        ConversationChange::Phase(phase) => Some(*phase),
        _ => None,
    })
}
