//! Changes to accounts, sessions and API keys.

use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use protocol::access::Identity;
use protocol::token::{STAFF_KEY_PURPOSE, TenantKey, unix_now_us};
use routing::ids::{AgentId, Millis, SessionId, TenantId};
use routing::rejection::Rejection;
use runtime::error::EngineError;
use runtime::problem::Problem;

use super::AppState;
use super::records::Collection;
use crate::metadata::MetadataCommand;
use crate::metadata::accounts::{Account, AccountCommand};
use crate::metadata::sign_in::SignInCommand;
use crate::query;

/// The creator of each API key that was revoked with their sessions, by the key's name, until a member has taken note.
pub const REVOKED_KEYS: Collection<AgentId> = Collection::new("access.revoked_keys");
/// How many times an update of an account is attempted while concurrent updates win.
const UPDATE_ATTEMPTS_MAX: usize = 8;
/// The log version from which every node accepts tokens that a personal key signed.
const PERSONAL_KEYS_SINCE: u16 = 2;

/// Returns the ID of the key that signs the tokens that are issued for `agent`. Base64 keeps it within the length limit.
fn personal_key_id(tenant: TenantId, AgentId(agent): AgentId) -> String {
    let person = URL_SAFE_NO_PAD.encode(agent.to_be_bytes());
    format!("{STAFF_KEY_PURPOSE}{person}.{tenant}")
}

impl AppState {
    /// Commits a change to a tenant's accounts, sessions or API keys, and waits until it is visible on this node.
    ///
    /// # Errors
    /// Returns an error if the command is rejected or the cluster is unavailable.
    pub async fn change_accounts(&self, tenant: TenantId, command: AccountCommand) -> Result<(), EngineError> {
        let command = MetadataCommand::Accounts { tenant, command };
        self.backend.update_metadata(command).await
    }

    /// Applies `change` to the current state of an agent's account, or to an empty account if there is none, and stores
    /// the result atomically.
    ///
    /// `change` runs again if another update wins, so it must have no side effects. Of several requests that redeem the
    /// same one-time token in `change`, at most one succeeds. Nothing is stored if `change` fails, so return `Ok` to
    /// record a failed attempt.
    ///
    /// # Errors
    /// Returns the error of `change`, `unknown_agent` (404) if a new account has no agent, `already_exists` (409) if its
    /// email address or single sign-on identity is taken, and `overloaded` (429) after too many conflicts. Also fails
    /// if the cluster is unavailable.
    pub async fn update_account<T>(
        &self,
        tenant: TenantId,
        agent: AgentId,
        mut change: impl FnMut(&mut Account) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        for _ in 0..UPDATE_ATTEMPTS_MAX {
            self.backend.refresh_metadata().await?;
            let stored = self.backend.metadata().accounts.account(tenant, agent).cloned();
            let before = stored.unwrap_or_default();
            let mut account = before.clone();
            let output = change(&mut account)?;
            account.revision = before.revision;
            if account == before {
                return Ok(output);
            }
            if before.revision == 0 && self.query(tenant, query::Agent(agent)).await?.is_none() {
                return Err(EngineError::Rejected(Rejection::UnknownAgent(agent)).into());
            }
            let put = AccountCommand::PutAccount {
                agent,
                account,
                write_id: rand::random(),
            };
            match self.change_accounts(tenant, put).await {
                Ok(()) => return Ok(output),
                Err(EngineError::Rejected(Rejection::StaleResource { .. })) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let detail = "too many requests are changing this account at once";
        Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, "overloaded", detail))
    }

    /// Returns the key with which to sign a token for `agent`. It is their own, so that removing it ends their tokens on
    /// every node. Until an upgrade from log version 1 is finalized, it is the key that the tenant's staff share.
    ///
    /// # Errors
    /// Returns an error if the cluster is unavailable, or the key cannot be decrypted.
    pub async fn staff_token_key(&self, tenant: TenantId, agent: AgentId) -> Result<TenantKey, Problem> {
        let enabled = self.backend.require_version(tenant, PERSONAL_KEYS_SINCE).await;
        let kid = match enabled.map_err(Problem::from) {
            Ok(()) => personal_key_id(tenant, agent),
            Err(problem) if problem.code == "feature_not_enabled" => format!("{STAFF_KEY_PURPOSE}.{tenant}"),
            Err(problem) => return Err(problem),
        };
        // Another node may have just removed the key.
        self.backend.refresh_metadata().await?;
        self.signing_key(tenant, kid).await
    }

    /// Ends a person's tokens and calendar links, and the connections that use them. Needs log version 2.
    pub(super) async fn end_tokens(&self, tenant: TenantId, agent: AgentId) -> Result<(), Problem> {
        let mut ended = self.backend.require_version(tenant, PERSONAL_KEYS_SINCE).await;
        if ended.is_ok() {
            let at_us = unix_now_us();
            let command = SignInCommand::EndTokens { agent, at_us };
            ended = self
                .backend
                .update_metadata(MetadataCommand::SignIn { tenant, command })
                .await;
        }
        match ended {
            Ok(()) | Err(EngineError::NotSwitchedOn { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        let kid = personal_key_id(tenant, agent);
        self.backend.refresh_metadata().await?;
        if !self.backend.metadata().has_key(tenant, &kid) {
            return Ok(());
        }
        match self.backend.remove_key(tenant, kid).await {
            // A concurrent request has removed it.
            Ok(()) | Err(EngineError::Rejected(Rejection::Invalid { .. })) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Revokes the API keys that a person created at or after `since_ms`, and returns their names.
    pub(super) async fn revoke_keys_of(
        &self,
        by: &Identity,
        agent: AgentId,
        since_ms: Millis,
    ) -> Result<Vec<String>, Problem> {
        let metadata = self.backend.metadata();
        let keys = metadata.accounts.api_keys(by.tenant);
        let keys = keys.filter(|key| key.creator() == Some(agent) && key.created_at_ms >= since_ms);
        let created = Vec::from_iter(keys.cloned());
        for key in &created {
            self.audit_change(by, "revoke_api_key", format!("{} ({})", key.id, key.name))
                .await?;
            self.change_accounts(by.tenant, AccountCommand::RevokeApiKey(key.id))
                .await?;
        }
        Ok(created.iter().map(|key| key.name.clone()).collect())
    }

    /// Ends all sessions of a person, apart from `except`, and their tokens and calendar links.
    ///
    /// Without `except`, it also revokes the API keys that these sessions can have created. Older keys serve the
    /// workspace's integrations, so they keep working. The access review lists both.
    ///
    /// # Errors
    /// Returns an error if the cluster is unavailable.
    pub async fn end_sessions(
        &self,
        tenant: TenantId,
        agent: AgentId,
        except: Option<SessionId>,
    ) -> Result<(), Problem> {
        self.backend.refresh_metadata().await?;
        let metadata = self.backend.metadata();
        let began_ms = metadata
            .accounts
            .sessions(tenant, agent, 0)
            .map(|one| one.created_at_ms)
            .min();
        let command = AccountCommand::EndSessions { agent, except };
        self.change_accounts(tenant, command).await?;
        self.end_tokens(tenant, agent).await?;
        let Some(since_ms) = began_ms.filter(|_| except.is_none()) else {
            return Ok(());
        };
        let (by, records) = (Identity::operator(tenant, "sign-out"), self.records(tenant));
        for name in self.revoke_keys_of(&by, agent, since_ms).await? {
            // A nearly full disk refuses the notice. That must not fail a password reset, and the audit log has the key.
            if let Err(problem) = records.put(REVOKED_KEYS, &name, &agent).await {
                tracing::warn!(%tenant, why = %problem.detail, "failed to list a revoked API key in the access review");
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use protocol::token::{KID_MAX_BYTES, Role, is_personal_key, may_sign};

    use super::*;

    #[test]
    fn a_personal_key_signs_only_staff_tokens() {
        let tenant = TenantId(7);
        let kid = personal_key_id(tenant, AgentId(u128::MAX));
        assert!(kid.len() <= KID_MAX_BYTES && is_personal_key(&kid), "{kid}");
        assert!(may_sign(&kid, Role::Agent) && !may_sign(&kid, Role::Customer));
        assert!(!is_personal_key(&format!("staff.{tenant}")) && !is_personal_key("staffing"));
    }
}
