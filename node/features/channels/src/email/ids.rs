//! The identifiers by which replies and bounces find their conversation.
//!
//! | Use | Form |
//! |---|---|
//! | `Message-ID` | `<SEQ.CONVERSATION.SALT@shop.example>` |
//! | `Reply-To` | `support+CONVERSATION@shop.example` |
//! | Envelope sender | `support+CONVERSATION-SEQ.SALT@shop.example` |
//!
//! `CONVERSATION` has 32 hexadecimal digits. In a side conversation, `-sSIDE` precedes `.SALT` or the `@`.
//! `.SALT` is optional, and keeps an ID unique when a restore or a failover reuses `SEQ`.

pub use routing::conversation::outbound_email::message_id;
use routing::ids::{ConversationId, Seq};

/// The header that marks outbound email. Its value is the lowercase address of the sending mailbox. Anyone can forge it.
pub const MAILBOX_HEADER: &str = "X-Kaiwa-Mailbox";
/// The maximum length of an address's local part, in bytes (RFC 5321, section 4.5.3.1.1).
const LOCAL_PART_MAX_BYTES: usize = 64;

/// What a `Message-ID` or a plus address refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tag {
    /// The conversation.
    pub conversation: ConversationId,
    /// The outbound message. `None` in a reply address.
    pub seq: Option<Seq>,
    /// The first entry of the side conversation. `None` in the customer's thread.
    pub side: Option<Seq>,
    /// Distinguishes the outbound message from a lost one with the same `seq`. It is 0 if there is no `.SALT`.
    pub salt: u64,
}

impl Tag {
    /// Returns the plus address of `mailbox` with this tag, or `None` if it would be too long.
    pub fn address(&self, mailbox: &str) -> Option<String> {
        let (name, domain) = mailbox.rsplit_once('@')?;
        let mut local = format!("{name}+{:032x}", { self.conversation.0 });
        local.extend(self.seq.map(|seq| format!("-{seq}")));
        local.extend(self.side.map(|side| format!("-s{side}")));
        local.extend((self.salt != 0).then(|| format!(".{:x}", self.salt)));
        (local.len() <= LOCAL_PART_MAX_BYTES).then(|| format!("{local}@{domain}"))
    }

    fn parse(tag: &str) -> Option<Self> {
        let (tag, salt) = tag.split_once('.').unwrap_or((tag, "0"));
        let (tag, side) = split_number(tag, "-s")?;
        let (id, seq) = split_number(tag, "-")?;
        let id = u128::from_str_radix(id, 16).ok().filter(|_| id.len() == 32)?;
        Some(Self {
            conversation: ConversationId(id),
            seq,
            side,
            salt: u64::from_str_radix(salt, 16).ok()?,
        })
    }
}

/// Splits off the number after `separator`, if there is a separator. Returns `None` if something else follows it.
fn split_number<'a>(text: &'a str, separator: &str) -> Option<(&'a str, Option<Seq>)> {
    match text.split_once(separator) {
        Some((rest, number)) => Some((rest, Some(number.parse().ok()?))),
        None => Some((text, None)),
    }
}

/// Parses one ID that [`message_id`] generated, with or without angle brackets. The domain is ignored, so that threads
/// survive a change of the mailbox's address. The conversation may therefore not exist.
pub fn parse_message_id(id: &str) -> Option<Tag> {
    let (local, _) = id.trim().trim_start_matches('<').split_once('@')?;
    let (seq, tag) = local.split_once('.')?;
    let tag = Tag::parse(&tag.to_ascii_lowercase()).filter(|tag| tag.seq.is_none())?;
    Some(Tag {
        seq: Some(seq.parse().ok()?),
        ..tag
    })
}

/// Splits a plus address into the lowercase mailbox address and the tag, if [`Tag::address`] generated it.
pub fn split_plus_address(address: &str) -> (String, Option<Tag>) {
    let address = address.trim().to_lowercase();
    let Some((local, domain)) = address.rsplit_once('@') else {
        return (address, None);
    };
    match local.split_once('+') {
        Some((name, tags)) => (format!("{name}@{domain}"), tags.rsplit('+').next().and_then(Tag::parse)),
        None => (address, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identifiers_round_trip() {
        let (conversation, mailbox) = (ConversationId(0xabc), "support@shop.example");
        for (seq, side) in [(None, None), (Some(7), None), (None, Some(5)), (Some(7), Some(5))] {
            let tag = Tag {
                conversation,
                seq,
                side,
                salt: 0,
            };
            let address = tag.address(mailbox).unwrap().to_uppercase();
            assert_eq!(split_plus_address(&address), (mailbox.to_owned(), Some(tag)));
            assert_eq!(tag.address(&format!("{}@shop.example", "a".repeat(32))), None);
            if let Some(seq) = seq {
                for salt in [0, 1_800_000_000_000] {
                    let id = message_id(conversation, seq, side, salt, mailbox);
                    let tag = Tag { salt, ..tag };
                    assert_eq!(parse_message_id(&id), Some(tag));
                    assert_eq!(split_plus_address(&tag.address(mailbox).unwrap()).1, Some(tag));
                }
            }
        }
        assert_eq!(
            split_plus_address("support+returns@shop.example"),
            (mailbox.to_owned(), None)
        );
        assert_eq!(parse_message_id("<1.abc@shop.example>"), None);
    }
}
