//! The service layer: authentication, authorization and commands, shared by REST, WebSocket and background workers.
//!
//! A session, a JWT, an API key or the operator's admin key resolves to an `Identity`: a tenant, a set of permissions
//! and a queue scope (`http/caller.rs`). Access is then decided in three steps. The state machine knows no permissions,
//! so nothing may bypass them.
//!
//! 1. **The route or frame.** A route declares `x-permission` in its OpenAPI description. `node/core/api/src/access.rs`
//!    enforces it before the handler, checks the tenant in the path, and refuses a route that declares none. Frames do
//!    the same in `node/core/protocol/src/frames/from_client/requirements.rs`.
//! 2. **The object.** `node/core/protocol/src/access.rs` decides what an identity may see or do in a conversation.
//!    `service/scope.rs` limits lists and contacts to its queues.
//! 3. **Delegation.** `service/members.rs` keeps anyone from granting or managing more access than they have.
//!
//! Accounts, sessions and API keys are cluster metadata (`metadata/accounts.rs`), so any node authenticates locally and
//! refreshes its copy only for an unknown credential. A revocation increases `RightsVersion`, which makes the gateway
//! check its sockets. A session's bearer tokens are signed with that session's own key (`service/credentials.rs`).
//!
//! `docs/operators/threat-model.md` lists each control and its tests.

pub mod abuse;
pub mod accounts;
pub mod address_index;
pub mod addresses;
pub mod approvals;
pub mod auth;
pub mod availability;
pub mod backend;
pub mod blocklist;
pub mod callbacks;
mod churn_risk;
pub mod classify;
pub mod commands;
pub mod companies;
pub mod cpu_slots;
pub mod credentials;
pub mod display_names;
pub mod grants;
pub mod members;
pub mod privacy;
pub mod profiles;
pub mod reads;
pub mod receipt;
pub mod records;
pub mod redact_errors;
pub mod references;
pub mod report_cutoff;
pub mod request_key;
mod required_fields;
pub mod resource_checks;
pub mod scope;
pub mod sign_in_policy;
pub mod signed;
pub mod subjects;
pub mod tags;
pub mod update;
pub mod usage;
pub mod workspace;

use std::sync::Arc;

use axum::http::Extensions;
use futures::future::BoxFuture;
use policy::resources::{Resource, Translation, Translations, id_of};
use policy::rules::{Classifier, RoutingOverrides};
use protocol::access::{Action, Identity};
use protocol::frames::{ClientFrame, Conversation};
use protocol::token::TenantKey;
use routing::command::Command;
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::limits::REMARK_MAX_BYTES;
use routing::settings::Classification;
use runtime::budgets::Budgets;
use runtime::config::AuthSettings;
use runtime::egress::Egress;
use runtime::problem::Problem;
use runtime::quotas::{QuotaEnforcer, Quotas};
use runtime::rate_limit::RateLimiter;

use self::abuse::Client;
use self::backend::{Authenticator, Backend};
use self::blocklist::{Blocklists, Sender};
use self::classify::classify;
use self::commands::{CommandRequest, Start};
use self::receipt::ReceiptBody;
use self::request_key::RequestKey;
use self::signed::new_key;
use crate::access_log::ReadTarget;
use crate::metadata::MetadataCommand;
use crate::metadata::accounts::AccountCommand;
use crate::query::{self, Query};
use crate::secrets::{hidden_fields, seal_change};

/// The services that routes and workers share. Cheap to clone.
#[derive(Clone)]
pub struct AppState {
    /// The executor of commands and queries. In production it is an [`crate::engine::Engine`].
    pub backend: Arc<dyn Backend>,
    /// The verifier of bearer tokens and admin API keys.
    pub authority: Arc<dyn Authenticator>,
    /// The audience and issuer to put in the tokens that this cluster issues.
    pub token_claims: TokenClaims,
    /// The origin at which staff reach the cluster (`auth.public_url`), without a trailing slash.
    pub public_url: Arc<str>,
    /// The request rate limits of customers and agents, shared with the WebSocket gateway.
    pub rates: RateLimiter,
    /// The default quotas of tenants, and the count of each tenant's requests.
    pub quotas: QuotaEnforcer,
    /// The budgets of anonymous visitors, shared with the WebSocket gateway.
    pub budgets: Budgets,
    /// The cache of the tenants' block lists.
    pub blocklists: Blocklists,
    /// The evaluator of routing rules. All tenants share it and its cache of compiled rules.
    pub classifier: Arc<Classifier>,
    /// The only client for addresses that a tenant or an anonymous user supplies.
    pub egress: Egress,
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

/// The result of an HTTP handler: a JSON body, or a problem response.
pub type Reply<T> = Result<axum::Json<T>, Problem>;

impl AppState {
    /// Returns the channel drivers that the channels feature installed.
    ///
    /// # Panics
    /// Panics if no feature installed them.
    pub fn channel_drivers(&self) -> &Arc<dyn crate::service::addresses::ChannelDrivers> {
        self.extension()
    }

    /// Returns the shared state of type `T` that a feature installed.
    ///
    /// # Panics
    /// Panics if no feature on this node installed a `T`. To detect this at startup instead, declare `T` in
    /// [`crate::Feature::dependencies`].
    pub fn extension<T: Send + Sync + 'static>(&self) -> &T {
        let found = self.extensions.get();
        found.unwrap_or_else(|| panic!("no feature installs {}", std::any::type_name::<T>()))
    }

    /// Admits an authenticated request. It charges an anonymous visitor's budget, and checks a customer against the
    /// block list. Staff are always admitted.
    ///
    /// # Errors
    /// Returns `rate_limited` (429) or `blocked` (403). Also fails if the block list cannot be loaded.
    pub async fn admit(&self, identity: &Identity) -> Result<(), Problem> {
        if let Some(client) = Client::current() {
            client.authenticate(identity)?;
        }
        match self.check_customer(identity) {
            Some(check) => check.await,
            None => Ok(()),
        }
    }

    /// Checks a customer and the current client's address against the block list. Staff always pass.
    ///
    /// Returns `None` if the caller is known to pass. Otherwise it returns [`Self::check_sender`], which has not begun.
    #[must_use]
    pub fn check_customer<'a>(&'a self, identity: &'a Identity) -> Option<BoxFuture<'a, Result<(), Problem>>> {
        let sender = Sender {
            customer: Some(identity.customer()?),
            channel_address: None,
            ip: Client::current().map(|client| client.address()),
        };
        match self.blocklists.is_known_unblocked(identity.tenant, sender) {
            true => None,
            false => Some(self.check_sender(identity.tenant, sender)),
        }
    }

    /// Checks the number at which a customer asks to be called back. Staff always pass.
    ///
    /// # Errors
    /// Returns `callback_unavailable` (422) if no voice line allows callbacks, `invalid_phone_number` or
    /// `phone_number_not_allowed` (422) if none can call the number, and `blocked` (403) if it is on the block list.
    pub async fn check_callback(&self, identity: &Identity, typed: &str) -> Result<(), Problem> {
        if identity.customer().is_none() {
            return Ok(());
        }
        let lines = Box::pin(callbacks::callback_lines(&*self.backend, identity.tenant)).await?;
        let address = callbacks::callable_number(&lines, typed)?;
        let sender = Sender {
            channel_address: Some(address.as_str()),
            ..Sender::default()
        };
        self.check_sender(identity.tenant, sender).await
    }

    /// Checks that `sender` is not on the tenant's block list.
    ///
    /// # Errors
    /// Returns `blocked` (403) if an entry matches. Also fails if the block list cannot be loaded.
    pub fn check_sender<'a>(&'a self, tenant: TenantId, sender: Sender<'a>) -> BoxFuture<'a, Result<(), Problem>> {
        Box::pin(self.blocklists.check(&*self.backend, tenant, sender))
    }

    /// Runs a query on a tenant's state and returns its output.
    ///
    /// # Errors
    /// Returns an error if the tenant is unknown, the cluster is unavailable, or the query fails.
    pub async fn query<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, Problem> {
        Ok(self.backend.query(tenant, query).await?)
    }

    /// Returns a conversation without checking access.
    ///
    /// # Errors
    /// Returns `unknown_conversation` (404) if the conversation does not exist. Also fails if the query fails.
    pub async fn view(&self, tenant: TenantId, conversation: ConversationId) -> Result<ConversationView, Problem> {
        let view = self.query(tenant, query::Conversation(conversation)).await?;
        view.ok_or_else(Problem::no_such_conversation)
    }

    /// Checks that the caller may perform `action` on a conversation, and returns the conversation.
    ///
    /// # Errors
    /// Returns `unknown_conversation` (404) if the conversation does not exist or is hidden from the caller, and
    /// `forbidden` (403) if the action is not permitted. Also fails if the query fails.
    pub async fn authorize(
        &self,
        identity: &Identity,
        action: Action,
        conversation: ConversationId,
    ) -> Result<ConversationView, Problem> {
        commands::view(&*self.backend, identity, conversation, action).await
    }

    /// Checks that the caller may read a conversation's transcript, and returns the conversation. A read by a
    /// non-participant is recorded in the audit log.
    ///
    /// # Errors
    /// Returns `unknown_conversation` (404) if the conversation does not exist or is hidden from the caller. Also fails
    /// if a query fails or the audit record cannot be written.
    pub fn authorize_read<'a>(
        &'a self,
        identity: &'a Identity,
        conversation: ConversationId,
    ) -> BoxFuture<'a, Result<ConversationView, Problem>> {
        Box::pin(async move { commands::authorize_read(&*self.backend, identity, conversation).await })
    }

    /// Returns the current version of the tenant's resource of type `T` with this name, or `None` if there is none.
    ///
    /// # Errors
    /// Returns an error if the query fails or the stored resource cannot be parsed.
    pub async fn resource<T: Resource>(&self, tenant: TenantId, name: &str) -> Result<Option<T>, Problem> {
        let question = query::Resource {
            id: id_of::<T>(name),
            version: None,
        };
        let found = self.query(tenant, question).await?;
        let Some(body) = found.and_then(|version| version.body) else {
            return Ok(None);
        };
        if !T::HIDDEN.is_empty() && !self.backend.metadata().data_keys.contains_key(&tenant) {
            self.backend.refresh_metadata().await?;
        }
        Ok(Some(self.backend.unsealer().resource(tenant, &body)?))
    }

    /// Returns the translations of a tenant's automatic messages and choices.
    ///
    /// # Errors
    /// Fails if the tenant does not exist or the cluster is unavailable.
    pub async fn translations(&self, tenant: TenantId) -> Result<Translations, Problem> {
        let resources = crate::executor::list_resources(&*self.backend, tenant, Translation::KIND).await?;
        Ok(Translations::new(&resources))
    }

    /// Returns the store of a tenant's records.
    pub fn records(&self, tenant: TenantId) -> records::RecordStore {
        let derived = self.extensions.get::<records::DerivedCollections>().cloned();
        records::RecordStore::new(self.backend.clone(), tenant, derived.unwrap_or_default())
    }

    /// Returns the quotas that are in effect for a tenant.
    pub fn tenant_quotas(&self, tenant: TenantId) -> Quotas {
        self.quotas.effective(self.backend.metadata().quotas.get(&tenant))
    }

    /// Counts one request against the quota of the tenant as a whole.
    ///
    /// # Errors
    /// Returns `quota_exceeded` (429), with a retry delay, if the tenant has used its quota.
    pub fn check_request_quota(&self, tenant: TenantId) -> Result<(), runtime::error::EngineError> {
        let Some(per_second) = self.tenant_quotas(tenant).requests_per_second else {
            return Ok(());
        };
        let now = tokio::time::Instant::now();
        let share = match Client::current().is_some_and(|client| client.is_visitor()) {
            true => self.quotas.take_visitor_share(tenant, per_second, now),
            false => Ok(()),
        };
        let taken = share.and_then(|()| self.quotas.take_request(tenant, per_second, now));
        taken.inspect_err(runtime::metrics::request_failed)
    }

    /// Encrypts a secret with the tenant's data key. Call this before the secret becomes part of a command. The same
    /// plaintext always gives the same result.
    ///
    /// # Errors
    /// Returns `encryption_key_unavailable` (503) if this node lacks the operator's key. Also fails if the tenant is
    /// unknown or the cluster is unavailable.
    pub async fn seal(&self, tenant: TenantId, plaintext: &str) -> Result<String, Problem> {
        Ok(self.backend.ensure_data_key(tenant).await?.seal(plaintext))
    }

    /// Decrypts a value from [`Self::seal`].
    ///
    /// # Errors
    /// Returns `encryption_key_unavailable` (503) if this node lacks the operator's key, and `internal` (500) if the
    /// value was not sealed for this tenant.
    pub fn unseal(&self, tenant: TenantId, sealed: &str) -> Result<String, Problem> {
        Ok(self.backend.unsealer().data_key(tenant)?.unseal(sealed)?)
    }

    /// Returns the tenant's token key with the ID `kid` in plaintext, or `None` if the tenant has no such key.
    ///
    /// # Errors
    /// Returns `encryption_key_unavailable` (503) if this node lacks the operator's key.
    pub fn token_key(&self, tenant: TenantId, kid: &str) -> Result<Option<TenantKey>, Problem> {
        Ok(self.backend.unsealer().token_key(tenant, kid)?)
    }

    /// Converts a conversation to its API representation, with only the fields that the caller may see.
    pub fn render_conversation(&self, identity: &Identity, view: &ConversationView) -> Conversation {
        let settings_of = |agent| self.backend.agent_settings(identity.tenant, agent);
        Conversation::of(view, identity.viewer()).with_agent(identity.viewer(), settings_of)
    }

    /// Returns an agent's name, or `None` if the agent does not exist or `identity` may not see the name.
    pub fn agent_name_for(&self, identity: &Identity, agent: AgentId) -> Option<String> {
        let name = self.backend.agent_name(identity.tenant, agent)?;
        identity.viewer().agent_name(name)
    }

    /// Applies the tenant's routing rules to a new conversation. Values in `wishes` override the rules.
    ///
    /// # Errors
    /// Returns `no_queue` (422) if no queue is selected, and `too_large` (422) if there are too many queues or
    /// requirements. Also fails if the cluster is unavailable.
    pub fn classify<'a>(
        &'a self,
        identity: &'a Identity,
        start: &'a mut Start,
        wishes: &'a RoutingOverrides,
    ) -> BoxFuture<'a, Result<Classification, Problem>> {
        Box::pin(async move { classify(self, identity.tenant, start, wishes).await })
    }

    /// Authorizes and executes `frame` as if the caller had sent it over a WebSocket.
    ///
    /// # Errors
    /// Returns an error if access is denied, the frame is not a command, the command is rejected, or the cluster is
    /// unavailable.
    pub fn execute<'a>(
        &'a self,
        identity: &'a Identity,
        key: RequestKey,
        mut frame: ClientFrame,
    ) -> BoxFuture<'a, Reply<ReceiptBody>> {
        Box::pin(async move {
            if let ClientFrame::Callback { conversation, .. } = &frame
                && identity.customer().is_some()
            {
                // As on every other route, a refusal of access comes before errors in the body.
                Box::pin(self.authorize(identity, Action::RequestCallback, *conversation)).await?;
            }
            if let Some(typed) = blocklist::callback_of(&frame) {
                self.check_callback(identity, typed).await?;
            }
            if let ClientFrame::Message { conversation, body, .. } = &mut frame
                && identity.customer().is_none()
                && let Some(template) = crate::message_text::template_of(body)
                && let Some(preview) = Box::pin(self.check_template(identity, *conversation, &template)).await?
            {
                crate::message_text::set_preview(body, &preview);
            }
            let asked = CommandRequest {
                frame,
                instance: key.instance,
                known: None,
            };
            let receipt = commands::execute(&*self.backend, identity, asked).await?;
            Ok(axum::Json(receipt.into()))
        })
    }

    async fn check_template(
        &self,
        identity: &Identity,
        conversation: routing::ids::ConversationId,
        template: &protocol::messaging::FilledTemplate,
    ) -> Result<Option<String>, Problem> {
        // The errors below reveal the conversation's channel.
        commands::readable(&*self.backend, identity, conversation).await?;
        let to = self.query(identity.tenant, query::ReplyAddress(conversation)).await?;
        let account = to.as_ref().map(|to| &*to.account);
        self.channel_drivers()
            .check_template(self, identity.tenant, account, template)
            .await
    }

    /// Returns the tenant's signing key with the ID `kid`, creating it on first use.
    ///
    /// `kid` must be reserved, as in `files.ten_…`, so that no tenant can define it. If two nodes create the key
    /// concurrently, both return the first one.
    ///
    /// # Errors
    /// Returns an error if a new key cannot be stored in the cluster metadata.
    pub async fn signing_key(&self, tenant: TenantId, kid: String) -> Result<TenantKey, Problem> {
        if let Some(key) = self.token_key(tenant, &kid)? {
            return Ok(key);
        }
        self.backend.put_key(tenant, new_key(kid.clone())).await?;
        self.token_key(tenant, &kid)?.ok_or_else(Problem::internal)
    }

    /// Records a change in the tenant's audit log. `did` names the action, such as `disable_agent`, and `to` names its
    /// target. Call this before changing tenant data that is stored outside the tenant's shard.
    ///
    /// # Errors
    /// Returns an error if the record cannot be committed.
    pub async fn audit_change(&self, by: &Identity, did: &str, to: impl ToString) -> Result<(), Problem> {
        let record = audit_record(by, did, to.to_string());
        commands::note(&*self.backend, by, record).await
    }

    /// Records in the tenant's audit log that staff are about to receive data. Does nothing for a customer, or if this
    /// node recently recorded the same read.
    ///
    /// # Errors
    /// Returns an error if the record cannot be committed. The data must then not be sent.
    pub async fn audit_read(&self, by: &Identity, action: &str, to: String) -> Result<(), Problem> {
        if by.customer().is_some() {
            return Ok(());
        }
        let target = ReadTarget::Other(action.to_owned(), to.clone());
        commands::note_read(&*self.backend, by, target, audit_record(by, action, to)).await
    }

    /// Records in the audit log that an agent is about to be disabled or enabled. Does nothing if the agent already has
    /// that status.
    ///
    /// # Errors
    /// Returns an error if the record cannot be committed.
    pub async fn audit_agent_access(&self, by: &Identity, agent: AgentId, disabled: bool) -> Result<(), Problem> {
        if self.backend.metadata().is_disabled(by.tenant, agent) == disabled {
            return Ok(());
        }
        let did = if disabled { "disable_agent" } else { "enable_agent" };
        self.audit_change(by, did, agent).await
    }

    /// Updates whether an agent is disabled, and the agent's ID in the identity provider. `None` leaves a value
    /// unchanged.
    ///
    /// # Errors
    /// Returns an error if the change to the cluster metadata cannot be committed.
    pub async fn update_member(
        &self,
        (tenant, agent): (TenantId, AgentId),
        disabled: Option<bool>,
        external_id: Option<Option<String>>,
    ) -> Result<(), Problem> {
        // These come first, because callers do not retry once the metadata has changed.
        if disabled == Some(true) {
            self.end_tokens(tenant, agent).await?;
        }
        if let Some(disabled) = disabled {
            match self
                .backend
                .command(tenant, None, Command::SetAgentDisabled { agent, disabled })
                .await
            {
                // SCIM disables an inactive user before it creates their agent.
                Ok(_) | Err(runtime::error::EngineError::Rejected(routing::rejection::Rejection::UnknownAgent(_))) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let command = MetadataCommand::PutMember {
            tenant,
            agent,
            disabled,
            external_id,
        };
        Ok(self.backend.update_metadata(command).await?)
    }

    /// Removes an agent, and deletes the agent's public profile, account, sessions and provisioning data.
    ///
    /// # Errors
    /// Returns an error if the removal is rejected or the cluster is unavailable.
    pub async fn remove_agent(&self, by: &Identity, key: RequestKey, agent: AgentId) -> Reply<ReceiptBody> {
        let removed = self.submit(by, key, Command::RemoveAgent { agent }).await;
        // If the agent is already gone, an earlier attempt may have failed before it deleted the account.
        if removed.as_ref().is_err_and(|problem| problem.code != "unknown_agent") {
            return removed;
        }
        self.change_accounts(by.tenant, AccountCommand::RemoveAccount { agent })
            .await?;
        // An agent who is added later under the same ID must not bring these tokens and keys back.
        self.end_tokens(by.tenant, agent).await?;
        self.revoke_keys_of(by, agent, 0).await?;
        let (records, profile) = (self.records(by.tenant), agent.to_string());
        if records.version(profiles::PROFILES, &profile).await? > 0 {
            records.delete(profiles::PROFILES, &profile).await?;
        }
        if records.version(profiles::PERSONAL_RESPONSES, &profile).await? > 0 {
            records.delete(profiles::PERSONAL_RESPONSES, &profile).await?;
        }
        if records.version(profiles::SIGNATURES, &profile).await? > 0 {
            records.delete(profiles::SIGNATURES, &profile).await?;
        }
        if records.version(profiles::SAVED_PAGES, &profile).await? > 0 {
            records.delete(profiles::SAVED_PAGES, &profile).await?;
        }
        let member = (by.tenant, agent);
        if self.backend.metadata().staff.contains_key(&member) {
            self.update_member(member, Some(false), Some(None)).await?;
        }
        removed
    }

    /// Commits a command under the caller's idempotency key and returns its receipt. It checks access only for
    /// changes to agents, roles and teams (see [`members`]). The
    /// write-only fields of resources are sealed first, and [`references`] are checked.
    ///
    /// # Errors
    /// Returns an error if the command is rejected, the cluster is unavailable, or the outcome is unknown.
    pub fn submit<'a>(
        &'a self,
        identity: &'a Identity,
        key: RequestKey,
        mut command: Command,
    ) -> BoxFuture<'a, Reply<ReceiptBody>> {
        Box::pin(async move {
            if let Command::ChangeResources { changes, .. } = &mut command
                && changes.iter().any(|change| !hidden_fields(change).is_empty())
            {
                let data_key = self.backend.ensure_data_key(identity.tenant).await?;
                changes
                    .iter_mut()
                    .try_for_each(|change| seal_change(&data_key, change))?;
            }
            if let Command::UpdateContacts { updates, .. } = &command {
                Box::pin(privacy::check_held_fields(self, identity.tenant, updates)).await?;
            }
            Box::pin(required_fields::check(&*self.backend, identity, &command)).await?;
            Box::pin(members::check_command(self, identity, &mut command)).await?;
            references::check_command(self, identity, &mut command).await?;
            let key = Some(identity.key(key.instance, key.number));
            let receipt = commands::submit(&*self.backend, identity, key, command).await?;
            Ok(axum::Json(receipt.into()))
        })
    }
}

fn audit_record(by: &Identity, action: &str, mut to: String) -> Command {
    // An SSO issuer URL can exceed the size limit of an audit record.
    to.truncate(to.floor_char_boundary(REMARK_MAX_BYTES));
    Command::RecordChange {
        did: action.to_owned(),
        to,
        by: by.principal(),
    }
}
