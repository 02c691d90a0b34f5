//! Merges the sorted files of the current generation, so that a read has few of them to search.

use std::{fs, io, thread};

use super::super::Shared;
use super::super::database::{self, Database};
use super::super::lsm::{Lsm, SortedFile};
use super::super::pairs::Merged;
use super::{MERGING, OnStep, POLL_INTERVAL, copy, ensure_space, spare_bytes};

/// Performs the merge that is due, and returns whether there was one. It waits until nothing reads the merged files, so
/// the `spared` oldest ones must include all that the caller is reading. The generation must not be switched meanwhile.
pub(super) fn merge(shared: &Shared, spared: usize, on_step: OnStep<'_>) -> io::Result<bool> {
    let db = shared.database();
    let Some(lsm) = db.lsm() else { return Ok(false) };
    let (inputs, bytes) = lsm.due_for_merge(spare_bytes(shared)?, spared);
    if inputs.is_empty() {
        return Ok(false);
    }
    ensure_space(shared, bytes)?;
    // Empty values stay, because they may hide keys of older layers.
    let pairs = Merged::new(inputs.iter().map(SortedFile::pairs).collect(), None);
    let merged = lsm.write_sorted(|writer| copy(shared, pairs, writer, &|| on_step(MERGING)))?;
    {
        let _writing = shared.writing.lock();
        shared.guarded("kv_write", || {
            lsm.replace(&inputs, merged);
            db.commit(lsm, Vec::new())
        })?;
    }
    // The files are about to be truncated.
    while inputs.iter().any(|file| file.is_shared()) {
        thread::sleep(POLL_INTERVAL);
    }
    Ok(true)
}

/// Deletes the files that flushes and merges have replaced.
pub(super) fn remove_obsolete(shared: &Shared) -> io::Result<()> {
    let db = shared.database();
    let Some(lsm) = db.lsm() else { return Ok(()) };
    // While the lock is free, sled has a manifest without these files, or the store has failed.
    let writing = shared.writing.lock();
    let obsolete = lsm.take_obsolete();
    drop(writing);
    if obsolete.is_empty() {
        return Ok(());
    }
    shared.sync()?;
    for path in obsolete {
        // This only spreads the work. The removal reports what matters.
        let _ = database::shrink(&path);
        fs::remove_file(path)?;
    }
    Ok(())
}

/// Deletes the files that were replaced during a compaction, which writes every row to both generations.
pub(super) fn remove_obsolete_of_both(shared: &Shared, next: &Database) -> io::Result<()> {
    // A crash discards the next generation, and the switch makes its newest manifest durable.
    let obsolete = next.lsm().map(Lsm::take_obsolete).unwrap_or_default();
    obsolete.into_iter().try_for_each(fs::remove_file)?;
    remove_obsolete(shared)
}
