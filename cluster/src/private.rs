//! What this program writes is for its own user alone: keys, what people said, and logs and snapshots with both in them.
//!
//! ```text
//!   at the start of the process    umask 077: whatever is written, by whichever library, is 0600, and folders are 0700
//!   before a data folder is used   what an earlier build left open to everybody is closed, or it is said how to close it
//! ```
//!
//! An operator who has let a group in, and nobody else (`UMask=0027`, `chmod 750`), meant it: that is left alone.

use std::fs::{self, DirBuilder, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;

use rustix::fs::Mode;
use rustix::process::{geteuid, umask};

const FOLDER: u32 = 0o700;
const FILE: u32 = 0o600;
/// What everybody may do, who is neither the owner nor in the group.
const OTHERS: u32 = 0o007;

/// From now on this process, and those that it starts, write for their own user alone. Call it before there are threads.
pub fn restrict_umask() {
    let before = umask(Mode::RWXG | Mode::RWXO);
    if before.contains(Mode::RWXO) {
        umask(before);
    }
}

/// Makes a folder, with its parents, that only its user can enter. One that is there stays as it is.
pub fn create_folder(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(FOLDER).create(folder)
}

/// Closes a folder that everybody can enter. When it is not ours, as the root of a container's volume may not be, what is in it is
/// closed instead.
///
/// `Err` says what stays open and how to close it: that is no reason not to start.
pub fn close(folder: &Path) -> Result<(), String> {
    let Ok(about) = fs::metadata(folder) else {
        return Ok(()); // it is made later, and private
    };
    if about.mode() & OTHERS == 0 {
        return Ok(());
    }
    if shut(folder, &about) {
        tracing::warn!(
            folder = %folder.display(), was = format!("{:o}", about.mode() & 0o7777),
            "every user of this machine could read this folder; now only its owner can"
        );
        return Ok(());
    }
    let still_open = |entry: &fs::DirEntry| match entry.metadata() {
        Ok(about) => about.mode() & OTHERS != 0 && !about.is_symlink() && !shut(&entry.path(), &about),
        Err(_) => false,
    };
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    match entries.filter(still_open).map(|entry| entry.path()).next() {
        None => Ok(()),
        Some(path) => Err(format!(
            "every user of this machine can read {}, and it belongs to another user than this process: run `chmod -R go= {}` as \
             its owner",
            path.display(),
            folder.display()
        )),
    }
}

/// Whether everybody can read a file that holds one of `secrets`.
pub fn is_world_readable<'a>(file: &Path, secrets: impl IntoIterator<Item = &'a str>) -> bool {
    let is_open = allows(file, 0o004) && fs::canonicalize(file).is_ok_and(|file| is_reached(&file));
    let text = is_open.then(|| fs::read_to_string(file).unwrap_or_default());
    text.is_some_and(|text| secrets.into_iter().any(|secret| text.contains(secret)))
}

/// Nobody reads what lies in a folder that they cannot enter.
fn is_reached(file: &Path) -> bool {
    file.ancestors().skip(1).all(|folder| allows(folder, 0o001))
}

fn allows(path: &Path, what: u32) -> bool {
    fs::metadata(path).is_ok_and(|about| about.mode() & what != 0)
}

fn shut(path: &Path, about: &Metadata) -> bool {
    let mode = if about.is_dir() { FOLDER } else { FILE };
    about.uid() == geteuid().as_raw() && fs::set_permissions(path, Permissions::from_mode(mode)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o777
    }

    fn chmod(path: &Path, mode: u32) {
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn what_everybody_can_enter_is_closed_and_a_group_that_was_let_in_stays() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("a/data");
        assert_eq!(close(&folder), Ok(()), "it is not there yet");
        create_folder(&folder).unwrap();
        assert_eq!((mode(&folder), mode(folder.parent().unwrap())), (0o700, 0o700));
        for (was, is) in [(0o755, 0o700), (0o777, 0o700), (0o750, 0o750), (0o700, 0o700)] {
            chmod(&folder, was);
            assert_eq!(close(&folder), Ok(()));
            assert_eq!(mode(&folder), is, "{was:o}");
        }
    }

    #[test]
    fn a_file_with_a_key_in_it_is_known() {
        let dir = tempfile::tempdir().unwrap();
        chmod(dir.path(), 0o755);
        let file = dir.path().join("node.toml");
        fs::write(&file, "key = \"0123456789abcdef\"").unwrap();
        chmod(&file, 0o644);
        // Where temporary files are a user's own, nobody gets there anyway.
        assert_eq!(is_world_readable(&file, ["0123456789abcdef"]), is_reached(&file));
        assert!(!is_world_readable(&file, ["from the environment"]));
        chmod(dir.path(), 0o700);
        assert!(
            !is_world_readable(&file, ["0123456789abcdef"]),
            "nobody else gets there"
        );
        chmod(dir.path(), 0o755);
        chmod(&file, 0o640);
        assert!(!is_world_readable(&file, ["0123456789abcdef"]));
    }
}
