//! Stores the receipts of erasures, without personal data, and serves them again.

use axum::extract::State;
use engine::engine::disk_reserve::RECEIPTS_COLLECTION;
use engine::http::caller::Caller;
use engine::http::input::QueryParams;
use engine::http::tenant_routes::PathId;
use engine::service::address_index;
use engine::service::records::{Batch, Collection, KeyRange, retry_on_conflict};
use engine::service::subjects::ErasureReceipt;
use engine::{AppState, Reply};
use protocol::access::Identity;
use routing::command::Principal;
use routing::ids::{ConversationId, CustomerId};
use routing::state::CLOCK_ORIGIN_MS;
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

pub(crate) const RECEIPTS: Collection<StoredErasure> = Collection::new(RECEIPTS_COLLECTION);
/// The number of receipts that a tenant keeps. Every record's key is held in memory.
const RECEIPTS_MAX: u64 = 100_000;
/// The number of IDs that a stored receipt lists for one kind and reason.
const IDS_MAX: usize = 100;
const PAGE_RECEIPTS: usize = 50;

/// What an erasure was requested for.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ErasureTarget {
    /// A contact, with their conversations.
    Contact,
    /// One conversation.
    Conversation,
}

/// The stored record of an erasure. It does not say whose data was erased.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Erasure {
    /// Identifies the erasure in its tenant. Numbers increase with gaps, and a restore does not reuse them.
    pub number: u64,
    /// What the erasure was requested for.
    pub target: ErasureTarget,
    /// The ID of the agent, or the name of the key, that requested it.
    pub erased_by: String,
    /// The time at which it finished, in Unix milliseconds.
    pub erased_at_ms: u64,
    /// What was removed and what was kept. Its `ids` name only conversations, at most 100 for each reason.
    pub receipt: ErasureReceipt,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredErasure {
    /// The number of receipts that the tenant has ever stored, up to this one.
    count: u64,
    #[serde(flatten)]
    erasure: Erasure,
}

/// A page of erasures.
#[derive(Debug, Serialize, ToSchema)]
pub struct ErasureList {
    /// The erasures, newest first.
    pub erasures: Vec<Erasure>,
    /// The value of `before` for the next page, or `null` on the last one.
    pub next: Option<u64>,
    /// Whether all conversations are in the address index. Until then, an erasure can miss some from before log version 2.
    pub is_index_complete: bool,
}

/// The query parameters of the list of erasures.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct ErasureListParams {
    /// The `next` value of the previous page.
    #[serde(deserialize_with = "engine::http::input::optional_integer")]
    pub before: Option<u64>,
}

fn key(number: u64) -> String {
    format!("{number:020}")
}

fn name_of(identity: &Identity) -> String {
    match identity.principal() {
        Principal::Agent(agent) => agent.to_string(),
        Principal::Admin(name) | Principal::Customer(CustomerId(name)) => name,
    }
}

/// A receipt can name conversations in any queue.
fn may_see(identity: &Identity, erasure: &Erasure) -> bool {
    identity.queues.is_all() || erasure.erased_by == name_of(identity)
}

/// Stores a receipt and returns its number. The erasure cannot be repeated, so a failure must not cost its response.
pub(super) async fn store(
    state: &AppState,
    by: &Identity,
    target: ErasureTarget,
    receipt: &ErasureReceipt,
) -> Option<u64> {
    let mut receipt = receipt.clone();
    for kept in &mut receipt.kept {
        // The ID of a contact and the name of a block list entry can contain an address.
        kept.ids.retain(|id| id.parse::<ConversationId>().is_ok());
        kept.ids.truncate(IDS_MAX);
    }
    let erasure = Erasure {
        number: 0,
        target,
        erased_by: name_of(by),
        erased_at_ms: now_ms(),
        receipt,
    };
    match Box::pin(retry_on_conflict(|| append(state, by, erasure.clone()))).await {
        Ok(number) => Some(number),
        Err(problem) => {
            tracing::warn!(tenant = %by.tenant, why = %problem.detail, "failed to store the receipt of an erasure");
            metrics::effect_skipped("erasure_receipt");
            None
        }
    }
}

async fn append(state: &AppState, by: &Identity, mut erasure: Erasure) -> Result<u64, Problem> {
    let records = state.records(by.tenant);
    let revision = records.revision(RECEIPTS).await?;
    let last = records.list(RECEIPTS, KeyRange::all().reversed(), 1).await?.pop();
    let (count, last_number) = last.map_or((0, 0), |last| (last.value.count, last.value.erasure.number));
    // From the clock, because a restore loses the latest receipts, whose numbers staff have noted.
    let number = (last_number + 1).max(erasure.erased_at_ms.saturating_sub(CLOCK_ORIGIN_MS));
    erasure.number = number;
    let mut batch = Batch::default();
    batch.expect_revision(RECEIPTS, revision);
    let stored = StoredErasure {
        count: count + 1,
        erasure,
    };
    batch.put(RECEIPTS, &key(number), &stored);
    if count >= RECEIPTS_MAX {
        for oldest in records.list(RECEIPTS, KeyRange::all(), 1).await? {
            batch.delete(RECEIPTS, &oldest.key);
        }
    }
    records.commit(batch).await.map(|_| number)
}

/// Lists the receipts of erasures, newest first.
///
/// A tenant keeps the latest 100,000. A person who is limited to the queues of their teams sees only their own, so a page
/// can be empty although more follow.
///
/// # Errors
/// Returns `forbidden` if the caller lacks the `data:erase` permission.
#[utoipa::path(
    get, path = "/v1/erasures", tag = "contacts",
    params(ErasureListParams),
    responses((status = 200, body = ErasureList)),
    extensions(("x-permission" = json!("data:erase")), ("x-audit" = json!("none")))
)]
pub async fn list_erasures(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(ErasureListParams { before }): QueryParams<ErasureListParams>,
) -> Reply<ErasureList> {
    let range = KeyRange::all().reversed().after(key(before.unwrap_or(u64::MAX)));
    let page = state
        .records(identity.tenant)
        .list(RECEIPTS, range, PAGE_RECEIPTS)
        .await?;
    let next = page.get(PAGE_RECEIPTS - 1).map(|last| last.value.erasure.number);
    let erasures = page.into_iter().map(|record| record.value.erasure);
    let erasures = erasures.filter(|erasure| may_see(&identity, erasure)).collect();
    let is_index_complete = address_index::is_complete(&state, identity.tenant).await?;
    Ok(axum::Json(ErasureList {
        erasures,
        next,
        is_index_complete,
    }))
}

/// Returns the receipt of an erasure.
///
/// # Errors
/// Returns `unknown_record` if there is no such receipt, or if the caller may not see it.
#[utoipa::path(
    get, path = "/v1/erasures/{number}", tag = "contacts",
    params(("number" = u64, Path, description = "The `number` in the response to the erasure.")),
    responses((status = 200, body = Erasure)),
    extensions(("x-permission" = json!("data:erase")), ("x-audit" = json!("none")))
)]
pub async fn get_erasure(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathId(number): PathId<u64>,
) -> Reply<Erasure> {
    let found = state.records(identity.tenant).get(RECEIPTS, &key(number)).await?;
    let visible = found.filter(|record| may_see(&identity, &record.value.erasure));
    let unknown = || Problem::not_found("unknown_record", format!("there is no erasure {number}"));
    Ok(axum::Json(visible.ok_or_else(unknown)?.value.erasure))
}
