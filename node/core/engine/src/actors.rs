//! The actors that run on a shard's leader. They hold only data that can be rebuilt from the replicated state or from
//! clients.
//!
//! ```text
//!   apply ──► feed ──► ShardSupervisor ─┬─► QueueManager, one per tenant ──► decisions into the log
//!                      (one per shard)  ├─► Consumer ──► one Subscription per resource of a Sink ──► effects ─┐
//!                                       ├─► Conversation, while it has listeners or effects ◄────────────────┘
//!                                       └─► Agent, while signed in ──► presence lease
//! ```
//!
//! A shard's supervisor runs for the lifetime of the node. It starts its children when the node becomes the shard's
//! leader and stops them when the term ends. Once the first entry of a new term is applied, the new leader starts its
//! actors from the state, nodes subscribe again, and presence leases restart.
//!
//! # Failures
//!
//! | Failure of | Result |
//! |---|---|
//! | A worker, such as the consumer | It restarts with backoff from 100 ms to 10 s. After three consecutive failures, `/readyz` fails until it has run for 10 s. |
//! | An agent actor, conversation actor or subscription | It restarts alone with the same backoff. Leadership does not move. |
//! | A queue manager | It restarts from the state. After more than ten failures in a minute, the node transfers leadership. If it still leads 5 s later, it restarts the term's actors. |
//! | A queue manager whose mailbox is full | It restarts from the state, without counting as a failure. |
//! | A shard supervisor | Its children stop, and its own loop restarts it with the same limit (`actors/supervisor/restarts.rs`). |
//!
//! # Sinks
//!
//! A `Sink` (`actors/sink.rs`) is a feature that reacts to events, such as webhooks, streams, outbound channels, media
//! downloads, mailboxes, bots, assistants and delayed surveys. The consumer runs one subscription for each of the
//! sink's resources, and wakes it when the tenant's events are applied. A sink passes work on a conversation to that
//! conversation's actor with `Effects::perform`, which runs one effect at a time per destination. Effects exist only in
//! memory, so a new leader derives them again from the sink's checkpoint or from the state.
//!
//! There are three exceptions to this model:
//!
//! - Webhooks and streams bypass conversation actors. The subscription sends their events itself.
//! - The feed API uses no sink. It waits for events on the local replica or, on a node without one, in a call to the
//!   shard's leader.
//! - Placement, the agent cache, calendars, retention and the archive's workers run on timers. The indexer follows the
//!   local feed on its own, also on followers.
//!
//! # Cancellation
//!
//! The code that runs a worker, subscription or effect cancels it by dropping its future, so none of them can delay an
//! operation by ignoring a request to stop. The next run recovers as it would after a crash.
//!
//! | Cause | A subscription is dropped | With `Sink::finishes_work`, and an effect |
//! |---|---|---|
//! | Its resource changes or is deleted | After 1 s | Runs to its end |
//! | The tenant moves | After 1 s | Is dropped after 16 s (`moves/worker.rs`) |
//! | The term ends, as in a drain or a shutdown | At once | Is dropped at once. It can delay a planned transfer by 4 s (`Shards::hold_leadership`). |
//!
//! Dropping a future does not stop a thread that it has started. A long computation therefore checks a flag that a guard
//! sets when it is dropped, as planning jobs do. No operation waits for such a thread.

mod activity;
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
mod presence;
pub mod queue_manager;
pub mod repeats;
pub mod retention;
pub mod sink;
pub mod supervisor;
pub mod supervisor_mailbox;
pub mod telemetry;
