//! Automation rules and macros.
//!
//! One [`Runner`] per tenant, on the shard's leader, turns feed items and expired periods into occurrences, tests the rules
//! on them, and proposes one command per match. [`routing::platform::automation`] explains why each is applied once.

mod backlog;
mod cloud_events;
mod deadlines;
mod dry_run;
mod events;
mod firing;
mod history;
mod macros;
mod occurrence;
mod periods;
mod planner;
mod rule;
mod runner;
mod stats;

use std::time::Duration;

use engine::actors::sink::{Sink, Subscription};
use engine::{AppState, routes};
use futures::future::BoxFuture;
use runtime::clock::now_ms;
use runtime::metrics::automation as metrics;
use runtime::problem::Problem;
use utoipa_axum::router::OpenApiRouter;

pub use self::runner::Runner;

/// The pause after each step, so that a busy tenant's events are evaluated in batches.
const BATCH_DELAY: Duration = Duration::from_millis(25);
/// The longest time between two steps.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) fn public_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(events::post_events))
        .routes(routes!(macros::apply_macro))
}

pub(crate) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(stats::get_automation_stats))
        .routes(routes!(dry_run::dry_run_rule))
        .routes(routes!(backlog::preview_rule_backlog))
}

pub(crate) struct RuleSink {
    pub state: AppState,
}

impl Sink for RuleSink {
    fn kind(&self) -> &'static str {
        routing::platform::automation::RULE_KIND
    }

    fn is_per_tenant(&self) -> bool {
        true
    }

    fn finishes_work(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            // An alert sees an increase only in a series that already exists.
            metrics::interrupted(0);
            metrics::evaluated("late", 0);
            metrics::evaluated("expired", 0);
            let result = self.follow(subscription).await;
            metrics::interrupted(u64::from(result.is_err() && !subscription.is_stopping()));
            result.map_err(|problem| anyhow::anyhow!("{}: {}", problem.code, problem.detail))
        })
    }
}

impl RuleSink {
    async fn follow(&self, subscription: &mut Subscription) -> Result<(), Problem> {
        let mut tail = subscription.tail();
        let mut runner = Runner::load(
            self.state.clone(),
            subscription.leader.state.clone(),
            subscription.tenant,
        )
        .await?;
        while runner.has_rules() && !subscription.is_stopping() {
            let is_behind = runner.step(tail.take(), now_ms()).await?;
            if !is_behind && subscription.sleep(BATCH_DELAY).await {
                _ = tokio::time::timeout(IDLE_INTERVAL, subscription.changed()).await;
            }
        }
        runner.save().await
    }
}
