//! The inputs of a staffing calculation.

use std::collections::BTreeMap;

use routing::ids::{Channel, Millis, QueueId};
use routing::settings::{AgentSettings, Capacity, ChannelCapacity, Membership, Policy, QueueSettings, Requirement};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The routing configuration to simulate.
#[derive(Clone, Debug, Default)]
pub struct ContactCenter {
    /// The routing policy. The `hours` of its calendars must cover the planned period.
    pub policy: Policy,
    /// The agents, with unique names. Bots are ignored.
    pub agents: Vec<AgentSettings>,
}

impl ContactCenter {
    /// Returns a center with default queues and one agent for each queue and channel of `demand`, for planning without
    /// a policy. An agent handles one call, one email, or `chats` conversations on any other channel.
    pub fn dedicated(demand: &Demand, chats: u16) -> Self {
        let mut center = Self::default();
        let mut ids = BTreeMap::new();
        for (next, series) in (1..).zip(&demand.series) {
            let queue = *ids.entry(&series.queue).or_insert(QueueId(next));
            center.policy.queues.insert(queue, QueueSettings::named(&series.queue));
            let slots = if matches!(series.channel.as_str(), "voice" | "email") {
                1
            } else {
                chats
            };
            let limits = ChannelCapacity {
                concurrent_max: slots,
                cost: 1,
                exclusive: false,
                interruptible: false,
            };
            center.agents.push(AgentSettings {
                name: format!("agent-{next}"),
                queues: Membership::plain([queue]),
                capacity: Capacity {
                    total: slots.into(),
                    channels: [(Channel(series.channel.clone()), limits)].into(),
                    ..Capacity::default()
                },
                ..AgentSettings::default()
            });
        }
        center
    }
}

/// The expected conversations in consecutive intervals of equal length.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Demand {
    /// The start of the first interval, in Unix milliseconds.
    pub start_ms: Millis,
    /// The length of an interval, from 5 to 60 minutes.
    pub interval_minutes: u32,
    /// One series per queue and channel. All have the same length.
    pub series: Vec<DemandSeries>,
}

impl Demand {
    /// Returns the number of intervals.
    pub fn intervals(&self) -> usize {
        self.series.first().map_or(0, |series| series.volume.len())
    }

    /// Returns the length of an interval in milliseconds.
    pub fn interval_ms(&self) -> u64 {
        u64::from(self.interval_minutes) * 60_000
    }

    /// Returns the start of an interval in Unix milliseconds.
    pub fn start_of(&self, interval: usize) -> Millis {
        self.start_ms + interval as u64 * self.interval_ms()
    }
}

/// The expected conversations of one queue and channel.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DemandSeries {
    /// The queue's name.
    pub queue: String,
    /// The channel, such as `voice`, `web_chat` or `email`.
    pub channel: String,
    /// The number of arrivals in each interval.
    pub volume: Vec<f64>,
    /// The average handle time in each interval: the seconds for which a conversation uses an agent's capacity.
    pub handle_time_s: Vec<f64>,
}

/// The service goals of a queue, and the behavior of its customers and agents.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct StaffingGoals {
    /// The fraction of all conversations to answer within the threshold, from 0 to 0.999. The default is 0.8.
    pub service_level: f64,
    /// The threshold for chats and calls, in seconds. The default is the queue's SLA threshold.
    pub threshold_s: Option<f64>,
    /// The threshold for email and messaging, in seconds. The default is the first response target of the matching SLA
    /// policy, or else four business hours.
    pub response_time_s: Option<f64>,
    /// The highest acceptable fraction of customers who abandon. The default is no limit.
    pub max_abandonment: Option<f64>,
    /// The highest acceptable fraction of agent capacity in use, from 0.1 to 1. The default is 0.85.
    pub max_occupancy: f64,
    /// The mean time that customers wait for a chat or call before they abandon, in seconds. The default is 300. With
    /// `null`, customers never abandon.
    pub patience_s: Option<f64>,
    /// The seconds of wrap-up to add to each conversation. Handle times from kaiwa's history already include wrap-up.
    pub wrap_up_s: f64,
    /// The seconds that agents take to accept an offer, unless the queue accepts automatically.
    pub accept_s: f64,
}

impl Default for StaffingGoals {
    fn default() -> Self {
        Self {
            service_level: 0.8,
            threshold_s: None,
            response_time_s: None,
            max_abandonment: None,
            max_occupancy: 0.85,
            patience_s: Some(300.0),
            wrap_up_s: 0.0,
            accept_s: 0.0,
        }
    }
}

/// The staffing settings of one queue, or of one of its channels.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct QueueStaffingOptions {
    /// The queue's name.
    pub queue: String,
    /// The channel. If omitted, the settings apply to each channel that has none of its own.
    #[serde(default)]
    pub channel: Option<String>,
    /// The goals that replace the general ones.
    #[serde(default)]
    pub goals: Option<StaffingGoals>,
    /// The number of emails or messaging conversations that are waiting when the period starts, per channel.
    #[serde(default)]
    pub backlog: u32,
    /// The priorities and skills of the conversations. If empty, the routing rules that lead to the queue get equal
    /// shares.
    #[serde(default)]
    pub mix: Vec<DemandShare>,
}

/// A part of a queue's conversations with the same priority and required skills.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DemandShare {
    /// The size of this part relative to the others.
    pub weight: f64,
    /// The priority, from 0 (lowest) to 9.
    pub priority: u8,
    /// The skills that an agent must have.
    #[serde(default)]
    pub required: Vec<Requirement>,
}

/// Departures from the forecast and the planned staff.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct WhatIf {
    /// The factor on all volumes. 1.2 means 20% more.
    pub volume_factor: f64,
    /// The factor on all handle times.
    pub handle_time_factor: f64,
    /// The number of absent agents, which changes the predicted service but not the requirement. A staffing plan lacks
    /// this many at its peak, and the same share in other intervals. A schedule lacks this many, chosen at random.
    pub absent_agents: u32,
}

impl Default for WhatIf {
    fn default() -> Self {
        Self {
            volume_factor: 1.0,
            handle_time_factor: 1.0,
            absent_agents: 0,
        }
    }
}

/// The goals and assumptions of a staffing calculation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct StaffingOptions {
    /// The goals of every queue that has none of its own.
    pub goals: StaffingGoals,
    /// The settings of individual queues.
    pub queues: Vec<QueueStaffingOptions>,
    /// The fraction of scheduled time that is lost to sickness, meetings and the like, from 0 to 0.9. Leave out the
    /// breaks that the schedule contains.
    pub shrinkage: f64,
    /// Limits on simultaneous conversations per agent, by channel. They can only lower an agent's own limits. Set
    /// `email` to 1 if its handle time is working time instead of the time for which an email is assigned.
    pub concurrency: BTreeMap<String, u16>,
    /// The standard deviation of handle times divided by their mean, which makes them lognormal. If omitted, they are
    /// exponential, as in the Erlang models.
    pub handle_time_variation: Option<f64>,
    /// Departures from the forecast and the planned staff.
    pub what_if: WhatIf,
    /// The approximate number of conversations to simulate, from 1,000 to 10,000,000. Four times as many halve the
    /// confidence intervals. A large center simulates more than the default of 24,000.
    pub sample_size: u32,
    /// The seed of the random numbers. Equal inputs give equal results.
    pub seed: u32,
    /// The number of threads to use, which does not affect the result.
    #[serde(skip)]
    pub threads: usize,
}

impl Default for StaffingOptions {
    fn default() -> Self {
        Self {
            goals: StaffingGoals::default(),
            queues: Vec::new(),
            shrinkage: 0.0,
            concurrency: BTreeMap::new(),
            handle_time_variation: None,
            what_if: WhatIf::default(),
            sample_size: 24_000,
            seed: 0,
            threads: 1,
        }
    }
}

/// A period in which an agent takes conversations, such as the part of a shift between two breaks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DutyPeriod {
    /// The agent's name.
    pub agent: String,
    /// The start in Unix milliseconds.
    pub start_ms: Millis,
    /// The end in Unix milliseconds. The agent still finishes their conversations.
    pub end_ms: Millis,
}

/// How far actual volumes can differ from those of a [`Demand`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum VolumeUncertainty {
    /// The volumes were observed. Only the arrival times within an interval are random.
    Observed,
    /// Arrivals are Poisson, and each day's rate is off by a random factor.
    Forecast {
        /// The standard deviation of that factor, from 0 to 2. 0.1 means that days are typically off by 10%.
        daily_error: f64,
        /// The same for a second factor, which is drawn for each interval.
        interval_error: f64,
    },
}
