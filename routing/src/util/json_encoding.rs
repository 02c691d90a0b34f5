//! The JSON encoding of stored settings. It includes field names, so that a field can be added with a default.
//!
//! A missing field has its default. An unknown field is an error, because a replica that dropped it would diverge from the replicas
//! that know it.
//!
//! ```
//! # use routing::util::json_encoding;
//! #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
//! struct Settings {
//!     name: String,
//!     #[serde(default, skip_serializing_if = "json_encoding::is_default")]
//!     limit: u64,
//! }
//! let settings = Settings { name: "support".to_owned(), limit: 0 };
//! assert_eq!(json_encoding::write(&settings).unwrap(), br#"{"name":"support"}"#);
//! assert_eq!(json_encoding::read::<Settings>(br#"{"name":"support"}"#).unwrap(), settings);
//! assert!(json_encoding::read::<Settings>(br#"{"name":"support","unknown":true}"#).is_err());
//! ```
//!
//! Never send or store settings with bincode. It cannot decode a struct that omits fields.

use serde::Serialize;
use serde::de::DeserializeOwned;
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

use crate::limits::{DURATION_MAX_MS, SKILL_LEVELS};

/// Returns whether a value equals its type's default. Use it to omit fields with
/// `#[serde(skip_serializing_if = "json_encoding::is_default")]`.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The OpenAPI schema of a duration in milliseconds, up to 30 days. Use it with `#[schema(value_type = Duration)]`.
pub struct Duration;

/// The OpenAPI schema of a nonzero duration in milliseconds, up to 30 days.
pub struct PositiveDuration;

/// The OpenAPI schema of a skill level, an integer from 1 to 10.
pub struct SkillLevel;

macro_rules! whole_number {
    ($name:ident, $least:expr, $most:expr, $about:literal) => {
        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                ObjectBuilder::new()
                    .schema_type(Type::Integer)
                    .description(Some($about))
                    .minimum(Some($least))
                    .maximum(Some($most))
                    .into()
            }
        }

        impl ToSchema for $name {}
    };
}

whole_number!(
    Duration,
    0u64,
    DURATION_MAX_MS,
    "A duration in milliseconds, up to 30 days."
);
whole_number!(
    PositiveDuration,
    1u64,
    DURATION_MAX_MS,
    "A nonzero duration in milliseconds, up to 30 days."
);
whole_number!(
    SkillLevel,
    *SKILL_LEVELS.start(),
    *SKILL_LEVELS.end(),
    "Proficiency in a skill, from 1 (lowest) to 10 (highest)."
);

/// Encodes a value as JSON. Equal values give equal bytes.
///
/// # Errors
/// Returns an error if the value cannot be represented in JSON, such as a map with tuple keys. This does not happen for
/// settings.
pub fn write<T: Serialize>(value: &T) -> Result<Vec<u8>, serde_json::Error> {
    serde_json::to_vec(value)
}

/// Decodes a value from JSON, rejecting unknown fields.
///
/// # Errors
/// Returns an error if the input is not valid JSON, does not match the type, or has a field that the type lacks.
pub fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, serde_json::Error> {
    let mut json = serde_json::Deserializer::from_slice(bytes);
    let mut unknown = None;
    // The type of a closure would depend on `T`, so that types which occur in several others would be compiled for each.
    let ignore: &mut dyn FnMut(serde_ignored::Path<'_>) = &mut |path| {
        unknown.get_or_insert_with(|| path.to_string());
    };
    let value = serde_ignored::deserialize(&mut json, ignore)?;
    json.end()?;
    match unknown {
        Some(path) => Err(serde::de::Error::custom(format_args!("unknown field `{path}`"))),
        None => Ok(value),
    }
}
