//! Exact decimal numbers. They avoid floating point, so that all replicas compare them identically.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::limits::DECIMAL_PLACES_MAX;

/// A non-integer decimal number, stored as `digits` / 10^`scale`.
///
/// It has no trailing zeros, so equal numbers have the same representation. Integers use
/// [`crate::command::Value::Number`] instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Decimal {
    digits: i64,
    scale: u8,
}

/// A parsed number, either an integer or a decimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Number {
    /// A number without a fractional part.
    Whole(i64),
    /// A number with a nonzero fractional part.
    Fraction(Decimal),
}

impl Decimal {
    /// Parses a number such as `-12.50`.
    ///
    /// Keeps as many decimal places as fit in 64 bits, up to [`DECIMAL_PLACES_MAX`], and rounds half away from zero.
    /// Returns `None` if the text is not a plain decimal number or its integer part does not fit in an `i64`.
    pub fn read(text: &str) -> Option<Number> {
        let (negative, text) = match text.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, text),
        };
        let (whole, places) = text.split_once('.').unwrap_or((text, "0"));
        let plain = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if !plain(whole) || !plain(places) {
            return None;
        }
        let rounded = |kept: usize| {
            let mut digits: i128 = 0;
            for digit in whole.bytes().chain(places.bytes().take(kept)) {
                digits = digits.checked_mul(10)?.checked_add(i128::from(digit - b'0'))?;
            }
            if places.as_bytes().get(kept).is_some_and(|next| *next >= b'5') {
                digits += 1;
            }
            let digits = i64::try_from(if negative { -digits } else { digits }).ok()?;
            Some((digits, kept as u8))
        };
        let most = places.len().min(usize::from(DECIMAL_PLACES_MAX));
        let (mut digits, mut scale) = (0..=most).rev().find_map(rounded)?;
        while scale > 0 && digits % 10 == 0 {
            (digits, scale) = (digits / 10, scale - 1);
        }
        Some(match scale {
            0 => Number::Whole(digits),
            _ => Number::Fraction(Self { digits, scale }),
        })
    }

    /// Returns whether the value is in the canonical form that [`Self::read`] produces. A deserialized value might not
    /// be.
    pub fn is_normal(self) -> bool {
        (1..=DECIMAL_PLACES_MAX).contains(&self.scale) && self.digits % 10 != 0
    }

    /// Compares this number with an integer exactly.
    pub fn cmp_whole(self, whole: i64) -> Ordering {
        i128::from(self.digits).cmp(&(i128::from(whole) * power(self.scale)))
    }
}

/// Returns 10^`scale`. The scale is capped so that multiplying the result by an `i64` cannot overflow.
fn power(scale: u8) -> i128 {
    10_i128.pow(u32::from(scale.min(DECIMAL_PLACES_MAX)))
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        let (left, right) = (
            i128::from(self.digits) * power(other.scale),
            i128::from(other.digits) * power(self.scale),
        );
        left.cmp(&right).then(self.scale.cmp(&other.scale))
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (power, digits) = (power(self.scale), i128::from(self.digits).abs());
        let sign = if self.digits < 0 { "-" } else { "" };
        let places = usize::from(self.scale);
        write!(f, "{sign}{}.{:0places$}", digits / power, digits % power)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decimal(text: &str) -> Decimal {
        match Decimal::read(text) {
            Some(Number::Fraction(decimal)) => decimal,
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn parsing_normalizes_numbers() {
        assert_eq!(decimal("249.90"), decimal("0249.9"));
        for (text, whole) in [("5.0", 5), ("-3", -3), ("0.0000000000000000004", 0), ("-0.0", 0)] {
            assert_eq!(Decimal::read(text), Some(Number::Whole(whole)), "{text}");
        }
        for text in [
            "249.9",
            "-0.05",
            "0.000000000000000001",
            "33333.333333333336",
            "9.223372036854775807",
        ] {
            let read = decimal(text);
            assert_eq!(read.to_string(), text);
            assert!(read.is_normal());
        }
        assert_eq!(decimal("0.1234567890123456785").to_string(), "0.123456789012345679");
        // This has one more digit than fits in 64 bits.
        assert_eq!(decimal("93.223372036854775807").to_string(), "93.2233720368547758");
        for wrong in [
            "",
            "-",
            ".5",
            "5.",
            "1e3",
            "+1",
            "1,5",
            "9223372036854775808",
            "-9223372036854775809.5",
            "NaN",
        ] {
            assert_eq!(Decimal::read(wrong), None, "{wrong}");
        }
        let strange = [(10, 1), (5, 0), (5, 19)].map(|(digits, scale)| Decimal { digits, scale });
        assert!(strange.iter().all(|one| !one.is_normal()));
    }

    /// Checks the exact binary and JSON encodings of a decimal. They must not change, because decimals are stored in
    /// the replicated log.
    #[test]
    fn encoding_is_stable() {
        let value = crate::command::Value::number("249.9").unwrap();
        let bytes = bincode::serialize(&value).unwrap();
        assert_eq!(bytes, [3, 0, 0, 0, 0xc3, 0x09, 0, 0, 0, 0, 0, 0, 1]);
        assert_eq!(
            serde_json::to_string(&value).unwrap(),
            r#"{"decimal":{"digits":2499,"scale":1}}"#
        );
    }

    #[test]
    fn decimals_compare_with_decimals_and_integers() {
        let ascending = [
            "-9.5",
            "-0.25",
            "-0.2",
            "0.000000000000000001",
            "0.1",
            "0.11",
            "2.5",
            "10.01",
            "922337203685477580.7",
        ];
        for pair in ascending.windows(2) {
            assert!(decimal(pair[0]) < decimal(pair[1]), "{pair:?}");
        }
        assert_eq!(decimal("249.9").cmp_whole(249), Ordering::Greater);
        assert_eq!(decimal("249.9").cmp_whole(250), Ordering::Less);
        assert_eq!(decimal("-0.5").cmp_whole(0), Ordering::Less);
        assert_eq!(decimal("0.000000000000000001").cmp_whole(i64::MAX), Ordering::Less);
        assert_eq!(decimal("0.5").cmp_whole(i64::MIN), Ordering::Greater);
    }
}
