//! Settings are kept as documents: JSON with the names of their fields, so that a field can be added with a default
//! and what was written before is still read.
//!
//! Version 1 of the log wrote them in binary, field after field, like everything else. Its logs and snapshots are read for ever, and
//! written as long as that version is in force, so a struct of settings has two forms:
//!
//! - **In documents** all fields are there by name. A missing field has its default. An unknown field is an error, because a
//!   replica that dropped it would diverge from the replicas that know it.
//! - **In binary** there are the fields that version 1 had, in its order, and none may be moved, removed or put between. A field that
//!   came later is marked so that binary neither has nor wants it:
//!
//! ```
//! # use routing::document;
//! #[derive(Debug, PartialEq, Default, serde::Serialize, serde::Deserialize)]
//! struct Settings {
//!     name: String,
//!     #[serde(default, with = "document::only", skip_serializing_if = "document::is_default")]
//!     came_later: u64,
//! }
//! let old = bincode::serialize(&("support",)).unwrap();
//! let settings: Settings = bincode::deserialize(&old).unwrap();
//! assert_eq!(settings, Settings { name: "support".to_owned(), came_later: 0 });
//! assert_eq!(bincode::serialize(&settings).unwrap(), old);
//! assert_eq!(document::read::<Settings>(br#"{"name":"support"}"#).unwrap(), settings);
//! assert!(document::read::<Settings>(br#"{"name":"support","unknown":true}"#).is_err());
//! ```
//!
//! A field that is no longer used stays in the struct, because older logs and snapshots contain it.
//!
//! A new field needs a version of its own ([`crate::command::Command::since`]): it may be used once that version is switched on. What
//! it holds is in the state's documents, and so in the hash of the whole state; the digest of what happened does not have it.

use serde::Serialize;
use serde::de::DeserializeOwned;
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

use crate::limits::{DURATION_MAX_MS, SKILL_LEVELS};

/// For fields that binary does not have: `#[serde(with = "document::only")]`.
pub mod only {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    /// In documents, as it is; in binary, nothing.
    ///
    /// # Errors
    /// Whatever `to` fails with.
    pub fn serialize<T: Serialize, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
        match to.is_human_readable() {
            true => value.serialize(to),
            false => to.serialize_unit(),
        }
    }

    /// From documents, as it is; from binary, the default.
    ///
    /// # Errors
    /// Whatever `from` fails with.
    pub fn deserialize<'de, T: Deserialize<'de> + Default, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
        match from.is_human_readable() {
            true => T::deserialize(from),
            false => Ok(T::default()),
        }
    }
}

/// For fields that came later, which builds of before do not know: `#[serde(skip_serializing_if = "document::is_default")]`.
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

/// As a document. Equal values give equal bytes.
///
/// # Errors
/// A type that JSON cannot hold; none of this crate's.
pub fn write<T: Serialize>(value: &T) -> Result<Vec<u8>, serde_json::Error> {
    serde_json::to_vec(value)
}

/// From a document.
///
/// # Errors
/// The document is not JSON, does not match the type, or has a field that the type lacks. The error says where.
pub fn read<T: DeserializeOwned>(document: &[u8]) -> Result<T, serde_json::Error> {
    let mut json = serde_json::Deserializer::from_slice(document);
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
