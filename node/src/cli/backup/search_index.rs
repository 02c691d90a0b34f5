//! Copies the embedded search indexes to a backup location, and from there to a restored node.
//!
//! A checkpoint is taken before its shard's snapshot, so it is never ahead of it. Its manifest is stored last, under the
//! log index of that snapshot, and names files that several checkpoints can share. A restore installs the newest
//! checkpoint that is not ahead of it, and the node continues from the feed.
//!
//! No erasure of a key reaches an index. A backup therefore takes no checkpoint that holds erased
//! text. An index can always be rebuilt, so a failure to copy one is only a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Read};

use ::backup::index_files::IndexFiles;
use ::backup::later::RestorePoint;
use ::backup::store::{BackupFile, Store};
use ::cluster::state_machine::ShardId;
use ::cluster::status::ClusterId;
use anyhow::{Context, anyhow, ensure};
use engine::index::Offer;
use engine::metadata::METADATA_SHARD;
use engine::repeated_erasures::RepeatedErasures;
use routing::ids::TenantId;
use routing::platform::keys::Erasures;
use runtime::config::NodeConfig;
use search::{IndexFile, Manifest, TantivyIndex};

use crate::cli::admin::Admin;
use crate::cli::{CliError, counted, print_line, tenant, warn};

/// The number of bytes that a restore writes and syncs at a time.
const CHUNK_BYTES: u64 = 8 << 20;

/// The name of a stored manifest.
#[derive(Clone, Copy, Debug)]
struct ManifestName {
    tenant: TenantId,
    shard: ShardId,
    /// The log index of the backup file that the checkpoint belongs to.
    index: u64,
}

impl ManifestName {
    fn parse(name: &str) -> Option<Self> {
        let (tenant, rest) = name.strip_suffix(".manifest")?.split_once('.')?;
        let (shard, index) = rest.split_once('.')?;
        Some(Self {
            tenant: tenant.parse().ok()?,
            shard: ShardId(shard.parse().ok()?),
            index: index.parse().ok()?,
        })
    }

    async fn read(self, files: &IndexFiles<'_>) -> anyhow::Result<Manifest> {
        let content = BufReader::new(files.open(&self.to_string()).await?);
        serde_json::from_reader(content).with_context(|| format!("{self} is damaged"))
    }
}

impl std::fmt::Display for ManifestName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}.{:020}.manifest", self.tenant, self.shard, self.index)
    }
}

fn file_name(tenant: TenantId, file: &IndexFile) -> String {
    format!("{tenant}.{}.{}", file.name, file.fingerprint)
}

/// The checkpoints whose files are in the location, but whose manifests are not.
pub(super) struct Checkpoints(Vec<(TenantId, ShardId, Manifest)>);

/// Copies the files of each tenant's index. It must precede the shards' backups. A `full` backup reuses no file, so that
/// it replaces any that is damaged.
pub(super) async fn copy(
    store: &Store,
    secret: Option<&str>,
    holders: &BTreeMap<ShardId, &Admin>,
    full: bool,
) -> Result<Checkpoints, CliError> {
    let (files, mut checkpoints) = (IndexFiles::new(store, secret), Vec::new());
    let present = if full { BTreeSet::new() } else { files.names().await? };
    let admin = holders.get(&METADATA_SHARD).context("no node has shard 0")?;
    for row in tenant::tenants(admin).await? {
        let shard = ShardId(row.shard);
        let Some(admin) = holders.get(&shard) else {
            continue;
        };
        match copy_index(admin, &files, &present, row.id, full).await {
            Ok(manifest) => checkpoints.extend(manifest.map(|manifest| (row.id, shard, manifest))),
            // Release 1.0 lacks the route.
            Err(CliError::Refused(error)) if error.status == 404 => {}
            Err(error) => warn(&format!("did not back up the search index of {}: {error}", row.name)),
        }
    }
    Ok(Checkpoints(checkpoints))
}

/// Returns `None` if the node has no index to offer, or only one with erased text.
async fn copy_index(
    admin: &Admin,
    files: &IndexFiles<'_>,
    present: &BTreeSet<String>,
    tenant: TenantId,
    full: bool,
) -> Result<Option<Manifest>, CliError> {
    // A purge rewrites most files, which is too much work for an incremental backup.
    let path = format!("/v1/admin/cluster/backup-index?tenant={tenant}&purge={full}");
    let reply = admin.download(&path, Vec::new()).await?;
    let offer: Result<Option<Offer>, String> = serde_json::from_slice(&reply).map_err(anyhow::Error::from)?;
    let offer = offer.map_err(|error| anyhow!("{error}"))?;
    let Some(Offer { lease, manifest, .. }) = offer.filter(|offer| !offer.has_erased_text) else {
        return Ok(None);
    };
    let (mut count, mut bytes) = (0, 0);
    for (position, file) in manifest.files.iter().enumerate() {
        let name = file_name(tenant, file);
        if present.contains(&name) {
            continue;
        }
        let (mut draft, mut offset) = (files.draft(name)?, 0);
        while offset < file.bytes {
            let path = format!("/v1/admin/cluster/backup-index-chunk?lease={lease}&file={position}&offset={offset}");
            let chunk = admin.download(&path, Vec::new()).await?;
            if chunk.is_empty() {
                return Err(CliError::Failed(anyhow!("the node sent an incomplete file")));
            }
            draft.append(&chunk)?;
            offset += chunk.len() as u64;
        }
        files.commit(draft).await?;
        count += 1;
        bytes += file.bytes;
    }
    let (count, kibibytes) = (counted(count, "file"), u64::div_ceil(bytes, 1 << 10));
    print_line(&format!("search index of {tenant}: stored {count}, {kibibytes} KiB"));
    Ok(Some(manifest))
}

impl Checkpoints {
    /// Adds the checkpoints to their shards' newest backup files, which must be from this run or be unchanged.
    pub(super) async fn commit(self, store: &Store, secret: Option<&str>) {
        if let Err(error) = self.commit_all(store, secret).await {
            warn(&format!("did not back up all search indexes: {error:#}"));
        }
    }

    async fn commit_all(self, store: &Store, secret: Option<&str>) -> anyhow::Result<()> {
        let (files, backups) = (IndexFiles::new(store, secret), store.files().await?);
        for (tenant, shard, manifest) in self.0 {
            if let Some(&BackupFile { index, .. }) = backups.get(&shard).and_then(|all| all.last()) {
                let mut draft = files.draft(ManifestName { tenant, shard, index }.to_string())?;
                draft.append(&serde_json::to_vec(&manifest)?)?;
                files.commit(draft).await?;
            }
        }
        Ok(())
    }
}

/// Deletes the checkpoints of the backup files that were pruned, and the files that no other checkpoint needs.
pub(super) async fn prune(store: &Store, secret: Option<&str>) -> anyhow::Result<()> {
    let (files, backups) = (IndexFiles::new(store, secret), store.files().await?);
    let mut needed = BTreeSet::new();
    for stored in files.names().await? {
        let Some(name) = ManifestName::parse(&stored) else {
            continue;
        };
        let oldest = backups.get(&name.shard).and_then(|all| all.first());
        if oldest.is_none_or(|oldest| name.index < oldest.index) {
            continue;
        }
        match name.read(&files).await {
            Ok(manifest) => {
                needed.extend(manifest.files.iter().map(|file| file_name(name.tenant, file)));
                needed.insert(stored);
            }
            Err(error) => warn(&format!("deleting a search index that cannot be read: {error:#}")),
        }
    }
    match files.retain(&needed).await? {
        0 => {}
        deleted => print_line(&format!("deleted {} of search indexes", counted(deleted, "file"))),
    }
    Ok(())
}

/// Installs the indexes in the data directory of a node of the new cluster, unless the node uses OpenSearch.
/// `repeated` holds the erasures and the tenants' deletions that the restore has repeated.
pub(super) async fn restore(
    store: &Store,
    secret: Option<&str>,
    node: (&NodeConfig, ClusterId),
    restored: &RestorePoint<'_>,
    repeated: (&RepeatedErasures, &BTreeSet<TenantId>),
) {
    if let Err(error) = restore_all(&IndexFiles::new(store, secret), node, restored, repeated).await {
        warn(&format!("the node will rebuild its search indexes: {error:#}"));
    }
}

async fn restore_all(
    files: &IndexFiles<'_>,
    (config, cluster): (&NodeConfig, ClusterId),
    restored: &RestorePoint<'_>,
    (repeated, deleted): (&RepeatedErasures, &BTreeSet<TenantId>),
) -> anyhow::Result<()> {
    let engine = search::open(config, &cluster.to_string())?;
    let Some(engine) = TantivyIndex::on_disk(&*engine) else {
        return Ok(());
    };
    let fits = |name: &ManifestName| {
        let last = restored.backups.get(&name.shard);
        last.is_some_and(|last| name.index <= last.index)
            && restored.metadata.shard_of(name.tenant) == Some(name.shard)
            && restored.tenant.is_none_or(|only| only == name.tenant)
            && !deleted.contains(&name.tenant)
    };
    let mut newest = BTreeMap::new();
    // The names are sorted by log index.
    for stored in files.names().await? {
        newest.extend(
            ManifestName::parse(&stored)
                .filter(fits)
                .map(|name| (name.tenant, name)),
        );
    }
    let erased = repeated.found();
    for (tenant, name) in newest {
        // A repeated erasure has no feed event, so the index would keep its text for good.
        if erased
            .get(&tenant)
            .is_some_and(|removals| removals.erasures != Erasures::default())
        {
            warn(&format!(
                "the node will rebuild the search index of {tenant}, which holds data that was erased later"
            ));
            continue;
        }
        match install(files, engine, name).await {
            Ok(()) => print_line(&format!("restored the search index of {tenant}")),
            Err(error) => warn(&format!(
                "the node will rebuild the search index of {tenant}: {error:#}"
            )),
        }
    }
    Ok(())
}

async fn install(files: &IndexFiles<'_>, engine: &TantivyIndex, name: ManifestName) -> anyhow::Result<()> {
    let manifest = name.read(files).await?;
    let mut staged = engine.stage(manifest.clone()).await?;
    for (position, file) in manifest.files.iter().enumerate() {
        let stored = file_name(name.tenant, file);
        let mut content = files.open(&stored).await?;
        while staged.missing().is_some_and(|(next, _)| next == position) {
            let mut chunk = Vec::new();
            let read = (&mut content).take(CHUNK_BYTES).read_to_end(&mut chunk);
            ensure!(read.is_ok_and(|bytes| bytes > 0), "{stored} is damaged");
            staged = staged.write(chunk).await?;
        }
    }
    Ok(engine.install(name.tenant, staged.verify(false).await?).await?)
}
