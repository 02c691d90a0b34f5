//! Rewrites a raw email so that none of its headers or text parts contains what a redaction rule matches.
//!
//! The new email has the same structure, with its redacted text in UTF-8. Text outside any MIME part is dropped, and a
//! part that cannot be decoded is replaced with a notice.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mail::mime::{ParameterizedValue, Part};
use mail::{Message, ParseError};
use policy::resources::Redactor;
use sha2::{Digest, Sha256};

/// The header that tells readers that the stored email differs from the one that was sent.
const NOTICE_HEADER: &str = "X-Kaiwa-Redacted: yes\r\n";
const WITHHELD: &str = "This content was withheld, because it could not be checked against the redaction rules.\r\n";
/// How deeply parts and attached emails can be nested.
const DEPTH_MAX: usize = 32;
/// The number of bytes that fill one line of Base64.
const BASE64_LINE_BYTES: usize = 57;

/// Redacts the body and attachments of `message`, which was parsed from `raw`. Returns what to store instead of `raw`,
/// or `None` if nothing matches.
pub(super) fn apply(rules: &Redactor, raw: &[u8], message: &mut Message) -> Result<Option<Vec<u8>>, ParseError> {
    if rules.is_empty() {
        return Ok(None);
    }
    let rewritten = redact(rules, raw);
    if let Some(rewritten) = &rewritten {
        let Message {
            text,
            html,
            attachments,
            ..
        } = mail::parse(rewritten)?;
        (message.text, message.html, message.attachments) = (text, html, attachments);
    }
    // Parsing unpacks TNEF and S/MIME, and joins flowed lines. What only appears then cannot be edited in the original.
    if redact_parsed(rules, message) {
        return Ok(Some(withhold_body(rules, message)));
    }
    Ok(rewritten)
}

/// Returns an email that has the redacted headers of `message`, and a notice as its body.
pub(super) fn withhold_body(rules: &Redactor, message: &Message) -> Vec<u8> {
    let mut output = NOTICE_HEADER.to_owned();
    for field in message
        .fields
        .iter()
        .filter(|field| !field.name.to_ascii_lowercase().starts_with("content-"))
    {
        let mut line = format!("{}: {}", field.name, field.value);
        rules.redact(&mut line);
        output.extend([one_line(&line).as_str(), "\r\n"]);
    }
    format!("{output}\r\n{WITHHELD}").into()
}

/// Redacts the decoded body and any unpacked attachments. Returns whether anything matched.
fn redact_parsed(rules: &Redactor, message: &mut Message) -> bool {
    let mut is_changed = false;
    if let Some(html) = message
        .html
        .as_deref()
        .and_then(|html| edited(rules, html, "text/html"))
    {
        let html = mail::html::sanitize(&html);
        (message.text, message.html, is_changed) = (mail::html::to_text(&html), Some(html), true);
    }
    if let Some(text) = edited(rules, &message.text, "text/plain") {
        (message.text, is_changed) = (text, true);
    }
    for file in message.attachments.iter_mut().filter(|_| message.has_opaque_parts) {
        let content = match file.media_type.as_str() {
            "message/rfc822" if hides_match(rules, &file.content) => {
                Some(format!("{NOTICE_HEADER}\r\n{WITHHELD}").into())
            }
            "message/rfc822" => redact(rules, &file.content),
            media_type => text_of(&file.content, media_type)
                .and_then(|text| edited(rules, &text, media_type))
                .map(String::into_bytes),
        };
        is_changed |= content.is_some() || edited(rules, &file.name, "text/plain").is_some();
        if let Some(content) = content {
            file.content = content;
        }
    }
    is_changed
}

/// Returns whether an attached email has a part that cannot be rewritten, and may contain a match.
fn hides_match(rules: &Redactor, raw: &[u8]) -> bool {
    let Ok(mut message) = mail::parse(raw) else { return true };
    // Stopping at further emails bounds the recursion.
    message.has_opaque_parts
        && (message
            .attachments
            .iter()
            .any(|file| file.media_type == "message/rfc822")
            || redact_parsed(rules, &mut message))
}

/// Returns the redacted form of a text, or `None` if nothing matches.
fn edited(rules: &Redactor, original: &str, media_type: &str) -> Option<String> {
    let mut text = original.to_owned();
    match media_type {
        "text/html" => rules.redact_html(&mut text),
        _ => rules.redact(&mut text),
    }
    (text != original).then_some(text)
}

/// Decodes a file if it is text. Many text files, such as JSON or logs, are not labeled as such. Editing a PDF would
/// corrupt it.
fn text_of(content: &[u8], media_type: &str) -> Option<String> {
    if media_type.starts_with("text/") {
        return Some(mail::decode_text(content, None));
    }
    let text = std::str::from_utf8(content).ok()?;
    (!text.contains('\0') && !text.starts_with("%PDF")).then(|| text.to_owned())
}

/// Returns the redacted form of a raw email, or `None` if there is nothing to redact.
fn redact(rules: &Redactor, raw: &[u8]) -> Option<Vec<u8>> {
    let mut writer = Writer {
        rules,
        // A sender cannot put the email's own hash into it. Redelivery produces the same bytes.
        boundary: STANDARD.encode(Sha256::digest(raw)),
        output: NOTICE_HEADER.into(),
        is_changed: false,
    };
    writer.email(raw, 0);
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

    fn email(&mut self, raw: &[u8], depth: usize) {
        match Part::parse(raw) {
            Ok(part) => self.part(&part, depth),
            Err(_) => self.withhold(),
        }
    }

    fn part(&mut self, part: &Part<'_>, depth: usize) {
        self.headers(part);
        let media_type = part.content_type.value.as_str();
        if depth >= DEPTH_MAX {
            return self.withhold();
        }
        if !part.children.is_empty() {
            let boundary = format!("{depth:02}{}", self.boundary);
            self.parameterized("Content-Type", &part.content_type, Some(("boundary", &boundary)));
            for child in &part.children {
                self.write(&format!("\r\n--{boundary}\r\n"));
                self.part(child, depth + 1);
            }
            return self.write(&format!("\r\n--{boundary}--\r\n"));
        }
        let content = part.content();
        let encoding = part
            .header("content-transfer-encoding")
            .as_deref()
            .unwrap_or("8bit")
            .to_ascii_lowercase();
        let is_email = matches!(media_type, "message/rfc822" | "message/global");
        let is_undecoded = encoding.contains("uue")
            && !part.body.trim_ascii().is_empty()
            && (content.is_empty() || *content == *part.body);
        if is_undecoded || (is_email && hides_match(self.rules, &content)) {
            return self.withhold();
        }
        if is_email {
            self.parameterized("Content-Type", &part.content_type, None);
            self.write("\r\n");
            return self.email(&content, depth + 1);
        }
        let text = match media_type.starts_with("text/") {
            true => Some(part.text()),
            false => text_of(&content, media_type),
        };
        if let Some(text) = text.and_then(|text| edited(self.rules, &text, media_type)) {
            self.is_changed = true;
            self.parameterized("Content-Type", &part.content_type, Some(("charset", "utf-8")));
            self.write("Content-Transfer-Encoding: 8bit\r\n\r\n");
            return self.write(&text);
        }
        // A part without a match keeps its bytes and its character set.
        self.parameterized("Content-Type", &part.content_type, None);
        if media_type.starts_with("text/") {
            let encoding = self.redacted(&encoding, Redactor::redact_cards);
            self.write(&format!("Content-Transfer-Encoding: {}\r\n\r\n", one_line(&encoding)));
            return self.output.extend_from_slice(part.body);
        }
        self.write("Content-Transfer-Encoding: base64\r\n\r\n");
        for line in content.chunks(BASE64_LINE_BYTES) {
            self.write(&STANDARD.encode(line));
            self.write("\r\n");
        }
    }

    /// Writes a part's headers, except for those that describe the encoding of its body.
    fn headers(&mut self, part: &Part<'_>) {
        for field in &part.fields {
            let is_rewritten = ["content-type", "content-transfer-encoding", "content-disposition"]
                .iter()
                .any(|name| field.name.eq_ignore_ascii_case(name));
            if is_rewritten {
                continue;
            }
            let decoded = mail::decode_header(field.value);
            let (name, value) = (self.text(field.name), self.text(&decoded));
            self.write(&format!("{}: ", one_line(&name)));
            if value == decoded {
                self.output.extend_from_slice(field.value.trim_ascii());
            } else {
                self.write(&one_line(&value));
            }
            self.write("\r\n");
        }
        if !part.disposition.value.is_empty() || !part.disposition.parameters.is_empty() {
            self.parameterized("Content-Disposition", &part.disposition, None);
        }
    }

    /// Writes a header with its parameters, such as a file name. `replaced` is the name and new value of one of them.
    fn parameterized(&mut self, name: &str, header: &ParameterizedValue, replaced: Option<(&str, &str)>) {
        let mut line = format!("{name}: {}", self.redacted(&header.value, Redactor::redact_cards));
        for (name, value) in &header.parameters {
            if replaced.is_none_or(|(replaced, _)| replaced != name) {
                let redact = if name == "charset" {
                    Redactor::redact_cards
                } else {
                    Redactor::redact
                };
                let value = self.redacted(value, redact).replace(['"', '\\'], "_");
                line.push_str(&format!(
                    "; {}=\"{value}\"",
                    self.redacted(name, Redactor::redact_cards)
                ));
            }
        }
        line.extend(replaced.map(|(name, value)| format!("; {name}=\"{value}\"")));
        self.write(&format!("{}\r\n", one_line(&line)));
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
        let parts = Part::parse(output.as_bytes()).unwrap().children;
        let masked = "**** **** **** 1111";
        assert_eq!(parts[0].text(), "番号****－****－****－１１１１");
        assert_eq!(parts[1].text(), "<b>****</b>&nbsp;**** **** 1111");
        for nested in &parts[2..4] {
            let nested = mail::parse(&nested.content()).unwrap();
            assert_eq!((nested.subject.as_str(), nested.text.trim()), (masked, masked));
        }
        assert_eq!(parts[4].content_type.get("name"), Some("**** **** **** 1111.json"));
        assert_eq!(parts[4].text(), masked);
        assert_eq!(*parts[5].content(), image[..]);
    }

    #[test]
    fn a_match_that_only_parsing_reveals_withholds_the_original() {
        let csv = SHIFT_JIS.encode("品名,数量").0;
        let raw = multipart(&[
            "Content-Type: text/plain; format=flowed; delsp=yes\r\n\r\nSEC \r\nRET".to_owned(),
            encoded("text/csv; name=SECRET.csv", &csv),
        ]);
        let rule: RedactionRule = serde_json::from_str(r#"{"pattern": "SECRET"}"#).unwrap();
        let mut message = mail::parse(raw.as_bytes()).unwrap();
        let original = apply(&Redactor::from_iter([rule]), raw.as_bytes(), &mut message)
            .unwrap()
            .unwrap();
        assert!(original.ends_with(WITHHELD.as_bytes()) && !message.text.contains("SEC"));
        assert_eq!(message.attachments[0].content, *csv);
    }

    #[test]
    fn text_outside_the_parts_is_dropped() {
        let output = redacted(&(multipart(&["\r\nHello".to_owned()]) + CARD)).unwrap();
        assert!(!output.contains(CARD), "{output}");
        assert_eq!(mail::parse(output.as_bytes()).unwrap().text.trim(), "Hello");
    }

    #[test]
    fn a_part_that_cannot_be_decoded_is_withheld() {
        let output = redacted("From: a@b.example\r\nContent-Transfer-Encoding: x-uuencode\r\n\r\nbegin 644 a").unwrap();
        assert!(output.ends_with(WITHHELD), "{output}");
    }
}
