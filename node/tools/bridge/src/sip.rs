//! SIP signaling, with Kamailio as the only peer.
//!
//! `rsipstack` provides parsing and transactions. On top of it, each leg has a task that runs a [`Session`], and this
//! module routes requests to that task by their Call-ID.

mod dialog;
mod headers;
mod identity;
mod outgoing;
mod session;
mod socket;
mod timer;

use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::{Context, Result};
use call_control::CallReport;
use parking_lot::Mutex;
use rsipstack::EndpointBuilder;
use rsipstack::sip::{Method, Response, Transport};
use rsipstack::transaction::TransactionReceiver;
use rsipstack::transaction::endpoint::EndpointInnerRef;
use rsipstack::transaction::transaction::Transaction;
use rsipstack::transport::udp::UdpConnection;
use rsipstack::transport::{SipAddr, TransportLayer};
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use self::dialog::{Dialog, reply};
use self::headers::{Fields, capabilities, tag, user};
pub(super) use self::outgoing::{Dial, dial};
use self::session::Session;
use super::Bridge;
use super::leg::{Leg, Signalled};

pub(super) struct Sip {
    endpoint: EndpointInnerRef,
    /// The bridge's own SIP address.
    address: SocketAddr,
    kamailio: SocketAddr,
    /// The request queue of each session, by Call-ID.
    sessions: Mutex<HashMap<String, mpsc::Sender<Transaction>>>,
}

impl Sip {
    pub(super) async fn listen(port: u16, kamailio: SocketAddr) -> Result<(Self, TransactionReceiver)> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let socket = UdpSocket::bind(address)
            .await
            .with_context(|| format!("cannot listen on --sip-port {port}"))?;
        let connection = UdpConnection::from_socket(Arc::new(socket::Socket(socket)), None, None).await?;
        let mut transports = TransportLayer::new(CancellationToken::new());
        transports.add_transport(connection.into());
        // No URI in a peer's message can make the bridge contact another host.
        transports.outbound = Some(SipAddr::new(Transport::Udp, kamailio.into()));
        let endpoint = EndpointBuilder::new()
            .with_user_agent("kaiwa")
            .with_transport_layer(transports)
            .build();
        let requests = endpoint.incoming_transactions()?;
        let sip = Self {
            endpoint: endpoint.inner.clone(),
            address,
            kamailio,
            sessions: Mutex::default(),
        };
        runtime::task::spawn(async move { endpoint.serve().await });
        Ok((sip, requests))
    }

    /// Returns whether no phone is connected or ringing.
    pub(super) fn is_idle(&self) -> bool {
        self.sessions.lock().is_empty()
    }

    /// Returns the URI at which Kamailio resolves a user name or phone number.
    fn uri(&self, name: &str) -> String {
        format!("sip:{}@{}", user(name), self.kamailio)
    }

    /// Sends OPTIONS to `name` at Kamailio. Returns the final response, which is 408 after 32 seconds without one.
    pub(super) async fn options(&self, name: &str) -> Option<Response> {
        let dialog = Dialog::outgoing(self, &self.uri("kaiwa"), self.uri(name), true);
        dialog.request(Method::Options, Vec::new(), String::new()).await.ok()
    }
}

/// A function that takes over an inbound call after the bridge has answered it.
pub(super) type OnCall = fn(&Arc<Bridge>, CallReport, Option<Leg>);

pub(super) async fn serve(bridge: Arc<Bridge>, on_call: OnCall, mut requests: TransactionReceiver) {
    while let Some(mut request) = requests.recv().await {
        let headers = &request.original.headers;
        let session = bridge.sip.sessions.lock().get(headers.value("Call-ID")).cloned();
        let is_in_dialog = tag(headers.value("To")).is_some();
        match (session, request.original.method) {
            (Some(session), _) if is_in_dialog => {
                if let Err(full) = session.try_send(request) {
                    reply(&mut full.into_inner(), 500, Vec::new()).await;
                }
            }
            _ if is_in_dialog => reply(&mut request, 481, Vec::new()).await,
            // The same call arrived by a second path (RFC 3261, section 8.2.2.2).
            (Some(_), Method::Invite) => reply(&mut request, 482, Vec::new()).await,
            (None, Method::Invite) => answer(&bridge, on_call, request).await,
            (_, Method::Options) => reply(&mut request, 200, capabilities()).await,
            _ => reply(&mut request, 405, capabilities()).await,
        }
    }
}

/// Answers an inbound call (a SIP INVITE) immediately, without consulting the cluster. Once the call is answered,
/// Kamailio keeps no state for it and the carrier does not time it out while the caller waits.
async fn answer(bridge: &Arc<Bridge>, on_call: OnCall, mut invite: Transaction) {
    let Some(dialog) = Dialog::incoming(&bridge.sip, &mut invite.original) else {
        return reply(&mut invite, 400, Vec::new()).await;
    };
    if !bridge.membership.takes_calls() {
        return reply(&mut invite, 503, Vec::new()).await;
    }
    let (Ok(slot), Ok((mut leg, signals))) = (bridge.caller_slots.clone().try_acquire_owned(), Leg::new(false)) else {
        bridge.metrics.busy.increment(1);
        tracing::warn!("rejected a call as busy; check --calls-max and the open file limit");
        return reply(&mut invite, 486, Vec::new()).await;
    };
    let mut session = Session::new(bridge, dialog, &mut leg, signals.clone(), false);
    let shared = bridge.clone();
    bridge.tasks.spawn(async move {
        let report = identity::report(&invite.original);
        if !session.negotiate(invite).await {
            return;
        }
        let mut states = signals.subscribe();
        let begin = async move {
            // If the INVITE had no SDP, the call begins once the ACK has brought a usable answer.
            let state = states.wait_for(|state| !matches!(state, Signalled::Ringing)).await;
            if let Ok(Signalled::Up(peer)) = state.as_deref() {
                let counter = &shared.metrics.without_key_events;
                counter.increment(u64::from(!peer.has_key_events()));
                shared.metrics.calls.increment(1);
                shared.membership.note_inbound_call();
                on_call(&shared, report, Some(leg));
            }
        };
        tokio::join!(biased; begin, session.run());
        // Hold the slot until the cluster knows that the call has ended, so that calls cannot pile up during an outage.
        signals.closed().await;
        drop(slot);
    });
}
