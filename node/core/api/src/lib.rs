//! The REST API for conversations, agents, contacts and administration.
//!
//! [`ApiFeature`] provides the core routes. [`router::Routers`] mounts the routes of all features on the public and
//! admin ports, and [`openapi::OpenApiSpec`] generates their OpenAPI document. A typical handler authenticates the
//! caller, checks access with [`protocol::access`], and runs one command or a few linearizable queries.
//!
//! This crate does not open sockets or implement the WebSocket chat protocol, which is the job of the `gateway` crate.
//! It makes no routing decisions. Routes for reports, channels, files and other features are in their own crates.
//!
//! # Example
//!
//! Generate the OpenAPI document of a feature:
//!
//! ```
//! use std::sync::Arc;
//!
//! use api::openapi::OpenApiSpec;
//! use engine::{AppState, Feature};
//! use utoipa_axum::router::OpenApiRouter;
//!
//! struct Search;
//!
//! impl Feature for Search {
//!     fn public_routes(&self) -> OpenApiRouter<AppState> {
//!         api::search::routes()
//!     }
//! }
//!
//! let feature: Arc<dyn Feature> = Arc::new(Search);
//! let spec = OpenApiSpec::new(vec![feature]);
//! assert_eq!(spec.document()["paths"]["/v1/search"]["get"]["tags"][0], "conversations");
//! ```

mod access;
pub mod admin;
pub mod balancer;
pub mod bulk;
mod changes;
pub mod companies;
pub mod contact_blocking;
mod contact_changes;
mod contact_corrections;
pub mod contact_csv;
pub mod contact_export;
pub mod contact_import;
mod contact_input;
pub mod conversation_list;
pub mod conversations;
pub mod customers;
pub mod directory;
pub mod drain;
pub mod erasure;
mod feature;
mod grant_expiry;
pub mod handling;
pub mod health;
pub mod holds;
pub mod idempotency;
pub mod me;
pub mod mentions;
pub mod messages;
pub mod model;
pub mod openapi;
mod out_of_office;
pub mod participants;
pub mod policy_versions;
pub mod resources;
pub mod retention;
pub mod router;
mod saved_pages;
pub mod search;
pub mod snooze;
mod stored_kinds;
mod supervision;
pub mod tags;
pub mod tenant_balancer;
pub mod triage;
pub mod views;

pub use self::feature::ApiFeature;
