//! Remembers in each conversation the period in which an elapsed-time rule last ran there.
//!
//! A mark is part of the conversation's row, so it survives a failover, an eviction and a reopening. A conversation has at
//! most as many marks as its tenant had rules at one time.

use std::collections::BTreeSet;

use super::resource_of;
use crate::ids::{ConversationId, Millis};
use crate::platform::automation::{Cause, ElapsedSince, STATE_RULES_SINCE};
use crate::settings::resources::CheckpointSlot;
use crate::state::draft::Draft;
use crate::state::rows::conversation::Conversation;
use crate::state::{Tenant, digest};

/// Returns a number that edits do not change. A new rule with the name of a deleted one gets another.
fn key_of(tenant: &Tenant, rule: &str) -> Option<u64> {
    let created_after = tenant
        .checkpoint(&resource_of(rule), CheckpointSlot::Progress)?
        .begins_after;
    Some(digest::chain(created_after, &rule))
}

/// Records that `rule` has run in the period that began at `since_ms`.
pub(super) fn mark(tenant: &Tenant, row: &mut Conversation, rule: &str, since_ms: Millis) {
    let Some(key) = key_of(tenant, rule) else { return };
    let (marks, rules) = (&mut row.extension_mut().rule_marks, tenant.automation_rules());
    marks.retain(|(other, _)| *other != key);
    if marks.len() >= rules.len() {
        let existing: BTreeSet<u64> = rules.keys().filter_map(|name| key_of(tenant, name)).collect();
        marks.retain(|(other, _)| existing.contains(other));
    }
    marks.push((key, since_ms));
}

/// Keeps the enabled rules from running only because an imported conversation is old. Its other periods begin here.
pub(crate) fn mark_import(d: &Draft<'_>, row: &mut Conversation) {
    if d.version < STATE_RULES_SINCE {
        return;
    }
    let started_at_ms = row.started_at_ms;
    for (name, traits) in d.base().enabled_rule_traits() {
        if traits
            .age_ms
            .is_some_and(|age_ms| started_at_ms.saturating_add(age_ms) <= d.at_ms)
        {
            mark(d.base(), row, name, started_at_ms);
        }
    }
}

impl Tenant {
    /// Returns a function that tells whether `rule` is done with the period of a conversation that began at a given time.
    pub fn handled_periods<'a>(
        &'a self,
        rule: &str,
        since: ElapsedSince,
    ) -> impl Fn(ConversationId, Millis) -> bool + use<'a> {
        let (key, before_ms) = (key_of(self, rule), self.handled_before_ms(rule));
        // The last runs of log version 1 may be beyond the cursor, which no longer passes them. They sort after the events.
        let runs = self.stored.automation.runs.iter().rev();
        let runs = runs.map_while(|(cause, name)| match *cause {
            Cause::Elapsed {
                conversation, since_ms, ..
            } => Some((name == rule).then_some((conversation, since_ms))),
            Cause::Event(_) => None,
        });
        let unmarked: BTreeSet<(ConversationId, Millis)> = runs.flatten().collect();
        move |id: ConversationId, since_ms: Millis| {
            let row = self.stored.conversations.get(&id);
            // A handoff or a merge can move the start of a period back, which does not make it a new one.
            let is_marked = row.is_some_and(|row| {
                let mut marks = row.extension().rule_marks.iter();
                marks.any(|(other, marked_ms)| Some(*other) == key && since_ms <= *marked_ms)
            });
            // Version 1 counted from the customer's last message, and not from the oldest unanswered one.
            let old_since_ms = match (since, row) {
                (ElapsedSince::CustomerMessage, Some(row)) => {
                    since_ms.max(row.version_1_message_ms(self.responses_since_ms()))
                }
                _ => since_ms,
            };
            is_marked || old_since_ms < before_ms || unmarked.contains(&(id, old_since_ms))
        }
    }
}
