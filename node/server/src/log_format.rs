//! Commands as the log has them.
//!
//! | begins with | what follows | since version |
//! |---|---|---|
//! | 2 | [`Envelope`] in binary: compact, variants are only ever appended | 1 |
//! | 3 | tenant, key, and the command as a document ([`routing::document`]), deflated: names repeat, and a policy has thousands | 2 |

use bytes::Bytes;
use cluster::codec::{self, CodecError};
use cluster::limits::COMMAND_MAX_BYTES;
use routing::command::{COMMAND_SCHEMA, Command, Envelope, IdempotencyKey};
use routing::document;
use routing::ids::TenantId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::limits::DOCUMENT_MAX_BYTES;

const DOCUMENT_SCHEMA: u16 = 3;
/// From here on settings are documents.
const DOCUMENTS_SINCE: u16 = 2;
/// Of deflate, 0–10: half a megabyte of queues in some milliseconds, and most of what more would save.
const EFFORT: u8 = 6;
/// Most commands are shorter. To find a command's size costs half as much as to write it.
const COMMAND_USUAL_BYTES: usize = 512;

/// What stands for a command that is a document.
type Sealed = (u16, TenantId, Option<IdempotencyKey>, Bytes);

/// As builds of `version` read it.
///
/// # Errors
/// The document is larger than [`DOCUMENT_MAX_BYTES`]: its size.
pub fn encode(tenant: TenantId, key: Option<IdempotencyKey>, command: Command, version: u16) -> Result<Bytes, usize> {
    if version < DOCUMENTS_SINCE || !command.is_settings() {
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
    let sealed: Sealed = (DOCUMENT_SCHEMA, tenant, key, pack(&command, DOCUMENT_MAX_BYTES)?);
    Ok(codec::encode(&sealed))
}

/// A deflated document.
///
/// # Errors
/// It is larger than `most`, before it is deflated: its size.
pub fn pack<T: Serialize>(value: &T, most: usize) -> Result<Bytes, usize> {
    // A type without a form in JSON would be a mistake in the type, and would show in the first test.
    let document = document::write(value).unwrap_or_default();
    match document.len() > most {
        true => Err(document.len()),
        false => Ok(miniz_oxide::deflate::compress_to_vec(&document, EFFORT).into()),
    }
}

/// What [`pack`] gave, with the same `most`.
///
/// # Errors
/// It is not that.
pub fn unpack<T: DeserializeOwned>(packed: &[u8], most: usize) -> Result<T, CodecError> {
    let malformed = |why: String| CodecError::Malformed(format!("a document: {why}"));
    let document = miniz_oxide::inflate::decompress_to_vec_with_limit(packed, most);
    let document = document.map_err(|error| malformed(error.to_string()))?;
    document::read(&document).map_err(|error| malformed(error.to_string()))
}

/// What [`encode`] gave, while `version` was on or before.
///
/// # Errors
/// Not a command, or one that no build of that version reads: all replicas must refuse it.
pub fn decode(bytes: &[u8], version: u16) -> Result<Envelope, CodecError> {
    // The codec writes a small number in one byte.
    let is_document = bytes.first() == Some(&(DOCUMENT_SCHEMA as u8));
    let read = match is_document {
        true => of_document(bytes),
        false => codec::decode(bytes, COMMAND_MAX_BYTES),
    };
    // Where it is: an envelope is large, and `?` would copy it.
    if let Ok(envelope) = &read {
        is_of_version(envelope, if is_document { DOCUMENTS_SINCE } else { 1 }, version)?;
    }
    read
}

fn of_document(bytes: &[u8]) -> Result<Envelope, CodecError> {
    let (_, tenant, key, packed): Sealed = codec::decode(bytes, COMMAND_MAX_BYTES)?;
    let command = unpack(&packed, DOCUMENT_MAX_BYTES)?;
    Ok(Envelope {
        schema: COMMAND_SCHEMA,
        tenant,
        key,
        command,
    })
}

fn is_of_version(envelope: &Envelope, since: u16, version: u16) -> Result<(), CodecError> {
    let needs = since.max(envelope.command.since());
    if needs > version {
        let why = format!("a command of version {needs}, while {version} is on");
        return Err(CodecError::Malformed(why));
    }
    if envelope.schema != COMMAND_SCHEMA {
        let why = format!("a command of schema {}", envelope.schema);
        return Err(CodecError::Malformed(why));
    }
    Ok(())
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
    fn settings_are_documents_from_version_2_on_and_everything_is_read_back() {
        let put = |name: &str| Command::PutTenant { name: name.to_owned() };
        for (version, command, begins_with) in [(1, policy(3), 2), (2, policy(3), 3), (2, put("acme"), 2)] {
            let key = Some(IdempotencyKey {
                principal: Principal::Admin("root".to_owned()),
                instance: 1,
                number: 2,
            });
            let bytes = encode(TenantId(5), key.clone(), command.clone(), version).unwrap();
            assert_eq!(bytes[0], begins_with);
            assert_eq!(
                decode(&bytes, 1).is_ok(),
                begins_with == 2,
                "what builds of version 1 cannot read"
            );
            let envelope = decode(&bytes, version).unwrap();
            assert_eq!(
                (envelope.tenant, envelope.key, envelope.command),
                (TenantId(5), key, command)
            );
            for cut in [0, 1, bytes.len() / 2, bytes.len() - 1] {
                assert!(decode(&bytes[..cut], version).is_err(), "cut at {cut}");
            }
        }
    }

    #[test]
    fn a_policy_that_fitted_in_binary_fits_as_a_document() {
        let sizes = [1, 2].map(|version| encode(TenantId(1), None, policy(1_000), version).unwrap().len());
        assert!(sizes[1] < sizes[0], "{sizes:?}");
    }

    #[test]
    fn a_document_that_unpacks_to_too_much_is_refused() {
        let deflated = Bytes::from(miniz_oxide::deflate::compress_to_vec(
            &vec![b' '; DOCUMENT_MAX_BYTES + 1],
            EFFORT,
        ));
        let sealed: Sealed = (DOCUMENT_SCHEMA, TenantId(1), None, deflated);
        assert!(decode(&codec::encode(&sealed), 2).is_err());
    }
}
