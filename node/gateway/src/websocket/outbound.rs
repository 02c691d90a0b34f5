//! What waits to be written to one socket, bounded by count and by bytes.

use std::collections::VecDeque;

use axum::body::Bytes;
use axum::extract::ws::{Message, Utf8Bytes};
use protocol::frames::ServerFrame;
use runtime::limits::{PUSHES_PENDING_MAX, READ_BUFFER_BYTES};

/// Frames that wait to be written.
#[derive(Debug)]
pub struct OutboundQueue {
    /// Each with whether it was read for the client.
    frames: VecDeque<(Utf8Bytes, bool)>,
    bytes: usize,
    /// What was not read for the client: frames, and their bytes.
    counted: (usize, usize),
    is_read: bool,
    bytes_max: usize,
    ping: bool,
    given_up: Option<&'static str>,
}

impl OutboundQueue {
    /// Creates an empty queue for a client that may fall behind by `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Self {
        Self {
            frames: VecDeque::new(),
            bytes: 0,
            counted: (0, 0),
            is_read: false,
            bytes_max,
            ping: false,
            given_up: None,
        }
    }

    /// Serializes and appends a frame.
    pub fn push(&mut self, frame: &ServerFrame) {
        let text = Utf8Bytes::from(frame.to_text());
        self.bytes += text.len();
        if !self.is_read {
            self.counted = (self.counted.0 + 1, self.counted.1 + text.len());
        }
        self.frames.push_back((text, self.is_read));
    }

    /// What `write` writes was read for the client. Reads wait for room ([`Self::has_room`]), so that it is not cut off for their size:
    /// it would come back, and read the same.
    pub(super) fn of_read(&mut self, write: impl FnOnce(&mut Self)) {
        self.is_read = true;
        write(self);
        self.is_read = false;
    }

    /// Asks the other side for a sign of life.
    pub(super) fn ping(&mut self) {
        self.ping = true;
    }

    /// Removes the next message. A pending ping goes first.
    pub fn pop(&mut self) -> Option<Message> {
        if std::mem::take(&mut self.ping) {
            return Some(Message::Ping(Bytes::new()));
        }
        let (text, is_read) = self.frames.pop_front()?;
        self.bytes -= text.len();
        if !is_read {
            self.counted = (self.counted.0 - 1, self.counted.1 - text.len());
        }
        Some(Message::Text(text))
    }

    /// Returns whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.frames.is_empty() && !self.ping
    }

    /// Returns the size of the queued frames.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Room for a page of a transcript.
    pub(super) fn has_room(&self) -> bool {
        self.bytes < READ_BUFFER_BYTES
    }

    /// More waits than a reader who keeps up would leave.
    pub(super) fn is_over(&self) -> bool {
        self.counted.0 > PUSHES_PENDING_MAX || self.counted.1 > self.bytes_max
    }

    /// The connection cannot do what it is for: it ends, and the client comes back with its cursors.
    pub fn abort(&mut self, why: &'static str) {
        self.given_up = Some(why);
    }

    pub(super) fn abort_reason(&self) -> Option<&'static str> {
        self.given_up
    }
}
