//! The counters and sums that make up a row of metrics.

use serde::{Deserialize, Serialize};

use super::{Histogram, Load};

/// Defines a struct of `u64` counters, along with its `add`, `subtract` and `list` methods. Generating them from one
/// field list ensures that no method misses a field.
macro_rules! sums {
    ($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $field:ident,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        pub struct $name {
            $($(#[$field_doc])* pub $field: u64,)+
        }

        impl $name {
            /// Adds each counter of `other` to the matching counter of `self`, saturating on overflow.
            pub fn add(&mut self, other: &Self) {
                $(self.$field = self.$field.saturating_add(other.$field);)+
            }

            /// Subtracts each counter of `other` from the matching counter of `self`, stopping at 0.
            pub fn subtract(&mut self, other: &Self) {
                $(self.$field = self.$field.saturating_sub(other.$field);)+
            }

            /// Returns each counter as (field name, value), in declaration order.
            pub fn list(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($field), self.$field)),+].into_iter()
            }
        }
    };
}

sums! {
    /// Counters for customers' waits for an agent's first reply. Each wait counts in the 15-minute interval in which it
    /// began.
    Visits {
        /// The number of conversations that started waiting.
        arrived,
        /// The number of waiting conversations that were moved in from another queue.
        moved_in,
        /// The number of waiting conversations that were moved to another queue.
        moved_out,
        /// The number of conversations that were snoozed while waiting. They count as arrivals again when the snooze
        /// ends.
        snoozed,
        /// The number of conversations that received a first reply from an agent.
        answered,
        /// The number of conversations that were answered within the queue's `sla_threshold_ms`. The wait is measured
        /// until assignment to the agent who replied.
        answered_within,
        /// The number of conversations whose customer left before an agent replied.
        abandoned,
        /// The number of conversations that were abandoned within the queue's `sla_threshold_ms`.
        abandoned_within,
        /// The number of conversations that were abandoned sooner than the queue's `short_abandon_ms`. They are
        /// included in `abandoned`.
        short_abandoned,
        /// The number of conversations whose customer never responded to the agent's first message. They are included
        /// in `answered`.
        silent_abandoned,
        /// The number of conversations that were closed as offline messages because the queue was full or closed. They
        /// are excluded from the queue's incoming (offered) volume.
        offline,
        /// The number of conversations that an agent, a supervisor or an escalation closed before they were answered.
        canceled,
        /// The total time that answered conversations waited, in milliseconds. Each wait is measured until assignment
        /// to the agent who replied.
        answered_wait_ms,
        /// The total wait of abandoned conversations until the customer left, in milliseconds.
        abandoned_wait_ms,
        /// The number of answered conversations that had a wait estimate.
        estimated,
        /// The number of answered conversations that waited no longer than their median (P50) estimate.
        within_p50,
        /// The number of answered conversations that waited no longer than their 90th percentile (P90) estimate.
        within_p90,
    }
}

sums! {
    /// Counters for offers, assignments and resolutions. Each is counted in the 15-minute interval in which it happened
    /// or ended.
    Work {
        /// The number of offers made to agents. A conversation that is offered to several agents counts once for each.
        offers_made,
        /// The number of offers that agents accepted.
        offers_accepted,
        /// The number of offers that agents declined.
        offers_declined,
        /// The number of offers that timed out without a response.
        offers_expired,
        /// The number of offers that were withdrawn before the agent responded.
        offers_withdrawn,
        /// The number of offers that ended because another agent accepted first.
        offers_taken,
        /// The number of offers and assignments that were chosen by batch matching.
        batched,
        /// The total improvement in match score from pairing conversations with agents in batches instead of one at a
        /// time.
        batch_gain,
        /// The number of times that a conversation was assigned to an agent, whether by offer, self-assignment, manual
        /// assignment or transfer.
        assignments,
        /// The sum of the required and preferred skill levels of the assigned conversations.
        levels_asked,
        /// The total of the requested skill levels that the assigned agents met. For each skill, it adds the lower of
        /// the agent's level and the requested level.
        levels_met,
        /// The number of assignments that were completed, either by a transfer or by closing the conversation and
        /// finishing any wrap-up.
        handled,
        /// The total time for which finished assignments were active (not paused or in wrap-up), in milliseconds.
        talk_ms,
        /// The total time for which finished assignments were paused, in milliseconds.
        hold_ms,
        /// The total time that finished assignments spent in wrap-up, in milliseconds.
        wrap_ms,
        /// The total talk and wrap-up time, adjusted for concurrency: while an agent has k conversations, each accrues
        /// 1/k of the elapsed time. The unit is 1/[`super::ATTENTION_ONE`] ms.
        attention,
        /// The number of assignments that were requeued because the agent did not reply, disconnected, signed out or
        /// had no capacity to resume.
        requeued,
        /// The number of assignments that ended by reassignment, for example when a supervisor chose another agent.
        reassigned,
        /// The number of cold transfers, in which the conversation returned to a queue to wait for its next agent.
        transferred_cold,
        /// The number of warm transfers, in which an agent who had already joined the conversation took it over.
        transferred_warm,
        /// The number of times that a waiting conversation's skill requirements were relaxed.
        relaxed,
        /// The number of times that a tier of backup agents (overflow ring) became eligible for a waiting conversation.
        rings_opened,
        /// The number of first replies that agents sent to customers. Divide `first_reply_ms` by it to get the mean
        /// first reply time.
        replied,
        /// The total time from a customer's arrival to the first agent reply, in milliseconds. Time spent snoozed or
        /// waiting outside business hours is excluded.
        first_reply_ms,
        /// The number of conversations that were closed, except as spam or duplicates. A reopened conversation counts
        /// again when it is closed, but a closure that staff undid does not count.
        closed,
        /// The number of conversations that were closed as resolved after an agent replied.
        resolved_by_agent,
        /// The number of conversations that were closed as resolved without an agent's reply.
        resolved_without_agent,
        /// The total time from start to resolution, in milliseconds. Time spent snoozed, closed or waiting outside
        /// business hours is excluded.
        resolution_ms,
        /// The number of conversations resolved in this interval whose customer made contact again within the tenant's
        /// `fcr_window_ms`.
        repeated,
        /// The number of customer satisfaction (CSAT) ratings received.
        ratings,
        /// The number of ratings of 4 or 5.
        satisfied,
        /// The sum of all ratings, each from 1 to 5.
        rating_sum,
    }
}

sums! {
    /// Totals of how agents spent their time and capacity.
    AgentTime {
        /// The time spent signed in, including the grace period after a disconnection, in milliseconds.
        signed_in_ms,
        /// The time spent with the presence status `available`, in milliseconds.
        available_ms,
        /// The time spent on at least one conversation (assigned, in wrap-up, consulting or in a conference), in
        /// milliseconds.
        handling_ms,
        /// The time spent available without any conversation, in milliseconds.
        idle_ms,
        /// The number of concurrent conversations integrated over time, in milliseconds. Two conversations for one
        /// second add 2,000.
        concurrency_ms,
        /// The capacity units in use, multiplied by the milliseconds for which they were used. Includes capacity
        /// reserved by outstanding offers.
        used_unit_ms,
        /// The capacity units that agents provided, multiplied by the time in milliseconds. Available agents count with
        /// their full capacity. For other agents, only the capacity in use counts.
        offered_unit_ms,
    }
}

/// One row of metrics: all counters and histograms for one queue, agent or tenant over one time span.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metrics {
    /// Counters for the customers who began to wait for an agent's first reply in this time span.
    pub visits: Visits,
    /// Counters for the offers, assignments and resolutions in this time span.
    pub work: Work,
    /// Totals of the agents' signed-in, handling and idle time.
    pub time: AgentTime,
    /// The longest wait of an answered or abandoned conversation, in milliseconds.
    pub wait_max_ms: u64,
    /// The distribution of the wait times of answered conversations.
    pub waits: Histogram,
    /// The distribution of the times to the first agent reply.
    pub first_replies: Histogram,
    /// The distribution of handle times (talk, hold and wrap-up) of assignments that were closed or transferred.
    pub handle_times: Histogram,
    /// The distribution of the times from a conversation's start to its resolution.
    pub resolutions: Histogram,
    /// The data of the intraday report.
    pub load: Load,
}

impl Metrics {
    /// Merges `other` into this row. Counters and histograms are summed, and the longer maximum wait is kept.
    pub fn add(&mut self, other: &Self) {
        self.visits.add(&other.visits);
        self.work.add(&other.work);
        self.time.add(&other.time);
        self.wait_max_ms = self.wait_max_ms.max(other.wait_max_ms);
        self.waits.add(&other.waits);
        self.first_replies.add(&other.first_replies);
        self.handle_times.add(&other.handle_times);
        self.resolutions.add(&other.resolutions);
        self.load.add(&other.load);
    }

    /// Takes back metrics that were added earlier, except for [`Self::load`].
    ///
    /// A maximum cannot be taken back, so the longest wait becomes an upper bound that the remaining waits allow.
    pub fn subtract(&mut self, other: &Self) {
        self.visits.subtract(&other.visits);
        self.work.subtract(&other.work);
        self.time.subtract(&other.time);
        self.waits.subtract(&other.waits);
        self.first_replies.subtract(&other.first_replies);
        self.handle_times.subtract(&other.handle_times);
        self.resolutions.subtract(&other.resolutions);
        let answered_ms = self.waits.percentile_ms(100).unwrap_or(0);
        self.wait_max_ms = self.wait_max_ms.min(answered_ms.max(self.visits.abandoned_wait_ms));
    }
}
