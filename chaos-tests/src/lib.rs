//! Fault injection tests for clusters of real kaiwa processes.
//!
//! ```text
//!   seed ─► scenario ─► faults ──────► testbed: nodes with their own network namespaces, disks and clocks
//!                                        ▲            │ status, metrics
//!                         clients ───────┘            ▼
//!                            │ client log, history  watch
//!                            └──────► oracle ◄────────┘
//!                                       │ evidence
//!                                       ▼
//!                                   invariants A–S ─► report
//! ```
//!
//! In a run, simulated customers, agents and readers ([`clients`]) record their requests and the responses
//! ([`client_log`], [`history`]). A seed selects [`faults`] from one of the [`scenarios`], while [`watch`] monitors
//! every node. At the end, [`oracle`] collects the data and [`invariants`] checks it. An acknowledged command must have
//! been applied exactly once. A command without a response may or may not have been applied.
//!
//! [`lab`] provides the infrastructure: temporary namespaces, an unreliable network, failing disks and skewed clocks.
//!
//! # Example
//!
//! The `kaiwa-chaos` binary runs the scenarios, which requires root. Listing a scenario's faults does not:
//!
//! ```
//! use chaos_tests::{faults, scenarios};
//!
//! let smoke = scenarios::named(scenarios::SMOKE).unwrap();
//! for (name, weight) in smoke.faults {
//!     let fault = faults::named(name).unwrap();
//!     println!("{name} (weight {weight}): {}", fault.about);
//! }
//! ```
//!
//! # Out of scope
//!
//! Runs use real schedulers, disks and clocks, so a seed reproduces the faults but not the exact execution. The
//! deterministic simulations are in the tests of the `routing` and `cluster` crates, and load tests are in `benches`.

pub mod archive;
pub mod automation;
pub mod backlog;
pub mod bucket;
pub mod client_log;
pub mod clients;
pub mod deliveries;
pub mod faults;
pub mod fixture;
pub mod history;
pub mod invariants;
pub mod known_bugs;
pub mod lab;
pub mod linearizability;
pub mod oracle;
pub mod platform;
pub mod provider;
pub mod report;
pub mod rest;
pub mod run;
pub mod scenarios;
pub mod scripted;
pub mod situations;
pub mod testbed;
pub mod watch;
pub mod world;
