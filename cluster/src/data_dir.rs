//! Opens a data directory: first its format, then its identity, which decides what the loss of any other part means.

use std::io;
use std::sync::Arc;

use crate::config::Config;
use crate::environment::Environment;
use crate::environment::disk::{IdentityOnDisk, delete_purged_log_files};
use crate::error::StartError;
use crate::format::prepare_data_dir;
use crate::identity::Identity;
use crate::recovery::diverged_dirs;
use crate::storage::encryption::key_files;

impl Environment {
    /// Opens the data directory, creating it if needed, and returns the production environment.
    ///
    /// # Errors
    ///
    /// Returns [`StartError::IncompatibleFormat`] if the directory has another data format. Returns
    /// [`StartError::Storage`] if it is in use, needs another storage key, cannot be read or written, or has lost rows
    /// that neither its logs nor another node can rebuild.
    pub fn open(config: &Config) -> Result<Self, StartError> {
        prepare_data_dir(&config.data_dir, config.format)?;
        let folder = config.data_dir.clone();
        let identity = Identity::load(Arc::new(IdentityOnDisk { folder }))?;
        if config.storage_key.is_some() && key_files::needed_key(&config.data_dir)?.is_none() {
            prepare_encryption(config, &identity)?;
        }
        key_files::claim(&config.data_dir, config.storage_key.as_ref())?;
        Self::on_disk(config, identity.has_peers())
    }
}

/// Removes or refuses the unencrypted data that nothing would rewrite, before the directory gets its storage key.
fn prepare_encryption(config: &Config, identity: &Identity) -> io::Result<()> {
    for aside in diverged_dirs(&config.data_dir) {
        if key_files::needed_key(&aside)?.is_none() {
            return Err(io::Error::other(format!(
                "{} would stay unencrypted: move or delete it, or start without a wrapping key",
                aside.display()
            )));
        }
    }
    // Version 1.0.0 keeps the last log file of a shard that has moved away.
    for shard in identity.get().into_iter().flat_map(|known| known.remote_shards) {
        delete_purged_log_files(&config.data_dir, shard, config.node)?;
    }
    Ok(())
}
