//! File permissions that keep keys, messages, logs and snapshots private to the process's user.
//!
//! At startup the process sets umask 077, so every library creates files with mode 0600 and directories with mode 0700.
//! Before a data directory is used, any access for other users is removed, or a warning explains how to remove it.
//!
//! Access that an operator granted only to a group (`UMask=0027`, `chmod 750`) is left unchanged.

use std::fs::{self, DirBuilder, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;

use rustix::fs::Mode;
use rustix::process::{geteuid, umask};

const DIR_MODE: u32 = 0o700;
const FILE: u32 = 0o600;
/// The permission bits for users other than the owner and the group.
const OTHERS: u32 = 0o007;

/// Sets the umask of this process and its children to 077, unless it already denies all access to other users.
///
/// Call this before starting any threads.
pub fn restrict_umask() {
    let before = umask(Mode::RWXG | Mode::RWXO);
    if before.contains(Mode::RWXO) {
        umask(before);
    }
}

/// Creates a directory and any missing parents with mode 0700. Existing directories are left unchanged.
///
/// # Errors
///
/// Returns an error if a directory cannot be created.
pub fn create_directory(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(DIR_MODE).create(dir)
}

/// Creates a file with mode 0600 and opens it for reading and writing.
///
/// # Errors
///
/// Returns an error if the file exists or cannot be created.
pub fn create_file(path: &Path) -> io::Result<fs::File> {
    use std::os::unix::fs::OpenOptionsExt as _;
    fs::OpenOptions::new()
        .read(true)
        .write(true)
        .create_new(true)
        .mode(FILE)
        .open(path)
}

/// Writes a file with mode 0600, replacing any file at `path`.
///
/// # Errors
///
/// Returns an error if the file cannot be written.
pub fn write_file(path: &Path, contents: &str) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => io::Write::write_all(&mut create_file(path)?, contents.as_bytes()),
    }
}

/// Makes a directory accessible only to its owner, if it currently grants any permission to "other" users.
///
/// If this process does not own the directory, the entries inside it are restricted instead. This is common for the
/// root of a container volume.
///
/// # Errors
///
/// Returns a message if an entry remains accessible. The message names the entry and the command that fixes it. Callers
/// should treat this as a warning.
pub fn close(folder: &Path) -> Result<(), String> {
    let Ok(about) = fs::metadata(folder) else {
        return Ok(()); // It will be created later, with private permissions.
    };
    if about.mode() & OTHERS == 0 {
        return Ok(());
    }
    if shut(folder, &about) {
        tracing::warn!(
            folder = %folder.display(), was = format!("{:o}", about.mode() & 0o7777),
            "all local users could read this directory; now only its owner can"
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
            "all local users can read {}, and another user owns it: run `chmod -R go= {}` as its owner",
            path.display(),
            folder.display()
        )),
    }
}

/// Returns whether `file` is readable by all local users and contains one of `secrets`.
pub fn is_world_readable<'a>(file: &Path, secrets: impl IntoIterator<Item = &'a str>) -> bool {
    let is_open = allows(file, 0o004) && fs::canonicalize(file).is_ok_and(|file| is_reached(&file));
    let text = is_open.then(|| fs::read_to_string(file).unwrap_or_default());
    text.is_some_and(|text| secrets.into_iter().any(|secret| text.contains(secret)))
}

/// Returns whether all users can traverse every ancestor directory of `file`.
fn is_reached(file: &Path) -> bool {
    file.ancestors().skip(1).all(|dir| allows(dir, 0o001))
}

fn allows(path: &Path, what: u32) -> bool {
    fs::metadata(path).is_ok_and(|about| about.mode() & what != 0)
}

fn shut(path: &Path, about: &Metadata) -> bool {
    let mode = if about.is_dir() { DIR_MODE } else { FILE };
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
    fn world_access_is_removed_and_group_only_access_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("a/data");
        assert_eq!(close(&folder), Ok(()), "a missing directory is accepted");
        create_directory(&folder).unwrap();
        assert_eq!((mode(&folder), mode(folder.parent().unwrap())), (0o700, 0o700));
        for (was, is) in [(0o755, 0o700), (0o777, 0o700), (0o750, 0o750), (0o700, 0o700)] {
            chmod(&folder, was);
            assert_eq!(close(&folder), Ok(()));
            assert_eq!(mode(&folder), is, "{was:o}");
        }
    }

    #[test]
    fn world_readable_secret_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        chmod(dir.path(), 0o755);
        let file = dir.path().join("node.toml");
        fs::write(&file, "key = \"0123456789abcdef\"").unwrap();
        chmod(&file, 0o644);
        // The result depends on whether the system's temporary directory is private.
        assert_eq!(is_world_readable(&file, ["0123456789abcdef"]), is_reached(&file));
        assert!(!is_world_readable(&file, ["from the environment"]));
        chmod(dir.path(), 0o700);
        assert!(
            !is_world_readable(&file, ["0123456789abcdef"]),
            "the parent directory is private"
        );
        chmod(dir.path(), 0o755);
        chmod(&file, 0o640);
        assert!(!is_world_readable(&file, ["0123456789abcdef"]));
    }
}
