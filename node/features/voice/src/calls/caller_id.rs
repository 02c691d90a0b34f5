//! Turns the carrier's information about a call into conversation attributes for routing rules and agents.

use call_control::{CallDetails, CallReport};
use policy::resources::VoiceLine;
use routing::command::Value;
use routing::limits::{ATTRIBUTE_KEY_MAX_BYTES, ATTRIBUTE_VALUE_MAX_BYTES};
use text::phone;

/// Returns the attributes for `report.details`. The header `X-Account-Id` becomes `sip_x_account_id`.
///
/// A header that is too long for an attribute is skipped, so that it cannot cause the call to be rejected.
pub(crate) fn attributes(report: &CallReport, line: &VoiceLine) -> Vec<(String, Value)> {
    let details = &report.details;
    let normalize = |number: String| match line.country.parse() {
        Ok(country) => phone::normalize_address(number, country),
        Err(_) => number,
    };
    let verdict = |passed| if passed { "passed" } else { "failed" }.to_owned();
    let standard = [
        ("caller_name", details.name.clone()),
        ("caller_withheld", details.withheld.then(|| "yes".to_owned())),
        ("caller_verification", details.verified.map(verdict)),
        ("forwarded_from", details.forwarded_from.clone().map(normalize)),
        ("forward_reason", details.forward_reason.clone()),
    ];
    let custom = (details.headers.iter())
        .filter(|(name, _)| line.sip_headers.iter().any(|pattern| matches(pattern, name)))
        .take(CallDetails::HEADERS_MAX)
        .map(|(name, value)| {
            let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            (format!("sip_{name}"), value.clone())
        });
    (standard.into_iter())
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .chain(custom)
        .filter(|(name, value)| name.len() <= ATTRIBUTE_KEY_MAX_BYTES && value.len() <= ATTRIBUTE_VALUE_MAX_BYTES)
        .map(|(name, value)| (name, Value::Text(value)))
        .collect()
}

/// Returns whether an entry of `sip_headers` matches a lowercase header name.
fn matches(pattern: &str, name: &str) -> bool {
    let pattern = pattern.to_ascii_lowercase();
    pattern == name || pattern.strip_suffix('*').is_some_and(|prefix| name.starts_with(prefix))
}
