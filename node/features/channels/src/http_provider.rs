//! The `http` channel driver, for simple services that have no adapter. The CEL expressions in an
//! [`HttpService`] define how to parse the provider's webhooks and call its API.

mod freshness;
#[cfg(test)]
mod tests;

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use encoding_rs::{Encoding, UTF_8};
use engine::service::addresses::normalize_email;
use futures::future::BoxFuture;
use hmac::{Hmac, Mac};
use messaging::inbound::{
    Chat, ChatEvent, DeliveryStatus, Event, StatusTarget, StatusUpdate, Webhook, WebhookError, WebhookRequest,
    WebhookResponse, unsupported,
};
use messaging::outbound::{ContentSupport, FileDelivery, FileRule, Part, PartContent};
use messaging::{Download, Failure};
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use policy::mapping::{Mapping, as_text};
use policy::resources::{HttpService, Signature, SignatureAlgorithm, SignatureFormat, variables};
use policy::rules::as_batch;
use protocol::messaging::{ChatAction, ChatMedia, ChatMessage};
use protocol::weak_secret::check_inbound_secret;
use reqwest::{Method, Url, header};
use runtime::egress::{Egress, EgressError};
use runtime::http_client::{Request, expression, read_limited};
use runtime::secrets::hash_token;
use runtime::template_secrets::TemplateSecrets;
use serde_json::{Map, Value, json};
use sha1::Sha1;
use sha2::Sha256;
use subtle::ConstantTimeEq;
use text::phone::{self, Country};
use tokio::time::{Instant, sleep_until};

use self::freshness::Freshness;
use crate::Account;
use crate::channel::{AddressKind, Capabilities, Channel, ChannelConfig, SendResult};
use crate::message::OutboundMessage;

/// The maximum size of a downloaded attachment, in bytes.
const FILE_MAX_BYTES: usize = routing::limits::FILE_MAX_BYTES as usize;
/// The maximum size of a form field that is parsed as JSON, in bytes.
const FORM_JSON_MAX_BYTES: usize = 256 << 10;
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(120);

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
    config: HttpService,
    content: ContentSupport,
    /// The state of the rate limiter: the minimum interval between requests, and the earliest time for the next
    /// request.
    pace: Option<(Duration, Mutex<Instant>)>,
    secrets: TemplateSecrets,
    egress: Egress,
    freshness: Freshness,
    before: Option<Mapping>,
    hello: Option<Mapping>,
    receives: InboundMapping,
    receipts: Option<ReceiptMapping>,
    request: Request,
    taken: Option<Mapping>,
    id: Option<Mapping>,
}

/// An item of a webhook's body, which expressions see as `event` or `item`.
#[derive(Clone, Copy)]
struct PayloadItem<'a> {
    value: &'a Value,
    /// The items that enclose it, starting with the body.
    outer: &'a [&'a Value],
}

impl PayloadItem<'_> {
    fn evaluate(self, mapping: &Mapping, more: &[(&str, &Value)]) -> Option<Value> {
        let body = self.outer.first().copied().unwrap_or(self.value);
        let values = [&[("event", self.value), ("item", self.value), ("body", body)][..], more].concat();
        mapping.with_lists(&values, &[("outer", self.outer)]).ok()
    }

    fn text(self, mapping: &Mapping) -> Option<String> {
        self.evaluate(mapping, &[]).and_then(as_text)
    }

    fn meets(self, when: Option<&Mapping>) -> bool {
        when.is_none_or(|when| self.evaluate(when, &[]) == Some(Value::Bool(true)))
    }

    /// Visits the events within this item. Each of `steps` selects a list within each item that the previous one selected.
    fn for_each_event(self, steps: &[Mapping], visit: &mut dyn FnMut(PayloadItem<'_>)) {
        let Some((step, rest)) = steps.split_first() else {
            return visit(self);
        };
        if let Some(Value::Array(found)) = self.evaluate(step, &[]) {
            let outer = [self.outer, &[self.value][..]].concat();
            for value in &found {
                PayloadItem { value, outer: &outer }.for_each_event(rest, visit);
            }
        }
    }
}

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
        let (choices_max, choice_max) = match send.choices_max {
            Some(limits) => (usize::from(limits.count), usize::from(limits.length)),
            None => (usize::MAX, usize::MAX),
        };
        Ok(Self {
            content: ContentSupport {
                text_max: send.length_max.map(usize::from),
                choices_max,
                choice_max,
                files: if request.uses("file") {
                    FileDelivery::Url
                } else {
                    FileDelivery::LinkInText
                },
                file_rules: &[FileRule::ANY],
                locations: request.uses("place"),
                stickers: request.uses("sticker"),
                sms_segments: send.sms,
                ..ContentSupport::TEXT
            },
            config: config.clone(),
            secrets: TemplateSecrets::new(secrets, |name| account.secret_resource(name)),
            egress: account.egress.clone(),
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

    fn is_signed(&self, call: &WebhookRequest<'_>, query: &Value, over: &[(&str, &Value)]) -> bool {
        let Signature {
            header,
            algorithm,
            format,
            prefix,
            secret,
            ..
        } = &self.config.signature;
        let given = match header.strip_prefix('?') {
            Some(name) => query[name].as_str(),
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
    fn send_variables(message: &OutboundMessage, part: &Part) -> Vec<(&'static str, Value)> {
        let mut position = json!({ "number": part.number, "of": part.count });
        let (mut text, mut choices, mut sticker) = ("", json!([]), json!([]));
        let (mut file, mut place) = (json!({}), json!({}));
        match &part.content {
            PartContent::Text {
                text: body,
                choices: labels,
            } => (text, choices) = (body.as_str(), json!(labels)),
            PartContent::SmsSegment(segment) => {
                text = &segment.text;
                position["header"] = json!(segment.header);
                position["seven_bits"] = json!(segment.seven_bits);
            }
            PartContent::File(sent) => {
                file = json!({ "name": sent.name, "media_type": sent.media_type, "url": sent.url })
            }
            PartContent::Location {
                latitude,
                longitude,
                title,
            } => {
                (text, place) = (title.as_str(), json!({ "latitude": latitude, "longitude": longitude }));
            }
            PartContent::Sticker(ids) => sticker = ids.split_whitespace().collect(),
            // This driver has no templates, so it receives their previews as text.
            PartContent::Template(_) => {}
        }
        vec![
            ("to", json!(&*message.to.address)),
            ("text", json!(text)),
            ("choices", choices),
            ("key", json!(message.idempotency_key(part.number))),
            ("part", position),
            ("file", file),
            ("place", place),
            ("sticker", sticker),
        ]
    }

    /// Returns the inbound message in one event of a webhook, or `None` if the event is not a message.
    fn message(&self, item: PayloadItem<'_>) -> Option<Event> {
        let (receives, event) = (&self.receives, item.value);
        item.meets(receives.when.as_ref()).then_some(())?;
        let text = |mapping: &Mapping| item.text(mapping);
        let Some(from) = text(&receives.from).filter(|from| !from.is_empty()) else {
            return Some(Event::Invalid("`receive.from` returned no sender".to_owned()));
        };
        let secrets = [("secrets", self.secrets.placeholders())];
        let files = receives.file.as_ref().and_then(|file| item.evaluate(file, &secrets));
        let mut message = ChatMessage {
            media: self.media(&files.unwrap_or_default()),
            ..ChatMessage::default()
        };
        match text(&receives.text) {
            Some(text) => message.text = text,
            // The event may be a query string that contains the webhook's secret.
            None if message.media.is_empty() => {
                message.items.push(unsupported("message", &self.secrets.conceal(event)))
            }
            None => {}
        }
        Some(Event::Chat(ChatEvent {
            // Without a provider ID, deduplicate by the event's content.
            id: text(&receives.id).unwrap_or_else(|| hash_token(&event.to_string())),
            account: None,
            chat: Chat {
                name: receives.name.as_ref().and_then(text),
                ..Chat::with(self.config.normalize_address(from))
            },
            at_ms: None,
            reply_context: None,
            action: ChatAction::Message { message },
        }))
    }

    /// Converts the result of the `receive.file` expression, which is a URL, an object with `url` and `name`, or a list
    /// of either.
    fn media(&self, given: &Value) -> Vec<ChatMedia> {
        let word = |value: &Value| value.as_str().filter(|word| !word.is_empty()).map(str::to_owned);
        let one = |one: &Value| {
            let url = word(one).or_else(|| word(&one["url"]))?;
            let last = url.split(['?', '#']).next().and_then(|path| path.rsplit('/').next());
            let last = last.filter(|last| last.contains('.') && !self.secrets.is_in(last));
            // A placeholder is valid only in this process, so the stored URL names its secrets as `{alias}`. A customer's
            // braces are encoded first, so that they cannot name one.
            let source = self
                .placeholders()
                .fold(url.replace('{', "%7B"), |source, (marker, placeholder)| {
                    source.replace(placeholder, &marker)
                });
            Some(ChatMedia {
                name: word(&one["name"]).or(last.map(str::to_owned)),
                source,
                ..ChatMedia::default()
            })
        };
        let all = given.as_array().map_or(std::slice::from_ref(given), Vec::as_slice);
        all.iter().filter_map(one).collect()
    }

    /// Returns each secret's marker in a stored URL, and its placeholder in expressions.
    fn placeholders(&self) -> impl Iterator<Item = (String, &str)> {
        let all = self.secrets.placeholders().as_object().into_iter().flatten();
        all.filter_map(|(alias, placeholder)| Some((format!("{{{alias}}}"), placeholder.as_str()?)))
    }

    fn receipt(&self, receipts: &ReceiptMapping, item: PayloadItem<'_>) -> Option<Event> {
        let text = |mapping: &Mapping| item.text(mapping);
        item.meets(receipts.when.as_ref()).then_some(())?;
        Some(Event::Status(StatusUpdate {
            account: None,
            chat: Chat::with(self.config.normalize_address(text(&receipts.to)?)),
            target: StatusTarget::Message(text(&receipts.id)?),
            status: match text(&receipts.state)?.as_str() {
                "delivered" => DeliveryStatus::Delivered,
                "read" => DeliveryStatus::Read,
                "failed" => DeliveryStatus::Failed(receipts.why.as_ref().and_then(text).unwrap_or_default()),
                _ => return None,
            },
        }))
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

    async fn get(&self, url: &str) -> Result<Bytes, Failure> {
        let url: Url = url
            .parse()
            .map_err(|_| Failure::Permanent("the attachment's download address is not a valid URL".to_owned()))?;
        let (host, allowed) = (
            url.host_str().unwrap_or_default(),
            &self.config.receive.allowed_file_hosts,
        );
        let is_theirs = |from: &String| match from.strip_prefix('.') {
            Some(above) => host == above || host.ends_with(from.as_str()),
            None => host == from,
        };
        let is_named = allowed.contains(&url.origin().ascii_serialization());
        if !is_named && (url.scheme() != "https" || !allowed.iter().any(is_theirs)) {
            return Err(Failure::Permanent(format!("`{host}` is not in `allowed_file_hosts`")));
        }
        let failure = |error: EgressError| match error.is_permanent() {
            true => Failure::Permanent(error.to_string()),
            false => Failure::retry(error.to_string()),
        };
        let nothing = Value::Null;
        let over = ["to", "text", "choices", "key", "part", "file"].map(|name| (name, &nothing));
        let over = [&over[..], &[("secrets", self.secrets.placeholders())]].concat();
        let mut disclosure = self.secrets.disclose_to(url.as_str()).map_err(Failure::Permanent)?;
        let request = self.egress.request(Method::GET, disclosure.url()).map_err(failure)?;
        let request = self.request.with_headers(request, &mut disclosure, &over);
        let request = request.map_err(Failure::Permanent)?.timeout(DOWNLOAD_TIMEOUT);
        let response = request.send().await.map_err(|error| failure(error.into()))?;
        let reason = format!("the provider returned HTTP {}", response.status().as_u16());
        match response.status().as_u16() {
            200..300 if response.content_length() > Some(FILE_MAX_BYTES as u64) => Err(Failure::Permanent(format!(
                "the file is larger than {FILE_MAX_BYTES} bytes"
            ))),
            200..300 => read_limited(response, FILE_MAX_BYTES)
                .await
                .map(Bytes::from)
                .map_err(Failure::retry),
            401 | 408 | 429 | 500.. => Err(Failure::retry(reason)),
            _ => Err(Failure::Permanent(reason)),
        }
    }
}

impl Channel for HttpChannel {
    fn content(&self) -> ContentSupport {
        self.content
    }

    fn parse_webhook(&self, call: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        let query = map(parameters(call.query).into_iter());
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
            return Ok(WebhookResponse::text(hello).into());
        }
        if !self.is_signed(call, &query, &over) {
            return Err(WebhookError::BadSignature);
        }
        if !self.freshness.accepts(&over, call.now_ms / 1_000) {
            tracing::info!("a signed webhook request has an old, future or unreadable timestamp");
            return Err(WebhookError::BadSignature);
        }
        let whole = PayloadItem {
            value: &body,
            outer: &[],
        };
        let events = as_batch(|| {
            let mut events: Vec<Event> = Vec::new();
            whole.for_each_event(&self.receives.events, &mut |item| events.extend(self.message(item)));
            if let Some(receipts) = &self.receipts {
                whole.for_each_event(&receipts.events, &mut |item| {
                    events.extend(self.receipt(receipts, item))
                });
            }
            events
        });
        let too_large =
            || WebhookError::Malformed("the account's expressions exceeded their limit for one request".to_owned());
        events.map(Webhook::from).ok_or_else(too_large)
    }

    fn send<'a>(&'a self, message: &'a OutboundMessage, part: &'a Part) -> BoxFuture<'a, SendResult> {
        Box::pin(async move {
            self.wait_for_rate_limit().await;
            let is_idempotent = self.config.send.idempotent;
            let values = Self::send_variables(message, part);
            let mut over: Vec<(&str, &Value)> = values.iter().map(|(name, value)| (*name, value)).collect();
            over.push(("secrets", self.secrets.placeholders()));
            let answer = match self.request.call(&self.egress, &self.secrets, &over).await {
                Ok(answer) => answer,
                Err(error @ (EgressError::Refused(_) | EgressError::Invalid(_))) => {
                    return SendResult::Rejected(error.to_string());
                }
                // The request was never sent, so a retry is safe.
                Err(EgressError::Unreachable(why)) => return SendResult::Retry(why, 0),
                Err(EgressError::NoResponse(why)) if is_idempotent => return SendResult::Retry(why, 0),
                Err(EgressError::NoResponse(why)) => return SendResult::Unknown(why),
            };
            let key = json!(message.idempotency_key(part.number));
            let over = [("answer", &answer.body), ("key", &key)];
            let taken = self
                .taken
                .as_ref()
                .is_none_or(|taken| taken.of(&over) == Ok(Value::Bool(true)));
            match answer.status {
                200..300 if taken => {
                    SendResult::Accepted(self.id.as_ref().and_then(|id| id.text(&over).ok().flatten()))
                }
                // The provider has already accepted a request with this idempotency key.
                409 if is_idempotent => SendResult::Accepted(None),
                // The provider may have accepted the message before it failed.
                408 | 500..=502 | 504..600 if !is_idempotent => SendResult::Unknown(answer.brief()),
                // A 401 is retried, because it means that the account's token must be replaced, not that the message is
                // invalid.
                status @ (401 | 408 | 429 | 500..600) => {
                    SendResult::Retry(format!("the provider returned HTTP {status}"), answer.retry_after_ms)
                }
                _ => SendResult::Rejected(answer.brief()),
            }
        })
    }

    fn download<'a>(&'a self, media: &'a ChatMedia) -> BoxFuture<'a, Result<Download, Failure>> {
        Box::pin(async move {
            let url = (self.placeholders()).fold(media.source.clone(), |url, (marker, placeholder)| {
                url.replace(&marker, placeholder)
            });
            let mut content = self.get(&url).await?;
            if let Some(then) = &self.receives.file_download_url {
                let answer: Value = serde_json::from_slice(&content).unwrap_or_default();
                let url = then.text(&[("answer", &answer), ("secrets", self.secrets.placeholders())]);
                content = self.get(&url.map_err(Failure::Permanent)?.unwrap_or_default()).await?;
            }
            Ok(Download { content, name: None })
        })
    }
}

/// Decodes a query string into name-value pairs. The `text` parameter is decoded with the character set given in
/// `charset`, as SMS gateways require.
fn parameters(query: &str) -> Vec<(String, String)> {
    let parts = query.split('&').filter(|part| !part.is_empty());
    let parts = parts.map(|part| part.split_once('=').unwrap_or((part, "")));
    let bytes = |text: &str| percent_decode_str(&text.replace('+', " ")).collect::<Vec<u8>>();
    let all: Vec<_> = parts.map(|(name, value)| (bytes(name), bytes(value))).collect();
    let charset = all.iter().find(|(name, _)| name == b"charset");
    let encoding = charset
        .and_then(|(_, label)| Encoding::for_label(label))
        .unwrap_or(UTF_8);
    // The other parameters are numbers and keys, which `charset` does not apply to.
    let decoded = |(name, value): (Vec<u8>, Vec<u8>)| {
        let encoding = if name == b"text" { encoding } else { UTF_8 };
        let value = encoding.decode_without_bom_handling(&value).0.into_owned();
        (String::from_utf8_lossy(&name).into_owned(), value)
    };
    all.into_iter().map(decoded).collect()
}

/// Parses a URL-encoded form into an object. If the only field contains a JSON object, as in Slack's interaction
/// payloads, returns that object instead.
fn form(body: &[u8]) -> Value {
    let fields: Vec<_> = form_urlencoded::parse(body).into_owned().collect();
    match &fields[..] {
        // The listener cannot estimate the memory of encoded JSON.
        [(_, only)] if only.len() <= FORM_JSON_MAX_BYTES => serde_json::from_str(only).ok().map(Value::Object),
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
