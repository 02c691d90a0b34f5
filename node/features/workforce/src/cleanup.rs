//! Deletes old requests, and the requests and calendar subscriptions of removed agents, on the tenant's leader.

use std::time::Duration;

use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use futures::future::BoxFuture;
use runtime::clock::now_ms;

use crate::{calendar_feed, requests};

const INTERVAL: Duration = Duration::from_secs(3600);

/// A sink runs only while its collection has records, so each collection has its own.
pub(crate) enum Cleanup {
    Requests(AppState),
    Calendars(AppState),
}

impl Sink for Cleanup {
    fn kind(&self) -> &'static str {
        match self {
            Self::Requests(_) => "workforce_request_cleanup",
            Self::Calendars(_) => "workforce_calendar_cleanup",
        }
    }

    fn collection(&self) -> Option<&'static str> {
        Some(match self {
            Self::Requests(_) => requests::COLLECTION_NAME,
            Self::Calendars(_) => calendar_feed::COLLECTION_NAME,
        })
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let tenant = subscription.tenant;
            loop {
                let result = match self {
                    Self::Requests(state) => requests::delete_obsolete(state, tenant, now_ms()).await,
                    Self::Calendars(state) => calendar_feed::delete_obsolete(state, tenant).await,
                };
                match result {
                    Ok(()) => {}
                    Err(problem) if problem.code == "unknown_tenant" => return Ok(()),
                    Err(problem) => anyhow::bail!("failed to delete obsolete records: {}", problem.detail),
                }
                if !subscription.sleep(INTERVAL).await {
                    return Ok(());
                }
            }
        })
    }
}
