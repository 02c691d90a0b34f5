//! Finds the record boundaries in a chunk file of the Raft log.
//!
//! A record consists of a type, a payload and an 8-byte checksum, which is four zero bytes followed by the CRC-32 of
//! the type and payload. Records have no length field. Instead of parsing each type, this module scans for the first
//! position with a matching checksum.

use std::ops::Range;

/// The number of record types: vote, append, commit, truncate, purge and checkpoint.
const TYPES: u32 = 6;
const TYPE_BYTES: usize = 4;

/// Returns the byte ranges of the records in `chunk`, stopping before the first corrupt or incomplete one.
pub(super) fn find(chunk: &[u8]) -> Vec<Range<u64>> {
    let table = table();
    let mut records = Vec::new();
    let mut start = 0;
    while let Some(end) = find_end(&table, &chunk[start..]) {
        records.push(start as u64..(start + end) as u64);
        start += end;
    }
    records
}

fn find_end(table: &[u32; 256], rest: &[u8]) -> Option<usize> {
    let kind = u32::from_be_bytes(*rest.first_chunk()?);
    if kind >= TYPES {
        return None;
    }
    let mut sum = u32::MAX;
    for (at, byte) in rest.iter().enumerate() {
        if at >= TYPE_BYTES {
            let trailer = rest[at..].first_chunk::<8>()?;
            if u64::from_be_bytes(*trailer) == u64::from(!sum) {
                return Some(at + 8);
            }
        }
        sum = (sum >> 8) ^ table[usize::from(sum as u8 ^ byte)];
    }
    None
}

/// Returns the lookup table for CRC-32 (IEEE 802.3).
fn table() -> [u32; 256] {
    std::array::from_fn(|byte| {
        (0..8).fold(byte as u32, |sum, _| {
            (sum >> 1) ^ if sum & 1 == 1 { 0xedb8_8320 } else { 0 }
        })
    })
}

#[cfg(test)]
mod tests {
    use super::find;

    #[test]
    fn raft_log_record_boundaries_are_found() {
        // A vote, an append and a commit, from the tests of the `raft-log` crate.
        let vote = b"\0\0\0\0\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\xf6\xa0\xee\xe2";
        let append = b"\0\0\0\x01\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\x05hello\0\0\0\0\xa7\x11\xc5\x45";
        let commit = b"\0\0\0\x02\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\x22\x9c\x7e\x25";
        let chunk = [&vote[..], append, commit].concat();
        let ends = [28, 28 + 37, 28 + 37 + 28];
        assert_eq!(find(&chunk), [0..ends[0], ends[0]..ends[1], ends[1]..ends[2]]);
        assert_eq!(find(&chunk[..chunk.len() - 1]).len(), 2);
        let mut damaged = chunk;
        damaged[40] ^= 1;
        assert_eq!(find(&damaged).len(), 1);
    }
}
