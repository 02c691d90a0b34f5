//! Click to call.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::StatusCode;
use engine::executor::list_resources;
use engine::http::caller::Staff;
use engine::http::input::JsonBody;
use engine::query::customers::Profile;
use engine::service::commands::Start;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::service::scope;
use engine::{AppState, Reply, query, routes};
use policy::resources::{Resource, VoiceLine};
use protocol::access::{Identity, IdentityKind};
use routing::command::Value;
use routing::conversation::channels::{DIAL_STATUS, TELEPHONE_LINE};
use routing::ids::{Channel, ConversationId, CustomerId, QueueId, TenantId};
use routing::settings::Classification;
use runtime::clock::{new_id, now_ms};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::calls::dialing::{CALLEE, DialStatus};
use crate::calls::{AuthenticatedLine, CHANNEL, DIALED, PHONE};
use crate::{bridges, destinations};

/// The attribute that holds the name of a call's campaign.
const CAMPAIGN: &str = protocol::attribute::reserved::CALL_CAMPAIGN;

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(place_call))
        .routes(routes!(list_caller_ids))
}

/// A request to call a phone number.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewCall {
    /// The number, in international format or as it is dialed in the voice line's country.
    #[schema(min_length = 1, max_length = 64, example = "+819012345678")]
    pub number: String,
    /// The contact to whom the call belongs. Defaults to the contact who has the number.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 256)]
    pub customer: Option<String>,
    /// The queue to which the call belongs, which decides the caller ID. Defaults to that of the agent's first caller
    /// ID.
    #[serde(default)]
    pub queue: Option<QueueId>,
    /// The name of the voice line. Defaults to that of the queue's first caller ID.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 64)]
    pub line: Option<String>,
}

/// A queue and voice line from which an agent can call.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct CallerIdOption {
    /// The queue.
    pub queue: QueueId,
    /// The name of the queue.
    pub queue_name: String,
    /// The name of the voice line.
    pub line: String,
    /// The number that the called party sees.
    pub caller_id: String,
}

/// The caller IDs that an agent can use.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct CallerIdOptions {
    /// The options. Queues that have their own caller ID come first.
    pub items: Vec<CallerIdOption>,
}

/// Returns the tenant's resources of one kind by name.
pub(super) async fn resources<T: Resource>(state: &AppState, tenant: TenantId) -> Result<BTreeMap<String, T>, Problem> {
    let mut all = BTreeMap::new();
    for stored in list_resources(&*state.backend, tenant, T::KIND).await? {
        if let Some(body) = &stored.body {
            all.insert(
                stored.resource.name,
                serde_json::from_str(body).map_err(|_| Problem::internal())?,
            );
        }
    }
    Ok(all)
}

/// Returns whether `identity` is an agent who handles calls and is a member of `queue`.
pub(super) fn calls_for(identity: &Identity, queue: QueueId) -> bool {
    matches!(&identity.who, IdentityKind::Agent { settings, .. }
        if settings.queues.contains_key(&queue) && settings.capacity.serves(&Channel(CHANNEL.to_owned())))
}

async fn caller_ids(state: &AppState, identity: &Identity) -> Result<Vec<CallerIdOption>, Problem> {
    let mut queues = state.query(identity.tenant, query::Queues).await?;
    queues.retain(|queue| calls_for(identity, queue.queue));
    queues.sort_by(|a, b| a.settings.name.cmp(&b.settings.name));
    let mut options = Vec::new();
    for (name, line) in resources::<VoiceLine>(state, identity.tenant).await? {
        let Some(outbound) = line.outbound else { continue };
        for queue in &queues {
            let own = outbound.queue_caller_id(queue.queue);
            let option = CallerIdOption {
                queue: queue.queue,
                queue_name: queue.settings.name.clone(),
                line: name.clone(),
                caller_id: own.unwrap_or(&outbound.caller_id).to_owned(),
            };
            options.push((own.is_none(), option));
        }
    }
    options.sort_by_key(|(is_shared, _)| *is_shared);
    Ok(options.into_iter().map(|(_, option)| option).collect())
}

/// Lists the caller IDs that the agent can use.
///
/// The list is empty if the agent does not handle calls, or if no voice line has `outbound` settings.
#[utoipa::path(
    get, path = "/v1/caller-ids", tag = "conversations",
    responses((status = 200, body = CallerIdOptions)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn list_caller_ids(State(state): State<AppState>, Staff(identity): Staff) -> Reply<CallerIdOptions> {
    let items = caller_ids(&state, &identity).await?;
    Ok(axum::Json(CallerIdOptions { items }))
}

/// Places a phone call.
///
/// The call is a new conversation that is assigned to the agent. The agent's phone is connected first, and then the
/// number is dialed. The attribute `token.dial_status` reports the progress.
///
/// # Errors
/// Returns `invalid_phone_number`, `phone_number_not_allowed`, `do_not_call` or `outside_calling_hours` if the number
/// cannot be called. Returns `outbound_unavailable` if the agent has no such caller ID, `no_capacity` if the agent is
/// busy, `already_exists` if the contact is being called, and `bridge_unavailable` if the line is down.
#[utoipa::path(
    post, path = "/v1/calls", tag = "conversations", request_body = NewCall,
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn place_call(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    JsonBody(call): JsonBody<NewCall>,
) -> Reply<ReceiptBody> {
    let fits = |it: &CallerIdOption| {
        call.queue.is_none_or(|queue| queue == it.queue) && call.line.as_ref().is_none_or(|line| *line == it.line)
    };
    let from = caller_ids(&state, &identity)
        .await?
        .into_iter()
        .find(fits)
        .ok_or_else(unavailable)?;
    let line = load_line(&state, identity.tenant, &from.line).await?;
    let number = destinations::parse(&line.settings.country, &call.number)?;
    let owner = owner_of(&state, identity.tenant, &number).await?;
    let contact = match call.customer {
        Some(customer) => Some(scope::visible_contact(&*state.backend, &identity, CustomerId(customer)).await?),
        None => if_visible(&state, &identity, owner.as_ref()).await?,
    };
    let dial = Dial {
        conversation: ConversationId(new_id()),
        number: &number,
        // The agent can name any contact, so only the number's owner determines the calling hours.
        time_zone: owner.as_ref().and_then(time_zone_of),
        contact: contact.as_ref(),
        queue: from.queue,
        campaign: None,
    };
    dial.start(&line, &identity, key).await
}

fn unavailable() -> Problem {
    let detail = "outbound calls require a voice line with `outbound` settings, and an agent who handles the `voice` \
                  channel and is a member of the call's queue";
    Problem::unprocessable("outbound_unavailable", detail)
}

/// Loads a voice line on which agents can dial out.
pub(super) async fn load_line(state: &AppState, tenant: TenantId, name: &str) -> Result<AuthenticatedLine, Problem> {
    let settings: Option<VoiceLine> = state.resource(tenant, name).await?;
    Ok(AuthenticatedLine {
        state: state.clone(),
        tenant,
        name: name.to_owned(),
        settings: settings
            .filter(|line| line.outbound.is_some())
            .ok_or_else(unavailable)?,
        fence: None,
    })
}

/// Returns the contact who has an E.164 number as a verified address.
pub(super) async fn owner_of(state: &AppState, tenant: TenantId, number: &str) -> Result<Option<Profile>, Problem> {
    for channel in [CHANNEL, "sms"] {
        let (channel, address) = (Channel(channel.to_owned()), number.to_owned());
        let owners = state
            .query(tenant, query::ContactsByAddress { channel, address })
            .await?;
        if let Some(owner) = owners.into_iter().next() {
            return Ok(Some(owner));
        }
    }
    Ok(None)
}

/// Returns a number's owner if the agent sees them. Dialing must not give access to a contact outside the agent's scope.
pub(super) async fn if_visible(
    state: &AppState,
    agent: &Identity,
    owner: Option<&Profile>,
) -> Result<Option<Profile>, Problem> {
    let Some(owner) = owner else { return Ok(None) };
    match scope::visible_contact(&*state.backend, agent, owner.customer.clone()).await {
        Err(problem) if problem.status == 404 => Ok(None),
        found => found.map(Some),
    }
}

pub(super) fn is_time_zone(name: &str) -> bool {
    policy::time_zones::current().get(name).is_some()
}

/// Returns the contact's `time_zone` field, if it is an IANA name.
pub(super) fn time_zone_of(contact: &Profile) -> Option<&str> {
    contact.text("time_zone").filter(|zone| is_time_zone(zone))
}

/// An outbound call that has not been checked yet.
pub(super) struct Dial<'a> {
    pub conversation: ConversationId,
    pub number: &'a str,
    pub time_zone: Option<&'a str>,
    pub contact: Option<&'a Profile>,
    pub queue: QueueId,
    pub campaign: Option<&'a str>,
}

impl Dial<'_> {
    /// Checks that the number may be called now, and starts the conversation.
    pub(super) async fn start(self, line: &AuthenticatedLine, agent: &Identity, key: RequestKey) -> Reply<ReceiptBody> {
        let (state, tenant) = (&line.state, line.tenant);
        let outbound = line.settings.outbound.as_ref().ok_or_else(unavailable)?;
        let number = destinations::check_for_agent(&state.records(tenant), &line.settings, self.number).await?;
        if let Some((zone, wait_ms)) = destinations::closed_zone(&line.settings, &number, self.time_zone, now_ms()) {
            let detail = format!(
                "the calling hours in {zone} begin in {} minutes",
                wait_ms.div_ceil(60_000)
            );
            return Err(Problem::new(StatusCode::CONFLICT, "outside_calling_hours", detail));
        }
        bridges::require_ready(state, tenant, &line.name).await?;
        let call = self.conversation.to_string();
        destinations::count_call(state, tenant, (&line.name, &line.settings), &call).await?;
        // An anonymous visitor can type any number, and their token would give access to the recording.
        let customer = match self.contact.and_then(|it| it.ids().find(|id| !id.is_visitor())) {
            Some(customer) => customer.clone(),
            None => line.customer(&number).await?,
        };
        let mut start = Start::new(agent, customer, Channel(CHANNEL.to_owned()), Default::default(), None)?;
        let texts = [
            (TELEPHONE_LINE, line.name.as_str()),
            (
                DIALED,
                outbound.queue_caller_id(self.queue).unwrap_or(&outbound.caller_id),
            ),
            (PHONE, &number),
            (CALLEE, &number),
        ];
        start.conversation = self.conversation;
        start.attributes = (texts.into_iter().chain(self.campaign.map(|name| (CAMPAIGN, name))))
            .map(|(name, text)| (name.to_owned(), Value::Text(text.to_owned())))
            .chain([(DIAL_STATUS.to_owned(), DialStatus::Connecting.value())])
            .collect();
        start.set_company(state.query(tenant, start.company_query()).await?);
        let classification = Classification {
            queues: vec![self.queue],
            priority: routing::limits::PRIORITY_DEFAULT,
            ..Classification::default()
        };
        state.submit(agent, key, start.command(classification)).await
    }
}
