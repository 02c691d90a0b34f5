//! Email that a mailbox sends outside any conversation, such as a scheduled report.

use engine::AppState;
use lettre::Message;
use lettre::message::header::{ContentTransferEncoding, ContentType, HeaderName, HeaderValue};
use lettre::message::{Attachment, Body, Mailbox, MultiPart};
use policy::resources::{ChannelAccount, EmailService};
use routing::ids::TenantId;
use runtime::problem::Problem;
use text::email::with_ascii_domain;

pub use super::brand::escape;
use super::dkim;
use super::smtp::SmtpClient;
use crate::Account;
use crate::channel::SendResult;

/// An automatic email.
pub struct Notification {
    /// The unique part of the `Message-ID`, by which a recipient recognizes a repeat. `None` chooses a random one.
    pub id: Option<u128>,
    /// The recipients' addresses.
    pub to: Vec<String>,
    /// The subject.
    pub subject: String,
    /// The body as plain text.
    pub text: String,
    /// The body as HTML.
    pub html: String,
    /// The attachment, if there is one.
    pub file: Option<NotificationFile>,
}

/// The attachment of a [`Notification`].
pub struct NotificationFile {
    /// The file name.
    pub name: String,
    /// The media type.
    pub media_type: &'static str,
    /// The content.
    pub content: Vec<u8>,
}

impl Notification {
    /// Makes one attempt to send the email from the channel account `mailbox`.
    ///
    /// # Errors
    /// Returns an error, without sending anything, if the account or its secrets cannot be read.
    pub async fn send(self, state: &AppState, tenant: TenantId, mailbox: &str) -> Result<SendResult, Problem> {
        let resource = state.resource::<ChannelAccount>(tenant, mailbox).await?;
        let Some((settings, resource)) = resource.and_then(|resource| Some((resource.email.clone()?, resource))) else {
            return Ok(SendResult::Rejected(format!(
                "the channel account `{mailbox}` is not a mailbox"
            )));
        };
        let account = Account::load(state, tenant, mailbox, resource)
            .await?
            .on_node(state, tenant);
        let (client, mail) = match (
            SmtpClient::for_mailbox(&settings, &account),
            self.compose(&settings, &account),
        ) {
            (Ok(client), Ok(mail)) => (client, mail),
            (Err(error), _) => return Ok(SendResult::Rejected(error.reason)),
            (_, Err(error)) => return Ok(SendResult::Rejected(error.to_string())),
        };
        let outcome = client.send(&mail).await;
        if outcome.refused.is_empty() {
            return Ok(outcome.result);
        }
        let refused = outcome
            .refused
            .into_iter()
            .map(|one| format!("{}: {}", one.address, one.reason));
        Ok(SendResult::PartlyAccepted(refused.collect()))
    }

    fn compose(self, settings: &EmailService, account: &Account) -> anyhow::Result<Message> {
        let name = Some(settings.name.clone()).filter(|name| !name.is_empty());
        let own = Mailbox::new(name, with_ascii_domain(&settings.address).parse()?);
        let mut builder = Message::builder()
            .message_id(Some(format!(
                "<notification-{:032x}@{}>",
                self.id.unwrap_or_else(rand::random),
                own.email.domain()
            )))
            .from(own)
            .subject(self.subject);
        // Out-of-office replies would arrive in the inbox (RFC 3834).
        for (name, value) in [
            ("Auto-Submitted", "auto-generated"),
            ("X-Auto-Response-Suppress", "All"),
        ] {
            builder = builder.raw_header(HeaderValue::new(HeaderName::new_from_ascii_str(name), value.to_owned()));
        }
        for address in &self.to {
            builder = builder.to(Mailbox::new(None, with_ascii_domain(address).parse()?));
        }
        let mut body = MultiPart::alternative_plain_html(self.text, self.html);
        if let Some(file) = self.file {
            let content =
                Body::new_with_encoding(file.content, ContentTransferEncoding::Base64).unwrap_or_else(Body::new);
            let attachment = Attachment::new(file.name).body(content, ContentType::parse(file.media_type)?);
            body = MultiPart::mixed().multipart(body).singlepart(attachment);
        }
        let mut mail = builder.multipart(body)?;
        if let Some(signing) = &settings.dkim {
            let key = account.secrets.get(&signing.secret).map_or("", String::as_str);
            mail.sign(&dkim::config(signing, key)?);
        }
        Ok(mail)
    }
}
