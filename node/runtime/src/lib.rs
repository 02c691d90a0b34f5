//! Process-level services that know nothing of conversations: configuration, telemetry, errors, limits, caches, HTTP and S3
//! clients, and supervised workers.

pub mod cache;
pub mod certificate;
pub mod clock;
pub mod config;
pub mod error;
pub mod http_client;
pub mod keyed_mutex;
pub mod limits;
pub mod logging;
pub mod metrics;
pub mod next_format;
pub mod problem;
pub mod rate_limit;
pub mod s3;
pub mod secrets;
pub mod shutdown;
pub mod traces;
pub mod workers;
