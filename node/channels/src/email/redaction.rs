//! Rewrites a raw email so that none of its headers or text parts contains what a redaction rule matches.
//!
//! The new email has the same structure, with its text in UTF-8. Text outside any MIME part is dropped, and a part that
//! cannot be decoded is replaced with a notice.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mail_parser::{ContentType, HeaderName, Message, MessageParser, MessagePart, MimeHeaders, PartType};
use policy::resources::Redactor;
use sha2::{Digest, Sha256};

use super::headers::decode_encoded_words;

/// The header that tells readers that the stored email differs from the one that was sent.
const NOTICE_HEADER: &str = "X-Kaiwa-Redacted: yes\r\n";
const WITHHELD: &str = "This content was withheld, because it could not be checked against the redaction rules.\r\n";
/// How deeply parts and attached emails can be nested.
const DEPTH_MAX: usize = 32;
/// The number of bytes that fill one line of Base64.
const BASE64_LINE_BYTES: usize = 57;

/// Returns the redacted form of a raw email, or `None` if there is nothing to redact.
pub(super) fn redact(rules: &Redactor, raw: &[u8]) -> Option<Vec<u8>> {
    let mut writer = Writer {
        rules,
        // A sender cannot put the email's own hash into it. Redelivery produces the same bytes.
        boundary: STANDARD.encode(Sha256::digest(raw)),
        output: NOTICE_HEADER.into(),
        is_changed: false,
    };
    match MessageParser::default().parse(raw) {
        Some(message) => writer.part(&message, 0, 0),
        None => writer.withhold(),
    }
    if !writer.is_changed {
        // This finds text that the parser skips, such as a preamble or a malformed header.
        writer.text(&String::from_utf8_lossy(raw));
    }
    writer.is_changed.then_some(writer.output)
}

struct Writer<'a> {
    rules: &'a Redactor,
    boundary: String,
    output: Vec<u8>,
    is_changed: bool,
}

impl Writer<'_> {
    fn write(&mut self, text: &str) {
        self.output.extend_from_slice(text.as_bytes());
    }

    fn redacted(&mut self, original: &str, redact: fn(&Redactor, &mut String)) -> String {
        let mut text = original.to_owned();
        redact(self.rules, &mut text);
        self.is_changed |= text != original;
        text
    }

    fn text(&mut self, original: &str) -> String {
        self.redacted(original, Redactor::redact)
    }

    fn withhold(&mut self) {
        self.is_changed = true;
        self.write("Content-Type: text/plain; charset=utf-8\r\n\r\n");
        self.write(WITHHELD);
    }

    fn part(&mut self, message: &Message<'_>, id: u32, depth: usize) {
        let Some(part) = message.part(id).filter(|_| depth < DEPTH_MAX) else {
            return self.withhold();
        };
        self.headers(message, part);
        let declared = part.content_type();
        let media_type = declared.map(|given| format!("{}/{}", given.ctype(), given.subtype().unwrap_or_default()));
        let media_type = media_type.unwrap_or_default().to_ascii_lowercase();
        let encoding = part
            .content_transfer_encoding()
            .unwrap_or_default()
            .to_ascii_lowercase();
        let is_encoded = ["base64", "quoted-printable", "uue"]
            .iter()
            .any(|name| encoding.contains(name));
        let is_decoded = part.encoding != mail_parser::Encoding::None;
        let is_broken_container =
            media_type.starts_with("multipart/") || (part.is_binary() && part.is_encoding_problem);
        match &part.body {
            PartType::Multipart(children) => {
                let boundary = format!("{depth:02}{}", self.boundary);
                let media_type = if media_type.starts_with("multipart/") {
                    media_type.as_str()
                } else {
                    "multipart/mixed"
                };
                self.parameterized(
                    "Content-Type",
                    media_type,
                    declared,
                    &format!("; boundary=\"{boundary}\""),
                );
                for child in children {
                    self.write(&format!("\r\n--{boundary}\r\n"));
                    self.part(message, *child, depth + 1);
                }
                self.write(&format!("\r\n--{boundary}--\r\n"));
            }
            PartType::Message(nested) => {
                self.parameterized("Content-Type", "message/rfc822", declared, "");
                self.write("\r\n");
                self.part(nested, 0, depth + 1);
            }
            _ if (is_encoded && !is_decoded) || is_broken_container => self.withhold(),
            PartType::Text(text) | PartType::Html(text) => {
                let media_type = if media_type.starts_with("text/") {
                    media_type.as_str()
                } else {
                    "text/plain"
                };
                let text = match media_type {
                    "text/html" => self.redacted(text, Redactor::redact_html),
                    _ => self.text(text),
                };
                self.parameterized("Content-Type", media_type, declared, "; charset=utf-8");
                self.write("Content-Transfer-Encoding: 8bit\r\n\r\n");
                self.write(&text);
            }
            PartType::Binary(bytes) | PartType::InlineBinary(bytes) => {
                // Many text files, such as JSON or logs, are not labeled as text. Editing a PDF would corrupt it.
                let text = std::str::from_utf8(bytes).ok();
                let text = text.filter(|text| !text.contains('\0') && !text.starts_with("%PDF"));
                let text = text.map(|text| self.text(text));
                let media_type = if declared.is_some() {
                    media_type.as_str()
                } else {
                    "application/octet-stream"
                };
                self.parameterized("Content-Type", media_type, declared, "");
                self.write("Content-Transfer-Encoding: base64\r\n\r\n");
                for line in text
                    .as_deref()
                    .map_or(&bytes[..], str::as_bytes)
                    .chunks(BASE64_LINE_BYTES)
                {
                    self.write(&STANDARD.encode(line));
                    self.write("\r\n");
                }
            }
        }
    }

    /// Writes a part's headers, except for those that describe the encoding of its body.
    fn headers(&mut self, message: &Message<'_>, part: &MessagePart<'_>) {
        for header in &part.headers {
            match header.name {
                HeaderName::ContentType | HeaderName::ContentTransferEncoding => {}
                HeaderName::ContentDisposition => {
                    if let Some(given) = header.value.as_content_type() {
                        self.parameterized("Content-Disposition", given.ctype(), Some(given), "");
                    }
                }
                _ => {
                    let range = header.offset_start as usize..header.offset_end as usize;
                    let raw = message.raw_message.get(range).unwrap_or_default().trim_ascii();
                    let unfolded = Vec::from_iter(raw.iter().copied().filter(|byte| !matches!(byte, b'\r' | b'\n')));
                    let decoded = decode_encoded_words(&unfolded);
                    let (name, value) = (self.text(header.name()), self.text(&decoded));
                    self.write(&format!("{}: ", one_line(&name)));
                    if value == decoded {
                        self.output.extend_from_slice(raw);
                    } else {
                        self.write(&one_line(&value));
                    }
                    self.write("\r\n");
                }
            }
        }
    }

    /// Writes a header with the parameters of `original`, such as a file name, followed by `extra`.
    fn parameterized(&mut self, name: &str, value: &str, original: Option<&ContentType<'_>>, extra: &str) {
        let mut line = format!("{name}: {}", self.redacted(value, Redactor::redact_cards));
        for parameter in original.and_then(|original| original.attributes()).unwrap_or_default() {
            if !["boundary", "charset"]
                .iter()
                .any(|own| parameter.name.eq_ignore_ascii_case(own))
            {
                let name = self.redacted(&parameter.name, Redactor::redact_cards);
                let value = self.text(&parameter.value).replace(['"', '\\'], "_");
                line.push_str(&format!("; {name}=\"{value}\""));
            }
        }
        self.write(&format!("{}{extra}\r\n", one_line(&line)));
    }
}

fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use encoding_rs::SHIFT_JIS;
    use policy::resources::RedactionRule;

    use super::*;

    const CARD: &str = "4111 1111 1111 1111";

    fn redacted(raw: &str) -> Option<String> {
        let rule: RedactionRule = serde_json::from_str(r#"{"card_numbers": true}"#).unwrap();
        let output = redact(&Redactor::from_iter([rule]), raw.as_bytes())?;
        Some(String::from_utf8(output).unwrap())
    }

    fn multipart(parts: &[String]) -> String {
        let parts = parts.join("\r\n--b\r\n");
        format!("From: a@b.example\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n{parts}\r\n--b--\r\n")
    }

    fn encoded(media_type: &str, content: &[u8]) -> String {
        let content = STANDARD.encode(content);
        format!("Content-Type: {media_type}\r\nContent-Transfer-Encoding: base64\r\n\r\n{content}")
    }

    #[test]
    fn an_email_without_matches_is_left_alone() {
        assert_eq!(
            redacted(&multipart(&[encoded("text/plain", b"Order 249-1234567-1234567")])),
            None
        );
    }

    #[test]
    fn every_header_and_text_part_is_redacted() {
        let nested = format!("Subject: =?utf-8?B?{}?=\r\n\r\n{CARD}", STANDARD.encode(CARD));
        let image = b"\x89PNG\r\n\x1a\n\0\xff";
        let raw = multipart(&[
            encoded("text/plain; charset=Shift_JIS", &SHIFT_JIS.encode("番号４１１１－１１１１－１１１１－１１１１").0),
            "Content-Type: text/html\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n<b>41=\r\n11</b>&nbsp;1111 1111=201111".to_owned(),
            format!("Content-Type: message/rfc822\r\n\r\n{nested}"),
            encoded("message/rfc822", nested.as_bytes()),
            encoded(&format!("application/json; name=\"{CARD}.json\""), CARD.as_bytes()),
            encoded("image/png", image),
        ]);
        let output = redacted(&raw).unwrap();
        assert!(
            output.starts_with(NOTICE_HEADER) && !output.contains("4111"),
            "{output}"
        );
        let email = MessageParser::default().parse(output.as_bytes()).unwrap();
        let masked = "**** **** **** 1111";
        assert_eq!(email.parts[1].text_contents(), Some("番号****－****－****－１１１１"));
        assert_eq!(email.parts[2].text_contents(), Some("<b>****</b>&nbsp;**** **** 1111"));
        for nested in &email.parts[3..5] {
            let nested = nested.message().unwrap();
            assert_eq!(
                (nested.subject(), nested.parts[0].text_contents()),
                (Some(masked), Some(masked))
            );
        }
        assert_eq!(email.parts[5].attachment_name(), Some("**** **** **** 1111.json"));
        assert_eq!(email.parts[5].contents(), masked.as_bytes());
        assert_eq!(email.parts[6].contents(), image);
    }

    #[test]
    fn text_outside_the_parts_is_dropped() {
        let output = redacted(&(multipart(&["\r\nHello".to_owned()]) + CARD)).unwrap();
        assert!(output.contains("Hello") && !output.contains(CARD), "{output}");
    }

    #[test]
    fn a_part_that_cannot_be_decoded_is_withheld() {
        let output = redacted("From: a@b.example\r\nContent-Transfer-Encoding: x-uuencode\r\n\r\nbegin 644 a").unwrap();
        assert!(output.ends_with(WITHHELD), "{output}");
    }
}
