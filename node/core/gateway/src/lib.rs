//! The client-facing network layer of a kaiwa node.
//!
//! - [`listener`] serves HTTP/1.1 over TCP or TLS, with connection limits and timeouts.
//! - [`cors`] decides which web origins may call the node.
//! - [`websocket`] implements the server side of the WebSocket protocol, also over server-sent events and long polling.
//!
//! The crate leaves out the REST routes (`kaiwa-api`), the frame types (`kaiwa-protocol`) and all routing decisions. It
//! stores no durable state and does not support HTTP/2.
//!
//! # Examples
//!
//! Serve an axum router with the default limits:
//!
//! ```no_run
//! use axum::Router;
//! use axum::routing::get;
//! use gateway::listener::{ListenerLimits, serve};
//! use tokio::net::TcpListener;
//! use tokio_util::sync::CancellationToken;
//!
//! # async fn run() -> std::io::Result<()> {
//! let tcp = TcpListener::bind("127.0.0.1:8080").await?;
//! let router: Router = Router::new().route("/", get(|| async { "hello" }));
//! let stop = CancellationToken::new();
//! serve(tcp.into(), router, ListenerLimits::default(), stop).await;
//! # Ok(())
//! # }
//! ```

pub mod cors;
pub mod listener;
pub mod websocket;
