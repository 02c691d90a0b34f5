//! Logging to standard error, as text or JSON, with per-module levels.
//!
//! Logs must never contain message bodies, tokens or keys. Types that hold them redact their `Debug` output.

use std::collections::HashMap;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::reload::{self, Handle};
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt};

use crate::config::{LogFormat, LogSettings};

/// The handle for replacing the installed logger's filter.
static FILTER: OnceLock<Handle<EnvFilter, Registry>> = OnceLock::new();

/// The least time between two warnings from the same statement in openraft.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Drops repeated warnings of openraft, which logs every request to a dead node, for every shard. The default filter
/// hides all of them.
struct RepeatLimit {
    interval: Duration,
    logged_at: Mutex<HashMap<Identifier, Instant>>,
}

impl RepeatLimit {
    fn new(interval: Duration) -> Self {
        let logged_at = Mutex::default();
        Self { interval, logged_at }
    }
}

impl<S: Subscriber> Layer<S> for RepeatLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        if *metadata.level() != Level::WARN || !metadata.target().starts_with("openraft") {
            return true;
        }
        let (statement, mut logged_at) = (metadata.callsite(), self.logged_at.lock());
        let is_due = logged_at.get(&statement).is_none_or(|at| at.elapsed() >= self.interval);
        if is_due {
            logged_at.insert(statement, Instant::now());
        }
        is_due
    }
}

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
    let log = tracing_subscriber::registry()
        .with(filter)
        .with(RepeatLimit::new(REPEAT_INTERVAL))
        .with(lines);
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
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::config::check_filter;

    struct Count(Arc<AtomicUsize>);

    impl<S: Subscriber> Layer<S> for Count {
        fn on_event(&self, _: &Event<'_>, _: Context<'_, S>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn only_repeated_warnings_of_openraft_are_dropped() {
        for (interval, expected) in [(Duration::MAX, 2 + 2 * 3), (Duration::ZERO, 4 * 3)] {
            let count = Arc::new(AtomicUsize::new(0));
            let log = tracing_subscriber::registry().with(RepeatLimit::new(interval));
            tracing::subscriber::with_default(log.with(Count(Arc::clone(&count))), || {
                for _ in 0..3 {
                    tracing::warn!(target: "openraft::core", "no vote");
                    tracing::warn!(target: "openraft::core", "no replication");
                    tracing::error!(target: "openraft::core", "no storage");
                    tracing::warn!(target: "cluster", "no leader");
                }
            });
            assert_eq!(count.load(Ordering::Relaxed), expected);
        }
    }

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
