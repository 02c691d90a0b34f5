//! The actors that run on a shard's leader. They hold only data that can be rebuilt from the replicated state or from
//! clients.
//!
//! ```text
//!   apply ──► feed ──► ShardSupervisor ─┬─► QueueManager, one per tenant ──► decisions into the log
//!                      (one per shard)  ├─► Consumer ──► one Subscription per resource of a Sink ──► effects ─┐
//!                                       ├─► Conversation, while it has listeners or effects ◄────────────────┘
//!                                       └─► Agent, while signed in ──► notifications; presence lease
//! ```
//!
//! A shard's supervisor runs for the lifetime of the node. It starts its children when the node becomes the shard's
//! leader and stops them when the term ends. A failed queue manager is restarted from the state, and repeated failures
//! transfer leadership to another node. Agent actors, conversation actors, the consumer and its subscriptions each
//! restart with backoff and never cause a leadership transfer.

pub mod agent;
pub mod backlog;
pub mod calendars;
pub mod consumer;
pub mod conversation;
pub mod effect;
pub mod fan_out;
pub mod feed_tail;
pub mod leader_context;
pub mod mailbox;
pub mod queue_manager;
pub mod repeats;
pub mod retention;
pub mod sink;
pub mod supervisor;
pub mod supervisor_mailbox;
pub mod telemetry;
