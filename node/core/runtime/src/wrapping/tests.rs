use std::fs;

use super::*;

fn file(dir: &Path, byte: u8) -> KeySource {
    let path = dir.join(format!("{byte}.key"));
    fs::write(&path, format!("{}\n", STANDARD.encode([byte; KEY_BYTES]))).unwrap();
    KeySource::File(path)
}

fn script(text: &str) -> KeySource {
    KeySource::Command("sh".to_owned(), vec!["-c".to_owned(), text.to_owned()])
}

fn keys(current: KeySource, previous: Option<KeySource>) -> WrappingKeys {
    let keys = WrappingKeys::default();
    keys.set(Some(current), Vec::from_iter(previous));
    keys
}

#[test]
fn a_rotation_keeps_the_storage_key_and_retires_the_old_wrapping_key() {
    let root = tempfile::tempdir().unwrap();
    let (dir, old, new) = (root.path().join("data"), file(root.path(), 1), file(root.path(), 2));
    let key = keys(old.clone(), None).unlock(&dir).unwrap();
    assert!(key.is_some());
    let before = key_files::read(&dir).unwrap().unwrap();
    let error = format!("{:#}", keys(new.clone(), None).unlock(&dir).unwrap_err());
    assert!(error.contains(version(&before)), "{error}");
    let both = keys(new.clone(), Some(old.clone()));
    assert_eq!(both.check(&dir).unwrap().unwrap()[0], version(&before));
    assert_eq!(key_files::read(&dir).unwrap().unwrap(), before);

    assert_eq!(both.unlock(&dir).unwrap(), key);
    assert_eq!(both.check(&dir).unwrap(), None);
    assert_eq!(keys(new, None).unlock(&dir).unwrap(), key);
    assert!(keys(old, None).unlock(&dir).is_err());
}

#[test]
fn a_command_must_print_the_same_key_each_time() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("data");
    for (text, expected) in [
        ("echo sealed >&2; exit 3", "sealed"),
        ("echo short", "32 bytes"),
        ("head -c 32 /dev/urandom | base64", "cannot unwrap what it has wrapped"),
    ] {
        let error = format!("{:#}", keys(script(text), None).unlock(&dir).unwrap_err());
        assert!(error.contains(expected), "{error}");
        assert_eq!(key_files::read(&dir).unwrap(), None);
    }
    let printed = script(&format!("echo {}", STANDARD.encode([1; KEY_BYTES])));
    let key = keys(printed, None).unlock(&dir).unwrap();
    assert_eq!(keys(file(root.path(), 1), None).unlock(&dir).unwrap(), key);
}

#[tokio::test]
async fn a_storage_key_is_not_unwrapped_as_a_backup_key() {
    let root = tempfile::tempdir().unwrap();
    let (dir, keys) = (root.path().join("data"), keys(file(root.path(), 1), None));
    keys.unlock(&dir).unwrap();
    let of_storage = key_files::read(&dir).unwrap().unwrap();
    assert!(keys.backup_key(Some(&of_storage)).await.is_err());
    let created = keys.backup_key(None).await.unwrap();
    assert_eq!(
        keys.backup_passphrase(&created.wrapped).await.unwrap(),
        created.passphrase
    );
}
