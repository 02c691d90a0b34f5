//! Rejects replayed webhook requests by their signed timestamp.

use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use policy::mapping::Mapping;
use policy::resources::{Signature, variables};
use runtime::http_client::{TemplateVars, expression};
use serde_json::Value;

const DEFAULT_TOLERANCE_S: u32 = 300;
/// Unix times of at least this value are in milliseconds. In seconds, it is a date in the year 5138.
const MILLISECONDS_FROM: u64 = 100_000_000_000;

enum Source {
    /// The `timestamp` setting.
    Expression(Box<Mapping>),
    /// The names in `signed_prefix` that denote a time, so that omitting `timestamp` does not disable the check.
    Names(Vec<String>),
}

/// The timestamp check of a signature scheme.
pub(super) struct Freshness {
    source: Source,
    tolerance_s: u64,
}

impl Freshness {
    pub(super) fn new(signature: &Signature) -> Result<Self, String> {
        let source = match &signature.timestamp {
            Some(text) => Source::Expression(Box::new(expression(text, &variables::CALL)?)),
            None => {
                let prefix = signature.signed_prefix.as_deref().unwrap_or_default();
                let names = prefix.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '-' | '_'));
                Source::Names(names.filter(|name| denotes_time(name)).map(str::to_owned).collect())
            }
        };
        Ok(Self {
            source,
            tolerance_s: signature.tolerance_s.unwrap_or(DEFAULT_TOLERANCE_S).into(),
        })
    }

    /// Returns whether the request's timestamp is within the tolerance of `now_s`, or the scheme has no timestamp.
    pub(super) fn accepts(&self, request: &TemplateVars<'_>, now_s: u64) -> bool {
        let is_fresh = |value: &Value| unix_seconds(value).is_some_and(|at_s| at_s.abs_diff(now_s) <= self.tolerance_s);
        match &self.source {
            Source::Expression(timestamp) => timestamp.of(request).is_ok_and(|value| is_fresh(&value)),
            // Every occurrence must be fresh, or an unsigned parameter could stand in for the signed header.
            Source::Names(names) => request
                .iter()
                .filter(|(variable, _)| *variable != "secrets")
                .flat_map(|&(_, values)| names.iter().filter_map(move |name| values.get(name)))
                .all(is_fresh),
        }
    }
}

fn denotes_time(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name.contains("timestamp") || matches!(name.rsplit(['-', '_']).next(), Some("time" | "ts" | "date" | "at"))
}

/// Parses a Unix time in seconds or milliseconds, an RFC 3339 time or an HTTP date.
fn unix_seconds(value: &Value) -> Option<u64> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    if let Ok(number) = text.split('.').next()?.parse::<u64>() {
        return Some(if number < MILLISECONDS_FROM {
            number
        } else {
            number / 1_000
        });
    }
    let time = text
        .parse::<Timestamp>()
        .or_else(|_| DateTimeParser::new().parse_timestamp(&text));
    u64::try_from(time.ok()?.as_second()).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NOW_S: u64 = 1_700_000_000;

    fn accepts(settings: &Value, headers: &Value, query: &Value) -> bool {
        let signature: Signature = serde_json::from_value(settings.clone()).unwrap();
        let request = [("headers", headers), ("query", query)];
        Freshness::new(&signature).unwrap().accepts(&request, NOW_S)
    }

    #[test]
    fn a_signed_timestamp_header_is_checked_without_a_setting() {
        let settings = json!({"header": "x-signature", "secret": "s", "signed_prefix": "headers['x-timestamp'] + ':'"});
        let fresh_parameter = json!({"x-timestamp": NOW_S.to_string()});
        for (timestamp, is_accepted) in [
            ("1699999700", true),
            ("1700000300", true),
            ("1700000000123", true),
            ("2023-11-14T22:13:20Z", true),
            ("Tue, 14 Nov 2023 22:13:20 GMT", true),
            ("1699999699", false),
            ("1700000301", false),
            ("soon", false),
        ] {
            let headers = json!({"x-timestamp": timestamp});
            assert_eq!(
                accepts(&settings, &headers, &fresh_parameter),
                is_accepted,
                "{timestamp}"
            );
        }
    }

    #[test]
    fn a_configured_timestamp_is_required_and_has_its_own_tolerance() {
        let settings = json!({"header": "x-signature", "secret": "s", "timestamp": "query.t", "tolerance_s": 10});
        assert!(accepts(&settings, &json!({}), &json!({"t": "1699999990"})));
        assert!(!accepts(&settings, &json!({}), &json!({"t": "1699999989"})));
        assert!(!accepts(&settings, &json!({}), &json!({})));
    }
}
