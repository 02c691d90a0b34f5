//! Lints for SLA policies: invalid settings, policies that never apply and targets that contradict each other.

use routing::conditions::Conditions;
use routing::settings::Order;

use super::{FindingSubject, Linter, spot};

impl Linter<'_> {
    pub(super) fn slas(&mut self) {
        let policy = self.policy;
        for (index, sla) in policy.slas.iter().enumerate() {
            let at = |key| spot(FindingSubject::Sla(index), key);
            let earlier = &policy.slas[..index];
            if let Some((key, message)) = sla.validation_error() {
                self.error("sla_invalid", at(key), message);
            }
            if earlier.iter().any(|other| other.name == sla.name) {
                self.error("sla_invalid", at("name"), "another SLA policy has this name");
            }
            if sla.calendar.is_some_and(|id| !policy.calendars.contains_key(&id)) {
                self.error("unknown_calendar", at("calendar"), "the calendar does not exist");
            }
            if sla.queues().any(|id| !policy.queues.contains_key(&id)) {
                self.error(
                    "unknown_queue",
                    at("conditions"),
                    "a condition names a queue that does not exist",
                );
            }
            if let Some(other) = earlier.iter().find(|other| covers(&other.conditions, &sla.conditions)) {
                let message = format!(
                    "this policy never applies, because `{}` matches first; move it up",
                    other.name
                );
                self.warning("sla_unreachable", at(""), message);
            }
            if sla.resolution_ms.is_some() && sla.resolution_ms < sla.first_response_ms {
                let message = "the resolution target is shorter than the first response target";
                self.warning("sla_resolution_before_response", at("resolution"), message);
            }
        }
        for (id, queue) in &policy.queues {
            if queue.order == Order::NearestSlaBreach && policy.slas.is_empty() {
                let message = "there are no SLA policies, so the queue is served by priority and then by wait time";
                self.warning("sla_missing", spot(FindingSubject::Queue(*id), "order"), message);
            }
        }
    }
}

/// Returns whether `wider` evidently matches every conversation that `narrower` matches.
fn covers(wider: &Conditions, narrower: &Conditions) -> bool {
    wider.all.iter().all(|condition| narrower.all.contains(condition))
        && (wider.any.is_empty() || wider.any == narrower.any)
}
