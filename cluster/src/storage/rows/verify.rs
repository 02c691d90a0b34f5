//! Reads the whole row store to find damage.
//!
//! Opening the store reads only its indexes and its journal. After damage was found, a marker makes it read everything,
//! or the node would start again and stop at the same row.

use std::fs;
use std::io;
use std::path::Path;

use super::Shared;
use super::base::damage_in;
use super::database::{self, Database, run_sled};

const SUSPECT_FILE: &str = "suspect";

/// Makes the next opening of the store in `folder` read all of it.
pub(super) fn mark_suspect(folder: &Path) {
    // Without the marker, the damage is only found again later.
    let _ = fs::write(folder.join(SUSPECT_FILE), b"");
}

/// Reads all of a database that has just been opened, if it was [marked](mark_suspect).
pub(super) fn verify_suspect(folder: &Path, db: &Database) -> io::Result<()> {
    if folder.join(SUSPECT_FILE).try_exists()? {
        for file in db.block_files() {
            file.verify(&|| true)?;
        }
        let mut from = Some(Vec::new());
        while let Some(key) = from {
            from = run_sled(|| db.read_sled_page(&key))?;
        }
    }
    Ok(())
}

/// Removes the marker, once the store was found intact or was replaced.
pub(super) fn clear_suspect(folder: &Path) {
    let _ = fs::remove_file(folder.join(SUSPECT_FILE));
}

/// Implements [`super::RowStore::verify`]. No generation is held for long, because a compaction waits for that.
pub(super) fn verify(shared: &Shared, should_continue: &dyn Fn() -> bool) -> io::Result<()> {
    let db = shared.database();
    if database::read_current(&shared.folder)? != Some(db.generation) {
        return Err(damage_in(&shared.folder, "names another generation"));
    }
    db.verify_recent()?;
    let files = db.block_files();
    drop(db);
    for file in files {
        file.verify(should_continue)?;
    }
    let mut from = Some(Vec::new());
    while let Some(key) = from.filter(|_| should_continue()) {
        from = run_sled(|| shared.database().read_sled_page(&key))?;
    }
    Ok(())
}
