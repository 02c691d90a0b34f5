//! Customer engagement features that surround a conversation.
//!
//! - [`campaigns`] sends outbound messages at a rate that agents can handle.
//! - [`surveys`] collects satisfaction (CSAT) and Net Promoter Score (NPS) responses.
//! - [`conversions`] attributes orders to conversations.
//! - [`integrations`] and [`sidebar`] show customer data from external systems, such as a CRM.
//! - `canned_responses` stores agents' personal canned responses, and the files of all canned responses.
//! - [`export`] renders transcripts as JSON, plain text or vCon.
//! - `reactions` lets staff react to notes and customers to replies, and `pins` lets staff pin notes and messages.
//! - [`redact`] removes sensitive text, and [`revisions`] lets authors edit and delete what they wrote.
//!
//! # Example
//!
//! A node installs [`EngagementFeature`] and mounts its routes:
//!
//! ```
//! use axum::http::Extensions;
//! use engagement::EngagementFeature;
//! use engagement::integrations::Integrations;
//! use engine::Feature;
//!
//! let mut extensions = Extensions::new();
//! EngagementFeature.install(&mut extensions);
//! assert!(extensions.get::<Integrations>().is_some());
//!
//! let routes = EngagementFeature.public_routes();
//! ```
//!
//! # Scope
//!
//! This crate does not store campaign recipient lists or data from external systems. The `channels` crate delivers
//! outbound messages, and the `reports` crate reports on survey responses and conversions.

pub mod campaigns;
mod canned_responses;
pub mod conversions;
mod emails;
pub mod export;
mod feature;
pub mod integrations;
mod pins;
mod reactions;
pub mod redact;
pub mod revisions;
pub mod sidebar;
mod split;
pub mod surveys;
#[cfg(test)]
mod tests;
mod transcript;

pub use self::feature::EngagementFeature;
