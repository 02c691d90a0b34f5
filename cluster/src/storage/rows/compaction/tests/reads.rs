//! Counts the blocks that reads decompress.

use super::*;

const CHATS: u8 = 200;
const CONTACTS: u64 = 4_000;

fn blocks_read_by(rows: &SledRows, read: impl FnOnce()) -> usize {
    let cache = rows.shared.database().cache.clone();
    let before = *cache.decompressed.lock();
    read();
    *cache.decompressed.lock() - before
}

fn large_row(table: u8, key: Vec<u8>) -> Row {
    let value = Some(Bytes::from(vec![1; 1_000]));
    Row { table, key, value }
}

/// Returns a store with contacts that have even numbers in the base file. Each chat has three entries in the base file,
/// three in a sorted file and three in the memtable.
fn filled(dir: &Path) -> SledRows {
    let rows = open(dir);
    for index in 1..=9 {
        let mut written = Vec::from_iter((0..CHATS).map(|chat| large_row(RUNS, prefixed(chat, index))));
        if index == 1 {
            written.extend((0..CONTACTS).map(|number| large_row(1, key(2 * number))));
        }
        rows.write(SHARD, index, written).unwrap();
        rows.barrier(SHARD, index).unwrap();
        match index {
            3 => compact(&rows.shared, &|_| Ok(())).unwrap(),
            6 => lsm::flush(&rows).unwrap(),
            _ => {}
        }
    }
    rows
}

fn read_chat(rows: &SledRows, chat: u8, first: u64) {
    let (from, until, count) = (prefixed(chat, first), prefixed(chat, u64::MAX), 10 - first as usize);
    assert_eq!(rows.scan(SHARD, RUNS, &from, &until, count).unwrap().len(), count);
}

fn miss_contact(rows: &SledRows, number: u64) {
    let (from, until) = (key(2 * number + 1), key(2 * number + 2));
    assert!(rows.scan(SHARD, 1, &from, &until, 100).unwrap().is_empty());
    assert_eq!(rows.get(SHARD, 1, &from).unwrap(), None);
}

#[test]
fn short_reads_decompress_each_block_once() {
    let dir = tempfile::tempdir().unwrap();
    let rows = filled(dir.path());
    let recent = || (0..CHATS).for_each(|chat| read_chat(&rows, chat, 7));
    assert_eq!(blocks_read_by(&rows, recent), 0);
    // A miss at the end of a block does not need the next one.
    for number in 0..40 {
        let is_new_block = number % 32 == 0;
        let read = blocks_read_by(&rows, || miss_contact(&rows, number));
        assert_eq!(read, usize::from(is_new_block), "contact {number}");
    }
    let all = || {
        (0..CHATS).for_each(|chat| read_chat(&rows, chat, 2));
        (0..CONTACTS).for_each(|number| miss_contact(&rows, number * 997 % CONTACTS));
    };
    let first = blocks_read_by(&rows, all);
    assert!((150..170).contains(&first), "{first} blocks");
    assert_eq!(blocks_read_by(&rows, all), 0);
}

#[test]
fn a_long_scan_does_not_fill_the_cache() {
    let dir = tempfile::tempdir().unwrap();
    let rows = filled(dir.path());
    let scan = || assert_eq!(content(&rows, 1).len() as u64, CONTACTS);
    let [first, second] = [(); 2].map(|()| blocks_read_by(&rows, scan));
    assert!(first > 100 && first - second <= 2, "{first} and {second} blocks");
}
