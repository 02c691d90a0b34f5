//! Brings the export in a directory or bucket up to date.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use futures::TryStreamExt;
use futures::future::BoxFuture;
use object_store::buffered::BufWriter;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use routing::ids::TenantId;
use runtime::object_store::is_missing;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt;

use crate::changes::{AnalyticsChanges, AnalyticsPartition};
use crate::table::{AnalyticsTable, SCHEMA_VERSION};

const FILE_NAME: &str = "data.parquet";
/// The number of parts of a file that are uploaded at once. Each takes 10 MiB of memory.
const UPLOADS: usize = 2;
/// The number of failed partitions after which a run gives up.
const FAILURES_MAX: usize = 16;

/// Where [`sync`] gets a tenant's files.
pub trait Source: Sync {
    /// Lists the partitions, and tells which changed since `cursor`.
    ///
    /// # Errors
    /// Fails if the cluster cannot answer.
    fn changes<'a>(&'a self, cursor: Option<&'a str>) -> BoxFuture<'a, Result<AnalyticsChanges>>;

    /// Writes a whole file to `to`, without shutting it down. Dimension tables have no `day`.
    ///
    /// # Errors
    /// Fails if the cluster cannot answer or the destination fails.
    fn copy<'a>(
        &'a self,
        table: AnalyticsTable,
        day: Option<&'a str>,
        to: &'a mut BufWriter,
    ) -> BoxFuture<'a, Result<()>>;
}

/// What [`sync`] exports.
#[derive(Clone, Debug)]
pub struct SyncOptions {
    /// The tenant of the source.
    pub tenant: TenantId,
    /// The first day to add, as `YYYY-MM-DD`. Files that exist are updated whatever their day.
    pub from: Option<String>,
    /// The first day not to add, as `YYYY-MM-DD`.
    pub until: Option<String>,
}

/// What [`sync`] did to the partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncReport {
    /// The number of files that were added or replaced, without the dimension tables.
    pub written: usize,
    /// The number of files that were deleted.
    pub deleted: usize,
}

/// The progress of an export, which is stored beside its files.
#[derive(Serialize, Deserialize)]
struct State {
    tenant: TenantId,
    cursor: Option<String>,
    /// The files that exist, but lack changes from before the cursor.
    outdated: BTreeSet<String>,
}

fn root() -> String {
    format!("v{SCHEMA_VERSION}")
}

fn state_path() -> Path {
    Path::from(format!("{}/_state.json", root()))
}

fn file_path(table: AnalyticsTable, day: Option<&str>) -> String {
    let partition = day.map(|day| format!("day={day}/")).unwrap_or_default();
    format!("{}/{}/{partition}{FILE_NAME}", root(), table.name())
}

/// Returns whether a path is one that [`file_path`] makes for a partition. No other file is ever deleted.
fn is_partition(path: &str) -> bool {
    let day = path
        .split_once("/day=")
        .and_then(|(_, rest)| rest.split_once('/'))
        .map(|(day, _)| day);
    AnalyticsTable::FACTS
        .iter()
        .any(|table| day.is_some() && file_path(*table, day) == path)
}

impl State {
    async fn load(store: &dyn ObjectStore, tenant: TenantId) -> Result<Self> {
        let path = state_path();
        let state: Self = match store.get(&path).await {
            Ok(found) => serde_json::from_slice(&found.bytes().await?).with_context(|| path.to_string())?,
            Err(error) if is_missing(&error) => Self {
                tenant,
                cursor: None,
                outdated: BTreeSet::new(),
            },
            Err(error) => return Err(error.into()),
        };
        ensure!(
            state.tenant == tenant,
            "the destination holds the export of {}",
            state.tenant
        );
        Ok(state)
    }

    async fn save(&self, store: &dyn ObjectStore) -> Result<()> {
        store.put(&state_path(), serde_json::to_vec(self)?.into()).await?;
        Ok(())
    }
}

/// Adds missing files to `store`, replaces changed ones, and deletes those whose data is gone. It can be interrupted at
/// any point, but two calls must not write to one destination at the same time.
///
/// # Errors
/// Fails if the source or the store fails, or if the store holds another tenant's export. A partition that fails does
/// not keep the others from being written.
pub async fn sync(source: &dyn Source, store: &Arc<dyn ObjectStore>, options: &SyncOptions) -> Result<SyncReport> {
    let mut state = State::load(store.as_ref(), options.tenant).await?;
    let (mut existing, prefix) = (BTreeSet::<String>::new(), Path::from(root()));
    let mut listing = store.list(Some(&prefix));
    while let Some(object) = listing.try_next().await? {
        existing.extend(Some(object.location.to_string()).filter(|path| is_partition(path)));
    }
    let mut partitions: BTreeMap<String, AnalyticsPartition> = BTreeMap::new();
    loop {
        let changes = source.changes(state.cursor.as_deref()).await?;
        let version = changes.schema_version;
        ensure!(
            version == SCHEMA_VERSION,
            "the node exports version {version} of the schema"
        );
        partitions.clear();
        for partition in changes.partitions {
            let path = file_path(partition.table, Some(&partition.day));
            if partition.changed && existing.contains(&path) {
                state.outdated.insert(path.clone());
            }
            partitions.insert(path, partition);
        }
        state.cursor = Some(changes.cursor);
        if !changes.more {
            break;
        }
    }
    let mut report = SyncReport::default();
    for path in &existing {
        if !partitions.contains_key(path) {
            store.delete(&Path::from(path.as_str())).await?;
            state.outdated.remove(path);
            report.deleted += 1;
        }
    }
    state.save(store.as_ref()).await?;
    for table in AnalyticsTable::DIMENSIONS {
        write(source, store, table, None).await?;
    }
    let mut failures = Vec::new();
    for (path, AnalyticsPartition { table, day, .. }) in partitions {
        let is_wanted = options.from.as_ref().is_none_or(|from| day >= *from)
            && options.until.as_ref().is_none_or(|until| day < *until);
        if !state.outdated.contains(&path) && (existing.contains(&path) || !is_wanted) {
            continue;
        }
        match write(source, store, table, Some(&day)).await {
            Ok(()) => report.written += 1,
            // A damaged segment must not stop the export of other days, but an outage need not be tried for each.
            Err(error) if failures.len() < FAILURES_MAX => {
                failures.push(error);
                continue;
            }
            Err(error) => return Err(error),
        }
        if state.outdated.remove(&path) {
            state.save(store.as_ref()).await?;
        }
    }
    failures.into_iter().next().map_or(Ok(report), Err)
}

/// Writes one file. It replaces the earlier one only when it is complete.
async fn write(
    source: &dyn Source,
    store: &Arc<dyn ObjectStore>,
    table: AnalyticsTable,
    day: Option<&str>,
) -> Result<()> {
    let path = file_path(table, day);
    let mut file = BufWriter::new(Arc::clone(store), Path::from(path.as_str())).with_max_concurrency(UPLOADS);
    if let Err(error) = source.copy(table, day, &mut file).await {
        if let Err(error) = file.abort().await {
            tracing::warn!(%path, %error, "failed to discard an incomplete file");
        }
        return Err(error.context(path));
    }
    file.shutdown().await.context(path)
}
