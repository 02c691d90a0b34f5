//! Queries that tell an export which UTC days have data, and which of them changed. Days count from the Unix epoch.

use std::collections::{BTreeMap, BTreeSet};

use routing::event::feed::FeedItem;
use routing::ids::{AgentId, ConversationId, Millis};
use routing::platform::archive::{ObjectKind, day_of};
use routing::platform::contacts::{ContactUpdate, ContactUpdateRecord};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::conversations::dated_from;
use super::replica::{Replica, internal};
use super::report_cutoff::report_cutoff_ms;
use crate::reports::{changed_days, presence};
use crate::store::report_rows::DAY_MS;
use crate::store::tables::{
    CLOSED, CUSTOMERS, FEED, FeedData, FeedRow, PRESENCES, fact_key, feed_key, presence_key, read_plain,
};

/// The number of feed events that one query examines.
const EVENTS_MAX: usize = 20_000;

fn day_at(at_ms: Millis) -> u32 {
    (at_ms / DAY_MS) as u32
}

fn start_of(day: u32) -> Millis {
    u64::from(day) * DAY_MS
}

/// Returns the days that have data, except those whose report data has expired.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredDays {
    /// The [`DayList::index`] of an earlier output.
    pub since_index: u64,
}

/// The output of [`StoredDays`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DayList {
    /// The log index of the state that was read.
    pub index: u64,
    /// The numbers of the oldest and the newest event in the feed.
    pub feed: (u64, u64),
    /// The days on which conversations started. Until the archive is rewritten, all of a day's may be erased.
    pub conversations: BTreeSet<u32>,
    /// The days with presence changes.
    pub presence: BTreeSet<u32>,
    /// The days with KPIs, and whether these may have changed since [`StoredDays::since_index`].
    pub reports: BTreeMap<u32, bool>,
    /// The time before which each retention rule has erased its conversations. Retention has no feed events.
    pub expired_before_ms: BTreeMap<u32, Millis>,
    /// How many expired conversations each day still has, because they are open or under a legal hold.
    pub kept: BTreeMap<u32, u64>,
}

impl StoredDays {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Box<DayList>, EngineError> {
        // Data moves from memory to the row store and then to the archive, so they are read in that order.
        let mut list = DayList::default();
        let recent = {
            let state = replica.state.read();
            let tenant = state.tenant(replica.tenant).ok_or(EngineError::UnknownTenant)?;
            (list.index, list.feed) = (tenant.residence().position(state.index()), tenant.feed());
            let mut from = ConversationId(0);
            while let Some(day) = tenant.conversation_ids(from).next().map(day_of) {
                list.conversations.insert(day);
                from = dated_from(start_of(day + 1));
            }
            tenant.recent_report()
        };
        let (mut from, until) = (ConversationId(0), ConversationId(u128::MAX));
        while let Some(id) = replica.local_ids(CLOSED, (from, until), 1)?.pop_first() {
            list.conversations.insert(day_of(id));
            from = dated_from(start_of(day_of(id) + 1));
        }
        let (key, mut from_ms) = (|at_ms| presence_key(replica.tenant, at_ms, AgentId(0), 0), 0);
        while let Some((_, row)) = replica.scan(PRESENCES, &key(from_ms), &key(Millis::MAX), 1)?.pop() {
            let (_, at_ms, _) = read_plain::<presence::Change>(&row).map_err(internal)?;
            list.presence.insert(day_at(at_ms));
            from_ms = start_of(day_at(at_ms) + 1);
        }
        for (day_ms, is_changed) in changed_days(replica, self.since_index)? {
            list.reports.insert(day_at(day_ms), is_changed);
        }
        for (key, _) in recent.iter() {
            list.reports.insert(day_at(key.quarter_ms), true);
        }
        for object in replica.catalog()?.iter() {
            match object.kind {
                ObjectKind::Conversations { day, .. } => _ = list.conversations.insert(day),
                ObjectKind::Presence { from_ms, .. } => _ = list.presence.insert(day_at(from_ms)),
                ObjectKind::Reports { .. } => {}
            }
        }
        let first_day = day_at(replica.with_tenant(report_cutoff_ms)?);
        list.conversations.retain(|day| *day >= first_day);
        list.presence.retain(|day| *day >= first_day);
        list.reports.retain(|day, _| *day >= first_day);
        for expiry in replica.keys().expiries() {
            list.expired_before_ms.insert(expiry.rule.0, expiry.before_ms);
            for at_ms in expiry.kept_ms {
                *list.kept.entry(day_at(at_ms)).or_default() += 1;
            }
        }
        Ok(Box::new(list))
    }
}

/// Returns the days that the first events in a part of the feed changed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangedDays {
    /// The number of the last event to skip.
    pub after: u64,
    /// The number of the last event to examine.
    pub last: u64,
}

/// The output of [`ChangedDays`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DayChanges {
    /// The number of the last event that was examined.
    pub last: u64,
    /// The start days of the conversations that changed in any way.
    pub conversations: BTreeSet<u32>,
    /// The start days of the conversations whose transcripts changed.
    pub transcripts: BTreeSet<u32>,
    /// The days with new presence changes.
    pub presence: BTreeSet<u32>,
}

impl ChangedDays {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<DayChanges, EngineError> {
        let mut changes = DayChanges {
            last: self.after,
            ..DayChanges::default()
        };
        let [from, until] = [self.after, self.last].map(|number| feed_key(replica.tenant, number.saturating_add(1)));
        for (key, row) in replica.scan(FEED, &from, &until, EVENTS_MAX)? {
            changes.last = key.last_chunk().copied().map_or(self.last, u64::from_be_bytes);
            let (at_ms, item, data): FeedRow = read_plain(&row).map_err(internal)?;
            match (item, data) {
                (FeedItem::Presence { .. }, _) => _ = changes.presence.insert(day_at(at_ms)),
                (FeedItem::Survey { .. } | FeedItem::Order { .. } | FeedItem::Review { .. }, _) => {}
                (FeedItem::Updated { conversation, .. }, _) => _ = changes.conversations.insert(day_of(conversation)),
                (FeedItem::Customer { .. }, Some(FeedData::Contact(number, index, place))) => {
                    let merged = merged_conversations(replica, &fact_key(replica.tenant, number, index, place))?;
                    changes.conversations.extend(merged.into_iter().map(day_of));
                }
                (item, _) => changes.transcripts.extend(item.conversation().map(day_of)),
            }
        }
        changes.conversations.extend(changes.transcripts.iter().copied());
        Ok(changes)
    }
}

/// Returns the conversations that belong to another contact because of the contact update that is stored under `key`.
fn merged_conversations(replica: &Replica<'_>, key: &[u8]) -> Result<Vec<ConversationId>, EngineError> {
    let Some(row) = replica.get(CUSTOMERS, key)? else {
        return Ok(Vec::new());
    };
    let record = replica.decryptor.open::<ContactUpdateRecord>(&row).map_err(internal)?;
    let Some(ContactUpdate::Merge { other, .. }) = record.map(|record| record.update) else {
        return Ok(Vec::new());
    };
    let contacts = replica.contacts();
    let customers = contacts.all_ids(other).map_err(internal)?;
    contacts.history(&customers, None, usize::MAX).map_err(internal)
}
