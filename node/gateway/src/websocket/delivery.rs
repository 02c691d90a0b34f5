//! What a reader gets of a conversation or of an agent's stream: each thing once and in order, whatever pushes do.
//!
//! Pushes may be lost, doubled, or overtake each other; reads are complete. A cursor passes on what follows on the last
//! thing that it has passed on, holds what came too early, drops what it has, and says when a read is needed. One read at
//! a time; pushes that come meanwhile are judged like any other. Nothing here waits or does I/O: [`crate::websocket::connection`]
//! reads.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::access::{Viewer, changes_assignee};
use protocol::frames::TranscriptEntry;
use routing::event::{AgentItem, Entry, EntryKind};
use routing::ids::{AgentId, Seq};

/// Early entries that are kept; others are read again.
pub const HELD_MAX: usize = 64;

/// Reading of one conversation by one connection.
#[derive(Debug)]
pub struct EntryCursor {
    eyes: Viewer,
    /// Of a reader who may lose sight of it: as of which entry it was looked whether they may see it. A later one that changes hands
    /// waits for the next look, with all that comes after it.
    looked: Option<Seq>,
    /// Somebody said that they may not see it any more: nothing goes out before the next look.
    in_doubt: bool,
    /// Everything up to here has been passed on, or is not for this reader.
    have: Seq,
    held: BTreeMap<Seq, Arc<Entry>>,
    reading: Reading,
    /// From where to where its end is read, for who had it until then.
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
    /// From after `have` on. Wants a read at once.
    pub fn new(eyes: Viewer, have: Seq) -> Self {
        Self {
            eyes,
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

    /// The same, for staff who may lose sight of it: [`Self::set_visible_until`] says how far they may read on.
    pub fn guarded(have: Seq) -> Self {
        Self {
            looked: Some(0),
            ..Self::new(Viewer::Staff, have)
        }
    }

    /// Whether its reader may lose sight of the conversation.
    pub fn is_guarded(&self) -> bool {
        self.looked.is_some()
    }

    /// The reader may see the conversation as it was at this entry: what has waited for that may go out.
    pub fn set_visible_until(&mut self, last: Seq, out: &mut Vec<TranscriptEntry>) {
        self.in_doubt = false;
        self.looked = self.looked.map(|looked| looked.max(last));
        self.release(out);
    }

    /// Whether the reader may see the conversation must be looked at before anything else goes out.
    pub fn invalidate_visibility(&mut self) {
        self.in_doubt = true;
    }

    /// See [`Self::invalidate_visibility`].
    pub fn is_visibility_stale(&self) -> bool {
        self.in_doubt
    }

    /// The reader (`me`) had it until it closed, and sees it close: what there is up to that, and nothing after. `false`
    /// when the page is older than the conversation is by now (`last`): its end has to be read yet.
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
        // Without an end in a page that is whole, there is nothing to pass on: it closed before, or will have in the next page.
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
        // What a second read does not find is not there: it was forgotten.
        let wanted = Some((self.have, last));
        std::mem::replace(&mut self.end_read, wanted) == wanted
    }

    /// Something waits for a look, and nothing else is missing.
    pub fn needs_visibility_check(&self) -> bool {
        let first = self.held.first_key_value();
        first.is_some_and(|(_, entry)| self.eyes.prev(entry) <= self.have && self.must_check_visibility(entry))
    }

    /// Where it stands.
    pub fn have(&self) -> Seq {
        self.have
    }

    /// A push came; what may go out now is appended to `out`.
    pub fn pushed(&mut self, entry: Arc<Entry>, out: &mut Vec<TranscriptEntry>) {
        if entry.seq <= self.have || !self.eyes.see(&entry) {
            return;
        }
        let is_next = self.eyes.prev(&entry) <= self.have;
        if is_next && !self.must_check_visibility(&entry) {
            self.emit(&entry, out);
            return self.release(out);
        }
        // Behind one that only waits for a look nothing is missing.
        let in_line = is_next || (self.is_guarded() && self.held.contains_key(&(entry.seq - 1)));
        let has_room = self.held.len() < HELD_MAX;
        self.reading.wanted |= !(in_line && has_room);
        if has_room {
            self.held.insert(entry.seq, entry);
        }
    }

    /// Pushes may have been missed.
    pub fn resync(&mut self) {
        self.reading.wanted = true;
    }

    /// A read is needed, of what comes after the given seq; the caller makes it.
    pub fn start_read(&mut self) -> Option<Seq> {
        self.reading.may_start().then(|| {
            self.reading.started();
            self.have
        })
    }

    /// Whether [`Self::start_read`] would give something.
    pub fn wants_read(&self) -> bool {
        self.reading.may_start()
    }

    /// The read's page: entries after its seq, in order, without gap; `more` when the page was full.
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

    /// The read gave nothing: try again.
    pub fn read_failed(&mut self) {
        self.reading.ended(true);
    }

    fn must_check_visibility(&self, entry: &Entry) -> bool {
        self.in_doubt || (self.looked.is_some_and(|looked| entry.seq > looked) && changes_assignee(&entry.kind))
    }

    fn emit(&mut self, entry: &Entry, out: &mut Vec<TranscriptEntry>) {
        self.have = entry.seq;
        out.extend(TranscriptEntry::of(entry, self.eyes));
    }

    fn release(&mut self, out: &mut Vec<TranscriptEntry>) {
        while let Some((seq, entry)) = self.held.pop_first() {
            if seq > self.have && (self.eyes.prev(&entry) > self.have || self.must_check_visibility(&entry)) {
                self.held.insert(seq, entry);
                return;
            }
            if seq > self.have {
                self.emit(&entry, out);
            }
        }
    }
}

/// Reading of an agent's own stream by one connection. While a read is under way all pushes are held, so that a desk is
/// never older than the items before it.
#[derive(Debug)]
pub struct AgentCursor {
    /// `None` until the first read is there.
    have: Option<u64>,
    asked: u64,
    held: BTreeMap<u64, Arc<AgentItem>>,
    reading: Reading,
    desk_wanted: bool,
}

/// What a read of an agent's stream changes for the reader.
#[derive(Debug, PartialEq, Eq)]
pub struct AgentRead {
    /// Items to pass on, before the desk.
    pub items: Vec<Arc<AgentItem>>,
    /// Pass on the desk of this answer (the first, and after a gap).
    pub desk: bool,
    /// Items to pass on after it.
    pub later: Vec<Arc<AgentItem>>,
}

impl AgentCursor {
    /// From after `asked` on. Wants a read at once.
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

    /// A push came; gives what may go out now.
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

    /// Pushes may have been missed.
    pub fn resync(&mut self) {
        self.reading.wanted = true;
    }

    /// A read is needed, of what comes after the given item; the caller makes it.
    pub fn start_read(&mut self) -> Option<u64> {
        self.reading.may_start().then(|| {
            self.reading.started();
            self.have.unwrap_or(self.asked)
        })
    }

    /// The read's answer: items after its cursor, or `gap`, and where the stream stands.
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

    /// The read gave nothing: try again.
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
