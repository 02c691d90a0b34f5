//! Finds payment card numbers in text.
//!
//! One in ten numbers passes the Luhn check, so that check alone would hide many order and tracking numbers. A card
//! number must also have an issuer's prefix and length, be grouped like a card number, and not be part of something
//! longer.

mod groups;
#[cfg(test)]
mod tests;

use std::ops::{Range, RangeInclusive};

use self::groups::{Group, Groups, Link, digit};

/// The possible lengths of a card number.
const LENGTHS: RangeInclusive<usize> = 12..=19;
/// The number of trailing digits left visible so that the card can be identified.
const DIGITS_SHOWN: usize = 4;
/// The maximum number of digits in an international phone number (ITU-T E.164).
const PHONE_DIGITS_MAX: usize = 15;
/// The maximum number of characters in an IBAN (ISO 13616).
const IBAN_CHARS_MAX: usize = 34;
/// How many bytes before a number are searched for the start of an IBAN or for one of [`CARD_WORDS`].
const CONTEXT_BYTES: usize = 40;
/// Words that announce a card number, which is then recognized even among other groups of digits.
const CARD_WORDS: [&str; 4] = ["card", "visa", "amex", "カード"];

const FROM_12: &[usize] = &[12, 13, 14, 15, 16, 17, 18, 19];
const FROM_14: &[usize] = &[14, 16, 19];
const FROM_16: &[usize] = &[16, 17, 18, 19];

/// The ranges of the first four digits that card networks issue, with the lengths of their numbers.
///
/// The sources are <https://en.wikipedia.org/wiki/Payment_card_number#Issuer_identification_number_(IIN)> and, for the
/// wider ranges of Maestro and UnionPay, <https://github.com/braintree/credit-card-type>. Only American Express and a
/// few Maestro ranges have 15 digits, which keeps IMEIs out although they have a Luhn check digit too.
const ISSUERS: &[(RangeInclusive<u32>, &[usize])] = &[
    (4000..=4999, &[13, 16, 19]), // Visa
    (5100..=5599, &[16]),         // Mastercard
    (2221..=2720, &[16]),
    (3400..=3499, &[15]), // American Express
    (3700..=3799, &[15]),
    (3000..=3059, FROM_14), // Diners Club
    (3095..=3095, FROM_14),
    (3600..=3699, FROM_14),
    (3800..=3999, FROM_14),
    (6011..=6011, FROM_16), // Discover
    (6440..=6599, FROM_16),
    (3528..=3589, FROM_16), // JCB
    (6200..=6299, FROM_16), // UnionPay
    (8100..=8171, FROM_16),
    (2200..=2204, FROM_16), // Mir
    (5000..=5099, FROM_16), // Maestro
    (5600..=5899, FROM_16),
    (5018..=5018, FROM_12),
    (5020..=5020, FROM_12),
    (5038..=5038, FROM_12),
    (5893..=5893, FROM_12),
    (6304..=6304, FROM_12),
    (6759..=6759, FROM_12),
    (6761..=6763, FROM_12),
    (6767..=6767, FROM_12),
];

/// Returns the byte range of each digit to hide, in order.
pub(super) fn digits_to_hide(text: &str) -> Vec<Range<usize>> {
    let (mut hidden, mut rest, mut previous) = (Vec::new(), Groups::new(text), None);
    loop {
        let mut found = candidates(rest).into_iter().rev();
        if let Some(card) = found.find(|card| card.stands_alone(text, previous)) {
            let range = card.range();
            let digits = text[range.clone()].char_indices().filter(|(_, c)| digit(*c).is_some());
            let digits = digits.map(|(at, c)| range.start + at..range.start + at + c.len_utf8());
            hidden.extend(digits.take(card.length - DIGITS_SHOWN));
            (rest, previous) = (card.rest, None);
        } else {
            previous = rest.next();
            if previous.is_none() {
                return hidden;
            }
        }
    }
}

/// Consecutive groups of digits that form a valid card number.
struct Candidate<'a> {
    groups: Vec<Group>,
    length: usize,
    /// The groups that follow.
    rest: Groups<'a>,
}

/// Returns the valid card numbers that start at the next group, shortest first.
fn candidates(mut rest: Groups<'_>) -> Vec<Candidate<'_>> {
    let (mut found, mut groups, mut digits) = (Vec::new(), Vec::new(), Vec::new());
    while let Some(group) = rest.next() {
        if (group.link.is_none() && !groups.is_empty()) || digits.len() + group.length > *LENGTHS.end() {
            break;
        }
        digits.extend(rest.digits_of(&group));
        groups.push(group);
        let length = digits.len();
        if LENGTHS.contains(&length) && is_card_number(&digits) && is_grouped_like_a_card(&groups, length) {
            let groups = groups.clone();
            found.push(Candidate { groups, length, rest });
        }
    }
    found
}

fn number(digits: impl Iterator<Item = u32>) -> u32 {
    digits.fold(0, |number, digit| number * 10 + digit)
}

fn passes_luhn(digits: &[u32]) -> bool {
    let weighted = digits.iter().rev().zip([1, 2].into_iter().cycle());
    let products = weighted.map(|(digit, weight)| digit * weight);
    products.map(|n| n / 10 + n % 10).sum::<u32>().is_multiple_of(10)
}

fn is_card_number(digits: &[u32]) -> bool {
    let prefix = number(digits.iter().copied().take(4));
    let mut issuers = ISSUERS.iter();
    let is_issued = issuers.any(|(prefixes, lengths)| prefixes.contains(&prefix) && lengths.contains(&digits.len()));
    // Japanese and German barcodes (EAN-13) start with 4, and are far more common than Visa's old 13-digit numbers.
    let weighted = digits.iter().zip([1, 3].into_iter().cycle());
    let is_barcode = digits.len() == 13 && weighted.map(|(n, weight)| n * weight).sum::<u32>().is_multiple_of(10);
    is_issued && passes_luhn(digits) && !is_barcode
}

/// Returns whether the digits are separated only where cards are, apart from one line break, which can fall anywhere.
fn is_grouped_like_a_card(groups: &[Group], length: usize) -> bool {
    // Transcribed speech separates every digit.
    if groups.len() == length {
        return true;
    }
    let uses = |link| groups[1..].iter().any(|group| group.link == Some(link));
    // Dots or slashes mixed with other separators indicate decimals or dates, unless the groups are those of a card.
    let styles = [
        uses(Link::Space) || uses(Link::Dash),
        uses(Link::Dot),
        uses(Link::Slash),
    ];
    if styles.into_iter().filter(|is_used| *is_used).count() > 1 {
        let lengths: Vec<usize> = groups.iter().map(|group| group.length).collect();
        return matches!(lengths[..], [4, 4, 4, 3 | 4] | [4, 4, 4, 4, 3] | [4, 6, 4 | 5]);
    }
    let fits = |breaks: &[usize]| {
        let (mut position, mut is_wrapped) = (groups[0].length, false);
        groups[1..].iter().all(|group| {
            let is_regular = breaks.contains(&position);
            position += group.length;
            is_regular || (group.link == Some(Link::Line) && !std::mem::replace(&mut is_wrapped, true))
        })
    };
    fits(&[4, 8, 12, 16])
        || match length {
            13 => fits(&[4, 7, 10]),
            14 | 15 => fits(&[4, 10]),
            19 => fits(&[6]),
            _ => false,
        }
}

impl Candidate<'_> {
    fn range(&self) -> Range<usize> {
        self.groups[0].start..self.groups[self.groups.len() - 1].end
    }

    /// Returns whether the number is not part of a longer identifier or list. `previous` is the group before it, unless
    /// that group ends another card number.
    fn stands_alone(&self, text: &str, previous: Option<Group>) -> bool {
        let range = self.range();
        let before = &text[text.floor_char_boundary(range.start.saturating_sub(CONTEXT_BYTES))..range.start];
        let is_phone_number = before.ends_with(['+', '＋']) && self.length <= PHONE_DIGITS_MAX;
        let is_in_code = self.groups.len() == 1 && is_in_code(before, &text[range.end..]);
        if is_phone_number || is_in_code || is_in_iban(text, &range) {
            return false;
        }
        let before = before.to_ascii_lowercase();
        if CARD_WORDS.iter().any(|word| before.contains(word)) {
            return true;
        }
        let mut rest = self.rest;
        let (next, second) = (rest.next(), rest.next());
        let extends_left = previous.is_some_and(|group| self.extends_to(&group, self.groups[0].link, group.link));
        let extends_right = next.is_some_and(|group| self.extends_to(&group, group.link, second.and_then(|g| g.link)));
        !extends_left && (!extends_right || is_expiry_or_code(self.rest) || !candidates(self.rest).is_empty())
    }

    /// Returns whether an adjacent group continues the number's own pattern. `near` links it to the number, and `far`
    /// to the group on its other side.
    fn extends_to(&self, neighbor: &Group, near: Option<Link>, far: Option<Link>) -> bool {
        let (first, others) = (&self.groups[0], &self.groups[1..]);
        let uses = |link| others.iter().any(|group| group.link == Some(link));
        match near {
            None => false,
            Some(link @ (Link::Dash | Link::Dot | Link::Slash)) => others.is_empty() || uses(link),
            // The neighbor belongs to something else, such as a date.
            Some(_) if matches!(far, Some(Link::Dash | Link::Dot | Link::Slash)) => false,
            Some(Link::Line) => !others.is_empty() && others.iter().all(|group| group.link == Some(Link::Line)),
            Some(Link::Space) => uses(Link::Space) && [neighbor.length, others[0].length] == [first.length; 2],
        }
    }
}

/// Returns whether the next groups are an expiry date, a security code, or both.
fn is_expiry_or_code(rest: Groups<'_>) -> bool {
    let groups: Vec<Group> = rest.take(4).collect();
    let Some(first) = groups.first() else { return false };
    let is_joined = |group: &&Group| {
        group
            .link
            .is_some_and(|link| link != Link::Line || first.link == group.link)
    };
    let lengths: Vec<usize> = groups.iter().take_while(is_joined).map(|group| group.length).collect();
    match lengths[..] {
        [3] | [3, 4] | [3, 2, 2 | 4] => true,
        [4] | [4, 3] | [2, 2 | 4] | [2, 2 | 4, 3 | 4] => (1..=12).contains(&number(rest.digits_of(first).take(2))),
        _ => false,
    }
}

/// Returns whether digits are surrounded by a mix of letters and digits, as in a hash or a tracking code.
fn is_in_code(before: &str, after: &str) -> bool {
    let (is_letter, is_digit) = (|c: char| c.is_ascii_alphabetic(), |c: char| c.is_ascii_digit());
    let beyond = after.trim_start_matches(is_letter);
    let word = &after[..after.len() - beyond.len()];
    let is_label = ["exp", "cvc", "cvv"]
        .iter()
        .any(|label| word.eq_ignore_ascii_case(label));
    before.trim_end_matches(is_letter).ends_with(is_digit) || (beyond.starts_with(is_digit) && !is_label)
}

/// Returns whether `range` lies within an IBAN that has valid check digits (ISO 7064, MOD 97-10).
fn is_in_iban(text: &str, range: &Range<usize>) -> bool {
    let bytes = text.as_bytes();
    let is_in_word = |at: usize| bytes.get(at).is_some_and(u8::is_ascii_alphanumeric);
    let append = |remainder: u32, c: char| match c.to_digit(36) {
        Some(value @ 0..10) => (remainder * 10 + value) % 97,
        value => (remainder * 100 + value.unwrap_or_default()) % 97,
    };
    (range.start.saturating_sub(CONTEXT_BYTES)..range.start).any(|start| {
        let is_head =
            |head: &[u8]| head[..2].iter().all(u8::is_ascii_alphabetic) && head[2..].iter().all(u8::is_ascii_digit);
        if !bytes.get(start..start + 4).is_some_and(is_head) || (start > 0 && is_in_word(start - 1)) {
            return false;
        }
        let (head, account) = text[start..].split_at(4);
        let account = account.char_indices().take(3 * IBAN_CHARS_MAX);
        let account = account.filter(|(_, c)| !c.is_whitespace() && *c != '-');
        let mut account = account
            .take_while(|(_, c)| c.is_ascii_alphanumeric())
            .take(IBAN_CHARS_MAX - 4);
        let mut remainder = 0;
        account.any(|(at, c)| {
            remainder = append(remainder, c);
            let end = start + 4 + at + 1;
            end >= range.end && !is_in_word(end) && head.chars().fold(remainder, append) == 1
        })
    })
}
