//! Process-level infrastructure for a kaiwa node: configuration, logging, metrics, tracing, errors, limits, caches,
//! HTTP clients, object stores, and supervised background workers.
//!
//! # Example
//!
//! Parse a node's configuration and override one setting with an environment variable:
//!
//! ```
//! use runtime::config::NodeConfig;
//!
//! let file = "[node]\nid = 1\ndata_dir = './data'\n[tls]\ninsecure_plaintext = true\n";
//! let environment = [("KAIWA_LIMITS__CONNECTIONS".to_owned(), "500".to_owned())];
//!
//! let config = NodeConfig::parse("node.toml", file, environment).unwrap();
//! assert_eq!(config.limits.connections, 500);
//! ```
//!
//! # Out of scope
//!
//! The crate holds no conversation state, makes no routing decisions and opens no listeners. The `engine` and `server`
//! crates build those on top of it.

pub mod budgets;
pub mod cache;
pub mod certificate;
pub mod clock;
pub mod config;
pub mod egress;
pub mod encryption;
pub mod error;
pub mod http_client;
pub mod keyed_mutex;
pub mod limits;
pub mod logging;
pub mod low_priority;
pub mod metrics;
pub mod next_format;
pub mod object_store;
pub mod problem;
pub mod quotas;
pub mod rate_limit;
pub mod secrets;
pub mod shutdown;
pub mod task;
pub mod template_secrets;
pub mod traces;
pub mod workers;
pub mod workload;
pub mod wrapping;

pub use cluster::scheduling::Pacer;
pub use cluster::{fail_point, ticks};
