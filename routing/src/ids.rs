//! Ids. Those of things that live in the log are prefixed UUIDs (`conv_…`), made at the gateway and carried in commands.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

/// A text that is not an id of the wanted kind.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{given}` is not a valid {kind} id: it is written `{prefix}_` and 32 hexadecimal digits")]
pub struct IdError {
    given: String,
    kind: &'static str,
    prefix: &'static str,
}

/// Room for the text of an id.
#[derive(Default)]
pub struct IdBuffer([[u8; 8]; 5]);

/// The two digits of each byte.
const DIGITS: [[u8; 2]; 256] = {
    let (mut all, mut byte, digits) = ([[0; 2]; 256], 0, b"0123456789abcdef");
    while byte < all.len() {
        all[byte] = [digits[byte >> 4], digits[byte & 15]];
        byte += 1;
    }
    all
};

/// An id as people read it. Several are in every frame, and `{:032x}` takes longer than the rest of it.
#[inline]
fn written<'a>(begin: &str, id: u128, room: &'a mut IdBuffer) -> &'a str {
    let text = &mut room.0.as_flattened_mut()[..begin.len() + 32];
    let (head, digits) = text.split_at_mut(begin.len());
    head.copy_from_slice(begin.as_bytes());
    for (pair, byte) in digits.chunks_exact_mut(2).zip(id.to_be_bytes()) {
        pair.copy_from_slice(&DIGITS[usize::from(byte)]);
    }
    str::from_utf8(text).unwrap_or_default()
}

/// Of exactly 32 small hexadecimal digits.
fn number(hex: &str) -> Option<u128> {
    let digits: &[u8; 32] = hex.as_bytes().try_into().ok()?;
    // Without a branch: the digits of an id are random.
    let is_digit = |digit: &u8| digit.is_ascii_digit() | (b'a'..=b'f').contains(digit);
    let are_digits = digits.iter().filter(|digit| is_digit(digit)).count() == 32;
    are_digits.then(|| {
        digits
            .iter()
            .fold(0, |id, digit| id << 4 | u128::from((digit & 15) + 9 * (digit >> 6)))
    })
}

macro_rules! id {
    ($(#[$doc:meta])* $name:ident, $prefix:literal, $kind:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        // Aligned as its number is, an `Option` of it would take 32 bytes for 17, and every row has several.
        #[repr(C, packed)]
        pub struct $name(pub u128);

        impl $name {
            /// What its text begins with.
            pub const PREFIX: &'static str = $prefix;

            /// Its text, without memory of its own.
            pub fn written(self, room: &mut IdBuffer) -> &str {
                written(concat!($prefix, "_"), self.0, room)
            }
        }

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                ObjectBuilder::new()
                    .schema_type(Type::String)
                    .description(Some(concat!("An id of a ", $kind, ".")))
                    .pattern(Some(concat!("^", $prefix, "_[0-9a-f]{32}$")))
                    .examples([concat!($prefix, "_0192e4a5b6c77d8e9f00112233445566")])
                    .into()
            }
        }

        impl ToSchema for $name {}

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.written(&mut IdBuffer::default()))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl FromStr for $name {
            type Err = IdError;
            fn from_str(text: &str) -> Result<Self, IdError> {
                text.strip_prefix(concat!($prefix, "_"))
                    .and_then(number)
                    .map(Self)
                    .ok_or_else(|| IdError { given: text.chars().take(64).collect(), kind: $kind, prefix: $prefix })
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                if to.is_human_readable() {
                    to.serialize_str(self.written(&mut IdBuffer::default()))
                } else {
                    to.serialize_u128(self.0)
                }
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                if from.is_human_readable() {
                    String::deserialize(from)?.parse().map_err(de::Error::custom)
                } else {
                    u128::deserialize(from).map(Self)
                }
            }
        }
    };
}

id!(
    /// A tenant: an operator's customer, with queues, agents and conversations of its own.
    TenantId, "ten", "tenant"
);
id!(
    /// A conversation.
    ConversationId, "conv", "conversation"
);
id!(
    /// An agent.
    AgentId, "agt", "agent"
);
id!(
    /// A queue.
    QueueId, "que", "queue"
);
id!(
    /// A calendar of business hours.
    CalendarId, "cal", "calendar"
);

id!(
    /// A file.
    FileId, "file", "file"
);

/// A customer, by the name that the tenant's tokens give them (at most [`crate::limits::CUSTOMER_MAX_BYTES`]).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CustomerId(pub String);

/// A skill, by its name within the tenant (`language.ja`, `billing`).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
#[schema(value_type = String, format = "skill", min_length = 1, max_length = 64, example = "language.ja")]
pub struct SkillName(pub String);

/// A channel, by name (`web_chat`, `email`, `voice`, `sms`, …).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
#[schema(value_type = String, min_length = 1, max_length = 64, example = "web_chat")]
pub struct Channel(pub String);

impl Channel {
    /// What is said on it is not heard here: the routing of calls, whose words are on a telephone.
    pub fn is_spoken(&self) -> bool {
        self.0 == "voice"
    }
}

/// Fences an assignment or an offer: it grows with each offer and each assignment of its conversation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
pub struct Epoch(pub u64);

/// Position of an entry in its conversation, from 1.
pub type Seq = u64;

/// Milliseconds since the Unix epoch, as the log stamps them.
pub type Millis = u64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_has_thirty_two_small_digits() {
        for id in (0..=255).map(|byte| ConversationId(byte * (u128::MAX / 0x1ff))) {
            assert_eq!(id.to_string(), format!("conv_{:032x}", { id.0 }));
            assert_eq!(id.to_string().parse(), Ok(id));
        }
        for first in ["", "00", "A", "g", "+", "/", ":", "`"] {
            assert!(format!("agt_{first}{:031}", 0).parse::<AgentId>().is_err(), "{first}");
        }
    }
}
