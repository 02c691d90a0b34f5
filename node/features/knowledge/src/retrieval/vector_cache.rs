//! Keeps the vectors of passages on disk, so that a restart or an edit embeds only new text.
//!
//! A tenant's directory has one file per article and language. A file is a sequence of records, followed by their
//! XXH3 checksum. A record is the 8-byte hash of a passage and one byte per dimension. The checksum is seeded with the
//! model's fingerprint, so a file of another model is ignored like a damaged one. Files are therefore never synced.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use nlu::vector::Quantized;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed, xxh3_128};

const HASH_BYTES: usize = 8;

pub(super) fn path(directory: &Path, article: &str, language: &str) -> PathBuf {
    directory.join(format!("{:032x}", xxh3_128(format!("{language} {article}").as_bytes())))
}

/// Returns the vector of each passage that the contents of a file have.
pub(super) fn decode(file: &[u8], fingerprint: u64, dimensions: usize, passages: &[String]) -> Vec<Option<Quantized>> {
    let records = match file.split_last_chunk::<HASH_BYTES>() {
        Some((records, checksum)) if *checksum == xxh3_64_with_seed(records, fingerprint).to_le_bytes() => records,
        _ => &[],
    };
    let records = records.chunks_exact(HASH_BYTES + dimensions);
    let by_hash: BTreeMap<&[u8], &[u8]> = records.map(|record| record.split_at(HASH_BYTES)).collect();
    let find = |passage: &String| {
        by_hash
            .get(hash(passage).as_slice())
            .map(|bytes| Quantized::from_bytes(bytes))
    };
    passages.iter().map(find).collect()
}

pub(super) fn encode(fingerprint: u64, passages: &[String], vectors: &[Quantized]) -> Vec<u8> {
    let mut file = Vec::new();
    for (passage, vector) in passages.iter().zip(vectors) {
        file.extend_from_slice(&hash(passage));
        file.extend_from_slice(&vector.to_bytes());
    }
    let checksum = xxh3_64_with_seed(&file, fingerprint);
    file.extend_from_slice(&checksum.to_le_bytes());
    file
}

fn hash(passage: &str) -> [u8; HASH_BYTES] {
    xxh3_64(passage.as_bytes()).to_le_bytes()
}

/// Deletes the files in `directory` that are not in `wanted`, and the directory itself if none is wanted.
pub(super) fn prune(directory: &Path, wanted: &BTreeSet<PathBuf>) -> io::Result<()> {
    if !directory.exists() {
        return Ok(());
    }
    if wanted.is_empty() {
        return fs::remove_dir_all(directory);
    }
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if !wanted.contains(&path) {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_damaged_files_and_other_models() {
        let passages = ["kept".to_owned(), "new".to_owned()];
        let vectors = [Quantized::new(&[0.6, -0.8])];
        let mut file = encode(1, &passages[..1], &vectors);
        assert_eq!(decode(&file, 1, 2, &passages), [Some(vectors[0].clone()), None]);
        assert_eq!(decode(&file, 2, 2, &passages), [None, None]);
        assert_eq!(decode(&file[..5], 1, 2, &passages), [None, None]);
        file[HASH_BYTES] ^= 1;
        assert_eq!(decode(&file, 1, 2, &passages), [None, None]);
    }
}
