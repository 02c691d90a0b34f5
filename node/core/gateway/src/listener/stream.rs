//! A client stream that reports reads and stalled writes to the listener, which uses them for timeouts and buffer
//! limits.

use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Sleep, sleep_until};
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

use super::slots::ConnectionSlot;

/// A client's TCP stream, with or without TLS. Limits on buffered responses count the bytes before encryption.
pub(super) type Connection = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// The maximum number of outgoing bytes that rustls buffers for one connection.
const TLS_BUFFER_BYTES: usize = 64 << 10;
/// The maximum size of one read from an authenticated WebSocket, in bytes.
const READ_AHEAD_BYTES: usize = 16 << 10;

pub(super) struct Stream {
    connection: Connection,
    slot: ConnectionSlot,
    /// Bytes read from the socket but not yet returned to the caller.
    ahead: Bytes,
    /// The wait for the connection's turn to read more of a large message.
    turn: Option<Pin<Box<Sleep>>>,
}

impl Stream {
    pub(super) fn new(connection: Connection, slot: ConnectionSlot) -> Self {
        Self {
            connection,
            slot,
            ahead: Bytes::new(),
            turn: None,
        }
    }

    /// Reads from the socket through a larger temporary buffer, so that a burst of data needs only one system call. A
    /// WebSocket's own read buffer is kept small because most are idle.
    fn read_ahead(&mut self, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.ahead.is_empty() {
            let mut room = [MaybeUninit::uninit(); READ_AHEAD_BYTES];
            let mut read = ReadBuf::uninit(&mut room);
            ready!(Pin::new(&mut self.connection).poll_read(context, &mut read))?;
            self.ahead = Bytes::copy_from_slice(read.filled());
        }
        let taken = self.ahead.len().min(buffer.remaining());
        buffer.put_slice(&self.ahead.split_to(taken));
        Poll::Ready(Ok(()))
    }

    /// Updates the number of response bytes that the client has not yet read, based on the result of a write of length
    /// `bytes`.
    fn record_write(
        &self,
        context: &Context<'_>,
        bytes: usize,
        result: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let conn_state = self.slot.conn_state();
        if conn_state.is_settled() {
            return result;
        }
        match result {
            Poll::Pending => {
                self.slot.set_buffered_bytes(bytes);
                if conn_state.poll_evicted(context) {
                    return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
                }
            }
            Poll::Ready(Ok(taken)) if conn_state.unread() > 0 => self.slot.set_buffered_bytes(bytes - taken),
            Poll::Ready(_) => {}
        }
        result
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.slot.conn_state().try_charge_buffer() {
            return Poll::Ready(Err(io::ErrorKind::OutOfMemory.into()));
        }
        let (before, is_settled) = (buffer.filled().len(), self.slot.conn_state().is_settled());
        self.turn.take_if(|turn| turn.as_mut().poll(context).is_ready());
        let result = match is_settled {
            _ if self.turn.is_some() => Poll::Pending,
            true => self.read_ahead(context, buffer),
            false => Pin::new(&mut self.connection).poll_read(context, buffer),
        };
        let conn_state = self.slot.conn_state();
        if !is_settled && result.is_pending() && conn_state.poll_evicted(context) {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        if buffer.filled().len() > before {
            let turn = conn_state.on_bytes_received(buffer.filled().len() - before);
            self.turn = turn.map(|at| Box::pin(sleep_until(at)));
        }
        result
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.connection).poll_write(context, bytes);
        self.record_write(context, bytes.len(), result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.connection).poll_write_vectored(context, slices);
        self.record_write(context, slices.iter().map(|slice| slice.len()).sum(), result)
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.connection).poll_flush(context);
        let unread = self.slot.conn_state().unread();
        match result {
            // The TLS layer accepts and buffers more data than the client has read.
            Poll::Pending => self
                .record_write(context, unread.max(TLS_BUFFER_BYTES), Poll::Pending)
                .map_ok(drop),
            Poll::Ready(Ok(())) if unread > 0 => self.record_write(context, 0, Poll::Ready(Ok(0))).map_ok(drop),
            Poll::Ready(_) => result,
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}
