//! Accounts, sessions and API keys. They are part of the cluster metadata, so every node can authenticate a request
//! locally and learns of a revocation as soon as it is committed.
//!
//! Commands carry their own times and random values, and can be repeated after an unknown outcome.

mod account;
mod api_key;
mod session;
mod table;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use routing::ids::{AgentId, ApiKeyId, Millis, SessionId, TenantId};
use routing::rejection::Rejection;
use serde::{Deserialize, Serialize};

pub use self::account::{Account, OneTimeToken, Passkey, SsoBinding, TokenHash, TokenPurpose};
pub use self::api_key::ApiKey;
pub use self::session::{Session, SignInMethod};
use self::table::{Indexed, Table, Term};

/// The maximum number of sessions per person. Another sign-in ends the oldest one.
pub const SESSIONS_PER_AGENT_MAX: usize = 20;
/// The maximum number of API keys per tenant.
pub const API_KEYS_MAX: usize = 100;
/// The number of writes per account that are remembered, to recognize a repeated command.
const RECENT_WRITES_MAX: usize = 8;

/// A change to a tenant's accounts, sessions or API keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountCommand {
    /// Stores an account. Rejected if the stored revision is not `account.revision`, or if another account has the same
    /// email address or single sign-on identity.
    PutAccount {
        /// The account's owner.
        agent: AgentId,
        /// The new content, with the revision that it is based on.
        account: Account,
        /// A random number that tells a repetition of this command from a concurrent, identical change.
        write_id: u64,
    },
    /// Deletes an account and ends its owner's sessions.
    RemoveAccount {
        /// The account's owner.
        agent: AgentId,
    },
    /// Adds a session, and drops the tenant's expired sessions. Rejected if the agent is disabled.
    StartSession(Session),
    /// Ends a session, if it exists.
    EndSession(SessionId),
    /// Ends a person's sessions.
    EndSessions {
        /// The person to sign out.
        agent: AgentId,
        /// A session to keep.
        except: Option<SessionId>,
    },
    /// Ends all sessions that were started with this method.
    EndSessionsByMethod(SignInMethod),
    /// Adds an API key. Rejected if its name is taken, its parent was revoked, or the tenant has too many keys.
    CreateApiKey(ApiKey),
    /// Replaces an API key's secret. Rejected if the key was revoked or rotated in the meantime.
    RotateApiKey {
        /// The key's ID.
        id: ApiKeyId,
        /// The hash of the secret to replace.
        from: TokenHash,
        /// The hash of the new secret.
        to: TokenHash,
        /// The last characters of the new secret.
        last_four: String,
        /// The time until which the replaced secret stays valid, or `None` to invalidate it at once.
        grace_until_ms: Option<Millis>,
        /// The key's creator from now on.
        created_by: String,
    },
    /// Deletes an API key, if it exists, and all keys that descend from it.
    RevokeApiKey(ApiKeyId),
    /// Records that an API key was used.
    TouchApiKey {
        /// The key's ID.
        id: ApiKeyId,
        /// The time of use, in Unix milliseconds.
        at_ms: Millis,
    },
}

/// The accounts, sessions and API keys of all tenants. Signing in reads only the person's own rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accounts {
    tenants: BTreeMap<TenantId, Arc<TenantAccounts>>,
    revocations: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct TenantAccounts {
    accounts: Table<StoredAccount>,
    sessions: Table<Session>,
    api_keys: BTreeMap<ApiKeyId, Arc<ApiKey>>,
    /// The last revision given to any account, so that a recreated account never repeats one.
    revision: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StoredAccount {
    account: Account,
    recent_writes: Vec<u64>,
}

fn email_term(email: &str) -> Term {
    Term::of(email.to_ascii_lowercase().as_bytes())
}

fn binding_term(binding: &SsoBinding) -> Term {
    Term::of(binding.subject.as_bytes())
}

fn agent_term(AgentId(number): AgentId) -> Term {
    Term::of(&number.to_le_bytes())
}

/// Returns the terms of the values that must be unique within a tenant.
fn unique_terms(account: &Account) -> Vec<Term> {
    let email = account.email.as_deref().map(email_term);
    email
        .into_iter()
        .chain(account.sso.as_ref().map(binding_term))
        .collect()
}

impl Indexed for StoredAccount {
    fn terms(&self) -> Vec<Term> {
        let mut terms = unique_terms(&self.account);
        for token in &self.account.tokens {
            terms.push(Term::of(token.hash.as_bytes()));
        }
        for passkey in &self.account.passkeys {
            terms.push(Term::of(passkey.id.as_bytes()));
        }
        terms
    }
}

impl Indexed for Session {
    fn terms(&self) -> Vec<Term> {
        vec![agent_term(self.agent), Term::Expiry(self.expires_at_ms)]
    }
}

impl Accounts {
    /// Returns an agent's account.
    pub fn account(&self, tenant: TenantId, agent: AgentId) -> Option<&Account> {
        Some(&self.tenants.get(&tenant)?.accounts.get(agent.0)?.account)
    }

    /// Returns the accounts that may have the value from which `term` was made, in ascending order of ID.
    fn candidates(&self, tenant: TenantId, term: Term) -> impl Iterator<Item = (AgentId, &Account)> {
        let own = self.tenants.get(&tenant).into_iter();
        own.flat_map(move |own| own.accounts.find(term..=term))
            .map(|(agent, stored)| (AgentId(agent), &stored.account))
    }

    /// Returns the account with this email address, ignoring case.
    pub fn by_email(&self, tenant: TenantId, email: &str) -> Option<(AgentId, &Account)> {
        self.candidates(tenant, email_term(email))
            .find(|(_, account)| account.has_email(email))
    }

    /// Returns the account that is bound to this single sign-on identity.
    pub fn by_binding(&self, tenant: TenantId, binding: &SsoBinding) -> Option<(AgentId, &Account)> {
        self.candidates(tenant, binding_term(binding))
            .find(|(_, account)| account.sso.as_ref() == Some(binding))
    }

    /// Returns the account that holds a one-time token with this hash. The token may have expired or have any purpose:
    /// use [`Account::take_token`] to redeem it.
    pub fn by_token(&self, tenant: TenantId, hash: &TokenHash) -> Option<(AgentId, &Account)> {
        self.candidates(tenant, Term::of(hash.as_bytes()))
            .find(|(_, account)| account.tokens.iter().any(|token| token.hash == *hash))
    }

    /// Returns the people who have registered a passkey with this credential ID.
    pub fn passkey_owners(&self, tenant: TenantId, id: &str) -> Vec<AgentId> {
        self.candidates(tenant, Term::of(id.as_bytes()))
            .filter(|(_, account)| account.passkeys.iter().any(|passkey| passkey.id == id))
            .map(|(agent, _)| agent)
            .collect()
    }

    /// Returns a session, which may have expired.
    pub fn session(&self, tenant: TenantId, id: SessionId) -> Option<&Arc<Session>> {
        self.tenants.get(&tenant)?.sessions.get(id.0)
    }

    /// Returns a person's unexpired sessions.
    pub fn sessions(&self, tenant: TenantId, agent: AgentId, now_ms: Millis) -> impl Iterator<Item = &Arc<Session>> {
        let own = self.tenants.get(&tenant).into_iter();
        own.flat_map(move |own| own.sessions_of(agent))
            .filter(move |session| now_ms < session.expires_at_ms)
    }

    /// Returns an API key, which may have expired.
    pub fn api_key(&self, tenant: TenantId, id: ApiKeyId) -> Option<&Arc<ApiKey>> {
        self.tenants.get(&tenant)?.api_keys.get(&id)
    }

    /// Returns the API key with this name, which may have expired.
    pub fn api_key_named(&self, tenant: TenantId, name: &str) -> Option<&Arc<ApiKey>> {
        self.api_keys(tenant).find(|key| key.name == name)
    }

    /// Returns all API keys of a tenant, including expired ones.
    pub fn api_keys(&self, tenant: TenantId) -> impl Iterator<Item = &Arc<ApiKey>> {
        let own = self.tenants.get(&tenant).into_iter();
        own.flat_map(|own| own.api_keys.values())
    }

    /// Returns a counter that increases whenever a credential ends before its expiry. A sign-in does not increase it,
    /// unless it displaces another session.
    pub fn revocations(&self) -> u64 {
        self.revocations
    }

    /// Deletes the data of every tenant for which `keep` returns `false`.
    pub fn retain_tenants(&mut self, keep: impl Fn(TenantId) -> bool) {
        let before = self.tenants.len();
        self.tenants.retain(|tenant, _| keep(*tenant));
        self.revocations += u64::from(self.tenants.len() < before);
    }

    /// Ends the sessions of all tenants.
    pub fn end_all_sessions(&mut self) {
        for own in self.tenants.values_mut() {
            Arc::make_mut(own).sessions = Table::default();
        }
        self.revocations += 1;
    }

    /// Ends a person's sessions.
    pub(super) fn end_sessions(&mut self, tenant: TenantId, agent: AgentId) {
        if let Some(own) = self.tenants.get_mut(&tenant) {
            let ended = Arc::make_mut(own).end_sessions(agent, None);
            self.revocations += u64::from(ended);
        }
    }

    /// Stores a changed copy of an existing session.
    pub(super) fn replace_session(&mut self, tenant: TenantId, session: Session) {
        if let Some(own) = self.tenants.get_mut(&tenant) {
            Arc::make_mut(own).sessions.insert(session.id.0, session);
        }
    }

    /// Sets the expiry time of each of a tenant's sessions to `end_ms` of it, and makes open connections check their
    /// access again.
    pub(super) fn limit_sessions(&mut self, tenant: TenantId, end_ms: &dyn Fn(&Session) -> Millis) {
        self.revocations += 1;
        let Some(before) = self.tenants.get(&tenant).cloned() else {
            return;
        };
        for (_, stored) in before.sessions.find(Term::Expiry(0)..=Term::Expiry(Millis::MAX)) {
            let mut session = Session::clone(stored);
            session.expires_at_ms = end_ms(&session);
            self.replace_session(tenant, session);
        }
    }

    pub(super) fn apply(&mut self, tenant: TenantId, command: AccountCommand) -> Result<(), Rejection> {
        let revoked = Arc::make_mut(self.tenants.entry(tenant).or_default()).apply(command)?;
        self.revocations += u64::from(revoked);
        Ok(())
    }
}

impl TenantAccounts {
    /// Applies a command, and returns whether it revoked a credential.
    fn apply(&mut self, command: AccountCommand) -> Result<bool, Rejection> {
        match command {
            AccountCommand::PutAccount {
                agent,
                account,
                write_id,
            } => self.put_account(agent, account, write_id).map(|()| false),
            AccountCommand::RemoveAccount { agent } => {
                self.accounts.remove(agent.0);
                Ok(self.end_sessions(agent, None))
            }
            AccountCommand::StartSession(session) => Ok(self.start_session(session)),
            AccountCommand::EndSession(id) => Ok(self.sessions.remove(id.0)),
            AccountCommand::EndSessions { agent, except } => Ok(self.end_sessions(agent, except)),
            AccountCommand::EndSessionsByMethod(method) => {
                let all = Term::Expiry(0)..=Term::Expiry(Millis::MAX);
                Ok(self
                    .sessions
                    .remove_where(all, &|session: &Session| session.method == method))
            }
            AccountCommand::CreateApiKey(key) => self.create_api_key(key).map(|()| false),
            AccountCommand::RotateApiKey {
                id,
                from,
                to,
                last_four,
                grace_until_ms,
                created_by,
            } => {
                let key = Arc::make_mut(self.api_keys.get_mut(&id).ok_or_else(|| unknown_api_key(id))?);
                if key.hash == to {
                    return Ok(false);
                }
                if key.hash != from {
                    return Err(Rejection::Invalid {
                        what: "key".into(),
                        why: "another request rotated the API key at the same time".into(),
                    });
                }
                key.previous = grace_until_ms.map(|until_ms| (from, until_ms));
                key.hash = to;
                key.last_four = last_four;
                key.created_by = created_by;
                Ok(true)
            }
            AccountCommand::RevokeApiKey(id) => Ok(self.revoke_api_key(id)),
            AccountCommand::TouchApiKey { id, at_ms } => {
                if let Some(key) = self.api_keys.get_mut(&id).map(Arc::make_mut) {
                    key.last_used_at_ms = key.last_used_at_ms.max(Some(at_ms));
                }
                Ok(false)
            }
        }
    }

    fn put_account(&mut self, agent: AgentId, mut account: Account, write_id: u64) -> Result<(), Rejection> {
        let stored = self.accounts.get(agent.0);
        let mut recent_writes = stored.map(|stored| stored.recent_writes.clone()).unwrap_or_default();
        if recent_writes.contains(&write_id) {
            return Ok(());
        }
        let current = stored.map_or(0, |stored| stored.account.revision);
        if account.revision != current {
            return Err(Rejection::StaleResource {
                resource: format!("the account of {agent}"),
                expected: account.revision,
                current,
            });
        }
        // Of two conflicts, every release must report the one with the lower ID, because replies enter the digest.
        let mut others = BTreeSet::new();
        for term in unique_terms(&account) {
            others.extend(self.accounts.find(term..=term).map(|(other, _)| AgentId(other)));
        }
        others.remove(&agent);
        for other in others.into_iter().filter_map(|AgentId(other)| self.accounts.get(other)) {
            let other = &other.account;
            if account.email.as_ref().is_some_and(|email| other.has_email(email)) {
                let what = "an account with this email address".into();
                return Err(Rejection::AlreadyExists { what });
            }
            if account.sso.is_some() && account.sso == other.sso {
                let what = "an account with this single sign-on identity".into();
                return Err(Rejection::AlreadyExists { what });
            }
        }
        self.revision += 1;
        account.revision = self.revision;
        recent_writes.insert(0, write_id);
        recent_writes.truncate(RECENT_WRITES_MAX);
        self.accounts.insert(agent.0, StoredAccount { account, recent_writes });
        Ok(())
    }

    /// Returns a person's sessions in ascending order of ID, including expired ones.
    fn sessions_of(&self, agent: AgentId) -> impl Iterator<Item = &Arc<Session>> {
        let term = agent_term(agent);
        let candidates = self.sessions.find(term..=term).map(|(_, session)| session);
        candidates.filter(move |session| session.agent == agent)
    }

    /// Adds a session, and returns whether it displaced another one.
    fn start_session(&mut self, session: Session) -> bool {
        let (id, agent) = (session.id.0, session.agent);
        if self.sessions.get(id).is_some() {
            return false;
        }
        let expired = Term::Expiry(0)..=Term::Expiry(session.created_at_ms);
        self.sessions.remove_where(expired, &|_: &Session| true);
        let is_full = self.sessions_of(agent).count() >= SESSIONS_PER_AGENT_MAX;
        let oldest = self
            .sessions_of(agent)
            .min_by_key(|other| other.created_at_ms)
            .map(|other| other.id);
        if is_full && let Some(oldest) = oldest {
            self.sessions.remove(oldest.0);
        }
        self.sessions.insert(id, session);
        is_full
    }

    /// Ends a person's sessions other than `except`, and returns whether there were any.
    fn end_sessions(&mut self, agent: AgentId, except: Option<SessionId>) -> bool {
        let term = agent_term(agent);
        let is_selected = |session: &Session| session.agent == agent && Some(session.id) != except;
        self.sessions.remove_where(term..=term, &is_selected)
    }

    fn create_api_key(&mut self, key: ApiKey) -> Result<(), Rejection> {
        if self.api_keys.contains_key(&key.id) {
            return Ok(());
        }
        if let Some(parent) = key.parent.filter(|parent| !self.api_keys.contains_key(parent)) {
            return Err(unknown_api_key(parent));
        }
        if self.api_keys.values().any(|other| other.name == key.name) {
            let what = format!("API key `{}`", key.name);
            return Err(Rejection::AlreadyExists { what });
        }
        if self.api_keys.len() >= API_KEYS_MAX {
            return Err(Rejection::TooLarge {
                what: "number of API keys".into(),
                is: self.api_keys.len() as u64 + 1,
                max: API_KEYS_MAX as u64,
            });
        }
        self.api_keys.insert(key.id, Arc::new(key));
        Ok(())
    }

    /// Deletes a key and its descendants, and returns whether it existed.
    fn revoke_api_key(&mut self, id: ApiKeyId) -> bool {
        let before = self.api_keys.len();
        let mut pending = vec![id];
        while let Some(id) = pending.pop() {
            self.api_keys.remove(&id);
            let children = self.api_keys.values().filter(|key| key.parent == Some(id));
            pending.extend(children.map(|key| key.id));
        }
        self.api_keys.len() < before
    }
}

fn unknown_api_key(id: ApiKeyId) -> Rejection {
    Rejection::UnknownResource(format!("API key {id}"))
}
