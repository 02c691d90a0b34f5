//! Topics, content gaps and churn risk.
//!
//! Everything is derived on request from the conversations that the caller may read. Nothing is stored, so erasure,
//! redaction and retention apply at once.

mod gaps;
mod questions;
mod routes;
mod topics;

pub(crate) use self::questions::EmbeddingCache;
pub(crate) use self::routes::{admin, public};
