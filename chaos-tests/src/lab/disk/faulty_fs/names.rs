//! A journal of the directory changes that are not yet durable, which a simulated power loss rolls back.
//!
//! Changes become durable in order, so syncing one change also makes all earlier ones durable.

use std::collections::VecDeque;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The creation, removal or renaming of a file or directory. Paths are relative to the backing directory and reflect
/// the names at the time of the change.
#[derive(Debug)]
pub(super) enum Change {
    Made {
        path: PathBuf,
    },
    /// A removed file or directory. Until the removal is durable, its contents are kept at a temporary path, which is
    /// stored in the `waits` field.
    Removed {
        path: PathBuf,
        waits: PathBuf,
    },
    Renamed {
        from: PathBuf,
        to: PathBuf,
        /// The temporary path of the file that the rename overwrote, if any. The file is kept until the rename is
        /// durable.
        replaced: Option<PathBuf>,
    },
}

#[derive(Debug)]
struct Entry {
    change: Change,
    /// The inodes of the changed entry and its parent directories. Syncing any of them makes the change durable.
    concerned: Vec<u64>,
}

/// A journal of the directory changes that a simulated power loss would roll back. Removed files are kept in a separate
/// directory so that they can be restored.
#[derive(Debug)]
pub(super) struct Names {
    underneath: PathBuf,
    removed: PathBuf,
    count: u64,
    changes: VecDeque<Entry>,
}

impl Names {
    pub(super) fn new(underneath: &Path) -> io::Result<Self> {
        let mut removed = underneath.as_os_str().to_owned();
        removed.push(".removed");
        let removed = PathBuf::from(removed);
        if removed.exists() {
            // Left over from a mount that was not cleanly unmounted.
            fs::remove_dir_all(&removed)?;
        }
        fs::create_dir(&removed)?;
        Ok(Self {
            underneath: underneath.to_owned(),
            removed,
            count: 0,
            changes: VecDeque::new(),
        })
    }

    /// Returns an unused path at which to store a removed file in case the removal is rolled back.
    pub(super) fn waiting_place(&mut self) -> PathBuf {
        self.count += 1;
        self.removed.join(self.count.to_string())
    }

    pub(super) fn push(&mut self, change: Change, concerned: Vec<u64>) {
        self.changes.push_back(Entry { change, concerned });
    }

    /// Makes the last change that involves the inode `node` durable, along with all earlier changes.
    pub(super) fn settle(&mut self, node: u64) -> io::Result<()> {
        let last = self.changes.iter().rposition(|entry| entry.concerned.contains(&node));
        let count = last.map_or(0, |last| last + 1);
        self.changes.drain(..count).try_for_each(|entry| forget(&entry.change))
    }

    pub(super) fn settle_all(&mut self) -> io::Result<()> {
        self.changes.drain(..).try_for_each(|entry| forget(&entry.change))?;
        fs::remove_dir_all(&self.removed)
    }

    /// Rolls back all changes that are not durable, newest first.
    pub(super) fn take_back(&mut self) -> io::Result<()> {
        while let Some(entry) = self.changes.pop_back() {
            let at = |path: &Path| self.underneath.join(path);
            match entry.change {
                Change::Made { path } => remove(&at(&path))?,
                Change::Removed { path, waits } => fs::rename(waits, at(&path))?,
                Change::Renamed { from, to, replaced } => {
                    fs::rename(at(&to), at(&from))?;
                    if let Some(waits) = replaced {
                        fs::rename(waits, at(&to))?;
                    }
                }
            }
        }
        Ok(())
    }
}

/// Deletes the saved copy of any file that `change` removed or overwrote. Called once the change can no longer be
/// rolled back.
fn forget(change: &Change) -> io::Result<()> {
    match change {
        Change::Removed { waits, .. }
        | Change::Renamed {
            replaced: Some(waits), ..
        } => remove(waits),
        _ => Ok(()),
    }
}

fn remove(path: &Path) -> io::Result<()> {
    if path.symlink_metadata()?.is_dir() {
        fs::remove_dir(path)
    } else {
        fs::remove_file(path)
    }
}
