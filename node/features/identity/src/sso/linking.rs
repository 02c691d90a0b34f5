//! Decides which agent a user of the identity provider is, and which role they get.

use engine::AppState;
use engine::http::caller::staff_identity;
use engine::metadata::accounts::SsoBinding;
use engine::query;
use engine::service::request_key::RequestKey;
use protocol::access::{Identity, Permission};
use protocol::login::Login;
use routing::command::Command;
use routing::ids::{AgentId, TenantId};
use routing::settings::AgentSettings;
use serde_json::Value;

use super::error::SsoError;
use super::provider::User;

/// A user whom the tenant's provider has authenticated and whom the settings admit.
pub(super) struct Admission<'a> {
    state: &'a AppState,
    tenant: TenantId,
    login: &'a Login,
    /// The most that the provider's claims can reach or grant.
    delegate: Identity,
    user: &'a User,
    binding: SsoBinding,
    /// Whether the provider sent no `email_verified`, so that the external ID must confirm a match.
    needs_external_id: bool,
}

impl<'a> Admission<'a> {
    /// Checks the user's email address and groups.
    pub(super) fn new(
        state: &'a AppState,
        login: &'a Login,
        delegate: Identity,
        user: &'a User,
    ) -> Result<Self, SsoError> {
        let tenant = delegate.tenant;
        let needs_external_id = match user.claims.get("email_verified") {
            _ if !login.matches_email() => false,
            // Some providers encode booleans as strings.
            Some(verified) if verified.as_bool().unwrap_or(verified.as_str() == Some("true")) => false,
            None if login.external_id_claim.is_some() => true,
            _ => return Err(SsoError::EmailUnverified),
        };
        let admission = Self {
            state,
            tenant,
            login,
            delegate,
            user,
            binding: SsoBinding {
                issuer: login.link_issuer(),
                subject: user.subject.clone(),
            },
            needs_external_id,
        };
        let is_admitted = login.agents.is_empty()
            || login.agents.iter().any(|group| admission.is_in(group))
            || admission.mapped_role().is_some();
        is_admitted.then_some(admission).ok_or(SsoError::NoAccess)
    }

    fn claim(&self, name: &str) -> Option<&str> {
        self.user.claims.get(name).and_then(Value::as_str)
    }

    fn is_in(&self, group: &str) -> bool {
        match self.user.claims.get(&self.login.groups_claim) {
            Some(Value::Array(groups)) => groups.iter().any(|own| own.as_str() == Some(group)),
            own => own.and_then(Value::as_str) == Some(group),
        }
    }

    fn mapped_role(&self) -> Option<&str> {
        let mapping = self.login.roles.iter().find(|mapping| self.is_in(&mapping.group));
        mapping.map(|mapping| mapping.role.as_str())
    }

    /// Returns the agent to sign in, after linking their account if this is the first time, and updating their role.
    pub(super) async fn sign_in(&self) -> Result<AgentId, SsoError> {
        // Another node may have just unlinked the account.
        let refreshed = self.state.backend.refresh_metadata().await;
        refreshed.map_err(|error| SsoError::Unavailable(error.to_string()))?;
        let metadata = self.state.backend.metadata();
        let bound = metadata.accounts.by_binding(self.tenant, &self.binding);
        let agent = match bound.map(|(agent, _)| agent) {
            Some(agent) => agent,
            None => self.link_by_claim().await?,
        };
        if metadata.is_disabled(self.tenant, agent) {
            return Err(SsoError::NoAccess);
        }
        self.update_role(agent).await?;
        Ok(agent)
    }

    /// Links the account of a person who has asked for it from their own session. It replaces an earlier link.
    pub(super) async fn link(&self, agent: AgentId) -> Result<(), SsoError> {
        let person = staff_identity(&*self.state.backend, self.tenant, agent).await?;
        let update = self.state.update_account(self.tenant, agent, |account| {
            account.sso = Some(self.binding.clone());
            Ok(())
        });
        update.await?;
        Ok(self.state.audit_change(&person, "link_sso", self.record(agent)).await?)
    }

    fn record(&self, agent: AgentId) -> String {
        format!("{agent} as {} at {}", self.binding.subject, self.login.issuer)
    }

    /// Returns whether a link names this user. One from before a change of SAML certificates signs nobody in, but may be
    /// renewed under the rules for a first sign-in.
    fn is_same_user(&self, link: &SsoBinding) -> bool {
        link.subject == self.binding.subject
            && (link.issuer == self.binding.issuer || self.login.is_same_saml_entity(&link.issuer))
    }

    async fn link_by_claim(&self) -> Result<AgentId, SsoError> {
        let agent = self.find_agent().await?.ok_or(SsoError::NoAccess)?;
        let outcome = self.try_link(agent).await;
        let action = match &outcome {
            Ok(()) => "link_sso",
            Err(SsoError::AlreadyLinked | SsoError::LinkRequired | SsoError::EmailUnverified) => "refuse_sso",
            Err(error) => return Err(error.clone()),
        };
        self.state
            .audit_change(&self.delegate, action, self.record(agent))
            .await?;
        outcome.map(|()| agent)
    }

    async fn find_agent(&self) -> Result<Option<AgentId>, SsoError> {
        let Some(value) = self.claim(&self.login.agent_claim) else {
            return Ok(None);
        };
        let is_email = self.login.matches_email();
        let metadata = self.state.backend.metadata();
        if is_email && let Some((agent, _)) = metadata.accounts.by_email(self.tenant, value) {
            return Ok(Some(agent));
        }
        let agents = self.state.query(self.tenant, query::Settings).await?.agents;
        let id = value.parse::<AgentId>().ok().filter(|_| !is_email);
        let exact = agents
            .iter()
            .find(|(agent, settings)| settings.name == value || Some(*agent) == id);
        // Other claims are case-sensitive, so a different case may be a different user.
        let similar = || {
            let mut all = agents.iter();
            all.find(|(_, settings)| is_email && settings.name.eq_ignore_ascii_case(value))
        };
        Ok(exact.or_else(similar).map(|(agent, _)| *agent))
    }

    async fn try_link(&self, agent: AgentId) -> Result<(), SsoError> {
        if self.needs_external_id {
            let claimed = self
                .login
                .external_id_claim
                .as_deref()
                .and_then(|name| self.claim(name));
            let metadata = self.state.backend.metadata();
            let member = metadata.staff.get(&(self.tenant, agent));
            if claimed.is_none() || claimed != member.and_then(|member| member.external_id.as_deref()) {
                return Err(SsoError::EmailUnverified);
            }
        }
        let person = staff_identity(&*self.state.backend, self.tenant, agent).await?;
        let is_within_reach = self.delegate.has(Permission::SecurityWrite)
            && self.delegate.includes(person.needed_to_act_as(), &person.queues);
        // If single sign-on is required, people cannot use their password to start a session from which to link.
        let overrides_credentials = self.login.required && self.delegate.has(Permission::MembersWrite);
        let update = self.state.update_account(self.tenant, agent, |account| {
            let has_credentials = account.password_hash.is_some() || !account.passkeys.is_empty();
            Ok(if account.sso.as_ref().is_some_and(|own| !self.is_same_user(own)) {
                Err(SsoError::AlreadyLinked)
            } else if !is_within_reach || (has_credentials && !overrides_credentials) {
                Err(SsoError::LinkRequired)
            } else {
                account.sso = Some(self.binding.clone());
                // An outstanding invitation would let its holder add a password to the account.
                account.tokens.clear();
                Ok(())
            })
        });
        update.await?
    }

    async fn update_role(&self, agent: AgentId) -> Result<(), SsoError> {
        if self.login.roles.is_empty() {
            return Ok(());
        }
        let record = self.state.query(self.tenant, query::Agent(agent)).await?;
        let current = record.ok_or(SsoError::NoAccess)?.settings;
        let is_mapped = self.login.roles.iter().any(|mapping| mapping.role == current.role);
        let fallback = is_mapped.then_some(self.login.default_role.as_str());
        let Some(role) = self.mapped_role().or(fallback).filter(|role| *role != current.role) else {
            return Ok(());
        };
        let settings = AgentSettings {
            role: role.to_owned(),
            ..AgentSettings::clone(&current)
        };
        let put = Command::PutAgent { agent, settings };
        match self.state.submit(&self.delegate, RequestKey::own(), put).await {
            Ok(_) => Ok(()),
            // The person or the role is beyond the author's permissions.
            Err(problem) if problem.status == 403 => {
                tracing::info!(tenant = %self.tenant, %agent, role, "single sign-on may not assign this role");
                Ok(())
            }
            Err(problem) => Err(problem.into()),
        }
    }
}
