//! The declaration of a messaging service: its settings and its capabilities.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use protocol::weak_secret::{WeakSecret, check_inbound_secret};

use crate::adapter::Adapter;
use crate::outbound::ContentSupport;
use crate::transport::Transport;

type Build = fn(&Settings, Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError>;

/// A messaging service that kaiwa has an adapter for.
#[derive(Debug)]
pub struct Service {
    /// The name of the channel driver, such as `whatsapp`.
    pub id: &'static str,
    /// The product's name, such as `WhatsApp`.
    pub title: &'static str,
    /// The default channel name for routing rules and reports. Both SMS gateways use `sms`.
    pub channel: &'static str,
    /// The hosts to which the account's credentials are sent by default. A leading dot includes subdomains.
    pub hosts: &'static [&'static str],
    /// The settings of an account, in the order in which a form asks for them.
    pub fields: &'static [Field],
    /// What the service can do.
    pub capabilities: Capabilities,
    /// Returns the canonical form of an address. It is idempotent, and reads no secrets from the settings.
    pub normalize_address: fn(&Settings, &str) -> String,
    pub(crate) build: Build,
}

impl Service {
    /// Combines an account's options and secrets with the defaults of [`Self::fields`]. Blank values count as absent.
    pub fn settings(&self, values: impl IntoIterator<Item = (String, String)>, webhook_url: &str) -> Settings {
        let defaults = (self.fields.iter()).filter_map(|field| Some((field.key.to_owned(), field.default?.to_owned())));
        let values = values.into_iter().map(|(key, value)| (key, value.trim().to_owned()));
        Settings {
            values: defaults.chain(values.filter(|(_, value)| !value.is_empty())).collect(),
            webhook_url: webhook_url.to_owned(),
        }
    }

    /// Creates the adapter for an account. It performs no I/O.
    ///
    /// # Errors
    /// Fails if a required setting is missing, a value is malformed, or a secret that authenticates webhooks is weak.
    pub fn adapter(
        &self,
        settings: &Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Box<dyn Adapter>, SettingsError> {
        for field in self.fields {
            if field.is_required {
                settings.required(field.key)?;
            }
            if let (FieldKind::WebhookSecret | FieldKind::GeneratedSecret, Some(value)) =
                (field.kind, settings.get(field.key))
            {
                check_inbound_secret(value).map_err(|weakness| match (field.kind, weakness) {
                    // The usual advice is to generate a secret, but the service chooses this one.
                    (FieldKind::WebhookSecret, WeakSecret::TooShort) => {
                        let reason = format!("it is too short; copy the whole value from {}", self.title);
                        SettingsError::new(field.key, reason)
                    }
                    _ => SettingsError::new(field.key, weakness.to_string()),
                })?;
            }
        }
        (self.build)(settings, transport)
    }
}

/// One setting of an account.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// The key in the account's `driver.options` or, for a secret, in `driver.secrets`.
    pub key: &'static str,
    /// Whether the value is secret, and where it comes from.
    pub kind: FieldKind,
    /// Whether the account needs a value.
    pub is_required: bool,
    /// Whether most accounts leave the field alone, so that a form folds it away.
    pub is_advanced: bool,
    /// The value that applies if none is given.
    pub default: Option<&'static str>,
}

impl Field {
    /// The origin that replaces all of the service's API hosts, such as a proxy or a test server.
    pub(crate) const API_URL: Self = Self::new("api_url", FieldKind::Text).advanced();
    /// The version in the paths of the service's API. Each service adds its own default.
    pub(crate) const API_VERSION: Self = Self::new("api_version", FieldKind::Text).advanced();

    /// Declares a required field.
    pub(crate) const fn new(key: &'static str, kind: FieldKind) -> Self {
        Self {
            key,
            kind,
            is_required: true,
            is_advanced: false,
            default: None,
        }
    }

    pub(crate) const fn optional(self) -> Self {
        Self {
            is_required: false,
            ..self
        }
    }

    pub(crate) const fn advanced(self) -> Self {
        Self {
            is_advanced: true,
            ..self.optional()
        }
    }

    pub(crate) const fn or(self, default: &'static str) -> Self {
        Self {
            default: Some(default),
            ..self.optional()
        }
    }
}

/// The kind of a [`Field`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldKind {
    /// A value that is not secret.
    Text,
    /// A credential for the service's API.
    Secret,
    /// A secret from the service's console that authenticates its webhooks.
    WebhookSecret,
    /// A secret that authenticates webhooks, and that kaiwa can generate as 32 hexadecimal digits.
    GeneratedSecret,
}

impl FieldKind {
    /// Returns whether the value is stored as a `secret` resource.
    pub fn is_secret(self) -> bool {
        self != Self::Text
    }
}

/// The values of an account's fields. Create them with [`Service::settings`].
#[derive(Clone)]
pub struct Settings {
    values: BTreeMap<String, String>,
    /// The public URL to which the service sends the account's webhooks.
    pub webhook_url: String,
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.values.keys()).finish()
    }
}

impl Settings {
    /// Returns the value of a field, if it has one.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    pub(crate) fn required(&self, key: &'static str) -> Result<String, SettingsError> {
        let value = self.get(key).map(str::to_owned);
        value.ok_or_else(|| SettingsError::new(key, "a value is required"))
    }

    /// Returns [`Field::API_VERSION`], escaped for use in a path.
    pub(crate) fn api_version(&self) -> Result<String, SettingsError> {
        Ok(crate::transport::segment(&self.required(Field::API_VERSION.key)?))
    }

    /// Returns [`Field::API_URL`] or else `default`, without a trailing slash.
    pub(crate) fn api_url(&self, default: &str) -> Result<String, SettingsError> {
        let key = Field::API_URL.key;
        let value = self.get(key).unwrap_or(default);
        match url::Url::parse(value) {
            Ok(url) if matches!(url.scheme(), "http" | "https") => Ok(value.trim_end_matches('/').to_owned()),
            _ => Err(SettingsError::new(key, "it must be an HTTP or HTTPS URL")),
        }
    }
}

/// An invalid setting of an account.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{field}` is invalid: {reason}")]
pub struct SettingsError {
    /// The key of the field.
    pub field: &'static str,
    /// What is wrong. It never contains the value.
    pub reason: String,
}

impl SettingsError {
    pub(crate) fn new(field: &'static str, reason: impl Into<String>) -> Self {
        Self {
            field,
            reason: reason.into(),
        }
    }
}

/// What a service can receive and send. The table in the documentation is generated from these values.
#[derive(Clone, Copy, Debug)]
pub struct Capabilities {
    /// The kind of address that identifies customers.
    pub address_kind: AddressKind,
    /// The kinds of inbound events that the adapter recognizes.
    pub receives: &'static [InboundKind],
    /// The size of the largest file that kaiwa accepts from a customer, in bytes.
    pub media_max_bytes: u64,
    /// The content that the adapter can send.
    pub sends: ContentSupport,
    /// Whether the service deduplicates by [`Outbound::idempotency_key`](crate::outbound::Outbound::idempotency_key).
    pub idempotent: bool,
    /// The number of hours after the customer's last message during which a person can reply. `None` is unlimited.
    pub reply_window_hours: Option<u16>,
    /// Whether the service has [message templates](protocol::messaging::MessageTemplate).
    pub templates: bool,
    /// Whether [`Adapter::register_webhook`] can set the webhook's URL.
    pub registers_webhook: bool,
    /// Whether events arrive through [`Adapter::listen`] instead of webhooks.
    pub uses_connection: bool,
}

/// The kind of address that a channel uses. It determines which field of a contact is the default recipient address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AddressKind {
    /// A user ID that is specific to the provider, such as a LINE user ID.
    #[default]
    Opaque,
    /// An email address.
    Email,
    /// A phone number.
    Phone,
    /// A browser or mobile device that receives push notifications.
    PushSubscription,
}

/// A kind of inbound event, apart from text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InboundKind {
    /// Images, video, audio and documents.
    Media,
    /// Locations.
    Location,
    /// Contact cards.
    Contact,
    /// Orders and payments.
    Order,
    /// Answers to forms.
    Form,
    /// Selected buttons.
    Button,
    /// Reactions.
    Reaction,
    /// Edits.
    Edit,
    /// Deletions.
    Deletion,
    /// Replies that quote a message.
    Quote,
    /// Referrals from ads and links.
    Referral,
    /// Messages that the business sent outside kaiwa.
    Echo,
    /// Delivery or read receipts.
    Status,
    /// Messages in group chats.
    Group,
}

impl InboundKind {
    /// Returns the kind's name in the API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Media => "media",
            Self::Location => "location",
            Self::Contact => "contact",
            Self::Order => "order",
            Self::Form => "form",
            Self::Button => "button",
            Self::Reaction => "reaction",
            Self::Edit => "edit",
            Self::Deletion => "deletion",
            Self::Quote => "quote",
            Self::Referral => "referral",
            Self::Echo => "echo",
            Self::Status => "status",
            Self::Group => "group",
        }
    }
}
