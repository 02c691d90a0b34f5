//! Opens the row store, and quarantines it if it is damaged.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::{Condvar, Mutex, RwLock};

use super::super::durable_file::{FailStop, create_directory, forget_cached, sync_dir};
use super::super::{StorageError, instruments, is_full, rows_codec};
use super::{Queue, RowsOpened, Shared, SledRows, SyncState, run_sled, writer};
use crate::limits;
use crate::state_machine::ShardId;

/// The subdirectory that holds sled's files.
const SLED_DIR: &str = "sled";
/// sled's data file within [`SLED_DIR`].
const SLED_FILE: &str = "db";
/// A marker file that distinguishes a store whose files were lost from a new one.
const CREATED_MARK: &str = "rows-created";
const LOCK_FILE: &str = "lock";
/// How long to wait for a closed sled instance to release its file lock.
const SLED_RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

impl SledRows {
    /// Opens the row store in `folder`, or creates it if it never existed. A damaged store is quarantined and replaced
    /// with an empty one.
    ///
    /// # Errors
    ///
    /// Returns [`StorageError::InUse`] if the store is already open. Returns [`StorageError::Io`] if an I/O operation
    /// fails or the store's schema is unsupported.
    pub fn open(folder: &Path) -> Result<RowsOpened, StorageError> {
        let failed = |source| StorageError::Io {
            folder: folder.to_owned(),
            source,
        };
        create_directory(folder).map_err(failed)?;
        let lock = lock(folder)?;
        let path = folder.join(SLED_DIR);
        let mark = folder.join(CREATED_MARK);
        if !mark.exists() {
            if path.exists() {
                // Creation was interrupted, so the store holds no acknowledged data.
                fs::remove_dir_all(&path).map_err(failed)?;
            }
            let rows = Self::create(&path, lock).map_err(failed)?;
            fs::write(&mark, b"").and_then(|()| sync_dir(folder)).map_err(failed)?;
            return Ok(RowsOpened::Ready(rows));
        }
        let error = match open_existing(&path) {
            Ok((db, applied)) => {
                return Self::start(&path, db, applied, lock)
                    .map(RowsOpened::Ready)
                    .map_err(failed);
            }
            Err(error) if is_damage(&error) => error,
            Err(error) => return Err(failed(error)),
        };
        instruments::corruption("kv");
        let quarantine = quarantine(&path).map_err(failed)?;
        tracing::error!(folder = %folder.display(), %error, "the row store is damaged and must be rebuilt");
        let rows = Self::create(&path, lock).map_err(failed)?;
        Ok(RowsOpened::Resync {
            rows,
            quarantine,
            reason: error.to_string(),
        })
    }

    fn create(path: &Path, lock: File) -> io::Result<Self> {
        create_directory(path)?;
        let db = open_sled(path)?;
        run_sled(|| db.insert(rows_codec::SCHEMA_KEY, &rows_codec::SCHEMA.to_be_bytes()))?;
        let rows = Self::start(path, db, BTreeMap::new(), lock)?;
        sync_dir(path)?;
        Ok(rows)
    }

    /// Syncs the database, so that everything an earlier process wrote is durable, and starts the writer thread.
    fn start(path: &Path, db: sled::Db, applied: BTreeMap<ShardId, u64>, lock: File) -> io::Result<Self> {
        let file = File::open(path.join(SLED_FILE))?;
        let queue = Queue {
            applied_queued: applied.clone(),
            newest_row: applied.clone(),
            applied_written: applied,
            ..Queue::default()
        };
        let shared = Arc::new(Shared {
            db,
            file,
            queue: Mutex::new(queue),
            writing: Mutex::new(()),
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
        let for_writer = shared.clone();
        let writer = thread::Builder::new()
            .name("rows-writer".to_owned())
            .spawn(move || writer::run(&for_writer))?;
        Ok(Self {
            shared,
            writer: Some(writer),
            _lock: lock,
        })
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

/// Opens an existing database, checks its schema, and returns it with each shard's applied index.
fn open_existing(path: &Path) -> io::Result<(sled::Db, BTreeMap<ShardId, u64>)> {
    let file_bytes = fs::metadata(path.join(SLED_FILE)).map(|metadata| metadata.len());
    match file_bytes {
        Ok(bytes) if bytes > 0 => {}
        Ok(_) => return Err(rows_codec::damaged("the row store's data file is empty")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(rows_codec::damaged("the row store's data file is missing"));
        }
        Err(error) => return Err(error),
    }
    forget_cached(&path.join(SLED_FILE))?;
    let db = open_sled(path)?;
    let schema = run_sled(|| db.get(rows_codec::SCHEMA_KEY))?;
    let schema = schema.ok_or_else(|| rows_codec::damaged("the row store's schema version is missing"))?;
    if *schema != rows_codec::SCHEMA.to_be_bytes() {
        // Not reported as damage, because an older build must not quarantine a newer store.
        return Err(io::Error::new(
            io::ErrorKind::Unsupported,
            format!("the row store has schema version {schema:?}, which this build does not support"),
        ));
    }
    let applied = read_applied(&db)?;
    Ok((db, applied))
}

/// Returns the applied index of every shard that has one.
fn read_applied(db: &sled::Db) -> io::Result<BTreeMap<ShardId, u64>> {
    let mut applied = BTreeMap::new();
    let mut from = vec![0; 4];
    while let Some((key, stored)) = run_sled(|| db.range(from.clone()..).next().transpose())? {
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

fn quarantine(path: &Path) -> io::Result<Option<PathBuf>> {
    if !path.exists() {
        return Ok(None);
    }
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let aside = path.with_extension(format!("damaged-{}", since_epoch.as_millis()));
    fs::rename(path, &aside)?;
    sync_dir(path.parent().unwrap_or(Path::new(".")))?;
    Ok(Some(aside))
}
