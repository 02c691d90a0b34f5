//! Former names of configuration resource kinds, keys and values. Using a former name causes an error that gives the
//! current one.

/// The renamed configuration settings, as `(location in a tenant file, old name, new name)`. Duration keys are listed
/// without their `_ms` suffix.
///
/// In a location, `[]` marks a list, and a trailing `=` means that a value of the key was renamed. An empty location is
/// the top level, which holds the resource kinds.
const RENAMES: &[(&str, &str, &str)] = &[
    ("", "mask", "redaction_rule"),
    ("", "model", "llm_provider"),
    ("", "system", "integration"),
    ("", "telephone", "voice_line"),
    ("channel[]", "mail", "email"),
    ("channel[].email", "goes_on_with_chats", "email_continuity"),
    ("channel[].http", "hello", "verification"),
    ("channel[].http.signature", "by", "algorithm"),
    ("channel[].http.signature", "written", "format"),
    ("channel[].http.signature", "before", "signed_prefix"),
    ("channel[].http.receive", "file_then", "file_download_url"),
    ("channel[].http.receive", "file_from", "allowed_file_hosts"),
    ("channel[].http.receipts", "why", "reason"),
    ("channel[].http.send", "how", "encoding"),
    ("channel[].http.send", "taken", "success_when"),
    ("channel[].http.send", "repeats", "idempotent"),
    ("channel[].http.send", "text_messages", "sms"),
    ("channel[].push", "worker", "service_worker"),
    ("channel[].push", "services", "allowed_endpoints"),
    ("integration[]", "shows", "lookup"),
    ("integration[].lookup", "how", "encoding"),
    ("integration[].notes", "how", "encoding"),
    ("integration[].notes", "taken", "success_when"),
    ("flow[].steps[]", "hand_over", "handoff"),
    ("flow[].steps[]", "look_up", "http_request"),
    ("flow[].steps[].http_request", "how", "encoding"),
    ("flow[].steps[].http_request", "otherwise", "on_failure"),
    ("flow[].steps[].article", "otherwise", "on_no_match"),
    ("flow[].steps[].ask", "into", "save_to"),
    ("flow[].steps[].ask", "values", "type"),
    ("flow[].steps[].ask", "unless_known", "skip_if_known"),
    ("flow[].steps[].choose", "into", "save_to"),
    ("flow[].steps[].choose.options[]", "helped", "helpful"),
    ("bot[]", "people", "handoff_queue"),
    ("bot[]", "deadline", "timeout"),
    ("llm_provider[]", "deadline", "timeout"),
    ("assistant[]", "model", "llm_provider"),
    ("assistant[]", "angry_priority", "negative_sentiment_priority"),
    ("assistant[]", "labels_within", "classification_timeout"),
    ("assistant[]", "calls_per_day", "requests_per_day"),
    ("assistant[]", "hide", "redact"),
    ("redaction_rule[]", "instead", "replacement"),
    ("retention_rule[]", "keep_days", "retention_days"),
    ("canned_response[]", "place", "location"),
    ("customer_field[]", "values", "type"),
    ("tag[]", "retired", "archived"),
    ("voice_line[]", "callback_prefixes", "allowed_destinations"),
    ("campaign[]", "consent", "consent_field"),
    ("campaign[]", "from", "start_time"),
    ("campaign[]", "until", "end_time"),
    ("campaign[]", "answers_percent", "expected_reply_percent"),
    ("campaign[]", "answers_hours", "reply_window_hours"),
    ("survey[]", "later", "delayed"),
    ("survey[].delayed", "site", "base_url"),
    ("survey[].questions[]", "asks", "type"),
    ("widget[]", "shown", "visibility"),
    ("widget[]", "side", "position"),
    ("widget[]", "invitations", "proactive_messages"),
    ("widget[]", "notifies", "push_channel"),
    ("widget[].fields[]", "values", "type"),
    ("login", "provisioning_key", "scim_token"),
    ("login", "provisioning_key_env", "scim_token_env"),
    ("login", "hours", "session_hours"),
    ("routing", "zone", "time_zone"),
    ("routing", "repeat_window", "fcr_window"),
    ("routing.cross_queue=", "generalised_cmu", "generalized_cmu"),
    ("calendar[]", "zone", "time_zone"),
    ("queue[]", "answer_target", "sla_threshold"),
    ("queue[]", "choice", "assignment_method"),
    ("queue[]", "offers_at_once", "parallel_offers"),
    ("queue[]", "decline_exclude", "reoffer_delay"),
    ("queue[]", "timeouts_until_away", "auto_away_after_timeouts"),
    ("queue[]", "at_cap", "when_full"),
    ("queue[]", "offline_ends", "close_when_offline"),
    ("queue[]", "people", "handoff_queue"),
    ("queue[]", "ageing_step", "aging_step"),
    ("queue[].order=", "linear_ageing", "linear_aging"),
    ("queue[].when_full=", "refuse", "reject"),
    ("queue[].when_closed=", "refuse", "reject"),
    ("queue[].return_when_full=", "anybody", "any_agent"),
    ("queue[].return_when_full=", "wait_for_owner", "wait_for_assignee"),
    ("queue[].at_closing.then=", "later", "snooze"),
    ("agent[]", "may_pull", "can_self_assign"),
    ("agent[]", "supervisor", "role"),
    ("agent[]", "lease_hold", "disconnect_grace"),
];

/// Keys that exist only in tenant files. They are converted to other keys before schema validation, so no schema lists
/// them.
const FILE_ONLY: [&str; 2] = ["aging_step", "scim_token_env"];

/// Returns a "was renamed to" hint for an error message if `given` is the former name of one of the `known` names.
pub fn hint<'a>(given: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let stem = given.trim_end_matches("_ms");
    let known: Vec<&str> = known.into_iter().map(|name| name.trim_end_matches("_ms")).collect();
    let (_, _, new) = RENAMES
        .iter()
        .find(|(_, old, new)| *old == stem && (known.contains(new) || FILE_ONLY.contains(new)))?;
    let unit = &given[stem.len()..];
    Some(format!("`{given}` was renamed to `{new}{unit}`"))
}

#[cfg(test)]
mod tests {
    use routing::settings::QueueSettings;

    use super::*;
    use crate::schema_reader::{self, NoNames, json_tree};
    use crate::tenant_file::TenantFile;

    /// Parses a tenant file that uses `name` at the path `location`, and returns the validation errors.
    fn errors_with(location: &str, name: &str) -> String {
        let (path, mut toml) = match location.strip_suffix('=') {
            Some(path) => (path, format!("{name:?}")),
            None => (location, format!("{{ {name} = 0 }}")),
        };
        let (top, nested) = path.split_once('.').unwrap_or((path, ""));
        for key in nested.rsplit('.').filter(|key| !key.is_empty()) {
            toml = match key.strip_suffix("[]") {
                Some(key) => format!("{{ {key} = [{toml}] }}"),
                None => format!("{{ {key} = {toml} }}"),
            };
        }
        let entry = match top.strip_suffix("[]") {
            Some(kind) => format!("{kind} = [{}]", toml.replacen('{', "{ name = \"x\",", 1)),
            None if top.is_empty() => format!("{name} = []"),
            None => format!("{top} = {toml}"),
        };
        let file = format!("tenant = {{ name = \"t\" }}\n{entry}\n");
        let errors = TenantFile::parse("test.toml", &file, []).err();
        errors.map(|errors| errors.to_string()).unwrap_or_default()
    }

    #[test]
    fn every_old_name_is_rejected_with_its_replacement() {
        for (location, old, new) in RENAMES {
            let errors = errors_with(location, old);
            let expected = format!("`{old}` was renamed to `{new}`");
            assert!(errors.contains(&expected), "{location} {old}: {errors}");
            let errors = errors_with(location, new);
            assert!(!errors.contains("unknown"), "{location} {new}: {errors}");
        }
    }

    #[test]
    fn an_api_body_gets_the_new_name_with_its_unit() {
        let body = br#"{"name": "q", "answer_target_ms": 1, "return_when_full": {"wait_for_owner_ms": 1}}"#;
        let mut faults = Vec::new();
        let queue: Option<QueueSettings> = schema_reader::read(&json_tree(body).expect("JSON"), &NoNames, &mut faults);
        assert_eq!(queue, None);
        let hints: Vec<&str> = faults.iter().map(|fault| fault.right.as_str()).collect();
        assert_eq!(
            hints,
            [
                "`answer_target_ms` was renamed to `sla_threshold_ms`",
                "`wait_for_owner_ms` was renamed to `wait_for_assignee_ms`",
            ]
        );
    }

    #[test]
    fn an_old_name_is_not_explained_where_it_never_applied() {
        let errors = errors_with("queue[]", "mail");
        assert!(errors.contains("unknown field `mail`"), "{errors}");
        assert!(!errors.contains("renamed"), "{errors}");
    }
}
