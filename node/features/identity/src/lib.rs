//! Staff identity: single sign-on (SSO) with OpenID Connect or SAML, provisioning with SCIM, OAuth client credentials and staff tokens.
//!
//! [`IdentityFeature`] installs their routes on a node, and [`accounts::AccountsFeature`] adds built-in accounts.
//!
//! # Example
//!
//! ```
//! use std::sync::Arc;
//!
//! use engine::Feature;
//! use identity::IdentityFeature;
//!
//! fn features() -> Vec<Arc<dyn Feature>> {
//!     vec![Arc::new(IdentityFeature::default())]
//! }
//! ```
//!
//! # Out of scope
//!
//! The `engine` crate verifies the tokens of API requests, and `protocol` defines the access rules.

pub mod accounts;
pub mod api_keys;
mod author;
mod feature;
pub mod oauth;
pub mod scim;
mod sealed;
pub mod sessions;
mod sign_in_policy;
mod sso;
pub mod staff_tokens;

pub use self::feature::IdentityFeature;
