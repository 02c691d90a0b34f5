//! Reads the feedback of long periods from the footers of segments, so that a report opens no blocks except those of
//! conversations that changed since they were sealed.

use std::collections::{BTreeMap, BTreeSet};

use protocol::limits::PAGE_MAX;
use routing::archive::{ArchiveObject, Catalog, ObjectKind, day_of};
use routing::ids::ConversationId;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::conversations::dated_from;
use super::feedback::keys_with_feedback;
use super::replica::Replica;
use crate::store::block::SegmentSummary;
use crate::store::feedback::FeedbackScore;
use crate::store::report_rows::DAY_MS;
use crate::store::tables::{CLOSED, FEEDBACK};

/// The number of archived conversations that a page covers.
const CONVERSATIONS_MAX: usize = 20_000;
/// The approximate size at which a page ends. It must fit in a message between nodes.
const PAGE_BYTES: usize = 4 << 20;
/// The approximate encoded size of a score without its topics.
const SCORE_BYTES: usize = 160;

/// The scores of each conversation, with the log index of their segment. `None` means that its block must be read.
type Sealed = BTreeMap<ConversationId, (u64, Option<Vec<FeedbackScore>>)>;

/// Returns a page of feedback without its text, ordered by conversation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FeedbackScores {
    /// The lowest conversation ID.
    pub from: ConversationId,
    /// The conversation ID at which the range ends, exclusive.
    pub until: ConversationId,
}

/// The output of [`FeedbackScores`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScorePage {
    /// The feedback of whole conversations. It can be empty even if more pages follow.
    pub scores: Vec<FeedbackScore>,
    /// The `from` of the next page, or `None` if this is the last one.
    pub next: Option<ConversationId>,
}

/// Returns the segments that overlap `from..until`, each with its lowest ID, in ascending order of that ID.
fn segments(catalog: &Catalog, from: ConversationId, until: ConversationId) -> Vec<(ConversationId, &ArchiveObject)> {
    let overlapping = catalog.iter().filter_map(|object| match object.kind {
        ObjectKind::Conversations { first, last, .. } if first < until && last >= from => Some((first, object)),
        _ => None,
    });
    let mut segments: Vec<_> = overlapping.collect();
    segments.sort_by_key(|(first, _)| *first);
    segments
}

impl FeedbackScores {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<ScorePage, EngineError> {
        let Self { from, until } = self;
        // A page covers at most one day of segments.
        let first_sealed = segments(&*replica.catalog()?, from, until)
            .first()
            .map(|(first, _)| *first);
        let day_end = first_sealed.map(|first| dated_from((u64::from(day_of(first)) + 1) * DAY_MS));
        let mut end = day_end.map_or(until, |day_end| day_end.min(until));
        let mut local = replica.local_ids(FEEDBACK, (from, end), PAGE_MAX + 1)?;
        if local.len() > PAGE_MAX {
            end = local.pop_last().unwrap_or(end);
        }
        let mut changed: BTreeSet<ConversationId> = BTreeSet::new();
        if first_sealed.is_some() {
            replica.with_tenant(|tenant| changed.extend(tenant.conversation_ids(from).take_while(|id| *id < end)))?;
            changed.extend(replica.local_ids(CLOSED, (from, end), usize::MAX)?);
        }
        let (mut all, mut end) = replica.with_catalog(|catalog| sealed(replica, catalog, from, end))?;
        all.extend(local.into_iter().filter(|id| *id < end).map(|id| (id, (0, None))));

        let (mut scores, mut bytes, mut blocks_read) = (Vec::new(), 0, 0);
        for (id, (_, known)) in all {
            if bytes >= PAGE_BYTES || blocks_read >= PAGE_MAX {
                end = id;
                break;
            }
            let current = match known.filter(|_| !changed.contains(&id)) {
                Some(known) => known,
                None => {
                    blocks_read += 1;
                    read_scores(replica, id)?
                }
            };
            for score in current {
                bytes += SCORE_BYTES + score.row.topics.iter().map(String::len).sum::<usize>();
                scores.push(score);
            }
        }
        let next = (end < until).then_some(end);
        Ok(ScorePage { scores, next })
    }
}

/// Returns the first archived conversations with feedback in `from..end`, and the ID before which they are complete.
fn sealed(
    replica: &Replica<'_>,
    catalog: &Catalog,
    from: ConversationId,
    mut end: ConversationId,
) -> Result<(Sealed, ConversationId), EngineError> {
    let mut all = Sealed::new();
    for (first, object) in segments(catalog, from, end) {
        if first >= end {
            break;
        }
        let footer = replica.archive_footer(object)?;
        let mut found: BTreeMap<ConversationId, Option<Vec<FeedbackScore>>> = BTreeMap::new();
        match SegmentSummary::decode(footer.metadata()).and_then(|summary| summary.scores(replica.keys())) {
            Some(scores) => {
                for score in scores {
                    let known = found.entry(score.row.feedback.conversation).or_default();
                    known.get_or_insert_default().push(score);
                }
            }
            None => {
                let keys = keys_with_feedback(&footer, from.0);
                found.extend(keys.into_iter().map(|key| (ConversationId(key), None)));
            }
        }
        for (id, scores) in found {
            let is_newest = all.get(&id).is_none_or(|(index, _)| *index < object.index);
            if (from..end).contains(&id) && is_newest && !replica.keys().is_erased(id) {
                all.insert(id, (object.index, scores));
            }
        }
        while all.len() > CONVERSATIONS_MAX {
            end = all.pop_last().map_or(end, |(id, _)| id);
        }
    }
    Ok((all, end))
}

fn read_scores(replica: &Replica<'_>, id: ConversationId) -> Result<Vec<FeedbackScore>, EngineError> {
    let feedback = replica.feedback(id, !replica.is_active_and_local(id)?)?;
    let Some(view) = replica.conversation(id)? else {
        return Ok(Vec::new());
    };
    Ok(feedback.into_iter().map(|one| FeedbackScore::of(one, &view)).collect())
}
