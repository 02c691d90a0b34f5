//! The record that a log may lack what its node has acknowledged. It is a file in the log's directory, so it cannot
//! disappear with less than the log itself.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use super::WalLog;
use crate::storage::LogLoss;
use crate::storage::durable_file::{create_directory, replace, sync_dir};

const FILE: &str = "log-incomplete";
const SUSPECTED: &[u8] = b"suspected";
const CERTAIN: &[u8] = b"certain";

/// Returns the loss that is recorded for the log in `folder`.
pub(crate) fn read(folder: &Path) -> io::Result<Option<LogLoss>> {
    match fs::read(folder.join(FILE)) {
        Ok(content) if content == SUSPECTED => Ok(Some(LogLoss::Suspected)),
        Ok(_) => Ok(Some(LogLoss::Certain)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Durably records or clears a loss.
pub(crate) fn write(folder: &Path, loss: Option<LogLoss>) -> io::Result<()> {
    match loss {
        Some(LogLoss::Suspected) => replace(folder, FILE, SUSPECTED),
        Some(LogLoss::Certain) => replace(folder, FILE, CERTAIN),
        None => if_found(fs::remove_file(folder.join(FILE)).and_then(|()| sync_dir(folder))),
    }
}

/// Quarantines what is left of the log in `folder`, and creates an empty one. The new log counts as missing until its
/// last file is written, so the next start repeats an interrupted call.
pub(crate) fn replace_log(folder: &Path, watermark: &Path) -> io::Result<()> {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let aside = folder.with_extension(format!("damaged-{}", since_epoch.as_millis()));
    if_found(fs::rename(folder, aside))?;
    create_directory(folder)?;
    let parent = watermark.parent().expect("the path names a file");
    if_found(fs::remove_file(watermark).and_then(|()| sync_dir(parent)))?;
    write(folder, Some(LogLoss::Certain))?;
    WalLog::open(folder)?;
    Ok(())
}

fn if_found(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| match error.kind() {
        io::ErrorKind::NotFound => Ok(()),
        _ => Err(error),
    })
}
