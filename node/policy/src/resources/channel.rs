use std::collections::BTreeMap;

use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use text::phone::Country;
use utoipa::ToSchema;

use super::{Resource, Secret, id_of};
use crate::mapping::Mapping;

/// An account by which customers write who are not connected: with a messaging service, a gateway for text messages, or a mail server. Its name is
/// part of the address at which kaiwa is told of messages: `/v1/channels/ten_…/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChannelAccount {
    /// What rules, capacities and reports call it: `line`, say.
    #[schema(min_length = 1, max_length = 64, example = "line")]
    pub channel: String,
    /// A messaging service that calls over HTTP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpService>,
    /// An email account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<EmailService>,
    /// Notifications in browsers, for customers who have left the page of their chat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub push: Option<PushService>,
    /// Any other channel implementation that is compiled into the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<ChannelDriver>,
    /// Nothing is sent as long as this is so. What comes is taken.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
}

/// A channel implementation and its settings. The server refuses an unknown name, and options that the driver does not accept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChannelDriver {
    /// The name under which the driver is registered.
    #[schema(min_length = 1, max_length = 64)]
    pub name: String,
    /// The driver's own settings. They are not hidden from administrators, so credentials belong in `secrets`.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schema(value_type = Object)]
    pub options: Map<String, Value>,
    /// The names of `secret` resources, by the keys that the driver uses for them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
}

/// How a service calls, and is called. Texts marked as expressions are CEL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpService {
    /// Resources of the kind `secret`, by the names that expressions know: `secrets.token`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// How it proves that a call is its own.
    pub signature: Signature,
    /// Expression over `query`, `body` and `secrets`: what is answered to a call that only asks whether this address is right; none or an empty text for
    /// all others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub verification: Option<String>,
    /// Set this if addresses are phone numbers, to normalize them to E.164. It is the country of numbers that have no country calling code:
    /// an ISO 3166 code (`JP`) or a calling code (`81`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 3)]
    pub country: Option<String>,
    /// What customers say.
    pub receive: InboundMapping,
    /// What became of answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receipts: Option<ReceiptMapping>,
    /// How they are answered.
    pub send: OutboundMapping,
    /// How long after their last message a customer may be answered, in hours; always, if it is not said.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 720)]
    pub window_hours: Option<u16>,
}

/// How a service proves that a call is its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Signature {
    /// The header that has it; `?name`: a parameter of the address.
    #[schema(min_length = 1, max_length = 64, example = "x-line-signature")]
    pub header: String,
    /// How the signature is computed.
    #[serde(default)]
    pub algorithm: SignatureAlgorithm,
    /// The text format of the signature.
    #[serde(default)]
    pub format: SignatureFormat,
    /// What stands before it: `sha256=`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 16)]
    pub prefix: String,
    /// Expression over `headers`: what is signed before the body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub signed_prefix: Option<String>,
    /// Which of the secrets it is made with.
    #[schema(min_length = 1, max_length = 64)]
    pub secret: String,
}

/// What a signature is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SignatureAlgorithm {
    /// HMAC-SHA-256 of the body.
    #[default]
    HmacSha256,
    /// HMAC-SHA-1 of the body.
    HmacSha1,
    /// The secret itself.
    Secret,
}

/// How bytes are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SignatureFormat {
    /// `6b61…`
    #[default]
    Hex,
    /// `a2Fp…`
    Base64,
}

/// What customers say. `body` is what was sent, JSON or a form, or the parameters of the address; one call may have several messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InboundMapping {
    /// Expressions that give lists, each over the items of the one before: `["body.entry", "item.changes", "item.value.messages"]`. The last items are the
    /// messages, `event` below; those around them are `outer`, from the outside in. None: the call is one message.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 4)]
    pub events: Vec<String>,
    /// Whether it is a message of a customer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub when: Option<String>,
    /// What the service calls it: it may come twice.
    #[schema(max_length = 2048)]
    pub id: String,
    /// Who writes: where they are answered.
    #[schema(max_length = 2048)]
    pub from: String,
    /// What they say.
    #[schema(max_length = 2048)]
    pub text: String,
    /// How they are called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub name: Option<String>,
    /// Where a picture or a file is that comes with it: an address, `{'url': …, 'name': …}`, or a list of such. It knows `secrets`, too, and is fetched with
    /// the headers of `send`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub file: Option<String>,
    /// Over `answer` and `secrets`, for services that first say where a file is: its address, out of what `file` has answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub file_download_url: Option<String>,
    /// Hosts that files are fetched from, `.example.org` with all below it: an address may be one that a customer wrote. By HTTPS, but for a server of
    /// your own that is named as `http://HOST:PORT`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16)]
    pub allowed_file_hosts: Vec<String>,
}

/// What became of answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReceiptMapping {
    /// As of [`InboundMapping`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 4)]
    pub events: Vec<String>,
    /// Whether it is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub when: Option<String>,
    /// What the service called the answer when it took it.
    #[schema(max_length = 2048)]
    pub id: String,
    /// To whom it went.
    #[schema(max_length = 2048)]
    pub to: String,
    /// `delivered`, `read` or `failed`; anything else says nothing.
    #[schema(max_length = 2048)]
    pub state: String,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub reason: Option<String>,
}

/// How customers are answered: expressions over `to`, `text`, `choices` (answers to choose among), `key` (the same for a repeat), `secrets`; of text
/// messages `part`: its `number`, `of` how many, its `header`, whether it has letters of `seven_bits` alone; and where an agent sends a file, `file`:
/// its `name`, its `media_type` and the `url` where it can be fetched for a week. `file` is empty otherwise. If neither `url` nor `body` asks for it,
/// the customer is sent the address. Likewise `place`, with `latitude` and `longitude`, which is written into the text otherwise; and `sticker`: the
/// words by which this service knows one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OutboundMapping {
    /// Where to.
    #[schema(max_length = 2048, example = "'https://api.line.me/v2/bot/message/push'")]
    pub url: String,
    /// By name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// A map, sent as JSON.
    #[schema(max_length = 2048)]
    pub body: String,
    /// How it goes: as JSON, as a form, or as parameters of the address.
    #[serde(default)]
    pub encoding: RequestEncoding,
    /// Over `answer`: whether the service has taken it; left out: when it answers 2xx.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub success_when: Option<String>,
    /// Over `answer` and `key`: what it calls it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub id: Option<String>,
    /// The service drops a repeat with the same `key`. Otherwise what may have been sent, when a server died in that moment, is not sent again, and
    /// the agent is told.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub idempotent: bool,
    /// It carries text messages: they are cut here, as the network wants them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sms: bool,
    /// So many answers to choose among, of so many characters each; others are written into the text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub choices_max: Option<(u8, u8)>,
    /// Characters of one message; longer ones are sent in parts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 20, maximum = 8000)]
    pub length_max: Option<u16>,
    /// Calls in a second; others wait their turn. A service that answers 429 is left alone in any case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 10000)]
    pub per_second_max: Option<u16>,
}

/// How an answer goes to a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RequestEncoding {
    /// POST, with a JSON object.
    #[default]
    Json,
    /// POST, with a form.
    Form,
    /// GET, with parameters.
    Query,
}

/// A mailbox: mail comes in by LMTP (`node.lmtp_listen`), and answers go out by SMTP.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EmailService {
    /// Its address. The mail server must also bring what is written to `NAME+anything@HOST`.
    #[schema(min_length = 3, max_length = 254, example = "support@shop.example")]
    pub address: String,
    /// The name that customers see.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 64)]
    pub name: String,
    /// The server for what goes out: `smtp://HOST:PORT` (with STARTTLS if it can), `smtps://HOST:PORT`.
    #[schema(min_length = 8, max_length = 500, example = "smtp://127.0.0.1:25")]
    pub smtp: String,
    /// Where mail is fetched from, when no mail server can bring it: the folder INBOX at `imaps://HOST` or, within your own network, `imap://HOST:PORT`.
    /// What has been taken is marked as read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 500, example = "imaps://mail.example")]
    pub imap: Option<String>,
    /// Who signs in at both; by IMAP it is the address unless given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 254)]
    pub user: Option<String>,
    /// With which resource of the kind `secret`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// Chats go on by mail: who has left the page, and an address (attribute `email`), is answered from here.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub email_continuity: bool,
    /// Signs what goes out (RFC 6376), where the mail server does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dkim: Option<Dkim>,
}

/// Notifications in browsers (Web Push). Widgets whose `push_channel` names this account offer them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PushService {
    /// The resource of the kind `secret` with the private key, as `npx web-push generate-vapid-keys` writes it. Another one ends all notifications that
    /// customers have agreed to.
    pub key: String,
    /// Where makers of browsers reach you if something is wrong.
    #[schema(
        pattern = "^(mailto:|https://).+",
        max_length = 254,
        example = "mailto:web@shop.example"
    )]
    pub contact: String,
    /// What stands above a notification.
    #[schema(min_length = 1, max_length = 64, example = "Example Shop")]
    pub title: String,
    /// The service worker of your pages that has the line `importScripts("https://YOUR-ADDRESS/web/worker.js")`.
    #[serde(default = "worker")]
    #[schema(pattern = "^/", max_length = 200)]
    pub service_worker: String,
    /// So begin the addresses of browsers' makers. A browser says where its notifications go, and nothing is sent anywhere else.
    #[serde(default = "makers")]
    #[schema(min_items = 1, max_items = 32)]
    pub allowed_endpoints: Vec<String>,
}

fn worker() -> String {
    "/kaiwa-worker.js".to_owned()
}

fn makers() -> Vec<String> {
    let known = [
        "https://fcm.googleapis.com/",
        "https://updates.push.services.mozilla.com/",
        "https://web.push.apple.com/",
        "https://*.notify.windows.com/",
    ];
    known.map(str::to_owned).into()
}

/// How mail is signed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Dkim {
    /// The domain: `shop.example`.
    #[schema(min_length = 1, max_length = 254)]
    pub domain: String,
    /// Below `_domainkey` of the domain.
    #[schema(min_length = 1, max_length = 64)]
    pub selector: String,
    /// The resource of the kind `secret` with the private key: Ed25519, 32 bytes in Base64.
    pub secret: String,
}

/// What expressions may look at.
pub mod variables {
    /// Before a call is taken apart.
    pub const CALL: [&str; 4] = ["body", "query", "headers", "secrets"];
    /// Of each item.
    pub const ITEM: [&str; 3] = ["body", "item", "outer"];
    /// Of a message or a receipt.
    pub const EVENT: [&str; 3] = ["event", "outer", "body"];
    /// Of what goes out.
    pub const SEND: [&str; 9] = [
        "to", "text", "choices", "key", "secrets", "part", "file", "place", "sticker",
    ];
    /// Of the files of a message.
    pub const FILE: [&str; 4] = ["event", "outer", "body", "secrets"];
    /// Of what a service says about a file.
    pub const FILE_DOWNLOAD_URL: [&str; 2] = ["answer", "secrets"];
    /// Of what comes back.
    pub const ANSWER: [&str; 2] = ["answer", "key"];
}

impl HttpService {
    /// Every expression, with where it is and what it may look at.
    fn expressions(&self) -> Vec<(&'static str, &str, &'static [&'static str])> {
        use variables::{ANSWER, CALL, EVENT, FILE, FILE_DOWNLOAD_URL, ITEM, SEND};
        let receives = &self.receive;
        let mut all = vec![
            ("http.receive.id", &*receives.id, &EVENT[..]),
            ("http.receive.from", &receives.from, &EVENT),
            ("http.receive.text", &receives.text, &EVENT),
            ("http.send.url", &self.send.url, &SEND),
            ("http.send.body", &self.send.body, &SEND),
        ];
        let optional: [(_, &Option<String>, &[&str]); 8] = [
            ("http.verification", &self.verification, &CALL),
            ("http.signature.signed_prefix", &self.signature.signed_prefix, &CALL),
            ("http.receive.when", &receives.when, &EVENT),
            ("http.receive.name", &receives.name, &EVENT),
            ("http.receive.file", &receives.file, &FILE),
            (
                "http.receive.file_download_url",
                &receives.file_download_url,
                &FILE_DOWNLOAD_URL,
            ),
            ("http.send.success_when", &self.send.success_when, &ANSWER),
            ("http.send.id", &self.send.id, &ANSWER),
        ];
        all.extend(
            optional
                .into_iter()
                .filter_map(|(at, text, over)| Some((at, text.as_deref()?, over))),
        );
        all.extend(
            receives
                .events
                .iter()
                .map(|text| ("http.receive.events", &**text, &ITEM[..])),
        );
        all.extend(
            self.send
                .headers
                .values()
                .map(|text| ("http.send.headers", &**text, &SEND[..])),
        );
        if let Some(receipts) = &self.receipts {
            let parts = [&receipts.id, &receipts.to, &receipts.state].into_iter();
            let parts = parts.chain(&receipts.when).chain(&receipts.reason);
            all.extend(parts.map(|text| ("http.receipts", &**text, &EVENT[..])));
            all.extend(
                receipts
                    .events
                    .iter()
                    .map(|text| ("http.receipts.events", &**text, &ITEM[..])),
            );
        }
        all
    }
}

impl ChannelAccount {
    /// Resources of the kind `secret` that it names.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        let http = self.http.iter().flat_map(|http| http.secrets.values());
        let mail = self.email.iter();
        let mail = mail.flat_map(|mail| mail.password.iter().chain(mail.dkim.iter().map(|dkim| &dkim.secret)));
        let push = self.push.iter().map(|push| &push.key);
        let driver = self.driver.iter().flat_map(|driver| driver.secrets.values());
        http.chain(mail).chain(push).chain(driver).map(String::as_str)
    }

    /// Returns the name of the account's driver and its options. The tables `http`, `email` and `push` are the options of the
    /// drivers with these names.
    pub fn driver_options(&self) -> (&str, Value) {
        match (&self.driver, &self.email, &self.push) {
            (Some(driver), ..) => (driver.name.as_str(), Value::Object(driver.options.clone())),
            (_, Some(email), _) => ("email", json!(email)),
            (.., Some(push)) => ("push", json!(push)),
            _ => ("http", json!(self.http)),
        }
    }
}

impl Resource for ChannelAccount {
    const KIND: &'static str = routing::channels::ACCOUNT_KIND;

    fn needs(&self) -> Vec<Needed> {
        let needed = |name| Needed::Resource(id_of::<Secret>(name));
        self.secrets().map(needed).collect()
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        match (&self.http, &self.email, &self.push, &self.driver) {
            (None, None, Some(_), None) => None,
            (None, None, None, Some(ChannelDriver { name, .. })) => {
                // As free-form options, their settings would skip the checks below.
                let has_table = matches!(name.as_str(), "http" | "email" | "push");
                has_table.then(|| ("driver", format!("use the table `{name}` instead of `driver`")))
            }
            (Some(http), None, None, None) => {
                if !http.secrets.contains_key(&http.signature.secret) {
                    let wrong = format!("`secrets` names no `{}`", http.signature.secret);
                    return Some(("http", wrong));
                }
                if let Some(Err(error)) = http.country.as_deref().map(str::parse::<Country>) {
                    return Some(("http", format!("http.country: {error}")));
                }
                if http.receive.file.is_some() && http.receive.allowed_file_hosts.is_empty() {
                    return Some((
                        "http",
                        "`receive.allowed_file_hosts` names the hosts that files come from".to_owned(),
                    ));
                }
                http.expressions().into_iter().find_map(|(at, text, over)| {
                    let wrong = Mapping::new(text, over).err()?;
                    Some(("http", format!("{at}: {wrong}")))
                })
            }
            (None, Some(mail), None, None) => {
                let is_address = mail
                    .address
                    .split_once('@')
                    .is_some_and(|(name, host)| !name.is_empty() && !host.is_empty());
                if !is_address {
                    return Some(("email", format!("`{}` is no address of a mailbox", mail.address)));
                }
                let wrong = mail
                    .imap
                    .as_ref()
                    .is_some_and(|url| !url.starts_with("imap://") && !url.starts_with("imaps://"));
                if wrong {
                    return Some(("email", "imap is written imaps://HOST or imap://HOST:PORT".to_owned()));
                }
                let known = ["smtp://", "smtps://"]
                    .iter()
                    .any(|scheme| mail.smtp.starts_with(scheme));
                (!known).then(|| {
                    (
                        "email",
                        "smtp is written smtp://HOST:PORT or smtps://HOST:PORT".to_owned(),
                    )
                })
            }
            _ => Some((
                "channel",
                "set exactly one of `http`, `email`, `push` and `driver`".to_owned(),
            )),
        }
    }
}
