//! Staff identity: single sign-on (SSO) with OpenID Connect, provisioning with SCIM, and staff tokens.
//!
//! [`IdentityFeature`] installs the routes of all three on a node, and [`accounts::AccountsFeature`] adds built-in accounts.
//!
//! # Example
//!
//! ```
//! use std::sync::Arc;
//!
//! use engine::Feature;
//! use identity::IdentityFeature;
//! use runtime::config::NodeConfig;
//!
//! fn features(config: &NodeConfig) -> Vec<Arc<dyn Feature>> {
//!     vec![Arc::new(IdentityFeature::new(config))]
//! }
//! ```
//!
//! # Out of scope
//!
//! This crate supports neither SAML nor SCIM groups. The `engine` crate verifies the
//! tokens of API requests, and `protocol` defines the access rules.

pub mod accounts;
pub mod admin_routes;
pub mod api_keys;
mod feature;
pub mod oidc;
pub mod routes;
pub mod scim;
pub mod sessions;
pub mod staff_tokens;

pub use self::feature::IdentityFeature;
