//! Names attachments.

use crate::header::decode_header;
use crate::message::Attachment;
use crate::mime::{fields, is_media_type};

/// The media type of a file that is not known to be anything else.
pub(crate) const BINARY: &str = "application/octet-stream";
/// The maximum length of a file name. Most file systems allow 255 bytes.
const NAME_MAX_BYTES: usize = 240;
/// How much of an attached email is searched for its subject.
const SUBJECT_SEARCH_BYTES: usize = 64 << 10;

/// Default names by media type. Other files are recognized by their first bytes.
const DEFAULT_NAMES: &[(&str, &str)] = &[
    ("application/ics", "invite.ics"),
    ("application/json", "attachment.json"),
    ("application/ms-tnef", "winmail.dat"),
    ("application/pdf", "attachment.pdf"),
    ("application/pgp-encrypted", "pgp-version.txt"),
    ("application/pgp-keys", "public-key.asc"),
    ("application/pgp-signature", "signature.asc"),
    ("application/pkcs7-mime", "smime.p7m"),
    ("application/pkcs7-signature", "smime.p7s"),
    ("image/gif", "image.gif"),
    ("image/jpeg", "image.jpg"),
    ("image/png", "image.png"),
    ("image/svg+xml", "image.svg"),
    ("message/delivery-status", "delivery-status.txt"),
    ("message/rfc822", "message.eml"),
    ("text/calendar", "invite.ics"),
    ("text/csv", "attachment.csv"),
    ("text/html", "attachment.html"),
    ("text/rfc822-headers", "headers.txt"),
    ("text/vcard", "contact.vcf"),
];

impl Attachment {
    /// Creates an attachment from what the sender declared, which may be missing or unsafe.
    pub(crate) fn new(name: Option<&str>, media_type: &str, content: Vec<u8>) -> Self {
        let name = name
            .and_then(|name| name.rsplit('\\').next())
            .map(clean)
            .filter(|name| !name.is_empty());
        let has_eml_name = name
            .as_ref()
            .is_some_and(|name| name.to_ascii_lowercase().ends_with(".eml"));
        let media_type = match media_type {
            "message/global" => "message/rfc822",
            BINARY | "" if has_eml_name => "message/rfc822",
            declared if is_media_type(declared) => declared,
            _ => infer::get(&content).map_or(BINARY, |kind| kind.mime_type()),
        };
        let name = match media_type {
            "message/rfc822" if !has_eml_name => name.or_else(|| subject(&content)).map(|name| name + ".eml"),
            _ => name,
        };
        Self {
            name: shorten(name.unwrap_or_else(|| default_name(media_type, &content))),
            media_type: media_type.to_owned(),
            content,
            ..Self::default()
        }
    }
}

/// Removes path separators, and the characters that can disguise an extension by reversing the text.
fn clean(name: &str) -> String {
    let is_hidden = |c: char| c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let name = name.replace(is_hidden, "");
    // A slash is more often part of a date than of a path.
    let is_path = name.starts_with(['/', '.']);
    let name = name.rsplit('/').next().filter(|_| is_path).unwrap_or(&name);
    name.replace(['/', '\\'], "_").trim().trim_end_matches('.').to_owned()
}

fn shorten(name: String) -> String {
    if name.len() <= NAME_MAX_BYTES {
        return name;
    }
    let extension = name
        .rfind('.')
        .map(|dot| &name[dot..])
        .filter(|extension| extension.len() <= 16);
    let extension = extension.unwrap_or_default();
    name[..name.floor_char_boundary(NAME_MAX_BYTES - extension.len())].to_owned() + extension
}

fn subject(email: &[u8]) -> Option<String> {
    let (fields, _) = fields::split(&email[..email.len().min(SUBJECT_SEARCH_BYTES)], SUBJECT_SEARCH_BYTES);
    let field = fields.iter().find(|field| field.name.eq_ignore_ascii_case("subject"))?;
    Some(clean(&decode_header(field.value))).filter(|subject| !subject.is_empty())
}

fn default_name(media_type: &str, content: &[u8]) -> String {
    let media_type = media_type.replace("/x-", "/");
    if let Some((_, name)) = DEFAULT_NAMES.iter().find(|(known, _)| *known == media_type) {
        return (*name).to_owned();
    }
    match infer::get(content) {
        Some(kind) if kind.mime_type().starts_with("image/") => format!("image.{}", kind.extension()),
        // An unnamed part never gets a name that makes it executable.
        Some(kind) if kind.matcher_type() != infer::MatcherType::App && kind.extension() != "sh" => {
            format!("attachment.{}", kind.extension())
        }
        _ if content.starts_with(b"-----BEGIN PGP MESSAGE") => "encrypted.asc".to_owned(),
        _ if media_type.starts_with("text/") || media_type.starts_with("message/") => "attachment.txt".to_owned(),
        _ => "attachment.bin".to_owned(),
    }
}
