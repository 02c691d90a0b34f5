//! The part of `kaiwa restore` that repeats later erasures, and says what it could not repeat.

use std::collections::{BTreeMap, BTreeSet};

use ::backup::error::RecoveryError;
use ::backup::later::{Later, RestorePoint};
use ::backup::replay::Replayer;
use ::backup::window::format_time;
use ::cluster::log_archive::Replay;
use ::cluster::state_machine::ShardId;
use engine::metadata::{ClusterMetadata, METADATA_SHARD};
use engine::repeated_erasures::{Removals, RepeatedErasures};
use routing::ids::{ConversationId, Seq, TenantId};
use routing::limits::DELETED_FILES_MAX;
use routing::platform::holds::HoldTarget;

use crate::cli::{counted, print_line, warn};

/// Fails if a later file could not be read, because erased data would come back. With `skip_damaged`, warns instead.
pub(super) fn check_readable(later: &Later, skip_damaged: bool) -> anyhow::Result<()> {
    let errors: Vec<String> = later.errors.iter().map(|error| format!("{error:#}")).collect();
    anyhow::ensure!(
        skip_damaged || errors.is_empty(),
        RecoveryError::LaterFileUnreadable(errors.join("\n"))
    );
    for error in errors {
        warn(&format!(
            "skipped a later file and the log from there to the next backup, so erased data may be back: {error}"
        ));
    }
    Ok(())
}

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
        replay.epilogue = state.map(|state| erasures.epilogue(shard, state, point.until_ms + 1));
    }
}

/// Prints what was erased again, and which erased data may be back. `deleted` are the tenants that were deleted again.
pub(super) fn report(
    erasures: &RepeatedErasures,
    later: &Later,
    deleted: &BTreeSet<TenantId>,
    metadata: &ClusterMetadata,
    is_rollback: bool,
) {
    let name = |id: &TenantId| {
        metadata
            .tenants
            .get(id)
            .map_or_else(|| id.to_string(), |record| record.name.clone())
    };
    for (id, removals) in erasures.found().into_iter().filter(|(id, _)| !deleted.contains(id)) {
        report_tenant(&name(&id), &removals, is_rollback);
    }
    for id in &later.deleted {
        let outcome = match deleted.contains(id) {
            true => "is deleted again; to bring it back, repeat the restore with --undelete",
            false => "is back",
        };
        warn(&format!("tenant {} was deleted later, and {outcome}", name(id)));
    }
    for (shard, gap) in &later.gaps {
        let (first, last) = (gap.start(), gap.end());
        warn(&format!(
            "the archived log of shard {shard} lacks entries {first} to {last}, and no backup follows them, so the rest \
             of that log was not searched for erasures"
        ));
    }
    warn(&format!(
        "this restore cannot know of erasures, redactions and deletions of files after {}: data that was erased since \
         then is back, so erase it again",
        format_time(later.known_until_ms)
    ));
}

fn report_tenant(tenant: &str, removals: &Removals, is_rollback: bool) {
    let (conversations, contacts) = removals.erasures.counts();
    if conversations + contacts > 0 {
        let (conversations, contacts) = (counted(conversations, "conversation"), counted(contacts, "contact"));
        print_line(&format!(
            "tenant {tenant}: repeating the later erasure of {conversations} and {contacts}"
        ));
    }
    if !removals.files.is_empty() {
        let files = counted(removals.files.len(), "file");
        print_line(&format!("tenant {tenant}: repeating the later deletion of {files}"));
    }
    if removals.may_lack_files {
        warn(&format!(
            "tenant {tenant}: a backup lists only the last {DELETED_FILES_MAX} deleted files, and the archived log \
             lacks the earlier deletions, so some deleted files may be back"
        ));
    }
    for target in &removals.released_holds {
        let target = match target {
            HoldTarget::Contact(id) => format!("contact `{}`", id.0),
            HoldTarget::Conversation(id) => id.to_string(),
        };
        warn(&format!(
            "tenant {tenant}: the legal hold on {target} is released, because it covered data that was removed later; \
             place it again if it still applies"
        ));
    }
    if contacts > 0 && !is_rollback {
        warn(&format!(
            "tenant {tenant}: the location cannot know the addresses that erased contacts got later, so these can be \
             back in call campaigns, saved views and the block list"
        ));
    }
    let redactions = removals.redactions.iter();
    if is_rollback {
        if contacts > 0 {
            warn(&format!(
                "tenant {tenant}: with --rollback, the erased contacts are back in call campaigns, saved views and \
                 the block list; remove them there"
            ));
        }
        if let Some(entries) = entry_list(redactions.map(|one| (one.conversation, one.seq))) {
            warn(&format!(
                "tenant {tenant}: with --rollback, later redactions are undone; repeat them in {entries}"
            ));
        }
    } else if !removals.redactions.is_empty() {
        let count = counted(removals.redactions.len(), "later redaction");
        print_line(&format!("tenant {tenant}: repeating {count} when the cluster starts"));
        let unknown = redactions.filter(|one| one.is_whole());
        if let Some(entries) = entry_list(unknown.map(|one| (one.conversation, one.seq))) {
            warn(&format!(
                "tenant {tenant}: the location does not know which part was redacted, so all text is removed from \
                 {entries}"
            ));
        }
    }
}

/// Returns `None` if there are no entries.
fn entry_list(entries: impl Iterator<Item = (ConversationId, Seq)>) -> Option<String> {
    let names: Vec<String> = entries.map(|(id, seq)| format!("entry {seq} of {id}")).collect();
    (!names.is_empty()).then(|| names.join(", "))
}
