//! The routes that fill a call campaign's list and report its progress.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams, QueryParams, page_limit};
use engine::service::records::{Batch, KeyRange, retry_on_conflict};
use engine::{AppState, Reply, routes};
use futures::future::try_join_all;
use policy::resources::VoiceLine;
use protocol::limits::PAGE_MAX;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::call_list::{CONTACTS, CallList, CallListContact, CallListStatus, Entry, prefix_of, remove_at};
use super::dial::{is_time_zone, load_line, owner_of, time_zone_of};
use crate::destinations::{CONCURRENT_LOOKUPS, DO_NOT_CALL, NumberKeys, parse};

/// The maximum number of contacts in a campaign. Outside calling hours, finding the next one reads them all.
const CONTACTS_MAX: usize = 20_000;
/// The maximum total size of a contact's name and values, in bytes.
const DETAILS_MAX_BYTES: usize = 2_048;
const ADDITION_MAX_BYTES: usize = 1 << 20;

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_campaign_contacts, add_campaign_contacts))
        .routes(routes!(remove_campaign_contact))
        .routes(routes!(campaign_progress))
}

/// A contact to add to a call campaign.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewCallListContact {
    /// The phone number, in international format or as it is dialed in the voice line's country.
    #[schema(example = "+819012345678")]
    pub number: String,
    /// The name that agents see.
    #[serde(default)]
    pub name: Option<String>,
    /// The IANA time zone. Defaults to the `time_zone` field of the contact who has the number.
    #[serde(default)]
    pub time_zone: Option<String>,
    /// Further details that agents see, by label. Together with the name, they can have 2,048 bytes.
    #[serde(default)]
    pub values: BTreeMap<String, String>,
}

/// Contacts to add to a call campaign.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct CallListAddition {
    /// The contacts, in the order in which to call them.
    #[schema(min_items = 1, max_items = 100)]
    pub contacts: Vec<NewCallListContact>,
}

/// Whether a contact was added to a call campaign, or why not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum CallListVerdict {
    /// The contact was added.
    Added,
    /// The campaign already has the number.
    Duplicate,
    /// The number is not a complete phone number.
    InvalidNumber,
    /// The voice line may not dial the number.
    NotAllowed,
    /// The number is on the do-not-call list.
    DoNotCall,
    /// The time zone is not an IANA name.
    InvalidTimeZone,
    /// The name and values are too long.
    TooLong,
    /// The campaign has 20,000 contacts.
    ListFull,
}

/// The result of adding contacts to a call campaign.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct CallListAdded {
    /// One result for each contact of the request, in the same order.
    pub results: Vec<CallListVerdict>,
}

/// A page of a call campaign's contacts.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct CallListPage {
    /// The contacts, by status and then by `at_ms`.
    pub items: Vec<CallListContact>,
    /// The `after` value for the next page, or `null` on the last page.
    pub next: Option<String>,
}

/// The number of a call campaign's contacts with each status.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct CallListProgress {
    /// The contacts who are waiting for a call.
    pub pending: usize,
    /// The contacts whom agents are previewing or calling.
    pub reserved: usize,
    /// The contacts who were reached.
    pub completed: usize,
    /// The contacts who could not be reached.
    pub unreachable: usize,
    /// The contacts who must not be called.
    pub excluded: usize,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct CallListParams {
    /// Lists only the contacts with this status.
    status: Option<CallListStatus>,
    /// The `next` value of the previous page.
    after: Option<String>,
    /// The maximum number of contacts.
    #[param(minimum = 1, maximum = 500)]
    limit: Option<usize>,
}

/// Adds contacts to a call campaign.
///
/// A number appears only once in a campaign, so the request can be repeated.
///
/// # Errors
/// Returns `unknown_campaign` if the campaign does not exist, and `outbound_unavailable` if its voice line has no
/// `outbound` settings.
#[utoipa::path(
    post, path = "/v1/call-campaigns/{campaign}/contacts", tag = "channels", request_body = CallListAddition,
    params(("campaign" = String, Path, description = "The name of the call campaign.")),
    responses((status = 200, body = CallListAdded)),
    extensions(("x-permission" = json!("campaigns:send")), ("x-audit" = json!("always: add_campaign_contacts")))
)]
async fn add_campaign_contacts(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(name): PathParams<String>,
    JsonBody(body): JsonBody<CallListAddition, ADDITION_MAX_BYTES>,
) -> Reply<CallListAdded> {
    let list = CallList::load(&state, identity.tenant, &name).await?;
    state.audit_change(&identity, "add_campaign_contacts", &name).await?;
    let results = retry_on_conflict(|| add(&list, &body.contacts)).await?;
    Ok(axum::Json(CallListAdded { results }))
}

async fn add(list: &CallList, contacts: &[NewCallListContact]) -> Result<Vec<CallListVerdict>, Problem> {
    let line = load_line(&list.state, list.tenant, &list.settings.line).await?.settings;
    let keys = NumberKeys::load(&list.store).await?;
    let size = list
        .store
        .keys(CONTACTS, KeyRange::prefix(prefix_of(&list.name)))
        .await?
        .len();
    let mut checked = Vec::new();
    for some in contacts.chunks(CONCURRENT_LOOKUPS) {
        checked.extend(try_join_all(some.iter().map(|new| check(list, &line, &keys, new))).await?);
    }
    let (mut batch, mut results, mut added, at_ms) = (Batch::default(), Vec::new(), BTreeSet::new(), now_ms());
    for (order, contact) in checked.into_iter().enumerate() {
        results.push(match contact {
            Err(verdict) => verdict,
            Ok(contact) if added.contains(&contact.id) => CallListVerdict::Duplicate,
            Ok(_) if size + added.len() >= CONTACTS_MAX => CallListVerdict::ListFull,
            Ok(contact) => {
                added.insert(contact.id.clone());
                let entry = Entry {
                    campaign: list.name.clone(),
                    contact: CallListContact { at_ms, ..contact },
                    order,
                    ..Entry::default()
                };
                entry.insert(&mut batch);
                CallListVerdict::Added
            }
        });
    }
    if !added.is_empty() {
        list.store.commit(batch).await?;
    }
    Ok(results)
}

/// Returns the contact to store, or the reason to leave it out.
async fn check(
    list: &CallList,
    line: &VoiceLine,
    keys: &NumberKeys,
    new: &NewCallListContact,
) -> Result<Result<CallListContact, CallListVerdict>, Problem> {
    let Ok(number) = parse(&line.country, &new.number) else {
        return Ok(Err(CallListVerdict::InvalidNumber));
    };
    let id = keys.of(&number);
    let details = new.values.keys().chain(new.values.values()).chain(&new.name);
    Ok(if !line.may_dial(&number) {
        Err(CallListVerdict::NotAllowed)
    } else if !new.time_zone.as_deref().is_none_or(is_time_zone) {
        Err(CallListVerdict::InvalidTimeZone)
    } else if details.map(String::len).sum::<usize>() > DETAILS_MAX_BYTES {
        Err(CallListVerdict::TooLong)
    } else if list.store.version(DO_NOT_CALL, &id).await? > 0 {
        Err(CallListVerdict::DoNotCall)
    } else if list.get(&id).await?.is_some() {
        Err(CallListVerdict::Duplicate)
    } else {
        let owner = owner_of(&list.state, list.tenant, &number).await?;
        let time_zone = new.time_zone.as_deref().or(owner.as_ref().and_then(time_zone_of));
        Ok(CallListContact {
            id,
            number,
            name: new.name.clone(),
            time_zone: time_zone.map(str::to_owned),
            values: new.values.clone(),
            ..CallListContact::default()
        })
    })
}

/// Lists the contacts of a call campaign with their outcomes.
///
/// A contact whose status changes between two pages can be missed or repeated.
///
/// # Errors
/// Returns `unknown_campaign` if the campaign does not exist.
#[utoipa::path(
    get, path = "/v1/call-campaigns/{campaign}/contacts", tag = "channels",
    params(("campaign" = String, Path, description = "The name of the call campaign."), CallListParams),
    responses((status = 200, body = CallListPage)),
    extensions(("x-permission" = json!("campaigns:send")), ("x-audit" = json!("read: read_call_list")))
)]
async fn list_campaign_contacts(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(name): PathParams<String>,
    QueryParams(params): QueryParams<CallListParams>,
) -> Reply<CallListPage> {
    let limit = page_limit(params.limit, PAGE_MAX)?;
    let list = CallList::load(&state, identity.tenant, &name).await?;
    let prefix = params.status.map_or_else(|| prefix_of(&name), |it| it.prefix(&name));
    let range = KeyRange::prefix(prefix).after(params.after.unwrap_or_default());
    let found = list.store.list(CONTACTS, range, limit).await?;
    Ok(axum::Json(CallListPage {
        next: found.last().filter(|_| found.len() == limit).map(|it| it.key.clone()),
        items: found.into_iter().map(|it| it.value.contact).collect(),
    }))
}

/// Counts the contacts of a call campaign by status.
///
/// # Errors
/// Returns `unknown_campaign` if the campaign does not exist.
#[utoipa::path(
    get, path = "/v1/call-campaigns/{campaign}/progress", tag = "channels",
    params(("campaign" = String, Path, description = "The name of the call campaign.")),
    responses((status = 200, body = CallListProgress)),
    extensions(("x-permission" = json!("campaigns:send")), ("x-audit" = json!("none")))
)]
async fn campaign_progress(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(name): PathParams<String>,
) -> Reply<CallListProgress> {
    let list = CallList::load(&state, identity.tenant, &name).await?;
    let keys = list.store.keys(CONTACTS, KeyRange::prefix(prefix_of(&name))).await?;
    let count = |status: CallListStatus| {
        let prefix = status.prefix(&name);
        keys.iter().filter(|(key, _)| key.starts_with(&prefix)).count()
    };
    Ok(axum::Json(CallListProgress {
        pending: count(CallListStatus::Pending),
        reserved: count(CallListStatus::Reserved),
        completed: count(CallListStatus::Completed),
        unreachable: count(CallListStatus::Unreachable),
        excluded: count(CallListStatus::Excluded),
    }))
}

/// Removes a contact from a call campaign.
///
/// A call in progress continues.
///
/// # Errors
/// Returns `unknown_campaign` if the campaign does not exist.
#[utoipa::path(
    delete, path = "/v1/call-campaigns/{campaign}/contacts/{entry}", tag = "channels",
    params(("campaign" = String, Path, description = "The name of the call campaign."), ("entry" = String, Path, description = "The `id` of the campaign's contact.")),
    responses((status = 204)),
    extensions(("x-permission" = json!("campaigns:send")), ("x-audit" = json!("always: remove_campaign_contact")))
)]
async fn remove_campaign_contact(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams((name, id)): PathParams<(String, String)>,
) -> Result<StatusCode, Problem> {
    let list = CallList::load(&state, identity.tenant, &name).await?;
    state.audit_change(&identity, "remove_campaign_contact", &name).await?;
    remove_at(&list.store, &format!("{id}/{name}")).await?;
    Ok(StatusCode::NO_CONTENT)
}
