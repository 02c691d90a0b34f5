//! Forecasts of volume and handle time per interval, with prediction intervals.
//!
//! An interval's volume is a daily total times an intraday profile (Brown et al., "Statistical analysis of a telephone
//! call center", 2005). A backtest chooses the method for the totals and measures the errors from which the prediction
//! intervals follow. Periods are never detected: days, weeks and months come from the calendar.
//!
//! [`read_history`] imports a history, and [`forecast()`] forecasts one of its series. As contacts arrive, [`reforecast`]
//! updates the current day and [`accuracy`] measures the errors.

mod averages;
mod backtest;
mod calendar;
mod daily;
mod distribution;
mod events;
mod files;
mod handle_time;
mod history;
mod input;
mod model;
mod outliers;
mod output;
mod profile;
#[cfg(test)]
mod tests;
mod tracking;

pub use files::{HistoryImport, read_history, write_forecast};
pub use input::*;
pub use model::forecast;
pub use output::*;
pub use tracking::{accuracy, actual_contacts, reforecast};
