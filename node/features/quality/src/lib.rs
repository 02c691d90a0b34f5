//! Quality management: reviews of conversations, their sampling, disputes and calibration.
//!
//! Scorecards and sampling rules are resources in [`policy::resources`]. Reviews and calibrations are records that are
//! encrypted with their conversation's key, so erasure and retention remove them. The `reports` crate shows the scores.
//!
//! ```
//! let feature: std::sync::Arc<dyn engine::Feature> = std::sync::Arc::new(quality::QualityFeature);
//! ```

mod access;
mod calibrations;
mod evaluation;
mod feature;
mod listing;
mod reviews;
mod sampler;
mod scorecards;
#[cfg(test)]
mod tests;

pub use self::feature::QualityFeature;
