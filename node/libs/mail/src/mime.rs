//! The MIME structure of an email (RFC 2045 and RFC 2046).
//!
//! mail-parser's own tree cannot return attachments byte for byte. It converts text files to UTF-8, ends a part wherever
//! the boundary occurs in a line, and leaves a part encoded if it has one invalid character or no closing boundary.
//! See `findings/mail_parser_alters_valid_attachments.sh`.

pub(crate) mod fields;
mod parameters;

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::bytes::Regex;

pub use self::fields::RawField;
pub use self::parameters::ParameterizedValue;
use crate::charset::decode_text;
use crate::header::unfold;
use crate::message::ParseError;
use crate::transfer::{self, lines, without_line_ending};

/// The maximum nesting of parts.
pub(crate) const DEPTH_MAX: usize = 32;
/// The maximum number of parts in an email.
pub(crate) const PARTS_MAX: usize = 2000;
/// The maximum total size of the headers of an email and its parts.
pub(crate) const HEADERS_MAX_BYTES: usize = 1 << 20;

static META_CHARSET: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"(?i-u)<meta[^>]+charset\s*=\s*["']?([\w-]+)"#).expect("a valid pattern"));

/// An email, or one of its parts.
#[derive(Clone, Debug, Default)]
pub struct Part<'a> {
    /// The headers, in order.
    pub fields: Vec<RawField<'a>>,
    /// The media type. It is `text/plain` if the header is missing or invalid, or if a multipart body has no parts.
    pub content_type: ParameterizedValue,
    /// The `Content-Disposition` header. Its value is empty if there is none.
    pub disposition: ParameterizedValue,
    /// The body, still in its transfer encoding.
    pub body: &'a [u8],
    /// The text before the first part of a multipart body.
    pub preamble: &'a [u8],
    /// The parts of a multipart body. An attached email has none: parse its [content](Self::content) instead.
    pub children: Vec<Part<'a>>,
}

impl<'a> Part<'a> {
    /// Splits an email into its parts, without decoding their bodies.
    ///
    /// # Errors
    ///
    /// Returns [`ParseError::TooComplex`] beyond 2,000 parts, 32 levels or 1 MiB of headers.
    pub fn parse(raw: &'a [u8]) -> Result<Self, ParseError> {
        Parser::default().part(raw, "", 0)
    }

    /// Returns the unfolded value of the first header called `name` (case-insensitive). Encoded words stay encoded.
    pub fn header(&self, name: &str) -> Option<String> {
        self.raw_header(name).map(|value| unfold(value, None))
    }

    fn raw_header(&self, name: &str) -> Option<&'a [u8]> {
        Some(
            self.fields
                .iter()
                .find(|field| field.name.eq_ignore_ascii_case(name))?
                .value,
        )
    }

    /// Returns the file name that the sender gave.
    pub fn file_name(&self) -> Option<&str> {
        self.disposition
            .get("filename")
            .or_else(|| self.content_type.get("name"))
    }

    /// Returns the body with its transfer encoding undone. A body in an unknown encoding is returned as it is.
    pub fn content(&self) -> Cow<'a, [u8]> {
        match self.transfer_encoding().as_str() {
            "base64" => transfer::decode_base64(self.body).0.into(),
            "quotedprintable" => transfer::decode_quoted_printable(self.body).into(),
            other if other.contains("uue") => {
                let begin = lines(self.body).find(|(_, line)| line.starts_with(b"begin "));
                let encoded = &self.body[begin.map_or(0, |(start, line)| start + line.len())..];
                transfer::decode_uuencoded(encoded).map_or(self.body.into(), |(file, _)| file.into())
            }
            _ => self.body.into(),
        }
    }

    /// Returns the body as text. See [`decode_text`] for how the charset is chosen.
    pub fn text(&self) -> String {
        let content = match self.transfer_encoding().as_str() {
            // A gateway decoded the text and left the header.
            "base64" if transfer::is_prose(self.body) => self.body.into(),
            "base64" => match transfer::decode_base64(self.body) {
                (text, []) => text.into(),
                (text, footer) => [&text, &b"\n"[..], footer].concat().into(),
            },
            _ => self.content(),
        };
        let declared = self
            .content_type
            .get("charset")
            .filter(|label| !label.eq_ignore_ascii_case("us-ascii"));
        let charset = declared.or_else(|| {
            let head = (self.content_type.value == "text/html").then(|| &content[..content.len().min(4096)])?;
            std::str::from_utf8(META_CHARSET.captures(head)?.get(1)?.as_bytes()).ok()
        });
        decode_text(&content, charset)
    }

    fn transfer_encoding(&self) -> String {
        let header = self.header("content-transfer-encoding").unwrap_or_default();
        let name = header.split([';', '(', ',']).next().unwrap_or_default();
        name.to_ascii_lowercase()
            .replace(|c: char| !c.is_ascii_alphanumeric(), "")
    }
}

/// The state that the parts of one email share.
#[derive(Default)]
pub(crate) struct Parser {
    parts: usize,
    header_bytes: usize,
    /// The first charset that a part declared.
    pub(crate) charset: Option<String>,
}

impl Parser {
    pub(crate) fn part<'a>(&mut self, raw: &'a [u8], parent_type: &str, depth: usize) -> Result<Part<'a>, ParseError> {
        let (mut fields, mut body) = fields::split(raw, HEADERS_MAX_BYTES);
        self.parts += 1;
        self.header_bytes += raw.len() - body.len();
        if depth > DEPTH_MAX || self.parts > PARTS_MAX || self.header_bytes > HEADERS_MAX_BYTES {
            return Err(ParseError::TooComplex);
        }
        // A part without headers or a blank line, whose text starts like `Order: 4711`.
        if depth > 0 && !fields.is_empty() && !fields.iter().any(|field| fields::is_common(field.name)) {
            (fields, body) = (Vec::new(), raw);
        }
        // PHP's `mail` function and some gateways put a default media type above the sender's own.
        let multipart_type = fields
            .iter()
            .find(|field| field.name.eq_ignore_ascii_case("content-type") && field.value.starts_with(b"multipart/"))
            .copied();
        let mut part = Part {
            fields,
            body,
            ..Part::default()
        };
        [part.content_type, part.disposition] = ["content-type", "content-disposition"].map(|name| {
            ParameterizedValue::parse(&unfold(
                part.raw_header(name).unwrap_or_default(),
                self.charset.as_deref(),
            ))
        });
        if let Some(field) = multipart_type.filter(|_| part.content_type.value == "text/plain") {
            part.content_type = ParameterizedValue::parse(&unfold(field.value, None));
        }
        if self.charset.is_none() {
            self.charset = part
                .content_type
                .get("charset")
                .filter(|label| label.len() <= 40)
                .map(str::to_owned);
        }
        let is_multipart = part.content_type.value.starts_with("multipart/");
        if is_multipart {
            let declared = part
                .content_type
                .get("boundary")
                .and_then(|boundary| split(body, boundary.as_bytes()));
            let (preamble, pieces) = declared
                .or_else(|| split(body, guess_boundary(body)?))
                .unwrap_or_default();
            part.preamble = preamble;
            for piece in pieces {
                part.children
                    .push(self.part(piece, &part.content_type.value, depth + 1)?);
            }
        }
        if part.children.is_empty() && (is_multipart || !is_media_type(&part.content_type.value)) {
            let default = match parent_type {
                "multipart/digest" => "message/rfc822",
                _ if part.file_name().is_some() => "application/octet-stream",
                _ => "text/plain",
            };
            part.content_type.value = default.to_owned();
        }
        Ok(part)
    }
}

/// Returns whether `text` has the form `type/subtype` (RFC 6838, section 4.2).
pub(crate) fn is_media_type(text: &str) -> bool {
    let is_name = |name: &str| {
        (1..128).contains(&name.len())
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "!#$&-^_.+*".contains(c))
    };
    text.split_once('/')
        .is_some_and(|(kind, subtype)| is_name(kind) && is_name(subtype))
}

/// Returns the preamble and the parts of a multipart body, or `None` if it has no part. Stops beyond [`PARTS_MAX`].
fn split<'a>(body: &'a [u8], boundary: &[u8]) -> Option<(&'a [u8], Vec<&'a [u8]>)> {
    let (mut preamble, mut pieces, mut open) = (None, Vec::new(), None);
    for (start, line) in lines(body) {
        let [b'-', b'-', rest @ ..] = line else { continue };
        let Some(suffix @ (b"" | b"--")) = rest.trim_ascii_end().strip_prefix(boundary) else {
            continue;
        };
        preamble.get_or_insert(&body[..start]);
        pieces.extend(open.map(|open| without_line_ending(&body[open..start])));
        // Reading goes on after the closing boundary, because scripts write it too early.
        open = suffix.is_empty().then_some(start + line.len());
        if pieces.len() > PARTS_MAX {
            break;
        }
    }
    pieces.extend(open.map(|open| without_line_ending(&body[open..])));
    Some((preamble?, pieces)).filter(|(_, pieces)| !pieces.is_empty())
}

/// Finds the boundary of a body whose header names none, or the wrong one.
fn guess_boundary(body: &[u8]) -> Option<&[u8]> {
    lines(body).zip(lines(body).skip(1)).find_map(|((_, line), (_, next))| {
        let boundary = line.strip_prefix(b"--")?.trim_ascii_end();
        next.get(..8)?.eq_ignore_ascii_case(b"content-").then_some(boundary)
    })
}
