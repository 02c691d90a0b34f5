//! Reads the machine-readable fields of delivery status notifications (RFC 3464 and RFC 6533), disposition
//! notifications (RFC 8098) and feedback reports (RFC 5965).

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use super::notice::addresses;
use super::{PART_MAX_BYTES, ReportKind};
use crate::phrases::{Phrases, keyword, truncate};
use crate::{Attachment, Message};

const STATUS_TYPES: Phrases = Phrases("delivery-status|disposition-notification|feedback-report");
/// A report should have one status part, but some servers also label their explanation as one.
const STATUS_PARTS_MAX: usize = 4;

static MESSAGE_ID: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?im-u)^[ \t>|]*(?:original-)?message-id:\s*<?([!-;=?-~]+@[!-;=?-~]+)").expect("the pattern is valid")
});

/// Unfolded field values by lowercase name.
type Group = BTreeMap<String, String>;

/// What a report says about one or more recipients.
pub(super) struct Outcome {
    pub kind: ReportKind,
    pub recipients: Vec<String>,
    /// Empty if the fields give no explanation.
    pub reason: String,
}

/// Returns the most important outcome in a report. Gateways that flatten MIME leave the fields in the `notice`.
pub(super) fn outcome(message: &Message, notice: &str) -> Option<Outcome> {
    let parts = message
        .attachments
        .iter()
        .filter(|part| STATUS_TYPES.occur_in(&part.media_type));
    let mut found: Vec<Group> = parts
        .take(STATUS_PARTS_MAX)
        .flat_map(|part| groups(&text_of(part)))
        .collect();
    if found.is_empty() {
        found = groups(notice);
        found.retain(|group| group.contains_key("final-recipient"));
    }
    let kind = found.iter().filter_map(kind_of).min()?;
    found.retain(|group| kind_of(group) == Some(kind));
    let mut reasons: Vec<&str> = found.iter().filter_map(diagnostic).collect();
    reasons.dedup();
    // The original recipient is the address that the sender knows. The final one may be where it forwards to.
    let names = ["original-recipient", "final-recipient", "original-rcpt-to"];
    let recipients = found
        .iter()
        .filter_map(|group| names.iter().find_map(|name| addresses(group.get(*name)?).next()));
    Some(Outcome {
        kind,
        recipients: recipients.collect(),
        reason: reasons.join("; "),
    })
}

/// Returns the message ID that a report states, or that of the email that it returns.
pub(super) fn original_message_id(message: &Message) -> Option<String> {
    let parts = message
        .attachments
        .iter()
        .filter(|part| part.media_type.starts_with("message/") || part.media_type.starts_with("text/"));
    let mut texts = parts
        .map(text_of)
        .chain([truncate(&message.text, PART_MAX_BYTES).into()]);
    texts.find_map(|text| MESSAGE_ID.captures(&text).map(|found| format!("<{}>", &found[1])))
}

fn text_of(part: &Attachment) -> Cow<'_, str> {
    String::from_utf8_lossy(&part.content[..part.content.len().min(PART_MAX_BYTES)])
}

/// Splits fields into one group per recipient. A repeated name also starts a group, as some servers omit the blank line.
fn groups(text: &str) -> Vec<Group> {
    let (mut groups, mut group, mut current) = (Vec::new(), Group::new(), String::new());
    let is_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.trim_end().chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    };
    for line in text.lines().chain([""]) {
        if line.trim().is_empty() {
            groups.push(std::mem::take(&mut group));
        } else if let Some((name, value)) = line.split_once(':').filter(|(name, _)| is_name(name)) {
            current = name.trim_end().to_ascii_lowercase();
            if group.contains_key(&current) {
                groups.push(std::mem::take(&mut group));
            }
            group.insert(current.clone(), value.trim().to_owned());
        } else if let Some(value) = group.get_mut(&current) {
            value.extend([" ", line.trim()]);
        }
    }
    groups.retain(|group| !group.is_empty());
    groups
}

fn kind_of(group: &Group) -> Option<ReportKind> {
    if group.contains_key("feedback-type") {
        return Some(ReportKind::Complaint);
    }
    if let Some(disposition) = group.get("disposition") {
        return Some(disposition_kind(&disposition.to_lowercase(), group));
    }
    match group.get("action").map(|action| keyword(action)).as_deref() {
        Some("failed" | "failure" | "expired") => Some(ReportKind::Failed),
        Some("delayed") => Some(ReportKind::Delayed),
        Some("delivered" | "deliverable" | "relayed" | "expanded") => Some(ReportKind::Delivered),
        _ => group.get("status")?.starts_with('5').then_some(ReportKind::Failed),
    }
}

fn disposition_kind(disposition: &str, group: &Group) -> ReportKind {
    let (mode, action) = disposition.split_once(';').unwrap_or(("", disposition));
    // Sieve's `reject` reports an automatic deletion (RFC 5429). Exchange reports the same when a person deletes a
    // delivered email unread.
    let is_by_person = mode.contains("manual-action") || group.contains_key("x-msexch-correlation-key");
    if action.contains("displayed") {
        ReportKind::Read
    } else if action.contains("deleted") && !is_by_person {
        ReportKind::Failed
    } else {
        ReportKind::Delivered
    }
}

/// Returns the diagnostic without its type, such as `smtp;`.
fn diagnostic(group: &Group) -> Option<&str> {
    let value = group.get("diagnostic-code")?;
    let typed = value.split_once(';').filter(|(kind, _)| !kind.trim().contains(' '));
    Some(typed.map_or(value.as_str(), |(_, text)| text).trim()).filter(|text| text.contains(char::is_alphabetic))
}
