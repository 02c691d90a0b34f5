//! Joins the segments of a long SMS that a gateway delivered separately.
//!
//! Each segment is stored as a message at once, because the others may never arrive. The transcript is therefore the
//! only buffer, and any node can complete a message.

use std::collections::BTreeMap;

use protocol::messaging::{ChatDetails, ChatSegment};
use routing::event::{Entry, EntryKind};
use routing::ids::{Millis, Seq};

/// The longest time between the segments of one message. Phones reuse references, which often have only eight bits.
const SPREAD_MAX_MS: Millis = 24 * 3_600_000;

/// Returns the whole text of the latest complete message with the reference of `segment`, and the sequence number of
/// the entry that completed it.
pub(super) fn join(entries: &[Entry], segment: ChatSegment) -> Option<(Seq, String)> {
    let (mut texts, mut previous_ms, mut joined) = (BTreeMap::new(), 0, None);
    let mut latest = BTreeMap::new();
    for entry in entries {
        let Some((number, text)) = sibling(entry, segment) else {
            continue;
        };
        // A carrier can repeat a segment under a new ID, and the copy must not become part of the next message.
        if latest.insert(number, text.clone()).as_ref() == Some(&text) {
            continue;
        }
        if texts.contains_key(&number) || entry.at_ms > previous_ms + SPREAD_MAX_MS {
            texts.clear();
        }
        previous_ms = entry.at_ms;
        texts.insert(number, text);
        if texts.keys().copied().eq(1..=segment.count) {
            joined = Some((entry.seq, std::mem::take(&mut texts).into_values().collect()));
        }
    }
    joined
}

/// Returns the number and the text of the segment in `entry`, if it has the same reference and count as `segment`.
fn sibling(entry: &Entry, segment: ChatSegment) -> Option<(u8, String)> {
    let EntryKind::ChannelEvent(event) = &entry.kind else {
        return None;
    };
    let details = ChatDetails::decode(&event.details);
    let message = details.action.message()?;
    let other = message.segment?;
    let text = message.text.strip_prefix(&other.label())?;
    ((other.reference, other.count) == (segment.reference, segment.count)).then(|| (other.number, text.to_owned()))
}
