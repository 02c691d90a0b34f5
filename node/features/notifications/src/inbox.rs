//! The record with each member's latest notifications.

use engine::notifications::NotificationKind as Kind;
use engine::service::records::{Batch, Collection, RecordStore, retry_on_conflict};
use protocol::access::Permission;
use routing::ids::{AgentId, ConversationId, Millis, Seq};
use routing::view::Mention;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Each member's inbox, by agent ID.
pub(crate) const INBOXES: Collection<Inbox> = Collection::new("notifications.inboxes");
/// A record for each inbox with something to send, by agent ID. It is written whenever that inbox is.
pub(crate) const DUE: Collection<()> = Collection::new("notifications.due");

/// The number of notifications that an inbox keeps. Read ones are dropped first.
pub(crate) const ITEMS_MAX: usize = 100;

/// How far a notification has come on one channel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NotificationDelivery {
    /// It is not sent, because it was read in time, or the channel is turned off or not set up.
    #[default]
    Skipped,
    /// It will be sent unless it is read first.
    Pending,
    /// A push service or a mail server accepted it.
    Sent,
    /// Every attempt failed.
    Failed,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Attempts {
    pub state: NotificationDelivery,
    pub failures: u32,
    /// The time of the last attempt.
    pub at_ms: Millis,
}

impl Attempts {
    pub(crate) fn is_pending(self) -> bool {
        self.state == NotificationDelivery::Pending
    }

    /// Cancels a pending delivery unless `is_possible`.
    pub(crate) fn require(&mut self, is_possible: bool) {
        if self.is_pending() && !is_possible {
            self.state = NotificationDelivery::Skipped;
        }
    }
}

/// A notification. See [`engine::notifications::Notice`] for the fields that they share.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Item {
    pub id: u64,
    pub kind: Kind,
    pub at_ms: Millis,
    /// The time of the oldest unread item that this one stands for. Escalation counts from it.
    pub since_ms: Millis,
    /// The order among the items that replace each other: a position in the transcript, or the version of a notice.
    pub stamp: u64,
    pub conversation: Option<ConversationId>,
    /// The entry that it is about. Reading the conversation that far reads the item.
    pub seq: Option<Seq>,
    /// Its position in the list of `/v1/me/mentions`.
    pub mention: Option<u64>,
    pub by: Option<AgentId>,
    pub about: Vec<AgentId>,
    pub requires: Option<Permission>,
    pub reference: String,
    /// A title instead of that of its kind.
    pub title: Option<String>,
    pub detail: Option<String>,
    pub path: Option<String>,
    pub is_read: bool,
    /// Whether the application has had it on a visible screen.
    pub is_shown: bool,
    pub push: Attempts,
    pub email: Attempts,
}

impl Item {
    pub(crate) fn new(kind: Kind, at_ms: Millis) -> Self {
        Self {
            id: 0,
            kind,
            at_ms,
            since_ms: at_ms,
            stamp: at_ms,
            conversation: None,
            seq: None,
            mention: None,
            by: None,
            about: Vec::new(),
            requires: None,
            reference: String::new(),
            title: None,
            detail: None,
            path: None,
            is_read: false,
            is_shown: false,
            push: Attempts::default(),
            email: Attempts::default(),
        }
    }

    pub(crate) fn of_entry(kind: Kind, at_ms: Millis, conversation: ConversationId, seq: Seq) -> Self {
        Self {
            stamp: seq,
            conversation: Some(conversation),
            seq: Some(seq),
            ..Self::new(kind, at_ms)
        }
    }

    pub(crate) fn of_mention(kind: Kind, at_ms: Millis, mention: &Mention) -> Self {
        let is_note = kind == Kind::Mention;
        Self {
            mention: Some(mention.agent_seq),
            by: is_note.then_some(mention.by),
            // Each note asks something else, so none replaces another.
            reference: if is_note {
                mention.seq.to_string()
            } else {
                String::new()
            },
            ..Self::of_entry(kind, at_ms, mention.conversation, mention.seq)
        }
    }

    /// Returns the entry that a reminder quotes. Its reference is then `TIME/SEQ`.
    pub(crate) fn reminded_of(&self) -> Option<Seq> {
        let (_, seq) = self.reference.split_once('/')?;
        seq.parse().ok().filter(|_| self.kind == Kind::Reminder)
    }

    pub(crate) fn replaces(&self, other: &Self) -> bool {
        (self.kind, self.conversation, &self.reference) == (other.kind, other.conversation, &other.reference)
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.push.is_pending() || self.email.is_pending()
    }

    pub(crate) fn mark_read(&mut self) {
        self.is_read = true;
        self.push.require(false);
        self.email.require(false);
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Inbox {
    /// The notifications, oldest first.
    pub items: Vec<Item>,
    /// A counter that gives items their IDs. Raising it also makes watches and deliveries look again.
    pub counter: u64,
    pub emailed_at_ms: Millis,
}

impl Inbox {
    /// Returns a member's inbox and its version.
    pub(crate) async fn load(store: &RecordStore, agent: AgentId) -> Result<(u64, Self), Problem> {
        let found = store.get(INBOXES, &agent.to_string()).await?;
        Ok(found.map(|record| (record.version, record.value)).unwrap_or_default())
    }

    /// Adds `item` in place of the one that it replaces, unless that is as recent.
    pub(crate) fn add(&mut self, mut item: Item) {
        if let Some(position) = self.items.iter().position(|old| item.replaces(old)) {
            if self.items[position].stamp >= item.stamp {
                return;
            }
            let old = self.items.remove(position);
            // A customer who keeps writing must not postpone the email forever.
            if old.email.is_pending() && item.email.is_pending() {
                (item.since_ms, item.email) = (old.since_ms, old.email);
                if !old.push.is_pending() {
                    item.push = old.push;
                }
            } else if old.push.is_pending() {
                item.since_ms = old.since_ms;
            }
        }
        // Offers are frequent and never listed, so they must not displace what is.
        self.items.retain(|old| old.kind != Kind::Offer || old.is_pending());
        self.counter += 1;
        item.id = self.counter;
        self.items.push(item);
        if self.items.len() > ITEMS_MAX {
            let read = self.items.iter().position(|item| item.is_read);
            let sent = self.items.iter().position(|item| !item.is_pending());
            // The new item stays even if it is the only candidate.
            let [read, sent] = [read, sent].map(|found| found.filter(|position| *position < ITEMS_MAX));
            self.items.remove(read.or(sent).unwrap_or(0));
        }
    }

    /// Adds the write that replaces `version` of a member's inbox with this one.
    pub(crate) fn stage(&self, batch: &mut Batch, agent: AgentId, version: u64) {
        let key = agent.to_string();
        batch.expect(INBOXES, &key, version).put(INBOXES, &key, self);
        match self.items.iter().any(Item::is_pending) {
            true => batch.put(DUE, &key, &()),
            false => batch.delete(DUE, &key),
        };
    }
}

/// Changes a member's inbox, and returns it. `change` runs again after a conflict. Nothing is written if nothing changes.
pub(crate) async fn update(
    store: &RecordStore,
    agent: AgentId,
    change: &(dyn Fn(&mut Inbox) + Sync),
) -> Result<Inbox, Problem> {
    retry_on_conflict(|| async {
        let (version, before) = Inbox::load(store, agent).await?;
        let mut inbox = before.clone();
        change(&mut inbox);
        if inbox != before {
            let mut batch = Batch::default();
            inbox.stage(&mut batch, agent, version);
            store.commit(batch).await?;
        }
        Ok(inbox)
    })
    .await
}
