//! Indexes all existing data in small steps. Whatever changes meanwhile is indexed from the feed.
//!
//! A segment that cannot be read does not stop the rebuild. The IDs that it covers are skipped, and retried at the end
//! until they succeed.

use std::ops::Range;

use routing::event::Phase;
use routing::ids::{ConversationId, Millis};
use routing::platform::keys::CustomerNumber;
use runtime::clock;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::batch::Batch;
use super::documents;
use super::gaps::{Gaps, unreadable_ids};
use crate::query::{Replica, dated_from};

/// The number of conversation IDs that are listed at a time.
const PAGE: usize = 256;
/// The number of contacts that are listed at a time. Listing decrypts each one, and what does not fit in the batch is
/// listed again, so a large page would use up a step's time before anything is indexed.
const CONTACT_PAGE: usize = 16;
const DAY_MS: Millis = 24 * 3_600_000;

/// The progress of a rebuild. It is stored with the index's position, so a rebuild resumes after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Rebuild {
    stage: Stage,
    /// The conversations that were skipped.
    gaps: Gaps,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Stage {
    /// The conversations in memory. They come first, so that one that leaves memory meanwhile is found in the history.
    Open { after: Option<u128> },
    /// The stored conversations.
    History(History),
    /// All contacts.
    Contacts(Contacts),
    /// What was skipped. `turn` selects a gap, so that one that keeps failing does not block the others.
    Retry { turn: usize },
}

/// The result of [`Rebuild::advance`].
pub(super) enum Advance {
    More,
    /// Data was set aside because of this error.
    Skipped(EngineError),
    Done,
}

/// A walk through all contacts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Contacts {
    after: Option<u128>,
}

/// A walk through stored conversations, newest period first. Their IDs can be listed only in ascending order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct History {
    oldest_ms: Millis,
    newest_ms: Millis,
    /// The current period.
    from_ms: Millis,
    until_ms: Millis,
    /// The lowest ID in the current period that is not indexed, or `None` at its start.
    next: Option<u128>,
    /// Whether the current period has any conversation.
    has_found: bool,
}

fn timestamp(id: ConversationId) -> Millis {
    (id.0 >> 80) as Millis
}

fn add_conversation(replica: &Replica<'_>, id: ConversationId, batch: &mut Batch) -> Result<(), EngineError> {
    if let Some(view) = replica.conversation(id)? {
        batch.push_conversation(documents::conversation(replica, &view)?);
        if view.phase != Phase::Closed {
            batch.rebuilt_open.push(view);
        }
    }
    Ok(())
}

/// Adds up to a page of the stored conversations in `ids`, and removes them from that range, even after an error.
/// Returns whether there were any.
fn add_stored(replica: &Replica<'_>, ids: &mut Range<u128>, batch: &mut Batch) -> Result<bool, EngineError> {
    let mut until = ids.end;
    let page = loop {
        match replica.closed_ids_in((ConversationId(ids.start), ConversationId(until)), PAGE) {
            Ok(page) => break page,
            Err(error) => match unreadable_ids(replica, &error) {
                // The IDs before the segment can still be listed.
                Some(segment) if ids.start < segment.start && segment.start < until => until = segment.start,
                _ => return Err(error),
            },
        }
    };
    for id in &page {
        ids.start = id.0;
        add_conversation(replica, *id, batch)?;
        ids.start += 1;
        if batch.is_full() {
            return Ok(true);
        }
    }
    if page.len() < PAGE {
        ids.start = until;
    }
    Ok(!page.is_empty())
}

impl Rebuild {
    pub(super) const START: Self = Self {
        stage: Stage::Open { after: None },
        gaps: Gaps(Vec::new()),
    };

    /// Returns an estimate of the progress, which assumes that history is spread evenly over time. Returns `None` if
    /// only skipped data is left.
    pub(super) fn percent(&self) -> Option<u8> {
        match &self.stage {
            Stage::Open { .. } => Some(0),
            // Customer numbers are hashes, so they are spread evenly.
            Stage::Contacts(contacts) => Some(70 + (contacts.after.unwrap_or(0) / (u128::MAX / 29)) as u8),
            Stage::History(history) => Some(history.percent()),
            Stage::Retry { .. } => None,
        }
    }

    pub(super) fn is_adding_open_conversations(&self) -> bool {
        matches!(self.stage, Stage::Open { .. })
    }

    pub(super) fn has_skipped_conversations(&self) -> bool {
        !self.gaps.0.is_empty()
    }

    /// Adds up to a page of documents to the batch. After an error, the progress still matches the batch.
    pub(super) fn advance(&mut self, replica: &Replica<'_>, batch: &mut Batch) -> Result<Advance, EngineError> {
        match &mut self.stage {
            Stage::Open { after } => {
                let ids: Vec<ConversationId> = replica.with_tenant(|tenant| {
                    let views = tenant.conversations(after.map(ConversationId));
                    views.take(PAGE).map(|view| view.conversation).collect()
                })?;
                for id in &ids {
                    match add_conversation(replica, *id, batch) {
                        Ok(()) => *after = Some(id.0),
                        Err(error) if unreadable_ids(replica, &error).is_some() => {
                            *after = Some(id.0);
                            self.gaps.add(id.0..id.0.saturating_add(1));
                            return Ok(Advance::Skipped(error));
                        }
                        Err(error) => return Err(error),
                    }
                    if batch.is_full() {
                        break;
                    }
                }
                if ids.is_empty() {
                    self.stage = History::start(replica)?.map_or(Stage::Contacts(Contacts::START), Stage::History);
                }
            }
            Stage::Contacts(contacts) => {
                if contacts.advance(replica, batch)? {
                    self.stage = Stage::Retry { turn: 0 };
                }
            }
            Stage::History(history) => match history.advance(replica, &mut self.gaps, batch)? {
                Advance::Done => self.stage = Stage::Contacts(Contacts::START),
                other => return Ok(other),
            },
            Stage::Retry { turn } => {
                let Some(at) = turn.checked_rem(self.gaps.0.len()) else {
                    return Ok(Advance::Done);
                };
                *turn = at + 1;
                add_stored(replica, &mut self.gaps.0[at], batch)?;
                self.gaps.0.retain(|gap| !gap.is_empty());
                *turn = at;
            }
        }
        Ok(Advance::More)
    }
}

impl Contacts {
    const START: Self = Self { after: None };

    /// Adds up to a page of contacts. Returns whether none was left.
    fn advance(&mut self, replica: &Replica<'_>, batch: &mut Batch) -> Result<bool, EngineError> {
        let page = replica.contacts_after(self.after.map(CustomerNumber), CONTACT_PAGE)?;
        for (number, profile) in &page {
            for change in documents::contact(replica, &replica.contacts(), profile)? {
                batch.push(change);
            }
            self.after = Some(number.0);
            if batch.is_full() {
                break;
            }
        }
        Ok(page.is_empty())
    }
}

impl History {
    /// Returns the start of the walk, or `None` if no conversation is stored.
    fn start(replica: &Replica<'_>) -> Result<Option<Self>, EngineError> {
        let newest_ms = clock::now_ms();
        Ok(replica.lowest_closed_id()?.map(|oldest| Self {
            oldest_ms: timestamp(oldest),
            newest_ms,
            from_ms: newest_ms.saturating_sub(DAY_MS),
            until_ms: Millis::MAX,
            next: None,
            has_found: false,
        }))
    }

    fn percent(&self) -> u8 {
        let whole = self.newest_ms.saturating_sub(self.oldest_ms).max(1);
        let at_ms = self.next.map_or(0, |next| timestamp(ConversationId(next)));
        let done = self.newest_ms.saturating_sub(self.until_ms) + at_ms.saturating_sub(self.from_ms);
        (70 * done.min(whole) / whole) as u8
    }

    fn advance(&mut self, replica: &Replica<'_>, gaps: &mut Gaps, batch: &mut Batch) -> Result<Advance, EngineError> {
        let mut ids = self.next.unwrap_or(dated_from(self.from_ms).0)..dated_from(self.until_ms).0;
        let added = add_stored(replica, &mut ids, batch);
        self.next = Some(ids.start);
        let outcome = match added {
            Ok(has_found) => {
                self.has_found |= has_found;
                Advance::More
            }
            Err(error) => {
                let Some(segment) = unreadable_ids(replica, &error) else {
                    return Err(error);
                };
                let end = segment.end.clamp(ids.start + 1, ids.end);
                gaps.add(ids.start..end);
                (ids.start, self.next, self.has_found) = (end, Some(end), true);
                Advance::Skipped(error)
            }
        };
        Ok(if ids.is_empty() && self.next_period() {
            Advance::Done
        } else {
            outcome
        })
    }

    /// Moves to the previous period, which is longer if the current one was empty. Returns `true` if there is none.
    fn next_period(&mut self) -> bool {
        let is_last = self.from_ms <= self.oldest_ms;
        self.next = None;
        let length_ms = match std::mem::take(&mut self.has_found) {
            true => DAY_MS,
            false => (2 * (self.until_ms.min(self.newest_ms) - self.from_ms)).max(DAY_MS),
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
            next: None,
            has_found: false,
        };
        for _ in 0..20 {
            let (from_ms, percent) = (history.from_ms, history.percent());
            if history.next_period() {
                assert!(from_ms <= 5);
                return;
            }
            assert_eq!(history.until_ms, from_ms);
            assert!((percent..100).contains(&history.percent()));
        }
        panic!("empty periods did not grow");
    }

    #[test]
    fn contacts_are_the_last_part_of_the_progress() {
        let mut rebuild = Rebuild::START;
        for (after, percent) in [(None, 70), (Some(u128::MAX), 99)] {
            rebuild.stage = Stage::Contacts(Contacts { after });
            assert_eq!(rebuild.percent(), Some(percent));
        }
    }

    #[test]
    fn progress_survives_encoding() {
        let mut rebuild = Rebuild::START;
        rebuild.stage = Stage::Contacts(Contacts { after: Some(u128::MAX) });
        rebuild.gaps.add(7..u128::MAX);
        let stored = serde_json::to_string(&rebuild).unwrap();
        assert_eq!(serde_json::from_str::<Rebuild>(&stored).unwrap(), rebuild);
    }
}
