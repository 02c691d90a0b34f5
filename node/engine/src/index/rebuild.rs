//! Indexes all existing data in small steps. Whatever changes meanwhile is indexed from the feed.

use routing::ids::{ConversationId, Millis};
use routing::keys::CustomerNumber;
use runtime::clock;
use runtime::error::EngineError;
use search::Change;
use serde::{Deserialize, Serialize};

use super::batch::Batch;
use super::documents;
use crate::query::{Replica, dated_from};

/// The number of conversations or contacts that are listed at a time.
const PAGE: usize = 256;
const DAY_MS: Millis = 24 * 3_600_000;

/// The progress of a rebuild. It is stored with the index's position, so a rebuild resumes after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Rebuild {
    /// The conversations in memory. They come first, so that one that leaves memory meanwhile is found in the history.
    Open { after: Option<u128> },
    /// All contacts.
    Contacts { after: Option<u128> },
    /// The stored conversations.
    History(History),
}

/// A walk through stored conversations, newest period first. Their IDs can be listed only in ascending order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct History {
    oldest_ms: Millis,
    newest_ms: Millis,
    /// The current period.
    from_ms: Millis,
    until_ms: Millis,
    /// The last ID that was indexed in the current period.
    after: Option<u128>,
}

fn timestamp(id: ConversationId) -> Millis {
    (id.0 >> 80) as Millis
}

fn add_conversation(replica: &Replica<'_>, id: ConversationId, batch: &mut Batch) -> Result<(), EngineError> {
    if let Some(view) = replica.conversation(id)? {
        batch.push(Change::Conversation(documents::conversation(replica, &view)?));
    }
    Ok(())
}

impl Rebuild {
    pub(super) const START: Self = Self::Open { after: None };

    /// Returns an estimate of the progress, which assumes that history is spread evenly over time.
    pub(super) fn percent(&self) -> u8 {
        match self {
            Self::Open { .. } => 0,
            // Customer numbers are hashes, so they are spread evenly.
            Self::Contacts { after } => (after.unwrap_or(0) / (u128::MAX / 10)) as u8,
            Self::History(history) => {
                let whole = history.newest_ms.saturating_sub(history.oldest_ms).max(1);
                let at_ms = history.after.map_or(0, |after| timestamp(ConversationId(after)));
                let done = history.newest_ms.saturating_sub(history.until_ms) + at_ms.saturating_sub(history.from_ms);
                10 + (89 * done.min(whole) / whole) as u8
            }
        }
    }

    /// Adds up to a page of documents to the batch, and returns whether the rebuild is complete. After an error, the
    /// progress still matches the batch.
    pub(super) fn advance(&mut self, replica: &Replica<'_>, batch: &mut Batch) -> Result<bool, EngineError> {
        match self {
            Self::Open { after } => {
                let ids: Vec<ConversationId> = replica.with_tenant(|tenant| {
                    let views = tenant.conversations(after.map(ConversationId));
                    views.take(PAGE).map(|view| view.conversation).collect()
                })?;
                for id in &ids {
                    add_conversation(replica, *id, batch)?;
                    *after = Some(id.0);
                    if batch.is_full() {
                        return Ok(false);
                    }
                }
                if ids.is_empty() {
                    *self = Self::Contacts { after: None };
                }
            }
            Self::Contacts { after } => {
                let page = replica.contacts_after(after.map(CustomerNumber), PAGE)?;
                for (number, profile) in &page {
                    for change in documents::contact(replica, profile)? {
                        batch.push(change);
                    }
                    *after = Some(number.0);
                    if batch.is_full() {
                        return Ok(false);
                    }
                }
                if page.is_empty() {
                    let Some(oldest) = replica.closed_ids(None, 1)?.first().copied() else {
                        return Ok(true);
                    };
                    let newest_ms = clock::now_ms();
                    *self = Self::History(History {
                        oldest_ms: timestamp(oldest),
                        newest_ms,
                        from_ms: newest_ms.saturating_sub(DAY_MS),
                        until_ms: Millis::MAX,
                        after: None,
                    });
                }
            }
            Self::History(history) => return history.advance(replica, batch),
        }
        Ok(false)
    }
}

impl History {
    fn advance(&mut self, replica: &Replica<'_>, batch: &mut Batch) -> Result<bool, EngineError> {
        let after = self.after.or(dated_from(self.from_ms).0.checked_sub(1));
        let mut ids = replica.closed_ids(after.map(ConversationId), PAGE)?;
        ids.retain(|id| timestamp(*id) < self.until_ms);
        if ids.is_empty() {
            return Ok(self.next_period());
        }
        for id in ids {
            add_conversation(replica, id, batch)?;
            self.after = Some(id.0);
            if batch.is_full() {
                break;
            }
        }
        Ok(false)
    }

    /// Moves to the previous period, which is longer if the current one was empty. Returns `true` if there is none.
    fn next_period(&mut self) -> bool {
        let is_last = self.from_ms <= self.oldest_ms;
        let length_ms = match self.after.take() {
            Some(_) => DAY_MS,
            None => (2 * (self.until_ms.min(self.newest_ms) - self.from_ms)).max(DAY_MS),
        };
        self.until_ms = self.from_ms;
        self.from_ms = self.from_ms.saturating_sub(length_ms);
        is_last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_cover_all_history_and_cross_a_gap_quickly() {
        let mut history = History {
            oldest_ms: 5,
            newest_ms: 20_000 * DAY_MS,
            from_ms: 19_999 * DAY_MS,
            until_ms: Millis::MAX,
            after: None,
        };
        for _ in 0..20 {
            let (from_ms, percent) = (history.from_ms, Rebuild::History(history.clone()).percent());
            if history.next_period() {
                assert!(from_ms <= 5);
                return;
            }
            assert_eq!(history.until_ms, from_ms);
            assert!((percent..100).contains(&Rebuild::History(history.clone()).percent()));
        }
        panic!("empty periods did not grow");
    }

    #[test]
    fn progress_survives_encoding() {
        let rebuild = Rebuild::Contacts { after: Some(u128::MAX) };
        let stored = serde_json::to_string(&rebuild).unwrap();
        assert_eq!(serde_json::from_str::<Rebuild>(&stored).unwrap(), rebuild);
    }
}
