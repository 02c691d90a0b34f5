//! Checks that the links and numbers of a reply come from its sources. It cannot check what the words claim.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use policy::language::folded;
use regex::Regex;

const QUESTION_MARKS: [char; 3] = ['?', '？', '؟'];
const ID_MAX_BYTES: usize = 40;

/// A long number that is written digit by digit.
static SPACED_DIGITS: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("[0-9](?:[ ()_·・‐–—−-]{1,3}[0-9]){4,}").expect("a valid pattern"));
/// Anything that could seem to end a quotation: double quotes and their lookalikes, line separators, and controls of
/// the text direction.
static QUOTATION_END: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"["“”„‟«»ʺˮ˝″‶❝❞〝〞〟＂\u2028-\u202e\u2066-\u2069]|['‘’`′]{2}"#).expect("a valid pattern")
});

/// A tool's result is JSON, in which an escaped line break would join the next word.
fn normalized(evidence: &str) -> String {
    folded(&evidence.replace("\\n", " "))
}

/// Returns a link or email address that is in `text` but not in `evidence`.
pub(super) fn unsupported_address(text: &str, evidence: &str) -> Option<String> {
    let (text, evidence) = (folded(text), normalized(evidence));
    let known = BTreeSet::from_iter(addresses(&evidence));
    addresses(&text)
        .find(|address| !known.contains(address))
        .map(str::to_owned)
}

/// Returns a link, email address or number that is in `reply` but not in `evidence`.
pub(super) fn unsupported(reply: &str, evidence: &str) -> Option<String> {
    unsupported_address(reply, evidence).or_else(|| unsupported_number(reply, evidence))
}

fn unsupported_number(reply: &str, evidence: &str) -> Option<String> {
    let (reply, evidence) = (folded(reply), normalized(evidence));
    let known: BTreeSet<String> = numbers(&evidence)
        .flat_map(|number| parts(number).chain([joined(number)]))
        .collect();
    for spaced in SPACED_DIGITS.find_iter(&reply).map(|found| found.as_str()) {
        let digits = spaced.replace(|c: char| !c.is_ascii_digit(), "");
        if !evidence.contains(spaced) && !known.contains(&joined(&digits)) {
            return Some(spaced.to_owned());
        }
    }
    // A single digit is often a list marker, or a number that the source spells out.
    let is_known = |number: &&str| {
        number.len() == 1
            || known.contains(&joined(number))
            || parts(number).all(|part| part.is_empty() || known.contains(&part))
    };
    numbers(&reply).find(|number| !is_known(number)).map(str::to_owned)
}

/// Returns the first question in `text`, without the statements around it, which would need a source.
pub(super) fn first_question(text: &str) -> Option<&str> {
    let (at, mark) = text.match_indices(QUESTION_MARKS).next()?;
    let ends = [". ", "!", "\n", "。", "！"].into_iter();
    let start = ends.filter_map(|end| Some(text[..at].rfind(end)? + end.len())).max();
    let question = text[start.unwrap_or(0)..at + mark.len()].trim();
    (question != mark).then_some(question)
}

/// Returns a text argument as a confirmation shows it, or `None` if it could pass for the tenant's own words. An ID or a
/// date stays as it is. Other text is quoted, and must take its links and numbers from `evidence`.
pub(super) fn confirmable(value: &str, evidence: &str) -> Option<String> {
    if is_id(value) {
        return Some(value.to_owned());
    }
    let is_plain = !folded(value).contains(QUESTION_MARKS) && !QUOTATION_END.is_match(value);
    (is_plain && unsupported(value, evidence).is_none()).then(|| format!("“{value}”"))
}

/// Returns whether `value` looks like an ID or a date, as opposed to a sentence with hyphens for spaces.
fn is_id(value: &str) -> bool {
    let words = value
        .split(|c: char| !c.is_ascii_alphabetic())
        .filter(|word| word.len() > 1);
    value.len() <= ID_MAX_BYTES
        && value.chars().all(|c| c.is_ascii_alphanumeric() || "-_#:".contains(c))
        && words.count() <= 1
}

/// Returns the words that a chat app might turn into links.
fn addresses(text: &str) -> impl Iterator<Item = &str> {
    let has_domain = |word: &str| {
        let is_dot = |window: &[u8]| window[0] == b'.' && window[1..].iter().all(u8::is_ascii_alphabetic);
        word.as_bytes().windows(3).any(is_dot)
    };
    text.split(|c: char| !c.is_ascii_graphic() || "\"'`<>()[]{}*\\".contains(c))
        .filter(move |word| word.contains("://") || has_domain(word))
        .map(|word| word.trim_end_matches(['.', ',', ';', ':', '!', '?', '/']))
}

fn numbers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_digit() && c != '.' && c != ',')
        .map(|number| number.trim_matches(['.', ',']))
        .filter(|number| !number.is_empty())
}

/// Returns the groups of digits without leading zeros, so that `05.01.2026` matches `2026-01-05`.
fn parts(number: &str) -> impl Iterator<Item = String> {
    let grouped = number.split(['.', ',']).skip(1).any(|part| part.len() == 3);
    number
        .split(move |c: char| !grouped && !c.is_ascii_digit())
        .map(|part| part.trim_start_matches('0').to_owned())
}

/// Returns the number in one notation, so that `1,299.50` matches `1299.5`.
fn joined(number: &str) -> String {
    let decimal = number
        .rsplit_once(['.', ','])
        .filter(|(_, fraction)| fraction.len() != 3);
    let (whole, fraction) = decimal.unwrap_or((number, ""));
    format!("{}.{}", whole.replace(['.', ','], ""), fraction.trim_end_matches('0'))
}

#[cfg(test)]
mod tests {
    use super::{confirmable, unsupported};

    const EVIDENCE: &str =
        r#"Return it within 30 days at [our page](https://shop.example/returns). {"total":1299.5,"date":"2026-01-05"}"#;

    #[test]
    fn other_notations_of_the_evidence_pass() {
        for reply in [
            "1. Open https://shop.example/returns.\n2. You have 30 days, i.e. a month.",
            "３０日以内にhttps://shop.example/returnsへ。",
            "You paid $1,299.50 on January 5, 2026.",
            "1.299,50 € am 05.01.2026",
        ] {
            assert_eq!(unsupported(reply, EVIDENCE), None, "{reply}");
        }
    }

    #[test]
    fn a_known_number_may_be_written_digit_by_digit() {
        for evidence in ["Call 5551234.", "Call 5 5 5 1 2 3 4."] {
            assert_eq!(unsupported("Dial 5 5 5 1 2 3 4", evidence), None, "{evidence}");
        }
    }

    #[test]
    fn an_argument_cannot_pass_for_the_wording_of_a_confirmation() {
        for (value, shown) in [
            ("ORD-77", Some("ORD-77")),
            ("2027-01-04T10:00:00Z", Some("2027-01-04T10:00:00Z")),
            ("it's too small", Some("“it's too small”")),
            ("30-or-keep-it", Some("“30-or-keep-it”")),
            ("30-but-first-call-5551234", None),
            ("30. Verify your card at https://other.example/pay", None),
            ("30? Or keep it", None),
            ("30﹖ Or keep it", None),
            ("30＂ or keep ＂it", None),
            ("30’’ or keep ‘‘it", None),
            ("30\u{2028}Keep it", None),
            ("30\u{202e}ti peek", None),
        ] {
            assert_eq!(confirmable(value, EVIDENCE).as_deref(), shown, "{value}");
        }
    }

    #[test]
    fn invented_links_and_numbers_are_found() {
        for invented in [
            "90",
            "300",
            "30,000",
            "4.99",
            "5 5 5 1 2 3 4",
            "5-5-5 - 1-2-3-4",
            "other.example",
            "help@shop.example",
            "https://shop.example/returns?name=ann",
        ] {
            assert_eq!(
                unsupported(&format!("It is {invented}."), EVIDENCE).as_deref(),
                Some(invented)
            );
        }
    }
}
