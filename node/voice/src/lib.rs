//! Call control for phone calls, recordings, and WebRTC calls in a chat. Audio flows through the bridge, never through a node.

pub mod calls;
mod feature;
pub mod routes;
#[cfg(test)]
mod tests;
pub mod webrtc;

pub use self::feature::VoiceFeature;
