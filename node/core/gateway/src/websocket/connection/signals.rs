//! Relays WebRTC signaling and co-browsing between the customer and the assignee. Signals contain IP addresses and page
//! content, so other followers of the conversation never receive them.

use protocol::access::other_end;
use protocol::frames::ServerFrame;
use protocol::limits::SIGNAL_MAX_BYTES;
use routing::command::Reader;
use routing::ids::ConversationId;
use runtime::metrics;
use runtime::problem::Problem;

use super::{Connection, fail};
use crate::websocket::outbound::OutboundQueue;

/// The backlog of a connection above which its signals are dropped, in bytes. Senders repeat lost signals, so this
/// slows them down before they can delay messages or get the recipient disconnected as a slow consumer.
const BACKLOG_MAX_BYTES: usize = 16 * SIGNAL_MAX_BYTES;

impl Connection {
    fn other_end(&self, conversation: ConversationId, from: Reader) -> Option<Reader> {
        let followed = self.conversations.get(&conversation)?;
        other_end(from, followed.view.as_deref()?).filter(|_| !followed.cursor.is_visibility_stale())
    }

    pub(super) fn signal(&self, id: u64, conversation: ConversationId, signal: &str, out: &mut OutboundQueue) {
        if signal.len() > SIGNAL_MAX_BYTES {
            let detail = format!("the `signal` frame's payload exceeds the limit of {SIGNAL_MAX_BYTES} bytes");
            return fail(id, Problem::unprocessable("too_large", detail), out);
        }
        let identity = &self.caller.identity;
        match identity
            .reader()
            .filter(|me| self.other_end(conversation, *me).is_some())
        {
            Some(me) => self.backend.signal(identity.tenant, conversation, me, signal),
            None => {
                let detail = "to send a `signal` frame, you must be the conversation's customer or assignee and be subscribed to it";
                fail(id, Problem::bad_request("not_following", detail), out);
            }
        }
    }

    pub(super) fn on_signal(&self, conversation: ConversationId, from: Reader, signal: &str, out: &mut OutboundQueue) {
        let to = self.other_end(conversation, from);
        if to.is_some() && to == self.caller.identity.reader() {
            deliver(conversation, signal, out);
        }
    }
}

fn deliver(conversation: ConversationId, signal: &str, out: &mut OutboundQueue) {
    if out.bytes() > BACKLOG_MAX_BYTES {
        return metrics::signals::dropped(signal.len());
    }
    metrics::signals::delivered(signal.len());
    let signal = signal.to_owned();
    out.push(&ServerFrame::Signal { conversation, signal });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_are_dropped_while_the_recipient_is_behind() {
        let mut out = OutboundQueue::new(2 * BACKLOG_MAX_BYTES);
        let signal = "x".repeat(SIGNAL_MAX_BYTES);
        for _ in 0..100 {
            deliver(ConversationId(1), &signal, &mut out);
        }
        assert!(!out.is_over());
        assert_eq!(std::iter::from_fn(|| out.pop()).count(), 16);
        deliver(ConversationId(1), &signal, &mut out);
        assert!(!out.is_empty());
    }
}
