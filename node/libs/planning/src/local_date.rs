//! Calendar dates in the API.

use std::fmt;
use std::str::FromStr;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A date in the time zone of a plan, written as `YYYY-MM-DD`. The year is from 1971 to 2999.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(try_from = "String", into = "String")]
#[schema(value_type = String, format = Date, example = "2027-01-04")]
pub struct LocalDate(pub Date);

impl LocalDate {
    /// The years in which plans are far from both ends of the range of timestamps.
    pub(crate) const YEARS: std::ops::RangeInclusive<i16> = 1971..=2999;

    /// Returns the date that is `days` later, or earlier if `days` is negative.
    pub fn plus_days(self, days: i32) -> Self {
        Self(
            self.0
                .saturating_add(jiff::SignedDuration::from_hours(24 * i64::from(days))),
        )
    }

    /// Returns the number of days from `earlier` to this date.
    pub fn days_since(self, earlier: Self) -> i32 {
        (self.0.duration_since(earlier.0).as_hours() / 24) as i32
    }
}

impl FromStr for LocalDate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse::<Date>() {
            Ok(date) if text.len() == 10 && Self::YEARS.contains(&date.year()) => Ok(Self(date)),
            _ => Err(format!(
                "\"{text:.40}\" is not a valid date; use a date such as \"2027-01-04\""
            )),
        }
    }
}

impl TryFrom<String> for LocalDate {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<LocalDate> for String {
    fn from(date: LocalDate) -> Self {
        date.to_string()
    }
}

impl fmt::Display for LocalDate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}
