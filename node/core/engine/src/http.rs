//! Extractors and response types that the routes of all features share.

pub mod action;
pub mod api_key;
pub mod audit;
pub mod body_budget;
pub mod caller;
pub mod client;
pub mod client_address;
pub mod input;
pub mod routes;
pub mod session_cookie;
pub mod stream_access;
pub mod tenant_routes;
