//! The JSON representations of routing types, and their conversions. Field names use `snake_case`.
//!
//! Enums are serialized as in the `routing` crate, either as a string (`"none"`) or as an object with one field that
//! names the variant (`{"timed": {"length_ms": 1}}`).

pub mod agent;
pub mod explanation;
