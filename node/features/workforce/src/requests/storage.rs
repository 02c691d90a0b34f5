//! The records of requests.

use engine::AppState;
use engine::service::records::{Batch, Collection, KeyRange, RecordStore};
use routing::ids::{AgentId, Millis, TenantId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::model::{AgentRequest, AgentRequestStatus};
use crate::absences::{self, UPCOMING};
use crate::time_off::{TIME_OFF, ending_from, time_key};
use crate::workspace::Workspace;

pub(crate) const COLLECTION_NAME: &str = "workforce.requests";
/// Each request under `all/ID`, with a copy under `AGENT/ID` for each party. An ID starts with the end of the request's
/// period, so a list reads neither old requests nor those of other agents.
pub(super) const REQUESTS: Collection<AgentRequest> = Collection::new(COLLECTION_NAME);
/// How long after its period a request is listed by default.
const LISTED_MS: Millis = 62 * 86_400_000;
/// How long after its period a request is kept.
const RETENTION_MS: Millis = 365 * 86_400_000;
const PAGE_REQUESTS: usize = 500;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct ListParams {
    /// Leaves out requests whose period ended before this time, in Unix milliseconds. Defaults to 62 days ago.
    #[serde(default, deserialize_with = "engine::http::input::optional_integer")]
    from_ms: Option<u64>,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
}

/// A page of requests, ordered by the end of their period.
#[derive(Serialize, ToSchema)]
pub(super) struct AgentRequestPage {
    /// Up to 500 requests.
    pub requests: Vec<AgentRequest>,
    /// The cursor of the next page, or null if this is the last.
    next_cursor: Option<String>,
}

fn key(party: Option<AgentId>, id: &str) -> String {
    party.map_or_else(|| format!("all/{id}"), |agent| format!("{agent}/{id}"))
}

pub(super) fn unknown_request() -> Problem {
    Problem::not_found("unknown_record", "the request was not found")
}

/// Lists the requests of one party, or of all agents.
pub(super) async fn list(
    store: &RecordStore,
    party: Option<AgentId>,
    params: ListParams,
) -> Result<AgentRequestPage, Problem> {
    let now_ms = now_ms();
    let range = ending_from(
        &key(party, ""),
        params.from_ms.unwrap_or(now_ms.saturating_sub(LISTED_MS)),
    );
    let range = range.after(key(party, &params.cursor.unwrap_or_default()));
    let records = store.list(REQUESTS, range, PAGE_REQUESTS).await?;
    let next_cursor = records.get(PAGE_REQUESTS - 1).map(|last| last.value.id.clone());
    Ok(AgentRequestPage {
        requests: records.into_iter().map(|record| record.value.at(now_ms)).collect(),
        next_cursor,
    })
}

/// Returns the recent and upcoming requests that an agent has made.
pub(super) async fn made_by(store: &RecordStore, agent: AgentId) -> Result<Vec<AgentRequest>, Problem> {
    let range = ending_from(&key(Some(agent), ""), now_ms().saturating_sub(LISTED_MS));
    let requests = store.all(REQUESTS, range).await?.into_iter().map(|record| record.value);
    Ok(requests.filter(|request| request.agent == agent).collect())
}

/// Returns a request, with a batch that commits only if the request is unchanged.
pub(super) async fn load(
    store: &RecordStore,
    party: Option<AgentId>,
    id: &str,
) -> Result<(AgentRequest, Batch), Problem> {
    let record = store
        .get(REQUESTS, &key(party, id))
        .await?
        .ok_or_else(unknown_request)?;
    let mut batch = Batch::default();
    batch.expect(REQUESTS, &record.key, record.version);
    Ok((record.value.at(now_ms()), batch))
}

/// Commits `batch` with all records of a request, including the time off that it grants and the notices about its status.
pub(super) async fn save(
    store: &RecordStore,
    mut batch: Batch,
    request: &AgentRequest,
    by: Option<AgentId>,
) -> Result<(), Problem> {
    for notice in super::notices::of(request, by) {
        notice.add_to(&mut batch);
    }
    for party in request.parties().map(Some).chain([None]) {
        batch.put(REQUESTS, &key(party, &request.id), request);
    }
    if request.is_approved_time_off() {
        let (start_ms, end_ms) = request.change.period();
        let period = (request.agent, start_ms, end_ms);
        batch.put(TIME_OFF, &request.id, &period);
        if absences::applies(store, (start_ms, end_ms)).await? {
            batch.put(UPCOMING, &absences::key(&request.id, start_ms), &period);
        }
    } else if request.status == AgentRequestStatus::Canceled && request.change.is_time_off() {
        absences::cancel(store, &mut batch, &request.id).await?;
        batch.delete(TIME_OFF, &request.id);
    }
    store.commit(batch).await.map(drop)
}

/// Requires that no request has this ID. Clients choose the idempotency keys from which IDs are derived.
pub(super) fn require_new(batch: &mut Batch, id: &str) {
    batch.expect(REQUESTS, &key(None, id), 0);
}

/// Deletes the requests that are past their retention period or involve a removed agent, with their time off.
pub(crate) async fn delete_obsolete(state: &AppState, tenant: TenantId, now_ms: Millis) -> Result<(), Problem> {
    let store = state.records(tenant);
    // The keys are read first, so that an agent who is added meanwhile does not look removed.
    let keys = store.keys(REQUESTS, KeyRange::all()).await?;
    let workspace = Workspace::load(state, tenant).await?;
    let cutoff = time_key(now_ms.saturating_sub(RETENTION_MS));
    for (stored_key, _) in keys {
        let is_obsolete = stored_key
            .split_once('/')
            .is_some_and(|(party, id)| party != "all" && (id < cutoff.as_str() || workspace.agent(party).is_none()));
        if !is_obsolete {
            continue;
        }
        let Some(record) = store.get(REQUESTS, &stored_key).await? else {
            continue;
        };
        let (request, mut batch) = (record.value, Batch::default());
        for party in request.parties().map(Some).chain([None]) {
            batch.delete(REQUESTS, &key(party, &request.id));
        }
        batch.delete(TIME_OFF, &request.id);
        batch.delete(UPCOMING, &absences::key(&request.id, request.change.period().0));
        store.commit(batch).await?;
    }
    Ok(())
}
