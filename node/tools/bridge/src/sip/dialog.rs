//! A SIP dialog (RFC 3261, section 12): the addressing and numbering of one call's requests.
//!
//! `rsipstack` 0.7 has a dialog layer, but it sends PRACK without the route set, and does not answer requests that
//! arrive before a dialog is confirmed. Carriers depend on both.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result};
use rsipstack::sip::{Header, Headers, Method, Request, Response, SipMessage, Version, parse_uri};
use rsipstack::transaction::endpoint::EndpointInnerRef;
use rsipstack::transaction::key::{TransactionKey, TransactionRole};
use rsipstack::transaction::transaction::Transaction;

use super::Sip;
use super::headers::{Fields, header, tag, uri_in};

/// The state needed to send requests to one peer. Clones share the sequence number.
#[derive(Clone)]
pub(super) struct Dialog {
    endpoint: EndpointInnerRef,
    pub call_id: String,
    pub contact: Header,
    /// The `From` value of the bridge's requests.
    pub local: String,
    /// The `To` value of the bridge's requests.
    pub remote: String,
    target: String,
    routes: Vec<String>,
    sequence: Arc<AtomicU32>,
    /// Whether the peer is the carrier. Nobody else may obtain a digest of the trunk's password.
    is_carrier: bool,
}

fn with_tag(address: &str) -> String {
    format!("{address};tag={:x}", rand::random::<u64>())
}

fn contact_uri(headers: &Headers) -> Option<String> {
    let uri = uri_in(headers.list("Contact").next()?);
    (uri.contains(':') && parse_uri(uri).is_ok()).then(|| uri.to_owned())
}

impl Dialog {
    /// Prepares a dialog between two URIs.
    pub(super) fn outgoing(sip: &Sip, from: &str, to: String, is_carrier: bool) -> Self {
        Self {
            endpoint: sip.endpoint.clone(),
            call_id: format!("{:032x}", rand::random::<u128>()),
            contact: header("Contact", format!("<sip:{}>", sip.address)),
            local: with_tag(&format!("<{from}>")),
            remote: format!("<{to}>"),
            target: to,
            routes: Vec::new(),
            sequence: Arc::default(),
            is_carrier,
        }
    }

    /// Creates the dialog for an inbound INVITE, and adds the bridge's tag to it. Returns `None` if it has no valid
    /// `Contact`.
    pub(super) fn incoming(sip: &Sip, invite: &mut Request) -> Option<Self> {
        let headers = &mut invite.headers;
        let dialog = Self {
            call_id: headers.value("Call-ID").to_owned(),
            local: with_tag(headers.value("To")),
            remote: headers.value("From").to_owned(),
            routes: headers.list("Record-Route").map(str::to_owned).collect(),
            ..Self::outgoing(sip, "", contact_uri(headers)?, true)
        };
        headers.unique_push(header("To", &dialog.local));
        Some(dialog)
    }

    /// Returns the dialog that a response to the initial INVITE establishes. A forked INVITE establishes several.
    pub(super) fn established(&self, response: &Response) -> Self {
        let mut dialog = self.clone();
        dialog.remote = response.headers.value("To").to_owned();
        dialog.routes = response.headers.list("Record-Route").map(str::to_owned).collect();
        dialog.routes.reverse();
        dialog.refresh_target(&response.headers);
        dialog
    }

    /// Sends future requests to the `Contact` in `headers`, if there is one.
    pub(super) fn refresh_target(&mut self, headers: &Headers) {
        if let Some(target) = contact_uri(headers) {
            self.target = target;
        }
    }

    /// Returns whether a request has this dialog's tags. Until a call is answered, any branch may send requests.
    pub(super) fn owns(&self, request: &Headers) -> bool {
        tag(request.value("To")) == tag(&self.local)
            && tag(&self.remote).is_none_or(|remote| tag(request.value("From")) == Some(remote))
    }

    /// Sends the dialog's next request.
    pub(super) async fn send(&self, method: Method, extra: &[Header], body: &str) -> Result<Transaction> {
        let sequence = self.sequence.fetch_add(1, Ordering::Relaxed) + 1;
        let mut headers = vec![
            Header::Via(self.endpoint.get_via(None, None)?.into()),
            header("Max-Forwards", 70),
            header("From", &self.local),
            header("To", &self.remote),
            header("Call-ID", &self.call_id),
            header("CSeq", format!("{sequence} {method}")),
        ];
        headers.extend(self.routes.iter().map(|route| header("Route", route)));
        if !matches!(method, Method::Bye | Method::PRack) {
            headers.push(self.contact.clone());
        }
        headers.extend_from_slice(extra);
        self.start(Request {
            method,
            uri: parse_uri(&self.target)?,
            version: Version::V2,
            headers: headers.into(),
            body: body.into(),
        })
        .await
    }

    async fn start(&self, mut request: Request) -> Result<Transaction> {
        request.headers.push(header("Content-Length", request.body.len()));
        let key = TransactionKey::from_request(&request, TransactionRole::Client)?;
        let mut transaction = Transaction::new_client(key, request, self.endpoint.clone(), None);
        transaction.send().await?;
        Ok(transaction)
    }

    /// Sends a request, authenticates it if the carrier asks, and returns the final response. A timeout yields 408.
    pub(super) async fn request(self, method: Method, mut headers: Vec<Header>, body: String) -> Result<Response> {
        let response = final_response(self.send(method, &headers, &body).await?).await?;
        let Some(challenge) = self.challenge(&response) else {
            return Ok(response);
        };
        headers.push(challenge);
        final_response(self.send(method, &headers, &body).await?).await
    }

    /// Returns the carrier's digest challenge in `response`, to be copied into the repeated request.
    ///
    /// Kamailio has the password and replaces the challenge with credentials. It cannot repeat the request itself,
    /// because that needs a new sequence number and so dialog state.
    pub(super) fn challenge(&self, response: &Response) -> Option<Header> {
        let name = match response.status_code.code() {
            401 if self.is_carrier => "WWW-Authenticate",
            407 if self.is_carrier => "Proxy-Authenticate",
            _ => return None,
        };
        let is_md5 = |value: &&str| !value.to_ascii_lowercase().contains("algorithm=sha");
        Some(header(name, response.headers.values(name).find(is_md5)?))
    }

    /// Cancels an INVITE (RFC 3261, section 9.1).
    pub(super) async fn cancel(self, mut invite: Request) -> Result<Response> {
        let sequence = invite.headers.number("CSeq").unwrap_or_default();
        (invite.headers).retain(|header| matches!(header.name(), "Via" | "Max-Forwards" | "From" | "To" | "Call-ID"));
        invite.headers.push(header("CSeq", format!("{sequence} CANCEL")));
        (invite.method, invite.body) = (Method::Cancel, Vec::new());
        final_response(self.start(invite).await?).await
    }

    pub(super) async fn bye(self) {
        if let Err(error) = self.request(Method::Bye, Vec::new(), String::new()).await {
            tracing::debug!(%error, "failed to send SIP BYE");
        }
    }
}

pub(super) async fn next_response(transaction: &mut Transaction) -> Option<Response> {
    loop {
        if let SipMessage::Response(response) = transaction.receive().await? {
            return Some(response);
        }
    }
}

async fn final_response(mut transaction: Transaction) -> Result<Response> {
    loop {
        let response = next_response(&mut transaction).await.context("no final response")?;
        if response.status_code.code() >= 200 {
            return Ok(response);
        }
    }
}

/// Sends a response without a body.
pub(super) async fn reply(request: &mut Transaction, status: u16, headers: Vec<Header>) {
    reply_with_body(request, status, headers, None).await;
}

/// Sends a response. A failure is equivalent to a lost packet, which the peer's timers handle.
pub(super) async fn reply_with_body(
    request: &mut Transaction,
    status: u16,
    headers: Vec<Header>,
    body: Option<String>,
) {
    if let Err(error) = request.reply_with(status.into(), headers, body.map(Into::into)).await {
        tracing::warn!(%error, status, "failed to send a SIP response");
    }
}
