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
//!
//! # Calls
//!
//! The bridge is a separate back-to-back user agent and mixer behind Kamailio and rtpengine. A proxy alone cannot own
//! the caller's leg, and rtpengine 10 cannot mix. The bridge reports a call's legs to any node, which proposes ordinary
//! commands and returns the legs that should exist (`calls.rs`). Both sides send their full state each time, so no
//! session needs to fail over. `failover.rs` describes which bridge owns a call.
//!
//! WebRTC calls run between browsers, and their `signal` frames bypass the log, as typing does. Co-browsing uses the
//! same frames. The browsers mask, compress, acknowledge and retransmit the page, so nodes hold no session and can drop
//! signals for a slow recipient.
//!
//! # IVR
//!
//! Calls use the chat bots' interpreter (`node/features/automation/src/bots/flow/call.rs`), but have no conversation
//! until they leave the IVR. The bridge holds the flow's state and sends it with each answer
//! (`node/tools/bridge/src/ivr.rs`), so any node can run the next turn, and sensitive digits never reach the log. The
//! last state becomes the attributes and the queue of one `StartConversation` command (`calls/ivr.rs`). The cost is
//! that a bridge's failure leaves no trace of the calls in its menus.
//!
//! # Recordings and voicemail
//!
//! The bridge decides on consent and reports whether it is recording, so a pause is acknowledged only once it has taken
//! effect (`node/tools/bridge/src/recording.rs`). A voicemail starts an asynchronous conversation of its own
//! (`calls/voicemail.rs`). The bridge holds audio in memory until a node has stored it under a derived file ID. Pending
//! transcriptions and deletions are records that sinks on the leader work through (`transcription.rs`,
//! `audio_retention.rs`). All speech requests use one client (`speech.rs`).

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
