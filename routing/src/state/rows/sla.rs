//! The stored data behind SLAs: a tenant's policies and business time, and what each conversation owes its customer.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::command::{Due, Timer};
use crate::ids::{CalendarId, ConversationId, Millis};
use crate::settings::SlaPolicy;
use crate::sla::business_time::Odometer;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TenantSlas {
    pub policies: Arc<Vec<SlaPolicy>>,
    /// The business time of each calendar. That of a deleted calendar stays until no clock refers to it.
    pub odometers: BTreeMap<CalendarId, Odometer>,
    pub review: Option<SlaReview>,
}

/// The progress of applying changed policies or calendars to the open conversations, in order of ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SlaReview {
    pub from: ConversationId,
    pub due_ms: Millis,
}

impl TenantSlas {
    pub(crate) fn timer(&self) -> Option<Due> {
        self.review.map(|SlaReview { from, due_ms }| Due {
            at_ms: due_ms,
            timer: Timer::SlaReview { from },
        })
    }
}

/// The reply that a person owes the customer. It is also tracked without an SLA, because one can apply later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum OwedResponse {
    First,
    Next,
    Nothing,
}
