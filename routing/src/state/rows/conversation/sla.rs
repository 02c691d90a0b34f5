//! The SLA fields of a conversation's row.

use super::{Alarm, Conversation};
use crate::ids::Millis;
use crate::sla::{ConversationSla, SlaMetric};

impl Conversation {
    pub(crate) fn sla(&self) -> Option<&ConversationSla> {
        self.tracking.sla.as_deref()
    }

    /// Makes sure that the SLA timer fires no later than `due_ms`.
    ///
    /// The timer is never postponed. It fires early, finds nothing to do and is set again, which is much cheaper than
    /// moving it with every message of a chat.
    pub(crate) fn arm_sla_timer(&mut self, due_ms: Millis) {
        if self.alarm(Alarm::Sla).is_none_or(|armed_ms| due_ms < armed_ms) {
            self.set_alarm(Alarm::Sla, due_ms);
        }
    }

    /// Returns whether the SLA differs from that of `before` in a way that must be pushed to clients. It is not pushed
    /// when a message merely starts or stops the next response clock, which would double the traffic of a chat.
    pub(super) fn shows_sla_change(&self, before: &Self) -> bool {
        match (before.sla(), self.sla()) {
            (Some(old), Some(new)) if self.tracking.extended.owed != before.tracking.extended.owed => {
                let differs = |metric| metric != SlaMetric::NextResponse && old.clock(metric) != new.clock(metric);
                old.policy != new.policy || SlaMetric::ALL.into_iter().any(differs)
            }
            (old, new) => old != new,
        }
    }
}
