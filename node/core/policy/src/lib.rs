//! Parses, validates, lints and compares tenant configuration: queues, agents, routing rules, calendars and resources.
//!
//! - [`tenant_file`] reads and writes the TOML format, and [`settings`] and [`resources`] define the JSON bodies.
//! - [`schema_reader`] validates both formats against the OpenAPI schema.
//! - [`lint`] finds problems in well-formed policies, and [`diff`] compares two policies.
//! - [`rules`] evaluates routing rules, and [`calendars`] expands business hours.
//! - [`language`] selects a translation by language code.
//!
//! # Example
//!
//! ```
//! use policy::tenant_file::TenantFile;
//!
//! let toml = r#"
//!     [tenant]
//!     name = "My shop"
//!     [[queue]]
//!     name = "support"
//!     offer_timeout = "40s"
//!     sla_threshold = "30s"
//! "#;
//! let plan = TenantFile::parse("shop.toml", toml, [])?.standalone_plan();
//!
//! let now_ms = 1_800_000_000_000;
//! let findings = policy::lint::lint(&plan.policy, &policy::lint::Agents::new(), now_ms);
//! assert_eq!(findings[0].code, "offer_timeout_beyond_target");
//! # Ok::<(), policy::tenant_file::TenantFileErrors>(())
//! ```
//!
//! # Out of scope
//!
//! This crate does not store or apply configuration, assign conversations to agents, or use the network. Storage
//! belongs to the `engine` crate, and assignment to `routing`.

pub mod calendars;
pub mod diff;
pub mod image;
pub mod language;
pub mod limits;
pub mod lint;
pub mod mapping;
pub mod resources;
pub mod rules;
pub mod schema_reader;
pub mod settings;
pub mod tenant_file;
pub mod time_zones;
pub mod toml_input;
