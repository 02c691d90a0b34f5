//! The block in which a segment of the archive stores one conversation.
//!
//! ```text
//!   format (1 byte), key slot (2 bytes), content compressed and then encrypted with the key in that slot
//! ```
//!
//! The slot counts the redactions that the content reflects (see [`Keys::block_slot`]), so the header alone tells
//! whether a block still holds redacted text.

use std::borrow::Cow;
use std::io;

use cluster::codec;
use routing::event::{ClosedConversation, Entry, EntryKind};
use routing::ids::{ConversationId, Millis, Seq};
use routing::platform::contacts::Feedback;
use routing::platform::keys::{KeyPath, Keys, Seed, Slot};
use serde::{Deserialize, Serialize};

/// The formats of a block. They differ only in telling [`SegmentSummary`] which blocks have feedback.
const WITHOUT_FEEDBACK: u8 = 1;
const WITH_FEEDBACK: u8 = 2;
/// The slot in the header of a block that was written before its tenant had keys.
const UNKEYED: Slot = 0;

/// Everything that the archive stores about a conversation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedConversation {
    /// The conversation's status and internal record.
    pub closed: ClosedConversation,
    /// The transcript in order, with redactions applied.
    pub entries: Vec<Entry>,
    /// The ratings, survey answers and orders, in ascending order of their numbers.
    pub feedback: Vec<(u64, Feedback)>,
}

#[derive(Serialize, Deserialize)]
struct Content<'a> {
    closed: Cow<'a, ClosedConversation>,
    feedback: Cow<'a, [(u64, Feedback)]>,
    /// The consecutive parts of the transcript, each with its first sequence number. There is normally only one.
    runs: Vec<(Seq, Vec<PackedEntry<'a>>)>,
}

/// An entry without what follows from its position. Both numbers are small, so they take one to three bytes.
#[derive(Serialize, Deserialize)]
struct PackedEntry<'a> {
    /// The difference between `seq` and `prev_for_customer`.
    distance: u64,
    /// The time since the previous entry, or since the start of the conversation.
    delay_ms: i64,
    kind: Cow<'a, EntryKind>,
}

impl ArchivedConversation {
    /// Encodes, compresses and encrypts the conversation. Returns `None` if it is erased.
    ///
    /// `keys` must be [those of the replica](crate::query::Replica::keys) that read the conversation. Newer keys would
    /// mark the block as reflecting a redaction that it lacks.
    pub fn encode(&self, keys: &Keys) -> Option<Vec<u8>> {
        let id = self.closed.view.conversation;
        let slot = current_slot(keys, id);
        let key = block_key(keys, id, slot)?;
        let mut runs: Vec<(Seq, Vec<PackedEntry<'_>>)> = Vec::new();
        let mut previous_ms = self.closed.view.started_at_ms;
        for entry in &self.entries {
            let packed = PackedEntry {
                distance: entry.seq.wrapping_sub(entry.prev_for_customer),
                delay_ms: entry.at_ms.wrapping_sub(previous_ms).cast_signed(),
                kind: entry.encoded_kind(),
            };
            previous_ms = entry.at_ms;
            match runs.last_mut() {
                Some((first, run)) if *first + run.len() as u64 == entry.seq => run.push(packed),
                _ => runs.push((entry.seq, vec![packed])),
            }
        }
        let content = codec::encode(&Content {
            closed: Cow::Borrowed(&self.closed),
            feedback: Cow::Borrowed(&self.feedback),
            runs,
        });
        let [high, low] = slot.to_be_bytes();
        let format = if self.feedback.is_empty() {
            WITHOUT_FEEDBACK
        } else {
            WITH_FEEDBACK
        };
        let mut block = vec![format, high, low];
        block.extend(archive::block::encode(&key, &[format, high, low], &content));
        Some(block)
    }

    /// Decodes a block of conversation `id`. Returns `None` if its key was destroyed by an erasure or a rewrite.
    ///
    /// Later redactions are not applied, so serve conversations through [`crate::query::Replica`] only.
    ///
    /// # Errors
    /// Returns an error if the block is corrupt or belongs to another conversation.
    pub fn decode(keys: &Keys, id: ConversationId, block: &[u8]) -> io::Result<Option<Self>> {
        let (slot, sealed) = split(block).ok_or_else(|| io::Error::other("the block has an unknown header"))?;
        let Some(key) = block_key(keys, id, slot) else {
            return Ok(None);
        };
        let content = archive::block::decode(&key, &block[..block.len() - sealed.len()], sealed)?;
        let content: Content<'_> = codec::decode(&content, content.len()).map_err(io::Error::other)?;
        let closed = content.closed.into_owned();
        if closed.view.conversation != id {
            return Err(io::Error::other("the block belongs to another conversation"));
        }
        let mut at_ms: Millis = closed.view.started_at_ms;
        let mut entries = Vec::new();
        for (first, run) in content.runs {
            for (seq, packed) in (first..).zip(run) {
                at_ms = at_ms.wrapping_add_signed(packed.delay_ms);
                let (kind, by) = packed.kind.into_owned().into_decoded();
                entries.push(Entry {
                    conversation: id,
                    seq,
                    prev_for_customer: seq.wrapping_sub(packed.distance),
                    at_ms,
                    kind,
                    by,
                });
            }
        }
        Ok(Some(Self {
            closed,
            entries,
            feedback: content.feedback.into_owned(),
        }))
    }

    /// Returns whether a block has feedback. Reads only the header.
    pub(crate) fn has_feedback(block: &[u8]) -> bool {
        block.first() == Some(&WITH_FEEDBACK)
    }

    /// Returns whether a block must be dropped or rewritten, because its conversation was erased or redacted since it
    /// was written. Reads only the header.
    pub fn is_outdated(keys: &Keys, id: ConversationId, block: &[u8]) -> bool {
        keys.is_erased(id) || Self::key_slot(block).is_none_or(|slot| slot < current_slot(keys, id))
    }

    /// Returns the slot of the key that encrypts a block, or `None` if its header is invalid.
    pub fn key_slot(block: &[u8]) -> Option<Slot> {
        split(block).map(|(slot, _)| slot)
    }

    /// Returns the item for the `rekeyed` list of the [`routing::command::Command::UpdateArchive`] that adds a newly
    /// encoded block. Returns `None` if the conversation was never redacted, and so has no earlier key to destroy.
    pub fn rekeyed(id: ConversationId, block: &[u8]) -> Option<(ConversationId, Slot)> {
        let slot = Self::key_slot(block)?;
        (slot > routing::platform::keys::BLOCK_SLOTS.start).then_some((id, slot))
    }
}

/// The metadata in a segment's footer: a tag, and then one bit for each block, in the order of their keys, that tells
/// whether the conversation has feedback.
pub struct SegmentSummary<'a> {
    bits: &'a [u8],
}

impl<'a> SegmentSummary<'a> {
    const TAG: &'static [u8] = b"F3";

    /// Returns the metadata for a segment with these blocks, which must be in ascending order of conversation ID.
    pub fn encode<B: AsRef<[u8]>>(blocks: impl IntoIterator<Item = B>) -> Vec<u8> {
        let mut bits = Vec::new();
        for (position, block) in blocks.into_iter().enumerate() {
            bits.resize(position / 8 + 1, 0_u8);
            if block.as_ref().first() != Some(&WITHOUT_FEEDBACK) {
                bits[position / 8] |= 1 << (position % 8);
            }
        }
        [Self::TAG, bits.as_slice()].concat()
    }

    /// Reads a footer's metadata. Returns `None` if it is not a summary.
    pub fn decode(metadata: &'a [u8]) -> Option<Self> {
        metadata.strip_prefix(Self::TAG).map(|bits| Self { bits })
    }

    /// Returns whether the block at `position` among the segment's sorted keys has feedback.
    pub fn has_feedback(&self, position: usize) -> bool {
        self.bits
            .get(position / 8)
            .is_none_or(|bits| (bits >> (position % 8)) & 1 == 1)
    }
}

fn split(block: &[u8]) -> Option<(Slot, &[u8])> {
    match block {
        [WITHOUT_FEEDBACK | WITH_FEEDBACK, high, low, sealed @ ..] => {
            Some((Slot::from_be_bytes([*high, *low]), sealed))
        }
        _ => None,
    }
}

fn current_slot(keys: &Keys, id: ConversationId) -> Slot {
    if keys.any() { keys.block_slot(id) } else { UNKEYED }
}

fn block_key(keys: &Keys, id: ConversationId, slot: Slot) -> Option<Seed> {
    match slot {
        _ if keys.is_erased(id) => None,
        UNKEYED => Some(Seed::default()),
        _ => keys.key(KeyPath::block(id, slot)),
    }
}
