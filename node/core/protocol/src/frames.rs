//! The frames of the WebSocket protocol, which `docs/reference/websocket-protocol.md` specifies.
//!
//! Each frame is a JSON object with a version `v` and a `type`. Nodes parse strictly and answer an unknown field or
//! type with an `error` frame. Clients must ignore unknown fields and types, so that the protocol can be extended.

mod convert;
mod from_client;
mod from_server;

pub use crate::attribute::Attribute;
pub use crate::conversation::Text;
pub use crate::conversation::{
    Conversation, EntryContent, Invited, Participant, Party, ReadCursor, ScheduledFor, TranscriptEntry, Waiting,
};
pub use from_client::{
    BadFrame, ClientEnvelope, ClientFrame, RequestedPresence, Resume, Target, TargetFilter, TargetId, web_chat,
};
pub use from_server::{Ack, AgentTarget, ErrorFrame, LeftReason, QueueTarget, ServerFrame, Targets, Welcome};

/// The protocol version, which every frame carries in its `v` field.
pub const VERSION: u16 = 1;
/// The subprotocol that clients request in the `Sec-WebSocket-Protocol` header.
pub const SUBPROTOCOL: &str = "kaiwa.v1";
/// The prefix for passing a token in `Sec-WebSocket-Protocol`, as `token.<jwt>`, for clients that cannot set other
/// headers.
pub const TOKEN_PROTOCOL_PREFIX: &str = "token.";

/// The WebSocket close codes that nodes send (RFC 6455, section 7.4).
pub mod close {
    /// The node is shutting down. The client should reconnect to another node.
    pub const GOING_AWAY: u16 = 1001;
    /// The client sent a frame that violates RFC 6455.
    pub const PROTOCOL_ERROR: u16 = 1002;
    /// The client sent a binary frame. Only text frames are supported.
    pub const UNSUPPORTED: u16 = 1003;
    /// The client sent a text frame that is not valid UTF-8.
    pub const INVALID_DATA: u16 = 1007;
    /// The token is invalid or expired, access was revoked, or the handshake or idle timeout elapsed.
    pub const POLICY: u16 = 1008;
    /// The client sent a frame larger than twice [`crate::limits::FRAME_MAX_BYTES`].
    pub const TOO_LARGE: u16 = 1009;
    /// The node had an internal error. The client should reconnect.
    pub const INTERNAL: u16 = 1011;
    /// The connection was closed for a temporary reason, such as a rate limit or a client that reads too slowly. The
    /// client should reconnect and resume from the last sequence numbers that it received.
    pub const TRY_AGAIN: u16 = 1013;
}

#[cfg(test)]
mod tests;
