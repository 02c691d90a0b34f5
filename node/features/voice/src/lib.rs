//! The nodes' side of phone calls, and WebRTC calls within a chat.
//!
//! [`VoiceFeature`] adds queueing, IVR, voicemail, recording, outbound dialing, bridge failover and trunk setup to a node.
//! The bridge (`kaiwa bridge`) uses [`routes`] to report calls and upload recordings. Browsers use [`webrtc`] to get TURN
//! credentials and connect a softphone.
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

mod audio_retention;
mod audio_routes;
mod bridges;
pub mod calls;
mod destinations;
mod failover;
mod feature;
mod outbound;
pub mod routes;
mod speech;
#[cfg(test)]
mod tests;
mod transcription;
mod trunk;
pub mod webrtc;

pub use self::feature::VoiceFeature;
