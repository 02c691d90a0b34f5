//! The hard rules and the preferences of an agent.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The resolution of generated shifts and breaks, in minutes.
pub(super) const SLOT_MINUTES: u32 = 15;
/// The longest shift that a contract can allow, in minutes.
pub(super) const LONGEST_SHIFT: u32 = 16 * 60;
/// The longest run of working days that a contract can allow.
pub(super) const LONGEST_RUN: u32 = 14;

/// The hard rules for an agent's shifts. Days and times of day are in the agent's time zone, and a shift belongs to the
/// day on which it starts. Durations are elapsed time, also when daylight saving time changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Contract {
    /// The minimum paid minutes per week. Each day with time off lowers it by one working day's share.
    pub min_weekly_minutes: u32,
    /// The maximum paid minutes per week. Unpaid breaks do not count.
    pub max_weekly_minutes: u32,
    /// The shortest shift, including breaks. A multiple of 15, at least 60.
    pub min_shift_minutes: u32,
    /// The longest shift, including breaks. A multiple of 15, at most 960.
    pub max_shift_minutes: u32,
    /// The earliest start of a shift, in minutes after midnight. A multiple of 15.
    pub earliest_start_minute: u32,
    /// The latest start of a shift, in minutes after midnight, at most 1439. The shift may end on the next day.
    pub latest_start_minute: u32,
    /// The step between the start times and between the lengths of generated shifts: 15, 30 or 60.
    pub step_minutes: u32,
    /// The days on which a shift may start, from 1 (Monday) to 7 (Sunday).
    #[schema(value_type = Vec<u32>)]
    pub weekdays: Vec<u8>,
    /// The maximum number of working days per week, from 1 to 7.
    pub max_days_per_week: u32,
    /// The maximum number of consecutive working days, from 1 to 14. It also applies across weeks.
    pub max_consecutive_days: u32,
    /// The minimum number of consecutive days off, from 1 to 6. It also applies across weeks.
    pub min_consecutive_days_off: u32,
    /// The minimum time between the end of a shift and the start of the next, at most 2880.
    pub min_rest_minutes: u32,
    /// Up to 8 breaks, in order. Their windows must not overlap.
    pub breaks: Vec<BreakRule>,
}

/// A break that every shift of a certain length must have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BreakRule {
    /// The length of the break. A multiple of 5.
    pub minutes: u32,
    /// Whether the break counts toward the weekly hours.
    pub paid: bool,
    /// The length of the shortest shift that has this break.
    #[serde(default)]
    pub min_shift_minutes: u32,
    /// The earliest start of the break, in minutes after the start of the shift. A multiple of 15.
    pub earliest_after_minutes: u32,
    /// The latest start of the break, in minutes after the start of the shift. A multiple of 15.
    pub latest_after_minutes: u32,
}

/// An agent's wishes, in the agent's time zone. Coverage takes precedence over them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ShiftPreferences {
    /// The preferred days off, from 1 (Monday) to 7 (Sunday).
    #[schema(value_type = Vec<u32>)]
    pub days_off: Vec<u8>,
    /// The preferred start of a shift, in minutes after midnight.
    #[schema(maximum = 1439)]
    pub start_minute: Option<u32>,
}

/// A field whose value cannot be used for scheduling.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{field}` {message}")]
pub struct InvalidField {
    /// The path of the field, such as `breaks[1].minutes`.
    pub field: String,
    /// What is required of the value, such as "must be from 1 to 7".
    pub message: String,
}

impl InvalidField {
    pub(super) fn unless(valid: bool, field: &str, message: &str) -> Result<(), Self> {
        match valid {
            true => Ok(()),
            false => Err(Self {
                field: field.to_owned(),
                message: message.to_owned(),
            }),
        }
    }

    pub(super) fn within(mut self, parent: &str) -> Self {
        self.field = format!("{parent}.{}", self.field);
        self
    }
}

fn in_range(field: &str, value: u32, min: u32, max: u32, step: u32) -> Result<(), InvalidField> {
    let message = match step {
        1 => format!("must be from {min} to {max}"),
        _ => format!("must be a multiple of {step} from {min} to {max}"),
    };
    InvalidField::unless(
        (min..=max).contains(&value) && value.is_multiple_of(step),
        field,
        &message,
    )
}

fn valid_weekdays(field: &str, days: &[u8]) -> Result<(), InvalidField> {
    let distinct = (1..=7).filter(|day| days.contains(day)).count();
    InvalidField::unless(
        distinct == days.len(),
        field,
        "must list different days from 1 (Monday) to 7 (Sunday)",
    )
}

impl Default for Contract {
    /// Returns a contract for up to five shifts of eight paid hours, at any time of any day.
    fn default() -> Self {
        let rule = |minutes, paid, min_shift_minutes, earliest_after_minutes, latest_after_minutes| BreakRule {
            minutes,
            paid,
            min_shift_minutes,
            earliest_after_minutes,
            latest_after_minutes,
        };
        Self {
            min_weekly_minutes: 0,
            max_weekly_minutes: 2400,
            min_shift_minutes: 510,
            max_shift_minutes: 510,
            earliest_start_minute: 0,
            latest_start_minute: 1425,
            step_minutes: 30,
            weekdays: (1..=7).collect(),
            max_days_per_week: 5,
            max_consecutive_days: 6,
            min_consecutive_days_off: 1,
            min_rest_minutes: 660,
            breaks: vec![
                rule(15, true, 240, 90, 150),
                rule(30, false, 360, 210, 300),
                rule(15, true, 480, 375, 435),
            ],
        }
    }
}

impl Contract {
    /// Checks the documented range of each field. Valid rules can still conflict with each other.
    ///
    /// # Errors
    ///
    /// Returns the first field that is out of range.
    pub fn validate(&self) -> Result<(), InvalidField> {
        in_range("max_weekly_minutes", self.max_weekly_minutes, 0, 7 * 1440, 1)?;
        in_range(
            "min_weekly_minutes",
            self.min_weekly_minutes,
            0,
            self.max_weekly_minutes,
            1,
        )?;
        in_range(
            "max_shift_minutes",
            self.max_shift_minutes,
            60,
            LONGEST_SHIFT,
            SLOT_MINUTES,
        )?;
        in_range(
            "min_shift_minutes",
            self.min_shift_minutes,
            60,
            self.max_shift_minutes,
            SLOT_MINUTES,
        )?;
        in_range("latest_start_minute", self.latest_start_minute, 0, 1439, 1)?;
        in_range(
            "earliest_start_minute",
            self.earliest_start_minute,
            0,
            self.latest_start_minute,
            SLOT_MINUTES,
        )?;
        InvalidField::unless(
            [15, 30, 60].contains(&self.step_minutes),
            "step_minutes",
            "must be 15, 30 or 60",
        )?;
        InvalidField::unless(!self.weekdays.is_empty(), "weekdays", "must list at least one day")?;
        valid_weekdays("weekdays", &self.weekdays)?;
        in_range("max_days_per_week", self.max_days_per_week, 1, 7, 1)?;
        in_range("max_consecutive_days", self.max_consecutive_days, 1, LONGEST_RUN, 1)?;
        in_range("min_consecutive_days_off", self.min_consecutive_days_off, 1, 6, 1)?;
        in_range("min_rest_minutes", self.min_rest_minutes, 0, 2880, 1)?;
        InvalidField::unless(self.breaks.len() <= 8, "breaks", "must list at most 8 breaks")?;
        let mut free_from = SLOT_MINUTES;
        for (index, rule) in self.breaks.iter().enumerate() {
            rule.validate(free_from, self.min_shift_minutes)
                .map_err(|error| error.within(&format!("breaks[{index}]")))?;
            free_from = rule.latest_after_minutes + rule.minutes;
        }
        Ok(())
    }
}

impl BreakRule {
    fn validate(&self, free_from: u32, shortest_shift: u32) -> Result<(), InvalidField> {
        let earliest = self.earliest_after_minutes;
        in_range("minutes", self.minutes, 5, 360, 5)?;
        in_range(
            "earliest_after_minutes",
            earliest,
            free_from,
            LONGEST_SHIFT,
            SLOT_MINUTES,
        )?;
        in_range(
            "latest_after_minutes",
            self.latest_after_minutes,
            earliest,
            LONGEST_SHIFT,
            SLOT_MINUTES,
        )?;
        let fits = earliest + self.minutes <= self.min_shift_minutes.max(shortest_shift);
        InvalidField::unless(
            fits,
            "min_shift_minutes",
            "must be long enough for the break to end within the shift",
        )
    }
}

impl ShiftPreferences {
    /// Checks the documented range of each field.
    ///
    /// # Errors
    ///
    /// Returns the first field that is out of range.
    pub fn validate(&self) -> Result<(), InvalidField> {
        valid_weekdays("days_off", &self.days_off)?;
        in_range("start_minute", self.start_minute.unwrap_or(0), 0, 1439, 1)
    }
}
