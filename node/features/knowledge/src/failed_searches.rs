//! Counts the searches of customers that found no article.
//!
//! A node collects them in memory, and adds them to one record per tenant and UTC day every few seconds. A node that
//! stops loses those that it has not written. Nothing that is stored says who searched.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, QueryParams};
use engine::service::privacy::Subject;
use engine::service::records::{Collection, KeyRange};
use engine::service::subjects::ErasureReceipt;
use engine::{AppState, Reply, routes};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use protocol::access::Identity;
use routing::ids::{Millis, TenantId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use runtime::task::spawn_blocking;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::anonymous_texts::{self, Texts};

/// The searches of each UTC day, by the [`key`] of its start.
pub(crate) const DAYS: Collection<Day> = Collection::new("knowledge.failed_searches");

const DAY_MS: Millis = 86_400_000;
const DAYS_MAX: usize = 90;
const DAY_TEXTS_MAX: usize = 500;
const PENDING_MAX: usize = 500;
const LISTED_MAX: usize = 200;
/// A longer text is left out rather than cut, because redaction would miss half a card number.
const TEXT_MAX_CHARS: usize = 100;
/// The time between writes, and the time for which a customer can still type on.
const SETTLING_TIME: Duration = Duration::from_secs(5);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Day {
    counts: BTreeMap<String, u64>,
    /// The number of searches, including those that did not fit into `counts`.
    total: u64,
}

impl Texts for Day {
    fn remove(&mut self, is_unwanted: &dyn Fn(&str) -> bool) -> usize {
        let before = self.counts.len();
        self.counts.retain(|text, _| !is_unwanted(text));
        before - self.counts.len()
    }
}

struct Miss {
    searcher: Option<String>,
    text: String,
    at: Instant,
}

/// The searches that this node has not written yet.
#[derive(Clone, Default)]
pub(crate) struct Pending(Arc<Mutex<BTreeMap<TenantId, Vec<Miss>>>>);

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list_failed_searches))
}

fn key(start_ms: Millis) -> String {
    format!("{start_ms:020}")
}

/// Notes a search. Of the texts that one `searcher` sends while typing or deleting, only the longest counts.
pub(crate) fn note(state: &AppState, tenant: TenantId, searcher: Option<String>, text: &str, has_failed: bool) {
    let text = text.trim();
    let pending = state.extension::<Pending>();
    let mut tenants = pending.0.lock();
    let misses = tenants.entry(tenant).or_default();
    let is_own = |miss: &Miss| searcher.is_some() && miss.searcher == searcher;
    if misses.iter().any(|miss| is_own(miss) && miss.text.starts_with(text)) {
        return;
    }
    misses.retain(|miss| !(is_own(miss) && text.starts_with(&miss.text)));
    if has_failed && misses.len() < PENDING_MAX && (2..=TEXT_MAX_CHARS).contains(&text.chars().count()) {
        misses.push(Miss {
            searcher,
            text: text.to_owned(),
            at: Instant::now(),
        });
    }
}

async fn write(state: &AppState, tenant: TenantId, mut texts: Vec<String>) -> Result<(), Problem> {
    let records = state.records(tenant);
    if !records.supports_transactions().await? {
        return Ok(());
    }
    let rules = engine::redaction::load_rules(&*state.backend, tenant).await?;
    for text in &mut texts {
        rules.redact(text);
        *text = anonymous_texts::mask(text).to_lowercase();
    }
    let add = |day: Option<Day>| {
        let mut day = day.unwrap_or_default();
        for text in &texts {
            day.total += 1;
            if day.counts.len() < DAY_TEXTS_MAX || day.counts.contains_key(text) {
                *day.counts.entry(text.clone()).or_default() += 1;
            }
        }
        Ok(day)
    };
    let today = key(now_ms() / DAY_MS * DAY_MS);
    Box::pin(records.update(DAYS, &today, add)).await?;
    let days = records.keys(DAYS, KeyRange::all()).await?;
    for (day, _) in &days[..days.len().saturating_sub(DAYS_MAX)] {
        records.delete(DAYS, day).await?;
    }
    Ok(())
}

fn take_settled(state: &AppState, age: Duration) -> Vec<(TenantId, Vec<String>)> {
    let pending = state.extension::<Pending>();
    let mut settled = Vec::new();
    pending.0.lock().retain(|tenant, misses| {
        let count = misses.partition_point(|miss| miss.at.elapsed() >= age);
        if count > 0 {
            settled.push((*tenant, Vec::from_iter(misses.drain(..count).map(|miss| miss.text))));
        }
        !misses.is_empty()
    });
    settled
}

/// Writes the searches that are at least `age` old.
pub(crate) async fn flush(state: &AppState, age: Duration) {
    for (tenant, texts) in take_settled(state, age) {
        // A write with an unknown outcome is not repeated, because it could count twice.
        if let Err(problem) = Box::pin(write(state, tenant, texts)).await {
            tracing::warn!(%tenant, code = problem.code, "failed to count searches without results");
        }
    }
}

pub(crate) async fn run(state: AppState) {
    loop {
        tokio::time::sleep(SETTLING_TIME).await;
        flush(&state, SETTLING_TIME).await;
    }
}

/// Removes the searches that mention a contact.
pub(crate) fn erase<'a>(
    state: &'a AppState,
    by: &'a Identity,
    subject: &'a Subject,
    receipt: &'a mut ErasureReceipt,
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(anonymous_texts::erase(state, by.tenant, DAYS, subject, receipt))
}

/// Removes the days that begin before `cutoff_ms`.
pub(crate) fn expire(state: &AppState, tenant: TenantId, cutoff_ms: Millis) -> BoxFuture<'_, Result<(), Problem>> {
    Box::pin(async move {
        let (records, first_kept) = (state.records(tenant), key(cutoff_ms));
        for (day, _) in records.keys(DAYS, KeyRange::all()).await? {
            if day < first_kept {
                records.delete(DAYS, &day).await?;
            }
        }
        Ok(())
    })
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct FailedSearchParams {
    /// The number of UTC days to cover, including today. Defaults to 30.
    #[param(minimum = 1, maximum = 90)]
    days: Option<usize>,
}

/// A text for which customers found no article.
#[derive(Debug, Serialize, ToSchema)]
struct FailedSearch {
    /// The text, redacted and in lowercase.
    text: String,
    /// The number of searches for it.
    count: u64,
}

/// The searches of a period that found no article.
#[derive(Debug, Serialize, ToSchema)]
struct FailedSearchReport {
    /// Up to 200 texts, most frequent first.
    searches: Vec<FailedSearch>,
    /// The number of searches without results, including those that are not listed.
    total: u64,
}

fn rank(days: impl Iterator<Item = Day>) -> FailedSearchReport {
    let mut sum = Day::default();
    for day in days {
        sum.total += day.total;
        for (text, count) in day.counts {
            *sum.counts.entry(text).or_default() += count;
        }
    }
    let mut searches = Vec::from_iter(sum.counts.into_iter().map(|(text, count)| FailedSearch { text, count }));
    searches.sort_by_key(|search| Reverse(search.count));
    searches.truncate(LISTED_MAX);
    FailedSearchReport {
        searches,
        total: sum.total,
    }
}

/// Lists the searches in the help center and the widget that found no article.
///
/// A search is listed after about ten seconds. Searches are counted once the cluster has enabled log version 2.
///
/// # Errors
/// Returns 400 `bad_parameter` if `days` is out of range.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/knowledge/failed-searches", tag = "knowledge",
    params(("tenant" = String, Path, description = "The ID of the tenant."), FailedSearchParams),
    responses((status = 200, body = FailedSearchReport)),
    extensions(("x-permission" = json!("reports:read | content:write")), ("x-audit" = json!("none")))
)]
async fn list_failed_searches(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<FailedSearchParams>,
) -> Reply<FailedSearchReport> {
    let days = params.days.unwrap_or(30);
    if !(1..=DAYS_MAX).contains(&days) {
        let detail = format!("`days` must be 1 to {DAYS_MAX}");
        return Err(Problem::bad_request("bad_parameter", detail));
    }
    let range = KeyRange::all().after(key(now_ms().saturating_sub(days as u64 * DAY_MS)));
    let records = state.records(tenant).all(DAYS, range).await?;
    let report = spawn_blocking(move || rank(records.into_iter().map(|record| record.value)));
    report.await.map(Json).map_err(|_| Problem::internal())
}
