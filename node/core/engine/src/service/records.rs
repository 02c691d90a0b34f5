//! The replicated state of features: typed records, and transactions that change them together with a core command.
//!
//! A record is JSON under a tenant, a collection and a key. The state holds only keys and versions
//! ([`routing::platform::records`]). Values are compressed, encrypted and stored as rows of 64 KiB that are never
//! overwritten. A large write stages its parts one command at a time, and its last command checks the expected versions
//! and switches all keys at once. A reader that finds a part missing starts over. Later writes free abandoned parts and
//! the records of erased conversations. A sink that names a `collection` runs on the leader while it is not empty.
//!
//! A [`Transaction`] adds a core command, transcript entries, events and the records of a [`ConversationCollection`].
//! These need log version 2, and fail with `feature_not_enabled` until the cluster has enabled it.
//!
//! The store checks no permissions and writes no audit records.
//!
//! ```no_run
//! use engine::service::records::{Collection, RecordStore};
//!
//! const VOTES: Collection<u64> = Collection::new("example.votes");
//!
//! async fn vote(store: &RecordStore) -> Result<u64, runtime::problem::Problem> {
//!     Ok(store.update(VOTES, "yes", |old| Ok(old.unwrap_or(0) + 1)).await?.value)
//! }
//! ```

mod batch;
mod transaction;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use backon::{ExponentialBuilder, Retryable};
use routing::command::{Command, IdempotencyKey, TRANSACTIONS_VERSION};
use routing::conversation::files::parts;
use routing::ids::{ConversationId, TenantId};
use routing::limits::FILE_PART_MAX_BYTES;
use routing::platform::holds::HoldTarget;
pub use routing::platform::records::KeyRange;
use routing::platform::records::{RecordHead, RecordWrite};
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::batch::{Batch, Collection};
pub use self::transaction::{ConversationCollection, Transaction};
use crate::executor::CommandExecutor;
use crate::query::{IsHeld, RecordHeads, RecordParts, RecordsOf};

/// The number of keys that one query reads under the state's lock.
const PAGE_RECORDS: usize = 256;
/// The number of bytes after which a query takes no further parts.
const READ_BYTES: u64 = 256 << 10;
/// How often a read starts over because the record was replaced while its parts were read.
const READ_ATTEMPTS: usize = 20;
const CONFLICT_BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(2))
    .with_max_delay(Duration::from_millis(50))
    .with_max_times(19)
    .with_jitter();

const _: () = assert!(
    PAGE_RECORDS as u64 * routing::limits::CONVERSATION_RECORD_MAX_BYTES <= cluster::limits::FRAME_MAX_BYTES as u64 / 2,
    "a page of conversations' records must fit into a frame"
);

type Heads = Vec<(String, RecordHead)>;

/// A stored value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record<T> {
    /// The key within the collection.
    pub key: String,
    /// The number of the write that stored the value. It only increases, even if the record is deleted in between.
    pub version: u64,
    /// The value.
    pub value: T,
}

/// One tenant's records. Reads reflect every write that was acknowledged before they began. Cheap to clone.
#[derive(Clone)]
pub struct RecordStore {
    executor: Arc<dyn CommandExecutor>,
    tenant: TenantId,
    derived: DerivedCollections,
}

/// The names of the collections that the inventory declares as deriving from conversations.
#[derive(Clone, Default)]
pub(crate) struct DerivedCollections(pub Arc<Vec<&'static str>>);

impl RecordStore {
    /// Returns the store of `tenant`.
    pub(super) fn new(executor: Arc<dyn CommandExecutor>, tenant: TenantId, derived: DerivedCollections) -> Self {
        Self {
            executor,
            tenant,
            derived,
        }
    }

    /// Refuses a record that would outlive the conversation from which it derives.
    fn check_owners(&self, batch: &Batch) -> Result<(), EngineError> {
        let mut unowned = batch.unowned_collections();
        let derived: &[&str] = &self.derived.0;
        match unowned.find(|name| derived.contains(name)) {
            Some(name) => Err(EngineError::Internal(format!(
                "`{name}` derives from conversations, so it must be written with `Batch::put_for_conversation`"
            ))),
            None => Ok(()),
        }
    }

    /// Returns a record, or `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable or the stored value is not a `T`.
    pub async fn get<T: DeserializeOwned + Send + 'static>(
        &self,
        collection: Collection<T>,
        key: &str,
    ) -> Result<Option<Record<T>>, Problem> {
        Ok(self.list(collection, KeyRange::only(key), 1).await?.pop())
    }

    /// Returns a record's version without reading its value, or 0 if it does not exist.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable.
    pub async fn version<T>(&self, collection: Collection<T>, key: &str) -> Result<u64, Problem> {
        let (_, heads) = self.heads(collection.name(), KeyRange::only(key), 1).await?;
        Ok(heads.first().map_or(0, |(_, head)| head.version))
    }

    /// Returns the version of the last write to a collection, or 0 if there was none. An erasure does not change it.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable.
    pub async fn revision<T>(&self, collection: Collection<T>) -> Result<u64, Problem> {
        Ok(self.heads(collection.name(), KeyRange::all(), 0).await?.0)
    }

    /// Returns the keys in `range` with their versions.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable.
    pub async fn keys<T>(&self, collection: Collection<T>, range: KeyRange) -> Result<Vec<(String, u64)>, Problem> {
        let heads = self.all_heads(collection, range).await?;
        Ok(heads.into_iter().map(|(key, head)| (key, head.version)).collect())
    }

    /// Returns the keys in `range` with their versions and stored sizes, without reading the values.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable.
    pub async fn all_heads<T>(
        &self,
        collection: Collection<T>,
        mut range: KeyRange,
    ) -> Result<Vec<(String, RecordHead)>, Problem> {
        let mut keys = Vec::new();
        loop {
            let (_, heads) = self.heads(collection.name(), range.clone(), PAGE_RECORDS).await?;
            keys.extend_from_slice(&heads);
            match heads.get(PAGE_RECORDS - 1) {
                Some((last, _)) => range = range.after(last),
                None => return Ok(keys),
            }
        }
    }

    /// Returns the first `limit` records in `range`. Continue with [`KeyRange::after`].
    ///
    /// The list is not a snapshot. A write that depends on all of it needs [`Batch::expect_revision`].
    ///
    /// # Errors
    /// Fails if the cluster is unavailable or a stored value is not a `T`.
    pub async fn list<T: DeserializeOwned + Send + 'static>(
        &self,
        collection: Collection<T>,
        range: KeyRange,
        limit: usize,
    ) -> Result<Vec<Record<T>>, Problem> {
        let packed = Box::pin(self.list_packed(collection.name(), range, limit)).await?;
        let decode = move |record| decode(collection.name(), record);
        blocking(move || packed.into_iter().map(decode).collect()).await
    }

    /// Like [`Self::list`], but skips the records of conversations under a legal hold. Use it to find the records that a
    /// feature's own retention period may delete. `limit` should be small, because each record takes a few queries.
    ///
    /// # Errors
    /// See [`Self::list`].
    pub async fn list_unheld<T: DeserializeOwned + Send + 'static>(
        &self,
        collection: Collection<T>,
        mut range: KeyRange,
        limit: usize,
    ) -> Result<Vec<Record<T>>, Problem> {
        let mut found = Vec::new();
        while found.len() < limit {
            let wanted = PAGE_RECORDS.min(limit - found.len());
            let (_, heads) = self.heads(collection.name(), range.clone(), wanted).await?;
            let is_last = heads.len() < wanted;
            for (key, head) in heads {
                let owner = Vec::from_iter(head.value.conversation.map(HoldTarget::Conversation));
                if !self.executor.query(self.tenant, IsHeld(owner)).await? {
                    found.extend(self.get(collection, &key).await?);
                }
                range = range.after(key);
            }
            if is_last {
                break;
            }
        }
        Ok(found)
    }

    /// Returns a conversation's record, or `None` if it has none.
    ///
    /// # Errors
    /// See [`Self::of_conversations`].
    pub async fn of_conversation<T: DeserializeOwned>(
        &self,
        collection: ConversationCollection<T>,
        conversation: ConversationId,
    ) -> Result<Option<Record<T>>, Problem> {
        let mut found = self.of_conversations(collection, &[conversation]).await?;
        Ok(found.remove(&conversation))
    }

    /// Returns the records of those `conversations` that have one. A page of a list takes one query.
    ///
    /// # Errors
    /// Returns `feature_not_enabled` (409) before log version 2. Also fails if the cluster is unavailable or a stored
    /// value is not a `T`.
    pub async fn of_conversations<T: DeserializeOwned>(
        &self,
        collection: ConversationCollection<T>,
        conversations: &[ConversationId],
    ) -> Result<BTreeMap<ConversationId, Record<T>>, Problem> {
        let (name, mut found) = (collection.stored_name(), BTreeMap::new());
        for page in conversations.chunks(PAGE_RECORDS) {
            for (id, record) in self.page_of_conversations(&name, page.to_vec()).await? {
                found.insert(id, decode(&name, record)?);
            }
        }
        Ok(found)
    }

    /// Returns all records in `range`.
    ///
    /// # Errors
    /// See [`Self::list`].
    pub async fn all<T: DeserializeOwned + Send + 'static>(
        &self,
        collection: Collection<T>,
        range: KeyRange,
    ) -> Result<Vec<Record<T>>, Problem> {
        self.list(collection, range, usize::MAX).await
    }

    /// Creates or replaces a record, and returns its version.
    ///
    /// # Errors
    /// See [`Self::commit`].
    pub async fn put<T: Serialize>(&self, collection: Collection<T>, key: &str, value: &T) -> Result<u64, Problem> {
        let mut batch = Batch::default();
        batch.put(collection, key, value);
        self.commit(batch).await
    }

    /// Deletes a record if it exists.
    ///
    /// # Errors
    /// See [`Self::commit`].
    pub async fn delete<T>(&self, collection: Collection<T>, key: &str) -> Result<(), Problem> {
        let mut batch = Batch::default();
        batch.delete(collection, key);
        self.commit(batch).await.map(drop)
    }

    /// Replaces a record with the result of `change`, which is called again after a conflict. The result belongs to no
    /// conversation, so do not use this for a record from [`Batch::put_for_conversation`].
    ///
    /// # Errors
    /// Returns the error of `change`, of [`Self::get`] or of [`Self::commit`].
    pub async fn update<T: Serialize + DeserializeOwned + Send + 'static>(
        &self,
        collection: Collection<T>,
        key: &str,
        change: impl Fn(Option<T>) -> Result<T, Problem>,
    ) -> Result<Record<T>, Problem> {
        retry_on_conflict(|| async {
            let (old, mut batch) = (self.get(collection, key).await?, Batch::default());
            batch.expect(collection, key, old.as_ref().map_or(0, |old| old.version));
            let value = change(old.map(|old| old.value))?;
            batch.put(collection, key, &value);
            let (key, version) = (key.to_owned(), self.commit(batch).await?);
            Ok(Record { key, version, value })
        })
        .await
    }

    /// Commits a batch, and returns the version of the records that it stored.
    ///
    /// # Errors
    /// Returns `stale_version` (409) if a condition does not hold, and `too_large` (422) if a limit is exceeded. Also
    /// fails if the cluster is unavailable or the outcome is unknown.
    pub async fn commit(&self, batch: Batch) -> Result<u64, Problem> {
        self.commit_once(batch, None).await
    }

    /// Like [`Self::commit`], but changes nothing if a command was already applied under `key`.
    ///
    /// # Errors
    /// See [`Self::commit`]. Returns `key_reused` (409) if the key belongs to a different request.
    pub async fn commit_once(&self, batch: Batch, key: Option<IdempotencyKey>) -> Result<u64, Problem> {
        self.check_owners(&batch)?;
        let (staging, last) = blocking(move || batch.into_writes(0)).await?;
        self.stage(staging).await?;
        let command = Command::WriteRecords(Box::new(last));
        let receipt = self.executor.command(self.tenant, key, command).await?;
        receipt.seq.ok_or_else(Problem::internal)
    }

    /// Returns whether the tenant's shard has enabled the log version that transactions need.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable.
    pub async fn supports_transactions(&self) -> Result<bool, Problem> {
        match self.executor.require_version(self.tenant, TRANSACTIONS_VERSION).await {
            Err(EngineError::NotSwitchedOn { .. }) => Ok(false),
            result => Ok(result.map(|()| true)?),
        }
    }

    /// Stages the transaction's large values, and returns the command that commits it.
    ///
    /// Submit it like any other: with [`crate::AppState::submit`] on behalf of a caller, or else with
    /// [`CommandExecutor::command`]. It is rejected with `stale_version` (409) if a condition does not hold.
    ///
    /// # Errors
    /// Returns `feature_not_enabled` (409) before log version 2, and `too_large` (422) if a limit is exceeded. Also fails
    /// if the cluster is unavailable.
    pub async fn prepare(&self, transaction: Transaction) -> Result<Command, Problem> {
        self.executor.require_version(self.tenant, TRANSACTIONS_VERSION).await?;
        self.check_owners(&transaction.records)?;
        let (staging, command) = blocking(move || transaction.into_commands()).await?;
        self.stage(staging).await?;
        Ok(command)
    }

    async fn stage(&self, writes: Vec<RecordWrite>) -> Result<(), EngineError> {
        // One command at a time, so that a routing decision never waits behind more than one part.
        for write in writes {
            let command = Command::WriteRecords(Box::new(write));
            self.executor.command(self.tenant, None, command).await?;
        }
        Ok(())
    }

    async fn page_of_conversations(
        &self,
        collection: &str,
        mut conversations: Vec<ConversationId>,
    ) -> Result<Vec<(ConversationId, Record<Vec<u8>>)>, EngineError> {
        let mut records = Vec::new();
        for _ in 0..READ_ATTEMPTS {
            let query = RecordsOf {
                collection: collection.to_owned(),
                conversations: std::mem::take(&mut conversations),
            };
            for (id, version, value) in self.executor.query(self.tenant, query).await? {
                let Some(value) = value else {
                    conversations.push(id);
                    continue;
                };
                let (key, value) = (id.to_string(), value.0.to_vec());
                records.push((id, Record { key, version, value }));
            }
            if conversations.is_empty() {
                return Ok(records);
            }
        }
        Err(self.unreadable(collection))
    }

    fn unreadable(&self, collection: &str) -> EngineError {
        tracing::warn!(tenant = %self.tenant, collection, "a record changes faster than it can be read, or is missing");
        EngineError::Overloaded { retry_after_ms: 1_000 }
    }

    async fn heads(&self, collection: &str, range: KeyRange, limit: usize) -> Result<(u64, Heads), EngineError> {
        let collection = collection.to_owned();
        self.executor
            .query(
                self.tenant,
                RecordHeads {
                    collection,
                    range,
                    limit,
                },
            )
            .await
    }

    async fn list_packed(
        &self,
        collection: &str,
        mut range: KeyRange,
        limit: usize,
    ) -> Result<Vec<Record<Vec<u8>>>, EngineError> {
        let (mut records, mut attempts) = (Vec::new(), 0);
        while attempts < READ_ATTEMPTS {
            let wanted = PAGE_RECORDS.min(limit - records.len());
            let (_, heads) = self.heads(collection, range.clone(), wanted).await?;
            let values = self.values(&heads).await?;
            let is_last = heads.len() < wanted && values.len() == heads.len();
            attempts = if values.is_empty() { attempts + 1 } else { 0 };
            for ((key, RecordHead { version, .. }), value) in heads.into_iter().zip(values) {
                range = range.after(&key);
                records.push(Record { key, version, value });
            }
            if is_last || records.len() == limit {
                return Ok(records);
            }
        }
        Err(self.unreadable(collection))
    }

    /// Returns the compressed values of `heads`, up to the first one that no longer exists.
    async fn values(&self, heads: &Heads) -> Result<Vec<Vec<u8>>, EngineError> {
        let (mut queries, mut open, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (_, RecordHead { value, .. }) in heads {
            for offset in parts(value.bytes) {
                open.push((value.id, offset));
                bytes += (value.bytes - offset).min(FILE_PART_MAX_BYTES as u64);
                if bytes >= READ_BYTES {
                    queries.push(std::mem::take(&mut open));
                    bytes = 0;
                }
            }
        }
        queries.extend((!open.is_empty()).then_some(open));
        let (mut values, mut value) = (Vec::new(), Vec::new());
        for query in queries {
            for part in self.executor.query(self.tenant, RecordParts(query)).await? {
                let Some(part) = part else { return Ok(values) };
                value.extend_from_slice(&part.0);
                if heads
                    .get(values.len())
                    .is_some_and(|(_, head)| head.value.bytes == value.len() as u64)
                {
                    values.push(std::mem::take(&mut value));
                }
            }
        }
        Ok(values)
    }
}

fn decode<T: DeserializeOwned>(collection: &str, packed: Record<Vec<u8>>) -> Result<Record<T>, Problem> {
    let Record { key, version, value } = packed;
    let value = zstd::decode_all(value.as_slice()).and_then(|json| Ok(serde_json::from_slice::<T>(&json)?));
    let value =
        value.map_err(|error| EngineError::Internal(format!("failed to decode `{key}` in `{collection}`: {error}")))?;
    Ok(Record { key, version, value })
}

/// Runs `attempt` again while it fails with `stale_version`, up to 20 times in all.
///
/// # Errors
/// Returns the error of the last attempt.
pub async fn retry_on_conflict<T, F: Future<Output = Result<T, Problem>>>(
    attempt: impl FnMut() -> F,
) -> Result<T, Problem> {
    attempt.retry(CONFLICT_BACKOFF).when(is_conflict).await
}

/// Returns whether a write failed because one of its conditions does not hold.
pub fn is_conflict(problem: &Problem) -> bool {
    problem.code == "stale_version"
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, Problem> + Send + 'static) -> Result<T, Problem> {
    let result = runtime::task::spawn_blocking(work).await;
    result.map_err(|error| EngineError::Internal(error.to_string()))?
}
