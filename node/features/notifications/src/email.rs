//! Notification emails. They go through the operator's mail server, or else through the tenant's first mailbox.

use channels::channel::SendResult;
use channels::email::notification::{Notification, escape};
use engine::AppState;
use engine::service::workspace;
use identity::accounts::mailer;
use routing::ids::{AgentId, TenantId};
use runtime::problem::Problem;
use xxhash_rust::xxh3::xxh3_128;

use crate::inbox::Item;
use crate::reading::Wording;
use crate::texts::{summary, text};

/// The page of the web application with the member's preferences.
pub(crate) const PREFERENCES_PATH: &str = "/account/notifications";

/// How a member is reached by email.
pub(crate) struct Route {
    pub to: String,
    /// The channel account that sends, unless the operator's mail server does.
    mailbox: Option<String>,
}

/// Returns a member's address. An invitation may have gone to a mistyped one, so they must have signed in once.
pub(crate) fn address(state: &AppState, tenant: TenantId, agent: AgentId, has_used_app: bool) -> Option<String> {
    let metadata = state.backend.metadata();
    let account = metadata.accounts.account(tenant, agent)?;
    let has_joined = has_used_app || account.email_verified || account.password_hash.is_some() || account.sso.is_some();
    account.email.clone().filter(|_| has_joined)
}

impl Route {
    /// Returns `None` if nothing can send to `to`, or the workspace has turned these emails off.
    pub(crate) async fn find(state: &AppState, tenant: TenantId, to: Option<String>) -> Result<Option<Self>, Problem> {
        let Some(to) = to else { return Ok(None) };
        if !workspace::staff_policy(state, tenant).await?.notification_emails {
            return Ok(None);
        }
        let mut first = None;
        for (name, account) in channels::accounts(state, tenant).await? {
            match account.email {
                // The email would start a conversation, which would cause another email.
                Some(email) if email.address.eq_ignore_ascii_case(&to) => return Ok(None),
                Some(_) if !account.paused => first = first.or(Some(name)),
                _ => {}
            }
        }
        Ok(match mailer(state) {
            Some(_) => Some(Self { to, mailbox: None }),
            None => first.map(|name| Self {
                to,
                mailbox: Some(name),
            }),
        })
    }

    /// Makes one attempt to send one email with all items that are due.
    pub(crate) async fn send(
        &self,
        state: &AppState,
        tenant: TenantId,
        language: &str,
        due: &[(Item, Wording)],
    ) -> Result<SendResult, Problem> {
        // A retry or a new leader sends the same items with the same `Message-ID`. A restore reuses an item's ID, but not
        // its time.
        let items = Vec::from_iter(due.iter().map(|(item, _)| (item.id, item.at_ms)));
        let id = xxh3_128(format!("{tenant}/{}/{items:?}", self.to).as_bytes());
        let email = compose(&state.public_url, id, self.to.clone(), language, due);
        match (&self.mailbox, mailer(state)) {
            (Some(mailbox), _) => Box::pin(email.send(state, tenant, mailbox)).await,
            (None, Some(mailer)) => Ok(
                match mailer
                    .send_html(id, &self.to, email.subject, email.text, email.html)
                    .await
                {
                    Ok(()) => SendResult::Accepted(None),
                    Err(error) => SendResult::Retry(format!("{error:#}"), 0),
                },
            ),
            (None, None) => Err(Problem::internal()),
        }
    }
}

fn compose(public_url: &str, id: u128, to: String, language: &str, due: &[(Item, Wording)]) -> Notification {
    let subject = match due {
        [
            (
                _,
                Wording {
                    title,
                    context: Some(context),
                    ..
                },
            ),
        ] => format!("{title}: {context}"),
        [(_, only)] => only.title.clone(),
        _ => summary(language, due.len()),
    };
    let (mut plain, mut html) = (String::new(), String::new());
    for (_, wording) in due {
        let url = format!("{public_url}{}", wording.path);
        plain += &format!("{}\n", wording.title);
        html += &format!(
            r#"<div style="padding:12px 0;border-bottom:1px solid #e0e1e6"><a href="{}" style="font-size:16px;font-weight:600">{}</a>"#,
            escape(&url),
            escape(&wording.title)
        );
        for (line, color) in [(&wording.context, "#60646c"), (&wording.text, "#1c2024")] {
            if let Some(line) = line {
                plain += &format!("{line}\n");
                html += &format!(r#"<p style="margin:4px 0 0;color:{color}">{}</p>"#, escape(line));
            }
        }
        plain += &format!("{url}\n\n");
        html += "</div>\n";
    }
    let (footer, change) = (text(language, "email.footer"), text(language, "email.preferences"));
    let preferences = format!("{public_url}{PREFERENCES_PATH}");
    Notification {
        id: Some(id),
        to: vec![to],
        subject,
        text: format!("{plain}{footer}\n{change}: {preferences}\n"),
        html: format!(
            r#"<!doctype html><html lang="{}"><body>
<div style="max-width:640px;margin:0 auto;padding:16px;font:14px/1.5 system-ui,sans-serif;color:#1c2024">
{html}<p style="font-size:12px;color:#60646c">{} <a href="{}">{}</a></p></div></body></html>"#,
            escape(language),
            escape(&footer),
            escape(&preferences),
            escape(&change),
        ),
        file: None,
    }
}
