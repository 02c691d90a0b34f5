//! A tenant's routing configuration: queues, agents, skills, rules, calendars and policies. All durations are in
//! milliseconds.

mod agent;
mod classification;
mod policy;
mod queue;
pub mod references;
pub mod resources;
pub mod roles;
pub mod saved_views;
mod sla;

pub use agent::{ALL_QUEUES, AgentSettings, AssignmentRate, BOT, Capacity, ChannelCapacity, Membership};
pub use classification::{Classification, Comparison, Preference, Requirement, Rule, Selector, SelectorTest};
pub(crate) use policy::Replaced;
pub(crate) use policy::Rules;
pub use policy::{
    Calendar, CalendarException, CalendarSettings, ChangedParts, CrossQueue, OpenHours, Policy, PolicyVersion,
    RoutingSettings, WeeklyHours,
};
pub use queue::{
    AbsentAssignee, AssignmentMethod, AtClosing, ClosingAction, CrossQueueTerms, EscalateAction, EscalateWhen,
    Escalation, NoReply, Order, QueueSettings, Relaxation, ReturnWhenFull, Ring, RingOpens, Rings, ShareRule,
    SkillChange, WhenClosed, WhenFull, WrapUp,
};
pub use sla::{SlaMetric, SlaPolicy};
