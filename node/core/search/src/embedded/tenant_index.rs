//! One tenant's open tantivy index.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use runtime::wrapping::StorageKey;
use serde::{Deserialize, Serialize};
use tantivy::directory::RamDirectory;
use tantivy::index::SegmentId;
use tantivy::indexer::{IndexWriterOptions, LogMergePolicy};
use tantivy::{Index, IndexReader, IndexSettings, IndexWriter, ReloadPolicy, TantivyError, Term};

use super::collector::collect;
use super::directory::CheckpointedDirectory;
use super::disk::Disk;
use super::integrity;
use super::schema::{self, Fields};
use super::zones::ZoneCache;
use crate::document::{Change, Position};
use crate::plan::{Hits, Operation, Plan};
use crate::record::VERSION;

/// The payload of a commit.
#[derive(Serialize, Deserialize)]
pub(super) struct Payload {
    pub(super) version: u32,
    pub(super) position: Position,
}

pub(super) struct TenantIndex {
    pub(super) fields: Fields,
    pub(super) reader: IndexReader,
    index: Index,
    zones: ZoneCache,
    /// `None` if the index is in memory.
    directory: Option<CheckpointedDirectory>,
    /// The writer and the time of its last use. It owns all threads, so it exists only while the tenant writes. The
    /// lock also orders reloads, so that an older commit never replaces a newer one in the reader.
    writer: Mutex<Option<(IndexWriter, Instant)>>,
    position: Mutex<Option<Position>>,
}

impl TenantIndex {
    /// Creates an empty index in a new directory, or in memory.
    pub(super) fn create(path: Option<&Path>, key: Option<&StorageKey>) -> tantivy::Result<Self> {
        let (schema, _) = schema::build();
        let settings = IndexSettings {
            docstore_compress_dedicated_thread: false,
            ..IndexSettings::default()
        };
        let Some(path) = path else {
            return Self::new(Index::create(RamDirectory::create(), schema, settings)?, None);
        };
        fs::create_dir_all(path)?;
        let directory = CheckpointedDirectory::open(Disk::open(path, key)?)?;
        let index = Index::create(directory.clone(), schema, settings)?;
        directory.checkpoint()?;
        Self::new(index, Some(directory))
    }

    /// Opens the last checkpoint of an existing index.
    pub(super) fn open(disk: Disk) -> tantivy::Result<Self> {
        let directory = CheckpointedDirectory::open(disk)?;
        let mut index = Index::open(directory.clone())?;
        // A crash leaves the files of the commits after the checkpoint, and new commits would reuse some of their names.
        let live: HashSet<PathBuf> = index.load_metas()?.list_segment_files();
        index.directory_mut().garbage_collect(|| live)?;
        directory.checkpoint()?;
        Self::new(index, Some(directory))
    }

    fn new(index: Index, directory: Option<CheckpointedDirectory>) -> tantivy::Result<Self> {
        let (schema, fields) = schema::build();
        let payload = index.load_metas()?.payload;
        let payload: Option<Payload> = payload.as_deref().map(serde_json::from_str).transpose()?;
        if index.schema() != schema || payload.as_ref().is_some_and(|payload| payload.version != VERSION) {
            return Err(TantivyError::SchemaError("the index has another version".to_owned()));
        }
        Ok(Self {
            fields,
            reader: open_reader(&index)?,
            index,
            zones: ZoneCache::default(),
            directory,
            writer: Mutex::new(None),
            position: Mutex::new(payload.map(|payload| payload.position)),
        })
    }

    pub(super) fn position(&self) -> Option<Position> {
        self.position.lock().clone()
    }

    pub(super) fn search(&self, plan: &Plan) -> tantivy::Result<Hits> {
        collect(&self.reader.searcher(), &self.fields, &self.zones, plan)
    }

    pub(super) fn apply(&self, changes: Vec<Change>, position: Position) -> tantivy::Result<()> {
        let payload = Payload {
            version: VERSION,
            position,
        };
        self.with_writer(|writer| {
            let keyword = |key: &str| Term::from_field_text(self.fields.keywords, key);
            for change in changes {
                match Operation::new(change) {
                    Operation::Put(record) => {
                        writer.delete_term(keyword(&record.key));
                        writer.add_document(self.fields.document(&record))?
                    }
                    Operation::Delete(key) => writer.delete_term(keyword(&key)),
                    Operation::DeleteMatching(condition) => writer.delete_query(self.fields.query(&condition))?,
                };
            }
            let mut commit = writer.prepare_commit()?;
            commit.set_payload(&serde_json::to_string(&payload)?);
            commit.commit()?;
            self.reader.reload()?;
            *self.position.lock() = Some(payload.position);
            Ok(())
        })
    }

    /// Runs a job with the writer. If the job fails, the writer is dropped along with its uncommitted changes.
    fn with_writer<T>(&self, job: impl FnOnce(&mut IndexWriter) -> tantivy::Result<T>) -> tantivy::Result<T> {
        let mut guard = self.writer.lock();
        let mut writer = match guard.take() {
            Some((writer, _)) => writer,
            None => self.open_writer()?,
        };
        let output = job(&mut writer)?;
        *guard = Some((writer, Instant::now()));
        Ok(output)
    }

    fn open_writer(&self) -> tantivy::Result<IndexWriter> {
        // The defaults are one indexing thread and the smallest arena. The second merge thread keeps the number of
        // small segments down during a long merge.
        let options = IndexWriterOptions::builder().num_merge_threads(2).build();
        let writer: IndexWriter = self.index.writer_with_options(options)?;

        // Every commit adds a tiny segment. By default, these would be merged again and again with segments of up to
        // 10,000 documents. The upper limit bounds the time and the temporary disk space of a merge.
        let mut policy = LogMergePolicy::default();
        policy.set_min_layer_size(64);
        policy.set_level_log_size(2.0);
        policy.set_min_num_segments(6);
        policy.set_max_docs_before_merge(500_000);
        policy.set_del_docs_ratio_before_merge(0.25);
        writer.set_merge_policy(Box::new(policy));

        // A new writer reuses the last commit's operation number, so a merge would take a first deletion as committed.
        writer.run(Vec::new())?;
        // A failed writer can leave files behind.
        writer.garbage_collect_files().wait()?;
        Ok(writer)
    }

    /// Finishes the running merges and stops the writer's threads, if it has been idle for the given time.
    fn close_writer(&self, idle: Duration) -> tantivy::Result<()> {
        let mut guard = self.writer.lock();
        if let Some((writer, _)) = guard.take_if(|(_, last_used)| last_used.elapsed() >= idle) {
            writer.wait_merging_threads()?;
            self.reader.reload()?;
        }
        Ok(())
    }

    pub(super) fn checkpoint(&self) -> tantivy::Result<()> {
        Ok(self
            .directory
            .as_ref()
            .map_or(Ok(()), CheckpointedDirectory::checkpoint)?)
    }

    /// Writes a checkpoint, and calls `read` with the directory before the next one can change it. Returns `None` if the
    /// index is in memory.
    pub(super) fn with_checkpoint<T>(&self, read: fn(&Disk) -> tantivy::Result<T>) -> tantivy::Result<Option<T>> {
        self.checkpoint()?;
        let directory = self.directory.as_ref();
        directory.map(|directory| directory.hold_checkpoint(read)).transpose()
    }

    /// Makes the latest changes durable, and closes the writer if it has been idle for the given time.
    pub(super) fn maintain(&self, idle: Duration) -> tantivy::Result<()> {
        self.close_writer(idle)?;
        self.checkpoint()
    }

    /// Returns whether the index can be dropped without losing anything.
    pub(super) fn is_durable(&self) -> bool {
        let has_no_writer = self.writer.try_lock().is_some_and(|writer| writer.is_none());
        has_no_writer && self.directory.as_ref().is_some_and(|directory| !directory.is_dirty())
    }

    /// Rewrites the segments that have deleted documents. Searches and writes continue in the meantime.
    pub(super) fn purge(&self) -> tantivy::Result<()> {
        // A merge would give corrupt data a valid checksum.
        self.verify()?;
        // A merge that is already running may have copied documents that were deleted since.
        self.close_writer(Duration::ZERO)?;
        let segments = self.index.searchable_segment_metas()?.into_iter();
        let outdated: Vec<SegmentId> = segments
            .filter(|meta| meta.has_deletes())
            .map(|meta| meta.id())
            .collect();
        for &segment in &outdated {
            let merged = self.with_writer(|writer| Ok(writer.merge(&[segment])))?.wait();
            // The merge also fails if another one replaced the segment first.
            if self.index.searchable_segment_ids()?.contains(&segment) {
                merged?;
            }
        }
        if !outdated.is_empty() {
            self.collect_garbage()?;
        }
        self.checkpoint()
    }

    /// Deletes the files that the latest commit does not need, or leaves them for the next checkpoint to delete.
    pub(super) fn collect_garbage(&self) -> tantivy::Result<()> {
        self.with_writer(|writer| {
            self.reader.reload()?;
            writer.garbage_collect_files().wait().map(drop)
        })
    }

    /// Reads all files and checks their checksums.
    pub(super) fn verify(&self) -> tantivy::Result<()> {
        self.verify_up_to(u64::MAX)?;
        open_reader(&self.index).map(drop)
    }

    /// Checks the smallest files that together have at most `bytes`. A missing file is always among them.
    pub(super) fn verify_up_to(&self, mut bytes: u64) -> tantivy::Result<()> {
        for (size, file) in self.files()? {
            let Some(rest) = bytes.checked_sub(size) else {
                break;
            };
            bytes = rest;
            self.verify_file(&file)?;
        }
        Ok(())
    }

    /// Returns the size and the name of each file of the latest commit, smallest first.
    pub(super) fn files(&self) -> tantivy::Result<Vec<(u64, PathBuf)>> {
        let Some(directory) = &self.directory else {
            return Ok(Vec::new());
        };
        let size = |file: &Path| fs::metadata(directory.disk().path.join(file)).map_or(0, |about| about.len());
        let names = integrity::required_files(&self.index.load_metas()?);
        let mut files: Vec<_> = names.into_iter().map(|file| (size(&file), file)).collect();
        files.sort_unstable();
        Ok(files)
    }

    /// Checks one of [`Self::files`], unless a later commit has deleted it.
    pub(super) fn verify_file(&self, file: &Path) -> tantivy::Result<()> {
        let Some(directory) = &self.directory else {
            return Ok(());
        };
        let exists = integrity::verify(&directory.disk().reopen()?, file)?;
        if !exists && integrity::required_files(&self.index.load_metas()?).contains(file) {
            return Err(integrity::corrupt(file));
        }
        Ok(())
    }

    /// Returns `false` if the index was closed, or its directory was deleted or lost a write.
    pub(super) fn is_usable(&self) -> bool {
        self.directory.as_ref().is_none_or(CheckpointedDirectory::is_usable)
    }

    /// Stops all writes to the directory, even from threads that still use the index.
    pub(super) fn close(&self) {
        if let Some(directory) = &self.directory {
            directory.close();
        }
    }
}

impl Drop for TenantIndex {
    fn drop(&mut self) {
        self.close();
    }
}

fn open_reader(index: &Index) -> tantivy::Result<IndexReader> {
    index
        .reader_builder()
        .reload_policy(ReloadPolicy::Manual)
        .doc_store_cache_num_blocks(1)
        .try_into()
}
