//! One generation of the row store: an LSM tree and a sled database with the recent changes, on top of a base file and
//! an import file.
//!
//! No key is in both files. An empty value hides the key in all older layers, and no stored value is empty. Generation
//! 0 has no base file.
//!
//! A generation has no LSM tree before [`Database::start_lsm`], and is then exactly what version 1.0.0 writes.
//! Afterward, the tree takes all changes to append-only tables and hides what sled has of them. sled also holds the
//! tree's manifest, so one sled batch commits a change to both.
//!
//! An encrypted generation has a tree from the start, and the tree takes the changes to all tables.

use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Bound;
use std::os::unix::fs::MetadataExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{self, AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use sled::IVec;

use super::super::durable_file::{self, create_directory, forget_cached, sync_dir};
use super::super::encryption::StorageKey;
use super::super::rows_codec;
use super::base::{BlockFile, EncodedBlock, check_linked, decrypt, encrypt};
use super::cache::BlockCache;
use super::lsm::{Lsm, Manifest};
use super::pairs::{Merged, Pair, Source, last_of};
use crate::state_machine::RUN_TABLES_FROM;
use crate::{codec, limits};

/// The directory of generation 0. Later generations append a hyphen and their number.
const SLED_DIR: &str = "sled";
/// sled's data file within a generation's directory.
const SLED_FILE: &str = "db";
/// The file in which sled records its settings, without syncing it.
const SLED_CONFIG_FILE: &str = "conf";
/// The base file within a generation's directory.
pub(super) const BASE_FILE: &str = "base";
/// The import file within a generation's directory.
pub(super) const IMPORT_FILE: &str = "imports";
/// The LSM tree's directory within a generation's directory.
pub(super) const LSM_DIR: &str = "lsm";
/// The sled tree that maps the offset of each block in the import file to its index entry.
const IMPORT_INDEX_TREE: &str = "imports";
/// The same tree in an encrypted generation. Version 1.0.0 parses [`IMPORT_INDEX_TREE`] before it checks the schema,
/// and would quarantine the store for an encrypted entry.
const ENCRYPTED_IMPORT_INDEX_TREE: &str = "encrypted imports";
/// The file that holds the number of the current generation. It also distinguishes a store whose files were lost from
/// a new one.
const CURRENT_FILE: &str = "rows-created";
/// The file that is renamed to [`CURRENT_FILE`].
const NEXT_FILE: &str = "rows-created.new";
/// How long to wait for a closed sled instance to release its file lock.
const SLED_RELEASE_TIMEOUT: Duration = Duration::from_secs(5);
/// How much of an unused base file is freed at a time.
const SHRINK_STEP_BYTES: u64 = 64 << 20;

/// The number of keys that [`Database::read_sled_page`] reads.
const SLED_PAGE_KEYS: usize = 1_000;

/// A key and its new value, or `None` to remove it.
pub(super) type Change = (IVec, Option<IVec>);

pub(super) struct Database {
    pub(super) generation: u64,
    path: PathBuf,
    lsm: OnceLock<Lsm>,
    sled: sled::Db,
    /// Whether sled may hold keys of append-only tables. It receives none once there is an LSM tree.
    sled_has_runs: AtomicBool,
    /// A second descriptor for sled's data file, used for fdatasync.
    pub(super) file: File,
    base: OnceLock<Arc<BlockFile>>,
    imports: Arc<BlockFile>,
    import_index: sled::Tree,
    pub(super) cache: Arc<BlockCache>,
    /// The uncompressed size of what was removed from the two files since the database was opened.
    hidden_bytes: AtomicU64,
    /// The number of sled batches that succeed before all others fail.
    #[cfg(test)]
    pub(super) batches_left: AtomicU64,
}

impl Database {
    /// Creates a generation without a base file. It is valid only after [`Self::write_schema`].
    pub(super) fn create(folder: &Path, generation: u64, key: Option<StorageKey>) -> io::Result<Self> {
        let path = directory(folder, generation);
        create_directory(&path)?;
        durable_file::retry_on_fd_exhaustion(|| File::create(path.join(IMPORT_FILE)))?.sync_all()?;
        let database = Self::load(open_sled(&path)?, &path, generation, key)?;
        if database.is_encrypted() {
            run_sled(|| database.start_lsm())?;
        }
        durable_file::open(&path.join(SLED_CONFIG_FILE))?.sync_all()?;
        sync_dir(&path)?;
        Ok(database)
    }

    /// Opens the generation's base file, which must be complete. Call this before the first read.
    pub(super) fn open_base(&self) -> io::Result<()> {
        let base = BlockFile::open_base(&self.path.join(BASE_FILE), &self.cache)?;
        // Version 1.0.0 stores no checksum.
        if let Some(stored) = run_sled(|| self.sled.get(rows_codec::BASE_KEY))? {
            base.check_is(rows_codec::read_number(&stored)?)?;
        }
        self.base.get_or_init(|| Arc::new(base));
        Ok(())
    }

    /// Opens an existing generation and checks its schema. `key` is used only if the generation is encrypted.
    pub(super) fn open(folder: &Path, generation: u64, key: Option<StorageKey>) -> io::Result<Self> {
        let path = directory(folder, generation);
        check_data_file(&path)?;
        forget_cached(&path.join(SLED_FILE))?;
        let sled = open_sled(&path)?;
        let schema = run_sled(|| sled.get(rows_codec::SCHEMA_KEY))?;
        let schema = schema.ok_or_else(|| rows_codec::damaged("the row store's schema version is missing"))?;
        let is_encrypted = *schema == rows_codec::SCHEMA_ENCRYPTED.to_be_bytes();
        if is_encrypted && key.is_none() {
            return Err(io::Error::other(
                "the row store is encrypted, but there is no storage key",
            ));
        }
        let has_lsm = is_encrypted || *schema == rows_codec::SCHEMA_WITH_LSM.to_be_bytes();
        if !has_lsm && *schema != rows_codec::SCHEMA.to_be_bytes() {
            // Not reported as damage, because an older build must not quarantine a newer store.
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                format!("the row store has schema version {schema:?}, which this build does not support"),
            ));
        }
        let database = Self::load(sled, &path, generation, key.filter(|_| is_encrypted))?;
        if generation > 0 {
            database.open_base()?;
        }
        if has_lsm {
            run_sled(|| database.open_lsm())?;
        }
        Ok(database)
    }

    /// Opens the LSM tree, and completes a change that a crash interrupted between two sled batches.
    fn open_lsm(&self) -> sled::Result<()> {
        let stored = self.sled.get(rows_codec::MANIFEST_KEY)?;
        let decoded = stored.and_then(|stored| codec::decode(&stored, limits::ROW_VALUE_MAX_BYTES).ok());
        let (manifest, is_partial): (Manifest, bool) =
            decoded.ok_or_else(|| rows_codec::damaged("the row store's manifest is missing or invalid"))?;
        let (lsm, others) = Lsm::open(self.path.join(LSM_DIR), &manifest, &self.cache)?;
        self.look_for_runs()?;
        let lsm = self.lsm.get_or_init(|| lsm);
        if !is_partial {
            return Ok(());
        }
        // A removal becomes an empty value, which has the same effect.
        let others: Vec<Change> = others.into_iter().map(|(key, value)| (key, Some(value))).collect();
        self.commit_in_steps(lsm, &others)
    }

    /// Gives the generation an LSM tree unless it has one. No change may be applied during the call.
    pub(super) fn start_lsm(&self) -> sled::Result<()> {
        if self.lsm().is_some() {
            return Ok(());
        }
        let lsm = Lsm::create(self.path.join(LSM_DIR), &self.cache)?;
        self.look_for_runs()?;
        // An older build would miss the tree's rows, so the same batch makes it refuse the store. The log's version
        // does not suffice, because a power cut can take the entry that enabled it.
        let is_complete = self.sled.contains_key(rows_codec::SCHEMA_KEY)?;
        let schema = is_complete.then(|| schema_change(rows_codec::SCHEMA_WITH_LSM));
        self.commit(self.lsm.get_or_init(|| lsm), Vec::from_iter(schema))
    }

    /// Lets reads of append-only tables skip sled if it has no key of them. Takes one lookup for each shard.
    fn look_for_runs(&self) -> sled::Result<()> {
        let mut from = Vec::new();
        while let Some((key, _)) = self.sled.range(from.as_slice()..).next().transpose()? {
            from = match key.get(..4) {
                _ if rows_codec::is_in_run(&key) => return Ok(()),
                Some(shard) => [shard, &[RUN_TABLES_FROM]].concat(),
                None => [&key[..], &[0]].concat(),
            };
        }
        self.sled_has_runs.store(false, atomic::Ordering::Relaxed);
        Ok(())
    }

    /// Returns the pairs that sled has from `from` up to but not including `until`, or `None` if it can have none.
    fn in_sled(&self, from: &[u8], until: Option<&[u8]>) -> Option<sled::Iter> {
        // Append-only tables come last in each shard.
        let is_in_runs = rows_codec::is_in_run(from) && until.is_some_and(|until| until.starts_with(&from[..4]));
        let end = until.map_or(Bound::Unbounded, Bound::Excluded);
        let is_needed = !is_in_runs || self.sled_has_runs.load(atomic::Ordering::Relaxed);
        is_needed.then(|| self.sled.range::<&[u8], _>((Bound::Included(from), end)))
    }

    pub(super) fn lsm(&self) -> Option<&Lsm> {
        self.lsm.get()
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.cache.key.is_some()
    }

    fn load(sled: sled::Db, path: &Path, generation: u64, key: Option<StorageKey>) -> io::Result<Self> {
        let tree = key.as_ref().map_or(IMPORT_INDEX_TREE, |_| ENCRYPTED_IMPORT_INDEX_TREE);
        let import_index = run_sled(|| sled.open_tree(tree))?;
        let decode = |(offset, entry): Pair| {
            Ok((
                rows_codec::read_number(&offset)?,
                decrypt(key.as_ref(), entry.to_vec())?,
            ))
        };
        let entries = run_sled(|| import_index.iter().map(|pair| pair.and_then(decode)).collect())?;
        let cache = Arc::new(BlockCache::new(limits::ROWS_BLOCK_CACHE_BYTES, key));
        Ok(Self {
            generation,
            path: path.to_owned(),
            lsm: OnceLock::new(),
            sled,
            sled_has_runs: AtomicBool::new(true),
            file: durable_file::open(&path.join(SLED_FILE))?,
            base: OnceLock::new(),
            imports: Arc::new(BlockFile::open_imports(&path.join(IMPORT_FILE), entries, &cache)?),
            import_index,
            cache,
            hidden_bytes: AtomicU64::new(0),
            #[cfg(test)]
            batches_left: AtomicU64::new(u64::MAX),
        })
    }

    pub(super) fn write_schema(&self) -> sled::Result<()> {
        let schema = match self.lsm() {
            Some(_) if self.is_encrypted() => rows_codec::SCHEMA_ENCRYPTED,
            Some(_) => rows_codec::SCHEMA_WITH_LSM,
            None => rows_codec::SCHEMA,
        };
        let checksum = self
            .base
            .get()
            .map(|base| IVec::from(&base.checksum().to_be_bytes()[..]));
        let of_base = checksum.map(|checksum| (rows_codec::BASE_KEY.into(), Some(checksum)));
        self.apply_batch(&Vec::from_iter(of_base.into_iter().chain([schema_change(schema)])))
    }

    /// Writes sled's buffers to its file, without making them durable.
    pub(super) fn flush(&self) -> sled::Result<()> {
        self.sled.flush().map(drop)
    }

    fn files(&self) -> impl Iterator<Item = &Arc<BlockFile>> {
        self.base.get().into_iter().chain([&self.imports])
    }

    /// Returns the base file, the import file and the sorted files.
    pub(super) fn block_files(&self) -> Vec<Arc<BlockFile>> {
        let sorted = self.lsm().into_iter().flat_map(Lsm::block_files);
        self.files().cloned().chain(sorted).collect()
    }

    /// Checks that sled's file is still there, and reads the journal from the disk.
    pub(super) fn verify_recent(&self) -> io::Result<()> {
        check_linked(&self.file, &self.path.join(SLED_FILE))?;
        self.lsm().map_or(Ok(()), Lsm::verify_journal)
    }

    /// Reads a limited number of sled's pairs, starting at the key `from`. Returns the key at which to continue.
    pub(super) fn read_sled_page(&self, from: &[u8]) -> sled::Result<Option<Vec<u8>>> {
        let page = self.sled.range(from..).keys().take(SLED_PAGE_KEYS);
        let keys = page.collect::<sled::Result<Vec<_>>>()?;
        Ok(keys.get(SLED_PAGE_KEYS - 1).map(|last| [&last[..], &[0]].concat()))
    }

    /// Returns the size of the base file and the import file.
    pub(super) fn base_bytes(&self) -> u64 {
        self.files().filter_map(|file| file.bytes().ok()).sum()
    }

    pub(super) fn bytes(&self) -> sled::Result<u64> {
        Ok(self.sled.size_on_disk()? + self.lsm().map_or(0, Lsm::bytes) + self.base_bytes())
    }

    /// Returns the size of sled's data file and the LSM tree.
    pub(super) fn recent_bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len() + self.lsm().map_or(0, Lsm::bytes))
    }

    pub(super) fn hidden_bytes(&self) -> u64 {
        self.hidden_bytes.load(atomic::Ordering::Relaxed)
    }

    /// Returns the last pair of either file whose key sorts before `until`, even if it is hidden.
    fn before_in_files(&self, until: &[u8]) -> io::Result<Option<Pair>> {
        self.files()
            .try_fold(None, |last, file| Ok(last.max(file.before(until)?)))
    }

    fn get_from_files(&self, key: &[u8]) -> io::Result<Option<IVec>> {
        let found = self.before_in_files(&[key, &[0]].concat())?;
        Ok(found.filter(|(found, _)| found[..] == *key).map(|(_, value)| value))
    }

    /// Returns the value of a key that is not in an append-only table.
    pub(super) fn get(&self, key: &[u8]) -> sled::Result<Option<IVec>> {
        let recent = match self.lsm().filter(|lsm| lsm.takes(key)) {
            Some(lsm) => {
                let last = lsm.before(&[key, &[0]].concat())?;
                last.filter(|(found, _)| found[..] == *key).map(|(_, value)| value)
            }
            None => self.sled.get(key)?,
        };
        match recent {
            Some(value) => Ok(Some(value).filter(|value| !value.is_empty())),
            None => Ok(self.get_from_files(key)?),
        }
    }

    /// Returns the layers above the two files, newest first, for a key range.
    fn recent_sources(&self, from: &[u8], until: Option<&IVec>) -> Vec<Source> {
        // Append-only tables come last in each shard.
        let ends_before_runs = until
            .is_some_and(|until| until.len() > 4 && from.starts_with(&until[..4]) && !rows_codec::is_in_run(until));
        let lsm = self.lsm().filter(|_| !ends_before_runs || self.is_encrypted());
        let mut sources = lsm.map_or_else(Vec::new, |lsm| lsm.sources(from, until));
        if let Some(pairs) = self.in_sled(from, until.map(|until| &until[..])) {
            sources.push(Box::new(pairs));
        }
        sources
    }

    /// Returns the pairs from `from` up to but not including `until`. Give a tight bound, because the iterator must
    /// step over every hidden key to find the next one.
    pub(super) fn range(&self, from: &[u8], until: Option<&[u8]>) -> impl Iterator<Item = sled::Result<Pair>> + use<> {
        let until = until.map(IVec::from);
        let mut sources = self.recent_sources(from, until.as_ref());
        sources.extend(self.files().map(|file| file.range(from, until.as_ref())));
        Merged::new(sources, until).filter(|pair| !pair.as_ref().is_ok_and(|(_, value)| value.is_empty()))
    }

    /// Returns the key of the last run (consecutive rows stored as one value) that starts at or before `key` in the same
    /// table. May return `None` instead of a run that cannot reach `key`.
    pub(super) fn run_before(&self, key: &[u8]) -> sled::Result<Option<IVec>> {
        let (table, mut until) = (&key[..5], [key, &[0]].concat());
        loop {
            let in_lsm = self.lsm().map_or(Ok(None), |lsm| lsm.before(&until))?;
            let in_sled = self.in_sled(table, Some(&until));
            let in_sled = in_sled.and_then(|mut pairs| pairs.next_back()).transpose()?;
            let last = last_of(last_of(in_lsm, in_sled), self.before_in_files(&until)?);
            match last.filter(|(first, _)| first.starts_with(table)) {
                Some((first, run)) if !run.is_empty() => return Ok(Some(first)),
                // Rows that were written again after a removal may be in an earlier run with the same prefix.
                Some((first, _)) if key.starts_with(rows_codec::split_run_key(&first)?.0) => {
                    until = first.to_vec();
                }
                _ => return Ok(None),
            }
        }
    }

    /// Adds blocks whose rows have keys in `first..=last`, unless that range is in use. Returns whether it did. The blocks
    /// survive a crash if any later change does. No change may be applied during the call.
    pub(super) fn ingest(&self, first: &[u8], last: &[u8], blocks: &[EncodedBlock]) -> sled::Result<bool> {
        // The range may look empty although it has hidden keys, or lies between two keys of a block.
        let until = IVec::from([last, &[0]].concat());
        let mut recent = Merged::new(self.recent_sources(first, Some(&until)), Some(until.clone()));
        let is_used = recent.next().transpose()?.is_some()
            || self.range(first, Some(&until)).next().transpose()?.is_some()
            || self.imports.overlaps(first, last)?;
        if is_used {
            return Ok(false);
        }
        // The blocks are durable before sled refers to them. A crash in between leaves only unused bytes.
        let entries = self.imports.append(blocks)?;
        for (offset, entry) in &entries {
            let stored = encrypt(self.cache.key.as_ref(), entry.clone());
            self.import_index.insert(offset.to_be_bytes(), stored)?;
        }
        self.imports.publish(entries)?;
        Ok(true)
    }

    /// Applies changes. A crash keeps all of them or none. Calls must not overlap.
    pub(super) fn apply(&self, mut changes: Vec<Change>) -> sled::Result<()> {
        for (key, value) in changes.iter_mut().filter(|(_, value)| value.is_none()) {
            if let Some(hidden) = self.get_from_files(key)? {
                let bytes = (key.len() + hidden.len()) as u64;
                self.hidden_bytes.fetch_add(bytes, atomic::Ordering::Relaxed);
                *value = Some(IVec::default());
            }
        }
        self.write(changes)
    }

    /// Works like [`Self::apply`] while the base file is being written, so that it may come to hold any key.
    pub(super) fn apply_early(&self, changes: &[Change]) -> sled::Result<()> {
        let hiding = changes.iter().map(as_pair).map(|(key, value)| (key, Some(value)));
        self.write(hiding.collect())
    }

    /// Divides changes between the LSM tree and sled.
    fn write(&self, changes: Vec<Change>) -> sled::Result<()> {
        let Some(lsm) = self.lsm() else {
            return self.apply_batch(&changes);
        };
        let (runs, others): (Vec<_>, Vec<_>) = changes.into_iter().partition(|(key, _)| lsm.takes(key));
        let runs: Vec<Pair> = runs.iter().map(as_pair).collect();
        if others.len() >= limits::ROWS_SLED_BATCH_MAX {
            // The journal gets a copy of what takes several batches, from which the next start can complete them.
            lsm.append(&runs, &others.iter().map(as_pair).collect::<Vec<_>>())?;
            self.apply_batch(&[manifest_change(lsm, true)])?;
            self.commit_in_steps(lsm, &others)?;
        } else if runs.is_empty() {
            return self.apply_batch(&others);
        } else {
            lsm.append_or_flush(&runs)?;
            self.commit(lsm, others)?;
        }
        if lsm.is_full() {
            self.flush_memtable(lsm)
        } else {
            Ok(())
        }
    }

    pub(super) fn flush_memtable(&self, lsm: &Lsm) -> sled::Result<()> {
        lsm.flush()?;
        self.commit(lsm, Vec::new())
    }

    /// Stores the tree's manifest in one batch with `changes`.
    pub(super) fn commit(&self, lsm: &Lsm, mut changes: Vec<Change>) -> sled::Result<()> {
        changes.push(manifest_change(lsm, false));
        self.apply_batch(&changes)
    }

    fn commit_in_steps(&self, lsm: &Lsm, changes: &[Change]) -> sled::Result<()> {
        let mut steps = changes.chunks(limits::ROWS_SLED_BATCH_MAX);
        steps.try_for_each(|step| self.apply_batch(step))?;
        self.commit(lsm, Vec::new())
    }

    /// Applies one sled batch, which blocks all of sled's readers, then lets sled free memory.
    ///
    /// sled reclaims a little memory every 128th time that a thread pins its epoch, and a batch pins it once. Without
    /// further pins, each row would leak 4 kB (`findings/sled_batches_keep_memory.sh`).
    fn apply_batch(&self, changes: &[Change]) -> sled::Result<()> {
        debug_assert!(self.lsm().is_none() || changes.len() <= limits::ROWS_SLED_BATCH_MAX);
        #[cfg(test)]
        self.batches_left
            .fetch_update(atomic::Ordering::Relaxed, atomic::Ordering::Relaxed, |left| {
                left.checked_sub(1)
            })
            .map_err(|_| io::Error::other("the test allows no more batches"))?;
        let mut batch = sled::Batch::default();
        for (key, value) in changes.iter().cloned() {
            match value {
                Some(value) => batch.insert(key, value),
                None => batch.remove(key),
            }
        }
        self.sled.apply_batch(batch)?;
        for _ in 0..changes.len().max(limits::ROWS_OPERATIONS_MIN) {
            drop(sled::pin());
        }
        Ok(())
    }
}

/// Converts a removal to the empty value that hides its key.
fn as_pair((key, value): &Change) -> Pair {
    (key.clone(), value.clone().unwrap_or_default())
}

fn schema_change(schema: u16) -> Change {
    (
        rows_codec::SCHEMA_KEY.into(),
        Some(IVec::from(&schema.to_be_bytes()[..])),
    )
}

/// `is_partial` tells whether sled may still lack some of the changes in the journal's last record.
fn manifest_change(lsm: &Lsm, is_partial: bool) -> Change {
    let value = codec::encode(&(lsm.manifest(), is_partial));
    (rows_codec::MANIFEST_KEY.into(), Some(IVec::from(&value[..])))
}

/// Returns the lowest key above all keys that start with `prefix`, or `None` if there is none.
pub(super) fn prefix_end(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end)
}

pub(super) fn directory(folder: &Path, generation: u64) -> PathBuf {
    match generation {
        0 => folder.join(SLED_DIR),
        _ => folder.join(format!("{SLED_DIR}-{generation}")),
    }
}

/// Checks that the generation's directory `path` has sled's data file. sled would create an empty database otherwise.
pub(super) fn check_data_file(path: &Path) -> io::Result<()> {
    match fs::metadata(path.join(SLED_FILE)).map(|metadata| metadata.len()) {
        Ok(bytes) if bytes > 0 => Ok(()),
        Ok(_) => Err(rows_codec::damaged("the row store's data file is empty")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(rows_codec::damaged("the row store's data file is missing"))
        }
        Err(error) => Err(error),
    }
}

/// Returns the generations that have a directory, in ascending order.
pub(super) fn generations(folder: &Path) -> io::Result<Vec<u64>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        match name.to_str().and_then(|name| name.strip_prefix(SLED_DIR)) {
            Some("") => found.push(0),
            Some(suffix) => found.extend(suffix.strip_prefix('-').and_then(|number| number.parse::<u64>().ok())),
            None => {}
        }
    }
    found.sort_unstable();
    Ok(found)
}

/// Removes the directories of all generations except `kept`.
pub(super) fn remove_generations(folder: &Path, kept: Option<u64>) -> io::Result<()> {
    for generation in generations(folder)? {
        if Some(generation) != kept {
            let path = directory(folder, generation);
            // This only spreads the work. The removal reports what matters.
            let in_lsm = fs::read_dir(path.join(LSM_DIR)).into_iter().flatten().flatten();
            let others = [BASE_FILE, IMPORT_FILE].map(|name| path.join(name));
            for file in in_lsm.map(|entry| entry.path()).chain(others) {
                let _ = shrink(&file);
            }
            fs::remove_dir_all(path)?;
        }
    }
    Ok(())
}

/// Frees most of a large file in steps, because freeing it at once would delay the log's flushes.
pub(super) fn shrink(path: &Path) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    let metadata = file.metadata()?;
    let mut bytes = metadata.len();
    // Another link may be an operator's copy of the data directory.
    while bytes > SHRINK_STEP_BYTES && metadata.nlink() == 1 {
        bytes -= SHRINK_STEP_BYTES;
        file.set_len(bytes)?;
        file.sync_data()?;
    }
    Ok(())
}

/// Returns the current generation, or `None` if the store was never created completely.
pub(super) fn read_current(folder: &Path) -> io::Result<Option<u64>> {
    let content = match fs::read(folder.join(CURRENT_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // Only a complete store is compacted.
            return match generations(folder)?.last() {
                None | Some(0) => Ok(None),
                Some(_) => Err(rows_codec::damaged("the row store's generation number is missing")),
            };
        }
        content => content?,
    };
    if content.is_empty() {
        return Ok(Some(0));
    }
    let generation = String::from_utf8_lossy(&content).parse::<u64>();
    generation
        .map(Some)
        .map_err(|_| rows_codec::damaged("the row store's generation number is invalid"))
}

/// Returns how long ago the current generation became current, if that is known.
pub(super) fn current_age(folder: &Path) -> Option<Duration> {
    let metadata = fs::metadata(folder.join(CURRENT_FILE)).ok()?;
    metadata.modified().ok()?.elapsed().ok()
}

/// Performs the part of a switch to `generation` that needs disk space. It has no effect until [`commit_switch`].
pub(super) fn prepare_switch(folder: &Path, generation: u64) -> io::Result<()> {
    let mut file = durable_file::retry_on_fd_exhaustion(|| File::create(folder.join(NEXT_FILE)))?;
    file.write_all(generation.to_string().as_bytes())?;
    file.sync_all()
}

/// Atomically and durably makes the prepared generation the current one. After an error, either one may be current.
pub(super) fn commit_switch(folder: &Path) -> io::Result<()> {
    fs::rename(folder.join(NEXT_FILE), folder.join(CURRENT_FILE))?;
    sync_dir(folder)
}

pub(super) fn open_sled(path: &Path) -> io::Result<sled::Db> {
    let config = sled::Config::new()
        .path(path)
        // sled stores pages larger than a quarter of a segment as blobs, which are never synced.
        .segment_size(16 << 20)
        // The barrier provides durability. Periodic flushes would only interfere with it.
        .flush_every_ms(None)
        .cache_capacity(limits::ROWS_CACHE_BYTES);
    // We hold the directory lock, so only a closed store can hold sled's lock. sled releases it in the background.
    let until = Instant::now() + SLED_RELEASE_TIMEOUT;
    loop {
        match run_sled(|| config.open()) {
            Err(error) if error.to_string().contains("could not acquire lock") && Instant::now() < until => {
                thread::sleep(Duration::from_millis(10));
            }
            opened => return opened,
        }
    }
}

/// Runs a sled operation and converts its errors to I/O errors. Also catches panics, which damaged files can cause.
pub(super) fn run_sled<T>(act: impl FnOnce() -> sled::Result<T>) -> io::Result<T> {
    match catch_unwind(AssertUnwindSafe(act)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(sled::Error::Io(error))) => Err(error),
        Ok(Err(error)) => Err(rows_codec::damaged(&format!("sled: {error}"))),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text
                .or_else(|| panic.downcast_ref::<&str>().copied())
                .unwrap_or("no message");
            Err(rows_codec::damaged(&format!("sled panicked: {text}")))
        }
    }
}
