//! One generation of the row store: a sled database with the recent changes, on top of an immutable base file.
//!
//! An empty value in sled hides a key of the base file. No stored value is empty. Generation 0 has no base file.

use std::cmp::Ordering;
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{self, AtomicU64};
use std::thread;
use std::time::{Duration, Instant};

use sled::IVec;

use super::super::durable_file::{self, create_directory, forget_cached, sync_dir};
use super::super::rows_codec;
use super::base::{Base, Cursor, Pair};
use crate::limits;

/// The directory of generation 0. Later generations append a hyphen and their number.
const SLED_DIR: &str = "sled";
/// sled's data file within a generation's directory.
const SLED_FILE: &str = "db";
/// The base file within a generation's directory.
pub(super) const BASE_FILE: &str = "base";
/// The file that holds the number of the current generation. It also distinguishes a store whose files were lost from
/// a new one.
const CURRENT_FILE: &str = "rows-created";
/// How long to wait for a closed sled instance to release its file lock.
const SLED_RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// A key and its new value, or `None` to remove it.
pub(super) type Change = (IVec, Option<IVec>);

pub(super) struct Database {
    pub(super) generation: u64,
    sled: sled::Db,
    /// A second descriptor for sled's data file, used for fdatasync.
    pub(super) file: File,
    base: Option<Base>,
    /// The uncompressed size of what was removed from the base file since the database was opened.
    hidden_bytes: AtomicU64,
}

impl Database {
    /// Opens a new generation, whose base file must be complete. It is valid only after [`Self::write_schema`].
    pub(super) fn create(folder: &Path, generation: u64) -> io::Result<Self> {
        let path = directory(folder, generation);
        create_directory(&path)?;
        let database = Self::load(&path, generation)?;
        sync_dir(&path)?;
        Ok(database)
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
        Ok(database)
    }

    fn load(path: &Path, generation: u64) -> io::Result<Self> {
        let base = (generation > 0).then(|| Base::open(&path.join(BASE_FILE)));
        let base = base.transpose()?;
        let sled = open_sled(path)?;
        Ok(Self {
            generation,
            sled,
            file: durable_file::open(&path.join(SLED_FILE))?,
            base,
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

    pub(super) fn base_bytes(&self) -> u64 {
        self.base.as_ref().map_or(0, Base::bytes)
    }

    pub(super) fn bytes(&self) -> sled::Result<u64> {
        Ok(self.sled.size_on_disk()? + self.base_bytes())
    }

    /// Estimates how many bytes a compaction would fold into the base file or free.
    pub(super) fn uncompacted_bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len() + self.hidden_bytes.load(atomic::Ordering::Relaxed))
    }

    fn get_from_base(&self, key: &[u8]) -> io::Result<Option<IVec>> {
        self.base.as_ref().map_or(Ok(None), |base| base.get(key))
    }

    pub(super) fn get(&self, key: &[u8]) -> sled::Result<Option<IVec>> {
        match self.sled.get(key)? {
            Some(value) => Ok(Some(value).filter(|value| !value.is_empty())),
            None => Ok(self.get_from_base(key)?),
        }
    }

    /// Returns the pairs from `from` up to but not including `until`. Give a tight bound, because the iterator must
    /// step over every hidden key to find the next one.
    pub(super) fn range(&self, from: &[u8], until: Option<&[u8]>) -> Pairs<'_> {
        let end = until.map_or(Bound::Unbounded, Bound::Excluded);
        Pairs {
            recent: Some(self.sled.range::<&[u8], _>((Bound::Included(from), end))),
            base: self.base.as_ref().map(|base| base.cursor(from)),
            until: until.map(IVec::from),
            next_recent: None,
            next_base: None,
        }
    }

    /// Returns the key of the last run (consecutive rows stored as one value) that starts at or before `key` in the same
    /// table. May return `None` instead of a run that cannot reach `key`.
    pub(super) fn run_before(&self, key: &[u8]) -> sled::Result<Option<IVec>> {
        let (table, mut until) = (&key[..5], [key, &[0]].concat());
        let mut earlier = self.sled.range(table..=key);
        loop {
            let recent = earlier.next_back().transpose()?;
            let base = self.base.as_ref().map_or(Ok(None), |base| base.before(&until))?;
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

    /// Applies changes atomically, then performs dummy reads so that sled frees memory.
    ///
    /// sled reclaims a little memory on every 128th operation, and a batch counts as one operation. Without the reads,
    /// each row would leak 4 kB (`findings/sled_batches_keep_memory.sh`).
    pub(super) fn apply(&self, changes: Vec<Change>) -> sled::Result<()> {
        let (mut batch, count) = (sled::Batch::default(), changes.len());
        for (key, value) in changes {
            if let Some(value) = value {
                batch.insert(key, value);
            } else if let Some(hidden) = self.get_from_base(&key)? {
                let bytes = (key.len() + hidden.len()) as u64;
                self.hidden_bytes.fetch_add(bytes, atomic::Ordering::Relaxed);
                batch.insert(key, Vec::<u8>::new());
            } else {
                batch.remove(key);
            }
        }
        self.sled.apply_batch(batch)?;
        (0..count.max(limits::ROWS_OPERATIONS_MIN)).try_for_each(|_| self.sled.contains_key(b"").map(drop))
    }
}

/// The pairs of a key range, merged from sled and the base file. Each source is `None` once it is exhausted.
pub(super) struct Pairs<'a> {
    recent: Option<sled::Iter>,
    base: Option<Cursor<'a>>,
    until: Option<IVec>,
    next_recent: Option<Pair>,
    next_base: Option<Pair>,
}

impl Pairs<'_> {
    fn look_ahead(&mut self) -> sled::Result<()> {
        if self.next_recent.is_none()
            && let Some(recent) = &mut self.recent
        {
            self.next_recent = recent.next().transpose()?;
            if self.next_recent.is_none() {
                self.recent = None;
            }
        }
        if self.next_base.is_none()
            && let Some(base) = &mut self.base
        {
            let (next, until) = (base.advance()?, self.until.as_ref());
            self.next_base = next.filter(|(key, _)| until.is_none_or(|until| key < until));
            if self.next_base.is_none() {
                self.base = None;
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
            let order = match (&self.next_recent, &self.next_base) {
                (Some((recent, _)), Some((base, _))) => recent[..].cmp(&base[..]),
                (Some(_), None) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            match order {
                Ordering::Greater => return self.next_base.take().map(Ok),
                Ordering::Equal => self.next_base = None,
                Ordering::Less => {}
            }
            if let Some(pair) = self.next_recent.take().filter(|(_, value)| !value.is_empty()) {
                return Some(Ok(pair));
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

/// Returns the current generation, or `None` if the store was never created completely.
pub(super) fn read_current(folder: &Path) -> io::Result<Option<u64>> {
    let content = match fs::read(folder.join(CURRENT_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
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

/// Atomically and durably makes `generation` the current one. After an error, either one may be current.
pub(super) fn write_current(folder: &Path, generation: u64) -> io::Result<()> {
    let path = folder.join(CURRENT_FILE);
    let temporary = path.with_extension("new");
    let mut file = durable_file::retry_on_fd_exhaustion(|| File::create(&temporary))?;
    file.write_all(generation.to_string().as_bytes())?;
    file.sync_all()?;
    fs::rename(temporary, path)?;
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
