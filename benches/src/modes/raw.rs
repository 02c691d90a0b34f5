//! Bare WebSocket connections without the client library. They are light enough for one generator to hold ten thousand,
//! and they can stop reading to simulate a slow network.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context, Result};
use futures::{SinkExt, StreamExt};
use protocol::frames::{ClientEnvelope, ClientFrame, Resume, ServerFrame};
use tokio::net::{TcpSocket, TcpStream};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

/// A WebSocket connection that has completed the `hello` handshake.
pub(super) type Socket = WebSocketStream<TcpStream>;

/// Counts of connection failures or closures, by reason.
pub(super) type Reasons = BTreeMap<String, u64>;

/// The target node, credentials and socket options for a connection.
pub(super) struct ConnectOptions<'a> {
    /// The node's base URL, as `http://host:port`.
    pub url: &'a str,
    pub token: String,
    pub instance: u64,
    /// The local address to connect from, or `None` for the default.
    pub source: Option<Ipv4Addr>,
    /// The size of the socket's receive buffer in bytes, or `None` for the system default.
    pub receive_buffer: Option<u32>,
}

/// Returns the loopback source address with the given index. Index 0 is 127.0.0.2.
pub(crate) fn source(number: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(127, 0, 0, 2).to_bits() + number as u32)
}

/// Returns a short description of a WebSocket error, suitable for grouping failures.
pub(crate) fn reason(error: &Error) -> String {
    match error {
        Error::Io(error) => error.kind().to_string(),
        Error::Http(response) => format!("http {}", response.status().as_u16()),
        other => other.to_string(),
    }
}

/// Connects, sends `hello` and waits for `welcome`. On failure, returns a short reason.
pub(super) async fn greet(greeting: &ConnectOptions<'_>) -> Result<Socket, String> {
    let stream = connect(greeting).await.map_err(|error| format!("connect: {error:#}"))?;
    let config = WebSocketConfig::default()
        .read_buffer_size(1 << 10)
        .write_buffer_size(0)
        .max_write_buffer_size(64 << 10);
    let url = format!("{}/v1/ws", greeting.url.trim_end_matches('/').replacen("http", "ws", 1));
    let (mut socket, _) = client_async_with_config(url, stream, Some(config))
        .await
        .map_err(|error| format!("upgrade: {}", reason(&error)))?;
    let frame = ClientFrame::Hello {
        token: Some(greeting.token.clone()),
        instance: greeting.instance,
        resume: Resume::default(),
    };
    send(&mut socket, 0, frame).await?;
    loop {
        match next(&mut socket).await? {
            ServerFrame::Welcome(_) => return Ok(socket),
            ServerFrame::Error(error) => return Err(format!("hello: {}", error.code)),
            _ => {}
        }
    }
}

async fn connect(greeting: &ConnectOptions<'_>) -> Result<TcpStream> {
    let authority = greeting.url.split_once("://").map_or(greeting.url, |(_, rest)| rest);
    let authority = authority.trim_end_matches('/');
    let address = match authority.parse::<SocketAddr>() {
        Ok(address) => address,
        Err(_) => {
            let mut found = tokio::net::lookup_host(authority)
                .await
                .context("failed to resolve the node's host name")?;
            found
                .find(SocketAddr::is_ipv4)
                .context("the node's host name has no IPv4 address")?
        }
    };
    let socket = TcpSocket::new_v4()?;
    if let Some(source) = greeting.source {
        socket
            .bind((source, 0).into())
            .context("failed to bind the source address")?;
    }
    if let Some(bytes) = greeting.receive_buffer {
        socket.set_recv_buffer_size(bytes)?;
    }
    let stream = socket
        .connect(address)
        .await
        .map_err(|error| anyhow::anyhow!("{}", error.kind()))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Sends a frame with the given ID. On failure, returns a short reason.
pub(super) async fn send(socket: &mut Socket, id: u64, frame: ClientFrame) -> Result<(), String> {
    let text = ClientEnvelope { id, frame }.to_text();
    socket.send(Message::text(text)).await.map_err(|error| reason(&error))
}

/// Returns the next server frame. The error describes how the connection closed or why the frame could not be parsed.
pub(super) async fn next(socket: &mut Socket) -> Result<ServerFrame, String> {
    loop {
        match socket.next().await {
            Some(Ok(Message::Text(text))) => {
                return ServerFrame::parse(&text).map_err(|error| format!("invalid frame: {error}"));
            }
            Some(Ok(Message::Close(frame))) => {
                let frame = frame.map(|frame| format!("{} {}", u16::from(frame.code), frame.reason));
                return Err(format!("closed: {}", frame.unwrap_or_default()));
            }
            Some(Ok(_)) => {}
            Some(Err(error)) => return Err(reason(&error)),
            None => return Err("ended".to_owned()),
        }
    }
}

/// Discards incoming frames and answers pings until the connection closes, then returns the reason.
pub(super) async fn idle(mut socket: Socket) -> String {
    loop {
        match socket.next().await {
            Some(Ok(Message::Close(frame))) => {
                let frame = frame.map(|frame| format!("{} {}", u16::from(frame.code), frame.reason));
                return format!("closed: {}", frame.unwrap_or_default());
            }
            Some(Ok(_)) => {}
            Some(Err(error)) => return reason(&error),
            None => return "ended".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_addresses_are_consecutive() {
        assert_eq!(source(0), Ipv4Addr::new(127, 0, 0, 2));
        assert_eq!(source(300), Ipv4Addr::new(127, 0, 1, 46));
    }
}
