//! The wire types and access rules that kaiwa's nodes and clients share.
//!
//! This crate defines the WebSocket [`frames`], the JSON form of a [`conversation`], authentication tokens ([`token`])
//! and the [`access`] rules that decide what each caller may see and do.
//!
//! # Example
//!
//! ```
//! use protocol::frames::{ClientEnvelope, ClientFrame, ServerFrame};
//!
//! let request = ClientEnvelope::parse(r#"{"v":1,"id":7,"type":"ping"}"#).unwrap();
//! assert_eq!(request.frame, ClientFrame::Ping {});
//!
//! let response = ServerFrame::Pong { id: request.id, at_ms: 0 };
//! assert_eq!(ServerFrame::parse(&response.to_text()).unwrap(), response);
//! ```
//!
//! # Out of scope
//!
//! The crate contains no networking code. Sockets and HTTP belong to the `gateway`, `api` and `client` crates, and
//! tokens are verified by `engine`.

pub mod access;
pub mod attribute;
pub mod audio_notes;
pub mod channel_health;
pub mod conversation;
pub mod email;
pub mod frames;
pub mod import;
pub mod inbox;
pub mod json_pointer;
pub mod limits;
pub mod login;
pub mod mailbox;
pub mod merge_patch;
pub mod messaging;
pub mod sla;
pub mod status;
pub mod token;
pub mod update;
pub mod weak_secret;
