//! What travels as JSON: snake_case mirrors of routing's types, with their conversions. Unknown fields are refused.
//!
//! Enumerations are written as routing's own serde writes them: `"none"`, or one field that names the variant
//! (`{"timed": {"length_ms": 1}}`).

pub mod agent;
pub mod explanation;
pub mod report;
