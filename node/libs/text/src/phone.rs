//! Normalizes phone numbers to E.164, so that different ways of writing a number identify the same customer.
//!
//! The numbering plans come from libphonenumber and are loaded on first use. They are used to resolve ambiguous input.
//! A number is not rejected just for being in an unlisted range, because carriers assign new ranges before
//! libphonenumber lists them.

use std::str::FromStr;

use rlibphonenumber::{NumberLengthType, PHONE_NUMBER_UTIL, PhoneNumber, PhoneNumberFormat, PhoneNumberType, Region};

/// The minimum number of digits in a phone number without a `+`. Shorter numbers are usually SMS short codes or
/// extensions.
const SUBSCRIBER_DIGITS_MIN: usize = 7;
/// The katakana long vowel mark, which Japanese input methods produce for the hyphen key.
const LONG_VOWEL_MARK: char = 'ー';

/// The default country for phone numbers that have no country calling code.
///
/// It can be parsed from an ISO 3166-1 code (`"JP"`) or a calling code (`"81"`). A calling code that several countries
/// share selects the main one, such as the United States for `"1"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Country {
    region: Region,
    calling_code: i32,
}

impl Country {
    /// Returns the country of a number in international format. An unassigned number has the main country of its
    /// calling code.
    pub fn of_number(international: &str) -> Option<Self> {
        let number = PhoneNumber::parse(international, None).ok()?;
        let (whole, national) = (e164(&number), number.get_national_significant_number());
        let main: Self = whole.strip_prefix('+')?.strip_suffix(national.as_str())?.parse().ok()?;
        let region = number.get_region_code().unwrap_or(main.region);
        Some(Self { region, ..main })
    }

    /// Returns whether a number in E.164 format is in this country and not premium-rate. Countries that share a calling
    /// code, such as the United States and Jamaica, are different.
    pub fn has_ordinary_number(self, e164: &str) -> bool {
        let is_ordinary = |number: PhoneNumber| number.get_type() != PhoneNumberType::PremiumRate;
        Self::of_number(e164) == Some(self) && PhoneNumber::parse(e164, None).is_ok_and(is_ordinary)
    }
}

/// The error for a country that has no known numbering plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a known country: use an ISO 3166 code such as `JP`, or a calling code such as `81`")]
pub struct UnknownCountry(String);

impl FromStr for Country {
    type Err = UnknownCountry;

    fn from_str(code: &str) -> Result<Self, UnknownCountry> {
        let region = match code.parse::<i32>() {
            Ok(calling_code) => PHONE_NUMBER_UTIL.get_region_for_country_code(calling_code),
            Err(_) => Region::from_code(code).ok(),
        };
        let country = region.and_then(|region| {
            let calling_code = PHONE_NUMBER_UTIL.get_country_code_for_region(region)?;
            Some(Self { region, calling_code })
        });
        country.ok_or_else(|| UnknownCountry(code.to_owned()))
    }
}

/// Returns the E.164 form of a channel address, or the address unchanged if it is not a phone number (see [`to_e164`]).
pub fn normalize_address(address: String, country: Country) -> String {
    to_e164(&address, country).unwrap_or(address)
}

/// Converts a phone number to E.164 format: a `+` followed by ASCII digits. A number without a `+` is interpreted as if
/// dialed in `country`.
///
/// Returns `None` for short codes, extensions, alphanumeric sender IDs and other input that is not a phone number. A
/// successful conversion does not mean that the number is assigned or valid.
pub fn to_e164(input: &str, country: Country) -> Option<String> {
    // libphonenumber would turn letters into keypad digits and drop extensions, which merges different senders.
    let is_foreign = |c: char| (c.is_alphabetic() && c != LONG_VOWEL_MARK) || "*#,;@".contains(c);
    let digits = PHONE_NUMBER_UTIL.normalize_digits_only(input);
    if digits.is_empty() || input.contains(is_foreign) {
        return None;
    }
    let mut prefix = input.chars().take_while(|c| !c.is_numeric());
    if prefix.any(|c| matches!(c, '+' | '＋')) {
        // An invalid number keeps its digits. For example, WhatsApp still uses Mexico's retired `+52 1` prefix.
        return Some(valid_international(&digits).map_or_else(|| format!("+{digits}"), |number| e164(&number)));
    }
    let national = PhoneNumber::parse(&digits, Some(country.region)).ok();
    if digits.len() < SUBSCRIBER_DIGITS_MIN {
        // A few small countries have numbers this short. Elsewhere, the missing trunk prefix gives a short code away.
        let is_complete = |number: &PhoneNumber| {
            let dialed = number.format_as(PhoneNumberFormat::National);
            number.is_valid() && PHONE_NUMBER_UTIL.normalize_digits_only(&*dialed) == digits
        };
        return national.filter(is_complete).map(|number| e164(&number));
    }

    // Gateways often omit the `+`, or write `00` for it whatever the country's own international prefix is.
    let after_00 = digits.strip_prefix("00");
    let has_own_code = digits.starts_with(&country.calling_code.to_string());
    let valid = (has_own_code.then(|| valid_international(&digits)).flatten())
        .or_else(|| national.clone().filter(PhoneNumber::is_valid))
        .or_else(|| valid_international(after_00.unwrap_or(&digits)));
    if let Some(number) = valid {
        return Some(e164(&number));
    }

    // No reading is valid according to the metadata, so go by the shape of the number.
    if let Some(rest) = after_00 {
        let number = format!("+{rest}");
        return PhoneNumber::parse(&number, None).is_ok().then_some(number);
    }
    let is_plausible = |number: &PhoneNumber| {
        let had_prefix = number.get_national_significant_number() != digits;
        let length = PHONE_NUMBER_UTIL.is_possible_number_for_type_with_reason(number, PhoneNumberType::Mobile);
        had_prefix || length == Ok(NumberLengthType::IsPossible)
    };
    national.filter(is_plausible).map(|number| e164(&number))
}

/// Returns whether a number in E.164 format has a known calling code, and as many digits as a landline or mobile number
/// in that country.
pub fn has_possible_length(e164: &str) -> bool {
    PhoneNumber::parse(e164, None).is_ok_and(|number| {
        let kind = PhoneNumberType::FixedLineOrMobile;
        let length = PHONE_NUMBER_UTIL.is_possible_number_for_type_with_reason(&number, kind);
        number.is_valid() || length == Ok(NumberLengthType::IsPossible)
    })
}

/// Returns the other ways in which people write a number in E.164 format: grouped, and as national digits with and
/// without the trunk prefix. Returns nothing for any other text.
pub fn written_forms(e164: &str) -> Vec<String> {
    let is_number = |digits: &&str| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let digits = e164.strip_prefix('+').filter(is_number);
    let Some(number) = digits.and_then(|_| PhoneNumber::parse(e164, None).ok()) else {
        return Vec::new();
    };
    let national = number.format_as(PhoneNumberFormat::National).into_owned();
    let mut forms = vec![
        number.get_national_significant_number(),
        national.chars().filter(char::is_ascii_digit).collect(),
        national,
        number.format_as(PhoneNumberFormat::International).into_owned(),
    ];
    forms.dedup();
    forms
}

/// Parses digits that start with a country calling code.
fn valid_international(digits: &str) -> Option<PhoneNumber> {
    let number = PhoneNumber::parse(format!("+{digits}"), None);
    number.ok().filter(PhoneNumber::is_valid)
}

fn e164(number: &PhoneNumber) -> String {
    number.format_as(PhoneNumberFormat::E164).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(country: &str, input: &str, expected: &str) {
        let normalized = normalize_address(input.to_owned(), country.parse().unwrap());
        assert_eq!(normalized, expected, "`{input}` in {country}");
    }

    #[test]
    fn national_numbers_follow_the_numbering_plan() {
        check("IN", "9123456789", "+919123456789");
        check("IN", "919123456789", "+919123456789");
        check("IT", "02 1234 5678", "+390212345678");
        check("US", "011 44 20 7946 0000", "+442079460000");
        check("US", "2025550123", "+12025550123");
        check("AD", "312345", "+376312345");
    }

    #[test]
    fn written_forms_include_the_national_digits() {
        let forms = ["9012345678", "09012345678", "090-1234-5678", "+81 90-1234-5678"];
        assert_eq!(written_forms("+819012345678"), forms);
        assert!(written_forms("hana@example.org").is_empty());
    }

    #[test]
    fn foreign_numbers_keep_their_country() {
        check("US", "+49 1512 3456789", "+4915123456789");
        check("US", "(+81) 90 1234 5678", "+819012345678");
        check("JP", "+44 (0)20 7946 0000", "+442079460000");
        check("JP", "447400123456", "+447400123456");
    }

    #[test]
    fn full_width_characters_are_accepted() {
        check("JP", "０９０ー１２３４ー５６７８", "+819012345678");
        check("US", "＋８１　９０－１２３４－５６７８", "+819012345678");
    }

    #[test]
    fn a_number_missing_from_the_metadata_still_has_one_form() {
        assert_eq!(valid_international("819000000001"), None);
        for input in [
            "+81 90-0000-0001",
            "09000000001",
            "9000000001",
            "819000000001",
            "00819000000001",
        ] {
            check("JP", input, "+819000000001");
        }
        check("JP", "+81900000", "+81900000");
        check("JP", "+999123456789", "+999123456789");
    }

    #[test]
    fn whatsapp_forms_keep_their_digits() {
        check("MX", "5215512345678", "+5215512345678");
        check("JP", "+5215512345678", "+5215512345678");
        check("BR", "551187654321", "+551187654321");
        check("AR", "5491123456789", "+5491123456789");
    }

    #[test]
    fn other_addresses_are_unchanged() {
        for (country, address) in [
            ("US", "12345"),
            ("DE", "44844"),
            ("JP", "1001"),
            ("JP", "Bank24"),
            ("US", "1-800-FLOWERS"),
            ("JP", "anonymous"),
            ("JP", "*31#09012345678"),
            ("JP", "JP.13491208655302741918"),
            ("JP", "120363041234567890"),
            ("JP", "0000000000"),
            ("JP", ""),
        ] {
            assert_eq!(to_e164(address, country.parse().unwrap()), None, "{address}");
            check(country, address, address);
        }
    }

    #[test]
    fn every_example_number_is_preserved_at_home_and_abroad() {
        let mut checked = 0;
        for region in PHONE_NUMBER_UTIL.get_supported_regions() {
            for kind in PHONE_NUMBER_UTIL.get_supported_types_for_region(region).unwrap() {
                let number = PHONE_NUMBER_UTIL
                    .get_example_number_for_type_and_region(region, kind)
                    .unwrap();
                let expected = e164(&number);
                let international = number.format_as(PhoneNumberFormat::International);
                let national = number.format_as(PhoneNumberFormat::National);
                check("US", &international, &expected);
                check("JP", &international.replace('+', "010 "), &expected);
                check(&region.to_string(), &national, &expected);
                checked += 1;
            }
        }
        assert!(checked > 1_000, "only {checked} examples were found");
    }

    #[test]
    fn a_country_is_an_iso_code_or_a_calling_code() {
        for (iso, calling_code) in [("JP", "81"), ("us", "1"), ("GB", "44")] {
            assert_eq!(
                iso.parse::<Country>().unwrap(),
                calling_code.parse::<Country>().unwrap()
            );
        }
        for unknown in ["", "UK", "JPN", "999", "800", "0"] {
            assert_eq!(unknown.parse::<Country>(), Err(UnknownCountry(unknown.to_owned())));
        }
    }
}
