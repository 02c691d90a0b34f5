//! Finds the original sender of a forwarded email.

use crate::phrases::{Phrases, normalize, truncate};
use crate::{Mailbox, Message, sender, subject};

// The labels of the header block that clients put above a forwarded email, without spaces.
const FROM: Phrases = Phrases(
    "from|von|de|da|van|från|fra|frá|od|dela|expéditeur|mittente|nadawca|lähettäjä|feladó|kimden|gönderen|šalje|dari|\
     từ|από|от|откого|отправитель|від|відкого|מאת|من|จาก|差出人|送信者|送信元|发件人|寄件者|寄件人|보낸사람",
);
const REPLY_TO: Phrases = Phrases("reply-to|antwortan|répondreà|respondera|rispondia|antwoordaan|返信先");
const BLOCK_MAX_LINES: usize = 10;
const TEXT_MAX_BYTES: usize = 64 << 10;

/// The headers of one forwarded email.
struct Original {
    sender: Option<Mailbox>,
    is_forward: bool,
}

/// Returns who wrote the email that `message` forwards, inline or as an attachment.
pub(super) fn original_sender(message: &Message) -> Option<Mailbox> {
    let lines = truncate(&message.text, TEXT_MAX_BYTES).lines();
    let lines = lines.map(|line| line.trim_start_matches(['>', ' ', '\t']).trim());
    let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();
    let inline = (0..lines.len()).filter_map(|start| header_block(&lines[start..], message));
    let attached = message
        .attachments
        .iter()
        .filter(|file| matches!(&*file.media_type, "message/rfc822" | "message/global") || file.name.ends_with(".eml"));
    let attached = attached.map(|file| {
        let headers = crate::parse_headers(&file.content);
        let reply_to = headers.reply_to.into_iter().next();
        Original {
            sender: author(headers.from, reply_to, message),
            is_forward: subject::is_forward(&headers.subject),
        }
    });
    // An email may pass through several colleagues before it reaches the help desk.
    let is_passed_on = |original: &Original| {
        original.is_forward
            && original
                .sender
                .as_ref()
                .is_some_and(|sender| is_colleague(sender, message))
    };
    inline.chain(attached).find(|original| !is_passed_on(original))?.sender
}

fn is_colleague(mailbox: &Mailbox, message: &Message) -> bool {
    message
        .from
        .as_ref()
        .is_some_and(|from| super::is_same_organization(&from.address, &mailbox.address))
}

/// Prefers `Reply-To` if the forwarded email came from a contact form.
fn author(from: Option<Mailbox>, reply_to: Option<Mailbox>, message: &Message) -> Option<Mailbox> {
    let is_form = from
        .as_ref()
        .is_none_or(|from| sender::is_no_reply(&from.address) || is_colleague(from, message));
    reply_to.filter(|_| is_form).or(from)
}

/// Reads the header block whose `From` line is the first of `lines`.
fn header_block(lines: &[&str], message: &Message) -> Option<Original> {
    let (_, from) = field(lines.first()?).filter(|(label, _)| FROM.includes(label))?;
    let rest = lines.iter().skip(1).take(BLOCK_MAX_LINES);
    let fields = rest.filter_map(|line| field(line));
    let fields: Vec<_> = fields.take_while(|(label, _)| !FROM.includes(label)).collect();
    if fields.is_empty() {
        return None;
    }
    let from = mailbox(from).or_else(|| {
        // A long name pushes the address to the next line.
        let next = lines
            .get(1)
            .filter(|next| next.starts_with(['<', '[']) || from.ends_with('<'))?;
        mailbox(&format!("{from} {next}"))
    });
    let reply_to = fields.iter().find(|(label, _)| REPLY_TO.includes(label));
    Some(Original {
        sender: author(from, reply_to.and_then(|(_, value)| mailbox(value)), message),
        is_forward: fields.iter().any(|(_, value)| subject::is_forward(value)),
    })
}

/// Splits a line such as `*From:* Ida` into its normalized label and its value.
fn field(line: &str) -> Option<(String, &str)> {
    let (label, value) = line.split_once([':', '：'])?;
    Some((
        normalize(label).replace(['*', ' '], ""),
        value.trim_start_matches('*').trim(),
    ))
}

/// Reads a mailbox as clients display it, such as `Voss, Ida [mailto:ida@example.net]`.
fn mailbox(text: &str) -> Option<Mailbox> {
    const OPENING: [char; 5] = ['<', '[', '(', '＜', '（'];
    let mut words = text.split(|c: char| c.is_whitespace() || OPENING.contains(&c) || ">])＞）:;,\"".contains(c));
    // The last address is the author's, also in `list@example.org on behalf of Ida <ida@example.net>`.
    let address = words
        .rfind(|word| super::domain(word).is_some())?
        .trim_matches(['\'', '*', '.']);
    let name = text
        .split(OPENING)
        .next()
        .unwrap_or_default()
        .trim()
        .trim_matches(['"', '\'', '*']);
    let is_named = !name.is_empty()
        && !name.contains('@')
        && text
            .split_whitespace()
            .filter(|word| word.contains('@'))
            .all(|word| word.contains(address));
    Some(Mailbox {
        name: is_named.then(|| name.to_owned()),
        address: address.to_lowercase(),
    })
}
