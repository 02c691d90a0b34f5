//! The erasures of contacts and the redactions that a restore leaves to the new cluster.
//!
//! Each is a record, which never holds the data to remove. It names a contact by hashes, and has an entry's replacement
//! only as the ciphertext that the old cluster stored.
//!
//! A sink on the tenant's leader carries out each record and deletes it. While a record is
//! [due](routing::state::Tenant::has_due_removals), the tenant's other sinks and the workers of features do not run,
//! and nodes are not ready and refuse requests. A record that fails is no longer due, so that it cannot keep the cluster
//! down, and is retried.

use std::io;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use protocol::access::Identity;
use routing::command::Command;
use routing::conversation::files::{Blob, parts};
use routing::event::Entry;
use routing::ids::{ConversationId, CustomerId, Millis, Seq};
use routing::limits::FILE_PART_MAX_BYTES;
use routing::platform::keys::{CustomerNumber, Slot};
use routing::platform::records::{KeyRange, RecordId, RecordPart, RecordValue, RecordWrite};
use routing::state::{DUE_REMOVALS, REMOVAL_COLLECTIONS, Tenant};
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use crate::actors::sink::Subscription;
use crate::query::internal;
use crate::service::AppState;
use crate::service::records::{Batch, Collection};
use crate::store::tables::Decryptor;

/// The contacts to erase.
pub const CONTACTS: Collection<PendingContact> = Collection::new(REMOVAL_COLLECTIONS[0]);
/// The entries to redact.
pub const REDACTIONS: Collection<PendingRedaction> = Collection::new(REMOVAL_COLLECTIONS[1]);

/// The name under which the audit log records repeated removals.
pub(super) const ACTOR: &str = "restore";
/// The key prefix of the records that have failed. They sort after the due ones.
const FAILED: &str = "failed/";
/// How long records stay due while they fail with server errors, which are common while a cluster starts.
const PATIENCE: Duration = Duration::from_secs(60);
const DUE_RETRY_DELAY: Duration = Duration::from_millis(500);
const FAILED_RETRY_DELAY: Duration = Duration::from_secs(60);

/// A contact that was erased after the restored time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingContact {
    /// The hashes of the erased customer IDs, with the primary one first.
    numbers: Vec<[u8; 16]>,
}

impl PendingContact {
    pub(super) fn add(&mut self, number: CustomerNumber, is_primary: bool) {
        let position = if is_primary { 0 } else { self.numbers.len() };
        self.numbers.insert(position, number.0.to_be_bytes());
    }

    /// Returns the customer IDs that are not erased yet, with the primary one first.
    ///
    /// # Errors
    /// Fails if the tenant has left the shard, or if its rows cannot be read.
    pub async fn customers(self, subscription: &Subscription) -> Result<Vec<CustomerId>, EngineError> {
        let reading = subscription.leader.reader.read(subscription.tenant, move |replica| {
            let mut customers = Vec::new();
            for number in self.numbers {
                let number = CustomerNumber(u128::from_be_bytes(number));
                customers.extend(replica.contacts().whose(number).map_err(internal)?);
            }
            Ok(customers)
        });
        reading.await
    }
}

/// A transcript entry that was redacted after the restored time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingRedaction {
    /// The conversation, which may have started after the restored time.
    pub conversation: ConversationId,
    /// The entry's sequence number.
    pub seq: Seq,
    pub(super) expected: Option<Slot>,
    /// A time in Unix milliseconds that is later than all restored entries.
    pub(super) before_ms: Millis,
    /// The row of the entry's replacement, encrypted as the old cluster stored it.
    pub(super) replacement: Option<Vec<u8>>,
}

impl PendingRedaction {
    /// Returns whether the whole entry must be redacted, because the location lacks its replacement.
    pub fn is_whole(&self) -> bool {
        self.replacement.is_none()
    }

    /// Returns whether the entry with this sequence number still needs the redaction. It does not if that is done, or if
    /// the redacted entry was lost and a new one has its number.
    ///
    /// # Errors
    /// Fails if the tenant has left the shard.
    pub fn applies_to(&self, subscription: &Subscription, entry: &Entry) -> Result<bool, EngineError> {
        let state = subscription.leader.state.read();
        let tenant = state.tenant(subscription.tenant).ok_or(EngineError::UnknownTenant)?;
        Ok(entry.at_ms < self.before_ms && tenant.keys().replacement(self.conversation, self.seq) == self.expected)
    }

    /// Returns what the old cluster had left of the entry, or `None` if that is unknown.
    ///
    /// # Errors
    /// Fails if the tenant has left the shard, or if the row is damaged.
    pub fn replacement(&self, subscription: &Subscription) -> Result<Option<Entry>, EngineError> {
        let Some(row) = &self.replacement else { return Ok(None) };
        let state = subscription.leader.state.read();
        let tenant = state.tenant(subscription.tenant).ok_or(EngineError::UnknownTenant)?;
        Decryptor::new(tenant.keys().clone()).open(row).map_err(internal)
    }
}

/// Returns the identity that repeats the removals of a subscription's tenant.
pub fn identity(subscription: &Subscription) -> Identity {
    Identity::operator(subscription.tenant, ACTOR)
}

/// Returns the commands that store a due record, or none if it exists. Unlike those of a [`Batch`], they are the same on
/// every node. `name` must not be used twice, even by another restore.
pub(super) fn write<T: Serialize>(
    tenant: &Tenant,
    collection: Collection<T>,
    name: &str,
    pending: &T,
) -> io::Result<Vec<Command>> {
    let id = RecordId {
        collection: collection.name().to_owned(),
        key: format!("{DUE_REMOVALS}{name}"),
    };
    if tenant.record(&id).is_some() {
        return Ok(Vec::new());
    }
    let packed = zstd::bulk::compress(&serde_json::to_vec(pending)?, zstd::DEFAULT_COMPRESSION_LEVEL)?;
    let value = RecordValue {
        id: xxh3_128(name.as_bytes()),
        bytes: packed.len() as u64,
        conversation: None,
    };
    let mut commands = Vec::new();
    for (offset, chunk) in parts(value.bytes).zip(packed.chunks(FILE_PART_MAX_BYTES)) {
        let content = Blob(chunk.into());
        commands.push(Command::WriteRecords(Box::new(RecordWrite {
            parts: vec![RecordPart { value, offset, content }],
            ..RecordWrite::default()
        })));
    }
    commands.push(Command::WriteRecords(Box::new(RecordWrite {
        changes: vec![(id, Some(value.id))],
        ..RecordWrite::default()
    })));
    Ok(commands)
}

/// Calls `repeat` for each record of `collection` and then deletes the record, until the subscription stops. `repeat`
/// must be idempotent.
///
/// # Errors
/// Fails if the records cannot be read or written.
pub fn run<'a, T>(
    state: &'a AppState,
    subscription: &'a Subscription,
    collection: Collection<T>,
    repeat: impl Fn(T) -> BoxFuture<'a, Result<(), Problem>> + Send + Sync + 'a,
) -> BoxFuture<'a, anyhow::Result<()>>
where
    T: Clone + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    fn failed(problem: Problem) -> anyhow::Error {
        anyhow::anyhow!(problem.detail)
    }
    fn is_paused() -> bool {
        cluster::fail_point!("restore::repeating", |_| true);
        false
    }
    Box::pin(async move {
        while is_paused() {
            if !subscription.sleep(DUE_RETRY_DELAY).await {
                return Ok(());
            }
        }
        let (tenant, started) = (subscription.tenant, Instant::now());
        let store = state.records(tenant);
        loop {
            let mut delay = FAILED_RETRY_DELAY;
            for (key, _) in store.keys(collection, KeyRange::all()).await.map_err(failed)? {
                let Some(record) = store.get(collection, &key).await.map_err(failed)? else {
                    continue;
                };
                let Err(problem) = repeat(record.value.clone()).await else {
                    store.delete(collection, &key).await.map_err(failed)?;
                    continue;
                };
                let due = key.strip_prefix(DUE_REMOVALS);
                let may_pass = problem.status >= 500 || problem.status == 429;
                if due.is_some() && may_pass && started.elapsed() < PATIENCE {
                    delay = DUE_RETRY_DELAY;
                    continue;
                }
                tracing::error!(
                    %tenant,
                    %key,
                    why = %problem.detail,
                    "failed to repeat an erasure or a redaction after a restore, so its data is readable; will retry"
                );
                if let Some(name) = due {
                    let mut batch = Batch::default();
                    batch.delete(collection, &key);
                    batch.put(collection, &format!("{FAILED}{name}"), &record.value);
                    store.commit(batch).await.map_err(failed)?;
                }
            }
            if !subscription.sleep(delay).await {
                return Ok(());
            }
        }
    })
}
