//! Who and what stands beside a conversation: people who take part by channels, and what other systems know of the customer.

use axum::extract::State;
use channels::channel::AddressKind;
use channels::registry;
use engine::executor::list_resources;
use engine::http::action::ActionRequest;
use engine::http::caller::{Caller, Staff};
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::addresses::generated_customer_id;
use engine::service::receipt::{Empty, ReceiptBody};
use engine::{AppState, Reply, query};
use policy::resources::{ChannelAccount, Resource};
use protocol::access::Action;
use routing::channels::ChannelAddress;
use routing::command::Command;
use routing::ids::{Channel, ConversationId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use text::sms;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use webhooks::routes::{WebhookState, statuses};

use crate::integrations::{self, IntegrationCard};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(accounts))
        .routes(routes!(set_external_participant))
        .routes(routes!(integration_lookup))
        .routes(routes!(note))
        .routes(routes!(parts))
}

/// An account by which people can be written to.
#[derive(Debug, Serialize, ToSchema)]
pub struct ChannelAccountSummary {
    /// Its name.
    pub name: String,
    /// What rules, capacities and reports call its channel.
    pub channel: String,
    /// It is a mailbox.
    pub email: bool,
    /// It carries text messages.
    pub sms: bool,
    /// How what is answered goes out.
    pub state: WebhookState,
    /// What its service or mail server said last, where something is wrong.
    pub answer: Option<String>,
}

/// Accounts of channels.
#[derive(Debug, Serialize, ToSchema)]
pub struct ChannelAccountList {
    /// By name.
    pub channels: Vec<ChannelAccountSummary>,
}

/// The accounts by which staff can write to people who are not connected, and whether answers go out.
#[utoipa::path(get, path = "/v1/channels", tag = "channels", responses((status = 200, body = ChannelAccountList)))]
pub async fn accounts(State(state): State<AppState>, Staff(identity): Staff) -> Reply<ChannelAccountList> {
    let all = list_resources(&*state.backend, identity.tenant, ChannelAccount::KIND).await?;
    let go = statuses(&state, identity.tenant, ChannelAccount::KIND).await?;
    let channels = all.into_iter().filter_map(|resource| {
        let goes = go.iter().find(|one| one.name == resource.resource.name)?;
        let said: ChannelAccount = serde_json::from_str(resource.body.as_deref()?).ok()?;
        let capabilities = registry::capabilities(&said);
        (!capabilities.is_notification_only()).then(|| ChannelAccountSummary {
            name: resource.resource.name,
            email: capabilities.address_kind == AddressKind::Email,
            sms: capabilities.sms,
            channel: said.channel,
            state: goes.state,
            answer: goes.answer.clone(),
        })
    });
    let channels = channels.collect();
    Ok(axum::Json(ChannelAccountList { channels }))
}

/// An external participant to add or remove.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExternalParticipantBody {
    /// What they are called in the conversation.
    #[schema(min_length = 1, max_length = 32, example = "driver")]
    pub name: String,
    /// Where they are told what is said, and from where they answer. Left out: they take part no longer.
    pub at: Option<ExternalAddress>,
}

/// Where somebody is reached.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExternalAddress {
    /// A resource of the kind `channel`.
    #[schema(min_length = 1, max_length = 64, example = "sms")]
    pub account: String,
    /// Theirs there.
    #[schema(min_length = 1, max_length = 254, example = "+819012345678")]
    pub address: String,
}

/// Adds or removes an external participant, such as a courier or a seller. The participant receives every later message through a channel, and
/// everyone sees their replies. For staff, while the conversation is open. A conversation has at most 8 (`too_large`).
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/external-participants", tag = "participants", request_body = ExternalParticipantBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn set_external_participant(
    State(state): State<AppState>,
    ActionRequest(on, ExternalParticipantBody { name, at }): ActionRequest<ExternalParticipantBody>,
) -> Reply<ReceiptBody> {
    on.authorize(Action::BringIn).await?;
    let tenant = on.identity.tenant;
    let contact = match at {
        None => None,
        Some(ExternalAddress { account, address }) => {
            files::routes::require_public_url(&state, tenant).await?;
            let said: Option<ChannelAccount> = state.resource(tenant, &account).await?;
            let said = said.filter(|said| !registry::capabilities(said).is_notification_only());
            let said = said.ok_or_else(|| {
                let detail = format!("there is no account `{account}` that writes to people");
                Problem::not_found("unknown_channel", detail).at("/at/account")
            })?;
            let address = registry::config(&said)?.normalize_address(address);
            let channel = Channel(said.channel);
            let question = query::ContactsByAddress {
                channel: channel.clone(),
                address: address.clone(),
            };
            let known = state.query(tenant, question).await?.into_iter().next();
            let customer = known.map_or_else(|| generated_customer_id(&channel.0, &address), |known| known.customer);
            let reach = ChannelAddress {
                account: account.into(),
                address: address.into(),
            };
            Some((reach, customer))
        }
    };
    let command = Command::SetExternalParticipant {
        conversation: on.conversation,
        name,
        contact,
    };
    on.submit(command).await
}

/// Which system.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct IntegrationParams {
    /// A resource of the kind `integration`.
    pub name: String,
}

/// What another system shows of a customer.
#[derive(Debug, Serialize, ToSchema)]
pub struct IntegrationResponse {
    /// As it has them; none: it does not know the customer.
    pub cards: Vec<IntegrationCard>,
    /// Notes can be written into it.
    pub takes_notes: bool,
    /// Who the customer is rests on what they typed themselves: anybody can give anybody's address.
    pub unconfirmed: bool,
}

/// A note for another system.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IntegrationNoteRequest {
    /// A resource of the kind `integration`.
    #[schema(min_length = 1, max_length = 64, example = "shop")]
    pub integration: String,
    /// What it says.
    #[schema(min_length = 1, max_length = 4000)]
    pub text: String,
}

/// What another system (a shop, bookings, a CRM) shows of a conversation's customer. 502 `integration_unavailable` when it does not answer: nothing else waits for it.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/integration", tag = "contacts",
    params(("conversation" = String, Path, description = "`conv_…`"), IntegrationParams),
    responses((status = 200, body = IntegrationResponse))
)]
pub async fn integration_lookup(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
    QueryParams(IntegrationParams { name }): QueryParams<IntegrationParams>,
) -> Reply<IntegrationResponse> {
    let view = state.authorize_read(&identity, conversation).await?;
    let system = integrations::find(&state, identity.tenant, &name).await?;
    let (customer, unconfirmed) = integrations::customer(&state, identity.tenant, &view).await?;
    Ok(axum::Json(IntegrationResponse {
        cards: system.cards(&customer).await?,
        takes_notes: system.accepts_notes(),
        unconfirmed,
    }))
}

/// Writes a note on a conversation's customer into another system.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/integration/notes", tag = "contacts", request_body = IntegrationNoteRequest,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = Empty))
)]
pub async fn note(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
    JsonBody(IntegrationNoteRequest { integration, text }): JsonBody<IntegrationNoteRequest>,
) -> Reply<Empty> {
    let view = state.authorize(&identity, Action::PostNote, conversation).await?;
    let system = integrations::find(&state, identity.tenant, &integration).await?;
    let (customer, _) = integrations::customer(&state, identity.tenant, &view).await?;
    let agent = identity.agent();
    let agent = agent.and_then(|agent| state.backend.agent_name(identity.tenant, agent));
    system
        .note(&customer, (&text, &agent.unwrap_or_default()), conversation)
        .await?;
    Ok(axum::Json(Empty {}))
}

/// A text that somebody writes.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SmsSegmentsRequest {
    /// It.
    #[schema(max_length = 8000)]
    pub text: String,
}

/// How it goes.
#[derive(Debug, Serialize, ToSchema)]
pub struct SmsSegmentsResponse {
    /// Text messages that the network counts.
    pub segments: usize,
    /// Characters that the last one still has room for.
    pub remaining: usize,
}

/// In how many text messages a text goes, before it is sent.
#[utoipa::path(
    post, path = "/v1/sms/segments", tag = "channels", request_body = SmsSegmentsRequest, responses((status = 200, body = SmsSegmentsResponse))
)]
pub async fn parts(
    _: Caller,
    JsonBody(SmsSegmentsRequest { text }): JsonBody<SmsSegmentsRequest>,
) -> Reply<SmsSegmentsResponse> {
    let (segments, remaining) = sms::measure(&text);
    Ok(axum::Json(SmsSegmentsResponse { segments, remaining }))
}
