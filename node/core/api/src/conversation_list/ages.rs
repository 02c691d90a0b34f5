//! The filters that are relative to the present, such as "no activity for three days".
//!
//! The present moves in steps. All lists and counts with the same filter then have the same bounds, and share the matches
//! that the replica maintains for them. A watch loads once per step.

use std::time::Duration;

use engine::query::SearchCriteria;
use routing::ids::Millis;
use runtime::clock::now_ms;

use super::ConversationListParams;

const STEP_MS: Millis = 600_000;
const HOUR_MS: Millis = 3_600_000;

/// Returns the start of the current step, in Unix milliseconds.
pub(crate) fn present_ms() -> Millis {
    now_ms() / STEP_MS * STEP_MS
}

/// Returns the time until the step after `present_ms`, plus up to `spread` so that watches do not all load at once.
pub(crate) fn until_next_step(present_ms: Millis, spread: Duration) -> Duration {
    Duration::from_millis((present_ms + STEP_MS).saturating_sub(now_ms())) + spread.mul_f32(rand::random())
}

impl ConversationListParams {
    /// Returns whether the matches change with time alone.
    pub(crate) fn has_ages(&self) -> bool {
        self.started_within_hours.is_some() || self.closed_within_hours.is_some() || self.idle_hours.is_some()
    }

    /// Narrows the time bounds of `criteria` to the ages as of `present_ms`.
    pub(super) fn apply_ages(&self, criteria: &mut SearchCriteria, present_ms: Millis) {
        let ago = |hours: Option<u16>| hours.map(|hours| present_ms.saturating_sub(Millis::from(hours) * HOUR_MS));
        criteria.started.from_ms = criteria.started.from_ms.max(ago(self.started_within_hours));
        criteria.closed.from_ms = criteria.closed.from_ms.max(ago(self.closed_within_hours));
        criteria.updated.until_ms = criteria.updated.until_ms.into_iter().chain(ago(self.idle_hours)).min();
    }
}
