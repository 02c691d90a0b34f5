//! Forecasting, staffing and shift scheduling algorithms.
//!
//! [`forecast`] predicts volume and handle time from a history, [`staffing`] finds the agents that they require, and
//! [`schedule`] generates shifts that cover the requirement. Equal inputs give equal results. A [`Control`] reports the
//! progress of a computation and cancels it.
//!
//! # Example
//!
//! ```
//! use planning::Control;
//! use planning::forecast::{ForecastOptions, HistoryImport, forecast, read_history};
//!
//! let rows: String = (4..=17).map(|day| format!("2027-01-{day:02} 09:30,40\n")).collect();
//! let import = HistoryImport {
//!     zone: jiff::tz::TimeZone::UTC,
//!     queue: "support".into(),
//!     channel: routing::ids::Channel("voice".into()),
//! };
//! let histories = read_history(&format!("start,contacts\n{rows}"), &import)?;
//! let options = ForecastOptions {
//!     start: "2027-01-18".parse()?,
//!     days: 7,
//!     interval_minutes: 30,
//!     time_zone: "UTC".into(),
//!     method: None,
//!     adjustments: Vec::new(),
//! };
//! let week = forecast(&histories[0], None, &options, &Control::default())?;
//! assert_eq!(week.days[0].contacts.expected, 40.0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Extending the algorithms
//!
//! - **Forecasts** multiply a daily total by an intraday profile (`forecast/model.rs`). To add a method for totals,
//!   extend `ForecastMethod` and `forecast/daily.rs`. The backtest then weighs it against the others.
//! - **Staffing** searches on a queueing approximation, which `routing::simulation` corrects
//!   (`staffing/calibration.rs`). A new routing feature needs a change only if it decides which agents are eligible
//!   (`staffing/classes.rs`).
//! - **Schedules** encode a week in a model without clocks (`schedule/encode.rs`), and the public benchmark instances
//!   use the same optimizer (`schedule/roster.rs`). Every hard rule must concern a single agent. Add a new rule to the
//!   encoding, the conflict search and the independent checker (`schedule/check.rs`).
//!
//! # Scope
//!
//! This crate reads no clock and stores nothing. `kaiwa-workforce` runs it on a tenant's data. `kaiwa plan` runs it on
//! files, or submits jobs through the API.

mod control;
mod csv_input;
mod csv_output;
pub mod erlang;
pub mod forecast;
mod local_date;
pub mod quantiles;
pub mod schedule;
pub mod staffing;

pub use control::{Canceled, Control};
pub use csv_input::{CsvError, CsvReader, CsvRow};
pub use csv_output::{CsvWriter, csv_time};
pub use local_date::LocalDate;
