//! Logging to standard error, as text or JSON, with per-module levels.
//!
//! Logs must never contain message bodies, tokens or keys. Types that hold them redact their `Debug` output.

use std::sync::OnceLock;

use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::reload::{self, Handle};
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt};

use crate::config::{LogFormat, LogSettings};

/// The handle for replacing the installed logger's filter.
static FILTER: OnceLock<Handle<EnvFilter, Registry>> = OnceLock::new();

fn read_filter(filter: &str) -> Result<EnvFilter, LogError> {
    EnvFilter::try_new(filter).map_err(|error| LogError::Filter(error.to_string()))
}

/// Installs the global logger, which writes to standard error. Call it once per process.
///
/// # Errors
/// Fails if the filter is invalid or a logger is already installed.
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

/// Replaces the log filter at run time. Has no effect unless [`install`] was called.
///
/// # Errors
/// Fails if the filter is invalid or cannot be applied. The previous filter then stays in effect.
pub fn change_filter(filter: &str) -> Result<(), LogError> {
    let filter = read_filter(filter)?;
    match FILTER.get() {
        Some(handle) => handle
            .reload(filter)
            .map_err(|error| LogError::Filter(error.to_string())),
        // Tests may install their own logger.
        None => Ok(()),
    }
}

/// An error from installing the logger or changing its filter.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The log filter is invalid or could not be applied.
    #[error("invalid log filter: {0}")]
    Filter(String),
    /// The process already has a global logger.
    #[error("a logger is already installed: {0}")]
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
