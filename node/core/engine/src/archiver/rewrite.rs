//! Replaces segments: to drop erased and expired conversations, redacted text and expired feedback, and to merge small
//! segments.

use std::collections::BTreeMap;

use ::archive::Container;
use routing::ids::{ConversationId, Millis};
use routing::platform::archive::{ArchiveObject, Catalog, ObjectId, ObjectKind};
use routing::platform::keys::{BLOCK_SLOTS, ErasedKeys};
use runtime::error::EngineError;
use runtime::metrics;

use super::segment::{SEGMENT_MAX_BYTES, SegmentBuilder, commit, covered_index};
use super::survey::{covering, each_page, end_of, internal};
use crate::engine::Engine;
use crate::engine::local_tenants::LocalTenant;
use crate::query::Replica;
use crate::store::block::{ArchivedConversation, SegmentSummary};
use crate::store::tables::{CLOSED, ENTRIES, FEEDBACK, REPLACEMENTS, conversation_key};

/// The size below which a segment is merged with others.
const SMALL_BYTES: u64 = SEGMENT_MAX_BYTES / 4;
/// The number of small segments at which a partition is merged although it still grows.
const SMALL_SEGMENTS_MAX: usize = 8;
/// The number of segments that one merge reads.
const MERGED_MAX: usize = 64;
/// The time without a new segment after which a partition is expected to grow no further.
const SETTLED_AFTER_MS: Millis = 86_400_000;
/// The number of failures after which a pass ends, because the archive is probably unavailable. Damage does not count.
const FAILURES_MAX: usize = 8;

/// Returns the segments to merge next, if there are any.
pub(super) fn next_merge(
    catalog: &Catalog,
    now_ms: Millis,
    is_readable: impl Fn(&ArchiveObject) -> bool,
) -> Option<Vec<ArchiveObject>> {
    catalog.partitions().find_map(|partition| {
        let is_settled = catalog
            .segments(partition)
            .all(|object| object.sealed_at_ms.saturating_add(SETTLED_AFTER_MS) <= now_ms);
        let small = catalog
            .segments(partition)
            .filter(|object| object.bytes < SMALL_BYTES && is_readable(object));
        let mut small: Vec<_> = small.collect();
        if small.len() < if is_settled { 2 } else { SMALL_SEGMENTS_MAX } {
            return None;
        }
        small.sort_by_key(|object| object.bytes);
        let mut bytes = 0;
        let fitting = small.into_iter().take(MERGED_MAX).take_while(|object| {
            bytes += object.bytes;
            bytes <= SEGMENT_MAX_BYTES
        });
        Some(fitting.cloned().collect())
    })
}

/// The segments that held no erased conversation when they were last examined, with the erased keys in their range then.
pub(super) type CleanSegments = BTreeMap<ObjectId, ErasedKeys>;

/// A segment that may hold erased data.
struct Candidate {
    object: ArchiveObject,
    erased: ErasedKeys,
    /// The redacted conversations that it may hold in an earlier version.
    redacted: Vec<ConversationId>,
}

/// Removes or rewrites the segments that hold erased conversations or redacted text.
///
/// Unless `is_thorough`, it looks only at segments whose first and last conversations are both erased. Either way, it reads
/// only the segments in whose range a key was erased since they entered `clean`.
pub(super) async fn purge(
    engine: &Engine,
    tenant: &LocalTenant,
    is_thorough: bool,
    clean: &mut CleanSegments,
) -> Result<(), EngineError> {
    let select = move |replica: &Replica<'_>| {
        let catalog = replica.catalog()?;
        let mut redacted: BTreeMap<_, Vec<ConversationId>> = BTreeMap::new();
        if is_thorough {
            each_page(replica, REPLACEMENTS, |page| {
                for (id, index) in page {
                    for object in catalog.containing(id).filter(|object| object.index < index) {
                        redacted.entry(object.id).or_default().push(id);
                    }
                }
                Ok(true)
            })?;
        }
        let is_erased = |id| replica.keys().is_erased(id);
        let candidates = catalog.iter().filter_map(|object| match object.kind {
            ObjectKind::Conversations { first, last, .. } if is_thorough || (is_erased(first) && is_erased(last)) => {
                Some(Candidate {
                    object: object.clone(),
                    erased: replica.keys().erased_between(first, last),
                    redacted: redacted.remove(&object.id).unwrap_or_default(),
                })
            }
            _ => None,
        });
        Ok(candidates.collect::<Vec<_>>())
    };
    clean.retain(|id, _| tenant.catalog.get(*id).is_some());
    let (mut failures, mut damage) = (Vec::new(), None);
    for candidate in engine.read_local(tenant.id, select).await? {
        let (id, erased) = (candidate.object.id, candidate.erased);
        if candidate.redacted.is_empty() && erased == *clean.get(&id).unwrap_or(&ErasedKeys::None) {
            continue;
        }
        match purge_segment(engine, tenant, candidate).await {
            Ok(()) => _ = clean.insert(id, erased),
            // Damaged segments must not keep erased data in all the others.
            Err(error @ EngineError::ArchiveCorrupt(_)) => damage = Some(error),
            Err(error) => failures.push(error),
        }
        if failures.len() == FAILURES_MAX {
            break;
        }
    }
    failures.pop().or(damage).map_or(Ok(()), Err)
}

async fn purge_segment(engine: &Engine, tenant: &LocalTenant, candidate: Candidate) -> Result<(), EngineError> {
    let Candidate {
        object,
        erased,
        redacted,
    } = candidate;
    let examined = object.clone();
    let examine = move |replica: &Replica<'_>| {
        // This also expires a segment that is damaged or lost.
        if erased == ErasedKeys::All {
            return Ok((true, true));
        }
        let footer = replica.archive_footer(&examined)?;
        let ids = footer.keys().iter().copied().map(ConversationId);
        let erased = ids.filter(|id| replica.keys().is_erased(*id)).count();
        let is_outdated = erased > 0 || redacted.iter().any(|id| footer.contains(id.0));
        Ok((erased == footer.keys().len(), is_outdated))
    };
    let (is_empty, is_outdated) = engine.read_local(tenant.id, examine).await?;
    if is_empty {
        commit(engine, tenant, (None, 0), vec![object.id]).await?;
        metrics::archive::segment_changed("expired");
    } else if is_outdated {
        rewrite(engine, tenant, vec![object]).await?;
        metrics::archive::segment_changed("rewritten");
    }
    Ok(())
}

/// Rewrites a segment if it has expired feedback. Returns `false` if it stays with feedback that must be kept for now.
pub(super) async fn remove_expired_feedback(
    engine: &Engine,
    tenant: &LocalTenant,
    object: ArchiveObject,
) -> Result<bool, EngineError> {
    let examined = object.clone();
    let examine = move |replica: &Replica<'_>| -> Result<(bool, bool), EngineError> {
        let footer = replica.archive_footer(&examined)?;
        let summary = SegmentSummary::decode(footer.metadata());
        let (mut has_expired, mut has_kept) = (false, false);
        for (position, key) in footer.keys().iter().enumerate() {
            if summary.as_ref().is_none_or(|summary| summary.has_feedback(position)) {
                let is_expired = replica.is_feedback_expired(ConversationId(*key))?;
                has_expired |= is_expired;
                has_kept |= !is_expired;
            }
        }
        Ok((has_expired, has_kept))
    };
    let (has_expired, has_kept) = engine.read_local(tenant.id, examine).await?;
    if has_expired {
        rewrite(engine, tenant, vec![object]).await?;
        metrics::archive::segment_changed("rewritten");
    }
    Ok(has_expired || !has_kept)
}

/// Replaces segments of one partition with a single one that holds what is still needed of them.
///
/// The new segment gets a current log index, so it must also take in the rows that were written since the old ones.
pub(super) async fn rewrite(
    engine: &Engine,
    tenant: &LocalTenant,
    objects: Vec<ArchiveObject>,
) -> Result<(), EngineError> {
    let (remove, mut inputs) = (objects.iter().map(|object| object.id).collect(), Vec::new());
    for object in &objects {
        inputs.push((object.id, engine.archive().get(tenant.id, object).await?));
    }
    cluster::fail_point!("archive::rewriting", |_| Err(EngineError::ArchiveBusy));
    let index = covered_index(engine, tenant).await?;
    let tenant_id = tenant.id;
    let build = move |replica: &Replica<'_>| {
        let has_rows = |id| -> Result<bool, EngineError> {
            let prefix = conversation_key(tenant_id, id);
            for table in [CLOSED, FEEDBACK, ENTRIES] {
                if !replica
                    .rows
                    .versions(table, &prefix, &end_of(&prefix), 1)
                    .map_err(internal)?
                    .is_empty()
                {
                    return Ok(true);
                }
            }
            Ok(false)
        };
        let (keys, mut builder) = (replica.keys(), SegmentBuilder::default());
        for (object, bytes) in inputs {
            let corrupt = |_| EngineError::ArchiveCorrupt(object);
            let container = Container::parse(object, bytes).map_err(corrupt)?;
            for block in container.blocks() {
                let (key, block) = block.map_err(corrupt)?;
                let id = ConversationId(key);
                if keys.is_erased(id) || builder.contains(id) {
                    continue;
                }
                let is_redacted = keys.block_slot(id) > BLOCK_SLOTS.start;
                let loses_feedback = ArchivedConversation::has_feedback(&block) && replica.is_feedback_expired(id)?;
                if is_redacted || loses_feedback || ArchivedConversation::is_outdated(keys, id, &block) || has_rows(id)?
                {
                    builder.encode(replica, id)?;
                    continue;
                }
                // The catalog comes after the rows, because rows leave only after their segment has entered it.
                let catalog = replica.catalog()?;
                let is_only = catalog.containing(id).all(|other| other.id == object);
                if is_only || covering(replica, &catalog, id, 0)?.is_none_or(|newest| newest.id == object) {
                    builder.copy(id, block);
                }
            }
        }
        Ok(builder.finish())
    };
    let segment = engine.read_local(tenant.id, build).await?;
    commit(engine, tenant, (segment, index), remove).await
}

#[cfg(test)]
mod tests {
    use routing::platform::keys::RuleNumber;

    use super::*;

    /// Returns the number of segments that are merged, given the day and size of each.
    fn merged(segments: &[(u32, u64)], now_ms: Millis) -> usize {
        let objects = (0..).zip(segments).map(|(id, &(day, bytes))| ArchiveObject {
            id: ObjectId(id),
            kind: ObjectKind::Conversations {
                rule: RuleNumber::default(),
                day,
                first: ConversationId(0),
                last: ConversationId(0),
            },
            bytes,
            sha256: [0; 32],
            index: 1,
            items: 1,
            sealed_at_ms: 0,
        });
        next_merge(&objects.collect::<Catalog>(), now_ms, |_| true).map_or(0, |objects| objects.len())
    }

    #[test]
    fn small_segments_are_merged_when_they_are_many_or_settled() {
        assert_eq!(merged(&[(0, 100); 7], 0), 0);
        assert_eq!(merged(&[(0, 100); 8], 0), 8);
        assert_eq!(merged(&[(0, 100); 2], SETTLED_AFTER_MS), 2);
    }

    #[test]
    fn merge_stays_within_a_partition_and_the_size_limit() {
        assert_eq!(merged(&[(0, 100), (1, 100), (1, SMALL_BYTES)], SETTLED_AFTER_MS), 0);
        assert_eq!(merged(&[(0, SMALL_BYTES - 1); 8], 0), 4);
    }
}
