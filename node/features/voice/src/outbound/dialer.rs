//! Preview dialing: an agent reserves a campaign's next contact, calls them, and records the outcome.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams};
use engine::service::records::{KeyRange, Record, RecordStore, retry_on_conflict};
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use policy::resources::CallCampaign;
use protocol::access::Identity;
use protocol::limits::PAGE_MAX;
use routing::ids::ConversationId;
use runtime::clock::{new_id, now_ms};
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::call_list::{CONTACTS, CallList, CallListContact, CallListStatus, CallOutcome, CampaignCall, Entry};
use super::dial::{Dial, calls_for, if_visible, load_line, owner_of, resources};
use super::do_not_call;
use crate::destinations::{DO_NOT_CALL, closed_zone};

/// How far ahead a call can be scheduled, in milliseconds.
const CALL_LATER_MAX_MS: u64 = 366 * 86_400_000;

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_call_campaigns))
        .routes(routes!(reserve_campaign_contact))
        .routes(routes!(call_campaign_contact))
        .routes(routes!(record_call_outcome))
}

/// A call campaign as an agent sees it.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct DialerCampaign {
    /// The name of the `call_campaign` resource.
    pub name: String,
    /// The campaign's title.
    pub title: String,
    /// The talking points. May be empty.
    pub script: String,
    /// Whether dialing is paused.
    pub paused: bool,
    /// The contact who is reserved for the agent.
    pub contact: Option<CallListContact>,
    /// The call to that contact, once it is placed.
    pub call: Option<CampaignCall>,
}

/// The call campaigns of an agent's queues.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct DialerCampaigns {
    /// The campaigns, by name.
    pub items: Vec<DialerCampaign>,
}

/// An empty JSON object.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct DialerRequest {}

/// The result of asking for a campaign's next contact.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct CallReservation {
    /// The reserved contact, or `null` if no contact can be called now.
    pub contact: Option<CallListContact>,
    /// Without a contact, the earliest time at which one may be due, in Unix milliseconds. `null` if none is pending.
    pub next_at_ms: Option<u64>,
}

/// The end of an agent's work on a campaign contact.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct CallOutcomeReport {
    /// The outcome. Defaults to the call's `default_outcome`. Without a call, the contact then keeps their place.
    #[serde(default)]
    pub outcome: Option<CallOutcome>,
    /// For `call_later`, the time of the next call in Unix milliseconds, within a year. Defaults to the retry delay.
    #[serde(default)]
    pub call_at_ms: Option<u64>,
}

async fn load(state: &AppState, agent: &Identity, name: &str) -> Result<CallList, Problem> {
    let list = CallList::load(state, agent.tenant, name).await?;
    match calls_for(agent, list.settings.queue) {
        true => Ok(list),
        false => Err(Problem::forbidden(
            "only agents who handle calls in the campaign's queue can work on its list",
        )),
    }
}

fn must_be_running(list: &CallList) -> Result<(), Problem> {
    match list.settings.paused {
        true => Err(Problem::new(
            StatusCode::CONFLICT,
            "campaign_paused",
            "the campaign is paused",
        )),
        false => Ok(()),
    }
}

async fn reservation_of(store: &RecordStore, campaign: &str, agent: &Identity) -> Result<Option<Entry>, Problem> {
    let all = store
        .all(CONTACTS, KeyRange::prefix(CallListStatus::Reserved.prefix(campaign)))
        .await?;
    Ok(all
        .into_iter()
        .map(|it| it.value)
        .find(|it| it.contact.agent == agent.agent()))
}

async fn reserved(list: &CallList, agent: &Identity, id: &str) -> Result<Record<Entry>, Problem> {
    let is_own = |it: &CallListContact| it.status == CallListStatus::Reserved && it.agent == agent.agent();
    list.get(id)
        .await?
        .filter(|it| is_own(&it.value.contact))
        .ok_or_else(|| {
            let detail = "the contact is no longer reserved for you; ask for the next one";
            Problem::new(StatusCode::CONFLICT, "reservation_expired", detail)
        })
}

/// Lists the agent's call campaigns and reserved contacts.
#[utoipa::path(
    get, path = "/v1/call-campaigns", tag = "channels",
    responses((status = 200, body = DialerCampaigns)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn list_call_campaigns(State(state): State<AppState>, Staff(agent): Staff) -> Reply<DialerCampaigns> {
    let mut items = Vec::new();
    for (name, settings) in resources::<CallCampaign>(&state, agent.tenant).await? {
        if !calls_for(&agent, settings.queue) {
            continue;
        }
        let entry = reservation_of(&state.records(agent.tenant), &name, &agent).await?;
        let call = match &entry {
            Some(entry) => load(&state, &agent, &name).await?.call_of(entry).await?,
            None => None,
        };
        items.push(DialerCampaign {
            name,
            title: settings.title,
            script: settings.script,
            paused: settings.paused,
            contact: entry.map(|entry| entry.contact),
            call,
        });
    }
    Ok(axum::Json(DialerCampaigns { items }))
}

/// Reserves a call campaign's next contact for the agent.
///
/// No other agent gets the contact until the reservation ends. An agent who already has a contact gets it again.
///
/// # Errors
/// Returns `unknown_campaign`, `campaign_paused`, or `forbidden` if the agent does not handle the queue's calls.
#[utoipa::path(
    post, path = "/v1/call-campaigns/{campaign}/next", tag = "channels", request_body = DialerRequest,
    params(("campaign" = String, Path, description = "The name of the call campaign.")),
    responses((status = 200, body = CallReservation)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn reserve_campaign_contact(
    State(state): State<AppState>,
    Staff(agent): Staff,
    PathParams(name): PathParams<String>,
    JsonBody(DialerRequest {}): JsonBody<DialerRequest>,
) -> Reply<CallReservation> {
    let list = load(&state, &agent, &name).await?;
    must_be_running(&list)?;
    match retry_on_conflict(|| reserve(&list, &agent)).await {
        // Colleagues won every race for the first contact. Clients retry this error by themselves.
        Err(problem) if problem.code == "stale_version" => Err(EngineError::Overloaded { retry_after_ms: 500 }.into()),
        reserved => reserved.map(axum::Json),
    }
}

async fn reserve(list: &CallList, agent: &Identity) -> Result<CallReservation, Problem> {
    let found = |entry: Entry| CallReservation {
        contact: Some(entry.contact),
        next_at_ms: None,
    };
    list.expire_reservations().await?;
    if let Some(own) = reservation_of(&list.store, &list.name, agent).await? {
        return Ok(found(own));
    }
    let line = load_line(&list.state, list.tenant, &list.settings.line).await?.settings;
    let mut rest = KeyRange::prefix(CallListStatus::Pending.prefix(&list.name));
    let (mut next_at_ms, mut limit) = (None::<u64>, 8);
    'scan: loop {
        let page = list.store.list(CONTACTS, rest.clone(), limit).await?;
        let Some(last) = page.last() else { break };
        (rest, limit) = (rest.after(&last.key), PAGE_MAX);
        for record in page {
            let (contact, now_ms) = (&record.value.contact, now_ms());
            if next_at_ms.is_some_and(|next_at_ms| next_at_ms <= contact.at_ms) {
                break 'scan;
            }
            let due_ms = contact.at_ms.max(now_ms);
            let closed = closed_zone(&line, &contact.number, contact.time_zone.as_deref(), due_ms);
            let at_ms = due_ms + closed.map_or(0, |(_, wait_ms)| wait_ms);
            if at_ms > now_ms {
                next_at_ms = Some(next_at_ms.unwrap_or(at_ms).min(at_ms));
                continue;
            }
            let is_listed = list.store.version(DO_NOT_CALL, &contact.id).await? > 0;
            if is_listed {
                list.change(record, |entry| {
                    entry.settle(&list.settings, None, Some(CallOutcome::DoNotCall), now_ms)
                })
                .await?;
            } else if line.may_dial(&contact.number) {
                let take = |Entry { contact, due_ms, .. }: &mut Entry| {
                    *due_ms = std::mem::replace(&mut contact.at_ms, now_ms + list.settings.reserve_for_ms);
                    (contact.status, contact.agent) = (CallListStatus::Reserved, agent.agent());
                };
                return list.change(record, take).await.map(found);
            }
        }
    }
    Ok(CallReservation {
        contact: None,
        next_at_ms,
    })
}

/// Calls a reserved campaign contact.
///
/// A reservation has at most one call, so repeating the request returns the same one.
///
/// # Errors
/// Returns `reservation_expired`, `campaign_paused`, or any error of `POST /v1/calls`.
#[utoipa::path(
    post, path = "/v1/call-campaigns/{campaign}/contacts/{entry}/call", tag = "channels", request_body = DialerRequest,
    params(("campaign" = String, Path, description = "The name of the call campaign."), ("entry" = String, Path, description = "The `id` of the campaign's contact.")),
    responses((status = 200, body = CampaignCall)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn call_campaign_contact(
    State(state): State<AppState>,
    Staff(agent): Staff,
    PathParams((name, id)): PathParams<(String, String)>,
    JsonBody(DialerRequest {}): JsonBody<DialerRequest>,
) -> Reply<CampaignCall> {
    let list = load(&state, &agent, &name).await?;
    must_be_running(&list)?;
    let prepare = |entry: &mut Entry| {
        entry.call.get_or_insert_with(|| ConversationId(new_id()));
        (entry.was_calling, entry.contact.at_ms) = (true, now_ms() + list.settings.reserve_for_ms);
    };
    let entry = retry_on_conflict(|| async { list.change(reserved(&list, &agent, &id).await?, prepare).await }).await?;
    if let Some(call) = list.call_of(&entry).await? {
        return Ok(axum::Json(call));
    }
    let line = load_line(&state, agent.tenant, &list.settings.line).await?;
    let owner = owner_of(&state, agent.tenant, &entry.contact.number).await?;
    let contact = if_visible(&state, &agent, owner.as_ref()).await?;
    let dial = Dial {
        conversation: entry.call.ok_or_else(Problem::internal)?,
        number: &entry.contact.number,
        time_zone: entry.contact.time_zone.as_deref(),
        contact: contact.as_ref(),
        queue: list.settings.queue,
        campaign: Some(&name),
    };
    let failure = dial.start(&line, &agent, RequestKey::own()).await.err();
    // A concurrent request may have started the call instead.
    let call = list.call_of(&entry).await?;
    call.map(axum::Json)
        .ok_or_else(|| failure.unwrap_or_else(Problem::internal))
}

/// Records the outcome for a campaign contact and ends the reservation.
///
/// # Errors
/// Returns `reservation_expired` if the contact is not reserved for the agent, and `conversation_open` if the call has
/// not ended. The outcome `do_not_call` adds the number to the do-not-call list even then. Returns `invalid_value` if
/// `call_at_ms` is out of range, or if the outcome is `reached` and no call was placed.
#[utoipa::path(
    post, path = "/v1/call-campaigns/{campaign}/contacts/{entry}/outcome", tag = "channels", request_body = CallOutcomeReport,
    params(("campaign" = String, Path, description = "The name of the call campaign."), ("entry" = String, Path, description = "The `id` of the campaign's contact.")),
    responses((status = 200, body = CallListContact)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("sometimes: add_do_not_call")))
)]
async fn record_call_outcome(
    State(state): State<AppState>,
    Staff(agent): Staff,
    PathParams((name, id)): PathParams<(String, String)>,
    JsonBody(CallOutcomeReport { outcome, call_at_ms }): JsonBody<CallOutcomeReport>,
) -> Reply<CallListContact> {
    let (list, now_ms) = (load(&state, &agent, &name).await?, now_ms());
    let is_valid =
        |at_ms| outcome == Some(CallOutcome::CallLater) && (now_ms..now_ms + CALL_LATER_MAX_MS).contains(&at_ms);
    if !call_at_ms.is_none_or(is_valid) {
        let detail = "`call_at_ms` requires the outcome `call_later`, and must be within the next year";
        return Err(Problem::invalid("invalid_value", "/call_at_ms", detail));
    }
    // The customer's request must not be lost because the agent was slow.
    if outcome == Some(CallOutcome::DoNotCall)
        && let Some(record) = list.get(&id).await?
    {
        do_not_call::add(
            &state,
            &agent,
            [record.value.contact.number].into(),
            &list.settings.title,
        )
        .await?;
    }
    let settled = retry_on_conflict(|| async {
        let record = reserved(&list, &agent, &id).await?;
        let call = list.call_of(&record.value).await?;
        if call.is_some_and(|call| !call.ended) {
            let detail = "the call is in progress; hang up before you record its outcome";
            return Err(Problem::new(StatusCode::CONFLICT, "conversation_open", detail));
        }
        if call.is_none() && outcome == Some(CallOutcome::Reached) {
            let detail = "the outcome `reached` requires a call; call the contact first";
            return Err(Problem::invalid("invalid_value", "/outcome", detail));
        }
        let settle = |entry: &mut Entry| {
            entry.settle(&list.settings, call, outcome, now_ms);
            entry.contact.at_ms = call_at_ms.unwrap_or(entry.contact.at_ms);
        };
        list.change(record, settle).await
    });
    Ok(axum::Json(settled.await?.contact))
}
