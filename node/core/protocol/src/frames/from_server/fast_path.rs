//! Handwritten serialization of the two most frequent frames: a message's acknowledgment and its transcript entry.
//!
//! The output is identical to that of `serde_json`, but is faster to produce. With `serde_json`, escaping every key and
//! string accounted for a fifth of the cost of handling a message.

use routing::ids::IdBuffer;

use crate::frames::{Ack, EntryContent, Party, ServerFrame, TranscriptEntry};

/// An upper bound on the size in bytes of a serialized `ack` or message `entry` frame, excluding the message's text and
/// media type.
const FRAME_BYTES: usize = 320;

/// Serializes an acknowledgment or a message's transcript entry with handwritten code. Returns `None` if `frame` needs
/// the general serializer.
pub(super) fn serialize(frame: &ServerFrame) -> Option<String> {
    match frame {
        ServerFrame::Ack(ack) => acknowledgement(ack),
        ServerFrame::Entry(entry) => message(entry),
        _ => None,
    }
}

fn acknowledgement(ack: &Ack) -> Option<String> {
    let Ack {
        id,
        conversation: Some(conversation),
        seq: Some(seq),
        epoch: None,
        at_ms,
        repeated: false,
    } = *ack
    else {
        return None;
    };
    let mut out = String::with_capacity(FRAME_BYTES / 2);
    number(&mut out, r#"{"v":1,"type":"ack","id":"#, id);
    out.push_str(r#","conversation":""#);
    out.push_str(conversation.written(&mut IdBuffer::default()));
    number(&mut out, r#"","seq":"#, seq);
    number(&mut out, r#","at_ms":"#, at_ms);
    out.push_str(r#","repeated":false}"#);
    Some(out)
}

fn message(entry: &TranscriptEntry) -> Option<String> {
    let TranscriptEntry {
        conversation,
        seq,
        prev,
        at_ms,
        content: EntryContent::Message { author, body },
        by: None,
    } = entry
    else {
        return None;
    };
    let mut out = String::with_capacity(FRAME_BYTES + body.text.len() + body.media_type.len());
    out.push_str(r#"{"v":1,"type":"entry","conversation":""#);
    out.push_str(conversation.written(&mut IdBuffer::default()));
    number(&mut out, r#"","seq":"#, *seq);
    number(&mut out, r#","prev":"#, *prev);
    number(&mut out, r#","at_ms":"#, *at_ms);
    out.push_str(r#","content":{"kind":"message","author":{"role":""#);
    match author {
        Party::Customer => out.push_str("customer"),
        Party::Agent { agent } => out.extend([r#"agent","agent":""#, agent.written(&mut IdBuffer::default())]),
        _ => return None,
    }
    text(&mut out, r#""},"body":{"text":"#, &body.text)?;
    text(&mut out, r#","media_type":"#, &body.media_type)?;
    out.push_str("}}}");
    Some(out)
}

#[inline]
fn number(out: &mut String, before: &str, number: u64) {
    out.push_str(before);
    out.push_str(itoa::Buffer::new().format(number));
}

#[inline]
fn text(out: &mut String, before: &str, text: &str) -> Option<()> {
    out.push_str(before);
    // Scanning the whole string without branches lets the compiler vectorize the loop.
    let is_escaped = |byte: u8| u8::from((byte < b' ') | (byte == b'"') | (byte == b'\\'));
    if text.bytes().fold(0, |any, byte| any | is_escaped(byte)) == 0 {
        out.push('"');
        out.push_str(text);
        out.push('"');
    } else {
        out.push_str(&serde_json::to_string(text).ok()?);
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use routing::ids::{AgentId, ConversationId};

    use super::*;
    use crate::frames::Text;

    #[test]
    fn fast_path_output_matches_serde() {
        let conversation = ConversationId(0x0123_4567_89ab_cdef << 60);
        let ack = Ack {
            id: 0,
            conversation: Some(conversation),
            seq: Some(7),
            at_ms: u64::MAX,
            ..Ack::default()
        };
        let mut frames = vec![ServerFrame::Ack(ack)];
        for letter in ('\0'..='\u{ff}').chain(['会', '\u{2028}', '😀']) {
            for author in [
                Party::Customer,
                Party::Agent {
                    agent: AgentId(u128::MAX),
                },
            ] {
                let body = Text {
                    text: format!("{letter:x^70}"),
                    media_type: letter.to_string(),
                };
                let content = EntryContent::Message { author, body };
                frames.push(ServerFrame::Entry(TranscriptEntry {
                    conversation,
                    seq: 10,
                    prev: 8,
                    at_ms: 3,
                    content,
                    by: None,
                }));
            }
        }
        for frame in frames {
            assert_eq!(serialize(&frame), Some(frame.serialize_with_serde()));
        }
    }
}
