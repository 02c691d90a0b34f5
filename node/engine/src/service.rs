//! The service layer: authentication, authorization and commands, shared by REST, WebSocket and background workers.

pub mod addresses;
pub mod auth;
pub mod availability;
pub mod backend;
pub mod classify;
pub mod commands;
pub mod message_text;
pub mod reads;
pub mod receipt;
pub mod redact_errors;
pub mod request_key;
pub mod signed;

use std::sync::Arc;

use axum::http::Extensions;
use policy::resources::{Resource, id_of};
use policy::rules::{Classifier, RoutingOverrides};
use protocol::access::{Action, Identity};
use protocol::frames::{ClientFrame, Conversation};
use protocol::token::TenantKey;
use routing::command::Command;
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::limits::REMARK_MAX_BYTES;
use routing::settings::Classification;
use runtime::config::AuthSettings;
use runtime::problem::Problem;
use runtime::rate_limit::RateLimiter;

use self::backend::{Authenticator, Backend};
use self::classify::classify;
use self::commands::{CommandRequest, Start};
use self::receipt::ReceiptBody;
use self::request_key::RequestKey;
use self::signed::new_key;
use crate::metadata::MetadataCommand;
use crate::query::{self, Query};

/// The services that routes and workers share. Cheap to clone.
#[derive(Clone)]
pub struct AppState {
    /// Commands and queries; an [`crate::engine::Engine`].
    pub backend: Arc<dyn Backend>,
    /// Tokens and API keys.
    pub authority: Arc<dyn Authenticator>,
    /// The claims of tokens that this cluster issues.
    pub token_claims: TokenClaims,
    /// How fast customers and agents may ask; those of the gateway.
    pub rates: RateLimiter,
    /// The rules of all tenants; the node's only one, for its cache.
    pub classifier: Arc<Classifier>,
    /// The state of each feature, by type. See [`crate::feature::Feature::install`].
    pub extensions: Arc<Extensions>,
}

/// The audience and issuer of tokens that this cluster issues.
#[derive(Clone, Debug)]
pub struct TokenClaims {
    /// The `aud` claim.
    pub audience: String,
    /// The `iss` claim, if the node requires one.
    pub issuer: Option<String>,
}

impl From<&AuthSettings> for TokenClaims {
    fn from(auth: &AuthSettings) -> Self {
        Self {
            audience: auth.audience.clone(),
            issuer: auth.issuers.first().cloned(),
        }
    }
}

/// What a handler gives back.
pub type Reply<T> = Result<axum::Json<T>, Problem>;

impl AppState {
    /// Returns the hook of the channels feature.
    pub fn channel_drivers(&self) -> &Arc<dyn crate::service::addresses::ChannelDrivers> {
        self.extension()
    }

    /// Returns the state that a feature installed.
    ///
    /// # Panics
    /// No feature of this node installs a `T`. List another feature's `T` in [`crate::Feature::dependencies`] to fail at start instead.
    pub fn extension<T: Send + Sync + 'static>(&self) -> &T {
        let found = self.extensions.get();
        found.unwrap_or_else(|| panic!("no feature installs {}", std::any::type_name::<T>()))
    }

    /// Runs a query and returns its output.
    pub async fn query<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, Problem> {
        Ok(self.backend.query(tenant, query).await?)
    }

    /// The conversation as it is, whoever asks.
    pub async fn view(&self, tenant: TenantId, conversation: ConversationId) -> Result<ConversationView, Problem> {
        let view = self.query(tenant, query::Conversation(conversation)).await?;
        view.ok_or_else(Problem::no_such_conversation)
    }

    /// The conversation, if the caller may do this to it.
    pub async fn authorize(
        &self,
        identity: &Identity,
        action: Action,
        conversation: ConversationId,
    ) -> Result<ConversationView, Problem> {
        commands::view(&*self.backend, identity, conversation, action).await
    }

    /// The conversation, if the caller may read what was said in it. When it is not theirs, that is noted.
    pub async fn authorize_read(
        &self,
        identity: &Identity,
        conversation: ConversationId,
    ) -> Result<ConversationView, Problem> {
        commands::authorize_read(&*self.backend, identity, conversation).await
    }

    /// What a resource of a tenant says now.
    pub async fn resource<T: Resource>(&self, tenant: TenantId, name: &str) -> Result<Option<T>, Problem> {
        let question = query::Resource {
            id: id_of::<T>(name),
            version: None,
        };
        let found = self.query(tenant, question).await?;
        let said = found.and_then(|version| version.body);
        said.map(|said| serde_json::from_str(&said).map_err(|_| Problem::internal()))
            .transpose()
    }

    /// The conversation as the caller may see it.
    pub fn render_conversation(&self, identity: &Identity, view: &ConversationView) -> Conversation {
        let settings_of = |agent| self.backend.agent_settings(identity.tenant, agent);
        Conversation::of(view, identity.viewer()).with_agent(settings_of)
    }

    /// What the tenant's rules make of a new conversation.
    pub async fn classify(
        &self,
        identity: &Identity,
        start: &mut Start,
        wishes: &RoutingOverrides,
    ) -> Result<Classification, Problem> {
        classify(self, identity.tenant, start, wishes).await
    }

    /// Has carried out what a WebSocket client would say as this frame.
    pub async fn execute(&self, identity: &Identity, key: RequestKey, frame: ClientFrame) -> Reply<ReceiptBody> {
        let asked = CommandRequest {
            frame,
            instance: key.instance,
            known: None,
        };
        let receipt = commands::execute(&*self.backend, identity, asked).await?;
        Ok(axum::Json(receipt.into()))
    }

    /// A key with which the cluster signs something for a tenant; made when it is first needed. Two nodes may do so at the same moment: what the
    /// one that loses has signed is refused, and whoever has it asks again.
    pub async fn signing_key(&self, tenant: TenantId, kid: String) -> Result<TenantKey, Problem> {
        if let Some((_, key)) = self.backend.metadata().keys.get(&kid) {
            return Ok(key.clone());
        }
        let key = new_key(kid);
        let put = MetadataCommand::PutKey {
            tenant,
            key: key.clone(),
        };
        self.backend.update_metadata(put).await?;
        Ok(key)
    }

    /// To be called before something is changed that is the tenant's and not in its log: its audit log has that first.
    pub async fn audit_change(&self, by: &Identity, did: &str, to: impl ToString) -> Result<(), Problem> {
        let mut to = to.to_string();
        // The address of a login may be longer than a record has room for.
        to.truncate(to.floor_char_boundary(REMARK_MAX_BYTES));
        let command = Command::RecordChange {
            did: did.to_owned(),
            to,
            by: by.principal(),
        };
        commands::note(&*self.backend, by, command).await
    }

    /// The same of whether an agent may work.
    pub async fn audit_agent_access(&self, by: &Identity, agent: AgentId, disabled: bool) -> Result<(), Problem> {
        if self.backend.metadata().is_disabled(by.tenant, agent) == disabled {
            return Ok(());
        }
        let did = if disabled { "disable_agent" } else { "enable_agent" };
        self.audit_change(by, did, agent).await
    }

    /// Notes of an agent what is given: whether they are disabled, and what the company's directory calls them.
    pub async fn update_member(
        &self,
        (tenant, agent): (TenantId, AgentId),
        disabled: Option<bool>,
        external_id: Option<Option<String>>,
    ) -> Result<(), Problem> {
        let command = MetadataCommand::PutMember {
            tenant,
            agent,
            disabled,
            external_id,
        };
        Ok(self.backend.update_metadata(command).await?)
    }

    /// Removes an agent, and what is noted of them.
    pub async fn remove_agent(&self, by: &Identity, key: RequestKey, agent: AgentId) -> Reply<ReceiptBody> {
        let removed = self.submit(by, key, Command::RemoveAgent { agent }).await?;
        let member = (by.tenant, agent);
        if self.backend.metadata().staff.contains_key(&member) {
            self.update_member(member, Some(false), Some(None)).await?;
        }
        Ok(removed)
    }

    /// Has the command carried out; the receipt is the acknowledgement.
    pub async fn submit(&self, identity: &Identity, key: RequestKey, command: Command) -> Reply<ReceiptBody> {
        let key = Some(identity.key(key.instance, key.number));
        let receipt = commands::submit(&*self.backend, identity, key, command).await?;
        Ok(axum::Json(receipt.into()))
    }
}
