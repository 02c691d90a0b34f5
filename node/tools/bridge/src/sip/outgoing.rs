//! Outgoing calls until they are answered: caller ID, authentication, early media and cancellation.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use rsipstack::sip::{Header, Method, Response};
use rsipstack::transaction::transaction::Transaction;
use tokio::time::{Instant, sleep_until, timeout};

use super::dialog::{Dialog, next_response};
use super::headers::{Fields, capabilities, header, tag, user};
use super::session::{SDP, Session};
use crate::Bridge;
use crate::leg::{Leg, Signalled};
use crate::rtp::Peer;

/// The maximum time to let a phone ring, even if the queue gives agents longer to accept a call.
const RING_MAX: Duration = Duration::from_secs(60);
/// How long a canceled call is watched for an answer that crossed the CANCEL.
const CANCEL_MAX: Duration = Duration::from_secs(10);
/// The maximum number of INVITEs for one call. A challenge or a 422 response needs another one.
const ATTEMPTS_MAX: usize = 3;
/// The caller of a call without caller ID (RFC 3323).
const ANONYMOUS: &str = "sip:anonymous@anonymous.invalid";

/// An outgoing call.
#[derive(Clone, Copy, Default)]
pub(crate) struct Dial<'a> {
    /// The caller ID, or an empty string for an anonymous call.
    pub from: &'a str,
    /// A registered phone's name, or a number with `+` for the carrier.
    pub to: &'a str,
    /// Whether the called party is an agent, who may transfer the call.
    pub is_agent: bool,
    /// Whether to hide `from` from the called party. The carrier still receives it.
    pub withhold: bool,
    /// The time to wait before dialing.
    pub delay: Duration,
}

/// Starts an outgoing call and returns its ringing leg. Fails if no RTP port can be opened.
pub(crate) fn dial(bridge: &Arc<Bridge>, call: Dial<'_>) -> Result<Leg> {
    let (sip, is_carrier) = (&bridge.sip, call.to.starts_with('+'));
    let identity = (!user(call.from).is_empty()).then(|| sip.uri(call.from));
    let shown = identity.as_deref().filter(|_| !call.withhold);
    let mut headers = capabilities();
    headers.push(header("Content-Type", SDP));
    if is_carrier {
        headers.extend(
            identity
                .iter()
                .map(|uri| header("P-Asserted-Identity", format!("<{uri}>"))),
        );
        headers.extend(shown.is_none().then(|| header("Privacy", "id")));
    }
    let dialog = Dialog::outgoing(sip, shown.unwrap_or(ANONYMOUS), sip.uri(call.to), is_carrier);
    let (mut leg, signals) = Leg::new(false)?;
    let mut session = Session::new(bridge, dialog, &mut leg, signals, call.is_agent);
    session.is_early = true;
    let delay = call.delay;
    bridge.tasks.spawn(async move {
        if timeout(delay, session.signals.closed()).await.is_ok() {
            return;
        }
        match invite(&mut session, headers).await {
            Ok(answer) => session.run_answered(answer).await,
            Err(status) => _ = session.signals.send_replace(Signalled::Failed(status)),
        }
    });
    Ok(leg)
}

/// Returns the 2xx response to the call, or else the status that rejected it, if any.
///
/// Redirects are not followed, because their targets have not passed the line's restrictions on destinations.
async fn invite(session: &mut Session, mut headers: Vec<Header>) -> Result<Response, Option<u16>> {
    let (dialog, offer) = (session.dialog.clone(), session.describe(None));
    let mut status = None;
    for _ in 0..ATTEMPTS_MAX {
        let mut transaction = dialog.send(Method::Invite, &headers, &offer).await.or(Err(None))?;
        let Some(response) = ring(session, &mut transaction).await else {
            session.signals.send_replace(Signalled::Failed(None));
            // If the peer does not respond, Kamailio's own timer ends the attempt.
            let _ = timeout(CANCEL_MAX, cancel(dialog, transaction)).await;
            return Err(None);
        };
        status = Some(response.status_code.code());
        let additions = match (status, response.headers.number("Min-SE")) {
            (Some(200..300), _) => {
                runtime::task::spawn(end_other_answers(
                    dialog,
                    transaction,
                    HashSet::from([branch(&response)]),
                ));
                return Ok(response);
            }
            (Some(422), Some(seconds)) => vec![header("Session-Expires", seconds), header("Min-SE", seconds)],
            _ => vec![dialog.challenge(&response).ok_or(status)?],
        };
        headers.retain(|old| additions.iter().all(|new| new.name() != old.name()));
        headers.extend(additions);
    }
    Err(status)
}

/// Identifies the device that sent a response to a possibly forked INVITE.
fn branch(response: &Response) -> String {
    tag(response.headers.value("To")).unwrap_or_default().to_owned()
}

/// Handles provisional responses and returns the final one, or `None` if the leg is dropped or rings for too long.
async fn ring(session: &mut Session, invite: &mut Transaction) -> Option<Response> {
    let deadline = Instant::now() + RING_MAX;
    let mut acknowledged = HashMap::new();
    loop {
        let response = tokio::select! {
            // A BYE right after the answer must not be handled before it.
            biased;
            response = next_response(invite) => response?,
            () = session.signals.closed() => return None,
            () = sleep_until(deadline) => return None,
            Some(request) = session.requests.recv() => {
                session.on_request(request).await;
                continue;
            }
        };
        if response.status_code.code() >= 200 {
            return Some(response);
        }
        // A reliable provisional response is acknowledged once (RFC 3262, section 4).
        if let Some(number) = response.headers.number("RSeq") {
            if acknowledged.get(&branch(&response)) >= Some(&number) {
                continue;
            }
            acknowledged.insert(branch(&response), number);
            let rack = header("RAck", format!("{number} {}", response.headers.value("CSeq")));
            let early = session.dialog.established(&response);
            runtime::task::spawn(early.request(Method::PRack, vec![rack], String::new()));
        }
        if let Some(peer) = Peer::read(&response.body) {
            session.connect(peer);
        }
    }
}

/// Cancels a ringing call, and hangs up if it is answered nevertheless.
async fn cancel(dialog: Dialog, mut invite: Transaction) -> Option<()> {
    // CANCEL must not overtake the INVITE, so it waits for a first response.
    let mut response = match invite.last_response.clone() {
        Some(response) => response,
        None => next_response(&mut invite).await?,
    };
    runtime::task::spawn(dialog.clone().cancel(invite.original.clone()));
    while response.status_code.code() < 200 {
        response = next_response(&mut invite).await?;
    }
    if response.status_code.code() < 300 {
        dialog.established(&response).bye().await;
    }
    Some(())
}

/// Hangs up on every further device that answers a forked INVITE (RFC 3261, section 13.2.2.4).
async fn end_other_answers(dialog: Dialog, mut invite: Transaction, mut known: HashSet<String>) {
    while let Some(response) = next_response(&mut invite).await {
        if matches!(response.status_code.code(), 200..300) && known.insert(branch(&response)) {
            runtime::task::spawn(dialog.established(&response).bye());
        }
    }
}
