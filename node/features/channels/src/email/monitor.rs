//! The background work of each mailbox. As a [`Sink`], it runs on the leader of the tenant's shard, and restarts as soon
//! as the settings or the leader change.

use std::time::Duration;

use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use futures::future::BoxFuture;
use policy::resources::{ChannelAccount, EmailService, Resource, Secret};
use protocol::mailbox::{MailboxErrorCode, MailboxHealth};
use routing::settings::resources::CheckpointSlot;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::time::sleep;

use super::health::{self, Direction, Observation};
use super::imap;
use super::mailboxes::TenantMailbox;
use super::smtp::SmtpClient;
use super::state::{MailboxState, MailboxStore};
use crate::Account;

const METRICS_INTERVAL: Duration = Duration::from_secs(5);
/// The interval between connections to a failing SMTP server, which detect its recovery while there is nothing to send.
const PROBE_INTERVAL: Duration = Duration::from_secs(120);

/// Imports each mailbox's email over IMAP, and reports the mailbox's health.
pub(crate) struct MailboxMonitor(pub AppState);

impl Sink for MailboxMonitor {
    fn kind(&self) -> &'static str {
        ChannelAccount::KIND
    }

    fn depends_on(&self) -> &'static [&'static str] {
        &[Secret::KIND]
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let subscription = &*subscription;
            tokio::select! {
                () = subscription.stopped() => Ok(()),
                result = monitor(&self.0, subscription) => result.map_err(|problem| anyhow::anyhow!(problem.detail)),
            }
        })
    }
}

async fn monitor(state: &AppState, subscription: &Subscription) -> Result<(), Problem> {
    let (tenant, name) = (subscription.tenant, &subscription.resource.name);
    let Some(resource) = state.resource::<ChannelAccount>(tenant, name).await? else {
        return Ok(());
    };
    let Some(settings) = resource.email.clone() else {
        return Ok(());
    };
    let mailbox = TenantMailbox {
        tenant,
        account: name.clone(),
        channel: resource.channel.clone(),
        settings,
    };
    let account = Account::load(state, tenant, name, resource)
        .await?
        .on_node(state, tenant);
    let store = MailboxStore::new(state, tenant, name);
    let receive = async {
        if mailbox.settings.imap.is_some() {
            return imap::run(&mailbox, &account, &store).await;
        }
        // A mailbox that has moved to LMTP no longer has the failure of its IMAP server.
        if local_health(subscription)
            .receiving
            .is_some_and(|failure| failure.code != MailboxErrorCode::ImportFailed)
        {
            health::record(&store, Direction::Receiving, Observation::Connected).await;
        }
    };
    tokio::join!(
        receive,
        probe_smtp(subscription, &mailbox.settings, &account, &store),
        report_metrics(subscription)
    );
    Ok(())
}

/// Reads the mailbox's health from the leader's own replica.
fn local_health(subscription: &Subscription) -> MailboxHealth {
    let state = subscription.leader.state.read();
    let tenant = state.tenant(subscription.tenant);
    let checkpoint = tenant.and_then(|tenant| tenant.checkpoint(&subscription.resource, CheckpointSlot::Connection));
    let stored = checkpoint.and_then(|checkpoint| serde_json::from_str::<MailboxState>(&checkpoint.content).ok());
    stored.unwrap_or_default().health
}

async fn probe_smtp(subscription: &Subscription, settings: &EmailService, account: &Account, store: &MailboxStore) {
    let is_misconfigured = SmtpClient::for_mailbox(settings, account).is_err();
    loop {
        // A server that accepts connections can still refuse all email, so a waiting email is the better probe.
        if is_misconfigured || (local_health(subscription).sending.is_some() && !webhooks::is_retrying(subscription)) {
            let result = SmtpClient::check(settings, account).await;
            let observation = result.map_or_else(Observation::Failed, |()| Observation::Connected);
            health::record(store, Direction::Sending, observation).await;
        }
        sleep(PROBE_INTERVAL).await;
    }
}

async fn report_metrics(subscription: &Subscription) {
    loop {
        let (health, mailbox) = (local_health(subscription), &subscription.resource.name);
        if let Some(tenant) = subscription.leader.state.read().tenant(subscription.tenant) {
            metrics::mailbox_failing(tenant.name(), mailbox, "receiving", health.receiving.is_some());
            metrics::mailbox_failing(tenant.name(), mailbox, "sending", health.sending.is_some());
        }
        sleep(METRICS_INTERVAL).await;
    }
}
