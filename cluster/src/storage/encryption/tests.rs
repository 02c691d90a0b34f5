use std::fs;

use super::*;

const LENGTHS: [usize; 6] = [0, 1, BLOCK_BYTES - 1, BLOCK_BYTES, BLOCK_BYTES + 1, 3 * BLOCK_BYTES];

fn key(byte: u8) -> StorageKey {
    StorageKey::new(&[byte; KEY_BYTES])
}

fn content(length: usize) -> Vec<u8> {
    (0..length).map(|index| (index % 251) as u8).collect()
}

fn streamed(key: &StorageKey, stored: &[u8]) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    Reader::new(key, b"file", stored)?.read_to_end(&mut content)?;
    Ok(content)
}

#[test]
fn values_and_streams_have_one_format() {
    for length in LENGTHS {
        let (key, content, mut written) = (key(1), content(length), Vec::new());
        let mut writer = Writer::new(Some(&key), b"file", &mut written).unwrap();
        for part in content.chunks(1_000) {
            writer.write_all(part).unwrap();
        }
        writer.finish().unwrap();
        writer.finish().unwrap();
        assert!(writer.write(b"more").is_err());
        let at_once = key.encrypt(b"file", &content);
        assert_ne!(written, at_once, "each has its own salt");
        for stored in [written, at_once] {
            assert_eq!(key.decrypt(b"file", &stored).unwrap(), content, "{length}");
            assert_eq!(streamed(&key, &stored).unwrap(), content, "{length}");
        }
    }
}

#[test]
fn any_range_can_be_read() {
    let content = content(3 * BLOCK_BYTES);
    let stored = key(1).encrypt(b"file", &content);
    let blocks = Blocks::new(&key(1), b"file", &stored).unwrap();
    for start in LENGTHS {
        for end in LENGTHS.into_iter().filter(|end| *end >= start) {
            assert_eq!(blocks.read(&stored, start..end).unwrap(), &content[start..end]);
        }
    }
    assert!(blocks.read(&stored, 0..content.len() + 1).is_err());
}

#[test]
fn changes_and_other_keys_are_refused_but_are_no_damage() {
    let stored = key(1).encrypt(b"file", &content(2 * BLOCK_BYTES));
    let (mut flipped, mut swapped) = (stored.clone(), stored.clone());
    flipped[100] ^= 1;
    swapped[HEADER_BYTES..HEADER_BYTES + 2 * STORED_BLOCK_BYTES].rotate_left(STORED_BLOCK_BYTES);
    let cut = |bytes: usize| stored[..stored.len() - bytes].to_vec();
    for changed in [flipped, swapped, cut(1), cut(TAG_BYTES), cut(STORED_BLOCK_BYTES)] {
        assert!(key(1).decrypt(b"file", &changed).is_err());
        assert!(streamed(&key(1), &changed).is_err());
    }
    assert!(key(1).decrypt(b"another file", &stored).is_err());
    for result in [key(2).decrypt(b"file", &stored), streamed(&key(2), &stored)] {
        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::Other);
    }
}

#[test]
fn either_key_file_is_enough_and_their_loss_is_no_new_directory() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("data");
    assert_eq!(key_files::read(&dir).unwrap(), None);
    key_files::write(&dir, "wrapped key").unwrap();
    key_files::claim(&dir, Some(&key(1))).unwrap();
    key_files::claim(&dir, Some(&key(1))).unwrap();
    assert!(key_files::claim(&dir, Some(&key(2))).is_err());
    assert!(key_files::claim(&dir, None).is_err());
    fs::write(dir.join("storage-key"), "00000000 wrapped kez\n").unwrap();
    assert_eq!(key_files::read(&dir).unwrap().as_deref(), Some("wrapped key"));
    for name in ["storage-key.copy", "storage-key"] {
        fs::remove_file(dir.join(name)).unwrap();
        assert!(key_files::read(&dir).is_err());
    }
}
