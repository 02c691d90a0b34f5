//! Call control for phone calls, call recordings, and WebRTC calls within a chat.
//!
//! [`VoiceFeature`] adds two groups of routes to a node. The bridge (`kaiwa bridge`) uses [`routes`] to
//! report calls and upload recordings. Browsers use [`webrtc`] to get TURN credentials and connect a softphone.
//!
//! This crate does not implement SIP or RTP. Live audio flows through the bridge or between browsers, never through a
//! node.
//!
//! # Example
//!
//! List the routes that the feature adds:
//!
//! ```
//! use engine::Feature;
//! use voice::VoiceFeature;
//!
//! let api = VoiceFeature.public_routes().into_openapi();
//! assert!(api.paths.paths.contains_key("/v1/conversations/{conversation}/softphone"));
//! ```

pub mod calls;
mod feature;
pub mod routes;
#[cfg(test)]
mod tests;
pub mod webrtc;

pub use self::feature::VoiceFeature;
