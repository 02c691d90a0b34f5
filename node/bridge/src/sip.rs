//! SIP signaling, with Kamailio as the only peer. Answers inbound calls, dials phones, and reports dialog events to
//! their legs.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use protocol::bridge::CallReport;
use rsipstack::EndpointBuilder;
use rsipstack::dialog::dialog::{DialogState, DialogStateReceiver, TerminatedReason};
use rsipstack::dialog::dialog_layer::DialogLayer;
use rsipstack::dialog::invitation::InviteOption;
use rsipstack::dialog::invite_dialog::InviteDialog;
use rsipstack::sip::prelude::HeadersExt;
use rsipstack::sip::{Header, Method, Request, StatusCode, parse_uri};
use rsipstack::transaction::TransactionReceiver;
use rsipstack::transaction::transaction::Transaction;
use rsipstack::transport::TransportLayer;
use rsipstack::transport::udp::UdpConnection;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::Bridge;
use super::leg::{Leg, Signalled};
use super::rtp::{Peer, describe};

/// The maximum time to let a phone ring, even if the queue gives agents longer to accept a call.
const RING_MAX: Duration = Duration::from_secs(60);
/// The timeout for each step of notifying a phone that its transfer was accepted.
const NOTIFY_MAX: Duration = Duration::from_secs(2);
/// The maximum length of a SIP user name or phone number, in bytes.
const USER_MAX: usize = 64;

pub(super) struct Sip {
    dialogs: DialogLayer,
    kamailio: SocketAddr,
}

impl Sip {
    pub(super) async fn listen(port: u16, kamailio: SocketAddr) -> Result<(Self, TransactionReceiver)> {
        let transports = TransportLayer::new(CancellationToken::new());
        let socket = UdpConnection::create_connection((Ipv4Addr::LOCALHOST, port).into(), None, None).await;
        transports.add_transport(
            socket
                .with_context(|| format!("cannot listen on --sip-port {port}"))?
                .into(),
        );
        let endpoint = EndpointBuilder::new()
            .with_user_agent("kaiwa")
            .with_transport_layer(transports)
            .build();
        let (requests, dialogs) = (
            endpoint.incoming_transactions()?,
            DialogLayer::new(endpoint.inner.clone()),
        );
        tokio::spawn(async move { endpoint.serve().await });
        Ok((Self { dialogs, kamailio }, requests))
    }
}

/// Returns the longest prefix of a user name or phone number that is safe to put in a SIP header.
fn user(given: &str) -> String {
    let given = given.replace("%2B", "+").replace("%2b", "+");
    let is_safe = |letter: &char| letter.is_ascii_alphanumeric() || "+-_.".contains(*letter);
    given.chars().take_while(is_safe).take(USER_MAX).collect()
}

/// Returns the user part of the URI in a header value, such as `+8190` for `"Hana" <sip:+8190@host>;tag=1`.
fn user_in(header: &str) -> String {
    let address = header.rsplit_once('<').map_or(header, |(_, address)| address);
    match address.split_once(':') {
        Some((scheme, rest)) if scheme == "tel" || rest.contains('@') => user(rest),
        _ => String::new(),
    }
}

fn header<'r>(request: &'r Request, name: &str) -> &'r str {
    let found = request.headers.iter().find(|header| header.name() == name);
    found.map_or("", Header::value)
}

fn of_sdp() -> Option<Vec<Header>> {
    Some(vec![Header::ContentType("application/sdp".into())])
}

/// A function that takes over an inbound call after the bridge has answered it.
pub(super) type OnCall = fn(&Arc<Bridge>, CallReport, Option<Leg>);

pub(super) async fn serve(bridge: Arc<Bridge>, on_call: OnCall, mut requests: TransactionReceiver) {
    while let Some(request) = requests.recv().await {
        let bridge = bridge.clone();
        tokio::spawn(async move {
            if let Err(error) = take(bridge, on_call, request).await {
                tracing::warn!("failed to handle a SIP request: {error:#}");
            }
        });
    }
}

async fn take(bridge: Arc<Bridge>, on_call: OnCall, mut request: Transaction) -> Result<()> {
    let is_in_dialog = request.original.to_header()?.tag()?.is_some();
    if is_in_dialog && let Some(mut dialog) = bridge.sip.dialogs.match_dialog(&request) {
        return Ok(dialog.handle(&mut request).await?);
    }
    let status = match request.original.method {
        Method::Ack => return Ok(()),
        _ if is_in_dialog => StatusCode::CallTransactionDoesNotExist,
        Method::Invite => return answer(bridge, on_call, request).await,
        Method::Options => StatusCode::OK,
        _ => StatusCode::MethodNotAllowed,
    };
    Ok(request.reply(status).await?)
}

/// Answers an inbound call (a SIP INVITE) immediately, without consulting the cluster. Once the call is answered,
/// Kamailio keeps no state for it and the carrier does not time it out while the caller waits.
async fn answer(bridge: Arc<Bridge>, on_call: OnCall, mut invite: Transaction) -> Result<()> {
    let Some(peer) = Peer::read(&invite.original.body) else {
        return Ok(invite.reply(StatusCode::NotAcceptableHere).await?);
    };
    let (Ok(slot), Ok((leg, tell))) = (bridge.caller_slots.clone().try_acquire_owned(), Leg::new(false)) else {
        bridge.metrics.busy.increment(1);
        tracing::warn!("rejected a call as busy; check --calls-max and the open file limit");
        return Ok(invite.reply(StatusCode::BusyHere).await?);
    };
    let (states, changes) = bridge.sip.dialogs.new_dialog_state_channel();
    let mut dialog = bridge
        .sip
        .dialogs
        .get_or_create_server_invite(&invite, states, None, None)?;
    let port = leg.stream.port;
    dialog.accept(of_sdp(), Some(describe(port, 1, Some(&peer)).into()))?;
    tell.send_replace(Signalled::Up(peer));
    let report = CallReport {
        call: format!("{:032x}", rand::random::<u128>()),
        from: user_in(header(&invite.original, "From")),
        to: user(invite.original.uri.user().unwrap_or_default()),
        ..CallReport::default()
    };
    on_call(&bridge, report, Some(leg));
    let line = Line {
        bridge: bridge.clone(),
        tell,
        port,
        may_refer: false,
    };
    let followed = dialog.clone();
    bridge.tasks.spawn(async move {
        line.follow(followed, changes).await;
        // Hold the slot until the cluster knows that the call has ended, so that calls cannot pile up during an outage.
        line.tell.closed().await;
        drop(slot);
    });
    Ok(dialog.handle(&mut invite).await?)
}

/// Dials `to` after `pause` and returns the new leg. Kamailio resolves user names and phone numbers.
pub(super) fn ring(bridge: &Arc<Bridge>, (from, to): (&str, &str), is_agent: bool, pause: Duration) -> Result<Leg> {
    let (leg, tell) = Leg::new(false)?;
    let port = leg.stream.port;
    let address = |name: &str| {
        let name = Some(user(name)).filter(|name| !name.is_empty());
        parse_uri(&format!(
            "sip:{}@{}",
            name.as_deref().unwrap_or("anonymous"),
            bridge.sip.kamailio
        ))
    };
    let invite = InviteOption {
        caller: address(from)?,
        callee: address(to)?,
        contact: bridge.sip.dialogs.build_local_contact(None, None)?,
        offer: Some(describe(port, 1, None).into()),
        call_id: Some(format!("{:032x}", rand::random::<u128>())),
        ..InviteOption::default()
    };
    let line = Line {
        bridge: bridge.clone(),
        tell,
        port,
        may_refer: is_agent,
    };
    bridge.tasks.spawn(line.dial(invite, pause));
    Ok(leg)
}

/// The task that handles SIP signaling for the connection to one call participant.
struct Line {
    bridge: Arc<Bridge>,
    tell: watch::Sender<Signalled>,
    port: u16,
    may_refer: bool,
}

impl Line {
    async fn dial(self, invite: InviteOption, pause: Duration) {
        let dialogs = &self.bridge.sip.dialogs;
        let (states, changes) = dialogs.new_dialog_state_channel();
        let ringing = async {
            sleep(pause).await;
            timeout(RING_MAX, dialogs.do_invite(invite, states)).await
        };
        let answered = tokio::select! {
            answered = ringing => answered,
            // Dropping the future cancels the INVITE.
            () = self.tell.closed() => return,
        };
        match answered {
            Ok(Ok((dialog, Some(answer)))) if answer.status_code == StatusCode::OK => {
                self.tell
                    .send_replace(Peer::read(&answer.body).map_or(Signalled::Failed(Some(488)), Signalled::Up));
                self.follow(dialog, changes).await;
            }
            Ok(Ok((_, Some(refusal)))) => {
                _ = self
                    .tell
                    .send_replace(Signalled::Failed(Some(refusal.status_code.into())))
            }
            _ => _ = self.tell.send_replace(Signalled::Failed(None)),
        }
    }

    /// Handles SIP dialog events until either side hangs up. A failure to reply to a request is ignored, because it
    /// means that the request has timed out.
    async fn follow(&self, dialog: InviteDialog, mut changes: DialogStateReceiver) {
        let mut version = 1;
        loop {
            let change = tokio::select! {
                Some(change) = changes.recv() => change,
                () = self.tell.closed() => break,
            };
            match change {
                DialogState::Terminated(_, why) => {
                    self.tell.send_replace(match why {
                        TerminatedReason::UacBye | TerminatedReason::UasBye => Signalled::HungUp,
                        _ => Signalled::Failed(None),
                    });
                    break;
                }
                DialogState::Updated(_, request, reply) => {
                    let peer = Peer::read(&request.body);
                    version += 1;
                    let ours = describe(self.port, version, peer.as_ref());
                    let _ = match &peer {
                        None if !request.body.is_empty() => reply.reply(StatusCode::NotAcceptableHere).await,
                        None if request.method == Method::Update => reply.reply(StatusCode::OK).await,
                        _ => reply.respond(StatusCode::OK, of_sdp(), Some(ours.into())).await,
                    };
                    if let Some(peer) = peer {
                        self.tell.send_replace(Signalled::Up(peer));
                    }
                }
                DialogState::Refer(_, request, reply) if self.may_refer => {
                    // The leg ends whether or not the transfer succeeds. At worst, the caller returns to the queue and
                    // keeps their wait time.
                    self.tell
                        .send_replace(Signalled::Referred(user_in(header(&request, "Refer-To"))));
                    let _ = reply.reply(StatusCode::Accepted).await;
                    // The next dialog event signals that the reply has been sent.
                    let _ = timeout(NOTIFY_MAX, changes.recv()).await;
                    let _ = timeout(
                        NOTIFY_MAX,
                        dialog.notify_refer(StatusCode::OK, "terminated;reason=noresource"),
                    )
                    .await;
                    break;
                }
                DialogState::Refer(_, _, reply) => _ = reply.reply(StatusCode::Forbidden).await,
                DialogState::Options(_, _, reply)
                | DialogState::Info(_, _, reply)
                | DialogState::Notify(_, _, reply) => {
                    let _ = reply.reply(StatusCode::OK).await;
                }
                _ => {}
            }
        }
        if let Err(error) = dialog.bye().await {
            tracing::debug!(%error, "failed to send SIP BYE");
        }
        self.bridge.sip.dialogs.remove_dialog(&dialog.id());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_part_is_extracted_without_unsafe_characters() {
        assert_eq!(user_in("\"<sip:1@x>\" <sip:%2B8190;cpc=ordinary@host>;tag=1"), "+8190");
        assert_eq!(user_in("tel:+81-90"), "+81-90");
        assert_eq!(user_in("<sip:10.20.30.40>"), "");
        assert_eq!(user("aiko\r\nRoute: x"), "aiko");
    }
}
