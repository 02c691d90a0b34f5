//! Identifier types. Most are UUIDs with a prefix, such as `conv_…`. A node generates a new ID before it proposes the
//! command that uses it.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

/// The error returned when a string is not a valid ID of the expected kind.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{given}` is not a valid {kind} ID: expected `{prefix}_` followed by 32 lowercase hexadecimal digits")]
pub struct IdError {
    given: String,
    kind: &'static str,
    prefix: &'static str,
}

/// A stack buffer for formatting an ID without allocating.
#[derive(Default)]
pub struct IdBuffer([[u8; 8]; 5]);

/// The two lowercase hexadecimal digits for each byte value.
const DIGITS: [[u8; 2]; 256] = {
    let (mut all, mut byte, digits) = ([[0; 2]; 256], 0, b"0123456789abcdef");
    while byte < all.len() {
        all[byte] = [digits[byte >> 4], digits[byte & 15]];
        byte += 1;
    }
    all
};

/// Writes the prefix `begin` and the ID's 32 hexadecimal digits into the buffer `room`. It avoids `{:032x}`, which is
/// slow enough to dominate the cost of encoding a protocol frame.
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

/// Parses exactly 32 lowercase hexadecimal digits.
fn number(hex: &str) -> Option<u128> {
    let digits: &[u8; 32] = hex.as_bytes().try_into().ok()?;
    // Avoid branches, because the digits of an ID are random and would be mispredicted.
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
        // With the alignment of `u128`, an `Option` of an ID would take 32 bytes instead of 17, and every row has
        // several.
        #[repr(C, packed)]
        pub struct $name(pub u128);

        impl $name {
            /// The prefix of the ID's text form, without the underscore that follows it.
            pub const PREFIX: &'static str = $prefix;

            /// Formats the ID into the buffer `room` and returns the text, without allocating.
            pub fn written(self, room: &mut IdBuffer) -> &str {
                written(concat!($prefix, "_"), self.0, room)
            }
        }

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                ObjectBuilder::new()
                    .schema_type(Type::String)
                    .description(Some(concat!("A unique ", $kind, " ID.")))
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
    /// The ID of a tenant, an isolated workspace with its own queues, agents and conversations.
    TenantId, "ten", "tenant"
);
id!(
    /// The ID of a conversation. Its text form starts with `conv_`.
    ConversationId, "conv", "conversation"
);
id!(
    /// The ID of an agent, supervisor or bot. Its text form starts with `agt_`.
    AgentId, "agt", "agent"
);
id!(
    /// The ID of a queue. Its text form starts with `que_`.
    QueueId, "que", "queue"
);
id!(
    /// The ID of a business hours calendar. Its text form starts with `cal_`.
    CalendarId, "cal", "calendar"
);

id!(
    /// The ID of a file attachment. Its text form starts with `file_`.
    FileId, "file", "file"
);
id!(
    /// The ID of an object in the archive. Its text form starts with `obj_`.
    ObjectId, "obj", "archive object"
);
id!(
    /// The ID of a saved view. Its text form starts with `view_`.
    ViewId, "view", "saved view"
);
id!(
    /// The ID of an API key. Its text form starts with `key_`.
    ApiKeyId, "key", "API key"
);
id!(
    /// The ID of a sign-in session: 128 random bits, which are not a credential. Its text form starts with `ses_`.
    SessionId, "ses", "session"
);

/// The ID of a customer, as given in the tenant's customer tokens. At most [`crate::limits::CUSTOMER_MAX_BYTES`] bytes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CustomerId(pub String);

/// The name of a skill, such as `language.ja` or `billing`. It is unique within the tenant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
#[schema(value_type = String, format = "skill", min_length = 1, max_length = 64, example = "language.ja")]
pub struct SkillName(pub String);

/// The name of a channel, such as `web_chat`, `email`, `voice` or `sms`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
#[schema(value_type = String, min_length = 1, max_length = 64, example = "web_chat")]
pub struct Channel(pub String);

impl Channel {
    /// The name of the channel of voicemails.
    pub const VOICEMAIL: &'static str = "voicemail";

    /// Returns whether this is the `voice` channel, whose conversations are spoken instead of written.
    pub fn is_spoken(&self) -> bool {
        self.0 == "voice"
    }

    /// Returns whether the name is that of email, voicemail or a well-known messaging service. A conversation on any
    /// other channel is asynchronous only while its customer is reached through a channel account.
    pub fn is_asynchronous(&self) -> bool {
        matches!(
            self.0.as_str(),
            "email"
                | "sms"
                | "whatsapp"
                | "line"
                | "telegram"
                | "messenger"
                | "slack"
                | "instagram"
                | "viber"
                | "wechat"
                | "kakaotalk"
                | "x"
                | "xmpp"
                | Self::VOICEMAIL
        )
    }
}

/// A fencing token that increases with each offer and assignment of a conversation. Commands with an outdated epoch are
/// rejected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
pub struct Epoch(pub u64);

/// The sequence number of an entry in a conversation's transcript, starting at 1.
pub type Seq = u64;

/// A timestamp in milliseconds since the Unix epoch.
pub type Millis = u64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_has_32_lowercase_hex_digits() {
        for id in (0..=255).map(|byte| ConversationId(byte * (u128::MAX / 0x1ff))) {
            assert_eq!(id.to_string(), format!("conv_{:032x}", { id.0 }));
            assert_eq!(id.to_string().parse(), Ok(id));
        }
        for first in ["", "00", "A", "g", "+", "/", ":", "`"] {
            assert!(format!("agt_{first}{:031}", 0).parse::<AgentId>().is_err(), "{first}");
        }
    }
}
