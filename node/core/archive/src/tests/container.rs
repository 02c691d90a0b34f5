use bytes::Bytes;

use super::{ID, assert_corrupt, contents, flip, sample};
use crate::{ArchiveError, Container, ContainerWriter};

fn read_all(bytes: Bytes) -> Result<Vec<(u128, Bytes)>, ArchiveError> {
    let container = Container::parse(ID, bytes)?;
    container.blocks().collect()
}

#[test]
fn blocks_are_sorted_and_the_last_one_for_a_key_wins() {
    let mut writer = ContainerWriter::new();
    writer.push(u128::MAX, b"last");
    writer.push(5, b"replaced");
    writer.push(0, b"");
    writer.push(5, b"five");
    assert_eq!(writer.len(), 3);
    let size = writer.bytes();
    let bytes = writer.finish(b"meta");
    assert_eq!(bytes.len(), size + 4);

    let container = Container::parse(ID, bytes).unwrap();
    let footer = container.footer();
    assert_eq!(footer.keys(), [0, 5, u128::MAX]);
    assert_eq!(footer.metadata(), b"meta");
    assert!(footer.contains(5) && !footer.contains(4));
    assert_eq!(container.block(5), Ok(Some(Bytes::from("five"))));
    assert_eq!(container.block(0), Ok(Some(Bytes::new())));
    assert_eq!(container.block(4), Ok(None));
}

#[test]
fn a_container_may_be_empty() {
    assert_eq!(read_all(ContainerWriter::new().finish(b"")), Ok(Vec::new()));
}

/// Objects outlive builds, so a change of these bytes needs a new version in the magic number.
#[test]
fn the_layout_is_stable() {
    let mut writer = ContainerWriter::new();
    writer.push(1, b"abc");
    let hex: Vec<String> = writer.finish(b"m").iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(
        hex.concat(),
        "616263e7d18fc701000000000000000000000000000000030000006d0100000001000000c471a30c4b574131"
    );
}

#[test]
fn a_block_costs_24_bytes_on_disk_and_in_memory() {
    let (_, bytes) = sample(100_000, b"");
    let data: usize = (0..100_000).map(|key| contents(key).len()).sum();
    assert_eq!(bytes.len() - data, 100_000 * 24 + 16);
    let container = Container::parse(ID, bytes).unwrap();
    assert_eq!(container.footer().memory_bytes(), 100_000 * 24 + 8);
    assert_eq!(container.block(76_543), Ok(Some(contents(76_543))));
}

#[test]
fn every_flipped_bit_is_detected() {
    let (_, bytes) = sample(3, b"meta");
    assert_eq!(read_all(bytes.clone()).unwrap().len(), 3);
    for bit in 0..bytes.len() * 8 {
        assert_corrupt(read_all(flip(&bytes, bit)));
    }
}

#[test]
fn truncation_at_either_end_is_detected() {
    let (_, bytes) = sample(3, b"meta");
    for length in 0..bytes.len() {
        assert_corrupt(Container::parse(ID, bytes.slice(..length)));
        assert_corrupt(Container::parse(ID, bytes.slice(length + 1..)));
    }
}

#[test]
fn a_damaged_block_leaves_the_others_readable() {
    let container = Container::parse(ID, flip(&sample(3, b"").1, 0)).unwrap();
    let readable: Vec<bool> = container.blocks().map(|block| block.is_ok()).collect();
    assert_eq!(readable, [false, true, true]);
}

#[test]
fn swapped_blocks_are_detected() {
    let mut bytes = sample(2, b"").1.to_vec();
    let stored = contents(0).len() + 4;
    bytes[..2 * stored].rotate_left(stored);
    assert_corrupt(Container::parse(ID, bytes.into()).unwrap().block(0));
}
