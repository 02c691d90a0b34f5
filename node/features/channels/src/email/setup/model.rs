//! The requests and responses of the mailbox setup API.

use policy::lint::FindingBody;
use policy::resources::{OAuthProvider, PlusAddressing};
use protocol::mailbox::{MailboxError, MailboxHealth};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// The parameters for suggesting a mailbox's settings.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct MailboxPresetParams {
    /// The mailbox's email address.
    #[param(example = "support@shop.example", max_length = 254)]
    pub address: String,
}

/// The known email providers, and the one that an address suggests.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct MailboxPresets {
    /// The `id` of the provider that owns the address's domain, or `other`.
    pub suggested: String,
    /// The providers. The last one is `other`, whose servers are guessed from the address.
    pub presets: Vec<MailboxPreset>,
    /// The redirect URI to register with an OAuth provider.
    pub redirect_uri: String,
    /// Whether the node that served the request accepts email over LMTP.
    pub lmtp_available: bool,
}

/// The usual settings of an email provider.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct MailboxPreset {
    /// A stable identifier, such as `google`, `microsoft` or `other`.
    pub id: String,
    /// The provider's name.
    pub name: String,
    /// The URL of the IMAP server.
    pub imap: String,
    /// The URL of the SMTP server.
    pub smtp: String,
    /// The OAuth provider to sign in with, or `null` if there is none.
    pub oauth: Option<OAuthProvider>,
    /// The kind of password that the provider accepts.
    pub password: MailboxPasswordKind,
}

/// The kind of password that an email provider accepts for IMAP and SMTP.
#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum MailboxPasswordKind {
    /// The account's own password.
    Account,
    /// An app password, which is created in the account's security settings.
    AppPassword,
    /// None. The provider requires OAuth.
    Unsupported,
}

/// The connection settings of a mailbox. Responses omit the password and the client secret.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct MailboxSettings {
    /// The mailbox's email address.
    #[schema(min_length = 3, max_length = 254, example = "support@shop.example")]
    pub address: String,
    /// The sender name that customers see.
    #[serde(default)]
    #[schema(max_length = 64)]
    pub name: String,
    /// The outgoing mail server: `smtps://HOST:PORT` for implicit TLS, or `smtp://HOST:PORT` for STARTTLS.
    #[schema(min_length = 8, max_length = 500, example = "smtps://smtp.shop.example:465")]
    pub smtp: String,
    /// The incoming mail server: `imaps://HOST:PORT` for implicit TLS, or `imap://HOST:PORT` for STARTTLS. Omit it if
    /// your mail server delivers over LMTP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 500, example = "imaps://imap.shop.example:993")]
    pub imap: Option<String>,
    /// The IMAP folder to import. Defaults to `INBOX`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 255)]
    pub folder: Option<String>,
    /// The user name for IMAP and SMTP. Defaults to `address`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 254)]
    pub user: Option<String>,
    /// The password itself. Omit it to keep the stored one, or send an empty string to use none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(write_only, max_length = 4096)]
    pub password: Option<String>,
    /// The OAuth application to sign in with, instead of a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth: Option<MailboxOAuthSettings>,
    /// The signature under agents' emails, in Markdown. Omit it to keep the stored one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2000)]
    pub signature: Option<String>,
    /// Where outbound email uses plus addresses. Omit it to keep the stored setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plus_addressing: Option<PlusAddressing>,
    /// Whether the mailbox may email the chat replies that a customer has not read. Omit it to keep the stored setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email_continuity: Option<bool>,
    /// The mail server's name in `Authentication-Results` headers. Omit it to keep the stored one, or send an empty
    /// string to verify no senders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 254)]
    pub authserv_id: Option<String>,
}

/// An OAuth 2.0 application that is registered with the mailbox's provider.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct MailboxOAuthSettings {
    /// The provider.
    pub provider: OAuthProvider,
    /// The application's client ID.
    #[schema(min_length = 1, max_length = 254)]
    pub client_id: String,
    /// The client secret itself. Omit it to keep the stored one, or send an empty string to use none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(write_only, max_length = 4096)]
    pub client_secret: Option<String>,
    /// For `microsoft`, the directory (tenant) ID of a single-tenant application.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 254)]
    pub directory: Option<String>,
    /// For `custom`, the authorization endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 500)]
    pub authorization_url: Option<String>,
    /// For `custom`, the token endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 500)]
    pub token_url: Option<String>,
    /// For `custom`, the scopes to request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16)]
    pub scopes: Vec<String>,
}

/// A mailbox with its settings and its status.
#[derive(Serialize, ToSchema)]
pub(super) struct MailboxDetails {
    /// The name of the channel account.
    pub name: String,
    /// The connection settings.
    pub settings: MailboxSettings,
    /// Whether a password is stored.
    pub has_password: bool,
    /// Whether the mailbox may email unread chat replies, by its own setting or else by the workspace's default.
    pub email_continuity: bool,
    /// Whether the mailbox uses OAuth and has no valid grant, so that an administrator must sign in.
    pub sign_in_required: bool,
    /// Whether receiving and sending work.
    pub health: MailboxHealth,
    /// The reasons why the mailbox's email would not reach an agent, such as `channel_without_agents`.
    pub warnings: Vec<FindingBody>,
    /// The latest test email, or `null` if none was sent.
    pub test: Option<MailboxTest>,
    /// The DNS records to publish. The list is empty if the address is in a provider's own domain.
    pub dns_records: Vec<MailboxDnsRecord>,
}

/// A tenant's mailboxes.
#[derive(Serialize, ToSchema)]
pub(super) struct MailboxList {
    /// The mailboxes, sorted by name.
    pub mailboxes: Vec<MailboxDetails>,
}

/// A request to check a mailbox's connections.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct MailboxCheckRequest {
    /// The settings to try without saving them. Defaults to the saved settings.
    pub settings: Option<MailboxSettings>,
}

/// The result of connecting and signing in to a mailbox's servers.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct MailboxCheck {
    /// Why email cannot be received, or `null` if the check passed.
    pub receiving: Option<MailboxError>,
    /// Why email cannot be sent, or `null` if the check passed.
    pub sending: Option<MailboxError>,
}

/// A request to sign in to a mailbox's OAuth provider.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct MailboxSignInRequest {
    /// The path on this site to which the browser returns. The query parameter `oauth` is added, with the value `ok`,
    /// `denied` or `failed`. After `failed`, the mailbox's `health` has the reason.
    #[schema(pattern = "^/", max_length = 500, example = "/")]
    pub return_to: String,
}

/// A sign-in that has been started.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct MailboxSignIn {
    /// The provider's page to open in the browser. It is valid once, for 15 minutes.
    pub url: String,
}

/// A request to send a test email from a mailbox to itself.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct MailboxTestRequest {
    /// Another address that gets a copy, to check that the email is not taken for spam.
    #[schema(max_length = 254)]
    pub copy_to: Option<String>,
}

/// The progress of a test email.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct MailboxTest {
    /// The time at which the test began, in Unix milliseconds.
    pub started_ms: u64,
    /// Why the SMTP server did not accept the email, or `null` if it did.
    pub error: Option<MailboxError>,
    /// The time at which the email came back, in Unix milliseconds, or `null` if it has not yet.
    pub received_ms: Option<u64>,
}

/// A request to generate a DKIM key. It has no fields.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct MailboxDkimRequest {}

/// A `TXT` record that authenticates a mailbox's outgoing email.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct MailboxDnsRecord {
    /// The standard that the record belongs to.
    pub purpose: MailboxDnsPurpose,
    /// The record's full name, such as `_dmarc.shop.example`.
    pub name: String,
    /// The record's text. A domain may have only one SPF and one DMARC record, so merge it with an existing one.
    pub value: String,
}

/// A standard for authenticating email.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum MailboxDnsPurpose {
    /// The servers that may send for the domain (RFC 7208).
    Spf,
    /// The public key that verifies signatures (RFC 6376). It is listed once the mailbox has a key.
    Dkim,
    /// The policy for email that fails both checks (RFC 7489).
    Dmarc,
}
