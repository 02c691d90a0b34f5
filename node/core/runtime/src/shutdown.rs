//! The closing handshake (RFC 6455, section 7) for all WebSockets that a node serves.

use std::time::Duration;

use axum::extract::ws::Message;
use futures::{Stream, StreamExt};
use protocol::frames::close;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::error::ProtocolError;

/// The timeout for each step of the WebSocket closing handshake: sending the close frame, and waiting for the peer's
/// reply.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Completes the WebSocket closing handshake after either side has sent a close frame. Reads until the stream ends or
/// the timeout expires.
///
/// tungstenite writes its reply to a close frame only on the next read. Without that read, the client reports an
/// abnormal closure (code 1006). Reading also consumes the client's reply to our close frame, which would cause a TCP
/// reset if left unread.
pub async fn finish_close(stream: &mut (impl Stream<Item = Result<Message, axum::Error>> + Unpin)) {
    let read_to_end = async { while let Some(Ok(_)) = stream.next().await {} };
    let _ = timeout(CLOSE_TIMEOUT, read_to_end).await;
}

/// Returns the close code and reason for a read error, or `None` if the connection itself is broken.
pub fn close_for(error: axum::Error) -> Option<(u16, &'static str)> {
    match *error.into_inner().downcast::<Error>().ok()? {
        Error::Capacity(_) => Some((close::TOO_LARGE, "frame_too_large")),
        Error::Utf8(_) => Some((close::INVALID_DATA, "invalid_utf8")),
        Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => None,
        Error::Protocol(_) => Some((close::PROTOCOL_ERROR, "protocol_error")),
        _ => None,
    }
}

/// Lets a stopping node close its WebSockets before the process exits. Handlers get it as a request extension.
#[derive(Clone, Default)]
pub struct Shutdown(watch::Sender<bool>);

impl Shutdown {
    /// Tells all WebSocket handlers to close their sockets, and waits up to three seconds for them to finish.
    pub async fn close_sockets(&self) {
        self.0.send_replace(true);
        let _ = timeout(3 * CLOSE_TIMEOUT, self.0.closed()).await;
    }
}

/// A WebSocket handler's subscription to [`Shutdown`]. A stopping node waits for this value to be dropped, so hold it
/// until the socket is closed.
#[derive(Clone)]
pub struct ShutdownSignal(Option<watch::Receiver<bool>>);

impl ShutdownSignal {
    /// Subscribes to the node's shutdown. If `shutdown` is `None`, the signal never fires.
    pub fn new(shutdown: Option<&Shutdown>) -> Self {
        Self(shutdown.map(|shutdown| shutdown.0.subscribe()))
    }

    /// Waits until the node starts closing its sockets. This method is cancel safe.
    pub async fn fired(&mut self) {
        match &mut self.0 {
            Some(stopping) => _ = stopping.wait_for(|stopping| *stopping).await,
            None => std::future::pending().await,
        }
    }
}
