//! Recognizes a request for a human agent, in the languages of the widget.
//!
//! Mentioning a person is not enough ("the agent promised a refund"). The person must be the object of a verb of talking
//! or wanting, or be all that a clause says.

use std::sync::LazyLock;

use crate::lexicon::{Lexicon, clauses};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tag {
    /// A term for a human agent.
    Human,
    /// A term that means a human agent only next to [`Tag::Talk`].
    Someone,
    /// A complete request.
    Request,
    Talk,
    Want,
    Bot,
    /// A phrase that declines something, such as "no need".
    Refuse,
    /// A word that ends a clause.
    End,
    /// A word that is ignored.
    Filler,
    /// An unlisted word, or a phrase that only resembles a request.
    Other,
}

static WORDS: LazyLock<Lexicon<Tag>> = LazyLock::new(|| {
    let tags = [
        ("human", Tag::Human),
        ("someone", Tag::Someone),
        ("request", Tag::Request),
        ("talk", Tag::Talk),
        ("want", Tag::Want),
        ("bot", Tag::Bot),
        ("refuse", Tag::Refuse),
        ("end", Tag::End),
        ("filler", Tag::Filler),
        ("other", Tag::Other),
    ];
    Lexicon::parse(include_str!("handoff/words.txt"), &tags)
});

/// Returns whether a message asks for a human agent or refuses to talk to a bot.
///
/// ```
/// use nlu::handoff::requests_human;
///
/// assert!(requests_human("Could I speak with someone about my bill?"));
/// assert!(!requests_human("Someone used my card"));
/// ```
pub fn requests_human(text: &str) -> bool {
    // The parts of an address such as agent@example.org are not words.
    let words: Vec<&str> = text
        .split(' ')
        .filter(|word| !word.contains('@') && !word.contains("://"))
        .collect();
    let clauses = clauses(&words.join(" "));
    clauses.iter().enumerate().any(|(index, clause)| {
        let mut tags = WORDS.tags(clause, Tag::Other);
        tags.retain(|tag| *tag != Tag::Filler);
        tags.dedup_by(|a, b| a == b && *a == Tag::Human);
        // Before another clause, a bare noun is a form of address: "Hello customer service, where is my order?"
        let is_bare = matches!(
            tags[..],
            [Tag::Human] | [Tag::Human, Tag::Someone] | [Tag::Someone, Tag::Human]
        );
        let is_last = || {
            clauses[index + 1..]
                .iter()
                .flat_map(|later| WORDS.tags(later, Tag::Other))
                .all(|tag| tag == Tag::Filler)
        };
        (is_bare && is_last())
            || (clauses.len() == 1 && clause[..] == ["person"])
            || tags.split(|tag| *tag == Tag::End).any(is_request)
    })
}

fn is_request(tags: &[Tag]) -> bool {
    use Tag::{Bot, Human, Other, Refuse, Request, Someone, Talk, Want};
    (0..tags.len()).any(|start| {
        let (before, rest) = tags.split_at(start);
        match rest {
            [Refuse, Bot] | [Refuse, Talk, Bot, ..] | [Bot, Refuse] => true,
            _ if matches!(before, [.., Refuse] | [.., Refuse, Want | Talk]) => false,
            // Japanese, Korean and Turkish negate after the verb.
            [_, _, Refuse] => false,
            [Talk, Human | Someone, ..] | [Human | Someone, Talk, ..] | [Talk, Other, Human] => true,
            [Request, ..] => before.last() != Some(&Other) || before.contains(&Talk),
            [Want, Human] | [Want, Human, Someone | Want, ..] | [Want, Someone, Human] => true,
            _ => false,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_recognized_in_ordinary_wording() {
        let texts = "agent please, my order is late|is there anyone real there|is a human available|representitive|\
            AGENT!!|person|human, please|Talk to a person|this is useless, get me a real person|\
            is there anyone I can talk to?|I don't want to talk to a bot|I need a human not a robot|\
            I don't understand let me speak to your team|put me through to a billing agent|can a human help me|\
            オペレーター|担当者と話す|人と話したいです|スタッフの方につないでください|有人対応をお願いします|转人工|상담원 연결해 주세요|\
            Ich möchte mit einem Mitarbeiter sprechen|je veux parler à quelqu'un|quiero hablar con una persona|\
            falar com atendente|müşteri temsilcisine bağlan|أريد التحدث مع موظف|אני רוצה לדבר עם נציג";
        let missed: Vec<_> = texts.split('|').filter(|text| !requests_human(text)).collect();
        assert!(missed.is_empty(), "{missed:?}");
    }

    #[test]
    fn mentions_and_refusals_are_not_requests() {
        let texts = "|the agent promised a refund|I don't want to talk to an agent|no need for a human|are you a real person?|\
            I want to transfer money to someone|a table for one person|one person|manager|agent@example.org|\
            I spoke to someone yesterday|Hello customer service, where is my order?|担当者は不要です|\
            オペレーターにつながなくていいです|本人の代わりに申請できますか|3人|no quiero hablar con un agente";
        let wrong: Vec<_> = texts.split('|').filter(|text| requests_human(text)).collect();
        assert!(wrong.is_empty(), "{wrong:?}");
    }
}
