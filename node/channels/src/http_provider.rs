//! The `http` channel driver, a generic adapter for messaging providers and SMS gateways. The CEL expressions in an
//! [`HttpService`] define how to parse the provider's webhooks and call its API.

mod freshness;
#[cfg(test)]
mod tests;

use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use engine::service::addresses::normalize_email;
use hmac::{Hmac, Mac};
use parking_lot::Mutex;
use policy::mapping::Mapping;
use policy::resources::{HttpService, Signature, SignatureAlgorithm, SignatureFormat, variables};
use protocol::token::unix_now_s;
use protocol::weak_secret::check_inbound_secret;
use reqwest::{Method, Url, header};
use runtime::egress::{Egress, EgressError};
use runtime::http_client::{Request, expression, read_limited};
use runtime::template_secrets::TemplateSecrets;
use serde_json::{Map, Value, json};
use sha1::Sha1;
use sha2::Sha256;
use subtle::ConstantTimeEq;
use text::phone::{self, Country};
use tokio::time::{Instant, sleep_until};

use self::freshness::Freshness;
use crate::Account;
use crate::channel::{
    AddressKind, Capabilities, Channel, ChannelConfig, DeliveryReceipt, DeliveryStatus, RemoteFile, SendResult,
    WebhookError, WebhookPayload, WebhookRequest,
};
use crate::message::{ContentSupport, FileDelivery, InboundMessage, OutboundMessage};

/// The maximum size of a downloaded attachment, in bytes.
const FILE_MAX_BYTES: usize = routing::limits::FILE_MAX_BYTES as usize;
/// The maximum number of attachments downloaded for one message.
pub(crate) const FILES_MAX: usize = 20;

impl ChannelConfig for HttpService {
    fn build(&self, account: &Account) -> Result<Box<dyn Channel>, String> {
        Ok(Box::new(HttpChannel::new(self, account)?))
    }

    fn capabilities(&self) -> Capabilities {
        let uses_numbers = self.country.is_some() || self.send.sms;
        Capabilities {
            address_kind: if uses_numbers {
                AddressKind::Phone
            } else {
                AddressKind::Opaque
            },
            idempotent: self.send.idempotent,
            sms: self.send.sms,
            reply_window_hours: self.window_hours,
            ..Capabilities::default()
        }
    }

    fn normalize_address(&self, address: String) -> String {
        match self.country.as_deref().map(str::parse::<Country>) {
            Some(Ok(country)) => phone::normalize_address(address, country),
            _ => normalize_email(address),
        }
    }
}

/// Converts the result of the `receive.file` expression, which is a URL, an object with `url` and `name`, or a list of
/// either.
fn remote_files(given: &Value) -> Vec<RemoteFile> {
    let word = |value: &Value| value.as_str().filter(|word| !word.is_empty()).map(str::to_owned);
    let one = |one: &Value| {
        Some(RemoteFile {
            url: word(one).or_else(|| word(&one["url"]))?,
            name: word(&one["name"]),
        })
    };
    let all = given.as_array().map_or(std::slice::from_ref(given), Vec::as_slice);
    all.iter().filter_map(one).collect()
}

struct InboundMapping {
    events: Vec<Mapping>,
    when: Option<Mapping>,
    id: Mapping,
    from: Mapping,
    text: Mapping,
    name: Option<Mapping>,
    file: Option<Mapping>,
    file_download_url: Option<Mapping>,
}

struct ReceiptMapping {
    events: Vec<Mapping>,
    when: Option<Mapping>,
    id: Mapping,
    to: Mapping,
    state: Mapping,
    why: Option<Mapping>,
}

/// An [`HttpService`] with its expressions compiled.
struct HttpChannel {
    content: ContentSupport,
    idempotent: bool,
    /// The state of the rate limiter: the minimum interval between requests, and the earliest time for the next
    /// request.
    pace: Option<(Duration, Mutex<Instant>)>,
    allowed_file_hosts: Vec<String>,
    secrets: TemplateSecrets,
    egress: Egress,
    signature: Signature,
    freshness: Freshness,
    before: Option<Mapping>,
    hello: Option<Mapping>,
    receives: InboundMapping,
    receipts: Option<ReceiptMapping>,
    request: Request,
    taken: Option<Mapping>,
    id: Option<Mapping>,
}

type PayloadItem = (Value, Vec<Value>);

impl HttpChannel {
    fn new(config: &HttpService, account: &Account) -> Result<Self, String> {
        use variables::{ANSWER, CALL, EVENT, FILE, FILE_DOWNLOAD_URL, ITEM, SEND};
        let HttpService {
            secrets,
            signature,
            verification,
            receive,
            receipts,
            send,
            ..
        } = config;
        let of = |text: &String, over: &[&str]| expression(text, over);
        let some = |text: &Option<String>, over: &[&str]| text.as_ref().map(|text| of(text, over)).transpose();
        let all = |texts: &[String], over: &[&str]| texts.iter().map(|text| of(text, over)).collect::<Result<_, _>>();
        let request = Request::new((&send.url, Some(&send.body)), &send.headers, send.encoding, &SEND)?;
        let receipts = receipts.as_ref().map(|receipts| {
            Ok::<_, String>(ReceiptMapping {
                events: all(&receipts.events, &ITEM)?,
                when: some(&receipts.when, &EVENT)?,
                id: of(&receipts.id, &EVENT)?,
                to: of(&receipts.to, &EVENT)?,
                state: of(&receipts.state, &EVENT)?,
                why: some(&receipts.reason, &EVENT)?,
            })
        });
        let (choices_max, choice_max_chars) = match send.choices_max {
            Some((count, chars)) => (usize::from(count), usize::from(chars)),
            None => (usize::MAX, usize::MAX),
        };
        Ok(Self {
            content: ContentSupport {
                text_max_chars: send.length_max.map(usize::from),
                choices_max,
                choice_max_chars,
                files: if request.uses("file") {
                    FileDelivery::Url
                } else {
                    FileDelivery::LinkInText
                },
                locations: request.uses("place"),
                stickers: true,
            },
            idempotent: send.idempotent,
            allowed_file_hosts: receive.allowed_file_hosts.clone(),
            secrets: TemplateSecrets::new(secrets, |name| account.secret_resource(name)),
            egress: account.egress.clone(),
            signature: signature.clone(),
            freshness: Freshness::new(signature)?,
            before: some(&signature.signed_prefix, &CALL)?,
            hello: some(verification, &CALL)?,
            receives: InboundMapping {
                events: all(&receive.events, &ITEM)?,
                when: some(&receive.when, &EVENT)?,
                id: of(&receive.id, &EVENT)?,
                from: of(&receive.from, &EVENT)?,
                text: of(&receive.text, &EVENT)?,
                name: some(&receive.name, &EVENT)?,
                file: some(&receive.file, &FILE)?,
                file_download_url: some(&receive.file_download_url, &FILE_DOWNLOAD_URL)?,
            },
            receipts: receipts.transpose()?,
            pace: send.per_second_max.map(|most| {
                (
                    Duration::from_secs(1) / u32::from(most.max(1)),
                    Mutex::new(Instant::now()),
                )
            }),
            request,
            taken: some(&send.success_when, &ANSWER)?,
            id: some(&send.id, &ANSWER)?,
        })
    }

    fn is_signed(&self, call: &WebhookRequest<'_>, over: &[(&str, &Value)]) -> bool {
        let Signature {
            header,
            algorithm,
            format,
            prefix,
            secret,
            ..
        } = &self.signature;
        let given = match header.strip_prefix('?') {
            Some(name) => call
                .query
                .iter()
                .find(|(known, _)| known == name)
                .map(|(_, value)| value.as_str()),
            None => call.headers.get(header.as_str()).and_then(|value| value.to_str().ok()),
        };
        let secret = self.secrets.value(secret).unwrap_or_default();
        let Some(given) = given
            .and_then(|given| given.strip_prefix(prefix.as_str()))
            .filter(|_| check_inbound_secret(secret).is_ok())
        else {
            return false;
        };
        let before = match &self.before {
            Some(before) => match before.text(over) {
                Ok(before) => self.secrets.reveal(&before.unwrap_or_default()),
                Err(_) => return false,
            },
            None => String::new(),
        };
        let bytes = || match format {
            SignatureFormat::Base64 => STANDARD.decode(given).unwrap_or_default(),
            SignatureFormat::Hex => unhex(given),
        };
        match algorithm {
            SignatureAlgorithm::Secret => given.as_bytes().ct_eq(secret.as_bytes()).into(),
            SignatureAlgorithm::HmacSha256 => verify_signature::<Hmac<Sha256>>(secret, &before, call.body, &bytes()),
            SignatureAlgorithm::HmacSha1 => verify_signature::<Hmac<Sha1>>(secret, &before, call.body, &bytes()),
        }
    }

    /// Returns the variables that the `send` CEL expressions can use to build the request for `message`. The `secrets`
    /// variable is not included.
    fn send_variables(message: &OutboundMessage) -> Vec<(&'static str, Value)> {
        let mut part = json!({ "number": message.part.number, "of": message.part.count });
        if let Some(segment) = &message.part.sms {
            part["header"] = json!(segment.header);
            part["seven_bits"] = json!(segment.seven_bits);
        }
        let file = match &message.file {
            Some(file) => json!({ "name": file.name, "media_type": file.media_type, "url": file.url }),
            None => json!({}),
        };
        let place = match message.extras.coordinates() {
            Some((latitude, longitude)) => json!({ "latitude": latitude, "longitude": longitude }),
            None => json!({}),
        };
        let sticker = message.sticker().unwrap_or_default();
        vec![
            ("to", json!(&*message.to.address)),
            ("text", json!(message.text)),
            ("choices", json!(message.choices)),
            ("key", json!(message.idempotency_key())),
            ("part", part),
            ("file", file),
            ("place", place),
            ("sticker", sticker.split_whitespace().collect()),
        ]
    }

    /// Waits until the provider's rate limit allows another request.
    async fn wait_for_rate_limit(&self) {
        let Some((between, next)) = &self.pace else { return };
        let at = {
            let mut next = next.lock();
            let at = Instant::now().max(*next);
            *next = at + *between;
            at
        };
        sleep_until(at).await;
    }

    async fn get(&self, url: &str) -> Result<Bytes, String> {
        let url: Url = url
            .parse()
            .map_err(|_| "the attachment's download address is not a valid URL".to_owned())?;
        let host = url.host_str().unwrap_or_default();
        let is_theirs = |from: &String| match from.strip_prefix('.') {
            Some(above) => host == above || host.ends_with(from.as_str()),
            None => host == from,
        };
        let is_named = self.allowed_file_hosts.contains(&url.origin().ascii_serialization());
        if !is_named && (url.scheme() != "https" || !self.allowed_file_hosts.iter().any(is_theirs)) {
            return Err(format!(
                "cannot download the attachment: `{host}` is not in `allowed_file_hosts`"
            ));
        }
        let nothing = Value::Null;
        let over = ["to", "text", "choices", "key", "part", "file"].map(|name| (name, &nothing));
        let over = [&over[..], &[("secrets", self.secrets.placeholders())]].concat();
        let mut disclosure = self.secrets.disclose_to(url.as_str())?;
        let request = self.egress.request(Method::GET, disclosure.url());
        let answer = self
            .request
            .with_headers(request.map_err(|error| error.to_string())?, &mut disclosure, &over)?
            .send()
            .await
            .map_err(|error| EgressError::from(error).to_string())?;
        if !answer.status().is_success() {
            return Err(answer.status().to_string());
        }
        read_limited(answer, FILE_MAX_BYTES).await.map(Bytes::from)
    }
}

#[async_trait]
impl Channel for HttpChannel {
    fn content(&self) -> ContentSupport {
        self.content
    }

    fn parse_webhook(&self, call: &WebhookRequest<'_>) -> Result<WebhookPayload, WebhookError> {
        let query = map(call.query.iter().cloned());
        let headers = call.headers.iter();
        let headers =
            map(headers.filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned()))));
        let is_form = call.headers.get(header::CONTENT_TYPE);
        let is_form = is_form.is_some_and(|kind| kind.as_bytes().starts_with(b"application/x-www-form-urlencoded"));
        let body = match call.body {
            [] => query.clone(),
            _ if is_form => form(call.body),
            bytes => serde_json::from_slice(bytes).unwrap_or(Value::Null),
        };
        let over = [
            ("body", &body),
            ("query", &query),
            ("headers", &headers),
            ("secrets", self.secrets.placeholders()),
        ];
        // URL verification requests may be unsigned, so the `verification` expression must authenticate them itself.
        let hello = self.hello.as_ref().and_then(|hello| {
            let concealed = over.map(|(name, value)| (name, self.secrets.conceal(value)));
            let over: Vec<_> = concealed.iter().map(|(name, value)| (*name, value)).collect();
            hello.text(&over).ok().flatten()
        });
        if let Some(hello) = hello.filter(|hello| !hello.is_empty() && !self.secrets.is_in(hello)) {
            return Ok(WebhookPayload {
                challenge: Some(hello),
                ..WebhookPayload::default()
            });
        }
        if !self.is_signed(call, &over) {
            return Err(WebhookError::BadSignature);
        }
        if !self.freshness.accepts(&over, unix_now_s()) {
            tracing::info!("a signed webhook request has an old, future or unreadable timestamp");
            return Err(WebhookError::BadSignature);
        }
        let receives = &self.receives;
        let mut without_sender = 0;
        let messages = events(&receives.events, &body)
            .into_iter()
            .filter_map(|(event, outer)| {
                let outer = Value::Array(outer);
                let over = [("event", &event), ("outer", &outer), ("body", &body)];
                if !is(receives.when.as_ref(), &over) {
                    return None;
                }
                let text = |mapping: &Mapping| mapping.text(&over).ok().flatten();
                let Some(from) = text(&receives.from).filter(|from| !from.is_empty()) else {
                    without_sender += 1;
                    return None;
                };
                let said = receives.text.text(&over);
                let message = InboundMessage {
                    // Without a provider ID, deduplicate by the event's content.
                    id: text(&receives.id).unwrap_or_else(|| event.to_string()),
                    from,
                    text: said
                        .ok()
                        .flatten()
                        .unwrap_or_else(|| "(unsupported message type)".to_owned()),
                    name: receives.name.as_ref().and_then(text),
                    continues_latest: true,
                    ..InboundMessage::default()
                };
                let over = [&over[..], &[("secrets", self.secrets.placeholders())]].concat();
                let files = receives.file.as_ref().and_then(|file| file.of(&over).ok());
                Some((message, remote_files(&files.unwrap_or_default())))
            });
        let messages = messages.collect();
        let receipts = self.receipts.iter().flat_map(|receipts| {
            let found = events(&receipts.events, &body).into_iter();
            found.filter_map(|(event, outer)| receipt(receipts, &event, &Value::Array(outer), &body))
        });
        Ok(WebhookPayload {
            challenge: None,
            messages,
            receipts: receipts.collect(),
            without_sender,
        })
    }

    async fn send(&self, message: &OutboundMessage) -> SendResult {
        self.wait_for_rate_limit().await;
        let values = Self::send_variables(message);
        let mut over: Vec<(&str, &Value)> = values.iter().map(|(name, value)| (*name, value)).collect();
        over.push(("secrets", self.secrets.placeholders()));
        let answer = match self.request.call(&self.egress, &self.secrets, &over).await {
            Ok(answer) => answer,
            Err(error @ (EgressError::Refused(_) | EgressError::Invalid(_))) => {
                return SendResult::Rejected(error.to_string());
            }
            // The request was never sent, so a retry is safe.
            Err(EgressError::Unreachable(why)) => return SendResult::Retry(why, 0),
            Err(EgressError::NoResponse(why)) if self.idempotent => return SendResult::Retry(why, 0),
            Err(EgressError::NoResponse(why)) => return SendResult::Unknown(why),
        };
        let key = json!(message.idempotency_key());
        let over = [("answer", &answer.said), ("key", &key)];
        let taken = self
            .taken
            .as_ref()
            .is_none_or(|taken| taken.of(&over) == Ok(Value::Bool(true)));
        match answer.status {
            200..300 if taken => SendResult::Accepted(self.id.as_ref().and_then(|id| id.text(&over).ok().flatten())),
            // The provider has already accepted a request with this idempotency key.
            409 if self.idempotent => SendResult::Accepted(None),
            // The provider may have accepted the message before it failed.
            408 | 500..=502 | 504..600 if !self.idempotent => SendResult::Unknown(answer.brief()),
            // A 401 is retried, because it means that the account's token must be replaced, not that the message is
            // invalid.
            status @ (401 | 408 | 429 | 500..600) => {
                SendResult::Retry(format!("the provider returned HTTP {status}"), answer.retry_after_ms)
            }
            _ => SendResult::Rejected(answer.brief()),
        }
    }

    async fn download(&self, url: &str) -> Result<Bytes, String> {
        let first = self.get(url).await?;
        let Some(then) = &self.receives.file_download_url else {
            return Ok(first);
        };
        let answer = serde_json::from_slice(&first).unwrap_or_default();
        let url = then.text(&[("answer", &answer), ("secrets", self.secrets.placeholders())])?;
        self.get(&url.unwrap_or_default()).await
    }
}

fn receipt(receipts: &ReceiptMapping, event: &Value, outer: &Value, body: &Value) -> Option<DeliveryReceipt> {
    let over = [("event", event), ("outer", outer), ("body", body)];
    let text = |mapping: &Mapping| mapping.text(&over).ok().flatten();
    is(receipts.when.as_ref(), &over).then_some(())?;
    Some(DeliveryReceipt {
        id: text(&receipts.id)?,
        to: text(&receipts.to)?,
        status: match text(&receipts.state)?.as_str() {
            "delivered" => DeliveryStatus::Delivered,
            "read" => DeliveryStatus::Read,
            "failed" => DeliveryStatus::Failed(receipts.why.as_ref().and_then(text).unwrap_or_default()),
            _ => return None,
        },
    })
}

fn is(when: Option<&Mapping>, over: &[(&str, &Value)]) -> bool {
    when.is_none_or(|when| when.of(over) == Ok(Value::Bool(true)))
}

/// Extracts the events from a provider's nested webhook body. Each expression in `steps` selects a list within each
/// item that the previous one selected.
///
/// Returns the innermost items. Each is paired with the items that enclose it, outermost first.
fn events(steps: &[Mapping], body: &Value) -> Vec<PayloadItem> {
    let mut items: Vec<PayloadItem> = vec![(body.clone(), Vec::new())];
    for step in steps {
        let inner = |(item, outer): PayloadItem| {
            let around = Value::Array(outer.clone());
            let found = step.of(&[("body", body), ("item", &item), ("outer", &around)]);
            let found = match found {
                Ok(Value::Array(found)) => found,
                _ => Vec::new(),
            };
            let outer = [outer, vec![item]].concat();
            found.into_iter().map(move |one| (one, outer.clone()))
        };
        items = items.into_iter().flat_map(inner).collect();
    }
    items
}

/// Parses a URL-encoded form into an object. If the only field contains a JSON object, as in Slack's interaction
/// payloads, returns that object instead.
fn form(body: &[u8]) -> Value {
    let fields: Vec<_> = form_urlencoded::parse(body).into_owned().collect();
    match &fields[..] {
        [(_, only)] => serde_json::from_str(only).ok().map(Value::Object),
        _ => None,
    }
    .unwrap_or_else(|| map(fields.into_iter()))
}

fn map(pairs: impl Iterator<Item = (String, String)>) -> Value {
    Value::Object(
        pairs
            .map(|(name, value)| (name, Value::String(value)))
            .collect::<Map<_, _>>(),
    )
}

fn verify_signature<M: Mac + hmac::digest::KeyInit>(secret: &str, before: &str, body: &[u8], given: &[u8]) -> bool {
    let Ok(mut mac) = <M as hmac::digest::KeyInit>::new_from_slice(secret.as_bytes()) else {
        return false;
    };
    mac.update(before.as_bytes());
    mac.update(body);
    mac.verify_slice(given).is_ok()
}

fn unhex(text: &str) -> Vec<u8> {
    let pairs = text.as_bytes().chunks(2);
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    pairs.map(byte).collect::<Option<_>>().unwrap_or_default()
}

/// Returns the name and TOML text of each sample provider configuration in `ops/channels`.
#[cfg(test)]
pub(crate) fn bundled_providers() -> [(&'static str, &'static str); 6] {
    [
        ("line", include_str!("../../../ops/channels/line.toml")),
        ("whatsapp", include_str!("../../../ops/channels/whatsapp.toml")),
        ("messenger", include_str!("../../../ops/channels/messenger.toml")),
        ("telegram", include_str!("../../../ops/channels/telegram.toml")),
        ("slack", include_str!("../../../ops/channels/slack.toml")),
        ("sms", include_str!("../../../ops/channels/sms.toml")),
    ]
}
