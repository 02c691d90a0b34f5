//! The routes of the do-not-call list. It names customers of all queues, so a member whom teams limit cannot use them.

use std::collections::BTreeSet;

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, QueryParams, page_limit};
use engine::service::records::{Batch, KeyRange};
use engine::service::scope::require_all_queues;
use engine::{AppState, Reply, routes};
use futures::future::try_join_all;
use policy::resources::VoiceLine;
use protocol::access::Identity;
use protocol::limits::PAGE_MAX;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::dial::resources;
use crate::destinations::{self, CONCURRENT_LOOKUPS, DO_NOT_CALL, DoNotCallEntry, NumberKeys};

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_do_not_call, add_do_not_call))
        .routes(routes!(remove_do_not_call))
}

/// Phone numbers to add to the do-not-call list.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct DoNotCallAddition {
    /// The numbers. They need a `+` and a country code, unless all voice lines have the same country.
    #[schema(min_items = 1, max_items = 400)]
    pub numbers: Vec<String>,
    /// Why the numbers are added.
    #[serde(default)]
    #[schema(max_length = 200)]
    pub reason: String,
}

/// The result of adding numbers to the do-not-call list.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct DoNotCallAdded {
    /// How many numbers were not on the list before.
    pub added: usize,
    /// The inputs that were left out because they are not phone numbers.
    pub invalid: Vec<String>,
}

/// A phone number to remove from the do-not-call list.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct DoNotCallRemoval {
    /// The number.
    #[schema(min_length = 1, max_length = 64, example = "+819012345678")]
    pub number: String,
}

/// A page of the do-not-call list.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct DoNotCallPage {
    /// The entries, in no particular order.
    pub items: Vec<DoNotCallEntry>,
    /// The `after` value for the next page, or `null` on the last page.
    pub next: Option<String>,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct DoNotCallParams {
    /// A complete phone number to look up.
    number: Option<String>,
    /// The `next` value of the previous page.
    after: Option<String>,
    /// The maximum number of entries.
    #[param(minimum = 1, maximum = 500)]
    limit: Option<usize>,
}

/// Returns the country that all of the tenant's voice lines share, if there is one.
async fn only_country(state: &AppState, tenant: TenantId) -> Result<Option<String>, Problem> {
    let lines = resources::<VoiceLine>(state, tenant).await?;
    let mut countries: BTreeSet<_> = lines.into_values().map(|line| line.country).collect();
    Ok(countries.pop_first().filter(|_| countries.is_empty()))
}

fn parse(country: Option<&str>, typed: &str) -> Result<String, Problem> {
    // The country has no effect on an international number.
    let any = typed.trim_start().starts_with('+').then_some("US");
    destinations::parse(country.or(any).unwrap_or_default(), typed)
}

/// Adds E.164 numbers to the list and returns how many were new. Existing entries keep their date and reason.
pub(super) async fn add(
    state: &AppState,
    by: &Identity,
    numbers: BTreeSet<String>,
    reason: &str,
) -> Result<usize, Problem> {
    let store = state.records(by.tenant);
    let keys = NumberKeys::load(&store).await?;
    let (mut batch, mut added) = (Batch::default(), 0);
    let numbers: Vec<_> = numbers.into_iter().map(|number| (keys.of(&number), number)).collect();
    let mut versions = Vec::new();
    for some in numbers.chunks(CONCURRENT_LOOKUPS) {
        versions.extend(try_join_all(some.iter().map(|(key, _)| store.version(DO_NOT_CALL, key))).await?);
    }
    for ((key, number), version) in numbers.into_iter().zip(versions) {
        if version == 0 {
            let entry = DoNotCallEntry {
                number,
                reason: reason.to_owned(),
                added_at_ms: now_ms(),
            };
            batch.put(DO_NOT_CALL, &key, &entry);
            added += 1;
        }
    }
    if added > 0 {
        state
            .audit_change(by, "add_do_not_call", format!("phone numbers: {added}"))
            .await?;
        store.commit(batch).await?;
    }
    Ok(added)
}

/// Lists the numbers that agents must not call.
///
/// # Errors
/// Returns `invalid_phone_number` if `number` is not a complete phone number.
#[utoipa::path(
    get, path = "/v1/do-not-call", tag = "contacts", params(DoNotCallParams),
    responses((status = 200, body = DoNotCallPage)),
    extensions(("x-permission" = json!("blocklist:write")), ("x-audit" = json!("read: read_call_list")))
)]
async fn list_do_not_call(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<DoNotCallParams>,
) -> Reply<DoNotCallPage> {
    require_all_queues(&identity)?;
    let (store, limit) = (state.records(identity.tenant), page_limit(params.limit, PAGE_MAX)?);
    let mut range = KeyRange::all();
    if let Some(typed) = &params.number {
        let number = parse(only_country(&state, identity.tenant).await?.as_deref(), typed)?;
        range = KeyRange::only(&NumberKeys::load(&store).await?.of(&number));
    }
    let found = store
        .list(DO_NOT_CALL, range.after(params.after.unwrap_or_default()), limit)
        .await?;
    Ok(axum::Json(DoNotCallPage {
        next: found.last().filter(|_| found.len() == limit).map(|it| it.key.clone()),
        items: found.into_iter().map(|it| it.value).collect(),
    }))
}

/// Adds numbers to the do-not-call list.
///
/// Numbers that are already listed are unchanged. Inputs that are not phone numbers are returned in `invalid`.
#[utoipa::path(
    post, path = "/v1/do-not-call", tag = "contacts", request_body = DoNotCallAddition,
    responses((status = 200, body = DoNotCallAdded)),
    extensions(("x-permission" = json!("blocklist:write")), ("x-audit" = json!("sometimes: add_do_not_call")))
)]
async fn add_do_not_call(
    State(state): State<AppState>,
    Staff(identity): Staff,
    JsonBody(body): JsonBody<DoNotCallAddition>,
) -> Reply<DoNotCallAdded> {
    require_all_queues(&identity)?;
    let country = only_country(&state, identity.tenant).await?;
    let (mut numbers, mut invalid) = (BTreeSet::new(), Vec::new());
    for typed in body.numbers {
        match parse(country.as_deref(), &typed) {
            Ok(number) => _ = numbers.insert(number),
            Err(_) => invalid.push(typed),
        }
    }
    let added = add(&state, &identity, numbers, &body.reason).await?;
    Ok(axum::Json(DoNotCallAdded { added, invalid }))
}

/// Removes a number from the do-not-call list.
///
/// # Errors
/// Returns `invalid_phone_number` if the number is not a complete phone number.
#[utoipa::path(
    post, path = "/v1/do-not-call/remove", tag = "contacts", request_body = DoNotCallRemoval,
    responses((status = 204)),
    extensions(("x-permission" = json!("blocklist:write")), ("x-audit" = json!("always: remove_do_not_call")))
)]
async fn remove_do_not_call(
    State(state): State<AppState>,
    Staff(identity): Staff,
    JsonBody(body): JsonBody<DoNotCallRemoval>,
) -> Result<StatusCode, Problem> {
    require_all_queues(&identity)?;
    let number = parse(only_country(&state, identity.tenant).await?.as_deref(), &body.number)?;
    let store = state.records(identity.tenant);
    // The audit log cannot be erased, so it does not get the whole number.
    let target = format!("a number that ends in {}", &number[number.len().saturating_sub(4)..]);
    state.audit_change(&identity, "remove_do_not_call", target).await?;
    store
        .delete(DO_NOT_CALL, &NumberKeys::load(&store).await?.of(&number))
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
