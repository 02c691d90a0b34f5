//! `kaiwa backup` and `kaiwa restore`: create, verify, prune and restore backups.

mod erasures;
mod point_in_time;
mod search_index;
mod syncing;
mod wrapped_key;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ::backup::encryption;
use ::backup::error::RecoveryError;
use ::backup::inventory::Inventory;
use ::backup::later::{Later, RestorePoint};
use ::backup::objects::{self, BackupObjects, DamagedCopy, TenantObject};
use ::backup::progress::Progress;
use ::backup::store::{BackupFile, PendingFile, Store};
use ::cluster::backup::{BackupInfo, Part, RestoreError, Streams, restore_with, state_of, verify};
use ::cluster::error::StartError;
use ::cluster::log_archive::Timeline;
use ::cluster::state_machine::ShardId;
use ::cluster::status::ClusterId;
use anyhow::{Context, anyhow, ensure};
use clap::{Args, Subcommand};
use reqwest::Method;
use routing::command::FORMAT;
use routing::ids::TenantId;
use routing::state::State;

use self::point_in_time::PointInTime;
use self::syncing::SyncingFile;
use super::admin::{Admin, AdminArgs, KeyArg, read};
use super::cluster::node_at;
use super::{CliError, block_on, counted, print_line, warn};
use engine::metadata::read_state;
use engine::metadata::{BackupRun, ClusterMetadata, METADATA_SHARD, TenantRecord};
use engine::moves::Cut;
use engine::repeated_erasures::RepeatedErasures;
use engine::store::tenant_filter::Restoration;
use protocol::status::StatusBody;
use runtime::config::{BACKUP_KEY_MIN_BYTES, NodeConfig};

const RECORD_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a backup is taken before giving up, if tenant moves keep making its shards disagree.
const CREATE_ATTEMPTS: usize = 4;
/// The largest existing backup file that `kaiwa backup create` verifies in full before writing a new backup. To avoid
/// long downloads, it checks only the header of larger files, except for the metadata shard.
const SMALL_FILE_BYTES: u64 = 4 << 20;
/// The number of bytes to read when checking only the header of a backup file. This is enough to contain the encryption
/// header.
const HEADER_BYTES: u64 = 4 << 10;

#[derive(Debug, Subcommand)]
pub(super) enum BackupCommand {
    /// Back up a running cluster.
    ///
    /// The first backup to a location is a full backup. Later ones are incremental.
    Create {
        /// Backup location: a directory, which is created if missing, or `s3://bucket/prefix`. Use a separate location
        /// for each cluster
        #[arg(value_name = "LOCATION")]
        location: String,
        /// Create a full backup even if the location already contains a backup
        #[arg(long)]
        full: bool,
        #[command(flatten)]
        key: SecretArg,
        /// URLs of nodes' admin APIs, separated by commas. The nodes that are reachable must together have every shard
        #[arg(
            long,
            value_name = "URL",
            env = "KAIWA_ADMIN_URL",
            default_value = "http://127.0.0.1:9000",
            value_delimiter = ','
        )]
        admin: Vec<String>,
        #[command(flatten)]
        admin_key: KeyArg,
    },
    /// Print the backups, the periods that `kaiwa restore --time` can restore, and any gaps in the archived log
    List {
        /// Backup location: a directory or `s3://bucket/prefix`
        #[arg(value_name = "LOCATION")]
        location: String,
        #[command(flatten)]
        key: ReadArgs,
    },
    /// Check the integrity of every file that a restore needs, and print a summary for each shard
    Verify {
        /// Backup location: a directory or `s3://bucket/prefix`
        #[arg(value_name = "LOCATION")]
        location: String,
        #[command(flatten)]
        key: ReadArgs,
        #[command(flatten)]
        damaged: DamagedArg,
    },
    /// Delete the backups and the archived log before the last full backup, and the objects that only they need.
    ///
    /// Do not run this while a backup to the same location is in progress.
    Prune {
        /// Keep what is needed to restore any time within this period, such as `7d`
        #[arg(long, value_name = "DURATION", value_parser = super::duration)]
        keep: Option<Duration>,
        /// Backup location: a directory or `s3://bucket/prefix`
        #[arg(value_name = "LOCATION")]
        location: String,
        #[command(flatten)]
        key: ReadArgs,
        #[command(flatten)]
        damaged: DamagedArg,
    },
}

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct DamagedArg {
    /// Continue without the archive objects that are damaged or missing in the backup, and print their names. A restore
    /// also skips the later backups and log files that it cannot search for erasures
    #[arg(long)]
    skip_damaged: bool,
}

impl DamagedArg {
    /// Returns the content of an object, or `None` if it is skipped.
    async fn read(self, copies: &BackupObjects, object: &TenantObject) -> anyhow::Result<Option<Vec<u8>>> {
        match copies.get(object).await {
            Err(error) if error.is::<DamagedCopy>() => {
                ensure!(self.skip_damaged, RecoveryError::ObjectUnreadable(format!("{error:#}")));
                warn(&format!("skipped an archive object: {error}"));
                Ok(None)
            }
            content => content.map(Some),
        }
    }
}

#[derive(Clone, Args)]
pub(super) struct SecretArg {
    /// Random passphrase of at least 32 bytes. If set, files are encrypted with age and cannot be read without it
    #[arg(
        long = "backup-key",
        value_name = "SECRET",
        env = "KAIWA_BACKUP_KEY",
        hide_env_values = true
    )]
    secret: Option<String>,
}

impl std::fmt::Debug for SecretArg {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.secret.is_some() {
            "SecretArg(redacted)"
        } else {
            "SecretArg(none)"
        })
    }
}

impl SecretArg {
    fn get(&self) -> Result<Option<&str>, CliError> {
        match self.secret.as_deref().filter(|secret| !secret.is_empty()) {
            Some(short) if short.len() < BACKUP_KEY_MIN_BYTES => {
                let why = format!(
                    "the backup key is {} bytes long, but must be at least {BACKUP_KEY_MIN_BYTES} bytes",
                    short.len()
                );
                Err(CliError::Usage(why))
            }
            secret => Ok(secret),
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct ReadArgs {
    #[command(flatten)]
    given: SecretArg,
    /// Configuration file of a node, whose wrapping key decrypts a backup that has no passphrase
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl ReadArgs {
    fn passphrase(&self, location: &str) -> Result<SecretArg, CliError> {
        let keys = wrapped_key::keys_in(self.config.as_deref())?;
        block_on(async {
            let secret = wrapped_key::to_read(&Store::at(location)?, self.given.get()?, keys.as_ref()).await?;
            Ok::<_, CliError>(SecretArg { secret })
        })?
    }
}

#[derive(Debug, Args)]
pub(super) struct RestoreArgs {
    /// Backup location: a directory or `s3://bucket/prefix`
    #[arg(value_name = "LOCATION")]
    location: String,
    /// Configuration file of the node to restore. The node's data directory must be empty
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// ID and cluster address of a node in the new cluster, such as `1=10.0.0.1:7000`. Repeat for each node, and use
    /// the same list on all nodes
    #[arg(long = "node", value_name = "ID=HOST:PORT", required = true)]
    nodes: Vec<String>,
    /// Restore only the tenant with this name or ID (`ten_…`). Use the same value on all nodes
    #[arg(long, value_name = "TENANT")]
    tenant: Option<String>,
    /// Restore the state at this time from the archived log, such as `2026-12-30T09:15:00Z`. Use the same value on all
    /// nodes. Without it, the latest backup is restored
    #[arg(long, value_name = "TIME", value_parser = point_in_time::parse_time)]
    time: Option<u64>,
    /// Restore the last backup that began at or before this time, instead of the latest one. `kaiwa backup list` prints
    /// the times. Use the same value on all nodes
    #[arg(long, value_name = "TIME", value_parser = point_in_time::parse_time, conflicts_with = "time")]
    backup: Option<u64>,
    /// Keep a backup of release 1.0 readable by that release, for a rollback. Conversation numbers can then repeat, and
    /// events get new IDs
    #[arg(long)]
    rollback: bool,
    /// Bring back the contacts, conversations, files, redacted text and tenants that were removed after the restored
    /// time, instead of removing them again. Use it on all nodes or on none
    #[arg(long)]
    undo_erasures: bool,
    /// Bring back this tenant although it was deleted after the restored time. Can be repeated. Use the same values on
    /// all nodes
    #[arg(long, value_name = "TENANT", conflicts_with = "tenant")]
    undelete: Vec<String>,
    /// Any text that you have not used for another restore of this backup, such as the date and time. It gives the new
    /// cluster its own ID. Use the same value on all nodes. A single node needs none
    #[arg(long, value_name = "TEXT")]
    label: Option<String>,
    #[command(flatten)]
    key: SecretArg,
    #[command(flatten)]
    damaged: DamagedArg,
}

pub(super) fn run(command: BackupCommand) -> Result<(), CliError> {
    // These commands often run beside a node. The threads that they start inherit the priority.
    ::cluster::scheduling::yield_to_foreground(::cluster::limits::BACKUP_NICE);
    match command {
        BackupCommand::Create {
            location,
            full,
            key,
            admin,
            admin_key,
        } => {
            let admins = admin.into_iter().map(|admin| {
                let key = admin_key.clone();
                Admin::new(&AdminArgs { admin, key })
            });
            let admins = admins.collect::<Result<Vec<_>, _>>()?;
            block_on(create_and_record(&location, full, &key, &admins))?
        }
        BackupCommand::List { location, key } => {
            let key = key.passphrase(&location)?;
            Ok(block_on(point_in_time::list(&location, key.get()?))??)
        }
        BackupCommand::Prune {
            keep,
            location,
            key,
            damaged,
        } => block_on(prune(&location, keep, &key.passphrase(&location)?, damaged))?,
        BackupCommand::Verify { location, key, damaged } => {
            block_on(verify_all(&location, &key.passphrase(&location)?, damaged))?
        }
    }
}

async fn verify_all(location: &str, key: &SecretArg, damaged: DamagedArg) -> Result<(), CliError> {
    let mut states = BackupStates::default();
    let (store, secret) = (Store::at(location)?, key.get()?);
    for (shard, files) in some_files(&store, location).await? {
        let chain = verified_chain(&store, &files, secret).await?;
        if let Some((BackupInfo { index, at_ms, .. }, newest)) = chain.last() {
            verify_objects(&store, secret, shard, &states.add(shard, newest, secret)?, damaged).await?;
            let (older, needed) = files.split_at(files.len() - chain.len());
            let bytes: u64 = needed.iter().map(|file| file.bytes).sum();
            let (count, kibibytes, at) = (counted(needed.len(), "file"), bytes.div_ceil(1 << 10), when(*at_ms));
            print_line(&format!(
                "shard {shard}: verified up to entry {index}, {at}; {count}, {kibibytes} KiB"
            ));
            if !older.is_empty() {
                let count = counted(older.len(), "file");
                print_line(&format!(
                    "shard {shard}: did not check {count} before the last full backup"
                ));
            }
        }
    }
    states.check().context(INTERRUPTED_BACKUP)?;
    Ok(point_in_time::verify_log(&store, secret).await?)
}

const INTERRUPTED_BACKUP: &str = "the shards' newest files are from different runs: take another backup, or move the files \
                                  of the interrupted run out of this location";

/// What one backup file of each shard says about the shards' tenants.
#[derive(Default)]
struct BackupStates {
    metadata: Arc<ClusterMetadata>,
    cut: Cut,
    shards: BTreeSet<ShardId>,
    /// The header of each shard's file. Only a restore collects them.
    headers: BTreeMap<ShardId, BackupInfo>,
}

impl BackupStates {
    /// Reads the state in a backup file and rewinds the file. Returns the archive objects that it needs.
    fn add(&mut self, shard: ShardId, mut file: &File, secret: Option<&str>) -> anyhow::Result<Vec<TenantObject>> {
        let state = state_of(
            open(file.try_clone()?, secret)?,
            FORMAT,
            runtime::next_format::supported_versions(),
        )?;
        file.rewind()?;
        if shard == METADATA_SHARD {
            self.metadata = read_state(&mut state.as_slice())?;
            return Ok(Vec::new());
        }
        let state = State::read(&mut state.as_slice())?;
        self.cut.add(shard, &state);
        self.shards.insert(shard);
        Ok(objects::listed_in(&state))
    }

    /// Fails if a shard was added or a tenant moved between the times at which the shards were backed up.
    fn check(&self) -> Result<(), ShardsDisagree> {
        if let Some(shard) = (1..=self.metadata.growth.active).find(|shard| !self.shards.contains(&ShardId(*shard))) {
            return Err(ShardsDisagree(format!("the backup lacks shard {shard}")));
        }
        self.cut.check(&self.metadata).map_err(ShardsDisagree)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct ShardsDisagree(String);

fn summary(objects: &[TenantObject]) -> String {
    let bytes: u64 = objects.iter().map(|(_, object)| object.bytes).sum();
    format!(
        "{}, {} KiB",
        counted(objects.len(), "archive object"),
        bytes.div_ceil(1 << 10)
    )
}

async fn verify_objects(
    store: &Store,
    secret: Option<&str>,
    shard: ShardId,
    needed: &[TenantObject],
    damaged: DamagedArg,
) -> anyhow::Result<()> {
    if !needed.is_empty() {
        let copies = &BackupObjects::open(store, secret)?;
        let verify = |object| async move { damaged.read(copies, object).await.map(|content| content.is_some()) };
        let verified = objects::for_each(&format!("shard {shard}: verifying"), needed, verify).await?;
        print_line(&format!("shard {shard}: verified {}", summary(&verified)));
    }
    Ok(())
}

/// Copies those of `needed` that the location lacks. The copies remain after a failure, so the next backup resumes.
/// Returns the number of objects of which the cluster has no intact copy.
async fn copy_objects(
    store: &Store,
    secret: Option<&str>,
    (shard, admin): (ShardId, &Admin),
    needed: Vec<TenantObject>,
) -> Result<usize, CliError> {
    if needed.is_empty() {
        return Ok(0);
    }
    let copies = &BackupObjects::open(store, secret)?;
    let missing = copies.missing(needed).await?;
    let copy = |object| copy_object(admin, copies, object);
    let name = format!("shard {shard}: copying");
    let copied = objects::for_each_limited(&name, &missing, copies.copy_concurrency(), copy).await?;
    print_line(&format!("shard {shard}: copied {}", summary(&copied)));
    Ok(missing.len() - copied.len())
}

/// Returns `false` if the cluster has no intact copy of the object.
async fn copy_object(admin: &Admin, copies: &BackupObjects, object: &TenantObject) -> Result<bool, CliError> {
    let (tenant, entry) = object;
    let (id, bytes, sha256) = (entry.id, entry.bytes, objects::hex(&entry.sha256));
    let path = format!("/v1/admin/cluster/backup-object?tenant={tenant}&object={id}&bytes={bytes}&sha256={sha256}");
    match admin.download(&path, Vec::new()).await {
        // One lost object must not leave all later conversations without a backup.
        Err(CliError::Refused(error)) if error.code == "archive_corrupt" => {
            warn(&format!(
                "the cluster has no intact copy of archive object {tenant}/{id}"
            ));
            Ok(false)
        }
        content => {
            copies.put(object, content?).await?;
            Ok(true)
        }
    }
}

async fn prune(location: &str, keep: Option<Duration>, key: &SecretArg, damaged: DamagedArg) -> Result<(), CliError> {
    let (store, secret) = (Store::at(location)?, key.get()?);
    let keep_from_ms = keep.map_or(u64::MAX, |keep| {
        runtime::clock::now_ms().saturating_sub(keep.as_millis() as u64)
    });
    let inventory = Inventory::read(&store, secret).await?;
    let (mut older, mut needed, mut newest) = (Vec::new(), BTreeMap::new(), BackupStates::default());
    // Nothing is deleted unless all that remains is intact.
    for (shard, files) in some_files(&store, location).await? {
        let base = inventory
            .shards
            .get(&shard)
            .and_then(|history| history.oldest_needed(keep_from_ms));
        let first_kept = base.map_or(0, |base| files.partition_point(|file| file.index < base.index));
        older.extend_from_slice(&files[..first_kept]);
        let mut end = files.len();
        while end > first_kept {
            for (_, file) in verified_chain(&store, &files[..end], secret).await?.iter().rev() {
                let listed = if end == files.len() {
                    let listed = newest.add(shard, file, secret)?;
                    verify_objects(&store, secret, shard, &listed, damaged).await?;
                    listed
                } else {
                    BackupStates::default().add(shard, file, secret)?
                };
                needed.extend(listed.into_iter().map(|object| (object.1.id, object)));
                end -= 1;
            }
        }
    }
    newest.check().context(INTERRUPTED_BACKUP)?;
    for file in &older {
        store.delete(file).await?;
    }
    let needed: Vec<TenantObject> = needed.into_values().collect();
    let recent_ms = point_in_time::prune_log(&store, &inventory, keep_from_ms).await?;
    let deleted = BackupObjects::open(&store, secret)?.retain(&needed, recent_ms).await?;
    print_line(&format!(
        "deleted {} and {}",
        counted(older.len(), "file"),
        counted(deleted, "archive object")
    ));
    Ok(search_index::prune(&store, secret).await?)
}

/// Verifies a shard's latest full backup and the incremental backups after it, and returns their metadata, oldest
/// first, each with its rewound file.
///
/// # Errors
/// Fails if a file is unreadable or does not continue from the previous one. [`restore_with`] applies the same rule.
async fn verified_chain(
    store: &Store,
    files: &[BackupFile],
    secret: Option<&str>,
) -> anyhow::Result<Vec<(BackupInfo, File)>> {
    let mut chain = Vec::new();
    for file in files.iter().rev() {
        let mut opened = store.open(file).await?;
        let about = check(opened.try_clone()?, secret).with_context(|| file.to_string())?;
        opened.rewind()?;
        let is_full = about.after == 0;
        chain.push((about, opened));
        if is_full {
            break;
        }
    }
    chain.reverse();
    let mut previous: Option<&BackupInfo> = None;
    for (file, (about, _)) in files[files.len() - chain.len()..].iter().zip(&chain) {
        let before = previous.map_or(0, |previous| previous.index);
        ensure!(
            about.shard == file.shard && about.after <= before,
            "{file}: the backup is incomplete; the log entries after {before} are missing"
        );
        ensure!(
            previous.is_none_or(|previous| previous.timeline == about.timeline),
            "{file} and the previous backup file belong to different clusters: move this file and all later files out of this location"
        );
        ensure!(
            about.index >= before,
            "{file} is out of order: it ends before log entry {before}, where the previous backup file ends"
        );
        previous = Some(about);
    }
    Ok(chain)
}

/// Lists the backup files in `store` by shard, and fails if there are none.
async fn some_files(store: &Store, location: &str) -> Result<BTreeMap<ShardId, Vec<BackupFile>>, CliError> {
    let files = store.files().await?;
    match files.is_empty() {
        true => Err(CliError::Failed(anyhow!("{location}: no backup found"))),
        false => Ok(files),
    }
}

/// Reads a whole backup file to verify its integrity, and returns its metadata.
fn check(file: File, secret: Option<&str>) -> anyhow::Result<BackupInfo> {
    Ok(verify(
        Progress::new("verifying", 0).track(open(file, secret)?),
        FORMAT,
    )?)
}

fn when(at_ms: u64) -> String {
    let at = jiff::Timestamp::from_millisecond(at_ms as i64);
    at.map_or_else(
        |_| "?".to_owned(),
        |at| at.strftime("%Y-%m-%d %H:%M:%S UTC").to_string(),
    )
}

fn open(file: File, secret: Option<&str>) -> anyhow::Result<Box<dyn Read + Send>> {
    encryption::decrypt(BufReader::with_capacity(256 << 10, file), secret)
}

/// Chooses a node from `admins` to back up each shard from. Returns the chosen nodes and the cluster's ID.
///
/// Fails if the nodes belong to different clusters, or if a shard is stored only on nodes that are not in `admins`.
async fn holders(admins: &[Admin]) -> Result<(BTreeMap<ShardId, &Admin>, String), CliError> {
    let (mut holders, mut remote_shards, mut clusters) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
    for (position, admin) in (1..).zip(admins) {
        let has_alternative = !clusters.is_empty() || position < admins.len();
        let status: StatusBody = match admin.call(Method::GET, "/v1/admin/cluster/status", None).await {
            // Scheduled backups must continue while a node is down.
            Err(error @ CliError::Unreachable { .. }) if has_alternative => {
                warn(&format!("{error}; using the other nodes"));
                continue;
            }
            response => read(response?)?,
        };
        let Some(cluster) = status.cluster else {
            return Err(CliError::Failed(anyhow!(
                "the node at {} is not part of an initialized cluster",
                admin.url()
            )));
        };
        clusters.insert(cluster);
        for shard in status.shards.iter().filter(|shard| shard.closed.is_none()) {
            // A replica that is still being copied cannot serve a backup.
            if !status.remote_shards.contains(&shard.shard) {
                holders.entry(ShardId(shard.shard)).or_insert(admin);
            }
        }
        remote_shards.extend(status.remote_shards.into_iter().map(ShardId));
    }
    remote_shards.retain(|shard| !holders.contains_key(shard));
    if !remote_shards.is_empty() {
        let missing: Vec<String> = remote_shards.iter().map(ShardId::to_string).collect();
        let why = "not stored on any of the given nodes; list all nodes in --admin, separated by commas";
        return Err(CliError::Usage(format!("shard {}: {why}", missing.join(", "))));
    }
    match (clusters.pop_first(), clusters.pop_first()) {
        (Some(cluster), None) => Ok((holders, cluster)),
        _ => Err(CliError::Usage(
            "the nodes in --admin belong to different clusters".to_owned(),
        )),
    }
}

/// Checks that an existing backup file can be read with `secret`. Returns whether the file is encrypted, and its
/// metadata or the read error. The metadata is `None` for a large file, because only the header is checked.
///
/// # Errors
/// Fails if the file cannot be fetched from `store`.
async fn inspect(
    store: &Store,
    file: &BackupFile,
    secret: Option<&str>,
) -> anyhow::Result<(bool, anyhow::Result<Option<BackupInfo>>)> {
    // The metadata shard is always read, so that at least one file identifies the cluster and the data format.
    if file.shard == METADATA_SHARD || file.bytes <= SMALL_FILE_BYTES {
        let mut opened = store.open(file).await?;
        let mut header = Vec::new();
        (&opened).take(HEADER_BYTES).read_to_end(&mut header)?;
        opened.rewind()?;
        return Ok((encryption::is_encrypted(&header), check(opened, secret).map(Some)));
    }
    let header = store.read_start(file, HEADER_BYTES).await?;
    let is_encrypted = encryption::is_encrypted(&header);
    let decrypted = encryption::decrypt(io::Cursor::new(header), secret);
    Ok((is_encrypted, decrypted.map(|_| None)))
}

/// Checks that a new backup encrypted with `secret` is compatible with the existing backup `files`. Returns the
/// timelines of the archived log and of each shard's newest file, where known.
async fn check_location(
    store: &Store,
    files: &BTreeMap<ShardId, Vec<BackupFile>>,
    secret: Option<&str>,
    full: bool,
) -> anyhow::Result<BTreeSet<Timeline>> {
    let is_other_format = |error: &io::Error| error.kind() == io::ErrorKind::Unsupported;
    let mut timelines = ::backup::log::timelines(&*store.root()?).await?;
    for newest in files.values().filter_map(|files| files.last()) {
        let (is_encrypted, content) = inspect(store, newest, secret).await?;
        match content {
            Ok(about) => {
                ensure!(
                    full || is_encrypted == secret.is_some(),
                    "{newest} is not encrypted: unset KAIWA_BACKUP_KEY, or start an encrypted backup with --full"
                );
                timelines.extend(about.map(|about| about.timeline));
            }
            // No build could restore a mix of two formats.
            Err(error) if error.downcast_ref::<io::Error>().is_some_and(is_other_format) => {
                return Err(error.context(format!(
                    "cannot add to the backup that ends with {newest}; back up to an empty location"
                )));
            }
            // Damage or a lost key must not prevent a new full backup.
            Err(_) if full => {}
            Err(error) => {
                return Err(error.context(format!(
                    "cannot add to the backup that ends with {newest}; use the key that it was written with, or start over with --full"
                )));
            }
        }
    }
    Ok(timelines)
}

/// Creates a backup, and adds the outcome to the cluster's backup history.
async fn create_and_record(location: &str, full: bool, key: &SecretArg, admins: &[Admin]) -> Result<(), CliError> {
    let (started, given) = (Instant::now(), key.get()?);
    let (encrypted, result) = match wrapped_key::to_write(location, (given, full), admins).await {
        Ok((secret, full)) => {
            let key = SecretArg { secret };
            (
                key.secret.is_some(),
                create_consistently(location, full, &key, admins).await,
            )
        }
        Err(error) => (given.is_some(), Err(error)),
    };
    // The history is read later, from another working directory.
    let absolute = match Store::at(location) {
        Ok(Store::Directory(dir)) => std::path::absolute(dir).ok(),
        _ => None,
    };
    let run = serde_json::json!(BackupRun {
        location: absolute.map_or_else(|| location.to_owned(), |dir| dir.display().to_string()),
        encrypted,
        duration_ms: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
        error: result.as_ref().err().map(|error| format!("{error:#}")),
    });
    for admin in admins {
        let request = admin.call(Method::POST, "/v1/admin/cluster/backups", Some(&run));
        if matches!(tokio::time::timeout(RECORD_TIMEOUT, request).await, Ok(Ok(_))) {
            return result;
        }
    }
    result.inspect(|()| warn("the backup is complete, but could not be added to the cluster's backup history"))
}

/// Repeats [`create`] while tenant moves make the shards disagree.
async fn create_consistently(location: &str, full: bool, key: &SecretArg, admins: &[Admin]) -> Result<(), CliError> {
    let mut result = create(location, full, key, admins).await;
    for _ in 1..CREATE_ATTEMPTS {
        match &result {
            Err(CliError::Failed(error)) if error.is::<ShardsDisagree>() => warn(&format!("{error}; starting again")),
            _ => break,
        }
        result = create(location, full, key, admins).await;
    }
    result
}

async fn create(location: &str, full: bool, key: &SecretArg, admins: &[Admin]) -> Result<(), CliError> {
    let (store, secret) = (Store::at(location)?, key.get()?);
    if secret.is_none() {
        warn(
            "this backup is not encrypted, so anyone who can read it can read all conversations; set KAIWA_BACKUP_KEY to encrypt it",
        );
    }
    let files = store.files().await?;
    let mut owners = check_location(&store, &files, secret, full).await?;
    let (holders, cluster) = holders(admins).await?;
    if let Some(owner) = owners
        .iter()
        .map(|owner| owner.cluster)
        .find(|owner| owner.to_string() != cluster)
    {
        return Err(CliError::Failed(anyhow!(
            "{location} holds a backup of another cluster ({owner}; this is {cluster}): back up to an empty location. \
             A restored cluster is a new cluster"
        )));
    }
    let checkpoints = search_index::copy(&store, secret, &holders, full || files.is_empty()).await?;
    // No file is added until all shards are known to fit the location and each other.
    let mut states = BackupStates::default();
    let mut pending: Vec<(PendingFile, BackupFile, u64)> = Vec::new();
    let mut lost_objects = 0;
    for (shard, admin) in holders {
        let newest = files.get(&shard).and_then(|files| files.last());
        let after = newest.filter(|_| !full).map_or(0, |file| file.index);
        let draft = store.draft(shard)?;
        let to = File::create(&draft.path).with_context(|| draft.path.display().to_string())?;
        let to = BufWriter::with_capacity(
            256 << 10,
            Progress::new(format!("shard {shard}: downloading"), 0).track(SyncingFile::new(to)),
        );
        let path = format!("/v1/admin/cluster/shards/{shard}/backup?after={after}");
        let to = match secret {
            None => admin.download(&path, to).await?,
            Some(secret) => {
                let encrypted = admin.download(&path, encryption::encrypt(to, secret)?).await?;
                encrypted.finish().map_err(anyhow::Error::from)?
            }
        };
        let written = to
            .into_inner()
            .map_err(|error| anyhow!("{}", error.error()))?
            .inner
            .file;
        written.sync_all().map_err(anyhow::Error::from)?;
        // Read the file back to verify it the way a restore would.
        let again = File::open(&draft.path).map_err(anyhow::Error::from)?;
        let about = check(again, secret).with_context(|| format!("shard {shard}"))?;
        if about.timeline.cluster.to_string() != cluster {
            return Err(CliError::Failed(anyhow!(
                "the node returned a backup of another cluster"
            )));
        }
        owners.insert(about.timeline);
        if owners.len() > 1 {
            return Err(CliError::Failed(anyhow!(
                "{location} holds a backup from the other side of a site promotion: back up to an empty location"
            )));
        }
        let file = BackupFile {
            shard,
            index: about.index,
            bytes: written.metadata().map_err(anyhow::Error::from)?.len(),
        };
        // It would sort before the existing files, so a restore would never use it.
        if let Some(newest) = newest.filter(|newest| newest.index > file.index) {
            return Err(CliError::Failed(anyhow!(
                "backup file {newest} is ahead of this cluster, which is at log entry {}: back up to an empty location",
                file.index
            )));
        }
        // The objects come first, so that no backup file exists without them.
        let again = File::open(&draft.path).map_err(anyhow::Error::from)?;
        lost_objects += copy_objects(&store, secret, (shard, admin), states.add(shard, &again, secret)?).await?;
        // The shard has not changed, so the existing file already covers it.
        if !full && newest.is_some_and(|newest| newest.index == file.index) {
            print_line(&format!("shard {shard}: no changes since entry {after}"));
            continue;
        }
        pending.push((draft, file, after));
    }
    states.check().map_err(anyhow::Error::from)?;
    commit_all(&store, pending).await?;
    checkpoints.commit(&store, secret).await;
    if lost_objects > 0 {
        return Err(CliError::Failed(anyhow!(
            "the backup was written, but lacks {}: see `kaiwa archive status`. Restoring it requires --skip-damaged",
            counted(lost_objects, "archive object")
        )));
    }
    Ok(())
}

/// Moves newly downloaded backup files into `store` and prints a summary of each. Each tuple holds the temporary file,
/// its final name, and the log index that precedes its first entry.
async fn commit_all(store: &Store, pending: Vec<(PendingFile, BackupFile, u64)>) -> Result<(), CliError> {
    for (draft, file, after) in pending {
        store.commit(draft, &file).await?;
        let shard = file.shard;
        let kibibytes = file.bytes.div_ceil(1 << 10);
        print_line(&format!(
            "shard {shard}: entries {after} to {}, {kibibytes} KiB",
            file.index
        ));
    }
    Ok(())
}

pub(super) fn restore(args: &RestoreArgs) -> Result<(), CliError> {
    block_on(restore_node(args))?
}

async fn restore_node(args: &RestoreArgs) -> Result<(), CliError> {
    let mut config = NodeConfig::load(&args.config)?;
    let nodes = args.nodes.iter().map(|node| node_at(node));
    let nodes: BTreeMap<_, _> = nodes.collect::<Result<_, _>>()?;
    let store = Store::at(&args.location)?;
    let passphrase = wrapped_key::to_read(&store, args.key.get()?, Some(&config.wrapping_keys)).await?;
    let secret = passphrase.as_deref();
    let (mut replays, mut point) = (BTreeMap::new(), None);
    let (streams, metadata, mut needed, backups, (source, until_ms)) = if let Some(target_ms) = args.time {
        let point = point.insert(PointInTime::plan(&store, secret, target_ms).await?);
        let metadata = point.metadata(&store, secret).await?;
        let mut files = BTreeMap::new();
        for (&shard, plan) in &point.plans {
            files.insert(shard, plan.backups.clone());
            replays.insert(shard, point.replayer.shard(shard, plan.files.clone()));
        }
        let (streams, states, _) = streams(&store, files, secret).await?;
        (
            streams,
            metadata,
            Vec::new(),
            states.headers,
            (point.replayer.timeline(), target_ms),
        )
    } else {
        let files = match args.backup {
            Some(at_ms) => point_in_time::inventory(&store, secret).await?.backup_at(at_ms)?,
            None => some_files(&store, &args.location).await?,
        };
        let (streams, states, needed) = streams(&store, files, secret).await?;
        if streams.contains_key(&METADATA_SHARD) {
            states.check().context(INTERRUPTED_BACKUP)?;
        }
        if !::backup::log::timelines(&*store.root()?).await?.is_empty() {
            warn("restoring a backup without the archived log; to include later writes, pass --time");
        }
        // The file of an unchanged shard can be from a later run.
        let (ends, latest_ms) = (states.headers.values(), args.backup.unwrap_or(u64::MAX));
        let end = ends
            .map(|about| (about.timeline, about.at_ms.min(latest_ms).max(about.last_entry_ms)))
            .max();
        (
            streams,
            states.metadata,
            needed,
            states.headers,
            end.context("no backup found")?,
        )
    };
    let tenant = args
        .tenant
        .as_deref()
        .map(|name| find_tenant(&metadata, name))
        .transpose()?;
    let ended = (!args.rollback).then_some((source, until_ms + 1));
    let restored = RestorePoint {
        timeline: source,
        until_ms,
        backups: &backups,
        metadata: &metadata,
        tenant,
    };
    let (mut later, mut repeated) = (None::<Later>, RepeatedErasures::default());
    if !args.undo_erasures {
        let found = later.insert(Later::read(&store, secret, &restored).await);
        erasures::check_readable(found, args.damaged.skip_damaged)?;
        let tenants = std::mem::take(&mut found.tenants);
        if !tenants.is_empty() {
            repeated = RepeatedErasures::new(tenants, args.rollback);
            let replayer = point.as_ref().map(|point| &point.replayer);
            erasures::attach(&repeated, &restored, replayer, &mut replays);
        }
    }
    let mut deleted = later.as_ref().map(|later| later.deleted.clone()).unwrap_or_default();
    for wanted in args.tenant.iter().chain(&args.undelete) {
        deleted.remove(&find_tenant(&metadata, wanted)?);
    }
    // Several nodes share nothing but their arguments and the location, so they cannot agree on a random value.
    let label = match &args.label {
        Some(label) => label.clone(),
        None if nodes.len() == 1 => rand::random::<u128>().to_string(),
        None => {
            warn(
                "without --label, nodes of another restore of this backup to the same addresses can join this cluster",
            );
            String::new()
        }
    };
    config.unlock()?;
    let hashed = repeated.clone();
    let part: Arc<dyn Part> = Arc::new(Restoration {
        tenant,
        ended,
        erasures: Box::new(move || hashed.digest()),
        deleted: deleted.clone(),
        label,
    });
    let complete = |cluster| {
        let restored = tokio::runtime::Handle::current().block_on(async {
            if let Some(point) = &point {
                needed = point.replayer.finish()?;
                point
                    .restore_attachments(
                        (&store, secret),
                        &config,
                        (tenant, &repeated),
                        args.damaged.skip_damaged,
                    )
                    .await?;
            }
            needed.retain(|(owner, _)| tenant.is_none_or(|tenant| *owner == tenant));
            restore_objects(&args.location, secret, (&config, cluster), &needed, args.damaged).await
        });
        restored.map_err(|error| io::Error::other(format!("{error:#}")))
    };
    let restore = || {
        restore_with(
            &config.to_cluster_config(),
            &nodes,
            streams,
            replays,
            Some(part),
            complete,
        )
    };
    let made = tokio::task::block_in_place(restore);
    let dir = config.node.data_dir.display();
    let cluster = made.map_err(|error| match error {
        RestoreError::Open(StartError::Storage(cause)) if cause.kind() == io::ErrorKind::ResourceBusy => {
            anyhow!("{dir} is in use by another process: stop the node, and restore into an empty data directory")
        }
        // The message already includes its cause, so printing the error chain would repeat it.
        RestoreError::Open(cause) => anyhow!("{cause}"),
        other => anyhow::Error::from(other),
    })?;
    match &later {
        Some(later) => erasures::report(&repeated, later, &deleted, &metadata, args.rollback),
        None => warn(&format!("data that was erased after {} is back", when(until_ms))),
    }
    search_index::restore(&store, secret, (&config, cluster), &restored, (&repeated, &deleted)).await;
    print_line(&format!("{dir}: restored node {} of cluster {cluster}", config.node.id));
    print_line(match args.nodes.len() {
        1 => "start the node",
        _ => "restore the other nodes with the same options, then start all nodes",
    });
    Ok(())
}

/// Copies objects from the backup to the archive of a restored node. Skips those that are already there, for example
/// because another node was restored with the same bucket.
async fn restore_objects(
    location: &str,
    secret: Option<&str>,
    (config, cluster): (&NodeConfig, ClusterId),
    needed: &[TenantObject],
    damaged: DamagedArg,
) -> anyhow::Result<()> {
    if needed.is_empty() {
        return Ok(());
    }
    let copies = &BackupObjects::open(&Store::at(location)?, secret)?;
    let target = &archive::Store::open(&config.archive, &config.node.data_dir)?.for_cluster(cluster.0);
    let restore = |object| restore_object(copies, target, object, damaged);
    let restored = objects::for_each("restoring the archive", needed, restore).await?;
    print_line(&format!("restored {}", summary(&restored)));
    Ok(())
}

/// Returns `false` if the object is skipped.
async fn restore_object(
    copies: &BackupObjects,
    target: &archive::Store,
    object: &TenantObject,
    damaged: DamagedArg,
) -> anyhow::Result<bool> {
    let (tenant, entry) = object;
    if !target.exists(*tenant, entry).await? {
        let Some(content) = damaged.read(copies, object).await? else {
            return Ok(false);
        };
        target.put(*tenant, entry.id, content.into()).await?;
    }
    Ok(true)
}

/// Looks up a tenant by name or ID in the backup's cluster metadata.
fn find_tenant(directory: &ClusterMetadata, wanted: &str) -> Result<TenantId, CliError> {
    let is_it = |place: &&TenantRecord| place.name == wanted || place.tenant.to_string() == wanted;
    match directory.tenants.values().filter(is_it).collect::<Vec<_>>()[..] {
        [only] => Ok(only.tenant),
        [] => {
            let names = directory.tenants.values().map(|place| place.name.clone()).collect();
            let wanted = wanted.to_owned();
            Err(CliError::Failed(
                RecoveryError::TenantNotInBackup { wanted, names }.into(),
            ))
        }
        _ => Err(CliError::Usage(format!(
            "several tenants are named `{wanted}`: specify the tenant ID (`ten_…`) instead"
        ))),
    }
}

/// Opens each shard's backup files, starting at its last full backup. All files are verified first, so that a damaged
/// file fails before anything is written. Also returns the newest files' states and the archive objects they need.
async fn streams(
    store: &Store,
    files: BTreeMap<ShardId, Vec<BackupFile>>,
    secret: Option<&str>,
) -> Result<(Streams, BackupStates, Vec<TenantObject>), CliError> {
    let (mut streams, mut states, mut needed) = (Streams::new(), BackupStates::default(), Vec::new());
    for (shard, files) in files {
        let chain = verified_chain(store, &files, secret).await?;
        if let Some((about, newest)) = chain.last() {
            states.headers.insert(shard, about.clone());
            needed.extend(states.add(shard, newest, secret)?);
        }
        let progress = Progress::new(format!("shard {shard}: restoring"), 0);
        let opened = streams.entry(shard).or_default();
        for (_, file) in chain {
            opened.push(Box::new(progress.track(open(file, secret)?)));
        }
    }
    Ok((streams, states, needed))
}
