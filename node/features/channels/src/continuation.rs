//! Routes that continue a conversation on another channel.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::action::ActionRequest;
use engine::http::caller::{Caller, Staff};
use engine::http::input::PathParams;
use engine::service::addresses::{ChannelDrivers, Destination, generated_customer_id};
use engine::service::commands::Start;
use engine::service::receipt::ReceiptBody;
use engine::service::workspace;
use engine::{AppState, Reply, query, routes};
use policy::resources::{ChannelAccount, Resource};
use protocol::access::{Action, Identity};
use protocol::attribute::Attributes;
use routing::command::{Command, Value};
use routing::conversation::channels::{AUTOMATIC, ChannelChange, EMAIL, RECIPIENT};
use routing::conversation::chat::REPLY_DEADLINE;
use routing::event::ConversationView;
use routing::ids::{Channel, ConversationId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::email::smtp_address;
use crate::outbound::{contact_address, continuity_account, reply_address, uses_contact_address};
use crate::recipient::{RegisteredDrivers, known_address};
use crate::registry;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_reachable_channels))
        .routes(routes!(change_channel))
        .routes(routes!(get_follow_up, set_follow_up))
}

/// The ways in which a conversation's customer can be reached.
#[derive(Debug, Serialize, ToSchema)]
struct ReachableChannels {
    /// One item for each pair of an active channel account and a known address.
    channels: Vec<ReachableChannel>,
}

/// An address of the customer, and a channel account that can send to it.
#[derive(Debug, Serialize, ToSchema)]
struct ReachableChannel {
    /// The name of the channel account.
    account: String,
    /// The account's channel, such as `email` or `sms`.
    channel: String,
    /// The customer's address on that channel.
    address: String,
    /// Whether the conversation is already on this channel.
    current: bool,
}

/// A request to continue a conversation on another channel.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ChangeChannelRequest {
    /// The name of the channel account to send from.
    #[schema(min_length = 1, max_length = 64, example = "support")]
    account: String,
    /// The customer's address on that channel.
    #[schema(min_length = 1, max_length = 254, example = "hana@example.org")]
    address: String,
}

/// Describes the conversation as if it started on `channel`, so that the rules for outbound recipients apply.
fn as_outbound(identity: &Identity, view: &ConversationView, channel: &str) -> Result<Start, Problem> {
    let (customer, channel) = (view.customer.clone(), Channel(channel.to_owned()));
    let mut start = Start::new(identity, customer, channel, Attributes::default(), None)?;
    start.attributes = BTreeMap::clone(&view.attributes);
    Ok(start)
}

async fn reachable(
    state: &AppState,
    identity: &Identity,
    view: &ConversationView,
) -> Result<Vec<ReachableChannel>, Problem> {
    let contact = query::Contact(view.customer.clone());
    let profile = state.query(identity.tenant, contact).await?;
    let mut channels = Vec::new();
    for resource in list_resources(&*state.backend, identity.tenant, ChannelAccount::KIND).await? {
        let account: Option<ChannelAccount> = resource.body.and_then(|body| serde_json::from_str(&body).ok());
        let Some(account) = account.filter(|account| !account.paused) else {
            continue;
        };
        let Ok(config) = registry::config(&account) else {
            continue;
        };
        if config.capabilities().is_notification_only() {
            continue;
        }
        let start = as_outbound(identity, view, &account.channel)?;
        let addresses: BTreeSet<String> = (profile.iter().flat_map(|profile| profile.reply_addresses()))
            .filter(|((channel, _), _)| *channel == start.channel)
            .map(|((_, address), _)| address.clone())
            .chain(known_address(&start, config.capabilities().address_kind, profile.as_ref()).ok())
            .map(|address| config.normalize_address(address.trim().to_owned()))
            .filter(|address| config.is_valid_address(address))
            .collect();
        channels.extend(addresses.into_iter().map(|address| ReachableChannel {
            account: resource.resource.name.clone(),
            channel: account.channel.clone(),
            address,
            current: start.channel == view.channel,
        }));
    }
    Ok(channels)
}

/// Lists the channels on which a conversation's customer can be reached.
///
/// The addresses come from the contact, and from the conversation's `email` and `phone` attributes.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/channels", tag = "channels",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReachableChannels)),
    extensions(("x-permission" = json!("conversations:handle | conversations:manage")), ("x-audit" = json!("none")))
)]
async fn list_reachable_channels(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<ReachableChannels> {
    let view = state.authorize(&identity, Action::BringIn, conversation).await?;
    let channels = reachable(&state, &identity, &view).await?;
    Ok(axum::Json(ReachableChannels { channels }))
}

/// Continues a conversation on another channel.
///
/// The conversation keeps its number, assignee and transcript. Later messages are sent to the new address, and replies
/// from it arrive in this conversation. An anonymous visitor loses access to the chat, because the address that they
/// gave may be someone else's.
///
/// # Errors
/// Returns `no_address` unless `GET /v1/conversations/{conversation}/channels` lists the account and address,
/// `address_in_use` if the address belongs to another contact, and `wrong_state` if the conversation is a call or is not
/// assigned.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/channel", tag = "channels", request_body = ChangeChannelRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:manage")),
        ("x-audit" = json!("always: change_channel"))
    )
)]
async fn change_channel(
    State(state): State<AppState>,
    ActionRequest(action, request): ActionRequest<ChangeChannelRequest>,
) -> Reply<ReceiptBody> {
    let (view, identity) = (action.authorize(Action::BringIn).await?, &action.identity);
    let unreachable = || {
        let detail = "this account cannot reach the customer at this address: add the address to the contact first";
        Problem::invalid("no_address", "/address", detail)
    };
    let account: Option<ChannelAccount> = state.resource(identity.tenant, &request.account).await?;
    let account = account.ok_or_else(unreachable)?;
    let address = RegisteredDrivers.normalize_address(&account, request.address.trim().to_owned());
    let target = (reachable(&state, identity, &view).await?.into_iter())
        .find(|known| known.account == request.account && known.address == address)
        .ok_or_else(unreachable)?;
    let mut start = as_outbound(identity, &view, &target.channel)?;
    let destination = Destination {
        account: Some(target.account),
        address: Some(target.address),
        external: false,
    };
    let recipient = RegisteredDrivers.resolve_recipient(&state, identity, &mut start, destination);
    let recipient = recipient.await?.ok_or_else(unreachable)?;
    // The customer may have typed someone else's number, so it must not become one of their verified addresses.
    if recipient.is_new {
        start.customer = generated_customer_id(&start.channel.0, &recipient.reach.address);
    }
    let to = RegisteredDrivers.register_recipient(&state, identity, &start, recipient);
    let to = to.await?;
    // These describe the previous channel.
    let stale = [AUTOMATIC, RECIPIENT, REPLY_DEADLINE].into_iter();
    let attributes = stale.map(|name| (name.to_owned(), None)).collect();
    let change = ChannelChange {
        conversation: view.conversation,
        by: identity.principal(),
        channel: start.channel,
        to,
        customer: start.customer,
        attributes,
    };
    state
        .audit_change(identity, "change_channel", view.conversation)
        .await?;
    action.submit(Command::ChangeChannel(Box::new(change))).await
}

/// How the customer of a live chat is notified of replies that they have not read.
#[derive(Debug, Serialize, ToSchema)]
struct FollowUp {
    /// Whether they get a push notification, which comes before any email.
    push: bool,
    /// The name of the channel account that emails unread replies. Absent if no active mailbox has `email_continuity`.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<String>,
    /// The customer's email address. If the conversation has no valid one, it is a verified address of a
    /// signed-in customer's contact, or absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<String>,
}

/// A request to set the address to which a chat's unread replies are emailed.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct FollowUpRequest {
    /// The customer's email address.
    #[schema(min_length = 3, max_length = 254, example = "hana@example.org")]
    address: String,
}

/// Returns how the customer of a live chat is notified of replies that they have not read.
///
/// An email needs both `account` and `address`.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist or is hidden from the caller.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/follow-up", tag = "channels",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = FollowUp)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:read")),
        ("x-audit" = json!("sometimes: view"))
    )
)]
async fn get_follow_up(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<FollowUp> {
    let view = state.authorize_read(&identity, conversation).await?;
    let accounts = crate::accounts(&state, identity.tenant).await?;
    let mut address = reply_address(&view);
    if uses_contact_address(&view) {
        let profile = state
            .query(identity.tenant, query::Contact(view.customer.clone()))
            .await?;
        address = profile.as_ref().and_then(contact_address);
    }
    let is_new = workspace::is_new(&state, identity.tenant).await?;
    let is_active = |name: &String| accounts.iter().any(|(other, account)| other == name && !account.paused);
    let mut devices = view.features.push_subscriptions.iter();
    Ok(axum::Json(FollowUp {
        push: devices.any(|device| is_active(&device.account)),
        account: continuity_account(&accounts, is_new).map(str::to_owned),
        address,
    }))
}

/// Sets the address to which a chat's unread replies are emailed.
///
/// It becomes the attribute `email`, and is unverified even if staff set it, so the visitor cannot read what the
/// address's owner answers. An address from a token or from `staff.email` takes precedence.
///
/// # Errors
/// Returns `invalid_address` if the address cannot receive email, `forbidden` if the caller may not change the
/// conversation, and `wrong_state` if it is closed.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/follow-up", tag = "channels", request_body = FollowUpRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:write")),
        ("x-audit" = json!("none"))
    )
)]
async fn set_follow_up(ActionRequest(action, request): ActionRequest<FollowUpRequest>) -> Reply<ReceiptBody> {
    action.authorize(Action::SetAttributes).await?;
    let address = request.address.trim();
    if smtp_address(address).is_none() {
        let detail = "this is not an email address: enter one such as hana@example.org";
        return Err(Problem::invalid("invalid_address", "/address", detail));
    }
    let command = Command::SetAttributes {
        conversation: action.conversation,
        attributes: [(EMAIL.to_owned(), Some(Value::Text(address.to_owned())))].into(),
    };
    action.submit(command).await
}
