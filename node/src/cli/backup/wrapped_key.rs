//! Finds the passphrase of a location that a wrapping key protects. A passphrase of the operator's own takes precedence.

use std::path::Path;

use ::backup::store::Store;
use ::backup::{encryption, location_key};
use anyhow::{Context, anyhow};
use api::admin::backup_key::BackupLocationKey;
use reqwest::Url;
use runtime::config::NodeConfig;
use runtime::wrapping::{WrappingKeys, version};

use crate::cli::admin::Admin;
use crate::cli::{CliError, print_line};

/// The length of a file's start that shows whether it is encrypted.
const MAGIC_BYTES: u64 = 8;

/// Returns the passphrase for reading `store`, which is `given` or is unwrapped with `keys`.
pub(super) async fn to_read(
    store: &Store,
    given: Option<&str>,
    keys: Option<&WrappingKeys>,
) -> Result<Option<String>, CliError> {
    if given.is_some() {
        return Ok(given.map(str::to_owned));
    }
    let Some(stored) = location_key::read(store).await? else {
        return Ok(None);
    };
    let Some(keys) = keys else {
        return Err(CliError::Usage(format!(
            "the backup needs the wrapping key `{}`: pass a node's configuration file with --config",
            version(&stored)
        )));
    };
    let passphrase = keys.backup_passphrase(&stored).await;
    Ok(Some(passphrase.context("cannot decrypt the backup")?))
}

/// Returns the wrapping keys in a node's configuration file, if one is given.
pub(super) fn keys_in(config: Option<&Path>) -> Result<Option<WrappingKeys>, CliError> {
    let config = config.map(NodeConfig::load).transpose()?;
    Ok(config.map(|config| config.wrapping_keys))
}

/// Returns the passphrase for adding to `location`, and whether the backup must be a full one. If a node has a wrapping
/// key, this creates the location's key, or wraps it again after a rotation.
pub(super) async fn to_write(
    location: &str,
    (given, full): (Option<&str>, bool),
    admins: &[Admin],
) -> Result<(Option<String>, bool), CliError> {
    let store = Store::at(location)?;
    let stored = location_key::read(&store).await?;
    match (given, &stored) {
        (Some(_), Some(_)) => {
            let why = "a wrapping key protects this location: unset KAIWA_BACKUP_KEY, or back up to an empty location";
            return Err(CliError::Usage(format!("{location}: {why}")));
        }
        (Some(given), None) => return Ok((Some(given.to_owned()), full)),
        (None, _) => {}
    }
    if stored.is_none() {
        // A location of another format must not get a key. As for a full backup, other faults are ignored here.
        super::check_location(&store, &store.files().await?, None, true).await?;
    }
    let Some((passphrase, wrapped)) = ask(admins, stored.as_deref()).await? else {
        return match stored {
            Some(_) => Err(anyhow!("a wrapping key protects {location}, but no node in --admin has one").into()),
            None => Ok((None, full)),
        };
    };
    let (mut has_encrypted, mut has_plain) = (false, false);
    for newest in store.files().await?.values().filter_map(|files| files.last()) {
        // A damaged file is reported when the backup begins.
        let start = store.read_start(newest, MAGIC_BYTES).await.unwrap_or_default();
        has_encrypted |= encryption::is_encrypted(&start);
        has_plain |= !encryption::is_encrypted(&start);
    }
    if has_encrypted && stored.is_none() && !full {
        let why = "set KAIWA_BACKUP_KEY, put the file `backup-key` back, or start over with --full";
        return Err(anyhow!("{location} is encrypted, but has no wrapped key: {why}").into());
    }
    location_key::write(&store, stored.as_deref(), &wrapped).await?;
    print_line(&format!("protected by the wrapping key `{}`", version(&wrapped)));
    Ok((Some(passphrase), full || has_plain))
}

/// Returns the passphrase and the wrapped key from the first node that provides them, or `None` if the nodes that
/// respond have no wrapping key.
async fn ask(admins: &[Admin], stored: Option<&str>) -> Result<Option<(String, String)>, CliError> {
    let mut url = Url::parse("http://node/").map_err(anyhow::Error::from)?;
    if let Some(stored) = stored {
        url.query_pairs_mut().append_pair("wrapped", stored);
    }
    let query = url.query().map_or_else(String::new, |query| format!("?{query}"));
    let path = format!("/v1/admin/cluster/backup-key{query}");
    let (mut has_reply, mut failure, mut refusal) = (false, None, None);
    for admin in admins {
        match admin.get::<BackupLocationKey>(&path).await {
            Ok(BackupLocationKey {
                passphrase: Some(passphrase),
                wrapped: Some(wrapped),
            }) => return Ok(Some((passphrase, wrapped))),
            Ok(_) => has_reply = true,
            // Release 1.0 lacks the route.
            Err(CliError::Refused(error)) if error.status == 404 => has_reply = true,
            Err(CliError::Refused(error)) if error.code == "encryption_key_unavailable" => {
                refusal = Some(CliError::Refused(error));
            }
            Err(error) => failure = Some(error),
        }
    }
    // An unavailable key must not lead to a backup without encryption, but one failing node must not prevent a backup.
    refusal.or(failure.filter(|_| !has_reply)).map_or(Ok(None), Err)
}
