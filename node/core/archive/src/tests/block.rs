use std::io::ErrorKind;

use routing::platform::keys::Seed;

use super::flip;
use crate::block::{BlockDecoder, BlockEncoder, compress, decode, decompress, encode};

const KEY: Seed = [7; 16];

#[test]
fn reused_contexts_round_trip_blocks_of_any_size() {
    let (mut encoder, mut decoder) = (BlockEncoder::new(), BlockDecoder::new());
    for size in [0, 1, 300_000, 2_000] {
        let plaintext: Vec<u8> = (0..size).map(|n: u32| (n * 7 / 3) as u8).collect();
        let block = encoder.encode(&KEY, b"a", &plaintext);
        assert_eq!(decoder.decode(&KEY, b"a", &block).unwrap(), plaintext);
        assert_eq!(decompress(&compress(&plaintext)).unwrap(), plaintext);
    }
}

#[test]
fn a_block_is_compressed_and_hides_its_text() {
    let text = "Where is my order? ".repeat(100);
    let block = encode(&KEY, b"", text.as_bytes());
    assert!(block.len() < 100, "{}", block.len());
    assert!(!block.windows(5).any(|window| window == b"order"));
}

#[test]
fn the_overhead_is_the_tag_and_five_bytes() {
    assert_eq!(encode(&KEY, b"", b"Hello").len(), 5 + 16 + 5);
}

#[test]
fn damage_or_a_wrong_key_fails_decoding() {
    let block = encode(&KEY, b"a", b"Where is my order?");
    assert_eq!(
        decode(&[8; 16], b"a", &block).unwrap_err().kind(),
        ErrorKind::InvalidData
    );
    assert!(decode(&KEY, b"b", &block).is_err());
    for bit in 0..block.len() * 8 {
        assert!(decode(&KEY, b"a", &flip(&block, bit)).is_err(), "bit {bit}");
    }
    for length in 0..block.len() {
        assert!(decode(&KEY, b"a", &block[..length]).is_err(), "{length} bytes");
    }
    assert_eq!(decode(&KEY, b"a", &block).unwrap(), b"Where is my order?");
}

#[test]
fn a_truncated_frame_fails_decompression() {
    let block = compress(b"Where is my order?");
    for length in 0..block.len() {
        assert_eq!(decompress(&block[..length]).unwrap_err().kind(), ErrorKind::InvalidData);
    }
}
