//! Campaigns, surveys, conversions, integrations and transcript export.

pub mod campaigns;
pub mod conversions;
pub mod export;
mod feature;
pub mod integrations;
pub mod sidebar;
pub mod surveys;
#[cfg(test)]
mod tests;

pub use self::feature::EngagementFeature;
