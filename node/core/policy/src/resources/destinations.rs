//! The phone numbers that a tenant pays to reach, by call or by message.

use serde::{Deserialize, Serialize};
use text::phone::written_forms;
use utoipa::ToSchema;

use super::voice_outbound::{is_e164, is_prefix};

/// The limits on what an account sends to phone numbers, as with SMS or WhatsApp. A reply to a number that has written to
/// the account is subject only to `blocked_destinations` and `replies_per_day`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SendingLimits {
    /// The prefixes of the phone numbers that the account may write to first. If empty, an SMS account may write to the
    /// numbers of its own country that are not premium-rate, and another account to any number.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 256, example = json!(["+8190", "+447"]))]
    pub allowed_destinations: Vec<String>,
    /// The prefixes of the phone numbers that get no messages, not even replies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 256, example = json!(["+1900"]))]
    pub blocked_destinations: Vec<String>,
    /// The number of messages other than replies that the account may send per day, across all nodes. Each SMS segment
    /// counts. Resets at midnight UTC. The default is 1,000 for SMS, and no limit for other accounts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 100_000_000)]
    pub messages_per_day: Option<u32>,
    /// The number of replies that the account may send per day, counted in the same way. Numbers that the account may not
    /// write to first get at most a tenth of them. The default for SMS is 500 per agent of the workspace and at least
    /// 10,000. Other accounts have no limit by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 100_000_000)]
    pub replies_per_day: Option<u32>,
}

impl SendingLimits {
    /// The log version from which an account can have limits. `Command::since` refuses them earlier.
    pub const SINCE: u16 = 2;

    /// Returns whether nothing is set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether the E.164 `number` is in `allowed_destinations`.
    pub fn allows(&self, number: &str) -> bool {
        is_allowed(&self.allowed_destinations, number)
    }

    /// Returns whether the E.164 `number` is in `blocked_destinations`.
    pub fn blocks(&self, number: &str) -> bool {
        is_blocked(&self.blocked_destinations, number)
    }

    pub(super) fn validation_error(&self) -> Option<(&'static str, String)> {
        prefix_error("sending_limits/allowed_destinations", &self.allowed_destinations)
            .or_else(|| prefix_error("sending_limits/blocked_destinations", &self.blocked_destinations))
    }
}

pub(super) fn is_allowed(allowed: &[String], number: &str) -> bool {
    is_e164(number) && has_prefix(allowed, number)
}

pub(super) fn is_blocked(blocked: &[String], number: &str) -> bool {
    !blocked.is_empty()
        && (has_prefix(blocked, number) || with_trunk_prefix(number).is_some_and(|form| has_prefix(blocked, &form)))
}

/// Returns `field` and the reason if one of its `prefixes` is malformed.
pub(super) fn prefix_error(field: &'static str, prefixes: &[String]) -> Option<(&'static str, String)> {
    let wrong = prefixes.iter().find(|prefix| !is_prefix(prefix))?;
    let reason = format!("invalid prefix `{wrong}`; use `+` followed by digits, such as +8190");
    Some((field, reason))
}

fn has_prefix(prefixes: &[String], number: &str) -> bool {
    prefixes.iter().any(|prefix| number.starts_with(prefix))
}

// People write `+4409` for the British 09 range. Only a trunk prefix that starts with 0 is unambiguous: Russia's 8 also
// starts area codes.
fn with_trunk_prefix(number: &str) -> Option<String> {
    let forms = written_forms(number);
    let calling_code = number.strip_suffix(forms.first()?.as_str())?;
    let national = forms.get(1).filter(|national| national.starts_with('0'))?;
    Some(format!("{calling_code}{national}"))
}
