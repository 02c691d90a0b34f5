//! Twilio's webhooks: inbound messages and status callbacks.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine};
use protocol::messaging::{ChatAction, ChatMedia, ChatMessage, MediaKind, NoticeKind};
use serde_json::Value;
use url::{Position, Url};

use super::{Twilio, known_error};
use crate::inbound::{
    Chat, ChatEvent, DeliveryStatus, Event, StatusTarget, StatusUpdate, Webhook, WebhookError, WebhookRequest,
    WebhookResponse, unsupported,
};
use crate::json::Lenient;
use crate::{Failure, signature};

pub(super) fn parse(twilio: &Twilio, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
    verify(twilio, request)?;
    // A webhook that is configured for `GET` has its fields in the query.
    let form = if request.body.is_empty() {
        request.query.as_bytes()
    } else {
        request.body
    };
    let fields: Value = form_urlencoded::parse(form).collect();
    let Some(id) = fields["MessageSid"].text() else {
        return Err(WebhookError::malformed("the request has no `MessageSid`"));
    };
    let events = match fields["MessageStatus"].as_str().or(fields["SmsStatus"].as_str()) {
        None | Some("received" | "receiving") => message(twilio, id, &fields),
        Some(status) => status_update(twilio, id, status, &fields),
    };
    Ok(Webhook {
        events: events.unwrap_or_else(|| vec![Event::invalid("the event has no customer's number")]),
        // Twilio would send a plain-text response to the customer.
        response: Some(WebhookResponse {
            media_type: "text/xml",
            body: r#"<?xml version="1.0" encoding="UTF-8"?><Response/>"#.to_owned(),
        }),
    })
}

/// Checks the signature of the URL and the sorted form fields.
fn verify(twilio: &Twilio, request: &WebhookRequest<'_>) -> Result<(), WebhookError> {
    // This header says that a shared key signed the request instead of the auth token.
    let settings = request.header("x-twilio-webhooks-signature-settings");
    let key = settings
        .and(twilio.signing_secret.as_ref())
        .unwrap_or(&twilio.auth_token);
    let algorithm = (settings.unwrap_or_default().split(',')).find_map(|part| part.trim().strip_prefix("algorithm="));
    let mac = match algorithm.map(str::to_ascii_uppercase).as_deref() {
        None | Some("HMAC_SHA1") => signature::hmac_sha1,
        Some("HMAC_SHA256") => signature::hmac_sha256,
        Some(_) => return Err(WebhookError::BadSignature),
    };
    let fields: BTreeSet<_> = form_urlencoded::parse(request.body).collect();
    let fields: String = fields.iter().flat_map(|(name, value)| [&**name, &**value]).collect();

    let url = Url::parse(&twilio.webhook_url).map_err(|_| WebhookError::BadSignature)?;
    let separator = if request.query.is_empty() { "" } else { "?" };
    let verify_with = |port: &str| {
        let url = format!(
            "{}{port}{}{separator}{}",
            &url[..Position::AfterHost],
            url.path(),
            request.query
        );
        let expected = BASE64_STANDARD.encode(mac(key, &[url.as_bytes(), fields.as_bytes()]));
        signature::verify(request.header("x-twilio-signature"), &expected)
    };
    // Twilio is inconsistent about signing the port, so its SDKs accept both forms.
    verify_with("").or_else(|_| verify_with(&format!(":{}", url.port_or_known_default().unwrap_or_default())))
}

fn address(twilio: &Twilio, field: &Value) -> Option<String> {
    field.text().map(|address| twilio.numbering.normalize(&address))
}

fn message(twilio: &Twilio, id: String, fields: &Value) -> Option<Vec<Event>> {
    let mut message = ChatMessage {
        text: fields["Body"].text().unwrap_or_default(),
        media: (0..).map_while(|index| media(fields, index)).collect(),
        ..ChatMessage::default()
    };
    if message.is_empty() {
        message.items.push(unsupported("empty SMS", fields));
    }
    let event = ChatEvent {
        id,
        account: address(twilio, &fields["To"]),
        chat: Chat::with(address(twilio, &fields["From"])?),
        at_ms: None,
        reply_context: None,
        action: ChatAction::Message { message },
    };
    let kind = match fields["OptOutType"].as_str() {
        Some("STOP") => Some(NoticeKind::Unsubscribed),
        Some("START") => Some(NoticeKind::Subscribed),
        _ => None,
    };
    let notice = kind.map(|kind| ChatEvent {
        id: format!("{}:opt-out", event.id),
        action: ChatAction::Notice { kind, detail: None },
        ..event.clone()
    });
    Some([event].into_iter().chain(notice).map(Event::Chat).collect())
}

fn media(fields: &Value, index: usize) -> Option<ChatMedia> {
    let media_type = fields[format!("MediaContentType{index}")].text();
    Some(ChatMedia {
        kind: match media_type
            .as_deref()
            .and_then(|media_type| media_type.split('/').next())
        {
            Some("image") => MediaKind::Image,
            Some("video") => MediaKind::Video,
            Some("audio") => MediaKind::Audio,
            _ => MediaKind::Document,
        },
        source: fields[format!("MediaUrl{index}")].text()?,
        name: None,
        media_type,
    })
}

fn status_update(twilio: &Twilio, id: String, status: &str, fields: &Value) -> Option<Vec<Event>> {
    let code = fields["ErrorCode"].integer();
    let error = code.and_then(known_error);
    let status = match status {
        "delivered" => DeliveryStatus::Delivered,
        "read" => DeliveryStatus::Read,
        "failed" | "undelivered" | "canceled" | "partially_delivered" => DeliveryStatus::Failed(match (&error, code) {
            (Some(error), _) => error.to_string(),
            (None, Some(code)) => format!("Twilio reports the status `{status}` (error {code})"),
            (None, None) => format!("Twilio reports the status `{status}`"),
        }),
        "accepted" | "scheduled" | "queued" | "sending" | "sent" => {
            return Some(vec![Event::Ignored("intermediate status")]);
        }
        _ => {
            return Some(vec![Event::unhandled(format!("status {status}"))]);
        }
    };
    let mut events = vec![Event::Status(StatusUpdate {
        account: address(twilio, &fields["From"]),
        chat: Chat::with(address(twilio, &fields["To"])?),
        target: StatusTarget::Message(id),
        status,
    })];
    if let Some(Failure::Account(problem)) = error {
        events.push(Event::problem(problem));
    }
    Some(events)
}
