//! The request and response bodies of the setup API.

use std::collections::BTreeMap;

use messaging::outbound::{FileDelivery, Markup};
use messaging::{Field, FieldKind, Service};
use policy::lint::FindingBody;
use protocol::channel_health::ChannelHealth;
use routing::ids::{ConversationId, Seq};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::messaging::state::MessagingProfile;

/// The messaging services that kaiwa has adapters for.
#[derive(Serialize, ToSchema)]
pub(super) struct MessagingServiceList {
    /// The services, in the order in which a gallery shows them.
    pub services: Vec<MessagingService>,
}

/// A messaging service.
#[derive(Serialize, ToSchema)]
pub(super) struct MessagingService {
    /// The name of the channel driver, such as `whatsapp`.
    id: &'static str,
    /// The product's name.
    title: &'static str,
    /// The default channel name for routing rules and reports.
    channel: &'static str,
    /// The settings of an account, in the order in which a form asks for them.
    fields: Vec<MessagingField>,
    /// What the service can receive and send.
    capabilities: MessagingCapabilities,
}

/// One setting of an account.
#[derive(Serialize, ToSchema)]
struct MessagingField {
    /// The key in `values`.
    key: &'static str,
    /// Whether the value is secret, and where it comes from.
    kind: MessagingFieldKind,
    /// Whether the account needs a value.
    required: bool,
    /// Whether most accounts leave the field alone.
    advanced: bool,
    /// The value that applies if none is given.
    default: Option<&'static str>,
}

/// The kind of a setting.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum MessagingFieldKind {
    /// A value that is not secret.
    Text,
    /// A secret from the service's console.
    Secret,
    /// A secret that kaiwa generates unless it is given.
    Generated,
}

/// What a messaging service can receive and send.
#[derive(Serialize, ToSchema)]
struct MessagingCapabilities {
    /// The kinds of inbound events apart from text, such as `media` or `reaction`.
    receives: Vec<String>,
    /// The size of the largest file that a customer can send, in bytes.
    media_max_bytes: u64,
    /// The length at which a reply is split, in the service's own unit. `null` is unlimited.
    text_max: Option<usize>,
    /// Whether replies keep their formatting.
    formatting: bool,
    /// The maximum number of quick replies.
    choices_max: usize,
    /// Whether some files are sent as files, and not as links.
    files: bool,
    /// Whether a location is shown on a map.
    locations: bool,
    /// Whether stickers can be sent.
    stickers: bool,
    /// Whether the service ignores a repeated request, so that delivery is never unknown.
    idempotent: bool,
    /// The number of hours after the customer's last message during which a person can reply. `null` is unlimited.
    reply_window_hours: Option<u16>,
    /// Whether the service has message templates.
    templates: bool,
    /// Whether kaiwa can register the webhook URL.
    registers_webhook: bool,
    /// Whether events arrive over a connection instead of webhooks.
    uses_connection: bool,
}

impl From<&Service> for MessagingService {
    fn from(service: &Service) -> Self {
        let (declared, sends) = (&service.capabilities, &service.capabilities.sends);
        Self {
            id: service.id,
            title: service.title,
            channel: service.channel,
            fields: service.fields.iter().map(Into::into).collect(),
            capabilities: MessagingCapabilities {
                receives: declared.receives.iter().map(|kind| kind.name().to_owned()).collect(),
                media_max_bytes: declared.media_max_bytes,
                text_max: sends.text_max,
                formatting: sends.markup != Markup::Plain,
                choices_max: sends.choices_max,
                files: sends.files != FileDelivery::LinkInText,
                locations: sends.locations,
                stickers: sends.stickers,
                idempotent: declared.idempotent,
                reply_window_hours: declared.reply_window_hours,
                templates: declared.templates,
                registers_webhook: declared.registers_webhook,
                uses_connection: declared.uses_connection,
            },
        }
    }
}

impl From<&Field> for MessagingField {
    fn from(field: &Field) -> Self {
        Self {
            key: field.key,
            kind: match field.kind {
                FieldKind::Text => MessagingFieldKind::Text,
                FieldKind::Secret | FieldKind::WebhookSecret => MessagingFieldKind::Secret,
                FieldKind::GeneratedSecret => MessagingFieldKind::Generated,
            },
            required: field.is_required,
            advanced: field.is_advanced,
            default: field.default,
        }
    }
}

/// The settings of an account on a messaging service.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct MessagingAccountSettings {
    /// The ID of the service.
    #[schema(min_length = 1, max_length = 64, example = "telegram")]
    pub service: String,
    /// The options and secrets, by field key. Options are replaced as a whole. An omitted secret is kept. An empty string
    /// removes a secret, or generates a new one.
    #[serde(default)]
    pub values: BTreeMap<String, String>,
    /// The channel name for routing rules and reports. Defaults to the account's current one, or else to the service's.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 64)]
    pub channel: Option<String>,
}

/// A request to check an account's credentials.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct MessagingCheckRequest {
    /// The settings to check instead of the saved ones.
    #[serde(default)]
    pub settings: Option<MessagingAccountSettings>,
}

/// The result of checking an account's credentials with its service.
#[derive(Default, Serialize, ToSchema)]
pub(super) struct MessagingCheck {
    /// The account, if the service accepted the credentials.
    pub profile: Option<MessagingProfile>,
    /// The values that the service supplied for omitted options, by field key.
    pub discovered: BTreeMap<String, String>,
    /// The failure, if any.
    pub error: Option<MessagingCheckError>,
}

/// Why a check failed.
#[derive(Serialize, ToSchema)]
pub(super) struct MessagingCheckError {
    /// `rejected` if the service refused the settings, or `unreachable` if a later attempt may succeed.
    pub code: &'static str,
    /// The explanation.
    pub detail: String,
    /// The key of the field at fault, if the explanation names one.
    pub field: Option<&'static str>,
}

/// An account on a messaging service.
#[derive(Serialize, ToSchema)]
pub(super) struct MessagingAccount {
    /// The name of the channel account.
    pub name: String,
    /// The ID of the service.
    pub service: &'static str,
    /// The channel name for routing rules and reports.
    pub channel: String,
    /// Whether outbound messages are paused.
    pub paused: bool,
    /// The options, by field key.
    pub values: BTreeMap<String, String>,
    /// The keys of the secrets that have a value.
    pub secrets: Vec<String>,
    /// The secrets that this request generated, by field key. They are never shown again.
    pub generated: BTreeMap<String, String>,
    /// The URL to which the service must send webhooks. `null` if it uses a connection.
    pub webhook_url: Option<String>,
    /// The time at which kaiwa last registered the webhook, in Unix milliseconds.
    pub webhook_registered_ms: Option<u64>,
    /// What the service said about the account when it was last saved through this API.
    pub profile: Option<MessagingProfile>,
    /// The recent activity and the problems.
    pub health: ChannelHealth,
    /// Configuration problems, such as `channel_without_agents`.
    pub warnings: Vec<FindingBody>,
}

/// A tenant's accounts on messaging services.
#[derive(Serialize, ToSchema)]
pub(super) struct MessagingAccountList {
    /// The accounts, sorted by name.
    pub accounts: Vec<MessagingAccount>,
}

/// A request to register an account's webhook. It has no fields.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct MessagingWebhookRequest {}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct MessagingTestParams {
    /// The `cursor` of the previous response. Omit it to begin a test.
    pub cursor: Option<u64>,
}

/// The progress of waiting for a test message.
#[derive(Serialize, ToSchema)]
pub(super) struct MessagingTest {
    /// The `cursor` for the next request.
    pub cursor: u64,
    /// The first message to the account since the request's `cursor`, if any.
    pub message: Option<MessagingTestMessage>,
}

/// The position of an inbound message.
#[derive(Serialize, ToSchema)]
pub(super) struct MessagingTestMessage {
    /// The ID of the conversation.
    pub conversation: ConversationId,
    /// The message's sequence number in the transcript.
    #[schema(value_type = u64)]
    pub seq: Seq,
}
