//! The signaling of one leg in either direction: SDP offers and answers, refreshes, keys, transfers and hang-up.

use std::sync::Arc;
use std::time::Duration;

use rsipstack::sip::{Header, Method, Request, Response, SipMessage};
use rsipstack::transaction::transaction::Transaction;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::dialog::{Dialog, reply, reply_with_body};
use super::headers::{EXTENSIONS, Fields, capabilities, header, user_in};
use super::timer::{INTERVAL_MIN, Timer};
use crate::leg::{Leg, Signalled};
use crate::rtp::{Peer, describe};
use crate::{Bridge, dtmf};

pub(super) const SDP: &str = "application/sdp";
/// The content types of a key press in an INFO request.
const KEY_TYPES: [&str; 2] = ["application/dtmf-relay", "application/dtmf"];
/// The timeout for notifying a phone that its transfer was accepted.
const NOTIFY_MAX: Duration = Duration::from_secs(2);
/// The maximum number of a peer's requests that wait to be handled.
const REQUESTS_MAX: usize = 64;

/// The result of a transaction that ran in the background.
enum Outcome {
    /// The ACK for an accepted INVITE, or `None` if it never came.
    Ack {
        ack: Option<Request>,
        has_answer: bool,
    },
    Refresh(Option<Response>),
}

pub(super) struct Session {
    bridge: Arc<Bridge>,
    pub dialog: Dialog,
    pub requests: mpsc::Receiver<Transaction>,
    pub signals: watch::Sender<Signalled>,
    keys: mpsc::Sender<char>,
    is_agent: bool,
    /// Whether the call is outgoing and not answered yet.
    pub is_early: bool,
    port: u16,
    /// The bridge's latest session description and its version.
    description: (String, u64),
    peer: Option<Peer>,
    /// The sequence number of the peer's latest INVITE or UPDATE.
    peer_sequence: Option<u32>,
    peer_allows_update: bool,
    peer_hung_up: bool,
    /// Whether the bridge's own re-INVITE is in progress.
    is_reinviting: bool,
    timer: Option<Timer>,
    pending: JoinSet<Outcome>,
}

impl Drop for Session {
    fn drop(&mut self) {
        self.bridge.sip.sessions.lock().remove(&self.dialog.call_id);
    }
}

impl Session {
    pub(super) fn new(
        bridge: &Arc<Bridge>,
        dialog: Dialog,
        leg: &mut Leg,
        signals: watch::Sender<Signalled>,
        is_agent: bool,
    ) -> Self {
        let (sender, requests) = mpsc::channel(REQUESTS_MAX);
        bridge.sip.sessions.lock().insert(dialog.call_id.clone(), sender);
        let (keys, info_keys) = mpsc::channel(dtmf::QUEUE_MAX);
        leg.info_keys = Some(info_keys);
        Self {
            bridge: bridge.clone(),
            dialog,
            requests,
            signals,
            keys,
            is_agent,
            is_early: false,
            port: leg.stream.port,
            description: (String::new(), 0),
            peer: None,
            peer_sequence: None,
            peer_allows_update: false,
            peer_hung_up: false,
            is_reinviting: false,
            timer: None,
            pending: JoinSet::new(),
        }
    }

    /// Returns the bridge's session description. Its version changes only with its content (RFC 3264, section 8).
    pub(super) fn describe(&mut self, peer: Option<&Peer>) -> String {
        let (sdp, version) = &mut self.description;
        if describe(self.port, *version, peer) != *sdp {
            *version += 1;
            *sdp = describe(self.port, *version, peer);
        }
        sdp.clone()
    }

    /// Connects the leg's audio to `peer`.
    pub(super) fn connect(&mut self, peer: Peer) {
        let peer = peer.at(self.bridge.media_address);
        self.peer = Some(peer.clone());
        self.signals.send_replace(match self.is_early {
            true => Signalled::EarlyMedia(peer),
            false => Signalled::Up(peer),
        });
    }

    /// Runs an outgoing call from its 2xx response until it ends.
    pub(super) async fn run_answered(mut self, answer: Response) {
        self.dialog = self.dialog.established(&answer);
        self.is_early = false;
        self.timer = Timer::from_response(&answer.headers);
        self.peer_allows_update = answer.headers.lists("Allow", "UPDATE");
        // The SDP answer need not be repeated after a reliable provisional response.
        let early = self.peer.take().filter(|_| answer.body.is_empty());
        match early.or_else(|| Peer::read(&answer.body)) {
            Some(peer) => {
                self.connect(peer);
                self.run().await;
            }
            None => self.end(Signalled::Failed(Some(488))).await,
        }
    }

    /// Handles an answered call until either side hangs up.
    pub(super) async fn run(mut self) {
        loop {
            let due = self.timer.map(|timer| timer.refresh_at.unwrap_or(timer.expires_at));
            let ending = tokio::select! {
                biased;
                () = self.signals.closed() => Some(Signalled::HungUp),
                Some(Ok(outcome)) = self.pending.join_next() => self.on_outcome(outcome),
                Some(request) = self.requests.recv() => self.on_request(request).await,
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => self.on_timer(),
            };
            if let Some(ending) = ending {
                return self.end(ending).await;
            }
        }
    }

    async fn end(mut self, ending: Signalled) {
        let is_transfer = matches!(ending, Signalled::Referred(_));
        self.signals.send_replace(ending);
        if self.peer_hung_up {
            return;
        }
        let hang_up = async {
            if is_transfer {
                let headers = vec![
                    header("Event", "refer"),
                    header("Subscription-State", "terminated;reason=noresource"),
                    header("Content-Type", "message/sipfrag"),
                ];
                let notify = self
                    .dialog
                    .clone()
                    .request(Method::Notify, headers, "SIP/2.0 200 OK\r\n".into());
                // The leg ends whether or not the phone responds.
                let _ = timeout(NOTIFY_MAX, notify).await;
            }
            self.dialog.clone().bye().await;
        };
        let peer_hangs_up = async {
            while let Some(mut request) = self.requests.recv().await {
                if request.original.method == Method::Bye {
                    return reply(&mut request, 200, Vec::new()).await;
                }
                reply(&mut request, 481, Vec::new()).await;
            }
        };
        tokio::select! {
            () = hang_up => {}
            () = peer_hangs_up => {}
        }
    }

    /// Responds to a request within the dialog. Returns the leg's final state if the request ends it.
    pub(super) async fn on_request(&mut self, mut request: Transaction) -> Option<Signalled> {
        let (message, mut ending) = (&request.original, None);
        let (status, headers) = match message.method {
            // Not 481, which tells Kamailio to release the media of the call with this Call-ID.
            Method::Invite | Method::Update if !self.dialog.owns(&message.headers) => (403, Vec::new()),
            _ if !self.dialog.owns(&message.headers) => (481, Vec::new()),
            Method::Invite | Method::Update => {
                self.negotiate(request).await;
                return None;
            }
            Method::Bye if !self.is_early => {
                self.peer_hung_up = true;
                // An agent who hangs up while holding the caller has failed to transfer the call.
                let is_failure = self.is_agent && self.peer.as_ref().is_some_and(Peer::holds);
                ending = Some(if is_failure {
                    Signalled::Failed(None)
                } else {
                    Signalled::HungUp
                });
                (200, Vec::new())
            }
            // The leg ends whether or not the transfer succeeds. At worst, the caller returns to the queue and keeps
            // their wait time.
            Method::Refer if self.is_agent && !self.is_early => {
                ending = Some(Signalled::Referred(user_in(message.headers.value("Refer-To"))));
                (202, vec![self.dialog.contact.clone()])
            }
            Method::Refer => (403, Vec::new()),
            Method::Info => (self.on_info(message), vec![header("Accept", KEY_TYPES.join(","))]),
            Method::Options | Method::Notify => (200, capabilities()),
            Method::Bye | Method::PRack => (481, Vec::new()),
            _ => (405, capabilities()),
        };
        reply(&mut request, status, headers).await;
        ending
    }

    /// Passes the key in an INFO request to the leg, and returns the response status.
    fn on_info(&self, info: &Request) -> u16 {
        match dtmf::parse_info(&String::from_utf8_lossy(&info.body)) {
            // An empty INFO is a keep-alive.
            _ if info.body.is_empty() => 200,
            _ if !KEY_TYPES.iter().any(|kind| has_type(info, kind)) => 415,
            Some(key) if self.keys.try_send(key).is_ok() => 200,
            Some(_) => 500,
            None => 400,
        }
    }

    /// Returns the response that rejects an INVITE or UPDATE, or `None` if it is acceptable.
    fn rejection(&self, request: &Request, offer: Option<&Peer>) -> Option<(u16, Vec<Header>)> {
        let (headers, has_body) = (&request.headers, !request.body.is_empty());
        let is_unknown = |name: &&str| !EXTENSIONS.iter().any(|known| known.eq_ignore_ascii_case(name));
        let unknown: Vec<_> = headers.list("Require").filter(is_unknown).collect();
        Some(if !unknown.is_empty() {
            (420, vec![header("Unsupported", unknown.join(","))])
        } else if headers
            .number("Session-Expires")
            .is_some_and(|seconds| seconds < INTERVAL_MIN)
        {
            (422, vec![header("Min-SE", 90)])
        } else if has_body && !has_type(request, SDP) {
            (415, vec![header("Accept", SDP)])
        } else if has_body && offer.is_none() {
            (488, Vec::new())
        } else if headers.number("CSeq") < self.peer_sequence {
            (500, Vec::new())
        } else if self.is_reinviting && (has_body || request.method == Method::Invite) {
            (491, Vec::new())
        } else {
            return None;
        })
    }

    /// Responds to an INVITE or UPDATE, and returns whether it was accepted. A rejected request changes nothing.
    pub(super) async fn negotiate(&mut self, mut request: Transaction) -> bool {
        let offer = Peer::read(&request.original.body);
        if let Some((status, headers)) = self.rejection(&request.original, offer.as_ref()) {
            reply(&mut request, status, headers).await;
            return false;
        }
        let (theirs, is_invite) = (&request.original.headers, request.original.method == Method::Invite);
        let mut headers = capabilities();
        headers.push(self.dialog.contact.clone());
        headers.extend(theirs.values("Record-Route").map(|route| header("Record-Route", route)));
        self.timer = Timer::from_request(theirs, &mut headers);
        self.peer_sequence = theirs.number("CSeq");
        self.peer_allows_update |= theirs.lists("Allow", "UPDATE");
        self.dialog.refresh_target(theirs);
        // An INVITE without an offer gets one in the response, and the ACK has the answer. That offer must not repeat a
        // hold, or the peer could never resume (RFC 6337, section 5.3).
        let has_answer = is_invite && offer.is_none();
        let basis = offer.clone().or_else(|| self.peer.as_ref().map(Peer::resumed));
        let body = (is_invite || offer.is_some()).then(|| self.describe(basis.as_ref()));
        headers.extend(body.is_some().then(|| header("Content-Type", SDP)));
        reply_with_body(&mut request, 200, headers, body).await;
        if let Some(peer) = offer {
            self.connect(peer);
        }
        if is_invite {
            self.pending.spawn(async move {
                let ack = acknowledgment(request).await;
                Outcome::Ack { ack, has_answer }
            });
        }
        true
    }

    /// Sends a session refresh, or ends the leg if the session has expired.
    fn on_timer(&mut self) -> Option<Signalled> {
        let timer = self.timer.as_mut()?;
        if timer.expires_at <= Instant::now() {
            tracing::info!(call_id = self.dialog.call_id, "ended a call whose SIP session expired");
            return Some(Signalled::Failed(None));
        }
        timer.refresh_at = None;
        let mut headers = capabilities();
        headers.push(timer.header("uac"));
        self.is_reinviting = !self.peer_allows_update;
        let (method, body) = if self.is_reinviting {
            headers.push(header("Content-Type", SDP));
            (Method::Invite, self.description.0.clone())
        } else {
            (Method::Update, String::new())
        };
        let refresh = self.dialog.clone().request(method, headers, body);
        self.pending.spawn(async move { Outcome::Refresh(refresh.await.ok()) });
        None
    }

    fn on_outcome(&mut self, outcome: Outcome) -> Option<Signalled> {
        match outcome {
            Outcome::Ack { ack: None, .. } | Outcome::Refresh(None) => return Some(Signalled::Failed(None)),
            Outcome::Ack { has_answer: false, .. } => {}
            Outcome::Ack { ack: Some(ack), .. } => match Peer::read(&ack.body) {
                Some(peer) => self.connect(peer),
                // Some gateways omit the answer when nothing has changed.
                None if ack.body.is_empty() && self.peer.is_some() => {}
                None => return Some(Signalled::Failed(Some(488))),
            },
            Outcome::Refresh(Some(response)) => {
                self.is_reinviting = false;
                match response.status_code.code() {
                    200..300 => {
                        self.timer = self.timer.and_then(|timer| timer.refreshed(&response.headers));
                        self.dialog.refresh_target(&response.headers);
                        self.connect(Peer::read(&response.body)?);
                    }
                    481 => return Some(Signalled::Failed(None)),
                    // A timeout is retried too, because Kamailio may only be restarting.
                    status => {
                        self.peer_allows_update &= !matches!(status, 405 | 501);
                        self.timer.as_mut()?.retry(&response.headers);
                    }
                }
            }
        }
        None
    }
}

fn has_type(request: &Request, expected: &str) -> bool {
    let actual = request.headers.value("Content-Type").split(';').next();
    actual.is_some_and(|actual| actual.trim().eq_ignore_ascii_case(expected))
}

/// Retransmits the response to an INVITE until its ACK arrives. Returns `None` after 32 seconds.
async fn acknowledgment(mut invite: Transaction) -> Option<Request> {
    loop {
        match invite.receive().await? {
            SipMessage::Request(ack) if ack.method == Method::Ack => return Some(ack),
            _ => {}
        }
    }
}
