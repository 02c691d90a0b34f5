//! Tests of decoding, through the public API.

mod attachments;
mod bodies;
mod headers;
mod html;
mod tnef;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::Message;

fn parse(raw: impl AsRef<[u8]>) -> Message {
    crate::parse(raw.as_ref()).unwrap()
}

/// Returns a multipart email or part, whose boundary is its subtype.
fn multipart(subtype: &str, parts: &[&str]) -> String {
    let parts = parts.join(&format!("\r\n--{subtype}\r\n"));
    format!("Content-Type: multipart/{subtype}; boundary={subtype}\r\n\r\n--{subtype}\r\n{parts}\r\n--{subtype}--\r\n")
}

/// Returns an email or part in Base64. `content_type` may be followed by more headers.
fn part(content_type: &str, content: impl AsRef<[u8]>) -> String {
    format!(
        "Content-Type: {content_type}\r\nContent-Transfer-Encoding: base64\r\n\r\n{}",
        STANDARD.encode(content)
    )
}

fn names(message: &Message) -> Vec<&str> {
    message.attachments.iter().map(|file| file.name.as_str()).collect()
}
