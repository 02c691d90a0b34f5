use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

const SAMPLES: usize = 1_000;

fn masked(text: &str) -> String {
    let mut text = text.to_owned();
    for range in digits_to_hide(&text).into_iter().rev() {
        text.replace_range(range, "*");
    }
    text
}

fn digits(rng: &mut ChaCha8Rng, count: usize) -> String {
    (0..count).map(|_| rng.random_range('0'..='9')).collect()
}

/// Returns a random number that starts with `prefix` and ends with a Luhn check digit.
fn with_check_digit(rng: &mut ChaCha8Rng, prefix: &str, length: usize) -> String {
    let body = format!("{prefix}{}", digits(rng, length - prefix.len() - 1));
    let mut numbers = (0..10).map(|check| format!("{body}{check}"));
    let is_valid = |number: &String| passes_luhn(&Vec::from_iter(number.chars().filter_map(digit)));
    numbers.find(is_valid).unwrap()
}

fn in_fours(number: &str, separator: &str) -> String {
    let groups = number.as_bytes().chunks(4).map(String::from_utf8_lossy);
    Vec::from_iter(groups).join(separator)
}

fn pattern(rng: &mut ChaCha8Rng, pattern: &str) -> String {
    let fill = |c| if c == '#' { rng.random_range('0'..='9') } else { c };
    pattern.chars().map(fill).collect()
}

#[test]
fn only_the_last_four_digits_remain() {
    for (text, expected) in [
        ("4111111111111111", "************1111"),
        ("4111-1111 1111.1111", "****-**** ****.1111"),
        ("3782/822463 10005", "****/****** *0005"),
        ("3782-822463-10005.", "****-******-*0005."),
        ("No 12, 4111-1111-1111-1111-12/29", "No 12, ****-****-****-1111-12/29"),
        ("４１１１ー１１１１ー１１１１ー１１１１", "****ー****ー****ー１１１１"),
        ("> 4111 1111 11\r\n> 11 1111", "> **** **** **\r\n> ** 1111"),
        ("4 1 1 1 1 1 1 1 1 1 1 1 1 1 1 1", "* * * * * * * * * * * * 1 1 1 1"),
        ("Card 4111 1111 1111 1111 9876", "Card **** **** **** 1111 9876"),
        (
            "5555 5555 5555 4444 4111 1111 1111 1111",
            "**** **** **** 4444 **** **** **** 1111",
        ),
    ] {
        assert_eq!(masked(text), expected);
    }
}

#[test]
fn similar_numbers_are_kept() {
    for text in [
        "",
        "4111 1111 1111 1112",
        "4111 1111, 1111 1111",
        "94111111111111111",
        "4111.1111 1111.1112",
        "41.111111 11.111111",
        "0.4111111111111111",
        "411-111111-1111111",
        "7c4111111111111111f0",
        "9400 4111 1111 1111 1111 00",
        "+4222222222222",
    ] {
        assert_eq!(masked(text), text);
    }
}

#[test]
fn generated_card_numbers_are_found_however_they_are_written() {
    let issuers = [
        ("4", 16),
        ("4", 19),
        ("51", 16),
        ("2221", 16),
        ("37", 15),
        ("36", 14),
        ("6011", 16),
        ("65", 16),
        ("3530", 16),
        ("62", 19),
        ("6759", 18),
        ("2200", 16),
    ];
    let separators = [
        "", " ", "-", "－", "ー", "–", "—", "−", ".", "/", "\u{a0}", "\u{3000}", "\u{200b}", " - ", "\n", "\r\n> ",
    ];
    let prefixes = ["", "number", "番号", "order 7 ", "exp 12/2029 ", "1. "];
    let suffixes = [
        "",
        "です",
        ".",
        " 12/29",
        " 12/29 123",
        " 123",
        " 1229 123",
        "\n12/29",
        "exp12/29",
    ];
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    for _ in 0..5 * SAMPLES {
        let (prefix, length) = *issuers.choose(rng).unwrap();
        let number = with_check_digit(rng, prefix, length);
        let zero = u32::from(*['0', '０', '٠', '०', '𝟘'].choose(rng).unwrap());
        let in_script = |c: char| c.to_digit(10).and_then(|n| char::from_u32(zero + n)).unwrap_or(c);
        let written: String = in_fours(&number, separators.choose(rng).unwrap())
            .chars()
            .map(in_script)
            .collect();
        let text = format!(
            "{}{written}{}",
            prefixes.choose(rng).unwrap(),
            suffixes.choose(rng).unwrap()
        );
        // The first 16 digits of a longer number can be valid too.
        assert!(digits_to_hide(&text).len() >= length.min(16) - DIGITS_SHOWN, "{text:?}");
    }
}

#[test]
fn generated_identifiers_are_kept() {
    let rng = &mut ChaCha8Rng::seed_from_u64(2);
    for _ in 0..SAMPLES {
        let patterns = [
            "###-#######-#######",
            "######-2026####-##########",
            "94## #### #### #### #### ##",
            "4###-####-####",
            "1ZA##B##########",
            "+49 ### ######## 090-####-####",
            "20##-0#-1# 20##-0#-2#",
        ];
        let mut texts = Vec::from(patterns.map(|one| pattern(rng, one)));
        texts.extend(["35", "86", "49", "01"].map(|prefix| with_check_digit(rng, prefix, 15)));
        for (country, account) in [
            ("DE", "##################"),
            ("AT", "################"),
            ("GB", "WEST##############"),
        ] {
            let account = pattern(rng, account);
            let values = format!("{account}{country}00");
            let values = values.chars().map(|c| u128::from(c.to_digit(36).unwrap()));
            let number = values.fold(0_u128, |number, value| {
                value + number * if value < 10 { 10 } else { 100 }
            });
            let iban = format!("{country}{:02}{account}", 98 - number % 97);
            texts.extend([in_fours(&iban, " "), iban]);
        }
        for text in texts {
            assert_eq!(masked(&text), text);
        }
    }
}

#[test]
fn numbers_that_are_written_like_cards_are_rarely_hidden() {
    let rng = &mut ChaCha8Rng::seed_from_u64(3);
    for (shape, percent_max) in [("################", 5), ("#### #### #### #### #### #### ####", 1)] {
        let hidden = (0..SAMPLES)
            .filter(|_| !digits_to_hide(&pattern(rng, shape)).is_empty())
            .count();
        assert!(hidden * 100 <= SAMPLES * percent_max, "{hidden} of {shape}");
    }
}
