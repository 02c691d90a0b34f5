//! Corrupts a stopped node's data directory with flipped bits, zeroed ranges and torn writes.
//!
//! ```text
//!   <data>/identity                          Target::Identity
//!   <data>/shards/<n>/log/wal/r-….wal        Target::LogRecords: mid-log damage, distinguishable from a torn write
//!                                            Target::LogLastRecord: damage that looks like a torn write
//!   <data>/shards/<n>/snapshots/….snapshot   Target::Snapshot, the newest
//!   <data>/rows/sled/db                      Target::Rows
//!   <data>/rows/sled/lsm/….journal           Target::RowJournal, the newest
//! ```
//!
//! A seed determines the position of the corruption. Each function returns a [`Damage`] that can undo the change.

mod records;

use std::fs::{self, File, OpenOptions};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// The number of random offsets to try before concluding that a file contains only holes and zeros.
const TRIES: usize = 10_000;

/// The part of a node's data directory to corrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// A record in a shard's Raft log other than the last. Because intact records follow it, the damage cannot be
    /// mistaken for a torn write.
    LogRecords {
        /// The shard whose log is corrupted.
        shard: u32,
    },
    /// The last record of a shard's log.
    LogLastRecord {
        /// The shard whose log is corrupted.
        shard: u32,
    },
    /// The newest snapshot of a shard.
    Snapshot {
        /// The shard whose snapshot is corrupted.
        shard: u32,
    },
    /// The database file of sled, the node's key-value store.
    Rows,
    /// The journal in which the key-value store keeps its newest messages.
    RowJournal,
    /// The identity file, which records the node's cluster and replicas.
    Identity,
}

/// A reversible change to a file, in which the bytes `before` at `offset` were replaced by `after`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The path of the changed file, relative to the data directory.
    pub path: PathBuf,
    /// The byte offset of the change in the file.
    pub offset: u64,
    /// The original bytes. Empty if data was appended.
    pub before: Vec<u8>,
    /// The new bytes. Empty if the file was truncated.
    pub after: Vec<u8>,
}

impl Damage {
    /// Restores the original bytes in the data directory `data`.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written, or if its length has changed since it was truncated or extended.
    pub fn undo(&self, data: &Path) -> Result<()> {
        change(data, &self.path, self.offset, &self.after, &self.before)
    }
}

fn dice(seed: u64) -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(seed)
}

/// Flips one bit of `target` in the data directory `data`, at a position chosen by `seed`.
///
/// # Errors
/// Returns an error if the target is missing, is empty or contains only zeros, or if its file cannot be read or
/// written.
pub fn flip_bit(data: &Path, target: Target, seed: u64) -> Result<Damage> {
    let mut dice = dice(seed);
    let bit = 1 << dice.random_range(0..8);
    strike(data, target, &mut dice, 1, |byte| byte ^ bit)
}

/// Overwrites a range of `target` with zeros in the data directory `data`. `bytes` is the maximum length of the range,
/// and `seed` selects its position.
///
/// # Errors
/// Returns an error if the target is missing, is empty or contains only zeros, or if its file cannot be read or
/// written.
pub fn zero(data: &Path, target: Target, bytes: u64, seed: u64) -> Result<Damage> {
    strike(data, target, &mut dice(seed), bytes, |_| 0)
}

/// Removes the last `bytes` bytes from the target's file.
///
/// Truncating a log removes acknowledged records, and the replica cannot detect the loss.
///
/// # Errors
/// Returns an error if `bytes` is 0, the target is missing or empty, or its file cannot be read or written.
pub fn cut_tail(data: &Path, target: Target, bytes: u64) -> Result<Damage> {
    let (path, _) = place(data, target)?;
    let length = fs::metadata(data.join(&path))?.len();
    let offset = length.saturating_sub(bytes);
    let before = read(&data.join(&path), offset..length)?;
    apply(data, path, offset, before, Vec::new())
}

/// Appends a partial record to a shard's log, as a write interrupted by a power loss would. Acknowledged records are
/// unchanged.
///
/// # Errors
/// Returns an error if the newest log chunk is missing, contains no record, or cannot be read or written.
pub fn torn_write(data: &Path, shard: u32, seed: u64) -> Result<Damage> {
    let (path, last) = place(data, Target::LogLastRecord { shard })?;
    let mut dice = dice(seed);
    let mut torn = read(&data.join(&path), last.clone())?;
    torn.truncate(1 + dice.random_range(0..last.end - last.start - 1) as usize);
    apply(data, path, last.end, Vec::new(), torn)
}

/// Appends 1 to 8,192 zeros to a shard's log, as if the file system had persisted the new length but not the data.
///
/// # Errors
/// Returns an error if the newest log chunk is missing, contains no record, or cannot be read or written.
pub fn torn_zeros(data: &Path, shard: u32, seed: u64) -> Result<Damage> {
    let (path, last) = place(data, Target::LogLastRecord { shard })?;
    let zeros = vec![0; 1 + dice(seed).random_range(0..8192)];
    apply(data, path, last.end, Vec::new(), zeros)
}

/// Corrupts up to `bytes` consecutive bytes at a random position in the target, by applying the function `to` to each.
/// All-zero ranges are skipped because they may be unused space.
fn strike(data: &Path, target: Target, dice: &mut ChaCha8Rng, bytes: u64, to: impl Fn(u8) -> u8) -> Result<Damage> {
    let (path, range) = place(data, target)?;
    let full = data.join(&path);
    for _ in 0..TRIES {
        let offset = range.start + dice.random_range(0..range.end - range.start);
        let before = read(&full, offset..(offset + bytes.max(1)).min(range.end))?;
        // A range of zeros may never have been written.
        if before.iter().all(|byte| *byte == 0) {
            continue;
        }
        let after = before.iter().map(|byte| to(*byte)).collect();
        return apply(data, path, offset, before, after);
    }
    anyhow::bail!("{} contains only zeros", full.display())
}

/// Returns the relative path of the target's file and the byte range that may be corrupted.
fn place(data: &Path, target: Target) -> Result<(PathBuf, Range<u64>)> {
    let (path, range) = match target {
        Target::LogRecords { shard } => log_records(data, shard)?,
        Target::LogLastRecord { shard } => {
            let chunks = newest_first(data, &log_dir(shard), "wal")?;
            let path = chunks.into_iter().next().context("the log has no chunk file")?;
            let last = records::find(&fs::read(data.join(&path))?).pop();
            (path, last.context("the newest log chunk contains no record")?)
        }
        Target::Snapshot { shard } => {
            let dir = Path::new("shards").join(shard.to_string()).join("snapshots");
            let path = newest_first(data, &dir, "snapshot")?.into_iter().next();
            whole(data, path.context("the shard has no snapshot")?)?
        }
        Target::Rows => whole(data, rows_file(data))?,
        Target::RowJournal => {
            let journals = newest_first(data, &rows_file(data).with_file_name("lsm"), "journal")?;
            whole(
                data,
                journals.into_iter().next().context("the row store has no journal")?,
            )?
        }
        Target::Identity => whole(data, "identity".into())?,
    };
    ensure!(!range.is_empty(), "{} is empty", path.display());
    Ok((path, range))
}

/// Returns the path of sled's data file, which moves with every compaction.
fn rows_file(data: &Path) -> PathBuf {
    let generation = fs::read_to_string(data.join("rows/rows-created")).unwrap_or_default();
    match generation.as_str() {
        "" | "0" => "rows/sled/db".into(),
        generation => format!("rows/sled-{generation}/db").into(),
    }
}

fn log_records(data: &Path, shard: u32) -> Result<(PathBuf, Range<u64>)> {
    let mut is_newest = true;
    for path in newest_first(data, &log_dir(shard), "wal")? {
        let records = records::find(&fs::read(data.join(&path))?);
        if let [first, .., last] = &records[..] {
            // The last record of an older chunk is followed by the records of newer chunks.
            let end = if is_newest { last.start } else { last.end };
            return Ok((path, first.start..end));
        }
        is_newest = false;
    }
    anyhow::bail!("the log of shard {shard} contains fewer than two records")
}

fn log_dir(shard: u32) -> PathBuf {
    Path::new("shards").join(shard.to_string()).join("log/wal")
}

fn whole(data: &Path, path: PathBuf) -> Result<(PathBuf, Range<u64>)> {
    let length = fs::metadata(data.join(&path))
        .with_context(|| path.display().to_string())?
        .len();
    Ok((path, 0..length))
}

/// Lists the files in `dir` that have `extension`, in descending name order. For Raft log files and snapshots, this
/// puts the newest first.
fn newest_first(data: &Path, dir: &Path, extension: &str) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(data.join(dir)).with_context(|| dir.display().to_string())?;
    let mut paths = Vec::new();
    for entry in entries {
        let path = dir.join(entry?.file_name());
        if path.extension().is_some_and(|found| found == extension) {
            paths.push(path);
        }
    }
    paths.sort_by(|one, other| other.cmp(one));
    Ok(paths)
}

fn read(path: &Path, range: Range<u64>) -> Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(range.end - range.start)?];
    File::open(path)?.read_exact_at(&mut bytes, range.start)?;
    Ok(bytes)
}

fn apply(data: &Path, path: PathBuf, offset: u64, before: Vec<u8>, after: Vec<u8>) -> Result<Damage> {
    ensure!(
        before != after,
        "the corruption would leave {} unchanged",
        path.display()
    );
    change(data, &path, offset, &before, &after)?;
    Ok(Damage {
        path,
        offset,
        before,
        after,
    })
}

fn change(data: &Path, path: &Path, offset: u64, from: &[u8], to: &[u8]) -> Result<()> {
    let path = data.join(path);
    let file = OpenOptions::new().write(true).open(&path)?;
    let length = file.metadata()?.len();
    let end = offset + from.len() as u64;
    ensure!(
        from.len() == to.len() || end == length,
        "{} is {length} bytes long, not {end}",
        path.display()
    );
    file.write_all_at(to, offset)?;
    if from.len() != to.len() {
        file.set_len(offset + to.len() as u64)?;
    }
    Ok(file.sync_all()?)
}

#[cfg(test)]
mod tests;
