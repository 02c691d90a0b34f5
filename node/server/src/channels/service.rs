//! A messaging service as its document describes it ([`policy::documents::HttpService`]): calls are checked, taken apart, and answered by expressions.

use std::time::Duration;

use axum::http::HeaderMap;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hmac::{Hmac, Mac};
use parking_lot::Mutex;
use policy::documents::{HttpService, Signature, SignatureAlgorithm, SignatureFormat, variables};
use policy::mapping::Mapping;
use reqwest::{Url, header};
use serde_json::{Map, Value, json};
use sha1::Sha1;
use sha2::Sha256;
use subtle::ConstantTimeEq;
use text::phone::{self, Country};
use text::sms::Part;
use tokio::time::{Instant, sleep_until};

use super::request::{Request, Unanswered, at_most, client, expression, short};
use super::{Account, InboundMessage, as_mail_has_it};
use crate::channels::out::SendResult;

/// A picture or a file that comes with a message, in bytes.
const FILE_MAX_BYTES: usize = routing::limits::FILE_MAX_BYTES as usize;
/// Files of one message.
const FILES_MAX: usize = 20;

/// A call of the service.
pub struct WebhookRequest<'a> {
    /// Parameters of the address.
    pub query: &'a [(String, String)],
    /// Headers.
    pub headers: &'a HeaderMap,
    /// What was sent.
    pub body: &'a [u8],
}

/// What a call says.
#[derive(Debug, Default)]
pub struct WebhookPayload {
    /// What is to be answered; none: nothing.
    pub hello: Option<String>,
    /// What customers say.
    pub came: Vec<(InboundMessage, Vec<RemoteFile>)>,
    /// What became of answers.
    pub receipts: Vec<DeliveryReceipt>,
    /// Messages of whom nobody knows who wrote them: `receive.from` gives nothing.
    pub of_nobody: usize,
}

/// A file that came with a message, and is still with the service.
#[derive(Debug)]
pub struct RemoteFile {
    /// Where; it may have a secret in it.
    pub url: String,
    /// As its sender calls it.
    pub name: Option<String>,
}

impl RemoteFile {
    /// Of what `receive.file` gives.
    fn all(given: &Value) -> Vec<Self> {
        let word = |value: &Value| value.as_str().filter(|word| !word.is_empty()).map(str::to_owned);
        let one = |one: &Value| {
            Some(Self {
                url: word(one).or_else(|| word(&one["url"]))?,
                name: word(&one["name"]),
            })
        };
        let all = given.as_array().map_or(std::slice::from_ref(given), Vec::as_slice);
        all.iter().filter_map(one).take(FILES_MAX).collect()
    }
}

/// What became of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryReceipt {
    /// As the service calls it.
    pub id: String,
    /// To whom it went.
    pub to: String,
    /// `delivered`, `read`, `failed`.
    pub state: String,
    /// Why it failed.
    pub why: String,
}

/// An answer to a customer.
pub struct Answered<'a> {
    /// To whom.
    pub to: &'a str,
    /// What.
    pub text: &'a str,
    /// Answers to choose among.
    pub choices: &'a [String],
    /// The same for a repeat.
    pub key: &'a str,
    /// Which of how many it is, from 1.
    pub number: (usize, usize),
    /// Of a text message.
    pub part: Option<&'a Part>,
    /// A file: `name`, `media_type`, and the `url` where the service can fetch it.
    pub file: Option<&'a Value>,
    /// A place: `latitude` and `longitude`.
    pub place: Option<&'a Value>,
    /// The words by which the service knows a sticker; empty: it is none.
    pub sticker: &'a str,
}

struct Receiving {
    events: Vec<Mapping>,
    when: Option<Mapping>,
    id: Mapping,
    from: Mapping,
    text: Mapping,
    name: Option<Mapping>,
    file: Option<Mapping>,
    file_download_url: Option<Mapping>,
}

struct Receipts {
    events: Vec<Mapping>,
    when: Option<Mapping>,
    id: Mapping,
    to: Mapping,
    state: Mapping,
    why: Option<Mapping>,
}

/// Ready to take calls, and to make them.
pub struct HttpChannel {
    /// What rules call the channel.
    pub channel: String,
    /// How long after their last message a customer may be answered, in hours.
    pub window_hours: Option<u16>,
    /// It carries text messages.
    pub text_messages: bool,
    /// So many answers, of so many characters each.
    pub choices_max: Option<(u8, u8)>,
    /// The service drops repeats.
    pub repeats: bool,
    /// Characters of one message.
    pub length_max: Option<usize>,
    /// It takes files; otherwise customers are sent where these are.
    pub takes_files: bool,
    /// It shows places.
    pub takes_places: bool,
    /// The time between two calls, and when the next may be made.
    pace: Option<(Duration, Mutex<Instant>)>,
    country: Option<Country>,
    allowed_file_hosts: Vec<String>,
    secrets: Value,
    signature: Signature,
    before: Option<Mapping>,
    hello: Option<Mapping>,
    receives: Receiving,
    receipts: Option<Receipts>,
    request: Request,
    taken: Option<Mapping>,
    id: Option<Mapping>,
}

type Item = (Value, Vec<Value>);

impl HttpChannel {
    /// # Errors
    /// It is not of this kind, or an expression is wrong: in words.
    pub fn new(account: &Account) -> Result<Self, String> {
        use variables::{ANSWER, CALL, EVENT, FILE, FILE_DOWNLOAD_URL, ITEM, SEND};
        let said = account.said.http.as_ref().ok_or("it is not called over HTTP")?;
        let HttpService {
            secrets,
            signature,
            verification,
            country,
            receive,
            receipts,
            send,
            window_hours,
        } = said;
        let of = |text: &String, over: &[&str]| expression(text, over);
        let some = |text: &Option<String>, over: &[&str]| text.as_ref().map(|text| of(text, over)).transpose();
        let all = |texts: &[String], over: &[&str]| texts.iter().map(|text| of(text, over)).collect::<Result<_, _>>();
        let known = |(name, document): (&String, &String)| (name.clone(), json!(account.secrets.get(document)));
        let request = Request::new((&send.url, Some(&send.body)), &send.headers, send.encoding, &SEND)?;
        let receipts = receipts.as_ref().map(|receipts| {
            Ok::<_, String>(Receipts {
                events: all(&receipts.events, &ITEM)?,
                when: some(&receipts.when, &EVENT)?,
                id: of(&receipts.id, &EVENT)?,
                to: of(&receipts.to, &EVENT)?,
                state: of(&receipts.state, &EVENT)?,
                why: some(&receipts.reason, &EVENT)?,
            })
        });
        let country = country.as_deref().map(str::parse::<Country>).transpose();
        Ok(Self {
            channel: account.said.channel.clone(),
            window_hours: *window_hours,
            country: country.map_err(|error| error.to_string())?,
            allowed_file_hosts: receive.allowed_file_hosts.clone(),
            text_messages: send.sms,
            choices_max: send.choices_max,
            repeats: send.idempotent,
            length_max: send.length_max.map(usize::from),
            secrets: Value::Object(secrets.iter().map(known).collect()),
            signature: signature.clone(),
            before: some(&signature.signed_prefix, &CALL)?,
            hello: some(verification, &CALL)?,
            receives: Receiving {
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
            takes_files: request.uses("file"),
            takes_places: request.uses("place"),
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

    /// What a call says; `None`: it is not the service's own. What is not understood of an event costs that detail alone.
    pub fn read(&self, call: &WebhookRequest<'_>) -> Option<WebhookPayload> {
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
            ("secrets", &self.secrets),
        ];
        // A service that tries an address signs nothing yet, but knows something that only it was told.
        let hello = self.hello.as_ref().and_then(|hello| hello.text(&over).ok().flatten());
        if let Some(hello) = hello.filter(|hello| !hello.is_empty()) {
            return Some(WebhookPayload {
                hello: Some(hello),
                ..WebhookPayload::default()
            });
        }
        if !self.is_signed(call, &over) {
            return None;
        }
        let receives = &self.receives;
        let mut of_nobody = 0;
        let came = events(&receives.events, &body)
            .into_iter()
            .filter_map(|(event, outer)| {
                let outer = Value::Array(outer);
                let over = [("event", &event), ("outer", &outer), ("body", &body)];
                if !is(receives.when.as_ref(), &over) {
                    return None;
                }
                let text = |mapping: &Mapping| mapping.text(&over).ok().flatten();
                let Some(from) = text(&receives.from).filter(|from| !from.is_empty()) else {
                    of_nobody += 1;
                    return None;
                };
                let from = self.one_form(from);
                let said = receives.text.text(&over);
                let came = InboundMessage {
                    // Without one, a repeat is known by being the same.
                    id: text(&receives.id).unwrap_or_else(|| event.to_string()),
                    from,
                    text: said
                        .ok()
                        .flatten()
                        .unwrap_or_else(|| "(a message of a kind that cannot be shown here)".to_owned()),
                    name: receives.name.as_ref().and_then(text),
                    goes_on: true,
                    ..InboundMessage::default()
                };
                let over = [&over[..], &[("secrets", &self.secrets)]].concat();
                let files = receives.file.as_ref().and_then(|file| file.of(&over).ok());
                Some((came, RemoteFile::all(&files.unwrap_or_default())))
            });
        let came = came.collect();
        let receipts = self.receipts.iter().flat_map(|receipts| {
            let found = events(&receipts.events, &body).into_iter();
            found.filter_map(|(event, outer)| {
                let receipt = receipt(receipts, &event, &Value::Array(outer), &body)?;
                let to = self.one_form(receipt.to);
                Some(DeliveryReceipt { to, ..receipt })
            })
        });
        Some(WebhookPayload {
            hello: None,
            came,
            receipts: receipts.collect(),
            of_nobody,
        })
    }

    /// An address as it is known here, however it is written.
    pub fn one_form(&self, address: String) -> String {
        match self.country {
            Some(country) => phone::normalize_address(address, country),
            None => as_mail_has_it(address),
        }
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
        let secret = self.secrets[secret].as_str().unwrap_or_default();
        let Some(given) = given
            .and_then(|given| given.strip_prefix(prefix.as_str()))
            .filter(|_| !secret.is_empty())
        else {
            return false;
        };
        let before = match &self.before {
            Some(before) => match before.text(over) {
                Ok(before) => before.unwrap_or_default(),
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
            SignatureAlgorithm::HmacSha256 => signs::<Hmac<Sha256>>(secret, &before, call.body, &bytes()),
            SignatureAlgorithm::HmacSha1 => signs::<Hmac<Sha1>>(secret, &before, call.body, &bytes()),
        }
    }

    /// What expressions know of an answer.
    fn known(answered: &Answered<'_>) -> Vec<(&'static str, Value)> {
        let mut part = json!({ "number": answered.number.0, "of": answered.number.1 });
        if let Some(given) = answered.part {
            part["header"] = json!(given.header);
            part["seven_bits"] = json!(given.seven_bits);
        }
        vec![
            ("to", json!(answered.to)),
            ("text", json!(answered.text)),
            ("choices", json!(answered.choices)),
            ("key", json!(answered.key)),
            ("part", part),
            ("file", answered.file.cloned().unwrap_or_else(|| json!({}))),
            ("place", answered.place.cloned().unwrap_or_else(|| json!({}))),
            ("sticker", answered.sticker.split_whitespace().collect()),
        ]
    }

    /// Waits until the service may be called again.
    async fn turn(&self) {
        let Some((between, next)) = &self.pace else { return };
        let at = {
            let mut next = next.lock();
            let at = Instant::now().max(*next);
            *next = at + *between;
            at
        };
        sleep_until(at).await;
    }

    /// Answers a customer. What may have been taken is not known to be refused.
    pub async fn send(&self, answered: &Answered<'_>) -> SendResult {
        self.turn().await;
        let values = Self::known(answered);
        let mut over: Vec<(&str, &Value)> = values.iter().map(|(name, value)| (*name, value)).collect();
        over.push(("secrets", &self.secrets));
        let answer = match self.request.call(&over).await {
            Ok(answer) => answer,
            Err(Unanswered::Wrong(why)) => return SendResult::Rejected(why),
            // Nothing has left: the same may be tried again.
            Err(Unanswered::Away(why)) => return SendResult::Retry(why, 0),
            Err(Unanswered::Silent(why)) if self.repeats => return SendResult::Retry(why, 0),
            Err(Unanswered::Silent(why)) => return SendResult::Unknown(why),
        };
        let key = json!(answered.key);
        let over = [("answer", &answer.said), ("key", &key)];
        let taken = self
            .taken
            .as_ref()
            .is_none_or(|taken| taken.of(&over) == Ok(Value::Bool(true)));
        match answer.status {
            200..300 if taken => SendResult::Accepted(self.id.as_ref().and_then(|id| id.text(&over).ok().flatten())),
            // A repeat that it knows.
            409 if self.repeats => SendResult::Accepted(None),
            // It may have taken it before it failed.
            408 | 500..=502 | 504..600 if !self.repeats => SendResult::Unknown(answer.brief()),
            // 401: a token that has to be set anew, and no fault of the message.
            401 | 408 | 429 | 500..600 => SendResult::Retry(answer.brief(), answer.retry_after_ms),
            _ => SendResult::Rejected(answer.brief()),
        }
    }

    /// A picture or a file that came with a message.
    ///
    /// # Errors
    /// It could not be had: in words.
    pub async fn fetch(&self, url: &str) -> Result<Bytes, String> {
        let first = self.get(url).await?;
        let Some(then) = &self.receives.file_download_url else {
            return Ok(first);
        };
        let answer = serde_json::from_slice(&first).unwrap_or_default();
        let url = then.text(&[("answer", &answer), ("secrets", &self.secrets)])?;
        self.get(&url.unwrap_or_default()).await
    }

    async fn get(&self, url: &str) -> Result<Bytes, String> {
        let url: Url = url.parse().map_err(|_| "its address is none".to_owned())?;
        let host = url.host_str().unwrap_or_default();
        let is_theirs = |from: &String| match from.strip_prefix('.') {
            Some(above) => host == above || host.ends_with(from.as_str()),
            None => host == from,
        };
        let is_named = self.allowed_file_hosts.contains(&url.origin().ascii_serialization());
        if !is_named && (url.scheme() != "https" || !self.allowed_file_hosts.iter().any(is_theirs)) {
            return Err(format!("`{host}` is not in `allowed_file_hosts`"));
        }
        let nothing = Value::Null;
        let over = ["to", "text", "choices", "key", "part", "file"].map(|name| (name, &nothing));
        let over = [&over[..], &[("secrets", &self.secrets)]].concat();
        let answer = self
            .request
            .with_headers(client()?.get(url), &over)
            .send()
            .await
            .map_err(|error| short(&error))?;
        if !answer.status().is_success() {
            return Err(answer.status().to_string());
        }
        at_most(answer, FILE_MAX_BYTES).await.map(Bytes::from)
    }
}

fn receipt(receipts: &Receipts, event: &Value, outer: &Value, body: &Value) -> Option<DeliveryReceipt> {
    let over = [("event", event), ("outer", outer), ("body", body)];
    let text = |mapping: &Mapping| mapping.text(&over).ok().flatten();
    is(receipts.when.as_ref(), &over).then_some(())?;
    Some(DeliveryReceipt {
        id: text(&receipts.id)?,
        to: text(&receipts.to)?,
        state: text(&receipts.state)?,
        why: receipts.why.as_ref().and_then(text).unwrap_or_default(),
    })
}

fn is(when: Option<&Mapping>, over: &[(&str, &Value)]) -> bool {
    when.is_none_or(|when| when.of(over) == Ok(Value::Bool(true)))
}

/// The last items, each with those around it.
fn events(steps: &[Mapping], body: &Value) -> Vec<Item> {
    let mut items: Vec<Item> = vec![(body.clone(), Vec::new())];
    for step in steps {
        let inner = |(item, outer): Item| {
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

/// Its fields; or the JSON object that is its only field, as Slack tells of a click.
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

fn signs<M: Mac + hmac::digest::KeyInit>(secret: &str, before: &str, body: &[u8], given: &[u8]) -> bool {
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

#[cfg(test)]
impl HttpChannel {
    /// Where a call would go, and with what.
    fn made(&self, to: &str, text: &str, file: Option<&Value>) -> (String, Value) {
        let part = &text::sms::parts(text, 0)[0];
        let answered = Answered {
            to,
            text,
            choices: &[],
            key: "k",
            number: (1, 1),
            part: Some(part),
            file,
            place: None,
            sticker: "",
        };
        let values = Self::known(&answered);
        let mut over: Vec<(&str, &Value)> = values.iter().map(|(name, value)| (*name, value)).collect();
        over.push(("secrets", &self.secrets));
        self.request.made(&over).unwrap_or_else(|why| panic!("{why}"))
    }
}

/// Parts of a text of at most so many characters, cut between words where there are any, and never inside a character.
pub fn cut(text: &str, most: Option<usize>) -> Vec<String> {
    let Some(most) = most else {
        return vec![text.to_owned()];
    };
    let mut parts = Vec::new();
    let mut rest = text.trim();
    while let Some((end, _)) = rest.char_indices().nth(most) {
        let space = rest[..end].rfind(char::is_whitespace).filter(|at| *at > end / 2);
        let (part, more) = rest.split_at(space.unwrap_or(end));
        parts.push(part.trim_end().to_owned());
        rest = more.trim_start();
    }
    parts.push(rest.to_owned());
    parts
}

/// Documents that come with kaiwa, as examples for people and for tests.
#[cfg(test)]
pub(crate) fn shipped() -> [(&'static str, &'static str); 6] {
    [
        ("line", include_str!("../../../../ops/channels/line.toml")),
        ("whatsapp", include_str!("../../../../ops/channels/whatsapp.toml")),
        ("messenger", include_str!("../../../../ops/channels/messenger.toml")),
        ("telegram", include_str!("../../../../ops/channels/telegram.toml")),
        ("slack", include_str!("../../../../ops/channels/slack.toml")),
        ("sms", include_str!("../../../../ops/channels/sms.toml")),
    ]
}

#[cfg(test)]
mod tests;
