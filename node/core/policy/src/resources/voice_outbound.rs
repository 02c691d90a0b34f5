//! The settings for calls that agents place: caller IDs and calling hours.

use routing::ids::QueueId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::time_zones::wait_for_window_ms;

/// The settings for calls that agents place on a voice line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OutboundCalling {
    /// The number that called parties see, in E.164 format, unless the call's queue has its own.
    #[schema(max_length = 16, example = "+81312345678")]
    pub caller_id: String,
    /// The queues that have their own caller ID. It also applies to their callbacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 200)]
    pub queues: Vec<QueueCallerId>,
    /// The hours in which customers may be called. If omitted, they may be called at any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calling_hours: Option<CallingHours>,
}

/// The caller ID of one queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct QueueCallerId {
    /// The queue.
    pub queue: QueueId,
    /// The number that called parties see, in E.164 format.
    #[schema(max_length = 16, example = "+81312345679")]
    pub caller_id: String,
}

/// The hours in which customers may be called, in their own time zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CallingHours {
    /// The earliest time of day, as `HH:MM`.
    #[schema(pattern = "^([01][0-9]|2[0-3]):[0-5][0-9]$", example = "09:00")]
    pub start_time: String,
    /// The time of day from which no more calls are placed, as `HH:MM`.
    #[schema(pattern = "^([01][0-9]|2[0-3]):[0-5][0-9]$", example = "20:00")]
    pub end_time: String,
    /// The days of the week, from 1 (Monday) to 7 (Sunday). Empty means every day.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 7)]
    pub days: Vec<u16>,
    /// The IANA time zone of customers who have none of their own and match none of `regions`.
    #[schema(min_length = 1, max_length = 64, example = "Asia/Tokyo")]
    pub time_zone: String,
    /// The time zones of number ranges. The longest matching prefix applies. If it is listed with several time zones,
    /// a call must be within the hours in all of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 500)]
    pub regions: Vec<CallingRegion>,
}

/// The time zone of a range of phone numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CallingRegion {
    /// The start of the numbers in E.164 format.
    #[schema(max_length = 16, example = "+1415")]
    pub prefix: String,
    /// The IANA time zone.
    #[schema(min_length = 1, max_length = 64, example = "America/Los_Angeles")]
    pub time_zone: String,
}

/// Returns whether `text` is a `+` followed by digits.
pub(super) fn is_prefix(text: &str) -> bool {
    (text.strip_prefix('+')).is_some_and(|digits| !digits.is_empty() && digits.bytes().all(|it| it.is_ascii_digit()))
}

/// Returns whether `text` has the form and length of an E.164 number.
pub(super) fn is_e164(text: &str) -> bool {
    is_prefix(text) && (8..=16).contains(&text.len())
}

impl OutboundCalling {
    /// Returns the caller ID of `queue`, if it has its own.
    pub fn queue_caller_id(&self, queue: QueueId) -> Option<&str> {
        let found = self.queues.iter().find(|it| it.queue == queue);
        found.map(|it| it.caller_id.as_str())
    }

    pub(super) fn validation_error(&self) -> Option<(&'static str, String)> {
        let invalid = |number| format!("invalid caller ID `{number}`; use E.164 format, such as +81312345678");
        if !is_e164(&self.caller_id) {
            return Some(("outbound/caller_id", invalid(&self.caller_id)));
        }
        for (index, entry) in self.queues.iter().enumerate() {
            if !is_e164(&entry.caller_id) {
                return Some(("outbound/queues", invalid(&entry.caller_id)));
            }
            if self.queues[..index].iter().any(|it| it.queue == entry.queue) {
                return Some(("outbound/queues", "list each queue only once".to_owned()));
            }
        }
        self.calling_hours.as_ref()?.validation_error()
    }
}

impl CallingHours {
    /// Returns the time zones that an E.164 number may be in. The list is never empty.
    pub fn zones_of(&self, number: &str) -> Vec<&str> {
        let matching = self.regions.iter().filter(|it| number.starts_with(&it.prefix));
        let Some(longest) = matching.clone().map(|it| it.prefix.len()).max() else {
            return vec![&self.time_zone];
        };
        let best = matching.filter(|it| it.prefix.len() == longest);
        best.map(|it| it.time_zone.as_str()).collect()
    }

    /// Returns the milliseconds until the hours begin in `zone`, or 0 if `now_ms` is within them.
    ///
    /// # Errors
    /// Returns a message if the time zone is unknown or the hours are malformed.
    pub fn waits_ms(&self, zone: &str, now_ms: u64) -> Result<u64, String> {
        wait_for_window_ms(&self.start_time, &self.end_time, &self.days, zone, now_ms)
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if self.start_time >= self.end_time {
            let reason = "`end_time` must be after `start_time`";
            return Some(("outbound/calling_hours/end_time", reason.to_owned()));
        }
        if !self.days.iter().all(|day| (1..=7).contains(day)) {
            let reason = "use numbers from 1 (Monday) to 7 (Sunday)";
            return Some(("outbound/calling_hours/days", reason.to_owned()));
        }
        if let Err(reason) = self.waits_ms(&self.time_zone, 0) {
            return Some(("outbound/calling_hours/time_zone", reason));
        }
        let reason = self.regions.iter().find_map(|it| match is_prefix(&it.prefix) {
            true => self.waits_ms(&it.time_zone, 0).err(),
            false => Some(format!("invalid prefix `{}`; use `+` followed by digits", it.prefix)),
        });
        Some(("outbound/calling_hours/regions", reason?))
    }
}
