//! The entry points that turn bytes into a [`Message`].

use crate::header::{date_ms, decode_words, message_ids, unfold};
use crate::html::Purpose;
use crate::message::{HeaderField, Message, ParseError};
use crate::mime::{self, HEADERS_MAX_BYTES, ParameterizedValue, RawField};
use crate::{body, extract, subject};

/// Decodes an email (RFC 5322), and repairs what it can of a malformed one.
///
/// Unpacks TNEF, opaque S/MIME signatures and uuencoded files. Does not check signatures or decrypt: an encrypted body
/// becomes an attachment. A large email takes seconds of CPU time, so call this on a blocking thread.
///
/// # Errors
///
/// Fails if the email is empty, or has more than 2,000 parts, 32 levels of parts or 1 MiB of headers.
/// [`parse_headers`] still works then.
pub fn parse(raw: &[u8]) -> Result<Message, ParseError> {
    if raw.trim_ascii().is_empty() {
        return Err(ParseError::Empty);
    }
    let mut parser = mime::Parser::default();
    let root = parser.part(raw, "", 0)?;
    let headers = from_fields(&root.fields, parser.charset.as_deref());
    let purpose = if subject::is_forward(&headers.subject) {
        Purpose::Forward
    } else if subject::is_reply(&headers.subject) {
        Purpose::Reply
    } else {
        Purpose::Unknown
    };
    let mut parts = extract::extract(&root, parser)?;
    let body = body::render(&mut parts, purpose);
    Ok(Message {
        text: body.text,
        html: body.html,
        attachments: parts.attachments,
        has_opaque_parts: parts.has_opaque_parts,
        ..headers
    })
}

/// Decodes the headers in the first MiB of an email. The body and the attachments are left empty.
pub fn parse_headers(raw: &[u8]) -> Message {
    let (fields, _) = mime::fields::split(&raw[..raw.len().min(HEADERS_MAX_BYTES)], HEADERS_MAX_BYTES);
    let content_type = fields
        .iter()
        .find(|field| field.name.eq_ignore_ascii_case("content-type"));
    let content_type = content_type.map(|field| ParameterizedValue::parse(&unfold(field.value, None)));
    from_fields(
        &fields,
        content_type
            .unwrap_or_default()
            .get("charset")
            .filter(|label| label.len() <= 40),
    )
}

fn from_fields(fields: &[RawField<'_>], charset: Option<&str>) -> Message {
    let fields = fields.iter().map(|field| {
        let raw = unfold(field.value, charset);
        HeaderField {
            name: field.name.to_owned(),
            value: decode_words(&raw),
            raw,
        }
    });
    let message = Message {
        fields: fields.collect(),
        ..Message::default()
    };
    let first = |name| {
        message
            .mailboxes(name)
            .into_iter()
            .min_by_key(|mailbox| !mailbox.address.contains('@'))
    };
    let ids = |name| -> Vec<String> { message.headers(name).flat_map(message_ids).collect() };
    Message {
        from: first("from"),
        sender: first("sender"),
        reply_to: message.mailboxes("reply-to"),
        to: message.mailboxes("to"),
        cc: message.mailboxes("cc"),
        bcc: message.mailboxes("bcc"),
        subject: message.header("subject").unwrap_or_default().to_owned(),
        message_id: ids("message-id").into_iter().next(),
        in_reply_to: ids("in-reply-to"),
        references: ids("references"),
        date_ms: message.header("date").and_then(date_ms),
        ..message
    }
}
