//! Invitations, password resets and notifications, sent through the operator's mail server.

use std::time::Duration;

use anyhow::Context as _;
use axum::http::HeaderMap;
use axum::http::header::ACCEPT_LANGUAGE;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, MessageBuilder, MultiPart};
use lettre::transport::smtp::authentication::Credentials;
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Message, Tokio1Executor};
use runtime::config::MailSettings;
use serde::Deserialize;
use utoipa::ToSchema;

const SEND_TIMEOUT: Duration = Duration::from_secs(8);

/// The language of an account email.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum AccountEmailLanguage {
    /// English.
    En,
    /// Japanese.
    Ja,
}

/// Returns the tag of the `chosen` language, or else of the one that the request's browser prefers.
pub(super) fn language_of(chosen: Option<AccountEmailLanguage>, headers: &HeaderMap) -> &str {
    match chosen {
        Some(AccountEmailLanguage::En) => "en",
        Some(AccountEmailLanguage::Ja) => "ja",
        None => (headers.get(ACCEPT_LANGUAGE))
            .and_then(|value| value.to_str().ok()?.split([',', ';']).next())
            .map_or(i18n::ENGLISH, str::trim),
    }
}

#[derive(Clone, Copy)]
pub(super) enum Template {
    Invitation,
    PasswordReset,
}

impl Template {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Invitation => "invitation",
            Self::PasswordReset => "password_reset",
        }
    }
}

/// An email that carries a link.
pub(super) struct Email<'a> {
    pub(super) template: Template,
    pub(super) language: &'a str,
    pub(super) to: &'a str,
    pub(super) url: &'a str,
}

impl Email<'_> {
    /// Returns the subject and the body.
    fn render(&self, workspace: &str) -> (String, String) {
        let workspace = workspace.replace(char::is_control, " ");
        let values = [("workspace", workspace.as_str()), ("url", self.url)];
        let part = |name: &str| {
            let key = format!("account.{}.{name}", self.template.as_str());
            i18n::format(self.language, &key, &values)
        };
        (part("subject"), part("body") + "\n")
    }
}

/// The operator's mail server. Tenants cannot choose its address, so it is not subject to the egress rules.
pub struct Mailer {
    transport: AsyncSmtpTransport<Tokio1Executor>,
    from: Mailbox,
}

impl Mailer {
    /// Returns `None` if no mail server is configured.
    pub(super) fn new(settings: &MailSettings) -> anyhow::Result<Option<Self>> {
        let (Some(url), Some(from)) = (&settings.smtp_url, &settings.from) else {
            return Ok(None);
        };
        let mut builder = AsyncSmtpTransport::<Tokio1Executor>::from_url(url).context("mail.smtp_url")?;
        if let (Some(username), Some(password)) = (&settings.username, &settings.password) {
            builder = builder.credentials(Credentials::new(username.clone(), password.0.clone()));
        }
        Ok(Some(Self {
            transport: builder.build(),
            from: from.parse::<Mailbox>().context("mail.from")?,
        }))
    }

    pub(super) async fn send(&self, workspace: &str, email: &Email<'_>) -> anyhow::Result<()> {
        let (subject, body) = email.render(workspace);
        let message = self
            .builder(rand::random(), email.to, subject)?
            .header(ContentType::TEXT_PLAIN)
            .body(body)?;
        self.submit(message).await
    }

    /// Makes one attempt to send an automatic email with a plain text and an HTML body. `id` is the unique part of
    /// its `Message-ID`.
    ///
    /// # Errors
    /// Fails if the address is invalid, or the server is unreachable or refuses the email. The error can name the
    /// server, so it must not be shown to a tenant.
    pub async fn send_html(
        &self,
        id: u128,
        to: &str,
        subject: String,
        text: String,
        html: String,
    ) -> anyhow::Result<()> {
        let body = MultiPart::alternative_plain_html(text, html);
        let message = self.builder(id, to, subject)?.multipart(body)?;
        self.submit(message).await
    }

    fn builder(&self, id: u128, to: &str, subject: String) -> anyhow::Result<MessageBuilder> {
        let id = format!("<{id:032x}@{}>", self.from.email.domain());
        let automatic = HeaderValue::new(
            HeaderName::new_from_ascii_str("Auto-Submitted"),
            "auto-generated".to_owned(),
        );
        Ok(Message::builder()
            .from(self.from.clone())
            .to(Mailbox::new(None, to.parse()?))
            .subject(subject)
            .message_id(Some(id))
            .raw_header(automatic))
    }

    async fn submit(&self, message: Message) -> anyhow::Result<()> {
        let sent = tokio::time::timeout(SEND_TIMEOUT, self.transport.send(message)).await;
        sent.context("the mail server did not respond in time")??;
        Ok(())
    }
}
