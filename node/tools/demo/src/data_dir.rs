//! Creates, locks and clears the demo's data directory.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use anyhow::{Context, Result, bail};
use rustix::fs::{FlockOperation, flock};

use cluster::format::check_data_dir;
use cluster::private;
use routing::command::FORMAT;

/// The name of the marker file that identifies a demo data directory.
const MARK: &str = "kaiwa-demo";
const MARK_TEXT: &str = "This directory belongs to `kaiwa demo`; `kaiwa demo --fresh` empties it.\n";

/// Creates and locks the demo's data directory, and empties it if `fresh` is set. The lock is held until the returned
/// file is dropped.
///
/// Fails if the directory has contents but no marker file, holds data of another format, or is in use by another demo.
pub(super) fn prepare(dir: &Path, fresh: bool) -> Result<File> {
    let empty = match fs::read_dir(dir) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => true,
        Err(error) => return Err(error).with_context(|| format!("cannot read {}", dir.display())),
    };
    if !empty && !dir.join(MARK).is_file() {
        bail!(
            "{} is not empty and is not a demo directory (it has no `{MARK}` file); choose another directory with --data",
            dir.display()
        );
    }
    if !empty && !fresh {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            if path.is_dir() {
                check_data_dir(&path, FORMAT).context("cannot reuse the demo's data (use --fresh to delete it)")?;
            }
        }
    }
    private::create_directory(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    if let Err(open) = private::close(dir) {
        let _ = writeln!(io::stderr(), "kaiwa: {open}");
    }
    fs::write(dir.join(MARK), MARK_TEXT).with_context(|| format!("cannot write to {}", dir.display()))?;
    let mark = File::open(dir.join(MARK))?;
    if flock(&mark, FlockOperation::NonBlockingLockExclusive).is_err() {
        bail!(
            "another demo is using {}; choose a different directory with --data",
            dir.display()
        );
    }
    if fresh {
        clear(dir).with_context(|| format!("cannot delete the contents of {}", dir.display()))?;
    }
    Ok(mark)
}

/// Deletes the contents of the demo's data directory. The marker file is kept, so the directory is still recognized as
/// the demo's if deletion is interrupted.
fn clear(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_name() == MARK {
            continue;
        }
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_is_created_reused_and_emptied() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("a/demo");
        prepare(&folder, true).unwrap();
        fs::create_dir(folder.join("node-1")).unwrap();
        fs::write(folder.join("node-1/log"), "x").unwrap();
        prepare(&folder, false).unwrap();
        assert!(folder.join("node-1/log").exists(), "kept");
        prepare(&folder, true).unwrap();
        assert!(!folder.join("node-1").exists(), "emptied");
        assert!(folder.join(MARK).exists());
    }

    #[test]
    fn data_of_another_format_is_rejected_unless_fresh() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(MARK), "old").unwrap();
        fs::create_dir_all(dir.path().join("node-1/rows")).unwrap();
        let refusal = format!("{:#}", prepare(dir.path(), false).unwrap_err());
        assert!(refusal.contains("--fresh") && refusal.contains("format 1"), "{refusal}");
        assert_eq!(fs::read_to_string(dir.path().join(MARK)).unwrap(), "old");
        prepare(dir.path(), true).unwrap();
    }

    #[test]
    fn directory_in_use_is_not_modified() {
        let dir = tempfile::tempdir().unwrap();
        let kept = prepare(dir.path(), false).unwrap();
        fs::write(dir.path().join("row"), "x").unwrap();
        assert!(
            prepare(dir.path(), true)
                .unwrap_err()
                .to_string()
                .contains("another demo")
        );
        assert!(dir.path().join("row").exists());
        drop(kept);
        prepare(dir.path(), true).unwrap();
        assert!(!dir.path().join("row").exists());
    }

    #[test]
    fn unrelated_directory_is_not_modified() {
        let dir = tempfile::tempdir().unwrap();
        let precious = dir.path().join("thesis.txt");
        fs::write(&precious, "x").unwrap();
        for fresh in [true, false] {
            let refusal = prepare(dir.path(), fresh).unwrap_err().to_string();
            assert!(refusal.contains("not a demo directory"), "{refusal}");
        }
        assert!(precious.exists());
    }
}
