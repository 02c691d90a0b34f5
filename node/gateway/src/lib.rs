//! The edge of a node: the TCP and TLS listener with its connection limits, CORS, and the WebSocket protocol.

pub mod cors;
pub mod listener;
pub mod websocket;
