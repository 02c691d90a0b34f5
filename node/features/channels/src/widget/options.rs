//! The optional services that a chat client can offer, which depend on the tenant's other channels.

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::Caller;
use engine::service::callbacks::callback_lines;
use engine::service::workspace;
use engine::{AppState, Reply, query, routes};
use policy::resources::{Resource, Widget};
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::outbound::continuity_account;

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(get_chat_options))
}

/// The optional services that customers can use in a chat.
#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
pub struct ChatOptions {
    /// Whether a voice line allows callbacks.
    pub callbacks: bool,
    /// Whether customers can request transcripts by email. This needs an active mailbox, and is off if every widget
    /// turns off `email_transcripts`.
    pub transcript_email: bool,
    /// Whether unread replies are emailed to a customer whose conversation has an `email` attribute.
    pub email_replies: bool,
    /// How many open chats a customer can have. At this limit, starting a chat continues their newest one.
    pub open_chats_max: u16,
}

impl ChatOptions {
    /// Derives the options from the tenant's resources and settings.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable.
    pub async fn load(state: &AppState, tenant: TenantId) -> Result<Self, Problem> {
        let callbacks = !callback_lines(&*state.backend, tenant).await?.is_empty();
        let accounts = crate::accounts(state, tenant).await?;
        let widgets = all::<Widget>(state, tenant).await?;
        let has_mailbox = accounts
            .iter()
            .any(|(_, account)| account.email.is_some() && !account.paused);
        let is_new = has_mailbox && workspace::is_new(state, tenant).await?;
        let is_enabled = widgets.is_empty() || widgets.iter().any(|widget| widget.email_transcripts);
        let policy = state.query(tenant, query::Settings).await?.policy;
        Ok(Self {
            callbacks,
            transcript_email: has_mailbox && is_enabled,
            email_replies: continuity_account(&accounts, is_new).is_some(),
            open_chats_max: policy.routing.open_per_channel.max(1),
        })
    }
}

async fn all<T: Resource>(state: &AppState, tenant: TenantId) -> Result<Vec<T>, Problem> {
    let resources = list_resources(&*state.backend, tenant, T::KIND).await?;
    let bodies = resources.iter().filter_map(|resource| resource.body.as_deref());
    Ok(bodies.filter_map(|body| serde_json::from_str::<T>(body).ok()).collect())
}

/// Returns whether customers can request callbacks and emailed transcripts, and whether they get replies by email.
///
/// # Errors
/// Returns 401 if the request has no valid credential.
#[utoipa::path(
    get, path = "/v1/me/chat-options", tag = "widget", responses((status = 200, body = ChatOptions)),
    extensions(("x-permission" = json!("authenticated")), ("x-audit" = json!("none")))
)]
async fn get_chat_options(State(state): State<AppState>, Caller(identity): Caller) -> Reply<ChatOptions> {
    ChatOptions::load(&state, identity.tenant).await.map(axum::Json)
}
