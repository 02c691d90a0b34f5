//! A note in the data directory that names the latest backup. The backup history is in shard 0, which a node that needs
//! a restore may be unable to read.

use std::path::{Path, PathBuf};
use std::{fs, io};

use cluster::error::StartError;
use cluster::storage::StorageError;
use engine::Engine;

const FILE: &str = "last-backup";

/// Keeps the note in `data_dir` up to date.
pub(crate) async fn record(engine: Engine, data_dir: PathBuf) {
    let mut changes = engine.metadata_changes();
    let mut recorded = None;
    loop {
        changes.mark_unchanged();
        let latest = latest(&engine);
        if let Some(note) = latest.clone().filter(|_| latest != recorded) {
            let path = data_dir.join(FILE);
            match runtime::task::spawn_blocking(move || fs::write(path, note)).await {
                Ok(Ok(())) => recorded = latest,
                failed => tracing::debug!(?failed, "failed to record the latest backup; will retry"),
            }
        }
        // The engine holds the sender.
        let _ = changes.changed().await;
    }
}

fn latest(engine: &Engine) -> Option<String> {
    let metadata = engine.metadata();
    let (at_ms, run) = metadata.backups.runs().find(|(_, run)| run.error.is_none())?;
    let at = jiff::Timestamp::from_second(i64::try_from(at_ms / 1_000).ok()?).ok()?;
    Some(format!("{}, taken at {at}", run.location))
}

/// Adds the remedy to an error that says that data is lost. A node with peers repairs such a loss instead.
pub(crate) fn with_remedy(error: StartError, data_dir: &Path) -> anyhow::Error {
    let is_lost = |error: &io::Error| StorageError::loss_within(error).is_some();
    if !matches!(&error, StartError::Storage(error) if is_lost(error)) {
        return error.into();
    }
    let backup = match fs::read_to_string(data_dir.join(FILE)) {
        Ok(note) => format!("The latest backup is in {note}"),
        Err(_) => "This node knows of no backup".to_owned(),
    };
    anyhow::anyhow!(
        "{error}. The data is damaged or missing, and this node has no peer to repair it from. If it was only moved or is \
         not mounted, put it back. Otherwise, run `kaiwa restore` into an empty directory. {backup}"
    )
}
