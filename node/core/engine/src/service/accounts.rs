//! Changes to accounts, sessions and API keys.

use axum::http::StatusCode;
use routing::ids::{AgentId, SessionId, TenantId};
use routing::rejection::Rejection;
use runtime::error::EngineError;
use runtime::problem::Problem;

use super::AppState;
use crate::metadata::MetadataCommand;
use crate::metadata::accounts::{Account, AccountCommand};
use crate::query;

/// How many times an update of an account is attempted while concurrent updates win.
const UPDATE_ATTEMPTS_MAX: usize = 8;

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

    /// Ends all sessions of a person, apart from `except`.
    ///
    /// # Errors
    /// Returns an error if the cluster is unavailable.
    pub async fn end_sessions(
        &self,
        tenant: TenantId,
        agent: AgentId,
        except: Option<SessionId>,
    ) -> Result<(), Problem> {
        let command = AccountCommand::EndSessions { agent, except };
        Ok(self.change_accounts(tenant, command).await?)
    }
}
