//! Short replies: yes, no, thanks and greetings, in the languages of the widget.
//!
//! Embeddings place "that helped" next to "that did not help", so this module uses rules. Each clause gets a polarity from
//! its words, and negation reverses it. A clause about another topic has no polarity.

use std::sync::LazyLock;

use crate::lexicon::{Lexicon, clauses};
use crate::normalize::is_hiragana;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tag {
    Yes,
    /// "No", which also negates the word after it, as in "no good".
    No,
    /// A word of agreement or success.
    Good,
    /// A word of disagreement or failure.
    Bad,
    Not,
    /// A phrase such as "still cannot", which reports failure whatever follows it.
    Still,
    Thanks,
    Unsure,
    /// A word that starts an objection or a further request.
    But,
    /// The sign of a question.
    Ask,
    /// A reference to what the bot said.
    That,
    /// An auxiliary verb, which agrees in "it did".
    Verb,
    Hello,
    /// A word that introduces no topic.
    Filler,
    /// Any unlisted word.
    Topic,
}

static WORDS: LazyLock<Lexicon<Tag>> = LazyLock::new(|| {
    let tags = [
        ("yes", Tag::Yes),
        ("no", Tag::No),
        ("good", Tag::Good),
        ("bad", Tag::Bad),
        ("not", Tag::Not),
        ("still", Tag::Still),
        ("thanks", Tag::Thanks),
        ("unsure", Tag::Unsure),
        ("but", Tag::But),
        ("ask", Tag::Ask),
        ("that", Tag::That),
        ("verb", Tag::Verb),
        ("hello", Tag::Hello),
        ("filler", Tag::Filler),
    ];
    Lexicon::parse(include_str!("reply/words.txt"), &tags)
});

static CONSENT: LazyLock<Lexicon<bool>> = LazyLock::new(|| {
    Lexicon::parse(
        include_str!("reply/consent.txt"),
        &[("consent", true), ("polite", false)],
    )
});

/// The meaning of one clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Meaning {
    /// An explicit yes, which holds even if details follow.
    Yes,
    /// Approval or thanks, which may only lead up to another request.
    Approval,
    No,
    Unsure,
    Question,
    OtherTopic,
    Empty,
}

fn is_negative(tag: &Tag) -> bool {
    matches!(tag, Tag::Not | Tag::No | Tag::Still | Tag::Bad)
}

fn meaning(tags: &[Tag]) -> Meaning {
    let has = |tag| tags.contains(&tag);
    let topics = tags.iter().filter(|tag| **tag == Tag::Topic).count();
    let asks = tags
        .iter()
        .take_while(|tag| **tag != Tag::That)
        .any(|tag| *tag == Tag::Ask);
    match tags {
        [Tag::No, second, ..] if !matches!(second, Tag::Topic | Tag::Unsure) => Meaning::No,
        [Tag::Still, ..] | [Tag::Filler | Tag::That, Tag::Still, ..] => Meaning::No,
        _ if has(Tag::Unsure) => Meaning::Unsure,
        _ if asks => Meaning::Question,
        [Tag::Yes, ..] if !tags.iter().any(is_negative) => Meaning::Yes,
        _ if topics > topics_tolerated(tags) => Meaning::OtherTopic,
        _ if has(Tag::No) || has(Tag::Still) => Meaning::No,
        _ if has(Tag::Bad) && has(Tag::Not) && negates_failure(tags) => Meaning::Approval,
        _ if has(Tag::Bad) || has(Tag::Not) => Meaning::No,
        _ if has(Tag::Yes) => Meaning::Yes,
        _ if has(Tag::Good) || has(Tag::Thanks) => Meaning::Approval,
        [Tag::That | Tag::Filler, Tag::Verb] => Meaning::Approval,
        _ if topics > 0 => Meaning::OtherTopic,
        _ => Meaning::Empty,
    }
}

/// Returns how many unlisted words a clause can have and still be an answer.
fn topics_tolerated(tags: &[Tag]) -> usize {
    match tags {
        // The answer ends a sentence that frames it, as in "put me down for a no".
        [.., Tag::Filler | Tag::Verb | Tag::That, Tag::Yes | Tag::No] => 3,
        [.., Tag::That, Tag::Good | Tag::Bad] | [.., Tag::That, Tag::Not, Tag::Good] => 2,
        [Tag::Not, ..] | [.., Tag::Yes] => 1,
        // A remark about the bot's message, as in "that is dead wrong".
        _ => usize::from(
            tags.iter()
                .take_while(|tag| **tag != Tag::Topic)
                .any(|tag| *tag == Tag::That),
        ),
    }
}

/// Tells a double negative ("not wrong") from two complaints ("wrong and not helpful").
fn negates_failure(tags: &[Tag]) -> bool {
    let polar = tags.iter().filter(|tag| matches!(tag, Tag::Not | Tag::Bad | Tag::Good));
    polar.count() == 2 && tags.windows(2).any(|pair| pair == [Tag::Not, Tag::Bad])
}

fn tagged(text: &str) -> Vec<Vec<Tag>> {
    clauses(text)
        .iter()
        .map(|clause| WORDS.tags(clause, Tag::Topic))
        .collect()
}

fn has_question_mark(text: &str) -> bool {
    text.contains(['?', '？', '؟'])
}

/// Interprets a reply to a yes/no question such as "Did this help?".
///
/// Returns `None` for an uncertain reply, for another topic, and for a yes that a question or an objection follows.
/// Before an action that cannot be undone, use [`confirmation`] instead.
///
/// ```
/// use nlu::reply::yes_or_no;
///
/// assert_eq!(yes_or_no("That did the trick"), Some(true));
/// assert_eq!(yes_or_no("Thanks, but that didn't help"), Some(false));
/// assert_eq!(yes_or_no("OK, and where is my parcel?"), None);
/// ```
pub fn yes_or_no(text: &str) -> Option<bool> {
    match text.trim() {
        "y" | "Y" => return Some(true),
        "n" | "N" => return Some(false),
        _ => {}
    }
    let tagged = tagged(text);
    let parts = tagged.iter().flat_map(|tags| tags.split(|tag| *tag == Tag::But));
    let meanings: Vec<Meaning> = parts.map(meaning).collect();
    let has = |meaning| meanings.contains(&meaning);
    let objects = tagged.iter().any(|tags| tags.contains(&Tag::But));
    if has(Meaning::No) {
        let is_mixed = has(Meaning::Unsure) || (has(Meaning::Yes) && !objects);
        let starts_elsewhere = matches!(meanings[0], Meaning::OtherTopic | Meaning::Question);
        return (!is_mixed && !starts_elsewhere).then_some(false);
    }
    let complains = tagged.iter().flatten().any(is_negative);
    let agrees = match has(Meaning::OtherTopic) {
        true => has(Meaning::Yes) && !complains,
        false => has(Meaning::Yes) || has(Meaning::Approval),
    };
    let is_open = objects || has(Meaning::Unsure) || has(Meaning::Question) || has_question_mark(text);
    (agrees && !is_open).then_some(true)
}

/// Interprets a reply to a request for consent. Returns `Some(true)` only if the whole message is an unqualified yes,
/// `Some(false)` for a refusal, and `None` for anything else.
pub fn confirmation(text: &str) -> Option<bool> {
    const CONSENT_MAX_BYTES: usize = 200;
    let tokens = clauses(text).concat();
    let phrases: Option<Vec<bool>> = CONSENT.segments(&tokens).into_iter().map(|(tag, _)| tag).collect();
    if phrases.is_some_and(|phrases| phrases.contains(&true))
        && !has_question_mark(text)
        && text.len() <= CONSENT_MAX_BYTES
    {
        return Some(true);
    }
    yes_or_no(text).filter(|agrees| !agrees)
}

/// Returns whether a message is only a greeting, or has no words.
pub fn is_greeting(text: &str) -> bool {
    let tokens = clauses(text).concat();
    WORDS.segments(&tokens).iter().all(|(tag, _)| *tag == Some(Tag::Hello))
}

/// Returns whether a message gives thanks and asks for nothing more.
pub fn is_thanks(text: &str) -> bool {
    let tags = tagged(text).concat();
    tags.contains(&Tag::Thanks) && !tags.contains(&Tag::Topic) && yes_or_no(text) == Some(true)
}

/// Returns whether a message asks or states something of its own, unlike "hmm" or "let me try".
pub fn has_topic(text: &str) -> bool {
    let tags = tagged(text).concat();
    let topics = tags.iter().filter(|tag| **tag == Tag::Topic).count();
    tags.contains(&Tag::Ask) || topics > usize::from(tags.contains(&Tag::Unsure))
}

/// Returns whether a message contains a negation.
pub fn has_negation(text: &str) -> bool {
    clauses(text).iter().any(|clause| is_negated(clause))
}

/// Returns whether a label starts with the word for yes or no, as "No, keep it" does but "No signal" does not.
pub(crate) fn leading_answer(label: &str) -> Option<bool> {
    match tagged(label).first()?[..] {
        [Tag::Yes, ..] => Some(true),
        [Tag::No] | [Tag::No, Tag::Thanks] | [Tag::Not, Tag::Filler] => Some(false),
        _ => None,
    }
}

pub(crate) fn is_negated(clause: &[String]) -> bool {
    let tags = WORDS.tags(clause, Tag::Topic);
    tags.iter().any(|tag| matches!(tag, Tag::Not | Tag::No | Tag::Still))
}

/// Returns whether a token says nothing about a message's topic.
pub(crate) fn is_function_word(token: &String) -> bool {
    let tags = WORDS.tags(std::slice::from_ref(token), Tag::Topic);
    token.starts_with(is_hiragana) || !matches!(tags[..], [Tag::Topic | Tag::Good | Tag::Bad])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check<T: PartialEq + Copy>(interpret: fn(&str) -> T, expected: T, texts: &str) {
        let wrong: Vec<_> = texts.split('|').filter(|text| interpret(text) != expected).collect();
        assert!(wrong.is_empty(), "{wrong:?}");
    }

    #[test]
    fn agreement_is_yes() {
        let texts = "perfect, can't thank you enough|yes no need for an agent|\
            Yesss!|y|definately|put me down for a yes|it did|That’s exactly what I needed|perfect, thanks a lot|you're not wrong|👍🏽|works now|\
            yes, the parcel turned up|はい|解決しました、ありがとうございます|助かりました|問題ありません|ＯＫです|間違いないです|\
            好的，谢谢|네 감사합니다|Das hat geholfen|oui merci|sí, gracias|evet|نعم|כן תודה";
        check(yes_or_no, Some(true), texts);
    }

    #[test]
    fn disagreement_and_negated_agreement_are_no() {
        let texts = "I already tried that|still can't log in|that's not right it's false|試しましたが解決しません|\
            nope|no thanks|absolutely not|I don't think so|ok but it still doesn't work|not what I asked|\
            wrong and not helpful|thanks for nothing|No, I meant the blue one|いいえ|解決しませんでした|まだです|まだダメです|\
            違います|ありがとう、でも直らないです|没有解决|아니요|leider nicht|pas du tout|no me ayudó|não|hayır|لا|לא";
        check(yes_or_no, Some(false), texts);
    }

    #[test]
    fn questions_doubts_and_other_topics_are_neither() {
        let texts = "|no thanks, all good now|\
            maybe|I'm not sure|help|is that right|ok?|yes, but how long does it take|good morning|\
            thanks, I want to cancel my order|my card is not working|no refund arrived|I got the wrong size|\
            送料はいくらですか|返品をお願いします|ログインできません|試してみます|はい、でも送料は？|可以退货吗|wo ist mein Paket";
        check(yes_or_no, None, texts);
    }

    #[test]
    fn only_an_unqualified_yes_confirms() {
        check(
            confirmation,
            Some(true),
            "Yes|yes please, go ahead|はい、お願いします|ja bitte",
        );
        check(
            confirmation,
            Some(false),
            "no|don't do it|please do not|やめてください|結構です",
        );
        let texts = "|thanks|I'm good|yes?|yes if it is free|yes, order 7 instead|ok wait|cancel|大丈夫です|いいです";
        check(confirmation, None, texts);
        assert_eq!(confirmation(&format!("yes{}not", " ".repeat(3_000))), None);
    }

    #[test]
    fn greetings_and_thanks_contain_no_request() {
        check(
            is_greeting,
            true,
            "|Hello!|good morning|¡Buenos días!|お世話になっております。",
        );
        check(
            is_greeting,
            false,
            "Hello, it is torn|こんにちは。返品できますか|refund|返品",
        );
        check(is_thanks, true, "great, thank you!|ありがとうございました");
        check(is_thanks, false, "yes|no thanks|thanks, and the invoice?|refund thanks");
    }
}
