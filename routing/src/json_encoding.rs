//! The JSON encoding of stored settings. It includes field names, so that a field can be added with a default.
//!
//! A missing field has its default. An unknown field is an error, because a replica that dropped it would diverge from the replicas
//! that know it.
//!
//! ```
//! # use routing::json_encoding;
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

/// Omits a field at its default: `#[serde(skip_serializing_if = "json_encoding::is_default")]`.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// For the schema of a duration in milliseconds: `#[schema(value_type = Duration)]`.
pub struct Duration;

/// For the schema of a duration that is not 0.
pub struct PositiveDuration;

/// For the schema of a skill's level.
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

whole_number!(Duration, 0u64, DURATION_MAX_MS, "Milliseconds; at most 30 days.");
whole_number!(
    PositiveDuration,
    1u64,
    DURATION_MAX_MS,
    "Milliseconds, not 0; at most 30 days."
);
whole_number!(
    SkillLevel,
    *SKILL_LEVELS.start(),
    *SKILL_LEVELS.end(),
    "How well somebody can do it."
);

/// Encodes a value as JSON. Equal values give equal bytes.
///
/// # Errors
/// A type that JSON cannot hold; none of this crate's.
pub fn write<T: Serialize>(value: &T) -> Result<Vec<u8>, serde_json::Error> {
    serde_json::to_vec(value)
}

/// Decodes a value from JSON.
///
/// # Errors
/// The input is not JSON, does not match the type, or has a field that the type lacks. The error says where.
pub fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, serde_json::Error> {
    let mut json = serde_json::Deserializer::from_slice(bytes);
    let mut unknown = None;
    let value = serde_ignored::deserialize(&mut json, |path| {
        unknown.get_or_insert_with(|| path.to_string());
    })?;
    json.end()?;
    match unknown {
        Some(path) => Err(serde::de::Error::custom(format_args!("unknown field `{path}`"))),
        None => Ok(value),
    }
}
