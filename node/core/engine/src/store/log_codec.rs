//! The encoding of commands in the Raft log.
//!
//! | First byte | What follows |
//! |---|---|
//! | 2 | the [`Envelope`] in binary |
//! | 3 | for settings: the tenant, the key, and the command as deflated JSON ([`routing::util::json_encoding`]) |
//! | 4 | for anything that may hold customers' data: an encrypted command, which the module `log_encryption` handles |
//! | 5 | a step of a move between shards, which the module `move_steps` handles |
//! | 6 | from log version 2, for most messages and read receipts: a compact encrypted command, also in `log_encryption` |

use bytes::Bytes;
use cluster::codec::{self, CodecError};
use cluster::error::InvalidCommand;
use cluster::limits::COMMAND_MAX_BYTES;
use routing::command::{COMMAND_SCHEMA, Command, Envelope, IdempotencyKey};
use routing::ids::TenantId;
use routing::rejection::Rejection;
use routing::util::json_encoding;
use runtime::limits::JSON_COMMAND_MAX_BYTES;
use serde::Serialize;
use serde::de::DeserializeOwned;

const JSON_COMMAND_SCHEMA: u16 = 3;
/// The deflate compression level for JSON, on a scale of 0 to 10. This level compresses half a megabyte of queue
/// settings in milliseconds, and higher levels gain little.
const COMPRESSION_LEVEL: u8 = 6;
/// The initial capacity of the command encoding buffer, in bytes. Most commands fit, and computing the exact size first
/// would make encoding about 50% slower.
const COMMAND_USUAL_BYTES: usize = 512;

/// The log form of a settings command: schema, tenant, idempotency key and deflated JSON.
type PackedCommand = (u16, TenantId, Option<IdempotencyKey>, Bytes);

/// Encodes a command for the log, without encryption.
///
/// # Errors
/// Returns the size in bytes if the JSON of a settings command exceeds [`JSON_COMMAND_MAX_BYTES`].
pub fn encode(tenant: TenantId, key: Option<IdempotencyKey>, command: Command) -> Result<Bytes, usize> {
    if !command.is_settings() {
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant,
            key,
            command,
        };
        let mut bytes = Vec::with_capacity(COMMAND_USUAL_BYTES);
        codec::encode_into(&mut bytes, &envelope);
        return Ok(bytes.into());
    }
    let sealed: PackedCommand = (
        JSON_COMMAND_SCHEMA,
        tenant,
        key,
        pack(&command, JSON_COMMAND_MAX_BYTES)?,
    );
    Ok(codec::encode(&sealed))
}

/// Serializes `value` as JSON and compresses it with deflate.
///
/// # Errors
/// Returns the size in bytes if the uncompressed JSON exceeds `most`.
pub fn pack<T: Serialize>(value: &T, most: usize) -> Result<Bytes, usize> {
    // Serialization fails only for a type without a JSON form, which any test of that type would catch.
    let json = json_encoding::write(value).unwrap_or_default();
    match json.len() > most {
        true => Err(json.len()),
        false => Ok(miniz_oxide::deflate::compress_to_vec(&json, COMPRESSION_LEVEL).into()),
    }
}

/// Decompresses and deserializes a reply that another node encoded with [`pack`]. `most` is the size limit in bytes,
/// and must match the limit given to `pack`.
///
/// Unknown fields are ignored. This is safe only because replies never change replicated state.
///
/// # Errors
/// Returns an error if the bytes are not deflated JSON of this type, or inflate to more than `most` bytes.
pub fn unpack<T: DeserializeOwned>(packed: &[u8], most: usize) -> Result<T, CodecError> {
    serde_json::from_slice(&inflate(packed, most)?).map_err(malformed_json)
}

fn inflate(packed: &[u8], most: usize) -> Result<Vec<u8>, CodecError> {
    miniz_oxide::inflate::decompress_to_vec_with_limit(packed, most).map_err(malformed_json)
}

fn malformed_json(error: impl std::fmt::Display) -> CodecError {
    CodecError::Malformed(format!("invalid JSON command in the Raft log: {error}"))
}

/// Decodes a command that [`encode`] wrote to the log.
///
/// # Errors
/// Returns an error if the bytes are malformed, or have a schema, variant or field that this build does not know.
pub fn decode(bytes: &[u8]) -> Result<Envelope, CodecError> {
    // The codec writes a small number in one byte.
    match bytes.first().copied().map(u16::from) {
        Some(COMMAND_SCHEMA) => codec::decode(bytes, COMMAND_MAX_BYTES),
        Some(JSON_COMMAND_SCHEMA) => decode_json(bytes),
        Some(schema) => Err(CodecError::Malformed(format!(
            "a command in the Raft log has the unknown schema version {schema}"
        ))),
        None => Err(CodecError::Malformed("a command in the Raft log is empty".to_owned())),
    }
}

/// Returns whether an encoded command holds settings or a step of a move, which may take long to decode however short
/// it is.
pub(super) fn is_packed(bytes: &[u8]) -> bool {
    !matches!(bytes.first(), Some(2 | 4 | 6))
}

fn decode_json(bytes: &[u8]) -> Result<Envelope, CodecError> {
    let (_, tenant, key, packed): PackedCommand = codec::decode(bytes, COMMAND_MAX_BYTES)?;
    let command = json_encoding::read(&inflate(&packed, JSON_COMMAND_MAX_BYTES)?).map_err(malformed_json)?;
    Ok(Envelope {
        schema: COMMAND_SCHEMA,
        tenant,
        key,
        command,
    })
}

/// Returns the rejection for a command that failed the leader's validation.
pub(crate) fn invalid_command(why: &InvalidCommand) -> Rejection {
    Rejection::Invalid {
        what: "command".to_owned(),
        why: why.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use routing::command::Principal;
    use routing::ids::QueueId;
    use routing::settings::{Policy, QueueSettings};

    use super::*;

    fn policy(queues: u128) -> Command {
        let queue = |n| (QueueId(n), QueueSettings::named(&format!("queue {n}")));
        Command::ActivatePolicy {
            policy: Box::new(Policy {
                queues: (1..=queues).map(queue).collect(),
                ..Policy::default()
            }),
            expected: None,
            by: Principal::Admin("root".to_owned()),
            note: String::new(),
        }
    }

    #[test]
    fn commands_round_trip_and_settings_use_json() {
        let put = |name: &str| Command::PutTenant { name: name.to_owned() };
        for (command, begins_with) in [(policy(3), 3), (put("acme"), 2)] {
            let key = Some(IdempotencyKey {
                principal: Principal::Admin("root".to_owned()),
                instance: 1,
                number: 2,
            });
            let bytes = encode(TenantId(5), key.clone(), command.clone()).unwrap();
            assert_eq!(bytes[0], begins_with);
            let envelope = decode(&bytes).unwrap();
            assert_eq!(
                (envelope.tenant, envelope.key, envelope.command),
                (TenantId(5), key, command)
            );
            for cut in [0, 1, bytes.len() / 2, bytes.len() - 1] {
                assert!(decode(&bytes[..cut]).is_err(), "cut at {cut}");
            }
        }
    }

    #[test]
    fn a_policy_with_a_thousand_queues_fits_in_a_command() {
        let size = encode(TenantId(1), None, policy(1_000)).unwrap().len();
        assert!(size <= COMMAND_MAX_BYTES, "{size}");
    }

    #[test]
    fn oversized_inflated_json_is_rejected() {
        let deflated = Bytes::from(miniz_oxide::deflate::compress_to_vec(
            &vec![b' '; JSON_COMMAND_MAX_BYTES + 1],
            COMPRESSION_LEVEL,
        ));
        let sealed: PackedCommand = (JSON_COMMAND_SCHEMA, TenantId(1), None, deflated);
        assert!(decode(&codec::encode(&sealed)).is_err());
    }
}
