//! Starting, listing and reading conversations, and why they are where they are.

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams, QueryParams, page_limit};
use engine::query::{self, ConversationFilter, is_full};
use engine::service::addresses::Destination;
use engine::service::availability::{Availability, prospect};
use engine::service::commands::Start;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply};
use policy::rules::RoutingOverrides;
use protocol::access::{Action, Identity, IdentityKind};
use protocol::attribute::{AttributeOrNull, Attributes, without_nulls};
use protocol::conversation::{Conversation, ConversationPage};
use protocol::frames::{ScheduledFor, Text, web_chat};
use protocol::limits::PAGE_MAX;
use routing::event::{ConversationView, Phase};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, QueueId};
use routing::limits::CUSTOMER_MAX_BYTES;
use routing::settings::Requirement;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::model::explanation::ExplanationResponse;
use crate::tags;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(start, list))
        .routes(routes!(availability))
        .routes(routes!(get))
        .routes(routes!(why))
}

/// A new conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StartBody {
    /// By which channel; `web_chat` unless given.
    #[schema(example = "web_chat")]
    pub channel: Option<String>,
    /// For staff, and needed from them: on whose behalf.
    #[schema(min_length = 1, max_length = 128)]
    pub customer: Option<String>,
    /// What the rules look at, and agents see.
    #[serde(default, deserialize_with = "without_nulls")]
    #[schema(value_type = std::collections::BTreeMap<String, AttributeOrNull>)]
    pub attributes: Attributes,
    /// For staff: tags that it has from the start, also for the rules.
    #[serde(default)]
    #[schema(max_items = 64)]
    pub tags: Vec<String>,
    /// The first message, of whoever starts it: what staff begins with is shown as theirs.
    pub message: Option<Text>,
    /// For staff: where messages are sent. Only needed if the channel and the customer do not determine it.
    pub to: Option<Destination>,
    /// Skills needed, beside those of the rule that matches.
    #[serde(default)]
    #[schema(max_items = 16)]
    pub required: Vec<Requirement>,
    /// Skills wished, beside those of the rule that matches.
    #[serde(default)]
    #[schema(max_items = 16)]
    pub preferred: Vec<Requirement>,
    /// For staff: instead of that of the rule; 0–9, 9 first.
    #[schema(maximum = 9)]
    pub priority: Option<u8>,
    /// For staff: instead of those of the rule; the first that admits it takes it.
    #[serde(default)]
    pub queues: Vec<QueueId>,
    /// Begins to wait later.
    pub schedule: Option<ScheduledFor>,
    /// Where the customer can be called back; who waits for a call need not stay connected.
    #[schema(min_length = 1, max_length = 512)]
    pub callback: Option<String>,
}

/// A conversation that has begun.
#[derive(Debug, Serialize, ToSchema)]
pub struct StartConversationResponse {
    /// The acknowledgement; `receipt.conversation` is the id.
    pub receipt: ReceiptBody,
    /// The conversation, when it could be read and the caller may see it.
    pub conversation: Option<Conversation>,
}

/// Starts a conversation. The tenant's rules say where it waits. A repeat with the same key gives the first one. A customer who has as
/// many open on the channel as the tenant allows (one, unless set) goes on with the newest: it gets the message.
///
/// If staff start it on a channel other than `web_chat`, its messages are sent through a channel account (see `to`). A request without a
/// route is refused with 422 `no_channel_account`, `ambiguous_channel_account`, `no_address`, `ambiguous_address` or `invalid_address`, or
/// with 409 `channel_paused` or `address_in_use`.
#[utoipa::path(
    post, path = "/v1/conversations", tag = "conversations", request_body = StartBody,
    responses(
        (status = 201, body = StartConversationResponse, headers(("Location" = String))),
        (status = 200, description = "Nothing began: the customer goes on with the one that is open.", body = StartConversationResponse,
            headers(("Location" = String)))
    )
)]
pub async fn start(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    JsonBody(body): JsonBody<StartBody>,
) -> Result<Response, Problem> {
    let customer = on_behalf_of(&identity, body.customer)?;
    if identity.customer().is_some() {
        reject_staff_only_field(body.priority.is_some(), "/priority")?;
        reject_staff_only_field(!body.queues.is_empty(), "/queues")?;
        reject_staff_only_field(!body.tags.is_empty(), "/tags")?;
        reject_staff_only_field(body.to.is_some(), "/to")?;
    }
    let channel = body.channel.map_or_else(web_chat, Channel);
    let mut start = Start::new(&identity, customer, channel, body.attributes, body.schedule)?;
    start.tags = tags::validate_tags(&state, identity.tenant, body.tags, "/tags").await?;
    let mut start = Start {
        message: body.message,
        callback: body.callback,
        ..start
    };
    let recipient = match identity.customer() {
        Some(_) => None,
        None => {
            state
                .channel_drivers()
                .resolve_recipient(&state, identity.tenant, &mut start, body.to.unwrap_or_default())
                .await?
        }
    };
    let wishes = RoutingOverrides {
        queues: body.queues,
        priority: body.priority,
        required: body.required,
        preferred: body.preferred,
        preferred_agent: None,
    };
    let classification = state.classify(&identity, &mut start, &wishes).await?;
    let conversation = start.conversation;
    let command = match recipient {
        Some(recipient) => {
            let to = state
                .channel_drivers()
                .register_recipient(&state, &identity, &start, recipient)
                .await?;
            start.outbound_command(classification, to)
        }
        None => start.command(classification),
    };
    let axum::Json(receipt) = state.submit(&identity, key, command).await?;
    // The receipt says which: after a repeat it is not the one proposed now.
    let id = receipt.conversation.ok_or_else(Problem::internal)?;
    let status = match id == conversation || receipt.repeated {
        true => StatusCode::CREATED,
        false => StatusCode::OK,
    };
    let view = state
        .view(identity.tenant, id)
        .await
        .ok()
        .filter(|view| identity.may_see(view));
    let conversation = view.map(|view| state.render_conversation(&identity, &view));
    let location = [(header::LOCATION, format!("/v1/conversations/{id}"))];
    Ok((
        status,
        location,
        axum::Json(StartConversationResponse { receipt, conversation }),
    )
        .into_response())
}

fn on_behalf_of(identity: &Identity, given: Option<String>) -> Result<CustomerId, Problem> {
    match (identity.customer(), given) {
        (Some(own), None) => Ok(own.clone()),
        (Some(own), Some(given)) if own.0 == given => Ok(own.clone()),
        (Some(_), Some(_)) => Err(Problem::forbidden("a customer starts only their own conversations").at("/customer")),
        (None, None) => Err(Problem::invalid("missing_field", "/customer", "on whose behalf?")),
        (None, Some(given)) if given.is_empty() || given.len() > CUSTOMER_MAX_BYTES => {
            let detail = format!("a customer's name has 1 to {CUSTOMER_MAX_BYTES} bytes");
            Err(Problem::invalid("invalid", "/customer", detail))
        }
        (None, Some(given)) => Ok(CustomerId(given)),
    }
}

fn reject_staff_only_field(given: bool, pointer: &str) -> Result<(), Problem> {
    match given {
        true => Err(Problem::forbidden("this is for staff to say").at(pointer)),
        false => Ok(()),
    }
}

/// What a customer would begin with.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct AvailabilityParams {
    /// By which channel; `web_chat` unless given.
    pub channel: Option<String>,
    /// What the rules look at, as a JSON object: `{"language": "ja"}`.
    pub attributes: Option<String>,
}

/// Whether anybody is there for the caller, before a conversation begins.
#[utoipa::path(
    get, path = "/v1/availability", tag = "conversations", params(AvailabilityParams),
    responses((status = 200, body = Availability))
)]
pub async fn availability(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(intent): QueryParams<AvailabilityParams>,
) -> Reply<Availability> {
    let attributes: Attributes = match &intent.attributes {
        Some(given) => serde_json::from_str(given)
            .map_err(|why| Problem::bad_request("bad_parameter", format!("attributes: a JSON object, {why}")))?,
        None => Attributes::new(),
    };
    let channel = intent.channel.map_or_else(web_chat, Channel);
    prospect(&state, &identity, channel, attributes).await.map(axum::Json)
}

/// Which conversations.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ConversationListParams {
    /// Waiting or offered in this queue. For agents of the queue, and supervisors.
    pub queue: Option<QueueId>,
    /// Of this agent. For supervisors.
    pub agent: Option<AgentId>,
    /// Of this customer. For supervisors.
    pub customer: Option<String>,
    /// `next_cursor` of the page before.
    pub cursor: Option<ConversationId>,
    /// Rows, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

impl ConversationListParams {
    /// The one filter that is given.
    pub fn filter(&self) -> Result<Option<ConversationFilter>, Problem> {
        match (self.queue, self.agent, &self.customer) {
            (None, None, None) => Ok(None),
            (Some(queue), None, None) => Ok(Some(ConversationFilter::Queue(queue))),
            (None, Some(agent), None) => Ok(Some(ConversationFilter::Agent(agent))),
            (None, None, Some(customer)) => Ok(Some(ConversationFilter::Customer(CustomerId(customer.clone())))),
            _ => Err(Problem::bad_request(
                "bad_parameter",
                "at most one of queue, agent and customer",
            )),
        }
    }
}

/// A page of what the caller may see.
pub async fn page(
    state: &AppState,
    identity: &Identity,
    filter: ConversationFilter,
    wanted: &ConversationListParams,
) -> Reply<ConversationPage> {
    let limit = page_limit(wanted.limit, PAGE_MAX)?;
    let after = wanted.cursor;
    let views = state
        .query(identity.tenant, query::Conversations { filter, after, limit })
        .await?;
    let next = views.last().filter(|_| is_full(&views, limit));
    Ok(axum::Json(ConversationPage {
        next_cursor: next.map(|view| view.conversation.to_string()),
        conversations: visible_views(state, &views, identity),
    }))
}

/// Those that the caller may see, as they may see them.
pub fn visible_views(state: &AppState, views: &[ConversationView], identity: &Identity) -> Vec<Conversation> {
    views
        .iter()
        .filter(|view| identity.may_see(view))
        .map(|view| state.render_conversation(identity, view))
        .collect()
}

/// Conversations: a customer's own; an agent's desk, or what waits in one of their queues; for supervisors any.
#[utoipa::path(
    get, path = "/v1/conversations", tag = "conversations", params(ConversationListParams),
    responses((status = 200, body = ConversationPage))
)]
pub async fn list(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(wanted): QueryParams<ConversationListParams>,
) -> Reply<ConversationPage> {
    let filter = match (&identity.who, wanted.filter()?) {
        (IdentityKind::Customer(customer), None) => ConversationFilter::Customer(customer.clone()),
        (IdentityKind::Customer(_), Some(_)) => {
            return Err(Problem::forbidden("customers list only their own conversations"));
        }
        (IdentityKind::Agent { agent, .. }, None) => ConversationFilter::Agent(*agent),
        (IdentityKind::Agent { settings, .. }, Some(ConversationFilter::Queue(queue)))
            if settings.queues.contains_key(&queue) =>
        {
            ConversationFilter::Queue(queue)
        }
        (IdentityKind::Agent { .. }, Some(_)) => {
            return Err(Problem::forbidden(
                "an agent lists their own conversations and those of their queues",
            ));
        }
        (_, filter) => filter.unwrap_or(ConversationFilter::All),
    };
    page(&state, &identity, filter, &wanted).await
}

/// One conversation; as long as it waits, with its position and how long it will wait.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}", tag = "conversations",
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = Conversation))
)]
pub async fn get(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<Conversation> {
    detailed_view(&state, &identity, conversation).await
}

/// One conversation, and where it stands as long as it waits.
pub async fn detailed_view(state: &AppState, identity: &Identity, conversation: ConversationId) -> Reply<Conversation> {
    let view = state.authorize(identity, Action::Read, conversation).await?;
    let mut shown = state.render_conversation(identity, &view);
    if view.phase == Phase::Waiting {
        // Not told of it is better than not told of the conversation.
        if let Ok(place) = state
            .query(identity.tenant, query::QueuePosition { conversation })
            .await
        {
            shown.waiting = place.map(Into::into);
        }
    }
    Ok(axum::Json(shown))
}

/// Of whom one asks.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ExplanationParams {
    /// Why not this agent?
    pub agent: Option<AgentId>,
}

/// Why it went to whom it went, or why it still waits. For staff.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/explanation", tag = "conversations",
    params(("conversation" = String, Path, description = "`conv_…`"), ExplanationParams),
    responses((status = 200, body = ExplanationResponse))
)]
pub async fn why(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    QueryParams(ExplanationParams { agent }): QueryParams<ExplanationParams>,
) -> Reply<ExplanationResponse> {
    explain_routing(&state, &identity, conversation, agent).await
}

/// Why, for agents and administrators.
pub async fn explain_routing(
    state: &AppState,
    identity: &Identity,
    conversation: ConversationId,
    agent: Option<AgentId>,
) -> Reply<ExplanationResponse> {
    state.authorize(identity, Action::Why, conversation).await?;
    let why = state
        .query(identity.tenant, query::Explain { conversation, agent })
        .await?;
    Ok(axum::Json(why.into()))
}
