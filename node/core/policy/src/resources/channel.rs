use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use text::phone::Country;
use utoipa::ToSchema;

use super::{
    MailboxOAuth, PlusAddressing, PushService, Resource, ResourceScope, SendingLimits, StaffFields, render_signature,
};
use crate::mapping::Mapping;

/// An account with a messaging service, SMS gateway, email server or push service. Providers deliver inbound messages
/// to `/v1/channels/ten_…/NAME`, where `NAME` is the account's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChannelAccount {
    /// The channel name used in routing rules, agent capacity and reports, such as `line`.
    #[schema(min_length = 1, max_length = 64, example = "line")]
    pub channel: String,
    /// Settings for a provider that uses webhooks and an HTTP API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpService>,
    /// Settings for an email account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<EmailService>,
    /// Settings for push notifications to customers who have left a chat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub push: Option<PushService>,
    /// Settings for a messaging service such as `whatsapp`, or for a custom driver that is compiled into the server. Use
    /// this instead of `http`, `email` or `push`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<ChannelDriver>,
    /// The allowed destinations and the daily cap of an account that sends to phone numbers.
    #[serde(default, skip_serializing_if = "SendingLimits::is_default")]
    pub sending_limits: SendingLimits,
    /// Whether outbound messages are paused. Inbound messages are still accepted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
}

/// A channel implementation and its settings. The server rejects unknown driver names and invalid options.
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
    /// The driver's credentials. Maps each key that the driver expects to the name of a `secret` resource.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
}

/// Settings for a messaging provider that delivers messages by webhook and sends them through an HTTP API. Expressions
/// use CEL (Common Expression Language).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpService {
    /// A map from aliases to the names of `secret` resources. For example, expressions read the secret with the alias
    /// `token` as `secrets.token`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// The method for verifying that a webhook request comes from the provider.
    pub signature: Signature,
    /// An expression that returns the response to the provider's URL verification request. It can use `query`, `body`,
    /// `headers` and `secrets`, and must return `null` or an empty string for all other requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub verification: Option<String>,
    /// The default country for phone numbers without a country calling code, as an ISO 3166 code (`JP`) or a calling
    /// code (`81`). Set this if customer addresses are phone numbers, which are then normalized to E.164.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 3)]
    pub country: Option<String>,
    /// Expressions that extract customer messages from webhook requests.
    pub receive: InboundMapping,
    /// Expressions that extract delivery receipts from webhook requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receipts: Option<ReceiptMapping>,
    /// Expressions that build the request for an outbound message.
    pub send: OutboundMapping,
    /// The number of hours after a customer's last message during which replies are allowed. Unlimited if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 720)]
    pub window_hours: Option<u16>,
}

/// Settings for verifying the signature of a provider's webhook requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Signature {
    /// The HTTP header that contains the signature. Use `?name` for a query parameter.
    #[schema(min_length = 1, max_length = 64, example = "x-line-signature")]
    pub header: String,
    /// The algorithm that computes the signature.
    #[serde(default)]
    pub algorithm: SignatureAlgorithm,
    /// The text format of the signature.
    #[serde(default)]
    pub format: SignatureFormat,
    /// A fixed prefix that precedes the signature, such as `sha256=`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 16)]
    pub prefix: String,
    /// An expression for text that the provider prepends to the body before signing it, such as a timestamp. It can use
    /// `headers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub signed_prefix: Option<String>,
    /// An expression for the time at which the provider signed the request, such as `headers['x-timestamp']`: a Unix
    /// time in seconds or milliseconds, an RFC 3339 time or an HTTP date. The signature must cover it. By default,
    /// the headers and parameters in `signed_prefix` whose names denote a time are used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub timestamp: Option<String>,
    /// The maximum difference between the timestamp and the current time, in seconds. Defaults to 300.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 86400)]
    pub tolerance_s: Option<u32>,
    /// The secret that signs the provider's requests, given as an alias from the account's `secrets` table.
    #[schema(min_length = 1, max_length = 64)]
    pub secret: String,
}

/// The algorithm that authenticates a provider's webhook requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SignatureAlgorithm {
    /// HMAC-SHA-256 of the body.
    #[default]
    HmacSha256,
    /// HMAC-SHA-1 of the body.
    HmacSha1,
    /// No signature. The request contains the secret itself.
    Secret,
}

/// The text encoding of a webhook signature.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SignatureFormat {
    /// Hexadecimal, such as `6b61…`.
    #[default]
    Hex,
    /// Base64, such as `a2Fp…`.
    Base64,
}

/// CEL expressions that extract customer messages from a webhook request. `body` is the request's JSON, form data or
/// query parameters, and `event` is the current message. One request can contain several messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InboundMapping {
    /// Expressions that locate the events in a webhook request, one for each level of nested lists:
    /// `["body.entry", "item.changes", "item.value.messages"]`. In each expression, `item` is an element of the
    /// previous list.
    ///
    /// Each innermost element becomes `event`, and `outer` lists its enclosing elements, outermost first. If this
    /// setting is empty, the whole request is one event.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 4)]
    pub events: Vec<String>,
    /// An expression that returns whether the event is a customer message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub when: Option<String>,
    /// An expression for the provider's message ID, which is used to drop duplicates.
    #[schema(max_length = 2048)]
    pub id: String,
    /// An expression for the sender's address, to which replies are sent.
    #[schema(max_length = 2048)]
    pub from: String,
    /// An expression for the message text.
    #[schema(max_length = 2048)]
    pub text: String,
    /// An expression for the sender's display name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub name: Option<String>,
    /// An expression that returns the message's attachments: a URL, `{'url': …, 'name': …}`, or a list of these. It can
    /// also use `secrets`. Download requests use the headers configured in `send`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub file: Option<String>,
    /// An expression that extracts an attachment's download URL. Set this if the `file` URL returns metadata instead of
    /// the file itself. The expression can use `answer` (the metadata) and `secrets`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub file_download_url: Option<String>,
    /// The hosts that attachments may be downloaded from. This allowlist is needed because customers may control
    /// attachment URLs. `.example.org` allows all subdomains. Downloads use HTTPS unless the host is listed as
    /// `http://HOST:PORT`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16)]
    pub allowed_file_hosts: Vec<String>,
}

/// CEL expressions that extract delivery receipts for outbound messages from a webhook request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReceiptMapping {
    /// Expressions that locate the delivery receipts in a webhook request, one for each level of nested lists. The
    /// format is the same as for `receive.events`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 4)]
    pub events: Vec<String>,
    /// An expression that returns whether the event is a delivery receipt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub when: Option<String>,
    /// An expression for the ID that the provider assigned to the outbound message.
    #[schema(max_length = 2048)]
    pub id: String,
    /// An expression for the recipient's address.
    #[schema(max_length = 2048)]
    pub to: String,
    /// An expression for the delivery status: `delivered`, `read` or `failed`. Other values are ignored.
    #[schema(max_length = 2048)]
    pub state: String,
    /// An expression for the reason why delivery failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub reason: Option<String>,
}

/// CEL expressions that build the HTTP request for an outbound message.
///
/// They can use these variables:
///
/// - `to`, `text`, `choices` (quick replies) and `secrets`.
/// - `key`: an idempotency key, which is the same for every retry.
/// - `part`: long messages are sent in parts, and this is part `number` of `of`. For SMS, it also has `header` and
///   `seven_bits`.
/// - `file`: the attachment's `name`, `media_type` and `url`, valid for a week. Empty without an attachment.
/// - `place`: a location's `latitude` and `longitude`.
/// - `sticker`: the provider's sticker ID, split at spaces.
///
/// If neither `url` nor `body` uses `file` or `place`, the download link or location is sent as text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OutboundMapping {
    /// An expression for the request URL.
    #[schema(max_length = 2048, example = "'https://api.line.me/v2/bot/message/push'")]
    pub url: String,
    /// Expressions for the request headers, by header name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// An expression for the request body. It must return a map, which is encoded according to `encoding`.
    #[schema(max_length = 2048)]
    pub body: String,
    /// The encoding of the body: JSON, form data or query parameters.
    #[serde(default)]
    pub encoding: RequestEncoding,
    /// An expression that returns whether the provider accepted the message. The provider's response is available as
    /// `answer`. If omitted, any 2xx status counts as success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub success_when: Option<String>,
    /// An expression that returns the provider's ID of the sent message. It can use `answer` (the provider's response)
    /// and `key` (the idempotency key).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub id: Option<String>,
    /// Whether the provider ignores repeated requests with the same idempotency key (`key`). If false, a message that
    /// may already have been sent, for example before a node failure, is not retried. The agent is notified instead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub idempotent: bool,
    /// Whether the channel carries SMS. If true, kaiwa splits long messages into SMS segments.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sms: bool,
    /// The provider's limits on quick replies. Quick replies that exceed either limit are sent as plain text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub choices_max: Option<ChoiceLimits>,
    /// The maximum number of characters per message. Longer messages are sent in several parts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 20, maximum = 8000)]
    pub length_max: Option<u16>,
    /// The maximum number of requests per second. Further requests are delayed. HTTP 429 responses cause a backoff
    /// regardless of this limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 10000)]
    pub per_second_max: Option<u16>,
}

/// A provider's limits on the quick replies of one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChoiceLimits {
    /// The maximum number of quick replies.
    #[schema(maximum = 255)]
    pub count: u8,
    /// The maximum number of characters in each quick reply.
    #[schema(maximum = 255)]
    pub length: u8,
}

/// The HTTP method and body encoding of an outbound request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RequestEncoding {
    /// A POST request with a JSON object.
    #[default]
    Json,
    /// A POST request with form data.
    Form,
    /// A GET request with query parameters.
    Query,
}

/// An email account. Email is received over LMTP (`node.lmtp_listen`) or IMAP, and sent over SMTP.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EmailService {
    /// The account's email address. See also `plus_addressing`.
    #[schema(min_length = 3, max_length = 254, example = "support@shop.example")]
    pub address: String,
    /// The sender name that customers see.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 64)]
    pub name: String,
    /// The outgoing mail server: `smtp://HOST:PORT` (with STARTTLS if available) or `smtps://HOST:PORT`.
    #[schema(min_length = 8, max_length = 500, example = "smtp://mail.example:587")]
    pub smtp: String,
    /// The IMAP server from which email is fetched, as an alternative to LMTP: `imaps://HOST`, or `imap://HOST` for
    /// STARTTLS. Fetched email is marked as read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 500, example = "imaps://mail.example")]
    pub imap: Option<String>,
    /// The IMAP folder to import. Defaults to `INBOX`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 255)]
    pub folder: Option<String>,
    /// The OAuth application to sign in with, instead of `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth: Option<MailboxOAuth>,
    /// The user name for SMTP and IMAP. For IMAP and OAuth, it defaults to `address`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 254)]
    pub user: Option<String>,
    /// The name of the `secret` resource that contains the password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// Whether this account emails the chat replies that a customer has not read. The conversation must have an `email`
    /// attribute. Defaults to `true`, or to `false` in a workspace that was upgraded from release 1.0. Only one mailbox
    /// sends them: the first by name that sets `true`, or else the first that has it by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub email_continuity: Option<bool>,
    /// The name that your mail server writes at the start of its `Authentication-Results` headers (RFC 8601). The server
    /// must add this header to every email. Without this setting, no sender is verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 254, example = "mx.shop.example")]
    pub authserv_id: Option<String>,
    /// The signature under agents' emails, in Markdown. It can use `{{ agent }}`, `{{ agent_first_name }}` and
    /// `{{ mailbox }}`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 2000)]
    pub signature: String,
    /// Whether to omit the agent's name from the sender name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hide_agent_name: bool,
    /// Where outbound email uses plus addresses. Defaults to `reply_to` for Google and Microsoft, and otherwise to `all`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plus_addressing: Option<PlusAddressing>,
    /// The maximum total size of an outbound email's files, in MiB. Defaults to 25. Encoding adds about a third.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 50)]
    pub attachments_max_mb: Option<u8>,
    /// The HTTPS URL of the logo in emailed transcripts and surveys. Without it, they show `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(
        pattern = "^https://[^ ]+$",
        max_length = 500,
        example = "https://shop.example/logo.png"
    )]
    pub logo_url: Option<String>,
    /// The accent color of emailed transcripts and surveys, such as `#0b5fb0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(pattern = "^#[0-9a-fA-F]{6}$", example = "#0b5fb0")]
    pub brand_color: Option<String>,
    /// DKIM settings (RFC 6376) for signing outgoing email. Omit them if your mail server already signs messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dkim: Option<Dkim>,
}

/// Settings for signing outgoing email with DKIM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Dkim {
    /// The signing domain, such as `shop.example`.
    #[schema(min_length = 1, max_length = 254)]
    pub domain: String,
    /// The DKIM selector. The public key is published in DNS at `SELECTOR._domainkey.DOMAIN`.
    #[schema(min_length = 1, max_length = 64)]
    pub selector: String,
    /// The name of the `secret` resource with the private key: an Ed25519 key as 32 bytes in Base64, or an RSA key in
    /// PKCS #1 PEM format (`BEGIN RSA PRIVATE KEY`).
    pub secret: String,
}

/// The variables available to the CEL expressions of an HTTP channel.
pub mod variables {
    /// The variables available to `verification` and `signed_prefix`, the CEL expressions that examine a whole webhook
    /// request.
    pub const CALL: [&str; 4] = ["body", "query", "headers", "secrets"];
    /// The variables of the `events` expressions, which split a webhook request into events.
    pub const ITEM: [&str; 3] = ["body", "item", "outer"];
    /// The variables of expressions that read one inbound message or delivery receipt.
    pub const EVENT: [&str; 3] = ["event", "outer", "body"];
    /// The variables of expressions that build an outbound request.
    pub const SEND: [&str; 9] = [
        "to", "text", "choices", "key", "secrets", "part", "file", "place", "sticker",
    ];
    /// The variables of `receive.file`, which locates a message's attachments.
    pub const FILE: [&str; 4] = ["event", "outer", "body", "secrets"];
    /// The variables of `receive.file_download_url`, which reads the provider's file metadata.
    pub const FILE_DOWNLOAD_URL: [&str; 2] = ["answer", "secrets"];
    /// The variables of expressions that read the provider's response to an outbound message.
    pub const ANSWER: [&str; 2] = ["answer", "key"];
}

impl HttpService {
    /// Returns the field path, source and allowed variables of every expression.
    fn expressions(&self) -> Vec<(&'static str, &str, &'static [&'static str])> {
        use variables::{ANSWER, CALL, EVENT, FILE, FILE_DOWNLOAD_URL, ITEM, SEND};
        let receives = &self.receive;
        let mut all = vec![
            ("http/receive/id", &*receives.id, &EVENT[..]),
            ("http/receive/from", &receives.from, &EVENT),
            ("http/receive/text", &receives.text, &EVENT),
            ("http/send/url", &self.send.url, &SEND),
            ("http/send/body", &self.send.body, &SEND),
        ];
        let optional: [(_, &Option<String>, &[&str]); 9] = [
            ("http/verification", &self.verification, &CALL),
            ("http/signature/signed_prefix", &self.signature.signed_prefix, &CALL),
            ("http/signature/timestamp", &self.signature.timestamp, &CALL),
            ("http/receive/when", &receives.when, &EVENT),
            ("http/receive/name", &receives.name, &EVENT),
            ("http/receive/file", &receives.file, &FILE),
            (
                "http/receive/file_download_url",
                &receives.file_download_url,
                &FILE_DOWNLOAD_URL,
            ),
            ("http/send/success_when", &self.send.success_when, &ANSWER),
            ("http/send/id", &self.send.id, &ANSWER),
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
                .map(|text| ("http/receive/events", &**text, &ITEM[..])),
        );
        all.extend(
            self.send
                .headers
                .values()
                .map(|text| ("http/send/headers", &**text, &SEND[..])),
        );
        if let Some(receipts) = &self.receipts {
            let parts = [&receipts.id, &receipts.to, &receipts.state].into_iter();
            let parts = parts.chain(&receipts.when).chain(&receipts.reason);
            all.extend(parts.map(|text| ("http/receipts", &**text, &EVENT[..])));
            all.extend(
                receipts
                    .events
                    .iter()
                    .map(|text| ("http/receipts/events", &**text, &ITEM[..])),
            );
        }
        all
    }
}

impl EmailService {
    /// Returns the lowercase address at which the account receives email over LMTP, or `None` if it uses IMAP.
    pub fn lmtp_address(&self) -> Option<String> {
        self.imap.is_none().then(|| self.address.to_lowercase())
    }
}

impl ChannelAccount {
    /// Returns the names of the `secret` resources that the account refers to.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        let http = self.http.iter().flat_map(|http| http.secrets.values());
        let mail = self.email.iter();
        let mail = mail.flat_map(|mail| {
            let client_secret = mail.oauth.iter().flat_map(|oauth| &oauth.client_secret);
            let dkim = mail.dkim.iter().map(|dkim| &dkim.secret);
            mail.password.iter().chain(client_secret).chain(dkim)
        });
        let push = self.push.iter().flat_map(PushService::secrets);
        let driver = self.driver.iter().flat_map(|driver| driver.secrets.values());
        http.chain(mail).chain(push).chain(driver).map(String::as_str)
    }

    /// Returns the name and options of the account's channel driver. An account with an `http`, `email` or `push` table
    /// uses the built-in driver of that name, with the table as its options.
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
    const KIND: &'static str = routing::conversation::channels::ACCOUNT_KIND;
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if let Some(error) = self.sending_limits.validation_error() {
            return Some(error);
        }
        match (&self.http, &self.email, &self.push, &self.driver) {
            (None, None, Some(push), None) => push.validation_error(),
            (None, None, None, Some(ChannelDriver { name, .. })) => {
                // As free-form options, their settings would skip the checks below.
                let has_table = matches!(name.as_str(), "http" | "email" | "push");
                has_table.then(|| ("driver", format!("`{name}` is a built-in channel type; configure it in the `{name}` table instead of `driver`")))
            }
            (Some(http), None, None, None) => {
                if !http.secrets.contains_key(&http.signature.secret) {
                    let wrong = format!(
                        "the signature's secret `{}` is not listed in `secrets`",
                        http.signature.secret
                    );
                    return Some(("http/signature/secret", wrong));
                }
                if let Some(Err(error)) = http.country.as_deref().map(str::parse::<Country>) {
                    return Some(("http/country", format!("http.country: {error}")));
                }
                if http.receive.file.is_some() && http.receive.allowed_file_hosts.is_empty() {
                    return Some((
                        "http/receive/allowed_file_hosts",
                        "`receive.file` requires at least one host in `receive.allowed_file_hosts`".to_owned(),
                    ));
                }
                http.expressions().into_iter().find_map(|(at, text, over)| {
                    let wrong = Mapping::new(text, over).err()?;
                    Some((at, format!("{}: {wrong}", at.replace('/', "."))))
                })
            }
            (None, Some(mail), None, None) => {
                let is_address = mail
                    .address
                    .split_once('@')
                    .is_some_and(|(name, host)| !name.is_empty() && !host.is_empty());
                if !is_address {
                    return Some((
                        "email/address",
                        format!("`{}` is not a valid email address", mail.address),
                    ));
                }
                // Tenants own their LMTP domains, so a domain must have only one spelling, apart from case.
                let is_label = |label: &str| {
                    !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
                };
                let domain = mail.address.split_once('@').map_or("", |(_, domain)| domain);
                if mail.imap.is_none() && !domain.split('.').all(is_label) {
                    let why = "write the domain of `address` in ASCII (`xn--` for an international name), without a trailing dot";
                    return Some(("email/address", why.to_owned()));
                }
                // Only secrets are encrypted and hidden, so a URL must not carry a password.
                if mail.imap.iter().chain([&mail.smtp]).any(|url| url.contains('@')) {
                    let why = "`smtp` and `imap` must not contain credentials; set `user`, and set `password` to the name of a secret";
                    let field = if mail.smtp.contains('@') {
                        "email/smtp"
                    } else {
                        "email/imap"
                    };
                    return Some((field, why.to_owned()));
                }
                if !mail.signature.trim().is_empty()
                    && let Err(reason) = render_signature(&mail.signature, "Agent", "Mailbox")
                {
                    return Some(("email/signature", format!("`signature` is invalid: {reason}")));
                }
                if mail.oauth.is_some() && mail.password.is_some() {
                    return Some(("email/password", "set either `password` or `oauth`".to_owned()));
                }
                if let Some(reason) = mail.oauth.as_ref().and_then(MailboxOAuth::validation_error) {
                    return Some(("email/oauth", reason.to_owned()));
                }
                let wrong = mail
                    .imap
                    .as_ref()
                    .is_some_and(|url| !url.starts_with("imap://") && !url.starts_with("imaps://"));
                if wrong {
                    return Some((
                        "email/imap",
                        "`imap` must be imaps://HOST or imap://HOST:PORT".to_owned(),
                    ));
                }
                let known = ["smtp://", "smtps://"]
                    .iter()
                    .any(|scheme| mail.smtp.starts_with(scheme));
                (!known).then(|| {
                    (
                        "email/smtp",
                        "`smtp` must be smtp://HOST:PORT or smtps://HOST:PORT".to_owned(),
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
