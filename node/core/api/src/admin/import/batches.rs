//! Divides imported conversations into commands.

use std::collections::BTreeSet;

use routing::command::{ImportedConversation, ImportedEntry};
use routing::event::EntryKind;
use routing::limits::IMPORT_BATCH_MAX;

use super::matching::keep_new;

/// The size at which a command is full. It is half of the log's limit, because redaction can lengthen text. It also
/// bounds the time for which a command delays live traffic.
pub(super) const BATCH_BYTES: usize = cluster::limits::COMMAND_MAX_BYTES / 2;
/// An upper bound for the size of an entry without its body, in bytes.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The content of one command.
#[derive(Default)]
pub(super) struct Batch {
    /// The parts, each with the position of its line in the request.
    pub parts: Vec<(usize, ImportedConversation)>,
    bytes: usize,
}

/// Consecutive commands. A conversation that does not fit into one continues in the next.
pub(super) struct Batches {
    pub all: Vec<Batch>,
    /// Whether each conversation gets its own commands, so that a rejection can be attributed to it.
    pub isolate: bool,
}

impl Batches {
    /// Adds a conversation without its first `stored` entries. `fields` names the fields that its contact has, and is
    /// extended with those that the conversation adds.
    pub(super) fn add(
        &mut self,
        line: usize,
        whole: &ImportedConversation,
        stored: usize,
        fields: &mut BTreeSet<String>,
    ) {
        let mut summary = whole.summary.clone();
        if let Some(summary) = &mut summary {
            keep_new(&mut summary.contact, fields);
        }
        let summary_bytes = cluster::codec::encode(&summary).len();
        let empty = |last_seq, last_seq_for_customer| ImportedConversation {
            id: whole.id,
            last_seq,
            last_seq_for_customer,
            entries: Vec::new(),
            summary: None,
        };
        let (mut part, mut bytes, mut is_first) = (empty(0, 0), 0, true);
        let (mut seq, mut seq_for_customer) = (0, 0);
        for (position, (at_ms, entry)) in whole.entries.iter().enumerate() {
            let size = entry_bytes(entry);
            if bytes + size > BATCH_BYTES && bytes > 0 {
                let full = std::mem::replace(&mut part, empty(seq, seq_for_customer));
                self.push(line, full, std::mem::take(&mut bytes), std::mem::take(&mut is_first));
            }
            seq += 1;
            if EntryKind::from(entry.clone()).for_customer() {
                seq_for_customer = seq;
            }
            if position < stored {
                part = empty(seq, seq_for_customer);
            } else {
                part.entries.push((*at_ms, entry.clone()));
                bytes += size;
            }
        }
        if bytes + summary_bytes > BATCH_BYTES && bytes > 0 {
            let full = std::mem::replace(&mut part, empty(seq, seq_for_customer));
            self.push(line, full, std::mem::take(&mut bytes), std::mem::take(&mut is_first));
        }
        part.summary = summary;
        self.push(line, part, bytes + summary_bytes, is_first);
    }

    fn push(&mut self, line: usize, part: ImportedConversation, bytes: usize, is_first: bool) {
        let is_apart = self.isolate && is_first;
        match self.all.last_mut() {
            Some(batch) if !is_apart && batch.bytes + bytes <= BATCH_BYTES && batch.parts.len() < IMPORT_BATCH_MAX => {
                batch.parts.push((line, part));
                batch.bytes += bytes;
            }
            _ => self.all.push(Batch {
                parts: vec![(line, part)],
                bytes,
            }),
        }
    }
}

fn entry_bytes(entry: &ImportedEntry) -> usize {
    match entry {
        ImportedEntry::Message { body, .. } | ImportedEntry::Note { body, .. } => {
            ENTRY_OVERHEAD_BYTES + body.media_type.len() + body.text.len()
        }
        ImportedEntry::File { name, media_type, .. } => ENTRY_OVERHEAD_BYTES + name.len() + media_type.len(),
        ImportedEntry::Joined(_) => ENTRY_OVERHEAD_BYTES,
    }
}
