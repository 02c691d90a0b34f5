//! Opens the row store, and quarantines it if it is damaged.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::{Condvar, Mutex, RwLock};

use super::super::durable_file::{FailStop, create_directory, sync_dir};
use super::super::encryption::StorageKey;
use super::super::{StorageError, instruments, is_full, rows_codec};
use super::database::{self, Database, run_sled};
use super::{Queue, RowsOpened, Shared, SledRows, SyncState, compaction, verify, writer};
use crate::state_machine::ShardId;

const LOCK_FILE: &str = "lock";

impl SledRows {
    /// Opens the row store in `folder`, or creates it if it never existed. A damaged store is quarantined and replaced
    /// with an empty one.
    ///
    /// # Errors
    ///
    /// Returns [`StorageError::InUse`] if the store is already open. Returns [`StorageError::Io`] if an I/O operation
    /// fails or the store's schema is unsupported.
    pub fn open(folder: &Path) -> Result<RowsOpened, StorageError> {
        Self::open_with_key(folder, None)
    }

    /// Works like [`Self::open`] for an encrypted store. One that is not encrypted yet is rewritten first.
    pub(crate) fn open_with_key(folder: &Path, key: Option<StorageKey>) -> Result<RowsOpened, StorageError> {
        let failed = |source| StorageError::Io {
            folder: folder.to_owned(),
            source,
        };
        create_directory(folder).map_err(failed)?;
        let lock = lock(folder)?;
        let error = match open_current(folder, key.clone()) {
            Ok(Some((db, applied))) => {
                return Self::start(folder, db, applied, lock, key)
                    .map(RowsOpened::Ready)
                    .map_err(failed);
            }
            Ok(None) => return Self::create(folder, lock, key).map(RowsOpened::Ready).map_err(failed),
            Err(error) if is_damage(&error) => error,
            Err(error) => return Err(failed(error)),
        };
        instruments::corruption("kv");
        let quarantine = quarantine(folder).map_err(failed)?;
        tracing::error!(folder = %folder.display(), %error, "the row store is damaged and must be rebuilt");
        let rows = Self::create(folder, lock, key).map_err(failed)?;
        Ok(RowsOpened::Resync {
            rows,
            quarantine,
            reason: error.to_string(),
        })
    }

    /// Returns whether a process has the store in `folder` open. Changes nothing.
    pub(crate) fn is_in_use(folder: &Path) -> io::Result<bool> {
        let file = match File::open(folder.join(LOCK_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            opened => opened?,
        };
        // The lock is released at once, because it would keep the node from starting.
        match rustix::fs::flock(&file, rustix::fs::FlockOperation::NonBlockingLockShared) {
            Ok(()) => Ok(false),
            Err(rustix::io::Errno::WOULDBLOCK) => Ok(true),
            Err(error) => Err(error.into()),
        }
    }

    /// Checks that `folder` has a store, and that the store has its main files. Changes nothing.
    pub(crate) fn check_present(folder: &Path) -> io::Result<()> {
        let missing = || {
            let (what, path) = ("the key-value store".to_owned(), folder.to_owned());
            io::Error::from(StorageError::Missing { what, path })
        };
        if !folder.try_exists()? {
            return Err(missing());
        }
        let generation = database::read_current(folder)?.ok_or_else(missing)?;
        let path = database::directory(folder, generation);
        database::check_data_file(&path)?;
        if generation > 0 && !path.join(database::BASE_FILE).try_exists()? {
            return Err(rows_codec::damaged("the row store's base file is missing"));
        }
        Ok(())
    }

    /// Returns whether no shard has durable rows.
    pub(crate) fn is_empty(&self) -> bool {
        self.shared.durable.read().values().all(|index| *index == 0)
    }

    /// Returns how many keys of rows were written to sled or removed from it since the store was opened.
    pub fn sled_keys_written(&self) -> u64 {
        self.shared.writing.lock().sled_keys
    }

    fn create(folder: &Path, lock: File, key: Option<StorageKey>) -> io::Result<Self> {
        // If an earlier creation was interrupted, its files hold no acknowledged data.
        database::remove_generations(folder, None)?;
        let db = Database::create(folder, 0, key.clone())?;
        run_sled(|| db.write_schema())?;
        let rows = Self::start(folder, db, BTreeMap::new(), lock, key)?;
        database::prepare_switch(folder, 0)?;
        database::commit_switch(folder)?;
        Ok(rows)
    }

    /// Syncs the database, so that everything an earlier process wrote is durable, and starts the background threads.
    fn start(
        folder: &Path,
        db: Database,
        applied: BTreeMap<ShardId, u64>,
        lock: File,
        storage_key: Option<StorageKey>,
    ) -> io::Result<Self> {
        verify::clear_suspect(folder);
        let queue = Queue {
            applied_queued: applied.clone(),
            newest_row: applied.clone(),
            applied_written: applied,
            ..Queue::default()
        };
        let shared = Arc::new(Shared {
            folder: folder.to_owned(),
            storage_key,
            database: RwLock::new(Arc::new(db)),
            queue: Mutex::new(queue),
            writing: Mutex::default(),
            is_closing: AtomicBool::new(false),
            may_use_lsm: AtomicBool::new(false),
            pins: RwLock::default(),
            work: Condvar::new(),
            hurry: Condvar::new(),
            written: Condvar::new(),
            sync: Mutex::new(SyncState::default()),
            synced: Condvar::new(),
            durable: RwLock::default(),
            fail_stop: FailStop::default(),
        });
        shared.sync()?;
        compaction::encrypt(&shared)?;
        let for_writer = shared.clone();
        let writer = thread::Builder::new()
            .name("rows-writer".to_owned())
            .spawn(move || writer::run(&for_writer))?;
        let for_compactor = shared.clone();
        let mut rows = Self {
            shared,
            writer: Some(writer),
            compactor: None,
            _lock: lock,
        };
        let compactor = thread::Builder::new()
            .name("rows-compactor".to_owned())
            .spawn(move || compaction::run(&for_compactor))?;
        rows.compactor = Some(compactor);
        Ok(rows)
    }
}

/// Takes an exclusive lock on the directory. sled has its own lock, but no distinct error for a conflict.
fn lock(folder: &Path) -> Result<File, StorageError> {
    let failed = |source| StorageError::Io {
        folder: folder.to_owned(),
        source,
    };
    let path = folder.join(LOCK_FILE);
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)
        .map_err(failed)?;
    match rustix::fs::flock(&file, rustix::fs::FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(file),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(StorageError::InUse {
            folder: folder.to_owned(),
        }),
        Err(error) => Err(failed(error.into())),
    }
}

/// Opens the current generation, and returns it with each shard's applied index. Returns `None` for a new store.
fn open_current(folder: &Path, key: Option<StorageKey>) -> io::Result<Option<(Database, BTreeMap<ShardId, u64>)>> {
    let Some(generation) = database::read_current(folder)? else {
        return Ok(None);
    };
    // Leftovers go first, because opening needs space. If the number names no directory, it may be what is damaged.
    if database::directory(folder, generation).is_dir() {
        // An earlier process may have stopped before its switch to this generation was durable.
        sync_dir(folder)?;
        database::remove_generations(folder, Some(generation))?;
    }
    let db = Database::open(folder, generation, key)?;
    verify::verify_suspect(folder, &db)?;
    let applied = read_applied(&db)?;
    Ok(Some((db, applied)))
}

/// Returns the applied index of every shard that has one.
fn read_applied(db: &Database) -> io::Result<BTreeMap<ShardId, u64>> {
    let mut applied = BTreeMap::new();
    let mut from = vec![0; 4];
    while let Some((key, stored)) = run_sled(|| db.range(&from, None).next().transpose())? {
        if let Some(shard) = key.first_chunk::<4>() {
            let shard = ShardId(u32::from_be_bytes(*shard));
            if key.len() == 4 {
                applied.insert(shard, rows_codec::read_number(&stored)?);
            }
            let Some(next) = rows_codec::shard_end(shard) else {
                break;
            };
            from = next.to_vec();
        } else {
            from = [&*key, &[0]].concat();
        }
    }
    Ok(applied)
}

/// Returns whether `error` indicates damaged data rather than a system failure.
fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof) && !is_full(error)
}

/// Sets the directories of all generations aside, and returns the new path of the oldest.
fn quarantine(folder: &Path) -> io::Result<Option<PathBuf>> {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut oldest = None;
    for generation in database::generations(folder)? {
        let path = database::directory(folder, generation);
        let aside = path.with_extension(format!("damaged-{}", since_epoch.as_millis()));
        fs::rename(path, &aside)?;
        oldest = oldest.or(Some(aside));
    }
    sync_dir(folder)?;
    Ok(oldest)
}
