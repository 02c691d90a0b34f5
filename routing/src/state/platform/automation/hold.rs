//! Withholds a new conversation from automatic assignment until the rules have been evaluated on it.
//!
//! The leader ends the hold with a command. If it does not, a timer does, so a failure of the rules cannot stop routing.

use crate::event::{Event, Receipt};
use crate::ids::{ConversationId, Millis};
use crate::platform::automation::{HOLD_MAX_MS, STATE_RULES_SINCE};
use crate::rejection::Rejection;
use crate::state::Tenant;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Conversation, Stage};

/// Holds the conversations that the command started or released from quarantine, if a rule may need to come first.
pub(crate) fn follow(d: &mut Draft<'_>) -> Result<(), Rejection> {
    let tenant = d.base();
    if d.version < STATE_RULES_SINCE || tenant.automation_rules().is_empty() {
        return Ok(());
    }
    let rows = d.changes.conversations.values().flatten();
    let waiting = rows.filter(|row| row.stage == Stage::Waiting).map(|row| row.id);
    let ids: Vec<ConversationId> = waiting.filter(|id| is_new(d, *id)).collect();
    if ids.is_empty() || !tenant.enabled_rule_traits().any(|(_, traits)| traits.precedes_routing) {
        return Ok(());
    }
    let due_ms = d.at_ms.saturating_add(HOLD_MAX_MS);
    for id in ids {
        let row = d.conversation_mut(id)?;
        row.set_alarm(Alarm::RuleHold, due_ms);
        move_preference_end(row, |until_ms| until_ms.saturating_add(HOLD_MAX_MS));
    }
    Ok(())
}

fn is_new(d: &Draft<'_>, id: ConversationId) -> bool {
    let is_start = |event: &Event| matches!(event, Event::Started { conversation, .. } if *conversation == id);
    match d.stored().conversations.get(&id) {
        Some(before) => before.triage().quarantine.is_some(),
        None => d.changes.events.iter().any(is_start),
    }
}

/// A preferred agent cannot take a held conversation, so the hold does not use up their time.
fn move_preference_end(row: &mut Conversation, to_ms: impl FnOnce(Millis) -> Millis) {
    if let Some(until_ms) = row.alarm(Alarm::PreferenceEnd) {
        row.set_alarm(Alarm::PreferenceEnd, to_ms(until_ms));
    }
}

/// Ends the holds of those conversations that have one.
pub(super) fn release(d: &mut Draft<'_>, ids: &[ConversationId]) -> Result<Receipt, Rejection> {
    for &id in ids {
        let Some(due_ms) = d.conversation(id).ok().and_then(|row| row.alarm(Alarm::RuleHold)) else {
            continue;
        };
        let unused_ms = due_ms.saturating_sub(d.at_ms);
        let row = d.conversation_mut(id)?;
        row.clear_alarm(Alarm::RuleHold);
        move_preference_end(row, |until_ms| until_ms.saturating_sub(unused_ms));
    }
    Ok(d.receipt())
}

/// Ends a hold whose timer has fired.
pub(crate) fn expire(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::RuleHold)?;
    release(d, &[id])?;
    Ok(d.receipt_for(id))
}

impl Tenant {
    /// Returns whether a conversation is withheld from agents until the rules have been evaluated on it.
    pub fn awaits_rules(&self, id: ConversationId) -> bool {
        self.stored.conversations.get(&id).is_some_and(|row| row.awaits_rules())
    }
}
