//! The `email` driver, which sends prepared emails by SMTP.

use std::sync::Arc;

use futures::future::BoxFuture;
use messaging::outbound::Part;
use policy::resources::EmailService;

use super::addresses::smtp_address;
use super::compose::Composer;
use super::smtp::SmtpClient;
use crate::Account;
use crate::channel::{AddressKind, Capabilities, Channel, ChannelConfig, SendResult};
use crate::message::OutboundMessage;

impl ChannelConfig for EmailService {
    fn build(&self, account: &Account) -> Result<Box<dyn Channel>, String> {
        let key = self.dkim.as_ref().and_then(|dkim| account.secrets.get(&dkim.secret));
        let composer = Composer::new(self, key.map_or("", String::as_str)).map_err(|error| error.to_string())?;
        Ok(Box::new(EmailChannel {
            smtp: SmtpClient::for_mailbox(self, account).map_err(|error| error.to_string())?,
            composer: Arc::new(composer),
        }))
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            address_kind: AddressKind::Email,
            threaded: true,
            email_continuity: self.email_continuity.unwrap_or(true),
            ..Capabilities::default()
        }
    }

    fn is_valid_address(&self, address: &str) -> bool {
        smtp_address(address).is_some()
    }
}

struct EmailChannel {
    smtp: SmtpClient,
    composer: Arc<Composer>,
}

impl Channel for EmailChannel {
    fn send<'a>(&'a self, message: &'a OutboundMessage, _: &'a Part) -> BoxFuture<'a, SendResult> {
        Box::pin(async move {
            let Some(email) = message.email.clone() else {
                return SendResult::Rejected("a mailbox needs the `email` setting instead of `driver`".to_owned());
            };
            let (primary_count, withheld) = (email.headers.to.len(), email.withheld.clone());
            let (composer, message) = (Arc::clone(&self.composer), message.clone());
            let mail = match runtime::task::spawn_blocking(move || composer.compose(&message, &email)).await {
                Ok(Ok(mail)) => mail,
                Ok(Err(error)) => return SendResult::Rejected(error.to_string()),
                Err(_) => return SendResult::Rejected("the email could not be encoded".to_owned()),
            };
            let outcome = self.smtp.send(&mail).await;
            if (outcome.refused.is_empty() && withheld.is_empty()) || !matches!(outcome.result, SendResult::Accepted(_))
            {
                return outcome.result;
            }
            let reasons = outcome
                .refused
                .iter()
                .map(|refused| format!("{}: {}", refused.address, refused.reason));
            let reasons: Vec<String> = reasons.chain(withheld).collect();
            let mut primary = mail.envelope().to().iter().take(primary_count).map(ToString::to_string);
            match primary.all(|address| outcome.refused.iter().any(|refused| refused.address == address)) {
                true => SendResult::Rejected(format!("only copies were sent; {}", reasons.join("; "))),
                false => SendResult::PartlyAccepted(reasons),
            }
        })
    }
}
