//! The prefixes that email clients and gateways add to a subject.

use crate::phrases::{Phrases, normalize, truncate};

const REPLY: Phrases = Phrases(
    "re|aw|antw|antwort|sv|svar|vs|r|rif|res|rép|odp|odg|ynt|vá|ats|atb|bls|trả lời|απ|σχετ|отв|ответ|відп|השב|\
     תשובה|رد|ตอบกลับ|返信|回复|回覆|答复|答覆|회신|답장",
);
/// `VS` is a reply in Finnish but a forward in Danish and Norwegian. It counts as a reply, which is the safer mistake.
const FORWARD: Phrases = Phrases(
    "fw|fwd|forward|wg|wtr|tr|rv|enc|i|vb|vl|fs|pd|doorst|továbbítás|ilt|i\u{307}lt|trs|chuyển tiếp|πρθ|пересл|\
     הועבר|إعادة توجيه|ส่งต่อ|転送|转发|轉寄|轉發|전달",
);
/// The tags with which gateways mark email from outside an organization.
const EXTERNAL: Phrases = Phrases("ext|extern|external|externe|externo|esterno|external email|external sender|外部");
/// How far to look for the end of a prefix or tag.
const PREFIX_MAX_BYTES: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Prefix {
    Reply,
    Forward,
    External,
}

/// Removes leading prefixes such as `Re:`, `AW[2]:`, `転送：` and `[EXTERNAL]`. Other tags, such as `[Order 7]`, stay.
pub fn strip_prefixes(subject: &str) -> &str {
    let mut rest = subject.trim();
    while let Some((_, after)) = split_prefix(rest) {
        rest = after;
    }
    rest
}

/// Returns whether the outermost prefix marks a forward.
pub fn is_forward(subject: &str) -> bool {
    match outermost_prefix(subject) {
        Some(prefix) => prefix == Prefix::Forward,
        // Alpine and Mutt have their own notations.
        None => subject.ends_with("(fwd)") || subject.starts_with("[Fwd:"),
    }
}

/// Returns whether the outermost prefix marks a reply.
pub fn is_reply(subject: &str) -> bool {
    outermost_prefix(subject) == Some(Prefix::Reply)
}

/// Returns the normalized text before the first colon. Software puts its own words there, and the original subject
/// after it.
pub(crate) fn label(subject: &str) -> String {
    normalize(without_tags(subject).split([':', '：']).next().unwrap_or_default())
}

fn outermost_prefix(subject: &str) -> Option<Prefix> {
    split_prefix(without_tags(subject)).map(|(prefix, _)| prefix)
}

fn without_tags(subject: &str) -> &str {
    let mut rest = subject.trim();
    loop {
        match (split_prefix(rest), split_tag(rest)) {
            (Some((Prefix::External, after)), _) | (_, Some((_, after))) => rest = after,
            _ => return rest,
        }
    }
}

/// Splits `[tag] rest` into its two parts.
pub(crate) fn split_tag(subject: &str) -> Option<(&str, &str)> {
    split_near_start(subject.strip_prefix(['[', '【'])?, [']', '】'])
}

fn split_near_start(text: &str, delimiters: [char; 2]) -> Option<(&str, &str)> {
    let (at, delimiter) = truncate(text, PREFIX_MAX_BYTES).match_indices(delimiters).next()?;
    Some((&text[..at], text[at + delimiter.len()..].trim_start()))
}

fn split_prefix(subject: &str) -> Option<(Prefix, &str)> {
    if let Some((tag, rest)) = split_tag(subject) {
        let rest = rest.trim_start_matches([':', ' ']);
        return EXTERNAL.includes(&normalize(tag)).then_some((Prefix::External, rest));
    }
    let (word, rest) = split_near_start(subject, [':', '：'])?;
    // Some clients count replies, as in `Re[2]:` and `Re^2:`.
    let (word, counter) = word.split_once(['[', '(', '^']).unwrap_or((word, ""));
    if !counter.chars().all(|c| c.is_ascii_digit() || "]) ".contains(c)) {
        return None;
    }
    let word = normalize(word);
    let kinds = [
        (REPLY, Prefix::Reply),
        (FORWARD, Prefix::Forward),
        (EXTERNAL, Prefix::External),
    ];
    let (_, prefix) = kinds
        .into_iter()
        .find(|(words, _)| words.includes(word.trim_end_matches('.')))?;
    Some((prefix, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strips_only_prefixes() {
        for prefixes in [
            "",
            "Re: RE:Fwd: ",
            "AW: [EXT] WG: ",
            "Re[2]: ",
            "TR\u{a0}: ",
            "回复：",
            "İLT: ",
        ] {
            assert_eq!(strip_prefixes(&format!("{prefixes}Order: 7")), "Order: 7", "{prefixes}");
        }
        for subject in ["Refund: 7", "[Order 7] Lid", "R2: broken", "Re (my order): late"] {
            assert_eq!(strip_prefixes(subject), subject);
        }
    }

    #[test]
    fn the_outermost_prefix_decides() {
        for subject in [
            "Fwd: Re: Lid",
            "[support] EXT: FW: Lid",
            "転送：Lid",
            "Lid (fwd)",
            "[Fwd: Lid]",
        ] {
            assert!(is_forward(subject) && !is_reply(subject), "{subject}");
        }
        for subject in ["Re: Fwd: Lid", "Re: Lid (fwd)", "[EXT] AW: Lid"] {
            assert!(is_reply(subject) && !is_forward(subject), "{subject}");
        }
    }
}
