//! End-to-end tests that use real WebSockets on loopback and the real routing state machine.

mod abuse;
mod fallback;
mod idle;
mod inbox;
mod messages;
mod participants;
mod permissions;
mod sockets;
mod visibility;
mod world;
