//! Opens a data directory: first its format, then its identity, which decides what the loss of any other part means.

use std::sync::Arc;

use crate::config::Config;
use crate::environment::Environment;
use crate::environment::disk::IdentityOnDisk;
use crate::error::StartError;
use crate::format::prepare_data_dir;
use crate::identity::Identity;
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
        key_files::claim(&config.data_dir, config.storage_key.as_ref())?;
        let folder = config.data_dir.clone();
        let identity = Identity::load(Arc::new(IdentityOnDisk { folder }))?;
        Self::on_disk(config, identity.has_peers())
    }
}
