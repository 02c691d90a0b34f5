//! Tests that `kaiwa` rejects data directories and backups in an incompatible data format, and leaves them unmodified.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use routing::command::FORMAT;

/// The first bytes of a backup file in the obsolete data format 1: the magic bytes, the header for shard 0 and its
/// checksum.
const OLD_BACKUP: &[u8] =
    b"kaiwa-bk\x01\x26\x00\x00\x00\x01\x2000000000000000000000000000000001\x00\x00\x09\x01\x1e\xe7\xb9\x58";

/// Returns the permissions, modification time and content of `path` and of everything below it.
fn contents(path: &Path) -> BTreeMap<PathBuf, (u32, SystemTime, Vec<u8>)> {
    let metadata = fs::metadata(path).unwrap();
    let (mut all, mut bytes) = (BTreeMap::new(), Vec::new());
    if metadata.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            all.extend(contents(&entry.unwrap().path()));
        }
    } else {
        bytes = fs::read(path).unwrap();
    }
    let mode = metadata.permissions().mode();
    all.insert(path.to_owned(), (mode, metadata.modified().unwrap(), bytes));
    all
}

fn write(path: &Path, bytes: impl AsRef<[u8]>) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, bytes).unwrap();
}

/// Writes the configuration file `root/node.toml`, with `root/data` as the data directory.
fn write_config(root: &Path) {
    let data = root.join("data");
    let text = format!("[node]\nid = 1\ndata_dir = {data:?}\n[tls]\ninsecure_plaintext = true\n");
    write(&root.join("node.toml"), text);
}

/// Runs `kaiwa` in `root`, and asserts that it reports the incompatible data format `found` and modifies no files.
fn assert_refused(root: &Path, arguments: &str, found: u16) {
    let expected = format!("has data format {found}, but this build uses format {FORMAT}");
    let before = contents(root);
    let output = Command::new(env!("CARGO_BIN_EXE_kaiwa"))
        .args(arguments.split(' '))
        .current_dir(root)
        .env_remove("KAIWA_BACKUP_KEY")
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && printed.contains(&expected),
        "{arguments}: {printed}"
    );
    assert_eq!(contents(root), before, "{arguments}");
}

#[test]
fn a_data_directory_of_another_format_is_refused_and_left_untouched() {
    let root = tempfile::tempdir().unwrap();
    write_config(root.path());
    let data = root.path().join("data");
    for name in ["identity", "rows/sled/db", "shards/0/log/wal/r-0.wal", "storage-failed"] {
        write(&data.join(name), name);
    }
    // A node that accepts a directory restricts these permissions.
    fs::set_permissions(&data, Permissions::from_mode(0o755)).unwrap();
    // Standard input is closed, so a node that does start exits at once.
    let serve = "serve --config node.toml --until-stdin-closes";
    assert_refused(root.path(), serve, 1);
    write(&data.join("format"), format!("{}\n", FORMAT + 1));
    assert_refused(root.path(), serve, FORMAT + 1);
    assert_refused(root.path(), "cluster recover --config node.toml", FORMAT + 1);
}

#[test]
fn a_backup_of_another_format_is_refused_and_left_untouched() {
    let root = tempfile::tempdir().unwrap();
    write_config(root.path());
    write(&root.path().join("old/shard-0/00000000000000000009.backup"), OLD_BACKUP);
    for arguments in [
        "backup verify old",
        "backup create old --key 0123456789abcdef",
        // `--full` overrides damage and a lost key, but not another format.
        "backup create old --key 0123456789abcdef --full",
        "restore old --config node.toml --node 1=127.0.0.1:7000",
    ] {
        assert_refused(root.path(), arguments, 1);
    }
}
