//! Decides which differences between two contracts break a client of the older one.
//!
//! A node may accept more and send less than before. It may also send new fields, enum values and variants, because
//! clients must ignore those. Schemas are compared by name, because generated code uses the names.

use super::contract::{Contract, Facts, Item, LIMITS};

/// Whether clients send a value, receive it, or both.
#[derive(Clone, Copy)]
struct Usage {
    sent: bool,
    received: bool,
}

impl Usage {
    fn of(name: &str, item: &Item, member: &str) -> Self {
        let is_response = member.starts_with(|first: char| first.is_ascii_digit());
        let (sent, received) = match name.split(' ').next() {
            Some("operation") => (!is_response, is_response),
            Some("webhook") => (is_response, !is_response),
            _ => (item.members[""].contains("in"), item.members[""].contains("out")),
        };
        Self { sent, received }
    }
}

/// Describes each change from `old` to `new` that can break a client.
pub(super) fn breaking_changes(old: &Contract, new: &Contract) -> Vec<String> {
    let compare = |(name, old): (&String, &Item)| match new.items.get(name) {
        Some(new) => compare_items(name, old, new),
        None => vec![format!("{name}: removed")],
    };
    old.items.iter().flat_map(compare).collect()
}

fn compare_items(name: &str, old: &Item, new: &Item) -> Vec<String> {
    let mut breaks = Vec::new();
    let mut report = |member: &str, change: &str| match member {
        "" => breaks.push(format!("{name}: {change}")),
        _ => breaks.push(format!("{name}, {member}: {change}")),
    };
    for member in old.members.keys().filter(|member| !new.members.contains_key(*member)) {
        report(member, "removed");
    }
    for (member, after) in &new.members {
        let usage = Usage::of(name, old, member);
        let Some(before) = old.members.get(member) else {
            // A new optional object may have required fields.
            let parent = member.rsplit_once('.').map_or("", |(parent, _)| parent);
            if usage.sent && after.contains("required") && old.members.contains_key(parent) {
                report(member, "new and required");
            }
            continue;
        };
        for fact in before.difference(after).filter(|fact| loss_breaks(fact, usage)) {
            report(member, &format!("lost `{fact}`"));
        }
        for fact in after.difference(before).filter(|fact| gain_breaks(fact, before, usage)) {
            report(member, &format!("gained `{fact}`"));
        }
    }
    breaks
}

fn loss_breaks(fact: &str, usage: Usage) -> bool {
    match fact.split('=').next().unwrap_or_default() {
        "in" | "out" | "closed" => false,
        "required" => usage.received,
        "null" => usage.sent,
        key => !LIMITS.contains(&key),
    }
}

fn gain_breaks(fact: &str, before: &Facts, usage: Usage) -> bool {
    match (fact, fact.split_once('=')) {
        (_, Some((key, value))) if LIMITS.contains(&key) => usage.sent && !is_relaxed(key, value, before),
        // A generated client treats a status that it does not know as an error.
        (_, Some((key, _))) => key == "success",
        ("in" | "out", _) => false,
        ("required" | "closed", _) => usage.sent,
        // The remaining facts are types.
        _ => usage.received,
    }
}

/// Returns whether the limit `keyword` allows at least as much with the new `value` as it did before.
fn is_relaxed(keyword: &str, value: &str, before: &Facts) -> bool {
    let old = before
        .iter()
        .find_map(|fact| fact.strip_prefix(keyword)?.strip_prefix('=')?.parse::<f64>().ok());
    match (old, value.parse::<f64>()) {
        (Some(old), Ok(new)) if keyword.to_lowercase().contains("max") => new >= old,
        (Some(old), Ok(new)) if keyword.to_lowercase().contains("min") => new <= old,
        _ => false,
    }
}
