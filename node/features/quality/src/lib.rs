//! Quality management: reviews of conversations, their sampling, disputes and calibration.
//!
//! Scorecards and sampling rules are resources in [`policy::resources`]. Reviews and calibrations are records that are
//! encrypted with their conversation's key, so erasure and retention remove them. The `reports` crate shows the scores.
//!
//! A review is stored under its conversation's ID, so it exists once. It names a version of the `scorecard` resource.
//! The command that writes it also stores its score as feedback, from which the index derives the facts of reports
//! (`reviews/store.rs`). One subscription per tenant applies the sampling rules to the feed, and a failover neither
//! skips nor repeats an event (`sampler.rs`).
//!
//! ```
//! let feature: std::sync::Arc<dyn engine::Feature> = std::sync::Arc::new(quality::QualityFeature);
//! ```

mod access;
mod calibrations;
mod evaluation;
mod feature;
mod listing;
mod retention;
mod reviews;
mod sampler;
mod scorecards;
#[cfg(test)]
mod tests;

pub use self::feature::QualityFeature;
