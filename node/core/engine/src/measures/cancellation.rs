//! Recognizes, in English and Japanese, that a customer writes about leaving. Canceling an order does not count.

use std::collections::HashMap;
use std::sync::LazyLock;

/// How much of a message is read. The rest of a long email is mostly quoted text.
const TEXT_MAX_BYTES: usize = 2_000;
/// How many words before a phrase can negate it.
const NEGATION_REACH: usize = 5;

/// Each pattern is a sequence of alternatives. An empty alternative makes a position optional, and `*` is any word.
/// The first position has neither.
const PATTERNS: [&[&str]; 11] = [
    &["done|finished", "with", "you"],
    &["done|finished", "with", "this|your", "company|service|app|shop|store"],
    &[
        "never|not|wont",
        "be|",
        "use|using",
        "you|your|this",
        "company|service|app|shop|store|",
        "ever|",
        "again|anymore",
    ],
    &["last", "time", "i|we|ill", "will|", "ever", "order|buy|shop|use"],
    &[VERBS, "my|our|the|this", "*|", RELATIONSHIPS],
    &[VERBS, RELATIONSHIPS],
    &[
        "switch|switching|move|moving",
        "to",
        "another|a|your",
        "different|",
        "competitor|provider|vendor|supplier",
    ],
    &["business|money", "elsewhere"],
    &[
        "never|not|wont",
        "be|",
        "buy|buying|order|ordering|shop|shopping",
        "from|with|",
        "you|here",
        "again|anymore",
    ],
    &["will|am|are|im", "not", "be|", "renew|renewing"],
    &["lost|lose|losing", "a", "loyal|", "customer"],
];
const VERBS: &str = "cancel|canceling|cancelling|close|closing|delete|deleting|terminate|terminating";
const RELATIONSHIPS: &str = "subscription|account|membership|contract|plan";
/// "Can't" is absent, because a customer who cannot cancel wants to. "Did" covers "why did you close my account".
const NEGATIONS: [&str; 7] = ["not", "dont", "didnt", "never", "without", "wont", "did"];

const JAPANESE: [&str; 9] = [
    "解約",
    "退会",
    "契約を解除",
    "アカウントを削除",
    "他社に乗り換え",
    "他社へ乗り換え",
    "二度と買",
    "二度と利用",
    "二度と使",
];
/// Endings that negate a phrase or make it passive.
const JAPANESE_NEGATIONS: [&str; 10] = [
    "したくな",
    "したくあり",
    "したくは",
    "しない",
    "しません",
    "せず",
    "していな",
    "され",
    "するつもりは",
    "を取り消",
];

/// The rest of each pattern, by its first word. Every replica reads every customer's message, and few words start one.
static BY_FIRST_WORD: LazyLock<HashMap<&str, Vec<&[&str]>>> = LazyLock::new(|| {
    let mut rests = HashMap::<_, Vec<_>>::new();
    for pattern in PATTERNS {
        for word in pattern[0].split('|') {
            rests.entry(word).or_default().push(&pattern[1..]);
        }
    }
    rests
});

fn starts_with(words: &[&str], pattern: &[&str]) -> bool {
    let Some((alternatives, rest)) = pattern.split_first() else {
        return true;
    };
    alternatives.split('|').any(|wanted| match words {
        _ if wanted.is_empty() => starts_with(words, rest),
        [word, later @ ..] => (wanted == "*" || wanted == *word) && starts_with(later, rest),
        [] => false,
    })
}

fn in_english(text: &str) -> bool {
    let text = text.to_ascii_lowercase().replace(['\'', '’'], "");
    let mut words = Vec::new();
    text.split(['.', ',', ';', '!', '?', '\n']).any(|clause| {
        words.clear();
        words.extend(clause.split_whitespace());
        words.iter().enumerate().any(|(at, word)| {
            let Some(rests) = BY_FIRST_WORD.get(word) else {
                return false;
            };
            let before = &words[at.saturating_sub(NEGATION_REACH)..at];
            let mut governing = before
                .iter()
                .rev()
                .take_while(|word| !["so", "and", "but"].contains(word));
            rests.iter().any(|rest| starts_with(&words[at + 1..], rest))
                && !governing.any(|word| NEGATIONS.contains(word))
        })
    })
}

fn in_japanese(text: &str) -> bool {
    JAPANESE.into_iter().any(|phrase| {
        text.split(phrase).skip(1).any(|after| {
            let after = after.trim_start_matches('は');
            // "Never again" always ends in a negation.
            phrase.starts_with("二度と") || !JAPANESE_NEGATIONS.into_iter().any(|ending| after.starts_with(ending))
        })
    })
}

pub(crate) fn mentions_cancellation(text: &str) -> bool {
    let text = &text[..text.floor_char_boundary(TEXT_MAX_BYTES)];
    in_english(text) || (!text.is_ascii() && in_japanese(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaving_counts_but_orders_and_negations_do_not() {
        for text in [
            "How do I cancel my premium subscription?",
            "I can’t close my account",
            "It does not work so cancel my plan",
            "We are switching to a different provider.",
            "I will never order from you again",
            "I'm done with your company",
            "Never using this app again",
            "定期便を解約したいです",
            "もう二度と利用しません",
        ] {
            assert!(mentions_cancellation(text), "{text}");
        }
        for text in [
            "Please cancel my order",
            "I don't want to cancel my subscription",
            "Why did you close my account?",
            "You can cancel your subscription at any time",
            "I am done with your form",
            "I am switching to the annual plan",
            "注文をキャンセルしたい",
            "解約はしたくないです",
        ] {
            assert!(!mentions_cancellation(text), "{text}");
        }
    }
}
