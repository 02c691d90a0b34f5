//! One generation of the row store: a sled database with the recent changes, on top of a base file and an import file.
//!
//! No key is in both files. An empty value in sled hides a key of either, and no stored value is empty. Generation 0 has
//! no base file.

use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Bound;
use std::os::unix::fs::MetadataExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{self, AtomicU64};
use std::thread;
use std::time::{Duration, Instant};

use sled::IVec;

use super::super::durable_file::{self, create_directory, forget_cached, sync_dir};
use super::super::rows_codec;
use super::base::{BlockFile, Cursor, EncodedBlock, Pair};
use crate::limits;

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
/// The sled tree that maps the offset of each block in the import file to its index entry.
const IMPORT_INDEX_TREE: &str = "imports";
/// The file that holds the number of the current generation. It also distinguishes a store whose files were lost from
/// a new one.
const CURRENT_FILE: &str = "rows-created";
/// The file that is renamed to [`CURRENT_FILE`].
const NEXT_FILE: &str = "rows-created.new";
/// How long to wait for a closed sled instance to release its file lock.
const SLED_RELEASE_TIMEOUT: Duration = Duration::from_secs(5);
/// How much of an unused base file is freed at a time.
const SHRINK_STEP_BYTES: u64 = 64 << 20;

/// A key and its new value, or `None` to remove it.
pub(super) type Change = (IVec, Option<IVec>);

pub(super) struct Database {
    pub(super) generation: u64,
    sled: sled::Db,
    /// A second descriptor for sled's data file, used for fdatasync.
    pub(super) file: File,
    base: OnceLock<BlockFile>,
    imports: BlockFile,
    import_index: sled::Tree,
    /// The uncompressed size of what was removed from the two files since the database was opened.
    hidden_bytes: AtomicU64,
}

impl Database {
    /// Creates a generation without a base file. It is valid only after [`Self::write_schema`].
    pub(super) fn create(folder: &Path, generation: u64) -> io::Result<Self> {
        let path = directory(folder, generation);
        create_directory(&path)?;
        durable_file::retry_on_fd_exhaustion(|| File::create(path.join(IMPORT_FILE)))?.sync_all()?;
        let database = Self::load(&path, generation)?;
        durable_file::open(&path.join(SLED_CONFIG_FILE))?.sync_all()?;
        sync_dir(&path)?;
        Ok(database)
    }

    /// Opens the generation's base file, which must be complete. Call this before the first read.
    pub(super) fn open_base(&self, folder: &Path) -> io::Result<()> {
        let base = BlockFile::open_base(&directory(folder, self.generation).join(BASE_FILE))?;
        self.base.get_or_init(|| base);
        Ok(())
    }

    /// Opens an existing generation and checks its schema.
    pub(super) fn open(folder: &Path, generation: u64) -> io::Result<Self> {
        let path = directory(folder, generation);
        match fs::metadata(path.join(SLED_FILE)).map(|metadata| metadata.len()) {
            Ok(bytes) if bytes > 0 => {}
            Ok(_) => return Err(rows_codec::damaged("the row store's data file is empty")),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(rows_codec::damaged("the row store's data file is missing"));
            }
            Err(error) => return Err(error),
        }
        forget_cached(&path.join(SLED_FILE))?;
        let database = Self::load(&path, generation)?;
        let schema = run_sled(|| database.sled.get(rows_codec::SCHEMA_KEY))?;
        let schema = schema.ok_or_else(|| rows_codec::damaged("the row store's schema version is missing"))?;
        if *schema != rows_codec::SCHEMA.to_be_bytes() {
            // Not reported as damage, because an older build must not quarantine a newer store.
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                format!("the row store has schema version {schema:?}, which this build does not support"),
            ));
        }
        if generation > 0 {
            database.open_base(folder)?;
        }
        Ok(database)
    }

    fn load(path: &Path, generation: u64) -> io::Result<Self> {
        let sled = open_sled(path)?;
        let import_index = run_sled(|| sled.open_tree(IMPORT_INDEX_TREE))?;
        let decode = |(offset, entry): Pair| Ok((rows_codec::read_number(&offset)?, entry.to_vec()));
        let entries = run_sled(|| import_index.iter().map(|pair| pair.and_then(decode)).collect())?;
        Ok(Self {
            generation,
            sled,
            file: durable_file::open(&path.join(SLED_FILE))?,
            base: OnceLock::new(),
            imports: BlockFile::open_imports(&path.join(IMPORT_FILE), entries)?,
            import_index,
            hidden_bytes: AtomicU64::new(0),
        })
    }

    pub(super) fn write_schema(&self) -> sled::Result<()> {
        let schema = rows_codec::SCHEMA.to_be_bytes();
        self.sled.insert(rows_codec::SCHEMA_KEY, &schema[..]).map(drop)
    }

    /// Writes sled's buffers to its file, without making them durable.
    pub(super) fn flush(&self) -> sled::Result<()> {
        self.sled.flush().map(drop)
    }

    fn files(&self) -> impl Iterator<Item = &BlockFile> {
        self.base.get().into_iter().chain([&self.imports])
    }

    /// Returns the size of the base file and the import file.
    pub(super) fn base_bytes(&self) -> u64 {
        self.files().filter_map(|file| file.bytes().ok()).sum()
    }

    pub(super) fn bytes(&self) -> sled::Result<u64> {
        Ok(self.sled.size_on_disk()? + self.base_bytes())
    }

    /// Returns the size of sled's data file.
    pub(super) fn recent_bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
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

    pub(super) fn get(&self, key: &[u8]) -> sled::Result<Option<IVec>> {
        match self.sled.get(key)? {
            Some(value) => Ok(Some(value).filter(|value| !value.is_empty())),
            None => Ok(self.get_from_files(key)?),
        }
    }

    /// Returns the pairs from `from` up to but not including `until`. Give a tight bound, because the iterator must
    /// step over every hidden key to find the next one.
    pub(super) fn range(&self, from: &[u8], until: Option<&[u8]>) -> Pairs<'_> {
        let end = until.map_or(Bound::Unbounded, Bound::Excluded);
        let recent = self.sled.range::<&[u8], _>((Bound::Included(from), end));
        let base = self.base.get().map(|base| Source::File(base.cursor(from)));
        Pairs {
            sources: [
                Some(Source::Sled(recent)),
                base,
                Some(Source::File(self.imports.cursor(from))),
            ],
            heads: Default::default(),
            until: until.map(IVec::from),
        }
    }

    /// Returns the key of the last run (consecutive rows stored as one value) that starts at or before `key` in the same
    /// table. May return `None` instead of a run that cannot reach `key`.
    pub(super) fn run_before(&self, key: &[u8]) -> sled::Result<Option<IVec>> {
        let (table, mut until) = (&key[..5], [key, &[0]].concat());
        let mut earlier = self.sled.range(table..=key);
        loop {
            let recent = earlier.next_back().transpose()?;
            let base = self.before_in_files(&until)?;
            let base = base.filter(|(first, _)| first.starts_with(table));
            let last = match (recent, base) {
                (Some(recent), Some(base)) if base.0 > recent.0 => Some(base),
                (recent, base) => recent.or(base),
            };
            match last {
                Some((first, run)) if !run.is_empty() => return Ok(Some(first)),
                // Rows that were written again after a removal may be in an earlier run with the same prefix.
                Some((first, _)) if key.starts_with(rows_codec::split_run_key(&first)?.0) => {
                    until = first.to_vec();
                    earlier = self.sled.range(table..until.as_slice());
                }
                _ => return Ok(None),
            }
        }
    }

    /// Adds blocks whose rows have keys in `first..=last`, unless that range is in use. Returns whether it did. The blocks
    /// survive a crash if any later change does. No change may be applied during the call.
    pub(super) fn ingest(&self, first: &[u8], last: &[u8], blocks: &[EncodedBlock]) -> sled::Result<bool> {
        // The range may look empty although it has hidden keys, or lies between two keys of a block.
        let is_used = self.sled.range(first..=last).next().transpose()?.is_some()
            || self
                .range(first, Some(&[last, &[0]].concat()))
                .next()
                .transpose()?
                .is_some()
            || self.imports.overlaps(first, last)?;
        if is_used {
            return Ok(false);
        }
        // The blocks are durable before sled refers to them. A crash in between leaves only unused bytes.
        let entries = self.imports.append(blocks)?;
        for (offset, entry) in &entries {
            self.import_index.insert(offset.to_be_bytes(), entry.as_slice())?;
        }
        self.imports.publish(entries)?;
        Ok(true)
    }

    /// Applies changes atomically.
    pub(super) fn apply(&self, changes: Vec<Change>) -> sled::Result<()> {
        let (mut batch, count) = (sled::Batch::default(), changes.len());
        for (key, value) in changes {
            if let Some(value) = value {
                batch.insert(key, value);
            } else if let Some(hidden) = self.get_from_files(&key)? {
                let bytes = (key.len() + hidden.len()) as u64;
                self.hidden_bytes.fetch_add(bytes, atomic::Ordering::Relaxed);
                batch.insert(key, Vec::<u8>::new());
            } else {
                batch.remove(key);
            }
        }
        self.apply_batch(batch, count)
    }

    /// Works like [`Self::apply`] while the base file is being written, so that it may come to hold any key.
    pub(super) fn apply_early(&self, changes: &[Change]) -> sled::Result<()> {
        let mut batch = sled::Batch::default();
        for (key, value) in changes {
            batch.insert(key.clone(), value.clone().unwrap_or_default());
        }
        self.apply_batch(batch, changes.len())
    }

    /// Applies a batch of `count` changes, then performs dummy reads so that sled frees memory.
    ///
    /// sled reclaims a little memory on every 128th operation, and a batch counts as one operation. Without the reads,
    /// each row would leak 4 kB (`findings/sled_batches_keep_memory.sh`).
    fn apply_batch(&self, batch: sled::Batch, count: usize) -> sled::Result<()> {
        self.sled.apply_batch(batch)?;
        (0..count.max(limits::ROWS_OPERATIONS_MIN)).try_for_each(|_| self.sled.contains_key(b"").map(drop))
    }
}

enum Source<'a> {
    Sled(sled::Iter),
    File(Cursor<'a>),
}

/// The pairs of a key range, merged from sled and the two files.
pub(super) struct Pairs<'a> {
    /// The sources in order of precedence. Each is `None` once it is exhausted.
    sources: [Option<Source<'a>>; 3],
    /// The next pair of each source, if it has been read.
    heads: [Option<Pair>; 3],
    until: Option<IVec>,
}

impl Pairs<'_> {
    fn look_ahead(&mut self) -> sled::Result<()> {
        for (source, head) in self
            .sources
            .iter_mut()
            .zip(&mut self.heads)
            .filter(|(_, head)| head.is_none())
        {
            let next = match source {
                Some(Source::Sled(pairs)) => pairs.next().transpose()?,
                Some(Source::File(cursor)) => cursor.advance()?,
                None => continue,
            };
            *head = next.filter(|(key, _)| self.until.as_ref().is_none_or(|until| key < until));
            if head.is_none() {
                *source = None;
            }
        }
        Ok(())
    }
}

impl Iterator for Pairs<'_> {
    type Item = sled::Result<Pair>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Err(error) = self.look_ahead() {
                return Some(Err(error));
            }
            // Among equal keys, `min_by_key` returns the first.
            let (key, value) = self.heads.iter().flatten().min_by_key(|(key, _)| key)?.clone();
            for head in &mut self.heads {
                head.take_if(|(other, _)| *other == key);
            }
            if !value.is_empty() {
                return Some(Ok((key, value)));
            }
        }
    }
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
            for name in [BASE_FILE, IMPORT_FILE] {
                let _ = shrink(&path.join(name));
            }
            fs::remove_dir_all(path)?;
        }
    }
    Ok(())
}

/// Frees most of a large file in steps, because freeing it at once would delay the log's flushes.
fn shrink(path: &Path) -> io::Result<()> {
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

fn open_sled(path: &Path) -> io::Result<sled::Db> {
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
