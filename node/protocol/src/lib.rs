//! What clients and nodes say to each other: frames of the WebSocket, the JSON of REST, tokens; and who may see what of it.
//!
//! Both servers and clients use it, so it knows neither sockets nor HTTP.

pub mod access;
pub mod attribute;
pub mod bridge;
pub mod conversation;
pub mod frames;
pub mod limits;
pub mod login;
pub mod status;
pub mod token;
