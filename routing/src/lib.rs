//! The deterministic core of kaiwa: a tenant's whole state machine, and the queue manager that matches conversations to
//! agents.
//!
//! Both are plain single-threaded values that receive the time as an argument:
//!
//! - [`state::State`] is replicated. [`state::State::apply`] validates a [`command::Command`] and emits its effects as
//!   [`event::Event`]s, or rejects it with a [`rejection::Rejection`]. It never chooses an agent.
//! - [`queue_manager::QueueManager`] runs on the leader and makes the routing decisions. It builds its indexes from the
//!   events and returns its decisions as commands, which the state validates like any other.
//!
//! ```text
//!                      ┌──────────────────────────── decisions ─────────────────────────────┐
//!                      ▼                                                                    │
//!   commands ──► State::apply(at, tenant, command) ──► events ──► QueueManager::observe ──► decide(now)
//! ```
//!
//! # Modules
//!
//! | Modules | Contents |
//! |---|---|
//! | [`command`], [`event`], [`rejection`] | What goes into the state machine, and what comes out |
//! | [`state`] | The rows, and the handler of each command |
//! | [`queue_manager`], [`view`] | Routing decisions, and the views of the state that they are made from |
//! | [`conversation`], [`helpdesk`], [`response`], [`sla`] | What a conversation carries |
//! | [`platform`], [`report`] | The rest of a tenant's data, and the counters of its reports |
//! | [`settings`], [`conditions`], [`translation`] | A tenant's configuration |
//! | [`invariants`], [`simulation`] | Checks of the state, and a contact center on a virtual clock |
//! | [`ids`], [`limits`], [`util`] | Shared by all of the above |
//!
//! # Example
//!
//! This creates a tenant with one queue. See [`state::State`] for an example that routes a conversation to an agent.
//!
//! ```
//! use routing::command::{COMMAND_SCHEMA, Command, Envelope};
//! use routing::ids::{QueueId, TenantId};
//! use routing::settings::QueueSettings;
//! use routing::state::State;
//!
//! let (tenant, queue) = (TenantId(1), QueueId(1));
//! let log = [
//!     Command::PutTenant { name: "acme".into() },
//!     Command::PutQueue { queue, settings: QueueSettings::named("support") },
//! ];
//!
//! let mut state = State::new();
//! let mut events = Vec::new();
//! let now_ms = 1_000;
//! for (index, command) in (1..).zip(log) {
//!     let envelope = Envelope { schema: COMMAND_SCHEMA, tenant, key: None, command };
//!     state.apply(index, now_ms, &envelope, &mut events)?;
//! }
//! assert_eq!(state.tenant(tenant).unwrap().queue_named("support"), Some(queue));
//! # Ok::<(), routing::rejection::Rejection>(())
//! ```
//!
//! # Conversation lifecycle
//!
//! ```text
//!   start ─► scheduled ─► waiting     any open conversation can also be snoozed back to scheduled
//!   start ─► waiting ─► offered ─► assigned ─► wrap_up ─► closed ◄─► (evicted)
//!               ▲  ▲        │         │  ▲                   │
//!               │  └────────┘         │  └─ resume ─ paused  │
//!               │  declined, expired  │              ▲───────┤ pause
//!               └─────────────────────┴──────────────────────┘
//!                 transfer, no reply, lease lost      reopen within the window
//! ```
//!
//! # Out of scope
//!
//! The crate performs no I/O and reads no clock. It avoids unseeded randomness, floating point and hash map iteration
//! order, so equal logs produce byte-identical states. Replication, storage and the evaluation of routing rules belong
//! to other crates.

pub mod command;
pub mod conditions;
pub mod conversation;
pub mod event;
pub mod helpdesk;
pub mod ids;
pub mod invariants;
pub mod limits;
mod payload;
pub mod platform;
pub mod queue_manager;
pub mod rejection;
pub mod report;
pub mod response;
pub mod settings;
pub mod simulation;
pub mod sla;
pub mod state;
pub mod translation;
pub mod trust;
pub mod util;
pub mod view;
