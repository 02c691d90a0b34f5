//! The part of `kaiwa restore` that repeats later erasures, and says what it could not repeat.

use std::collections::{BTreeMap, BTreeSet};

use ::backup::later::{Later, RestorePoint};
use ::backup::replay::Replayer;
use ::backup::window::format_time;
use ::cluster::log_archive::Replay;
use ::cluster::state_machine::ShardId;
use engine::metadata::{ClusterMetadata, METADATA_SHARD};
use engine::store::repeated_erasures::RepeatedErasures;
use routing::ids::TenantId;

use crate::cli::{counted, print_line, warn};

/// Makes each tenant shard's replay end with the erasures. `replayer` is that of `replays`. Without one, the shards get
/// replays that apply nothing else.
pub(super) fn attach(
    erasures: &RepeatedErasures,
    point: &RestorePoint<'_>,
    replayer: Option<&Replayer>,
    replays: &mut BTreeMap<ShardId, Replay>,
) {
    let own = Replayer::new(None, point.timeline, point.until_ms);
    if replayer.is_none() {
        for (&shard, info) in point.backups.iter().filter(|(shard, _)| **shard != METADATA_SHARD) {
            let mut replay = own.shard(shard, Vec::new());
            // The new cluster's ID includes this time, and must be the same as without a replay.
            replay.until_ms = info.at_ms;
            replays.insert(shard, replay);
        }
    }
    for (&shard, replay) in replays {
        let state = replayer.unwrap_or(&own).state(shard);
        replay.epilogue = state.map(|state| erasures.epilogue(state, point.until_ms + 1));
    }
}

/// Prints what was erased again, and which erased data may be back. `deleted` are the tenants that were deleted again.
pub(super) fn report(
    erasures: &RepeatedErasures,
    later: &Later,
    deleted: &BTreeSet<TenantId>,
    metadata: &ClusterMetadata,
) {
    let name = |id: &TenantId| {
        metadata
            .tenants
            .get(id)
            .map_or_else(|| id.to_string(), |record| record.name.clone())
    };
    for error in &later.errors {
        warn(&format!("could not search all files for later erasures: {error:#}"));
    }
    for (id, erasures) in erasures.found().into_iter().filter(|(id, _)| !deleted.contains(id)) {
        let (tenant, (conversations, contacts)) = (name(&id), erasures.counts());
        if conversations + contacts > 0 {
            let (conversations, contacts) = (counted(conversations, "conversation"), counted(contacts, "contact"));
            print_line(&format!(
                "tenant {tenant}: repeated the later erasure of {conversations} and {contacts}"
            ));
        }
        if contacts > 0 {
            warn(&format!(
                "tenant {tenant}: the erased contacts are back in call campaigns, saved views and the block list; \
                 remove them there"
            ));
        }
        if !erasures.redacted.is_empty() {
            let ids: Vec<String> = erasures.redacted.iter().map(ToString::to_string).collect();
            warn(&format!(
                "tenant {tenant}: later redactions are undone; repeat them in {}",
                ids.join(", ")
            ));
        }
    }
    for id in &later.deleted {
        let outcome = match deleted.contains(id) {
            true => "is deleted again; to bring it back, repeat the restore with --undelete",
            false => "is back",
        };
        warn(&format!("tenant {} was deleted later, and {outcome}", name(id)));
    }
    warn(&format!(
        "this restore cannot know of erasures after {}: data that was erased since then is back, so erase it again. \
         Files that were deleted after the restored time are back too",
        format_time(later.known_until_ms)
    ));
}
