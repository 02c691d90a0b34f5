//! Routes that start, list and retrieve conversations, and explain how they were routed.

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, QueryParams, page_limit};
use engine::http::tenant_routes::PathId;
use engine::query::{self, ConversationFilter};
use engine::service::abuse;
use engine::service::addresses::Destination;
use engine::service::availability::{Availability, prospect};
use engine::service::commands::{Start, on_behalf_of, readable};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::service::scope;
use engine::service::tags;
use engine::{AppState, Reply, routes};
use policy::rules::RoutingOverrides;
use protocol::access::{Action, Identity, IdentityKind, permit};
use protocol::attribute::origin::unprefixed;
use protocol::attribute::{AttributeOrNull, Attributes, without_nulls};
use protocol::conversation::{Conversation, ConversationPage};
use protocol::frames::{ScheduledFor, Text, web_chat};
use protocol::limits::PAGE_MAX;
use routing::conversation::channels::SUBJECT;
use routing::event::{ConversationView, Phase};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, QueueId};
use routing::settings::Requirement;
use runtime::budgets::Budget;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::conversation_list::{ConversationListParams, staff_page, with_summary};
use crate::model::explanation::ExplanationResponse;

/// Returns the routes that start, list and retrieve conversations.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(start, list))
        .routes(routes!(availability))
        .routes(routes!(get))
        .routes(routes!(why))
}

/// The parameters for starting a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StartBody {
    /// The channel of the conversation. Defaults to `web_chat`.
    #[schema(example = "web_chat")]
    pub channel: Option<String>,
    /// The ID of the customer. Customers can omit it. Staff can omit it if they set `to.address`, which selects the
    /// contact with that verified address, or else a new contact.
    #[schema(min_length = 1, max_length = 128)]
    pub customer: Option<String>,
    /// Custom attributes, which routing rules can evaluate and agents can see.
    #[serde(default, deserialize_with = "without_nulls")]
    #[schema(value_type = std::collections::BTreeMap<String, AttributeOrNull>)]
    pub attributes: Attributes,
    /// The conversation's initial tags, which routing rules can evaluate. Staff only.
    #[serde(default)]
    #[schema(max_items = 64)]
    pub tags: Vec<String>,
    /// The first message. It is attributed to the caller, whether that is the customer or a staff member.
    pub message: Option<Text>,
    /// An internal note to start with instead of `message`, for example about a call, a visit or a task. The customer
    /// cannot see the conversation and is sent nothing until staff reply. A person who starts it becomes its assignee.
    /// It cannot be combined with `schedule` or `callback`, and needs log version 2. Staff only.
    pub note: Option<Text>,
    /// Where to send outbound messages. Required only if the destination cannot be inferred from the channel and the
    /// customer. Staff only.
    pub to: Option<Destination>,
    /// Skills that an agent must have to receive the conversation. These are added to the skills that the routing rule
    /// requires.
    #[serde(default)]
    #[schema(max_items = 16)]
    pub required: Vec<Requirement>,
    /// Skills that make an agent a better match but are not mandatory. These are added to the routing rule's preferred
    /// skills.
    #[serde(default)]
    #[schema(max_items = 16)]
    pub preferred: Vec<Requirement>,
    /// The priority, from 0 (lowest) to 9 (highest). It overrides the routing rule's priority. Staff only.
    #[schema(maximum = 9)]
    pub priority: Option<u8>,
    /// The queues to try in order, instead of the routing rule's queues. The conversation enters the first one that
    /// admits it. Staff only.
    #[serde(default)]
    #[schema(max_items = 8)]
    pub queues: Vec<QueueId>,
    /// When the conversation should enter its queue. If omitted, it enters immediately.
    pub schedule: Option<ScheduledFor>,
    /// A phone number for calling the customer back. If set, the customer does not need to stay connected while
    /// waiting. A customer can give only a number that matches a voice line's `allowed_destinations`.
    #[schema(min_length = 1, max_length = 512)]
    pub callback: Option<String>,
}

/// The result of starting a conversation.
#[derive(Debug, Serialize, ToSchema)]
pub struct StartConversationResponse {
    /// The ID of the conversation.
    pub id: ConversationId,
    /// The acknowledgment of the request.
    pub receipt: ReceiptBody,
    /// The conversation. `null` if it could not be read or is not visible to the caller.
    pub conversation: Option<Conversation>,
}

/// Starts a conversation.
///
/// The tenant's routing rules select the queue. A retry with the same `Idempotency-Key` returns the original
/// conversation.
///
/// Each tenant limits how many open conversations a customer can have per channel (one by default). At the limit, the
/// message is added to the customer's newest conversation instead of starting another.
///
/// If staff start a conversation on a channel other than `web_chat`, its messages are sent through a channel account.
/// See the `to` field.
///
/// # Errors
/// Returns `no_queue` if the rules select no queue, and `queue_full` or `queue_closed` if no queue admits the
/// conversation. Returns `forbidden` if a customer sets a staff-only field, `missing_field` if staff omit both `customer`
/// and `to.address`, and `unknown_tag` if a tag is not defined.
/// Returns `unknown_customer` if the contact exists but is hidden from you.
///
/// If the sender or recipient of outbound messages cannot be determined, returns `no_channel_account`,
/// `ambiguous_channel_account`, `no_address`, `ambiguous_address` or `invalid_address` with status 422. Returns
/// `channel_paused` or `address_in_use` with status 409 if the channel or address is unavailable.
#[utoipa::path(
    post, path = "/v1/conversations", tag = "conversations", request_body = StartBody,
    responses(
        (status = 201, body = StartConversationResponse, headers(("Location" = String))),
        (status = 200, description = "No conversation was created. The customer's open conversation continues.", body = StartConversationResponse,
            headers(("Location" = String)))
    ),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:write")),
        ("x-audit" = json!("sometimes: add_address"))
    )
)]
pub async fn start(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    JsonBody(body): JsonBody<StartBody>,
) -> Result<Response, Problem> {
    let channel = body.channel.map_or_else(web_chat, Channel);
    let mut customer = body.customer.map(CustomerId);
    if let (None, Some(to)) = (identity.customer(), &body.to) {
        customer = state
            .channel_drivers()
            .choose_customer(&state, &identity, &channel, customer, to)
            .await?;
    }
    let customer = on_behalf_of(&identity, customer.map(|id| id.0))?;
    if identity.customer().is_some() {
        reject_staff_only_field(body.priority.is_some(), "/priority")?;
        reject_staff_only_field(!body.queues.is_empty(), "/queues")?;
        reject_staff_only_field(!body.tags.is_empty(), "/tags")?;
        reject_staff_only_field(body.to.is_some(), "/to")?;
        reject_staff_only_field(body.note.is_some(), "/note")?;
    }
    if body.note.is_some() && (body.message.is_some() || body.schedule.is_some() || body.callback.is_some()) {
        let detail = "`note` cannot be combined with `message`, `schedule` or `callback`";
        return Err(Problem::invalid("invalid_value", "/note", detail));
    }
    abuse::charge(Budget::Conversations)?;
    if let Some(typed) = &body.callback {
        state.check_callback(&identity, typed).await?;
    }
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
            // This comes first, because the recipient's errors describe the contact.
            check_existing_contact(&state, &identity, &start.customer).await?;
            state
                .channel_drivers()
                .resolve_recipient(&state, &identity, &mut start, body.to.unwrap_or_default())
                .await?
        }
    };
    if identity.customer().is_none() {
        let adds_address = recipient.as_ref().is_some_and(|recipient| recipient.is_new);
        check_staff_start(&state, &identity, &start, &body.queues, adds_address).await?;
    }
    let wishes = RoutingOverrides {
        queues: body.queues,
        priority: body.priority,
        required: body.required,
        preferred: body.preferred,
        preferred_agent: None,
    };
    let classification = state.classify(&identity, &mut start, &wishes).await?;
    let conversation = start.conversation;
    let to = match recipient {
        Some(recipient) => {
            let drivers = state.channel_drivers();
            Some(drivers.register_recipient(&state, &identity, &start, recipient).await?)
        }
        None => None,
    };
    let command = match (body.note, to) {
        (Some(note), to) => {
            // A ticket has no message that lists could show instead.
            let subject = unprefixed(&start.attributes).get(SUBJECT).copied().cloned();
            (start.attributes).extend(subject.map(|subject| (SUBJECT.to_owned(), subject)));
            let origin = routing::command::TicketOrigin::Note(note.into());
            start.ticket_command(&identity, classification, to, identity.agent(), origin)
        }
        (None, Some(to)) => start.outbound_command(classification, to),
        (None, None) => start.command(classification),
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
        axum::Json(StartConversationResponse {
            id,
            receipt,
            conversation,
        }),
    )
        .into_response())
}

/// Checks that starting a conversation does not reach a queue, conversation or contact that is closed to the caller.
async fn check_staff_start(
    state: &AppState,
    identity: &Identity,
    start: &Start,
    queues: &[QueueId],
    adds_address: bool,
) -> Result<(), Problem> {
    if !queues.iter().all(|queue| identity.queues.contains(*queue)) {
        return Err(Problem::forbidden("you can start conversations only in your teams' queues").at("/queues"));
    }
    // Resolving the recipient may have changed the customer.
    check_existing_contact(state, identity, &start.customer).await?;
    let served = scope::served_queues(identity);
    if !served.is_all() {
        let theirs = query::Conversations {
            filter: ConversationFilter::Customer(start.customer.clone()),
            after: None,
            limit: PAGE_MAX,
        };
        let theirs = state.query(identity.tenant, theirs).await?;
        // The request could continue such a conversation instead of starting one.
        let is_foreign = |view: &ConversationView| {
            view.phase != Phase::Closed
                && view.channel == start.channel
                && !served.covers(view.queue)
                && !identity.may_see(view)
        };
        if theirs.iter().any(is_foreign) {
            return Err(Problem::forbidden(
                "the customer has an open conversation on this channel in a queue that you do not serve",
            ));
        }
    }
    if adds_address {
        let target = format!("the contact of conversation {}", start.conversation);
        state.audit_change(identity, "add_address", target).await?;
    }
    Ok(())
}

/// Refuses a contact that exists but is hidden from the caller, because a conversation in their queue would reveal it.
async fn check_existing_contact(state: &AppState, identity: &Identity, customer: &CustomerId) -> Result<(), Problem> {
    if scope::served_queues(identity).is_all() {
        return Ok(());
    }
    match state.query(identity.tenant, query::Contact(customer.clone())).await? {
        Some(contact) if !contact.is_bare_address() => scope::check_contact(&*state.backend, identity, customer).await,
        _ => Ok(()),
    }
}

fn reject_staff_only_field(given: bool, pointer: &str) -> Result<(), Problem> {
    match given {
        true => Err(Problem::forbidden(format!("only staff can set the field `{pointer}`")).at(pointer)),
        false => Ok(()),
    }
}

/// The query parameters for an availability check. They describe the conversation that the customer intends to start.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct AvailabilityParams {
    /// The channel of the conversation. Defaults to `web_chat`.
    pub channel: Option<String>,
    /// The attributes for routing rules to evaluate, as a JSON object such as `{"language": "ja"}`.
    pub attributes: Option<String>,
}

/// Checks agent availability before a customer starts a conversation.
///
/// The response says whether the queue is open and staffed, and estimates the wait.
///
/// # Errors
/// Returns `forbidden` if the caller is not a customer, `bad_parameter` if `attributes` is not a valid JSON object, and
/// `no_queue` if the routing rules select no queue.
#[utoipa::path(
    get, path = "/v1/availability", tag = "conversations", params(AvailabilityParams),
    responses((status = 200, body = Availability)),
    extensions(("x-permission" = json!("authenticated")), ("x-audit" = json!("none")))
)]
pub async fn availability(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(intent): QueryParams<AvailabilityParams>,
) -> Reply<Availability> {
    let attributes: Attributes = match &intent.attributes {
        Some(given) => serde_json::from_str(given).map_err(|why| {
            Problem::bad_request("bad_parameter", format!("`attributes` must be a JSON object: {why}"))
        })?,
        None => Attributes::new(),
    };
    let channel = intent.channel.map_or_else(web_chat, Channel);
    prospect(&state, &identity, channel, attributes).await.map(axum::Json)
}

/// Returns a page of the conversations that match `filter` and are visible to `identity`, without the search index.
async fn page(
    state: &AppState,
    identity: &Identity,
    filter: ConversationFilter,
    params: &ConversationListParams,
) -> Reply<ConversationPage> {
    let limit = page_limit(params.limit, PAGE_MAX)?;
    let query = |after, limit| query::Conversations {
        filter: filter.clone(),
        after,
        limit,
    };
    let is_visible = |view: &ConversationView| identity.may_see(view);
    let (views, next) = scope::visible_page(
        &*state.backend,
        identity.tenant,
        (params.id_cursor()?, limit),
        query,
        is_visible,
    )
    .await?;
    Ok(axum::Json(ConversationPage {
        next_cursor: next.map(|id| id.to_string()),
        conversations: visible_views(state, &views, identity),
        total: None,
        incomplete: false,
        too_many_contacts: false,
    }))
}

/// Converts conversations to their API representation. Conversations and fields that `identity` is not allowed to see
/// are omitted.
pub fn visible_views(state: &AppState, views: &[ConversationView], identity: &Identity) -> Vec<Conversation> {
    views
        .iter()
        .filter(|view| identity.may_see(view))
        .map(|view| state.render_conversation(identity, view))
        .collect()
}

/// Lists conversations.
///
/// Customers get their own conversations. Staff can filter, sort and count all the conversations that they may read,
/// newest first by default. Without any filter or sort, people who lack `conversations:read` get their own open
/// conversations.
///
/// # Errors
/// Returns `forbidden` if a customer uses a filter, `bad_parameter` if a parameter is invalid, and `search_unavailable`
/// if the search index is down or too far behind. A customer's list and one agent's open conversations do not need the
/// index.
#[utoipa::path(
    get, path = "/v1/conversations", tag = "conversations", params(ConversationListParams),
    responses((status = 200, body = ConversationPage)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:read")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn list(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<ConversationListParams>,
) -> Reply<ConversationPage> {
    let filter = match &identity.who {
        IdentityKind::Customer(_) if params.has_filters() => {
            return Err(Problem::forbidden("customers can list only their own conversations"));
        }
        IdentityKind::Customer(customer) => ConversationFilter::RecentOfCustomer(customer.clone()),
        _ => return staff_page(&state, &identity, &params).await,
    };
    page(&state, &identity, filter, &params).await
}

/// Retrieves a conversation.
///
/// A waiting conversation includes its queue position and estimated wait.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist or is not visible to the caller.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}", tag = "conversations",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = Conversation)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:read")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn get(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathId(conversation): PathId<ConversationId>,
) -> Reply<Conversation> {
    let view = readable(&*state.backend, &identity, conversation).await?;
    let mut shown = state.render_conversation(&identity, &view);
    if identity.customer().is_none() {
        let summary = query::Summarize(conversation, (&identity).into());
        shown = with_summary(shown, state.query(identity.tenant, summary).await?);
    }
    if view.phase == Phase::Waiting {
        // If the position is unavailable, return the conversation without it.
        if let Ok(place) = state
            .query(identity.tenant, query::QueuePosition { conversation })
            .await
        {
            shown.waiting = place.map(Into::into);
        }
    }
    Ok(axum::Json(shown))
}

/// The query parameters for requesting an explanation of how a conversation was routed.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ExplanationParams {
    /// The ID of an agent. The response explains why the conversation was not routed to this agent.
    pub agent: Option<AgentId>,
}

/// Explains why a conversation was routed to its agent, or why it is still waiting.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `unknown_conversation` if the conversation does not exist
/// or is not visible to the caller.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/explanation", tag = "conversations",
    params(("conversation" = String, Path, description = "The ID of the conversation."), ExplanationParams),
    responses((status = 200, body = ExplanationResponse)),
    extensions(("x-permission" = json!("conversations:handle | conversations:read")), ("x-audit" = json!("none")))
)]
pub async fn why(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathId(conversation): PathId<ConversationId>,
    QueryParams(ExplanationParams { agent }): QueryParams<ExplanationParams>,
) -> Reply<ExplanationResponse> {
    permit(&identity, Action::Why)?;
    readable(&*state.backend, &identity, conversation).await?;
    let why = state
        .query(identity.tenant, query::Explain { conversation, agent })
        .await?;
    Ok(axum::Json(why.into()))
}
