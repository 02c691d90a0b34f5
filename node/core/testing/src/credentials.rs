//! Test helpers for sessions and API keys.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::body::Body;
use axum::http::Request;
use engine::http::session_cookie::{CSRF_TOKEN, SESSION_COOKIE};
use engine::metadata::accounts::{AccountCommand, ApiKey, Session, SignInMethod, TokenHash};
use engine::service::credentials::{local_session, new_api_key_secret, new_cookie_value};
use protocol::access::Permission;
use routing::command::Command;
use routing::ids::{AgentId, ApiKeyId, SessionId, TenantId};
use routing::settings::AgentSettings;
use runtime::clock::now_ms;
use runtime::secrets::random_secret;
use serde_json::Value;

use crate::{OWN_TENANT, TestNode, TestResponse};

fn next_id() -> u128 {
    static NEXT: AtomicU64 = AtomicU64::new(1_000);
    NEXT.fetch_add(1, Ordering::Relaxed).into()
}

/// The credentials of a signed-in person.
#[derive(Clone, Debug)]
pub struct TestSession {
    /// The session's ID.
    pub id: SessionId,
    /// The person who is signed in.
    pub agent: AgentId,
    /// The value of the `Cookie` header.
    pub cookie: String,
    /// The value of the `X-CSRF-Token` header.
    pub csrf_token: String,
    /// A bearer token that is bound to the session.
    pub bearer: String,
}

impl TestSession {
    /// Builds a request with the session's cookie and CSRF token, and an optional JSON body.
    pub fn request(&self, method: &str, path: &str, body: Option<Value>) -> Request<Body> {
        let mut request = TestNode::request(method, path, None, body.map(|body| body.to_string()));
        let headers = request.headers_mut();
        headers.insert("cookie", self.cookie.parse().unwrap());
        headers.insert(CSRF_TOKEN, self.csrf_token.parse().unwrap());
        request
    }
}

impl TestNode {
    /// Starts a one-hour session for an agent of [`OWN_TENANT`].
    pub async fn session(&self, agent: AgentId) -> TestSession {
        self.session_in(OWN_TENANT, agent, 3_600_000).await
    }

    /// Adds a person with this role and no queues to [`OWN_TENANT`], and starts a session for them.
    pub async fn session_with_role(&self, role: &str) -> TestSession {
        let agent = AgentId(next_id());
        let settings = AgentSettings {
            name: format!("{role}-{}", { agent.0 }),
            role: role.to_owned(),
            ..AgentSettings::default()
        };
        self.run(OWN_TENANT, Command::PutAgent { agent, settings });
        self.session(agent).await
    }

    /// Starts a session for an agent of any tenant. It writes no audit record.
    pub async fn session_in(&self, tenant: TenantId, agent: AgentId, lifetime_ms: u64) -> TestSession {
        let (id, created_at_ms) = (SessionId(next_id()), now_ms());
        let value = new_cookie_value(tenant, id);
        let start = AccountCommand::StartSession(Session {
            id,
            agent,
            cookie_hash: TokenHash::of(&value),
            signing_key: self.state.seal(tenant, &random_secret()).await.unwrap(),
            method: SignInMethod::Password,
            created_at_ms,
            expires_at_ms: created_at_ms + lifetime_ms,
            address: "127.0.0.1".to_owned(),
            user_agent: String::new(),
        });
        self.state.change_accounts(tenant, start).await.unwrap();
        let verified = local_session(&*self.state.backend, tenant, id, 0).unwrap();
        TestSession {
            id,
            agent,
            cookie: format!("{SESSION_COOKIE}={value}"),
            csrf_token: verified.csrf_token(),
            bearer: verified.issue_token(&*self.state.backend, created_at_ms).unwrap().0,
        }
    }

    /// Sends a request to the public API with a session's cookie and CSRF token.
    pub async fn with_cookie(
        &self,
        session: &TestSession,
        method: &str,
        path: &str,
        body: Option<Value>,
    ) -> TestResponse {
        Self::send(&self.public, session.request(method, path, body)).await
    }

    /// Creates an API key of [`OWN_TENANT`] and returns its secret, which works as a bearer token.
    pub async fn api_key(&self, scopes: &[Permission]) -> String {
        self.api_key_in(OWN_TENANT, scopes, &[]).await
    }

    /// Creates an API key of any tenant, limited to `teams` if there are any, and returns its secret.
    pub async fn api_key_in(&self, tenant: TenantId, scopes: &[Permission], teams: &[&str]) -> String {
        let (id, secret) = (next_id(), new_api_key_secret(tenant));
        let create = AccountCommand::CreateApiKey(ApiKey {
            id: ApiKeyId(id),
            name: format!("key-{id}"),
            hash: TokenHash::of(&secret),
            last_four: secret[secret.len() - 4..].to_owned(),
            previous: None,
            scopes: scopes.iter().map(Permission::to_string).collect(),
            teams: BTreeSet::from_iter(teams.iter().map(|team| (*team).to_owned())),
            queues: None,
            parent: None,
            created_by: "ops".to_owned(),
            created_at_ms: now_ms(),
            expires_at_ms: None,
            // Using the key then leaves the metadata unchanged, which tests of refused requests check.
            last_used_at_ms: Some(now_ms()),
        });
        self.state.change_accounts(tenant, create).await.unwrap();
        secret
    }
}
