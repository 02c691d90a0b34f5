//! Sockets, from outside: real WebSockets on loopback, with the real state behind them.

mod messages;
mod participants;
mod permissions;
mod sockets;
mod visibility;
mod world;
