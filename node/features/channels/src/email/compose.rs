//! Builds the MIME message and the envelope of an outbound email.

use anyhow::{Context, ensure};
use lettre::address::Envelope;
use lettre::message::dkim::DkimConfig;
use lettre::message::header::{self, ContentTransferEncoding, ContentType, HeaderName, HeaderValue, Headers};
use lettre::message::{Body, Mailboxes, MultiPart, SinglePart};
use lettre::{Address, Message};
use policy::resources::{EmailService, PlusAddressing};
use routing::conversation::email::{Attachment, Mailbox};

use super::addresses::{plus_addressing, smtp_address};
use super::dkim;
use super::ids::{MAILBOX_HEADER, Tag, message_id};
use crate::message::{OutboundEmail, OutboundMessage};
use crate::truncate;

/// The room for `References`, in bytes. It holds about 40 typical IDs.
const REFERENCES_MAX_BYTES: usize = 2_500;
/// The maximum length of a text that cannot be folded, in bytes. A line holds 998 (RFC 5322, section 2.1.1).
const UNFOLDED_MAX_BYTES: usize = 900;
const DISPLAY_NAME_MAX_BYTES: usize = 140;
/// The size of an address header, in bytes, beyond which further addresses have no display name.
const NAMED_ADDRESSES_MAX_BYTES: usize = 1_000;
/// The maximum size of a signed email's headers, in bytes. It bounds the work of canonicalization.
const SIGNED_HEADERS_MAX_BYTES: usize = 8 << 10;

/// Writes the email of one mailbox.
pub(crate) struct Composer {
    mailbox: Mailbox,
    plus_addressing: PlusAddressing,
    dkim: Option<DkimConfig>,
}

impl Composer {
    /// Fails if the mailbox signs its email and `dkim_key` is malformed.
    pub(crate) fn new(settings: &EmailService, dkim_key: &str) -> anyhow::Result<Self> {
        Ok(Self {
            mailbox: Mailbox {
                name: Some(settings.name.clone()),
                address: settings.address.to_lowercase(),
            },
            plus_addressing: plus_addressing(settings),
            dkim: settings
                .dkim
                .as_ref()
                .map(|settings| dkim::config(settings, dkim_key))
                .transpose()?,
        })
    }

    /// Encodes and signs an email. This is CPU-bound.
    pub(crate) fn compose(&self, message: &OutboundMessage, email: &OutboundEmail) -> anyhow::Result<Message> {
        let (headers, own) = (&email.headers, &self.mailbox.address);
        let tagged = |seq, salt| {
            Tag {
                conversation: message.conversation,
                seq,
                side: headers.side,
                salt,
            }
            .address(own)
        };
        let reply_to = tagged(None, 0).filter(|_| self.plus_addressing != PlusAddressing::Off);
        let return_path =
            tagged(Some(message.seq), message.salt).filter(|_| self.plus_addressing == PlusAddressing::All);
        // Deriving the envelope from the headers would lose quoted addresses, and would need a `Bcc` header.
        let recipients = headers.to.iter().chain(&headers.cc).chain(&headers.bcc);
        let recipients = recipients
            .map(|mailbox| address(&mailbox.address))
            .collect::<anyhow::Result<_>>()?;
        let envelope = Envelope::new(Some(address(return_path.as_ref().unwrap_or(own))?), recipients)?;
        let references = references(&headers.references);
        let is_campaign = message.is_automatic && message.is_unsolicited;
        let automatic = if is_campaign { "auto-generated" } else { "auto-replied" };
        let unsubscribe = format!("<mailto:{}?subject=STOP>", reply_to.as_ref().unwrap_or(own));
        let optional = [
            ("In-Reply-To", references.last().map(|id| (*id).to_owned())),
            ("References", (!references.is_empty()).then(|| references.join(" "))),
            (MAILBOX_HEADER, Some(own.clone())),
            // These suppress automatic replies (RFC 3834). Exchange reads only the second.
            ("Auto-Submitted", message.is_automatic.then(|| automatic.to_owned())),
            (
                "X-Auto-Response-Suppress",
                message.is_automatic.then(|| "OOF, AutoReply".to_owned()),
            ),
            // Email clients show this as an unsubscribe button (RFC 2369).
            ("List-Unsubscribe", is_campaign.then_some(unsubscribe)),
        ];
        // Later emails refer to the recorded ID. Acknowledgments and the copies for external participants have none.
        let recorded = headers.message_id.clone().filter(|_| headers.composition.is_some());
        let id =
            recorded.unwrap_or_else(|| message_id(message.conversation, message.seq, headers.side, message.salt, own));
        let mut builder = Message::builder()
            .envelope(envelope)
            .from(lettre::message::Mailbox::new(None, address(own)?))
            .subject(one_line(&headers.subject, UNFOLDED_MAX_BYTES))
            .message_id(Some(id))
            .header(header::MIME_VERSION_1_0);
        for (name, value) in optional {
            if let Some(value) = value {
                builder = builder.raw_header(HeaderValue::new(HeaderName::new_from_ascii_str(name), value));
            }
        }
        let (content_type, body) = encode(&multipart(email)?)?;
        let mut mail = builder.header(content_type).body(body)?;
        let from = [Mailbox {
            name: headers.from.name.clone(),
            address: own.clone(),
        }];
        let reply_to = reply_to.map(|address| Mailbox {
            name: self.mailbox.name.clone(),
            address,
        });
        for (name, list) in [
            ("From", from.as_slice()),
            ("Reply-To", reply_to.as_slice()),
            ("To", headers.to.as_slice()),
            ("Cc", headers.cc.as_slice()),
        ] {
            if !list.is_empty() {
                mail.headers_mut().insert_raw(address_header(name, list)?);
            }
        }
        if let Some(dkim) = &self.dkim {
            let fits = mail.headers().to_string().len() <= SIGNED_HEADERS_MAX_BYTES;
            ensure!(fits, "the headers are too long to sign; remove some recipients");
            mail.sign(dkim);
        }
        Ok(mail)
    }
}

fn address(text: &str) -> anyhow::Result<Address> {
    smtp_address(text).with_context(|| format!("`{text}` is not a valid email address"))
}

/// Replaces control characters, which could otherwise start another header.
fn one_line(text: &str, max_bytes: usize) -> String {
    truncate(text, max_bytes)
        .replace(char::is_control, " ")
        .trim()
        .to_owned()
}

/// Writes one address per line. lettre's builder parses a list again to extend it, and then drops quoted addresses.
fn address_header(name: &'static str, list: &[Mailbox]) -> anyhow::Result<HeaderValue> {
    let mut lines = Vec::new();
    for mailbox in list {
        let has_room = lines.iter().map(String::len).sum::<usize>() < NAMED_ADDRESSES_MAX_BYTES;
        let display_name = mailbox.name.as_ref().map(|name| one_line(name, DISPLAY_NAME_MAX_BYTES));
        let mailbox = lettre::message::Mailbox::new(
            display_name.filter(|name| has_room && !name.is_empty()),
            address(&mailbox.address)?,
        );
        let mut encoded = Headers::new();
        encoded.set(header::To::from(Mailboxes::from(mailbox)));
        lines.push(encoded.to_string()["To:".len()..].trim().to_owned());
    }
    let name = HeaderName::new_from_ascii_str(name);
    Ok(HeaderValue::dangerous_new_pre_encoded(
        name,
        lines.join(", "),
        lines.join(",\r\n "),
    ))
}

/// Returns the well-formed IDs. A long list keeps the first and the latest (RFC 5537, section 3.4.4).
fn references(ids: &[String]) -> Vec<&str> {
    let is_valid = |id: &&str| id.len() <= UNFOLDED_MAX_BYTES && id.bytes().all(|byte| byte.is_ascii_graphic());
    let mut ids: Vec<&str> = ids.iter().map(String::as_str).filter(is_valid).collect();
    let mut bytes: usize = ids.iter().map(|id| id.len() + 1).sum();
    while bytes > REFERENCES_MAX_BYTES {
        bytes -= ids.remove(1).len() + 1;
    }
    ids
}

/// Returns `mixed(alternative(text, related(html, images)), files)`, without the levels that are not needed.
fn multipart(email: &OutboundEmail) -> anyhow::Result<MultiPart> {
    let (mut images, mut files) = (Vec::new(), Vec::new());
    for (file, content) in email.headers.attachments.iter().zip(&email.contents) {
        let content_id = file
            .content_id
            .as_deref()
            .filter(|id| file.inline && email.html.contains(&format!("cid:{id}")));
        let list = if content_id.is_some() { &mut images } else { &mut files };
        list.push(file_part(file, content_id, content.clone())?);
    }
    // SMTP allows neither a bare CR nor a bare LF (RFC 5321, section 2.3.8).
    let crlf = |text: &str| {
        text.replace("\r\n", "\n")
            .replace(['\r', '\n'], "\r\n")
            .replace('\0', "")
    };
    let html = SinglePart::html(crlf(&email.html));
    let alternative = MultiPart::alternative().singlepart(SinglePart::plain(crlf(&email.text)));
    let alternative = match images.is_empty() {
        true => alternative.singlepart(html),
        false => alternative.multipart(
            images
                .into_iter()
                .fold(MultiPart::related().singlepart(html), MultiPart::singlepart),
        ),
    };
    Ok(match files.is_empty() {
        true => alternative,
        false => files
            .into_iter()
            .fold(MultiPart::mixed().multipart(alternative), MultiPart::singlepart),
    })
}

fn file_part(file: &Attachment, content_id: Option<&str>, content: Vec<u8>) -> anyhow::Result<SinglePart> {
    // Only Base64 keeps a file byte for byte, and composite types must not use it (RFC 2045, section 6.4).
    let is_composite = file.media_type.starts_with("message/") || file.media_type.starts_with("multipart/");
    // Without a charset, a client reads text as ASCII (RFC 2046, section 4.1.2).
    let media_type = match file.media_type.starts_with("text/") && !file.media_type.contains("charset=") {
        true => format!("{}; charset={}", file.media_type, mail::detect_charset(&content)),
        false => file.media_type.clone(),
    };
    let content_type = match ContentType::parse(&media_type) {
        Ok(content_type) if !is_composite => content_type,
        _ => ContentType::parse("application/octet-stream")?,
    };
    let name = one_line(&file.name, UNFOLDED_MAX_BYTES);
    let part = match content_id {
        Some(id) => lettre::message::Attachment::new_inline_with_name(one_line(id, UNFOLDED_MAX_BYTES), name),
        None => lettre::message::Attachment::new(name),
    };
    let body = Body::new_with_encoding(content, ContentTransferEncoding::Base64).ok();
    Ok(part.body(body.context("an attachment cannot be encoded")?, content_type))
}

/// Separates a multipart's `Content-Type` from its body, so that the header can be signed.
fn encode(part: &MultiPart) -> anyhow::Result<(ContentType, Body)> {
    let content_type = part
        .headers()
        .get::<ContentType>()
        .context("the body has no media type")?;
    let mut body = part.formatted();
    body.drain(..part.headers().to_string().len() + "\r\n".len());
    Ok((
        content_type,
        Body::dangerous_pre_encoded(body, ContentTransferEncoding::SevenBit),
    ))
}
