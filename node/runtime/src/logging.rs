//! The log of the process: levels per module, as text or JSON, to standard error.
//!
//! No message body, no token and no key goes into a line: types that hold one have a `Debug` that does not show it.

use std::sync::OnceLock;

use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::reload::{self, Handle};
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt};

use crate::config::{LogFormat, LogSettings};

/// The filter of the installed log.
static FILTER: OnceLock<Handle<EnvFilter, Registry>> = OnceLock::new();

fn read_filter(filter: &str) -> Result<EnvFilter, LogError> {
    EnvFilter::try_new(filter).map_err(|error| LogError::Filter(error.to_string()))
}

/// Installs the log, once per process.
pub fn install(settings: &LogSettings) -> Result<(), LogError> {
    let (filter, handle) = reload::Layer::new(read_filter(&settings.filter)?);
    let lines = fmt::layer().with_writer(std::io::stderr);
    let lines = match settings.format {
        LogFormat::Text => lines.with_ansi(false).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    let log = tracing_subscriber::registry().with(filter).with(lines);
    log.try_init().map_err(LogError::Installed)?;
    let _ = FILTER.set(handle);
    Ok(())
}

/// Goes on with another filter.
///
/// # Errors
/// It is none; the one before stays.
pub fn change_filter(filter: &str) -> Result<(), LogError> {
    let filter = read_filter(filter)?;
    match FILTER.get() {
        Some(handle) => handle
            .reload(filter)
            .map_err(|error| LogError::Filter(error.to_string())),
        // Somebody else's log, in a test.
        None => Ok(()),
    }
}

/// Why the log was not installed.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The filter is none.
    #[error("log filter refused: {0}")]
    Filter(String),
    /// There is one already.
    #[error("a log is installed already: {0}")]
    Installed(TryInitError),
}

#[cfg(test)]
mod tests {
    use crate::config::check_filter;

    #[test]
    fn filters_are_checked() {
        for good in ["info", "info,openraft=warn", "gateway::websocket=debug,warn", "off"] {
            assert!(check_filter(good).is_ok(), "{good}");
        }
        for bad in ["inf", "info,openraft=loud", "=debug=x"] {
            assert!(check_filter(bad).is_err(), "{bad}");
        }
    }
}
