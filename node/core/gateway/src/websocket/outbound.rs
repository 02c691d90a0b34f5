//! The queue of outgoing frames for one socket, with limits on their number and size.

use std::collections::VecDeque;

use axum::body::Bytes;
use axum::extract::ws::{Message, Utf8Bytes};
use protocol::frames::ServerFrame;
use runtime::limits::{PUSHES_PENDING_MAX, READ_BUFFER_BYTES};

/// A queue of serialized frames waiting to be written to a WebSocket.
#[derive(Debug)]
pub struct OutboundQueue {
    /// The queued frames. The flag is `true` for frames from a catch-up read, such as a transcript page, which are
    /// exempt from the slow-consumer limits.
    frames: VecDeque<(Utf8Bytes, bool)>,
    bytes: usize,
    /// The number and total bytes of the frames that count toward the slow-consumer limits. Frames from catch-up reads,
    /// such as transcript pages, are excluded.
    counted: (usize, usize),
    is_read: bool,
    bytes_max: usize,
    ping: bool,
    /// See [`Self::push_held`].
    is_held: bool,
    given_up: Option<&'static str>,
}

impl OutboundQueue {
    /// Creates an empty queue. The client is considered too slow once its backlog exceeds `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Self {
        Self {
            frames: VecDeque::new(),
            bytes: 0,
            counted: (0, 0),
            is_read: false,
            bytes_max,
            ping: false,
            is_held: false,
            given_up: None,
        }
    }

    /// Serializes and appends a frame.
    pub fn push(&mut self, frame: &ServerFrame) {
        self.push_text(frame.to_text());
    }

    /// Appends a frame that is already serialized.
    pub(super) fn push_text(&mut self, text: String) {
        let text = Utf8Bytes::from(text);
        self.bytes += text.len();
        if !self.is_read {
            self.counted = (self.counted.0 + 1, self.counted.1 + text.len());
        }
        self.frames.push_back((text, self.is_read));
        self.release();
    }

    /// Appends a frame that is not urgent. If it is the only one, it waits for the next frame or for [`Self::release`],
    /// which saves a write. The caller must ensure that one of them follows.
    pub(super) fn push_held(&mut self, frame: &ServerFrame) {
        let was_empty = self.is_empty();
        self.push(frame);
        self.is_held = was_empty;
    }

    /// Ends the wait of a frame from [`Self::push_held`].
    pub(super) fn release(&mut self) {
        self.is_held = false;
    }

    /// Returns whether the queue has nothing but a frame that waits for another.
    pub(super) fn is_held(&self) -> bool {
        self.is_held
    }

    /// Calls `write` to queue the results of a catch-up read, such as a transcript page, and exempts those frames from
    /// the slow-consumer limits.
    ///
    /// Reads are throttled by [`Self::has_room`] instead. A client that was disconnected because of a large read would
    /// only reconnect and repeat the read.
    pub(super) fn of_read(&mut self, write: impl FnOnce(&mut Self)) {
        self.is_read = true;
        write(self);
        self.is_read = false;
    }

    /// Schedules a WebSocket ping.
    pub(super) fn ping(&mut self) {
        self.ping = true;
        self.release();
    }

    /// Removes the next message. A pending ping goes first.
    pub fn pop(&mut self) -> Option<Message> {
        self.release();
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

    /// Returns the total size of the queued frames in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether the queue has space for another page of a transcript.
    pub(super) fn has_room(&self) -> bool {
        self.bytes < READ_BUFFER_BYTES
    }

    /// Returns whether the client has fallen behind by more than the frame or byte limit.
    pub(super) fn is_over(&self) -> bool {
        self.counted.0 > PUSHES_PENDING_MAX || self.counted.1 > self.bytes_max
    }

    /// Requests that the connection be closed with the reason `why`. The client then reconnects and resumes where it
    /// left off.
    pub fn abort(&mut self, why: &'static str) {
        self.given_up = Some(why);
    }

    pub(super) fn abort_reason(&self) -> Option<&'static str> {
        self.given_up
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lone_frame_is_held() {
        let followers: [fn(&mut OutboundQueue); 4] = [
            |out| out.push(&ServerFrame::Ping {}),
            |out| out.push_held(&ServerFrame::Ping {}),
            OutboundQueue::ping,
            OutboundQueue::release,
        ];
        for follow in followers {
            let mut out = OutboundQueue::new(usize::MAX);
            out.push_held(&ServerFrame::Ping {});
            assert!(out.is_held());
            follow(&mut out);
            assert!(!out.is_held() && !out.is_empty());
        }
    }
}
