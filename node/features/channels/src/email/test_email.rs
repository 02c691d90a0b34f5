//! The test email that a mailbox sends to itself, which checks sending and receiving at once.

use engine::AppState;
use lettre::address::Envelope;
use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::{Address, Message};
use policy::resources::{EmailService, PlusAddressing};
use protocol::mailbox::{MailboxError, MailboxErrorCode as Code};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use text::email::with_ascii_domain;

use super::mailboxes::TenantMailbox;
use super::smtp::{SendError, SmtpClient};
use super::state::{MailboxStore, TestRecord};
use super::{addresses, dkim};
use crate::Account;

/// The header that carries a test's random token. Replies and forwards do not copy it.
const HEADER: &str = "X-Kaiwa-Test";
/// The number of tests that are still recognized if they arrive late.
const TESTS_MAX: usize = 10;

/// Sends a test email and returns its record.
pub(super) async fn send(
    store: &MailboxStore,
    settings: &EmailService,
    account: &Account,
    copy_to: Option<Mailbox>,
) -> Result<TestRecord, Problem> {
    let mut test = TestRecord {
        token: format!("{:032x}", rand::random::<u128>()),
        started_ms: now_ms(),
        error: None,
        received_ms: None,
    };
    // The email can arrive before the SMTP server has replied.
    store
        .update(|state| {
            state.tests.drain(..state.tests.len().saturating_sub(TESTS_MAX - 1));
            state.tests.push(test.clone());
            true
        })
        .await?;
    test.error = transmit(settings, account, &test.token, copy_to).await.err();
    if test.error.is_some() {
        update(store, &test.token, |stored| stored.error.clone_from(&test.error)).await?;
    }
    Ok(test)
}

async fn transmit(
    settings: &EmailService,
    account: &Account,
    token: &str,
    copy_to: Option<Mailbox>,
) -> Result<(), MailboxError> {
    let mail =
        compose(settings, account, token, copy_to).map_err(|error| Code::InvalidSettings.because(error.to_string()))?;
    let reason = match SmtpClient::for_mailbox(settings, account)?.try_send(&mail).await {
        Ok(refused) => match refused.into_iter().next() {
            Some(first) => first.reason,
            None => return Ok(()),
        },
        // Its arrival will tell.
        Err(SendError::Unconfirmed) => return Ok(()),
        Err(SendError::Mailbox(error)) => return Err(error),
        Err(SendError::Deferred(reason) | SendError::RecipientDeferred(reason) | SendError::Rejected(reason)) => reason,
    };
    Err(Code::ServerError.because(format!("the test email was refused: {reason:.300}")))
}

fn compose(
    settings: &EmailService,
    account: &Account,
    token: &str,
    copy_to: Option<Mailbox>,
) -> anyhow::Result<Message> {
    let name = Some(settings.name.clone()).filter(|name| !name.is_empty());
    let own = Mailbox::new(name, with_ascii_domain(&settings.address).parse()?);
    // Replies and bounces go to plus addresses, so the test checks that the provider accepts them.
    let tagged = || Address::new(format!("{}+test", own.email.user()), own.email.domain());
    let (sender, recipient) = match addresses::plus_addressing(settings) {
        PlusAddressing::All => (tagged()?, tagged()?),
        PlusAddressing::ReplyTo => (own.email.clone(), tagged()?),
        PlusAddressing::Off => (own.email.clone(), own.email.clone()),
    };
    let mut recipients = vec![recipient.clone()];
    let mut builder = Message::builder()
        .message_id(Some(format!("<test-{token}@{}>", own.email.domain())))
        .from(own)
        .to(recipient.into())
        .subject("Test email from kaiwa");
    for (name, value) in [(HEADER, token), ("Auto-Submitted", "auto-generated")] {
        builder = builder.raw_header(HeaderValue::new(HeaderName::new_from_ascii_str(name), value.to_owned()));
    }
    if let Some(copy_to) = copy_to {
        recipients.push(copy_to.email.clone());
        builder = builder.cc(copy_to);
    }
    let text = format!(
        "This email checks that {} can send and receive. You can delete it.\n",
        settings.address
    );
    let builder = builder.envelope(Envelope::new(Some(sender), recipients)?);
    let mut mail = builder.header(ContentType::TEXT_PLAIN).body(text)?;
    if let Some(signing) = &settings.dkim {
        let key = account.secrets.get(&signing.secret).map_or("", String::as_str);
        mail.sign(&dkim::config(signing, key)?);
    }
    Ok(mail)
}

/// Records the arrival of one of the mailbox's test emails. Returns `false` for any other email.
pub(super) async fn intercept(state: &AppState, mailbox: &TenantMailbox, raw: &[u8]) -> Result<bool, Problem> {
    let Some(token) = token_of(raw) else {
        return Ok(false);
    };
    let store = MailboxStore::new(state, mailbox.tenant, &mailbox.account);
    update(&store, token, |test| test.received_ms = Some(now_ms())).await
}

/// Changes the test with this token, and returns whether there is one.
async fn update(
    store: &MailboxStore,
    token: &str,
    change: impl Fn(&mut TestRecord) + Send + Sync,
) -> Result<bool, Problem> {
    store
        .update(|state| {
            state
                .tests
                .iter_mut()
                .find(|test| test.token == token)
                .map(&change)
                .is_some()
        })
        .await
}

fn token_of(raw: &[u8]) -> Option<&str> {
    let mut headers = raw
        .split(|byte| *byte == b'\n')
        .take_while(|line| !line.trim_ascii().is_empty());
    headers.find_map(|line| {
        let (name, value) = std::str::from_utf8(line).ok()?.split_once(':')?;
        name.eq_ignore_ascii_case(HEADER).then(|| value.trim())
    })
}
