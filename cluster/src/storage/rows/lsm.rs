//! The recent changes to the append-only tables, as a log-structured merge tree (O'Neil et al., 1996).
//!
//! ```text
//!   append ──► N.journal, and the memtable ──flush──► N.sorted ──merge──► fewer, larger sorted files
//! ```
//!
//! The keys and values are those that sled would hold, and an empty value hides a key. A compaction folds the whole
//! tree into the next base file, which is when removed rows leave the disk. Only the memtable and the files' block
//! indexes are in memory, and opening replays only one journal.
//!
//! A change takes effect when the owner stores the new [`Manifest`] in sled. Files are durable before that, and the
//! files that they replace are deleted only once the manifest is durable too. Whatever state sled recovers after a
//! crash therefore names files that match it exactly.

mod journal;
mod memtable;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io, mem};

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use sled::IVec;

use self::journal::Journal;
pub(super) use self::memtable::Memtable;
use super::super::durable_file::{create_directory, sync_dir};
use super::super::rows_codec;
use super::base::{BaseWriter, BlockFile};
use super::cache::BlockCache;
use super::pairs::{Pair, Source, last_of};
use crate::failpoints::is_set;
use crate::limits;

const JOURNAL_EXTENSION: &str = "journal";
const SORTED_EXTENSION: &str = "sorted";
/// zstd's lowest level, at which it stores a block without searching for matches. Sorted files hold mostly ciphertext,
/// and are rewritten several times before a compaction compresses their rows.
const ZSTD_LEVEL: i32 = -(1 << 17);
/// The approximate memory that a pair needs in addition to its key and value, in bytes.
const PAIR_OVERHEAD_BYTES: u64 = 160;
/// A file is merged with all newer ones once they have this many times its size. A row is then rewritten, and the
/// number of files rises by at most this number, each time that the tree grows about fourfold.
const MERGE_RATIO: u64 = 3;
/// A failpoint that flushes the memtable after every write, and merges without a pause.
pub(super) const FLUSH_ALWAYS: &str = "rows::flush_always";

/// The files that make up a tree.
#[derive(Serialize, Deserialize)]
pub(super) struct Manifest {
    journal: u64,
    /// The number of the journal's bytes that are committed.
    committed: u64,
    /// The number and the checksum of each sorted file, newest first.
    sorted: Vec<(u64, u64)>,
}

#[derive(Clone)]
pub(super) struct SortedFile {
    number: u64,
    bytes: u64,
    blocks: Arc<BlockFile>,
}

impl SortedFile {
    pub(super) fn pairs(&self) -> Source {
        self.blocks.range(&[], None)
    }

    /// Returns whether a tree or a reader still has the file.
    pub(super) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.blocks) > 1
    }
}

/// What a reader sees. It takes a copy, so that a flush or a merge cannot move a pair past it.
#[derive(Clone)]
struct Layers {
    memtable: Arc<Memtable>,
    /// Newest first.
    sorted: Vec<SortedFile>,
}

struct Files {
    journal: Journal,
    journal_number: u64,
    last_number: u64,
    /// The files that the newest manifest no longer names.
    obsolete: Vec<PathBuf>,
}

/// An open tree. Calls that change it must not overlap, and it must not be changed again after one has failed.
pub(super) struct Lsm {
    folder: PathBuf,
    cache: Arc<BlockCache>,
    layers: RwLock<Layers>,
    files: Mutex<Files>,
}

impl Lsm {
    /// Creates an empty tree. No manifest may refer to what is in `folder`.
    pub(super) fn create(folder: PathBuf, cache: &Arc<BlockCache>) -> io::Result<Self> {
        create_directory(&folder)?;
        Journal::create(&path_of(&folder, 0, JOURNAL_EXTENSION), cache.key.as_ref())?;
        sync_dir(&folder)?;
        // The directory may be left from an attempt that stopped before it was durable.
        folder.parent().map_or(Ok(()), sync_dir)?;
        let manifest = Manifest {
            journal: 0,
            committed: 0,
            sorted: Vec::new(),
        };
        Ok(Self::open(folder, &manifest, cache)?.0)
    }

    /// Opens a tree, and deletes the files that `manifest` does not name. Also returns the `others` of the last
    /// [`Self::append`]. Returns an `InvalidData` error if a file is missing or damaged.
    pub(super) fn open(folder: PathBuf, manifest: &Manifest, cache: &Arc<BlockCache>) -> io::Result<(Self, Vec<Pair>)> {
        let (memtable, mut others) = (Arc::new(Memtable::default()), Vec::new());
        let journal_path = path_of(&folder, manifest.journal, JOURNAL_EXTENSION);
        let journal = Journal::open(&journal_path, manifest.committed, cache.key.as_ref(), |pairs| {
            let own: Vec<Pair>;
            (own, others) = pairs.into_iter().partition(|(key, _)| takes(cache, key));
            memtable.insert(&own);
        })?;
        let sorted = manifest.sorted.iter().map(|&(number, checksum)| {
            let file = open_sorted(&folder, number, cache)?;
            file.blocks.check_is(checksum).map(|()| file)
        });
        let sorted = sorted.collect::<io::Result<_>>()?;
        let named = |(number, _): &(u64, u64)| path_of(&folder, *number, SORTED_EXTENSION);
        let named: Vec<PathBuf> = manifest.sorted.iter().map(named).chain([journal_path]).collect();
        for entry in fs::read_dir(&folder)? {
            let path = entry?.path();
            if !named.contains(&path) {
                fs::remove_file(path)?;
            }
        }
        let files = Files {
            journal,
            journal_number: manifest.journal,
            last_number: manifest
                .sorted
                .iter()
                .map(|(number, _)| *number)
                .fold(manifest.journal, u64::max),
            obsolete: Vec::new(),
        };
        let lsm = Self {
            folder,
            cache: cache.clone(),
            layers: RwLock::new(Layers { memtable, sorted }),
            files: Mutex::new(files),
        };
        Ok((lsm, others))
    }

    /// Returns whether `key` belongs in the tree, and not in sled.
    pub(super) fn takes(&self, key: &[u8]) -> bool {
        takes(&self.cache, key)
    }

    pub(super) fn manifest(&self) -> Manifest {
        let files = self.files.lock();
        Manifest {
            journal: files.journal_number,
            committed: files.journal.bytes(),
            sorted: self
                .layers
                .read()
                .sorted
                .iter()
                .map(|file| (file.number, file.blocks.checksum()))
                .collect(),
        }
    }

    /// Returns the size of the journal and the sorted files.
    pub(super) fn bytes(&self) -> u64 {
        let journal = self.files.lock().journal.bytes();
        journal + self.layers.read().sorted.iter().map(|file| file.bytes).sum::<u64>()
    }

    pub(super) fn sorted_files(&self) -> usize {
        self.layers.read().sorted.len()
    }

    pub(super) fn block_files(&self) -> Vec<Arc<BlockFile>> {
        self.layers
            .read()
            .sorted
            .iter()
            .map(|file| file.blocks.clone())
            .collect()
    }

    /// Reads the journal from the disk and checks it.
    pub(super) fn verify_journal(&self) -> io::Result<()> {
        let Manifest { journal, committed, .. } = self.manifest();
        let path = path_of(&self.folder, journal, JOURNAL_EXTENSION);
        journal::read(&path, committed, self.cache.key.as_ref(), drop).map(drop)
    }

    pub(super) fn memtable(&self) -> Arc<Memtable> {
        self.layers.read().memtable.clone()
    }

    /// Returns the layers, newest first, from the first key that does not sort before `from`. They may end at
    /// `until`.
    pub(super) fn sources(&self, from: &[u8], until: Option<&IVec>) -> Vec<Source> {
        let Layers { memtable, sorted } = self.layers.read().clone();
        let newest: Source = Box::new(memtable.pairs_from(from).map(Ok));
        let older = sorted.iter().map(|file| file.blocks.range(from, until));
        [newest].into_iter().chain(older).collect()
    }

    /// Returns the newest pair with the last key that sorts before `until`, even if its value is empty.
    pub(super) fn before(&self, until: &[u8]) -> io::Result<Option<Pair>> {
        let Layers { memtable, sorted } = self.layers.read().clone();
        sorted.iter().try_fold(memtable.before(until), |last, file| {
            Ok(last_of(last, file.blocks.before(until)?))
        })
    }

    /// Adds `pairs`, which the tree [takes](Self::takes). It takes none of `others`, which are only copied to the journal.
    pub(super) fn append(&self, pairs: &[Pair], others: &[Pair]) -> io::Result<()> {
        self.files.lock().journal.append(pairs.iter().chain(others))?;
        self.memtable().insert(pairs);
        Ok(())
    }

    /// Works like [`Self::append`] without `others`. If `pairs` would leave the memtable nearly full, flushes it with
    /// them instead, so that they are written once and not to a journal that is about to be replaced.
    pub(super) fn append_or_flush(&self, pairs: &[Pair]) -> io::Result<()> {
        let size = |(key, value): &Pair| (key.len() + value.len()) as u64 + PAIR_OVERHEAD_BYTES;
        let bytes: u64 = pairs.iter().map(size).sum();
        // The next change is probably as large as this one.
        if self.memtable_bytes() + bytes + bytes / 2 < limits::ROWS_MEMTABLE_BYTES {
            return self.append(pairs, &[]);
        }
        self.memtable().insert(pairs);
        self.flush()
    }

    /// Returns the approximate memory use of the memtable.
    fn memtable_bytes(&self) -> u64 {
        let overhead = self.memtable().len() as u64 * PAIR_OVERHEAD_BYTES;
        self.files.lock().journal.bytes() + overhead
    }

    /// Returns whether it is time to [`Self::flush`].
    pub(super) fn is_full(&self) -> bool {
        self.memtable_bytes() >= limits::ROWS_MEMTABLE_BYTES || is_set(FLUSH_ALWAYS)
    }

    /// Writes the memtable to a sorted file, and starts an empty journal.
    pub(super) fn flush(&self) -> io::Result<()> {
        let number = self.next_number();
        let journal = Journal::create(
            &path_of(&self.folder, number, JOURNAL_EXTENSION),
            self.cache.key.as_ref(),
        )?;
        // This also syncs the directory.
        let file = self.write_sorted(|writer| {
            let mut pairs = self.memtable().pairs_from(&[]);
            pairs.try_for_each(|(key, value)| writer.push(&key, &value))
        })?;
        let mut files = self.files.lock();
        files.journal = journal;
        let replaced = mem::replace(&mut files.journal_number, number);
        files.obsolete.push(path_of(&self.folder, replaced, JOURNAL_EXTENSION));
        let mut layers = self.layers.write();
        layers.sorted.insert(0, file);
        let flushed = mem::take(&mut layers.memtable);
        // Freeing the memtable takes too long for readers to wait.
        drop((layers, files));
        drop(flushed);
        Ok(())
    }

    fn next_number(&self) -> u64 {
        let mut files = self.files.lock();
        files.last_number += 1;
        files.last_number
    }

    /// Creates a durable sorted file with what `fill` writes. It is not part of the tree yet, so this call may overlap
    /// with any other.
    pub(super) fn write_sorted(&self, fill: impl FnOnce(&mut BaseWriter) -> io::Result<()>) -> io::Result<SortedFile> {
        let number = self.next_number();
        let path = path_of(&self.folder, number, SORTED_EXTENSION);
        let write = || {
            let mut writer = BaseWriter::create(&path, ZSTD_LEVEL, self.cache.key.as_ref())?;
            fill(&mut writer)?;
            writer.finish()?;
            sync_dir(&self.folder)?;
            open_sorted(&self.folder, number, &self.cache)
        };
        // The next opening removes the file if this does not.
        write().inspect_err(|_| _ = fs::remove_file(&path))
    }

    /// Returns the files that are due to be merged, newest first, and their size, which is at most `bytes_max`. There
    /// may be none. The `spared` oldest files are left out.
    pub(super) fn due_for_merge(&self, bytes_max: u64, spared: usize) -> (Vec<SortedFile>, u64) {
        let mut sorted = self.layers.read().sorted.clone();
        sorted.truncate(sorted.len().saturating_sub(spared));
        sorted.truncate(merge_count(sorted.iter().map(|file| file.bytes), bytes_max));
        let bytes = sorted.iter().map(|file| file.bytes).sum();
        (sorted, bytes)
    }

    /// Puts `merged` in the place of `inputs`, which are the result of the last [`Self::due_for_merge`].
    pub(super) fn replace(&self, inputs: &[SortedFile], merged: SortedFile) {
        let paths = inputs
            .iter()
            .map(|file| path_of(&self.folder, file.number, SORTED_EXTENSION));
        self.files.lock().obsolete.extend(paths);
        let is_input = |file: &SortedFile| inputs.iter().any(|input| input.number == file.number);
        let sorted = &mut self.layers.write().sorted;
        let newer = sorted.iter().take_while(|file| !is_input(file)).count();
        sorted.splice(newer..newer + inputs.len(), [merged]);
    }

    /// Returns the files that can be deleted once the newest manifest is durable, and forgets them.
    pub(super) fn take_obsolete(&self) -> Vec<PathBuf> {
        mem::take(&mut self.files.lock().obsolete)
    }
}

fn takes(cache: &BlockCache, key: &[u8]) -> bool {
    // Shorter keys are those of the applied indexes and of the store's own records.
    rows_codec::is_in_run(key) || (cache.key.is_some() && key.len() > 4)
}

fn path_of(folder: &Path, number: u64, extension: &str) -> PathBuf {
    folder.join(format!("{number:010}.{extension}"))
}

fn open_sorted(folder: &Path, number: u64, cache: &Arc<BlockCache>) -> io::Result<SortedFile> {
    let blocks = BlockFile::open_base(&path_of(folder, number, SORTED_EXTENSION), cache)?;
    Ok(SortedFile {
        number,
        bytes: blocks.bytes()?,
        blocks: Arc::new(blocks),
    })
}

/// Returns how many of the newest files to merge, given the sizes of all files, newest first (size-tiered compaction).
/// They have at most `bytes_max` together, so that a merge that does not fit on the disk does not hold up smaller ones.
fn merge_count(sizes: impl Iterator<Item = u64>, bytes_max: u64) -> usize {
    let (mut newer, mut count) = (0, 0);
    for (position, bytes) in sizes.enumerate() {
        if position > 0 && newer >= bytes * MERGE_RATIO && newer + bytes <= bytes_max {
            count = position + 1;
        }
        newer += bytes;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_files_are_merged_when_large_ones_do_not_fit() {
        let count = |bytes_max| merge_count([1, 1, 1, 1, 4, 4, 4].into_iter(), bytes_max);
        assert_eq!([16, 15, 3].map(count), [7, 4, 0]);
    }

    #[test]
    fn files_and_rewrites_grow_with_the_logarithm_of_the_size() {
        let (mut sizes, mut rewritten, mut most_files) = (Vec::<u64>::new(), 0, 0);
        for _ in 0..4_096 {
            sizes.insert(0, 1);
            let merged: u64 = sizes.drain(..merge_count(sizes.iter().copied(), u64::MAX)).sum();
            if merged > 0 {
                sizes.insert(0, merged);
            }
            rewritten += merged;
            most_files = most_files.max(sizes.len());
        }
        assert!(most_files <= 3 * 6, "{most_files} files");
        assert!(rewritten <= 4_096 * 6, "{rewritten} rewritten");
    }
}
