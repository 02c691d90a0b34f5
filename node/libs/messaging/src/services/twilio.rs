//! SMS and MMS through Twilio's Programmable Messaging API. An account is one phone number, short code or sender ID.

mod inbound;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use protocol::messaging::ChatMedia;
use serde_json::Value;

use super::sms::{self, Numbering};
use crate::inbound::{Webhook, WebhookError, WebhookRequest};
use crate::json::Lenient;
use crate::outbound::{ContentSupport, FileDelivery, FileRule, LengthUnit, Outbound, PartContent};
use crate::transport::{self, Request, Response, Transport, segment};
use crate::{
    AccountInfo, Adapter, AddressKind, Capabilities, Download, Failure, Field, FieldKind, InboundKind, Service,
    Settings, SettingsError,
};

/// Makes Twilio repeat a failed webhook up to five times. By default, it repeats only a failed connection, and only
/// once. The fragment is neither sent nor signed.
const RETRY_POLICY: &str = "#rc=5&rp=ct,rt,5xx";

pub(super) static SERVICE: Service = Service {
    id: "twilio",
    title: "Twilio",
    channel: "sms",
    hosts: &[".twilio.com"],
    fields: &[
        Field::new("account_sid", FieldKind::Text),
        Field::new("auth_token", FieldKind::WebhookSecret),
        Field::new("phone_number", FieldKind::Text),
        Field::new("country", FieldKind::Text).optional(),
        Field::new("messaging_service_sid", FieldKind::Text).advanced(),
        Field::new("signing_secret", FieldKind::WebhookSecret).advanced(),
        Field::API_VERSION.or("2010-04-01"),
        Field::API_URL,
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Phone,
        receives: &[InboundKind::Media, InboundKind::Status],
        media_max_bytes: 20 << 20,
        sends: ContentSupport {
            text_max: Some(1_600),
            length_unit: LengthUnit::Utf16,
            files: FileDelivery::Url,
            // Twilio resizes these for the phone. Carriers differ too much in the other types that they accept.
            file_rules: &[
                FileRule::megabytes("image/jpeg", 5),
                FileRule::megabytes("image/png", 5),
                FileRule::megabytes("image/gif", 5),
            ],
            ..ContentSupport::TEXT
        },
        idempotent: false,
        reply_window_hours: None,
        templates: false,
        registers_webhook: true,
        uses_connection: false,
    },
    normalize_address: sms::normalize_address,
    build: Twilio::build,
};

struct Twilio {
    transport: Arc<dyn Transport>,
    /// The URL under which the account's resources are.
    account_url: String,
    /// The origin of the API for Messaging Services.
    messaging_url: String,
    authorization: String,
    auth_token: String,
    signing_secret: Option<String>,
    phone_number: String,
    messaging_service_sid: Option<String>,
    numbering: Numbering,
    webhook_url: String,
}

/// A phone number or short code that the account owns.
struct OwnedNumber {
    url: String,
    resource: Value,
}

impl Twilio {
    fn build(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError> {
        let (account_sid, auth_token) = (settings.required("account_sid")?, settings.required("auth_token")?);
        if !account_sid.starts_with("AC") {
            return Err(SettingsError::new("account_sid", "an account SID starts with `AC`"));
        }
        let numbering = Numbering::new(settings)?;
        let phone_number = numbering.normalize(&settings.required("phone_number")?);
        if !phone_number.starts_with('+') && !phone_number.contains(char::is_alphabetic) && phone_number.len() > 8 {
            return Err(SettingsError::new(
                "phone_number",
                "start with `+` and the country calling code",
            ));
        }
        let (api_url, version) = (settings.api_url("https://api.twilio.com")?, settings.api_version()?);
        Ok(Box::new(Self {
            transport,
            account_url: format!("{api_url}/{version}/Accounts/{}", segment(&account_sid)),
            messaging_url: settings.api_url("https://messaging.twilio.com")?,
            authorization: format!(
                "Basic {}",
                BASE64_STANDARD.encode(format!("{account_sid}:{auth_token}"))
            ),
            auth_token,
            signing_secret: settings.get("signing_secret").map(str::to_owned),
            phone_number,
            messaging_service_sid: settings.get("messaging_service_sid").map(str::to_owned),
            numbering,
            webhook_url: settings.webhook_url.clone(),
        }))
    }

    async fn call(&self, request: Request) -> Result<Value, Failure> {
        let response = self
            .transport
            .send(request.header("authorization", &self.authorization))
            .await?;
        match response.is_success() {
            true => Ok(response.json()),
            false => Err(failure(&response)),
        }
    }

    /// Looks up the account's number. Returns `None` for an alphanumeric sender ID, which receives nothing.
    async fn owned_number(&self) -> Result<Option<OwnedNumber>, Failure> {
        let (path, filter, list, key) = match &self.phone_number {
            number if number.contains(char::is_alphabetic) => return Ok(None),
            number if number.starts_with('+') => (
                "IncomingPhoneNumbers",
                "PhoneNumber",
                "incoming_phone_numbers",
                "phone_number",
            ),
            _ => ("SMS/ShortCodes", "ShortCode", "short_codes", "short_code"),
        };
        let url = format!("{}/{path}", self.account_url);
        let request = Request::get(format!("{url}.json")).query(&[(filter, &self.phone_number)]);
        let page = self.call(request).await.map_err(Failure::repeatable)?;
        // The filter also matches parts of numbers.
        let resource = page[list]
            .list()
            .iter()
            .find(|resource| resource[key] == *self.phone_number);
        let Some((resource, sid)) = resource.and_then(|resource| Some((resource, resource["sid"].text()?))) else {
            return Err(Failure::account(
                "the phone number does not belong to this Twilio account",
            ));
        };
        Ok(Some(OwnedNumber {
            url: format!("{url}/{}.json", segment(&sid)),
            resource: resource.clone(),
        }))
    }

    async fn messaging_service(&self) -> Result<Option<Value>, Failure> {
        let Some(sid) = &self.messaging_service_sid else {
            return Ok(None);
        };
        let request = Request::get(format!("{}/v1/Services/{}", self.messaging_url, segment(sid)));
        match self.call(request).await {
            Err(Failure::Permanent(_)) => Err(Failure::account("this Twilio account has no such Messaging Service")),
            result => result.map(Some).map_err(Failure::repeatable),
        }
    }
}

#[async_trait]
impl Adapter for Twilio {
    fn account_id(&self) -> Option<&str> {
        Some(&self.phone_number)
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        inbound::parse(self, request)
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        let content = match &message.part.content {
            PartContent::Text { text, .. } => ("Body", text.as_str()),
            PartContent::File(file) => ("MediaUrl", file.url.as_str()),
            _ => return Err(Failure::permanent("Twilio can send only text and images")),
        };
        let callback = format!("{}{RETRY_POLICY}", self.webhook_url);
        // Without `From`, a Messaging Service would reply from any of its numbers.
        let mut fields = vec![
            ("To", &*message.to),
            ("From", &self.phone_number),
            content,
            ("StatusCallback", &callback),
        ];
        fields.extend(
            self.messaging_service_sid
                .as_deref()
                .map(|sid| ("MessagingServiceSid", sid)),
        );
        let request = Request::post(format!("{}/Messages.json", self.account_url));
        Ok(self.call(request.form(&fields)).await?["sid"].text())
    }

    async fn download(&self, media: &ChatMedia) -> Result<Download, Failure> {
        let mut request = Request::get(&media.source);
        if transport::is_service_url(&media.source, &self.account_url, SERVICE.hosts) {
            request = request.header("authorization", &self.authorization);
        }
        transport::download(
            &*self.transport,
            "Twilio",
            request,
            SERVICE.capabilities.media_max_bytes,
        )
        .await
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        let request = Request::get(format!("{}.json", self.account_url));
        let account = self.call(request).await.map_err(Failure::repeatable)?;
        if matches!(account["status"].as_str(), Some("suspended" | "closed")) {
            return Err(Failure::account(ACCOUNT_INACTIVE));
        }
        let number = self.owned_number().await?;
        if (number.as_ref()).is_some_and(|number| number.resource["capabilities"]["sms"] == false) {
            return Err(Failure::account("the Twilio phone number does not support SMS"));
        }
        self.messaging_service().await?;
        Ok(AccountInfo {
            name: account["friendly_name"]
                .text()
                .unwrap_or_else(|| self.phone_number.clone()),
            handle: Some(self.phone_number.clone()),
            chat_url: number.map(|_| format!("sms:{}", self.phone_number)),
            discovered: Vec::new(),
        })
    }

    async fn register_webhook(&self) -> Result<(), Failure> {
        let Some(number) = self.owned_number().await? else {
            return Err(Failure::permanent("an alphanumeric sender ID cannot receive messages"));
        };
        // The service's own webhook also applies to its other numbers, so only an administrator should change it.
        if let Some(service) = self.messaging_service().await?
            && service["use_inbound_webhook_on_number"] == false
        {
            let advice = "in the Messaging Service's integration settings, select \"Defer to sender's webhook\"";
            return Err(Failure::account(advice));
        }
        let url = format!("{}{RETRY_POLICY}", self.webhook_url);
        let mut fields = vec![("SmsUrl", url.as_str()), ("SmsMethod", "POST")];
        // A TwiML application would take precedence over the URL.
        fields.extend(
            number.resource["sms_application_sid"]
                .text()
                .map(|_| ("SmsApplicationSid", "")),
        );
        let result = self.call(Request::post(number.url).form(&fields)).await;
        result.map(drop).map_err(Failure::repeatable)
    }
}

const ACCOUNT_INACTIVE: &str = "the Twilio account is not active; check its status and balance in the Twilio Console";

/// Explains one of [Twilio's error codes](https://www.twilio.com/docs/api/errors).
fn known_error(code: u64) -> Option<Failure> {
    let (kind, reason): (fn(String) -> Failure, _) = match code {
        20429 | 21611 | 30001 | 30022 => (Failure::retry, "Twilio's rate limit for the sender was exceeded"),
        14107 => (
            Failure::RecipientThrottled,
            "too many messages were exchanged with this number",
        ),
        20003 => (
            Failure::Account,
            "Twilio rejected the account SID or auth token; enter new ones in the channel's settings",
        ),
        20005 | 30002 => (Failure::Account, ACCOUNT_INACTIVE),
        21659 | 21660 => (
            Failure::Account,
            "the channel's phone number does not belong to this Twilio account",
        ),
        21609 => (
            Failure::Account,
            "Twilio cannot use kaiwa's public URL for delivery receipts",
        ),
        30032 => (
            Failure::Account,
            "the toll-free number is not verified; verify it in the Twilio Console",
        ),
        30034 => (
            Failure::Account,
            "the number is not registered for A2P 10DLC; register it in the Twilio Console",
        ),
        21211 | 21614 => (Failure::Permanent, "the recipient is not a valid mobile number"),
        21408 => (
            Failure::Permanent,
            "the Twilio account's geo permissions do not allow the recipient's country",
        ),
        21606 | 21612 => (
            Failure::Permanent,
            "the channel's number cannot send this kind of message to the recipient",
        ),
        21608 => (
            Failure::Permanent,
            "a Twilio trial account can send only to verified numbers",
        ),
        21610 => (
            Failure::Permanent,
            "the customer opted out, and must text START to receive messages again",
        ),
        30003 => (Failure::Permanent, "the phone is switched off or out of reach"),
        30004 => (Failure::Permanent, "the recipient blocks messages from this number"),
        30005 => (Failure::Permanent, "the number is unknown or no longer in use"),
        30006 => (
            Failure::Permanent,
            "the number is a landline, or its carrier cannot be reached",
        ),
        30007 => (Failure::Permanent, "Twilio or the carrier filtered the message as spam"),
        30011 => (Failure::Permanent, "the recipient cannot receive MMS"),
        _ => return None,
    };
    Some(kind(format!("{reason} (error {code})")))
}

fn failure(response: &Response) -> Failure {
    let error = response.json();
    match error["code"].integer().and_then(known_error) {
        Some(Failure::Retry { reason, .. }) => Failure::Retry {
            reason,
            after_ms: response.retry_after_ms(),
        },
        Some(failure) => failure,
        None => response.failure("Twilio", error["message"].as_str()),
    }
}
