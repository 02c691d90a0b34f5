//! Staff identity: single sign-on with OpenID Connect, provisioning with SCIM, and staff tokens.

pub mod admin_routes;
mod feature;
pub mod oidc;
pub mod routes;
pub mod scim;
pub mod staff_tokens;

pub use self::feature::IdentityFeature;
