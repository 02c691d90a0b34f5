//! Forecasts of volume and handle time.

mod campaigns;
mod generate;
mod stored;
pub(crate) mod tracking;

pub(crate) use self::generate::ForecastRequest;
pub(crate) use self::stored::{ForecastView, series_in};
