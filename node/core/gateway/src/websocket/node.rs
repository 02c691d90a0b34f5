//! The production implementation of [`GatewayBackend`].

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::shards::Outcomes;
use cluster::transport::NodeId;
use engine::access_log::AccessLogDedup;
use engine::engine::followed::FollowedPage;
use engine::executor::CommandExecutor;
use engine::http::api_key::{api_key_identity, record_use};
use engine::http::caller::{identify, session_identity, verify};
use engine::metadata::METADATA_SHARD;
use engine::query::{AnyOutput, AnyQuery, Entries};
use engine::rpc::{GATEWAY, GatewayHandler};
use engine::service::abuse::Client;
use engine::service::auth::SignedBy;
use engine::service::backend::{self, Authenticator};
use engine::service::blocklist::Sender;
use engine::service::classify::classify;
use engine::service::commands::short_path::{self, Begun};
use engine::service::commands::{CommandRequest, Start};
use engine::service::credentials::{
    VerifiedSession, is_api_key, is_session_token, local_session, verify_api_key, verify_session_token,
};
use engine::service::sign_in_policy::check_network;
use engine::subscriptions::ListenAs;
use engine::subscriptions::inbox::Inbox;
use engine::subscriptions::watchers::InboxWatchers;
use engine::watch::Watch;
use engine::{AppState, Engine};
use futures::future::BoxFuture;
use policy::rules::RoutingOverrides;
use protocol::access::IdentityKind;
use protocol::inbox::ViewerActivity;
use routing::command::{Command, IdempotencyKey, Reader};
use routing::event::Receipt;
use routing::ids::{AgentId, ConversationId, CustomerId, Millis, TenantId};
use routing::settings::{AgentSettings, Classification};
use runtime::clock;
use runtime::error::EngineError;
use runtime::problem::Problem;

use super::backend::{Caller, GatewayBackend, SubscriptionGuard};

/// How long a connection lasts if its API key does not expire, in milliseconds.
const API_KEY_CONNECTION_MAX_MS: Millis = 365 * 86_400_000;

/// A [`GatewayBackend`] that serves WebSocket connections from a running node's engine.
pub struct NodeBackend {
    /// The engine that executes commands and queries and provides subscriptions.
    pub engine: Engine,
    /// The shared application state, used to verify tokens and apply routing rules.
    pub state: AppState,
    /// The ID of this node in the cluster.
    pub node: u64,
    /// The connections that watch the inbox.
    pub inbox_watchers: InboxWatchers,
}

/// Verifies a token with the same rules as the REST API and returns the user that it identifies.
///
/// # Errors
/// Returns an error if the token is invalid or expired, its user has no access, or the cluster is unavailable.
pub async fn authenticate_caller(
    authority: &dyn Authenticator,
    engine: &dyn backend::Backend,
    token: &str,
) -> Result<Caller, Problem> {
    if is_session_token(token) {
        return session_caller(engine, &verify_session_token(engine, token, clock::now_ms()).await?).await;
    }
    if is_api_key(token) {
        let now_ms = clock::now_ms();
        let verified = verify_api_key(engine, token, now_ms).await?;
        return Ok(Caller {
            identity: api_key_identity(engine, &verified).await?,
            name: verified.key.name.clone(),
            origin: None,
            expires_at_ms: verified.valid_until_ms.min(now_ms + API_KEY_CONNECTION_MAX_MS),
            signed_by: SignedBy::default(),
            address: None,
        });
    }
    let verified = verify(authority, engine, token).await.map_err(Problem::from)?;
    let verified = verified.map_err(Problem::from)?;
    let (subject, expires_at_s) = (verified.subject.clone(), verified.expires_at_s);
    let (signed_by, origin) = (verified.signed_by.clone(), verified.origin.clone());
    let identity = identify(engine, verified).await?;
    let name = match &identity.who {
        IdentityKind::Agent { settings, .. } => settings.name.clone(),
        IdentityKind::Customer(_) | IdentityKind::ApiKey(_) | IdentityKind::Operator(_) => subject,
    };
    Ok(Caller {
        identity,
        name,
        origin,
        expires_at_ms: expires_at_s.saturating_mul(1_000),
        signed_by,
        address: None,
    })
}

/// Returns the person who is signed in to a session. Their connection lasts as long as the session, not the token.
async fn session_caller(engine: &dyn backend::Backend, verified: &VerifiedSession) -> Result<Caller, Problem> {
    let identity = session_identity(engine, verified).await?;
    let name = match &identity.who {
        IdentityKind::Agent { settings, .. } => settings.name.clone(),
        _ => verified.session.agent.to_string(),
    };
    Ok(Caller {
        identity,
        name,
        origin: None,
        expires_at_ms: verified.session.expires_at_ms,
        signed_by: SignedBy::default(),
        address: None,
    })
}

impl NodeBackend {
    /// Checks the address of an authenticated caller, and records it for later checks.
    fn admit_caller(&self, caller: Caller, address: Option<IpAddr>) -> Result<Caller, Problem> {
        let checked = address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        check_network(&self.engine, &caller.identity, checked)?;
        record_use(&self.state.backend, &caller.identity);
        Ok(Caller { address, ..caller })
    }

    /// Makes the checks that every command from a connection passes just before it reaches the engine.
    fn admit_command(&self, tenant: TenantId) -> Result<(), EngineError> {
        self.state.check_request_quota(tenant)
    }
}

impl CommandExecutor for NodeBackend {
    // There is no `async` block, because it would store the command next to the engine's future and copy both.
    fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'_, Result<Receipt, EngineError>> {
        if let Err(error) = self.admit_command(tenant) {
            return Box::pin(std::future::ready(Err(error)));
        }
        self.engine.command(tenant, key, command)
    }

    fn require_version(&self, tenant: TenantId, needs: u16) -> BoxFuture<'_, Result<(), EngineError>> {
        self.engine.require_version(tenant, needs)
    }

    fn query_any(&self, tenant: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        self.engine.query_any(tenant, query)
    }

    fn agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        self.engine.local_agent_settings(tenant, agent)
    }

    fn access_log_dedup(&self) -> Option<&AccessLogDedup> {
        Some(self.engine.access_log_dedup())
    }
}

impl GatewayBackend for NodeBackend {
    fn identify<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Caller, Problem>> {
        Box::pin(async move {
            let caller = authenticate_caller(&*self.state.authority, &self.engine, token).await?;
            self.admit_caller(caller, Client::current().map(|client| client.address()))
        })
    }

    fn identify_again<'a>(&'a self, caller: &'a Caller, token: &'a str) -> BoxFuture<'a, Result<Caller, Problem>> {
        Box::pin(async move {
            let current = match caller.identity.session {
                Some(id) => {
                    let session = local_session(&self.engine, caller.identity.tenant, id, clock::now_ms())?;
                    session_caller(&self.engine, &session).await?
                }
                None => authenticate_caller(&*self.state.authority, &self.engine, token).await?,
            };
            self.admit_caller(current, caller.address)
        })
    }

    fn session_end_ms(&self, Caller { identity, .. }: &Caller) -> Option<Millis> {
        let metadata = self.engine.metadata();
        let session = metadata.accounts.session(identity.tenant, identity.session?)?;
        Some(session.expires_at_ms)
    }

    fn check_customer<'a>(
        &'a self,
        identity: &'a protocol::access::Identity,
    ) -> Option<BoxFuture<'a, Result<(), Problem>>> {
        self.state.check_customer(identity)
    }

    fn begin_command(
        &self,
        identity: &protocol::access::Identity,
        request: CommandRequest,
        outcomes: &mut Outcomes,
    ) -> Begun {
        let admit = || self.admit_command(identity.tenant);
        short_path::begin(&self.engine, &admit, identity, request, outcomes)
    }

    fn is_now_blocked<'a>(&'a self, identity: &'a protocol::access::Identity) -> BoxFuture<'a, bool> {
        let sender = Sender {
            customer: identity.customer(),
            channel_address: None,
            ip: Client::current().map(|client| client.address()),
        };
        let core = Arc::clone(&self.state.backend);
        self.state.blocklists.is_now_blocked(core, identity.tenant, sender)
    }

    fn check_callback<'a>(
        &'a self,
        identity: &'a protocol::access::Identity,
        typed: &'a str,
    ) -> BoxFuture<'a, Result<(), Problem>> {
        Box::pin(self.state.check_callback(identity, typed))
    }

    fn permissions_version(&self) -> u64 {
        self.engine.permissions_version()
    }

    fn revocations(&self) -> u64 {
        self.engine.revocations()
    }

    fn is_authorization_current(
        &self,
        Caller {
            identity,
            signed_by,
            expires_at_ms,
            address,
            ..
        }: &Caller,
    ) -> bool {
        let directory = self.engine.metadata();
        let sign_in = directory.sign_in_policy(identity.tenant);
        if identity.customer().is_none() && address.is_some_and(|address| !sign_in.allows(address)) {
            return false;
        }
        let credential_is = match identity.session {
            Some(id) => directory
                .accounts
                .session(identity.tenant, id)
                .is_some_and(|session| session.expires_at_ms >= *expires_at_ms && sign_in.accepts(session.method)),
            None => {
                let key = self.state.token_key(identity.tenant, &signed_by.kid).ok().flatten();
                key.is_some_and(|key| signed_by.is(&key))
            }
        };
        let agent_is = match &identity.who {
            IdentityKind::Agent { agent, settings } => {
                let now = self.engine.local_agent_settings(identity.tenant, *agent);
                let has_ended = identity.session.is_none() && signed_by.has_ended(&directory, identity.tenant, *agent);
                let may = !has_ended && !directory.is_disabled(identity.tenant, *agent);
                may && now.is_some_and(|now| Arc::ptr_eq(&now, settings) || now == *settings)
                    && self.engine.local_access_fingerprint(identity.tenant, settings) == identity.fingerprint
            }
            // Few connections use API keys, and verifying one again is cheap.
            IdentityKind::ApiKey(_) => false,
            IdentityKind::Customer(_) | IdentityKind::Operator(_) => true,
        };
        agent_is && credential_is
    }

    fn classify<'a>(
        &'a self,
        tenant: TenantId,
        start: &'a mut Start,
    ) -> BoxFuture<'a, Result<Classification, Problem>> {
        Box::pin(async move { classify(&self.state, tenant, start, &RoutingOverrides::default()).await })
    }

    fn read_followed(
        &self,
        tenant: TenantId,
        page: Entries,
        with_view: bool,
    ) -> BoxFuture<'_, Result<FollowedPage, EngineError>> {
        self.engine.read_followed(tenant, page, with_view)
    }

    fn follow_conversation(
        &self,
        tenant: TenantId,
        conversation: ConversationId,
        listen_as: ListenAs,
        to: Inbox,
    ) -> SubscriptionGuard {
        Box::new(
            self.engine
                .subscriptions()
                .follow_conversation(tenant, conversation, listen_as, to),
        )
    }

    fn follow_position(&self, tenant: TenantId, conversation: ConversationId, to: Inbox) -> SubscriptionGuard {
        let core = Arc::clone(&self.state.backend);
        Box::new(self.engine.position_followers().follow(core, tenant, conversation, to))
    }

    fn follow_agent(&self, tenant: TenantId, agent: AgentId, to: Inbox) -> SubscriptionGuard {
        Box::new(self.engine.subscriptions().follow_agent(tenant, agent, to))
    }

    fn follow_customer(&self, tenant: TenantId, customer: CustomerId, to: Inbox) -> SubscriptionGuard {
        Box::new(self.engine.subscriptions().follow_customer(tenant, customer, to))
    }

    fn watch_drain(&self, to: Inbox) -> SubscriptionGuard {
        Box::new(self.engine.subscriptions().watch_drain(to))
    }

    fn typing(&self, tenant: TenantId, conversation: ConversationId, who: Reader, typing: bool) {
        self.engine.subscriptions().typing(tenant, conversation, who, typing);
    }

    fn signal(&self, tenant: TenantId, conversation: ConversationId, who: Reader, signal: &str) {
        self.engine.subscriptions().signal(tenant, conversation, who, signal);
    }

    fn viewing(&self, tenant: TenantId, conversation: ConversationId, agent: AgentId, activity: ViewerActivity) {
        self.engine
            .subscriptions()
            .viewing(tenant, conversation, agent, activity);
    }

    fn inbox_watchers(&self) -> InboxWatchers {
        self.inbox_watchers.clone()
    }

    fn watch(
        &self,
        identity: protocol::access::Identity,
        number: u32,
        topic: &str,
        params: BTreeMap<String, String>,
    ) -> Result<Watch, Problem> {
        Watch::new(&self.state, identity, number, topic, params)
    }

    fn draining(&self) -> bool {
        self.engine.draining()
    }

    fn is_site_serving(&self) -> bool {
        self.engine.shards().is_serving()
    }

    fn has_stalled_replica(&self) -> bool {
        self.engine.shards().has_stalled_replica()
    }

    fn is_stalled_for(&self, tenant: TenantId) -> bool {
        let (shards, shard) = (self.engine.shards(), self.engine.metadata().shard_of(tenant));
        shards.is_stalled(METADATA_SHARD) || shard.is_some_and(|shard| shards.is_stalled(shard))
    }

    fn timeline(&self) -> u64 {
        engine::sites::timeline(self.engine.shards(), &self.engine.metadata())
    }

    fn serve_peers(&self, handler: GatewayHandler) {
        self.engine.set_gateway_handler(handler);
    }

    fn call_peer(&self, node: u64, request: Bytes, timeout: Duration) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(async move {
            // Waiting polls and unauthenticated requests must not use up the link that carries commands.
            let reply = self
                .engine
                .shards()
                .call_bulk(NodeId(node), GATEWAY, request, timeout)
                .await;
            reply
                .inspect_err(|error| tracing::debug!(%error, "failed to forward a client's request"))
                .ok()
        })
    }

    fn node(&self) -> u64 {
        self.node
    }

    fn nodes(&self) -> Vec<String> {
        let directory = self.engine.metadata();
        let up = directory
            .nodes
            .iter()
            .filter(|(node, _)| !directory.draining.contains(node));
        up.map(|(_, url)| url.clone()).collect()
    }

    fn all_nodes(&self) -> Vec<String> {
        self.engine.metadata().nodes.values().cloned().collect()
    }

    fn now_ms(&self) -> Millis {
        runtime::clock::now_ms()
    }
}
