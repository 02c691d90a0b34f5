//! A session with stream management (XEP-0198), in which each side counts the stanzas that it has handled.
//!
//! The server returns the stanzas that a session did not acknowledge to offline storage, where the next session finds
//! them. Reading, storing and writing run concurrently, so that slow storage does not delay the server's
//! acknowledgments of replies.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use jid::BareJid;
use minidom::Element;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::connect::{Connection, Reader, Writer, connection_failed, is_unreadable_stanza, stream_error};
use super::ns;
use super::{inbound, stanza};
use crate::inbound::{DeliveryStatus, Event, StatusTarget, StatusUpdate};
use crate::{EventSink, Failure};

/// The silence after which the server is pinged, and the time that it has to answer a ping or acknowledge a message.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of elements that are read ahead of storage.
const READ_AHEAD: usize = 256;

enum Incoming {
    /// Stream management is enabled, and counting starts.
    Enabled,
    AckRequest,
    Stanza(Element),
    /// A stanza that counts as handled once this event is stored.
    Substitute(Event),
}

enum Outgoing {
    Element(Element),
    Message {
        stanza: Element,
        /// Set by the writer before it writes, or by the sender when it gives up. The first to set it decides.
        is_claimed: Arc<AtomicBool>,
        waiter: Waiter,
    },
    Close,
}

/// A call of [`Handle::send`] that waits for its outcome.
struct Waiter {
    id: String,
    outcome: oneshot::Sender<Result<(), Failure>>,
}

/// The means to send through a session.
#[derive(Clone)]
pub(super) struct Handle(mpsc::UnboundedSender<Outgoing>);

impl Handle {
    /// Sends the message whose [ID](super::message_id) is `id`, and waits until the server acknowledges it.
    pub(super) async fn send(&self, id: String, stanza: Element) -> Result<(), Failure> {
        let (outcome, receiver) = oneshot::channel();
        let is_claimed = Arc::new(AtomicBool::new(false));
        _ = self.0.send(Outgoing::Message {
            stanza,
            is_claimed: is_claimed.clone(),
            waiter: Waiter { id, outcome },
        });
        match timeout(RESPONSE_TIMEOUT, receiver).await {
            Ok(Ok(outcome)) => outcome,
            _ if is_claimed.swap(true, Ordering::SeqCst) => Err(Failure::Unknown(
                "the XMPP server did not acknowledge the message".to_owned(),
            )),
            _ => Err(disconnected()),
        }
    }
}

pub(super) fn disconnected() -> Failure {
    Failure::retry("kaiwa is not connected to the XMPP server")
}

struct Session<'a> {
    account: &'a BareJid,
    outgoing: mpsc::UnboundedSender<Outgoing>,
    /// The written messages, each with the count of stanzas that acknowledges it. `None` once reading has ended.
    unacknowledged: Mutex<Option<VecDeque<(u32, Waiter)>>>,
}

/// Runs a session until its connection fails. Once it can send, its handle is put in `handle`.
pub(super) async fn run(
    connection: Connection<'_>,
    account: &BareJid,
    handle: &Mutex<Option<Handle>>,
    sink: &dyn EventSink,
) -> Failure {
    let Connection { mut reader, mut writer } = connection;
    // One write leaves no gap in which a new message could go uncounted, or overtake the offline messages.
    if let Err(error) = writer.write(&stanza::session_start()).await {
        return connection_failed(error);
    }
    let (outgoing, to_write) = mpsc::unbounded_channel();
    let (incoming, to_store) = mpsc::channel(READ_AHEAD);
    let session = Session {
        account,
        outgoing,
        unacknowledged: Mutex::new(Some(VecDeque::new())),
    };
    let read = async {
        let failure = session.read(&mut reader, incoming).await;
        *session.unacknowledged.lock() = None;
        failure
    };
    let (failure, (), _) = tokio::join!(
        read,
        session.store(to_store, handle, sink),
        session.write(writer, to_write)
    );
    _ = timeout(CLOSE_TIMEOUT, reader.drain()).await;
    failure
}

impl Session<'_> {
    fn queue(&self, element: Element) {
        _ = self.outgoing.send(Outgoing::Element(element));
    }

    async fn read(&self, reader: &mut Reader<'_>, incoming: mpsc::Sender<Incoming>) -> Failure {
        loop {
            let element = match self.next_element(reader).await {
                Ok(element) => element,
                Err(error) => {
                    // The parser cannot continue. Without an acknowledgment, every later session would fail here too.
                    if is_unreadable_stanza(&error) {
                        let event = Event::invalid("a stanza is not acceptable XML");
                        _ = incoming.send(Incoming::Substitute(event)).await;
                    }
                    return connection_failed(error);
                }
            };
            let item = match (element.ns().as_str(), element.name()) {
                (ns::STREAM, "error") => return stream_error(&element),
                (ns::SM, "failed") => return Failure::retry("the XMPP server refused to start the session"),
                (ns::SM, "enabled") => Incoming::Enabled,
                (ns::SM, "r") => Incoming::AckRequest,
                (ns::SM, "a") => {
                    self.acknowledge(&element);
                    continue;
                }
                (ns::JABBER_CLIENT, "message") if self.fail_waiter(&element) => {
                    Incoming::Substitute(Event::Ignored("bounce"))
                }
                (ns::JABBER_CLIENT, "message" | "presence" | "iq") => Incoming::Stanza(element),
                _ => continue,
            };
            _ = incoming.send(item).await;
        }
    }

    /// Reads an element, and pings a silent server with an acknowledgment request.
    async fn next_element(&self, reader: &mut Reader<'_>) -> io::Result<Element> {
        if self.outgoing.is_closed() {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        if let Ok(element) = timeout(RESPONSE_TIMEOUT, reader.next()).await {
            return element;
        }
        self.queue(stanza::ack_request());
        timeout(RESPONSE_TIMEOUT, reader.next()).await?
    }

    fn acknowledge(&self, ack: &Element) {
        let handled = ack.attr("h").and_then(|count| count.parse::<u32>().ok());
        let (Some(handled), Some(waiters)) = (handled, &mut *self.unacknowledged.lock()) else {
            return;
        };
        // The counts wrap around.
        while let Some((_, waiter)) = waiters.pop_front_if(|(count, _)| handled.wrapping_sub(*count) <= u32::MAX / 2) {
            _ = waiter.outcome.send(Ok(()));
        }
    }

    /// Fails the send that `stanza` bounces, and returns whether there is one. A server bounces a message for one of
    /// its own users before it acknowledges it, when the caller does not know the message's ID yet.
    fn fail_waiter(&self, stanza: &Element) -> bool {
        if stanza.attr("type") != Some("error") {
            return false;
        }
        let Event::Status(StatusUpdate {
            target: StatusTarget::Message(id),
            status: DeliveryStatus::Failed(reason),
            ..
        }) = inbound::parse(stanza, self.account)
        else {
            return false;
        };
        let waiter = self.unacknowledged.lock().as_mut().and_then(|waiters| {
            let index = waiters.iter().position(|(_, waiter)| waiter.id == id)?;
            waiters.remove(index)
        });
        waiter.is_some_and(|(_, waiter)| waiter.outcome.send(Err(Failure::Permanent(reason))).is_ok())
    }

    /// Stores and acknowledges stanzas in order. It finishes those that were read even if the connection has failed.
    async fn store(
        &self,
        mut incoming: mpsc::Receiver<Incoming>,
        handle: &Mutex<Option<Handle>>,
        sink: &dyn EventSink,
    ) {
        let mut handled = None::<u32>;
        while let Some(item) = incoming.recv().await {
            let is_stanza = matches!(item, Incoming::Stanza(_) | Incoming::Substitute(_));
            match item {
                Incoming::Enabled => {
                    handled = Some(0);
                    *handle.lock() = Some(Handle(self.outgoing.clone()));
                    sink.connected().await;
                }
                Incoming::AckRequest => {}
                Incoming::Substitute(event) => sink.store(event).await,
                Incoming::Stanza(stanza) => {
                    if stanza.name() == "message" {
                        sink.store(inbound::parse(&stanza, self.account)).await;
                    }
                    if let Some(answer) = stanza::answer(&stanza) {
                        self.queue(answer);
                    }
                }
            }
            if let Some(handled) = &mut handled {
                *handled = handled.wrapping_add(is_stanza.into());
                self.queue(stanza::ack(*handled));
            }
        }
        _ = self.outgoing.send(Outgoing::Close);
    }

    async fn write(&self, mut writer: Writer<'_>, mut outgoing: mpsc::UnboundedReceiver<Outgoing>) -> io::Result<()> {
        // The initial presence was the first stanza.
        let mut sent = 1_u32;
        loop {
            match outgoing.recv().await {
                Some(Outgoing::Element(element)) => {
                    sent = sent.wrapping_add(element.has_ns(ns::JABBER_CLIENT).into());
                    writer.write(&[element]).await?;
                }
                Some(Outgoing::Message {
                    stanza,
                    is_claimed,
                    waiter,
                }) => {
                    match &mut *self.unacknowledged.lock() {
                        Some(waiters) if !is_claimed.swap(true, Ordering::SeqCst) => {
                            sent = sent.wrapping_add(1);
                            waiters.push_back((sent, waiter));
                        }
                        _ => continue,
                    }
                    writer.write(&[stanza, stanza::ack_request()]).await?;
                }
                Some(Outgoing::Close) | None => return writer.close().await,
            }
        }
    }
}
