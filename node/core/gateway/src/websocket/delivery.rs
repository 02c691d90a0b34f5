//! Cursors that deliver transcript entries and agent notifications exactly once and in order.
//!
//! Pushes can be lost, duplicated or reordered, whereas reads are complete. A cursor emits the next item in sequence,
//! buffers early items, drops duplicates and requests a read when it detects a gap. Each cursor has at most one read in
//! flight. Cursors perform no I/O, so [`crate::websocket::connection`] runs the reads.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::access::{Viewer, changes_assignee};
use protocol::frames::TranscriptEntry;
use routing::event::{AgentItem, Entry, EntryKind};
use routing::ids::{AgentId, Seq};

/// The maximum number of out-of-order items that a cursor buffers. Further items are dropped and fetched later by a
/// catch-up query.
pub const HELD_MAX: usize = 64;

/// Tracks how much of a conversation's transcript has been delivered to a connection. It turns unreliable live updates
/// into an ordered sequence without gaps or duplicates.
#[derive(Debug)]
pub struct EntryCursor {
    viewer: Viewer,
    /// The conversation's latest sequence number when the user's access was last confirmed, or `None` if the user
    /// cannot lose access. If a later entry changes the assignee, delivery pauses there until the next access check.
    looked: Option<Seq>,
    /// Whether the user may have lost access to the conversation. If so, delivery is paused until the next access
    /// check.
    in_doubt: bool,
    /// The sequence number up to which all entries have been emitted or skipped as hidden.
    have: Seq,
    held: BTreeMap<Seq, Arc<Entry>>,
    reading: Reading,
    /// The last range that `until_closed` asked to read, used to detect a read that made no progress.
    end_read: Option<(Seq, Seq)>,
}

#[derive(Debug, Default)]
struct Reading {
    wanted: bool,
    under_way: bool,
}

impl Reading {
    fn may_start(&self) -> bool {
        self.wanted && !self.under_way
    }

    fn started(&mut self) {
        *self = Self {
            wanted: false,
            under_way: true,
        };
    }

    fn ended(&mut self, again: bool) {
        self.under_way = false;
        self.wanted |= again;
    }
}

impl EntryCursor {
    /// Creates a cursor that delivers the entries after sequence number `have` that `viewer` may see. The new
    /// cursor needs an initial read of the transcript.
    pub fn new(viewer: Viewer, have: Seq) -> Self {
        Self {
            viewer,
            looked: None,
            in_doubt: false,
            have,
            held: BTreeMap::new(),
            reading: Reading {
                wanted: true,
                under_way: false,
            },
            end_read: None,
        }
    }

    /// Creates a cursor that starts after sequence number `have`, for an agent who can lose access to the conversation.
    ///
    /// An entry that changes the assignee is held until [`Self::set_visible_until`] confirms access.
    pub fn guarded(have: Seq) -> Self {
        Self {
            looked: Some(0),
            ..Self::new(Viewer::Staff, have)
        }
    }

    /// Returns whether the cursor requires access checks, that is, whether it was created by [`Self::guarded`].
    pub fn is_guarded(&self) -> bool {
        self.looked.is_some()
    }

    /// Confirms that the user had access to the conversation as of sequence number `last`. Appends any entries that
    /// were waiting for this check to `out`.
    pub fn set_visible_until(&mut self, last: Seq, out: &mut Vec<TranscriptEntry>) {
        self.in_doubt = false;
        self.looked = self.looked.map(|looked| looked.max(last));
        self.release(out);
    }

    /// Marks the reader's access as uncertain. No entries are emitted until [`Self::set_visible_until`] confirms it.
    pub fn invalidate_visibility(&mut self) {
        self.in_doubt = true;
    }

    /// Returns whether delivery is paused by [`Self::invalidate_visibility`] until the reader's access is checked.
    pub fn is_visibility_stale(&self) -> bool {
        self.in_doubt
    }

    /// Appends a closed conversation's remaining entries to `out`, up to and including the closing entry.
    ///
    /// Use this when the agent `me` handled the conversation but no longer has access to it. Delivery stops early if an
    /// entry transfers the conversation to another agent or queue.
    ///
    /// `more` indicates that `page` was full, and `last` is the conversation's latest sequence number. Returns `true`
    /// when delivery is complete, or `false` if another read is needed.
    pub fn until_closed(
        &mut self,
        me: AgentId,
        (page, more): (&[Entry], bool),
        last: Seq,
        out: &mut Vec<TranscriptEntry>,
    ) -> bool {
        self.in_doubt = false;
        let mut rest = std::mem::take(&mut self.held);
        rest.extend(page.iter().map(|entry| (entry.seq, Arc::new(entry.clone()))));
        rest.retain(|seq, _| *seq > self.have);
        let closed = |entry: &Arc<Entry>| matches!(entry.kind, EntryKind::Closed { .. });
        let end = rest.values().find(|entry| closed(entry)).map(|entry| entry.seq);
        let read = rest.last_key_value().map_or(self.have, |(seq, _)| *seq);
        // If a final page has no closing entry, emit nothing. The close happened earlier or will appear in the next
        // read.
        let until = end.or(more.then_some(read)).unwrap_or(self.have);
        for entry in rest.range(..=until).map(|(_, entry)| entry) {
            let theirs = entry.kind.new_owner() == Some(me);
            if entry.seq > self.have + 1 {
                break;
            }
            if !closed(entry) && !theirs && self.must_check_visibility(entry) {
                return true;
            }
            self.emit(entry, out);
        }
        if end.map_or(read >= last, |end| self.have >= end) {
            return true;
        }
        self.in_doubt = true;
        // If a second read of the same range finds nothing, the entries were erased.
        let wanted = Some((self.have, last));
        std::mem::replace(&mut self.end_read, wanted) == wanted
    }

    /// Returns whether the next entry has arrived and is blocked only by a pending access check.
    pub fn needs_visibility_check(&self) -> bool {
        let first = self.held.first_key_value();
        first.is_some_and(|(_, entry)| self.viewer.prev(entry) <= self.have && self.must_check_visibility(entry))
    }

    /// Returns the sequence number of the last entry that was delivered or skipped.
    pub fn have(&self) -> Seq {
        self.have
    }

    /// Handles a transcript entry that arrived as a live update. Appends all entries that can now be delivered in order
    /// to `out`.
    pub fn pushed(&mut self, entry: Arc<Entry>, out: &mut Vec<TranscriptEntry>) {
        if entry.seq <= self.have || !self.viewer.see(&entry) {
            return;
        }
        let is_next = self.viewer.prev(&entry) <= self.have;
        if is_next && !self.must_check_visibility(&entry) {
            self.emit(&entry, out);
            return self.release(out);
        }
        // There is no gap if the preceding entry is only held for an access check.
        let in_line = is_next || (self.is_guarded() && self.held.contains_key(&(entry.seq - 1)));
        let has_room = self.held.len() < HELD_MAX;
        self.reading.wanted |= !(in_line && has_room);
        if has_room {
            self.held.insert(entry.seq, entry);
        }
    }

    /// Marks the cursor as needing a catch-up read of the transcript. Call this when live updates may have been lost.
    pub fn resync(&mut self) {
        self.reading.wanted = true;
    }

    /// Marks a read as in flight and returns the sequence number after which the caller must read. Returns `None` if no
    /// read is needed or one is already in flight.
    pub fn start_read(&mut self) -> Option<Seq> {
        self.reading.may_start().then(|| {
            self.reading.started();
            self.have
        })
    }

    /// Returns whether the transcript should be read now: the cursor needs to catch up, and no read is in progress.
    pub fn wants_read(&self) -> bool {
        self.reading.may_start()
    }

    /// Completes the current read and appends the deliverable entries to `out`.
    ///
    /// `page` must contain consecutive entries in order. `more` indicates that the page was full.
    pub fn read(&mut self, page: &[Entry], more: bool, out: &mut Vec<TranscriptEntry>) {
        for entry in page {
            if entry.seq > self.have && self.must_check_visibility(entry) {
                break;
            }
            if entry.seq > self.have {
                self.emit(entry, out);
            }
        }
        let more = more || page.last().is_some_and(|last| last.seq > self.have);
        self.release(out);
        self.reading.ended(more || !self.held.is_empty());
    }

    /// Records that the current read failed and requests another.
    pub fn read_failed(&mut self) {
        self.reading.ended(true);
    }

    fn must_check_visibility(&self, entry: &Entry) -> bool {
        self.in_doubt || (self.looked.is_some_and(|looked| entry.seq > looked) && changes_assignee(&entry.kind))
    }

    fn emit(&mut self, entry: &Entry, out: &mut Vec<TranscriptEntry>) {
        self.have = entry.seq;
        out.extend(TranscriptEntry::of(entry, self.viewer));
    }

    fn release(&mut self, out: &mut Vec<TranscriptEntry>) {
        while let Some((seq, entry)) = self.held.pop_first() {
            if seq > self.have && (self.viewer.prev(&entry) > self.have || self.must_check_visibility(&entry)) {
                self.held.insert(seq, entry);
                return;
            }
            if seq > self.have {
                self.emit(&entry, out);
            }
        }
    }
}

/// Tracks which of an agent's notifications have been delivered to a connection.
///
/// Live notifications are buffered during a catch-up read. This ensures that a snapshot of the agent's workspace is
/// never older than the notifications sent before it.
#[derive(Debug)]
pub struct AgentCursor {
    /// The sequence number of the last delivered item, or `None` until the first read completes.
    have: Option<u64>,
    asked: u64,
    held: BTreeMap<u64, Arc<AgentItem>>,
    reading: Reading,
    desk_wanted: bool,
}

/// The data to send to an agent after a read of their notification stream.
#[derive(Debug, PartialEq, Eq)]
pub struct AgentRead {
    /// The notifications to send before the workspace snapshot.
    pub items: Vec<Arc<AgentItem>>,
    /// Whether to send a snapshot of the agent's workspace. This is `true` for the first read, and when missed
    /// notifications are no longer available.
    pub desk: bool,
    /// The notifications to send after the workspace snapshot.
    pub later: Vec<Arc<AgentItem>>,
}

impl AgentCursor {
    /// Creates a cursor that delivers the agent's notifications after sequence number `asked`. The new cursor needs an
    /// initial read.
    pub fn new(asked: u64) -> Self {
        let reading = Reading {
            wanted: true,
            under_way: false,
        };
        Self {
            have: None,
            asked,
            held: BTreeMap::new(),
            reading,
            desk_wanted: true,
        }
    }

    /// Accepts a pushed notification and returns all notifications that are now deliverable, in order.
    pub fn pushed(&mut self, item: Arc<AgentItem>) -> Vec<Arc<AgentItem>> {
        match self.have {
            Some(have) if item.agent_seq <= have => return Vec::new(),
            Some(have) if !self.reading.under_way && item.agent_seq == have + 1 => {
                self.have = Some(item.agent_seq);
                let mut out = vec![item];
                out.extend(self.release());
                return out;
            }
            _ => {}
        }
        let full = self.held.len() >= HELD_MAX;
        if !full {
            self.held.insert(item.agent_seq, item);
        }
        self.reading.wanted |= full || !self.reading.under_way;
        Vec::new()
    }

    /// Marks the cursor as needing a catch-up read of the agent's notifications. Call this when live updates may have
    /// been lost.
    pub fn resync(&mut self) {
        self.reading.wanted = true;
    }

    /// Marks a read as in flight and returns the sequence number after which the caller must read. Returns `None` if no
    /// read is needed or one is already in flight.
    pub fn start_read(&mut self) -> Option<u64> {
        self.reading.may_start().then(|| {
            self.reading.started();
            self.have.unwrap_or(self.asked)
        })
    }

    /// Completes the current read and returns the data to send to the agent.
    ///
    /// `gap` indicates that the requested items are unavailable, in which case `items` is ignored. `agent_seq` is the
    /// stream's latest sequence number.
    pub fn read(&mut self, items: &[AgentItem], gap: bool, agent_seq: u64) -> AgentRead {
        let have = self.have.unwrap_or(self.asked);
        let items = if gap { &[] } else { items };
        let items: Vec<_> = items
            .iter()
            .filter(|item| item.agent_seq > have)
            .cloned()
            .map(Arc::new)
            .collect();
        let desk = gap || std::mem::take(&mut self.desk_wanted);
        self.have = Some(agent_seq);
        let later = self.release();
        self.reading.ended(!self.held.is_empty());
        AgentRead { items, desk, later }
    }

    /// Records that the current read failed and requests another.
    pub fn read_failed(&mut self) {
        self.reading.ended(true);
    }

    fn release(&mut self) -> Vec<Arc<AgentItem>> {
        let mut out = Vec::new();
        let mut have = self.have.unwrap_or(self.asked);
        while let Some((seq, item)) = self.held.pop_first() {
            if seq > have + 1 {
                self.held.insert(seq, item);
                break;
            }
            if seq == have + 1 {
                have = seq;
                out.push(item);
            }
        }
        self.have = Some(have);
        out
    }
}
