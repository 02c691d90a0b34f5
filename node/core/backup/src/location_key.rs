//! The file that holds a location's key, wrapped with the operator's wrapping key ([`runtime::wrapping`]).
//!
//! A location has this file if it is encrypted without a passphrase of the operator's own. The key never changes.

use std::{fs, io};

use anyhow::{Context, Result, ensure};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode, PutOptions};

use crate::store::Store;

/// The file's name in the location.
pub const FILE: &str = "backup-key";

/// Returns the wrapped key, or `None` if the location has none.
///
/// # Errors
/// Fails if the location is unavailable.
pub async fn read(store: &Store) -> Result<Option<String>> {
    let bytes = match store {
        Store::Directory(dir) => match fs::read(dir.join(FILE)) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                return Ok(None);
            }
            read => read.with_context(|| dir.display().to_string())?,
        },
        Store::Bucket(bucket) => match bucket.get(&Path::from(FILE)).await {
            Err(error) if runtime::object_store::is_missing(&error) => return Ok(None),
            response => response?.bytes().await?.to_vec(),
        },
    };
    Ok(Some(String::from_utf8_lossy(&bytes).trim_end().to_owned()))
}

/// Stores `wrapped` in a location for which [`read`] has returned `stored`. Encrypt nothing with a new key before that.
///
/// # Errors
/// Fails if the location is unavailable, or if another process has created a key meanwhile.
pub async fn write(store: &Store, stored: Option<&str>, wrapped: &str) -> Result<()> {
    let mode = match stored {
        Some(stored) if stored == wrapped => return Ok(()),
        Some(_) => PutMode::Overwrite,
        None => PutMode::Create,
    };
    let (root, path) = (store.root()?, Path::from(FILE));
    let content = format!("{wrapped}\n").into_bytes();
    let put = root.put_opts(&path, content.into(), PutOptions::from(mode)).await;
    put.context("cannot store the location's key")?;
    // Some stores ignore the condition.
    let is_stored = read(store).await?.as_deref() == Some(wrapped);
    ensure!(is_stored, "another process has stored the location's key; try again");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_key_is_wrapped_again_but_never_replaced_by_a_new_one() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::Directory(dir.path().join("backups"));
        assert_eq!(read(&store).await.unwrap(), None);
        write(&store, None, "v1 first").await.unwrap();
        assert!(write(&store, None, "v1 second").await.is_err());
        write(&store, Some("v1 first"), "v2 first").await.unwrap();
        assert_eq!(read(&store).await.unwrap().as_deref(), Some("v2 first"));
    }
}
