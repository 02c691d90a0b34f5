//! Parses the fields of a server frame that the benchmark needs.

use std::borrow::Cow;

use anyhow::{Context, Result};
use serde::Deserialize;

/// The fields of a server frame that the benchmark needs.
#[derive(Debug, Default, PartialEq, Deserialize)]
pub(super) struct IncomingFrame<'a> {
    #[serde(rename = "type")]
    pub kind: &'a str,
    pub id: Option<u64>,
    pub code: Option<&'a str>,
    #[serde(borrow)]
    pub conversation: Option<&'a str>,
    pub seq: Option<u64>,
    pub prev: Option<u64>,
    pub epoch: Option<u64>,
    #[serde(borrow)]
    content: Option<Content<'a>>,
}

#[derive(Debug, PartialEq, Deserialize)]
struct Content<'a> {
    #[serde(borrow)]
    body: Option<Body<'a>>,
}

#[derive(Debug, PartialEq, Deserialize)]
struct Body<'a> {
    #[serde(borrow)]
    text: Cow<'a, str>,
}

impl<'a> IncomingFrame<'a> {
    /// Parses a frame. A message's entry and acknowledgment skip `serde_json` if they have exactly their usual layout.
    pub(super) fn parse(text: &'a str) -> Result<Self> {
        match Self::entry(text).or_else(|| Self::ack(text)) {
            Some(frame) => Ok(frame),
            None => serde_json::from_str(text).with_context(|| text.to_owned()),
        }
    }

    /// Returns the text of a transcript entry, if it has one.
    pub(super) fn text(&self) -> Option<&str> {
        let body = self.content.as_ref()?.body.as_ref()?;
        Some(&*body.text)
    }

    fn entry(text: &'a str) -> Option<Self> {
        let (conversation, rest) = string(text.strip_prefix(r#"{"v":1,"type":"entry","conversation":""#)?)?;
        let (seq, rest) = number(rest.strip_prefix(r#","seq":"#)?)?;
        let (prev, rest) = number(rest.strip_prefix(r#","prev":"#)?)?;
        let (_, rest) = number(rest.strip_prefix(r#","at_ms":"#)?)?;
        let rest = rest.strip_prefix(r#","content":{"kind":"message","author":{"role":""#)?;
        let rest = match rest.strip_prefix(r#"agent","agent":""#) {
            Some(agent) => string(agent)?.1,
            None => rest.strip_prefix(r#"customer""#)?,
        };
        let (text, rest) = string(rest.strip_prefix(r#"},"body":{"text":""#)?)?;
        let (_, rest) = string(rest.strip_prefix(r#","media_type":""#)?)?;
        let text = Cow::Borrowed(text);
        let body = Some(Body { text });
        (rest == "}}}").then_some(Self {
            kind: "entry",
            conversation: Some(conversation),
            seq: Some(seq),
            prev: Some(prev),
            content: Some(Content { body }),
            ..Self::default()
        })
    }

    fn ack(text: &'a str) -> Option<Self> {
        let (id, rest) = number(text.strip_prefix(r#"{"v":1,"type":"ack","id":"#)?)?;
        let (conversation, rest) = string(rest.strip_prefix(r#","conversation":""#)?)?;
        let (seq, rest) = number(rest.strip_prefix(r#","seq":"#)?)?;
        let (_, rest) = number(rest.strip_prefix(r#","at_ms":"#)?)?;
        (rest == r#","repeated":false}"#).then_some(Self {
            kind: "ack",
            id: Some(id),
            conversation: Some(conversation),
            seq: Some(seq),
            ..Self::default()
        })
    }
}

/// Splits `text` after its leading digits, and parses them.
fn number(text: &str) -> Option<(u64, &str)> {
    let (digits, rest) = text.split_at(text.bytes().position(|byte| !byte.is_ascii_digit())?);
    Some((digits.parse().ok()?, rest))
}

/// Splits `text` at the quote that ends a string. Returns `None` if the string has an escape or a control character.
fn string(text: &str) -> Option<(&str, &str)> {
    let (string, rest) = text.split_once('"')?;
    // Without branches, the compiler can vectorize the loop.
    let is_special = |byte: u8| u8::from((byte < b' ') | (byte == b'\\'));
    (string.bytes().fold(0_u8, |any, byte| any | is_special(byte)) == 0).then_some((string, rest))
}

#[cfg(test)]
mod tests {
    use protocol::frames::{Ack, EntryContent, Party, ServerFrame, Text, TranscriptEntry};
    use routing::ids::{AgentId, ConversationId};

    use super::*;

    fn entry(author: Party, text: &str) -> String {
        let body = Text::plain(text);
        let entry = TranscriptEntry {
            conversation: ConversationId(7),
            seq: 12,
            prev: 10,
            at_ms: 5,
            content: EntryContent::Message { author, body },
        };
        ServerFrame::Entry(entry).to_text()
    }

    fn ack(repeated: bool) -> String {
        let ack = Ack {
            id: 3,
            conversation: Some(ConversationId(7)),
            seq: Some(12),
            repeated,
            ..Ack::default()
        };
        ServerFrame::Ack(ack).to_text()
    }

    #[test]
    fn the_usual_layouts_are_parsed_like_any_other() {
        for (text, is_usual) in [
            (entry(Party::Customer, "1:2:3:会"), true),
            (entry(Party::Agent { agent: AgentId(9) }, ""), true),
            (entry(Party::Customer, "a\nb"), false),
            (entry(Party::Customer, r#"a","media_type":"b"#), false),
            (ack(false), true),
            (ack(true), false),
        ] {
            let usual = IncomingFrame::entry(&text).or_else(|| IncomingFrame::ack(&text));
            assert_eq!(usual.is_some(), is_usual, "{text}");
            let general: IncomingFrame<'_> = serde_json::from_str(&text).unwrap();
            assert_eq!(IncomingFrame::parse(&text).unwrap(), general);
            for (end, _) in text.char_indices() {
                assert!(IncomingFrame::parse(&text[..end]).is_err(), "{}", &text[..end]);
            }
        }
    }
}
