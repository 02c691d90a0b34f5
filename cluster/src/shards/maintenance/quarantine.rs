//! Deletes quarantined logs, snapshots and row stores before the erasure deadline, because they can contain erased data and
//! its keys.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fs, io};

use crate::shards::Inner;
use crate::storage::encryption::key_files;

/// Deletes the files in the data directory `data` that were quarantined more than half of `deadline` ago, or before
/// the directory was encrypted.
pub(crate) async fn watch(inner: Arc<Inner>, data: PathBuf, deadline: Duration) {
    loop {
        let (data, cutoff) = (data.clone(), SystemTime::now().checked_sub(deadline / 2));
        let sweep = move || {
            let cutoff = cutoff.max(key_files::encrypted_since(&data));
            delete_before(&data, cutoff.unwrap_or(UNIX_EPOCH))
        };
        // Until a repair has succeeded, they may be the last copy of acknowledged writes.
        if inner.repairing().is_empty()
            && !inner.replicas().iter().any(|replica| replica.lacks_rows())
            && let Ok(Err(error)) = crate::task::spawn_blocking(sweep).await
        {
            tracing::warn!(%error, "failed to delete quarantined files; will retry");
        }
        tokio::time::sleep(deadline / 4).await;
    }
}

fn delete_before(data: &Path, cutoff: SystemTime) -> io::Result<()> {
    let shards = list(&data.join("shards"))?.into_iter();
    for dir in shards
        .flat_map(|shard| [shard.join("snapshots"), shard])
        .chain([data.join("rows")])
    {
        for path in list(&dir)?.into_iter().filter(|path| is_quarantined(path)) {
            let metadata = fs::metadata(&path)?;
            // Renaming a file updates its change time, but not its modification time.
            let since = UNIX_EPOCH + Duration::from_secs(metadata.ctime().unsigned_abs());
            if since < cutoff {
                match metadata.is_dir() {
                    true => fs::remove_dir_all(&path)?,
                    false => fs::remove_file(&path)?,
                }
                tracing::warn!(path = %path.display(), "deleted quarantined data to meet the erasure deadline");
            }
        }
    }
    Ok(())
}

fn is_quarantined(path: &Path) -> bool {
    let extension = path.extension().and_then(|extension| extension.to_str());
    extension.is_some_and(|extension| extension == "aside" || extension.starts_with("damaged"))
}

fn list(dir: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(dir) {
        Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect(),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_old_quarantined_files_are_deleted() {
        let data = tempfile::tempdir().unwrap();
        let paths = [
            "shards/1/snapshots/1.snapshot",
            "rows/sled/db",
            "shards/1/snapshots/2.snapshot.aside",
            "shards/1/snapshots/3.snapshot.damaged",
            "rows/sled.damaged-17/db",
            "shards/1/log.damaged-17/log-id",
        ];
        let paths = paths.map(|path| data.path().join(path));
        for path in &paths {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "data").unwrap();
        }
        let (now, hour) = (SystemTime::now(), Duration::from_secs(3_600));
        delete_before(data.path(), now - hour).unwrap();
        assert!(paths.iter().all(|path| path.exists()));
        delete_before(data.path(), now + hour).unwrap();
        assert_eq!(
            paths.map(|path| path.exists()),
            [true, true, false, false, false, false]
        );
    }
}
