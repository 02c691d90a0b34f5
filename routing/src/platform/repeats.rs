//! Finds repeat contacts, which determine first contact resolution (FCR).
//!
//! The state remembers nothing about a customer's past. It emits a [`Mark`] whenever a customer makes contact or has a
//! conversation resolved, and the marks are stored in order of time. A worker on the leader reads them, calls [`find`]
//! and proposes the result as a [`RepeatBatch`], which changes each resolution that it counts to [`Mark::Counted`].

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::{AgentId, Channel, Millis, QueueId};
use crate::limits;
use crate::platform::keys::CustomerNumber;

/// An event in a customer's history that matters for first contact resolution.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mark {
    /// A conversation was started or reopened.
    Contacted,
    /// A conversation was closed as resolved.
    Resolved(Resolution),
    /// A resolution whose repeat contact is already in the reports.
    Counted,
}

/// The report rows in which a resolved conversation counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resolution {
    /// The conversation's last queue.
    pub queue: Option<QueueId>,
    /// The conversation's channel.
    pub channel: Arc<Channel>,
    /// The agent who resolved it.
    pub agent: Option<AgentId>,
}

/// Identifies a stored [`Mark`]. IDs sort by time, and then in the order of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MarkId {
    /// When it happened, in Unix milliseconds. For an imported conversation, this is the original time.
    pub at_ms: Millis,
    /// The index of the log entry that emitted the mark.
    pub index: u64,
    /// The mark's position among the events of that entry.
    pub place: u32,
    /// The customer.
    pub customer: CustomerNumber,
}

/// How far a tenant's repeat contacts have been counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepeatProgress {
    /// The number of batches that have been applied.
    pub batches: u64,
    /// The number of the last feed item whose repeats are counted.
    pub checked: u64,
}

/// Resolutions that were followed by a repeat contact, to be added to the reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepeatBatch {
    /// The value of [`RepeatProgress::batches`] before the marks were read. The batch is rejected if another one was
    /// applied since, because that one may have counted the same resolutions.
    pub expected: u64,
    /// The new value of [`RepeatProgress::checked`].
    pub checked: u64,
    /// The resolutions. At most [`limits::REPEATS_BATCH_MAX`].
    pub repeats: Vec<(MarkId, Resolution)>,
}

impl RepeatProgress {
    /// Divides `repeats`, which are all that the feed shows up to item `checked`, into consecutive batches. There is at
    /// least one, and only the last one advances the checkpoint.
    pub fn advance(self, checked: u64, repeats: &[(MarkId, Resolution)]) -> Vec<RepeatBatch> {
        let mut chunks: Vec<_> = repeats.chunks(limits::REPEATS_BATCH_MAX).collect();
        if chunks.is_empty() {
            chunks.push(&[]);
        }
        let last = self.batches + chunks.len() as u64 - 1;
        (self.batches..)
            .zip(chunks)
            .map(|(expected, repeats)| RepeatBatch {
                expected,
                checked: if expected == last { checked } else { self.checked },
                repeats: repeats.to_vec(),
            })
            .collect()
    }
}

/// Returns the uncounted resolutions that the customer's next mark follows with a contact within `window_ms`. `marks`
/// are consecutive marks of one contact, in ascending order.
pub fn find(marks: &[(MarkId, Mark)], window_ms: u64) -> Vec<(MarkId, Resolution)> {
    let repeats = marks.windows(2).filter_map(|pair| match pair {
        [(id, Mark::Resolved(resolution)), (next, Mark::Contacted)]
            if next.at_ms.saturating_sub(id.at_ms) <= window_ms =>
        {
            Some((*id, resolution.clone()))
        }
        _ => None,
    });
    repeats.collect()
}
