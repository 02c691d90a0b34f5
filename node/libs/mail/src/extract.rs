//! Sorts the parts of an email into body and attachments.

use std::collections::HashMap;

use crate::charset::decode_text;
use crate::header::decode_words;
use crate::message::{Attachment, ParseError};
use crate::mime::{self, PARTS_MAX, Part};
use crate::transfer::{decode_uuencoded, uuencoded_name};
use crate::{flowed, smime, tnef};

/// Versions of the body for other kinds of clients. They are redundant beside plain text or HTML.
const OTHER_BODY_TYPES: [&str; 4] = ["text/enriched", "text/richtext", "text/watch-html", "text/x-amp-html"];
/// How many levels of nesting a signature counts as. Each one holds a copy of its content in memory.
const SIGNATURE_DEPTH: usize = 8;

/// The body of an email, before one of its alternatives is chosen.
#[derive(Default)]
pub(crate) enum Content {
    #[default]
    Empty,
    Plain(String),
    /// Unsanitized HTML, and the URL that its relative links are resolved against.
    Html {
        source: String,
        base: Option<String>,
    },
    /// The index of an attached image that is displayed between two parts.
    Image(usize),
    Sequence(Vec<Content>),
    Alternatives(Vec<Content>),
}

/// The decoded parts of an email.
#[derive(Default)]
pub(crate) struct Extracted {
    pub(crate) body: Content,
    /// The bodies found in TNEF parts, which usually repeat `body` with formatting.
    pub(crate) tnef_bodies: Vec<Content>,
    /// Text to show if the body turns out to be empty.
    pub(crate) fallback: Option<Content>,
    pub(crate) attachments: Vec<Attachment>,
    /// The index of the attachment for each `Content-Location` (RFC 2557).
    pub(crate) locations: HashMap<String, usize>,
    pub(crate) has_opaque_parts: bool,
}

/// Decodes the parts of `root`. `parser` is the one that parsed it, so that its limits also cover unwrapped parts.
pub(crate) fn extract(root: &Part<'_>, parser: mime::Parser) -> Result<Extracted, ParseError> {
    let mut extractor = Extractor {
        parser,
        tnef: tnef::Decoder::default(),
        output: Extracted::default(),
    };
    extractor.output.body = extractor.part(root, Role::Any, 0)?;
    let preamble = decode_text(root.preamble, extractor.parser.charset.as_deref());
    if !preamble.to_ascii_lowercase().contains("mime") {
        extractor
            .output
            .fallback
            .get_or_insert(Content::Plain(normalize(&preamble)));
    }
    Ok(extractor.output)
}

/// What a part's position says about it.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    Any,
    /// Text here is the body even if it has a file name.
    Body,
    /// The part is there for the body to refer to.
    Resource,
}

struct Extractor {
    parser: mime::Parser,
    tnef: tnef::Decoder,
    output: Extracted,
}

impl Extractor {
    fn part(&mut self, part: &Part<'_>, role: Role, depth: usize) -> Result<Content, ParseError> {
        if !part.children.is_empty() {
            return self.multipart(part, depth);
        }
        let media_type = part.content_type.value.as_str();
        let is_displayed = part.disposition.value != "attachment" && role != Role::Resource;
        let is_text = ["text/plain", "text/html"].contains(&media_type) || OTHER_BODY_TYPES.contains(&media_type);
        if is_text && is_displayed {
            if part.file_name().is_some() && role != Role::Body {
                self.output.fallback.get_or_insert_with(|| text_content(part));
            } else {
                match text_content(part) {
                    Content::Plain(text) if is_binary(&text) => {}
                    Content::Plain(text) => return self.remove_uuencoded_files(text).map(Content::Plain),
                    html => return Ok(html),
                }
            }
        }
        let content = part.content().into_owned();
        // A signed document such as `invoice.xml.p7m` has the same media type, and must stay as it is.
        let is_smime = part
            .file_name()
            .is_some_and(|name| name.eq_ignore_ascii_case("smime.p7m"))
            || (media_type.ends_with("pkcs7-mime") && (depth == 0 || part.file_name().is_none()));
        if is_smime && let Some(signed) = smime::signed_content(&content) {
            let inner = self.parser.part(&signed, "", depth + SIGNATURE_DEPTH)?;
            if inner.header("content-type").is_some()
                || (std::str::from_utf8(&signed).is_ok() && !signed.starts_with(b"<"))
            {
                self.output.has_opaque_parts = true;
                return self.part(&inner, role, depth + SIGNATURE_DEPTH);
            }
        }
        let location = location(part);
        let location_name = location
            .as_deref()
            .and_then(|url| url.split('?').next()?.rsplit('/').next());
        let name = part.file_name().or(location_name.filter(|name| name.contains('.')));
        let attachment = Attachment {
            content_id: content_id(part),
            ..Attachment::new(name, media_type, content)
        };
        let Some(index) = self.attach(attachment)? else {
            return Ok(Content::Empty);
        };
        self.output.locations.extend(location.map(|url| (url, index)));
        let is_image = ["image/png", "image/jpeg", "image/gif", "image/webp"].contains(&media_type);
        Ok(if is_image && is_displayed && part.disposition.value == "inline" {
            Content::Image(index)
        } else {
            Content::Empty
        })
    }

    fn multipart(&mut self, part: &Part<'_>, depth: usize) -> Result<Content, ParseError> {
        let subtype = part.content_type.value.trim_start_matches("multipart/");
        let is_other_body = |child: &Part<'_>| OTHER_BODY_TYPES.contains(&child.content_type.value.as_str());
        let skips_other_bodies = subtype == "alternative" && !part.children.iter().all(is_other_body);
        let start = part.content_type.get("start").map(|id| id.trim_matches(['<', '>']));
        let root = start.and_then(|id| {
            part.children
                .iter()
                .position(|child| content_id(child).as_deref() == Some(id))
        });
        // Some senders put the images first without naming the root.
        let root = root.or_else(|| {
            part.children
                .iter()
                .position(|child| !child.content_type.value.starts_with("image/"))
        });
        let mut contents = Vec::new();
        for (index, child) in part.children.iter().enumerate() {
            let is_html = child.content_type.value == "text/html";
            let role = match subtype {
                _ if skips_other_bodies && is_other_body(child) => continue,
                "alternative" if index == 0 || (index == 1 && is_html) => Role::Body,
                "related" if Some(index) == root => Role::Body,
                "related" if content_id(child).is_some() || location(child).is_some() => Role::Resource,
                _ => Role::Any,
            };
            contents.push(self.part(child, role, depth + 1)?);
            // The resource fork has the same name as the real file (RFC 1740). macOS marks it with this prefix.
            if subtype == "appledouble"
                && child.content_type.value == "application/applefile"
                && let Some(fork) = self.output.attachments.last_mut()
            {
                fork.name.insert_str(0, "._");
            }
        }
        Ok(if subtype == "alternative" {
            Content::Alternatives(contents)
        } else {
            Content::Sequence(contents)
        })
    }

    /// Adds a file and returns its index, or `None` if it was replaced by the files inside it.
    fn attach(&mut self, attachment: Attachment) -> Result<Option<usize>, ParseError> {
        let mut is_replaced = false;
        if let Some(unpacked) = self.tnef.decode(&attachment.content) {
            let html = unpacked.html.map(|source| Content::Html { source, base: None });
            let text = Content::Plain(normalize(&unpacked.text));
            self.output
                .tnef_bodies
                .push(Content::Alternatives(vec![text, html.unwrap_or_default()]));
            self.output.attachments.extend(unpacked.attachments);
            self.output.has_opaque_parts = true;
            is_replaced = !unpacked.is_partial;
        }
        let index = self.output.attachments.len();
        if index >= PARTS_MAX || self.output.tnef_bodies.len() >= PARTS_MAX {
            return Err(ParseError::TooComplex);
        }
        Ok((!is_replaced).then(|| {
            self.output.attachments.push(attachment);
            index
        }))
    }

    /// Attaches the uuencoded files in `text`, and returns the text around them.
    fn remove_uuencoded_files(&mut self, text: String) -> Result<String, ParseError> {
        if !text.contains("\nend") {
            return Ok(text);
        }
        let (mut kept, mut rest) = (String::new(), text.as_str());
        while let Some(line) = rest.split_inclusive('\n').next() {
            rest = &rest[line.len()..];
            if let Some(name) = uuencoded_name(line)
                && let Some((content, length)) = decode_uuencoded(rest.as_bytes())
                && rest[..length].trim_end().ends_with("end")
            {
                self.attach(Attachment::new(Some(name), "", content))?;
                self.output.has_opaque_parts = true;
                rest = &rest[length..];
            } else {
                kept += line;
            }
        }
        Ok(kept)
    }
}

fn text_content(part: &Part<'_>) -> Content {
    if part.content_type.value.ends_with("html") {
        return Content::Html {
            source: part.text(),
            base: part.header("content-base").or_else(|| location(part)),
        };
    }
    let has = |name, value| {
        part.content_type
            .get(name)
            .is_some_and(|given| given.eq_ignore_ascii_case(value))
    };
    let text = normalize(&part.text());
    Content::Plain(if has("format", "flowed") {
        flowed::unwrap(&text, has("delsp", "yes"))
    } else {
        text
    })
}

/// Returns whether `text` is really a file that was sent without a media type.
fn is_binary(text: &str) -> bool {
    let controls = text.bytes().take(1024).filter(|byte| (1..8).contains(byte));
    text.starts_with("%PDF-") || controls.count() > 4
}

fn normalize(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n").replace('\0', "")
}

fn content_id(part: &Part<'_>) -> Option<String> {
    Some(part.header("content-id")?.trim_matches(['<', '>', ' ']).to_owned()).filter(|id| !id.is_empty())
}

fn location(part: &Part<'_>) -> Option<String> {
    Some(decode_words(&part.header("content-location")?)).filter(|url| !url.is_empty())
}
