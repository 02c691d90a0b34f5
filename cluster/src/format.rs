//! Prevents builds with different data formats from sharing data.
//!
//! A format is one number ([`crate::config::Config::format`]) that covers everything a build stores or sends to its
//! peers. Data directories, backups and connection handshakes record it, and a build rejects any number but its own.
//! Compatible changes within a format are log versions; see [`crate::version`].

use std::fs;
use std::io;
use std::path::Path;

use crate::error::StartError;
use crate::storage::durable_file::replace;
use crate::storage::instruments::{self, Part};
use crate::storage::is_full;
use crate::version::UNRECORDED;

/// The file in a data directory that holds its format as decimal text.
const FILE: &str = "format";
/// A copy of that file with a checksum. A flipped bit can turn one format number into another.
const COPY: &str = "format.copy";
/// The file and subdirectory names that mark a data directory as nonempty. If any of them exists, a node has stored
/// data there.
const DATA: [&str; 3] = ["identity", "rows", "shards"];
/// The magic number at the start of the identity file. A CRC-32 of the content follows it.
///
/// It also keeps old builds (data format 1) from using a newer data directory. Those builds do not check the
/// directory's format, but they refuse to start with an unknown magic number.
pub(crate) const IDENTITY_MAGIC: &[u8; 4] = b"KAI2";

/// Returns what follows the magic number and the checksum of an identity file, or `None` if they do not match.
pub(crate) fn identity_content(file: &[u8]) -> Option<&[u8]> {
    let (checksum, content) = file.strip_prefix(IDENTITY_MAGIC)?.split_first_chunk()?;
    (u32::from_le_bytes(*checksum) == crc32fast::hash(content)).then_some(content)
}

/// Checks that a build with data format `format` may use the data directory `dir`, without modifying it.
///
/// A directory that does not exist, or holds no data yet, passes.
///
/// # Errors
///
/// Returns [`StartError::IncompatibleFormat`] if the directory has another format, and [`StartError::Storage`] if its
/// format cannot be read.
pub fn check_data_dir(dir: &Path, format: u16) -> Result<(), StartError> {
    match format_of(dir)? {
        Some(found) if found != format => Err(StartError::IncompatibleFormat {
            dir: dir.to_owned(),
            found,
            expected: format,
        }),
        _ => Ok(()),
    }
}

fn with_checksum(format: u16) -> String {
    format!("{format} {:08x}\n", crc32fast::hash(&format.to_be_bytes()))
}

fn copied_format(dir: &Path) -> Option<u16> {
    let text = fs::read_to_string(dir.join(COPY)).ok()?;
    let format = text.split_once(' ')?.0.parse().ok()?;
    (text == with_checksum(format)).then_some(format)
}

fn format_of(dir: &Path) -> io::Result<Option<u16>> {
    if let Some(format) = copied_format(dir) {
        return Ok(Some(format));
    }
    let file = dir.join(FILE);
    let in_file = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", file.display()));
    let unusable = |problem: &str| {
        let remedy =
            "copy it from another node of this cluster, or from a new data directory of the build that last ran here";
        in_file(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("the file {problem}: {remedy}"),
        ))
    };
    match fs::read_to_string(&file) {
        Ok(text) => {
            let invalid = |_| unusable("does not contain a valid data format version number");
            text.trim().parse().map(Some).map_err(invalid)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // Every build that writes such an identity or a watermark has recorded its format first.
            if fs::read(dir.join("identity")).is_ok_and(|identity| identity.starts_with(IDENTITY_MAGIC))
                || dir.join("shards/0.watermark").exists()
            {
                return Err(unusable("is missing"));
            }
            Ok(DATA.iter().any(|name| dir.join(name).exists()).then_some(UNRECORDED))
        }
        Err(error) => Err(in_file(error)),
    }
}

/// Creates the data directory `dir` if needed, after checking that it is compatible with data format `format`. The
/// format number is synced to disk before the caller writes any data.
pub(crate) fn prepare_data_dir(dir: &Path, format: u16) -> Result<(), StartError> {
    check_data_dir(dir, format)?;
    fs::create_dir_all(dir)?;
    match repair(dir, format) {
        // The format is recorded, and the scrub writes the other file once there is space.
        Err(error) if is_full(&error) && format_of(dir)?.is_some() => Ok(()),
        repaired => Ok(repaired.map(drop)?),
    }
}

/// Writes the format file and its copy, unless they already hold `format`. Returns whether one of them was damaged.
pub(crate) fn repair(dir: &Path, format: u16) -> io::Result<bool> {
    // The copy is written last, and not by version 1.0.0.
    let (was_complete, mut is_written) = (dir.join(COPY).exists(), false);
    for (name, text) in [(FILE, format!("{format}\n")), (COPY, with_checksum(format))] {
        if !fs::read_to_string(dir.join(name)).is_ok_and(|found| found == text) {
            replace(dir, name, text.as_bytes())?;
            is_written = true;
        }
    }
    if was_complete && is_written {
        instruments::repair(Part::Identity, &"the format file is missing or damaged");
    }
    Ok(was_complete && is_written)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused_format(dir: &Path, format: u16) -> u16 {
        match prepare_data_dir(dir, format) {
            Err(StartError::IncompatibleFormat { found, .. }) => found,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_new_directory_gets_the_format_of_its_first_build() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("data");
        check_data_dir(&dir, 7).unwrap();
        assert!(!dir.exists());
        prepare_data_dir(&dir, 7).unwrap();
        fs::create_dir(dir.join("rows")).unwrap();
        prepare_data_dir(&dir, 7).unwrap();
        assert_eq!((refused_format(&dir, 6), refused_format(&dir, 8)), (7, 7));
    }

    #[test]
    fn data_without_a_recorded_format_is_refused() {
        for name in DATA {
            let dir = tempfile::tempdir().unwrap();
            fs::write(dir.path().join(name), "old").unwrap();
            assert_eq!(refused_format(dir.path(), 2), UNRECORDED);
            assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
        }
    }

    #[test]
    fn each_format_file_is_repaired_from_the_other() {
        let dir = tempfile::tempdir().unwrap();
        prepare_data_dir(dir.path(), 2).unwrap();
        for path in [FILE, COPY].map(|name| dir.path().join(name)) {
            let whole = fs::read(&path).unwrap();
            for bit in 0..whole.len() * 8 {
                let mut damaged = whole.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                fs::write(&path, damaged).unwrap();
                prepare_data_dir(dir.path(), 2).unwrap();
                assert_eq!(fs::read(&path).unwrap(), whole);
            }
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_full_disk_delays_only_the_copy() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["format.partial", "format.copy.partial"] {
            std::os::unix::fs::symlink("/dev/full", dir.path().join(name)).unwrap();
        }
        assert!(prepare_data_dir(dir.path(), 2).is_err());
        fs::write(dir.path().join(FILE), "2\n").unwrap();
        prepare_data_dir(dir.path(), 2).unwrap();
        assert!(!dir.path().join(COPY).exists());
    }

    #[test]
    fn a_damaged_format_file_without_a_copy_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), "").unwrap();
        let error = prepare_data_dir(dir.path(), 2).unwrap_err().to_string();
        assert!(
            error.contains("the file does not contain a valid data format version number"),
            "{error}"
        );
    }
}
