//! Sends scheduled reports from the leader of the tenant's shard.
//!
//! A schedule's checkpoint holds its latest delivery. The leader claims a delivery there by compare-and-set before it
//! connects to the mail server. SMTP cannot deduplicate, so a leader that finds a claim reports it as unconfirmed instead
//! of sending it again.

mod timing;

use std::time::Duration;

use channels::channel::SendResult;
use channels::email::notification::Notification;
use engine::actors::sink::{Sink, Subscription};
use engine::authorship::require_responsible;
use engine::service::display_names;
use engine::service::resource_checks::could_save;
use engine::{AppState, query};
use futures::future::BoxFuture;
use policy::resources::{Kind, ReportSchedule, Resource, id_of};
use protocol::access::{Identity, Permission};
use routing::command::Command;
use routing::ids::{Millis, TenantId};
use routing::settings::resources::{CheckpointSlot, ResourceVersion};
use runtime::problem::Problem;
use runtime::{clock, metrics};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::email;
use crate::params::ReportRequest;
use crate::summary::Report;

/// The delay before the first retry. It doubles with each attempt, so the last one is made after about 11 hours.
const RETRY_MS: u64 = 20_000;
const ATTEMPTS_MAX: u32 = 12;
/// How late a report is still sent. It keeps a cluster that was restored from an old backup from sending hundreds.
const CATCH_UP_MS: u64 = 7 * 86_400_000;
/// The longest sleep, because timers do not follow corrections of the clock.
const SLEEP_MAX: Duration = Duration::from_secs(600);

/// The state of a delivery. It is `partial` if the mail server refused some recipients, and `unconfirmed` if the email
/// may or may not have been sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReportDeliveryStatus {
    Sending,
    Sent,
    Partial,
    Retrying,
    Failed,
    Unconfirmed,
}

/// The delivery of one period's report.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct ReportDelivery {
    /// The result so far.
    pub status: ReportDeliveryStatus,
    /// When it was due, in Unix milliseconds.
    pub due_ms: u64,
    /// The time of the latest attempt, in Unix milliseconds.
    pub at_ms: u64,
    /// The number of attempts.
    pub attempts: u32,
    /// What went wrong.
    pub error: Option<String>,
}

impl ReportDelivery {
    fn new(due_ms: Millis, at_ms: Millis, attempts: u32) -> Self {
        Self {
            status: ReportDeliveryStatus::Sending,
            due_ms,
            at_ms,
            attempts,
            error: None,
        }
    }

    fn finish(self, result: Result<SendResult, Problem>, may_retry: bool) -> Self {
        use ReportDeliveryStatus::{Failed, Partial, Retrying, Sent, Unconfirmed};
        let deferred = if may_retry { Retrying } else { Failed };
        let (status, error) = match result {
            Ok(SendResult::Accepted(_)) => (Sent, None),
            Ok(SendResult::PartlyAccepted(refused)) => (Partial, Some(refused.join("; "))),
            Ok(SendResult::Rejected(reason) | SendResult::AddressGone(reason) | SendResult::AccountError(reason)) => {
                (Failed, Some(reason))
            }
            Ok(SendResult::Retry(reason, _) | SendResult::RecipientDeferred(reason)) => (deferred, Some(reason)),
            Ok(SendResult::Unknown(reason)) => (Unconfirmed, Some(reason)),
            Err(problem) if matches!(problem.status, 429 | 500..) => (deferred, Some(problem.detail)),
            Err(problem) => (Failed, Some(problem.detail)),
        };
        Self {
            status,
            error: error.map(|error| format!("{error:.500}")),
            ..self
        }
    }
}

/// A schedule with its progress.
pub(crate) struct Schedule<'a> {
    state: &'a AppState,
    tenant: TenantId,
    name: &'a str,
    settings: ReportSchedule,
    saved_at_ms: Millis,
    stored: ResourceVersion,
    revision: u64,
    pub last: Option<ReportDelivery>,
}

impl<'a> Schedule<'a> {
    pub(crate) async fn load(state: &'a AppState, tenant: TenantId, name: &'a str) -> Result<Self, Problem> {
        let id = id_of::<ReportSchedule>(name);
        let checkpoint = state
            .query(tenant, query::Checkpoint(id.clone(), CheckpointSlot::Progress))
            .await?;
        let stored = state.query(tenant, query::Resource { id, version: None }).await?;
        let Some(((saved_at_ms, body, stored), checkpoint)) = stored
            .and_then(|stored| Some((stored.at_ms, stored.body.clone()?, stored)))
            .zip(checkpoint)
        else {
            return Err(Problem::not_found(
                "unknown_resource",
                format!("report schedule `{name}` was not found"),
            ));
        };
        Ok(Self {
            state,
            tenant,
            name,
            settings: serde_json::from_str(&body).map_err(|_| Problem::internal())?,
            saved_at_ms,
            stored,
            revision: checkpoint.revision,
            last: serde_json::from_str(&checkpoint.content).ok(),
        })
    }

    /// Checks that `by` may send the report now, which needs `settings:write` or the access to save the schedule.
    pub(crate) async fn check_sender(&self, by: &Identity) -> Result<(), Problem> {
        let kind = Kind::named(ReportSchedule::KIND).ok_or_else(Problem::internal)?;
        match could_save(self.state, by, &kind, &self.stored).await? {
            true => Ok(()),
            false => Ok(by.require(Permission::SettingsWrite)?),
        }
    }

    /// Returns the next attempt with its planned time, or `None` if the schedule is paused.
    pub(crate) fn next_attempt(&self, now_ms: Millis) -> Option<ReportDelivery> {
        let earliest_ms = now_ms.saturating_sub(CATCH_UP_MS);
        match &self.last {
            _ if self.settings.paused => None,
            Some(last) if last.status == ReportDeliveryStatus::Retrying && last.at_ms >= earliest_ms => {
                let at_ms = last.at_ms + (RETRY_MS << last.attempts.saturating_sub(1));
                Some(ReportDelivery::new(last.due_ms, at_ms, last.attempts + 1))
            }
            last => {
                let done_ms = last.as_ref().map_or(0, |last| last.due_ms);
                let mut due_ms = timing::next_due_ms(&self.settings, done_ms.max(self.saved_at_ms).max(earliest_ms))?;
                // The time of day was moved to a later one after this period's report had been sent.
                if self.is_same_period(due_ms, done_ms) {
                    due_ms = timing::next_due_ms(&self.settings, due_ms)?;
                }
                Some(ReportDelivery::new(due_ms, due_ms, 1))
            }
        }
    }

    fn is_same_period(&self, one_ms: Millis, other_ms: Millis) -> bool {
        timing::covered_days(&self.settings, one_ms) == timing::covered_days(&self.settings, other_ms)
    }

    async fn record(&mut self, delivery: ReportDelivery) -> Result<(), Problem> {
        let command = Command::Checkpoint {
            slot: CheckpointSlot::Progress,
            resource: id_of::<ReportSchedule>(self.name),
            expected: self.revision,
            content: serde_json::json!(delivery).to_string().into(),
        };
        self.state.backend.command(self.tenant, None, command).await?;
        // The error can quote a recipient's address, so it is not logged.
        if delivery.error.is_some() {
            tracing::warn!(tenant = %self.tenant, schedule = self.name, status = ?delivery.status, "failed to send a scheduled report");
            if delivery.status != ReportDeliveryStatus::Retrying {
                metrics::effect_skipped(ReportSchedule::KIND);
            }
        }
        (self.revision, self.last) = (self.revision + 1, Some(delivery));
        Ok(())
    }

    async fn compose(&self, due_ms: Millis) -> Result<Notification, Problem> {
        Box::pin(require_responsible(self.state, self.tenant, &self.stored)).await?;
        let settings = &self.settings;
        let (first, last) = timing::covered_days(settings, due_ms).ok_or_else(Problem::internal)?;
        let request = ReportRequest {
            report: settings.report,
            from: first.to_string(),
            to: last.to_string(),
            time_zone: Some(settings.time_zone.clone()),
            by: settings.by,
            filters: settings.filters(),
            ..ReportRequest::default()
        };
        let identity = Identity::operator(self.tenant, self.name);
        let report = Report::new(self.state, &identity, request).await?;
        let title = display_names::get(self.state, self.tenant, ReportSchedule::KIND, self.name).await?;
        let title = title.as_deref().unwrap_or(self.name);
        email::compose(title, settings, &report.summary(settings.language.tag()).await?)
    }

    /// Does what is due, and returns how long to wait before loading the schedule again.
    pub(crate) async fn advance(mut self, now_ms: Millis) -> Result<Duration, Problem> {
        if let Some(claimed) = self.last.take_if(|last| last.status == ReportDeliveryStatus::Sending) {
            let interrupted =
                SendResult::Unknown("the server was interrupted while it was sending the email".to_owned());
            self.record(claimed.finish(Ok(interrupted), false)).await?;
        }
        let attempt = match self.next_attempt(now_ms) {
            None => return Ok(SLEEP_MAX),
            Some(next) if next.at_ms > now_ms => return Ok(Duration::from_millis(next.at_ms - now_ms).min(SLEEP_MAX)),
            Some(next) => ReportDelivery { at_ms: now_ms, ..next },
        };
        let composed = self.compose(attempt.due_ms).await;
        let result = match composed {
            Ok(email) => {
                self.record(attempt.clone()).await?;
                email.send(self.state, self.tenant, &self.settings.mailbox).await
            }
            Err(problem) => Err(problem),
        };
        let may_retry = attempt.attempts < ATTEMPTS_MAX;
        self.record(attempt.finish(result, may_retry)).await?;
        Ok(Duration::ZERO)
    }

    /// Sends the report of the latest complete period, without retries.
    pub(crate) async fn send_now(mut self, now_ms: Millis) -> Result<ReportDelivery, Problem> {
        let email = self.compose(now_ms).await?;
        let result = email.send(self.state, self.tenant, &self.settings.mailbox).await;
        let delivery = ReportDelivery::new(now_ms, now_ms, 1).finish(result, false);
        let makes_up = self
            .last
            .as_ref()
            .is_some_and(|last| last.error.is_some() && self.is_same_period(last.due_ms, now_ms));
        if makes_up && delivery.status == ReportDeliveryStatus::Sent {
            // The email is out, so a concurrent retry must not turn this into an error.
            let _ = self.record(delivery.clone()).await;
        }
        Ok(delivery)
    }
}

pub(crate) struct Scheduler {
    pub state: AppState,
}

impl Sink for Scheduler {
    fn kind(&self) -> &'static str {
        ReportSchedule::KIND
    }

    fn finishes_work(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let failed = |problem: Problem| anyhow::anyhow!("{}", problem.detail);
            loop {
                let schedule = match Schedule::load(&self.state, subscription.tenant, &subscription.resource.name).await
                {
                    Err(problem) if problem.status == 404 => return Ok(()),
                    loaded => loaded.map_err(failed)?,
                };
                let delay = schedule.advance(clock::now_ms()).await.map_err(failed)?;
                if !subscription.sleep(delay).await {
                    return Ok(());
                }
            }
        })
    }
}
