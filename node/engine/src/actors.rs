//! Actors hold what may be lost; the log holds what may not.
//!
//! ```text
//!   apply ──► feed ──► ShardSupervisor ─┬─► QueueManager, one per tenant ──► decisions into the log
//!                      (one per shard)  ├─► Consumer ──► one Subscription per resource of a Sink ──► effects ─┐
//!                                       ├─► Conversation, while it has listeners or effects ◄────────────────┘
//!                                       └─► Agent, while signed in ──► notifications; presence lease
//! ```
//!
//! The supervisor of a shard lives as long as the node. Its children live while this node leads the shard: it starts
//! them when leadership comes and stops them when it goes. A child that fails is started again from the state, a bounded
//! number of times in a window; past that the shard's leadership is handed to another node. Conversation actors, the consumer and
//! its subscriptions restart with a backoff of their own and never move the leadership.

pub mod agent;
pub mod calendars;
pub mod consumer;
pub mod conversation;
pub mod effect;
pub mod fan_out;
pub mod leader_context;
pub mod mailbox;
pub mod queue_manager;
pub mod retention;
pub mod sink;
pub mod supervisor;
pub mod supervisor_mailbox;
pub mod telemetry;
