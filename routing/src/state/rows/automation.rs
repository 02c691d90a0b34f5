//! A tenant's progress in evaluating its automation rules.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::platform::automation::{Cause, Cursor, RuleState};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AutomationProgress {
    pub cursor: Cursor,
    pub rules: BTreeMap<String, RuleState>,
    /// The runs whose cause is beyond the cursor, each with its rule's name.
    pub runs: BTreeSet<(Cause, String)>,
    /// The feed items beyond the cursor that rules produced, as the last and the first number of each range.
    pub own_events: BTreeMap<u64, u64>,
}

impl AutomationProgress {
    pub(crate) fn advance(&mut self, to: Cursor) {
        let cursor = Cursor {
            event: self.cursor.event.max(to.event),
            at_ms: self.cursor.at_ms.max(to.at_ms),
        };
        self.cursor = cursor;
        self.runs.retain(|(cause, _)| !cursor.covers(*cause));
        self.own_events = self.own_events.split_off(&(cursor.event + 1));
    }

    /// Records that a rule was saved at `now`. An edit of an enabled rule keeps its pending events.
    pub(crate) fn save_rule(&mut self, name: &str, is_enabled: bool, now: Cursor) {
        if self.rules.values().all(|rule| rule.enabled_at.is_none()) {
            // The cursor stands still while no rule is enabled.
            self.advance(now);
        }
        let rule = self.rules.entry(name.to_owned()).or_default();
        rule.enabled_at = is_enabled.then_some(rule.enabled_at.unwrap_or(now));
    }

    pub(crate) fn is_own_event(&self, number: u64) -> bool {
        self.own_events
            .range(number..)
            .next()
            .is_some_and(|(_, first)| *first <= number)
    }
}
