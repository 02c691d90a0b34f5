//! The gateway's backend in a node: engine, hub, tokens, rules.

use std::sync::Arc;

use async_trait::async_trait;
use futures::future::BoxFuture;
use routing::command::{Command, IdempotencyKey, Reader};
use routing::event::Receipt;
use routing::ids::{AgentId, ConversationId, Millis, TenantId};
use routing::settings::AgentSettings;
use routing::settings::Classification;

use super::backend::{Backend, Caller, Guard};
use super::hub::ListenAs;
use super::inbox::Inbox;
use crate::api::caller::{identify, verify};
use crate::api::problem::Problem;
use crate::api::seams::{self, Authority};
use crate::classified::classify;
use crate::engine::Engine;
use crate::error::EngineError;
use crate::looks::Looks;
use crate::query::{AnyOutput, AnyQuery};
use crate::requests::{Core, Start};
use policy::rules::{Classifier, Wishes};
use protocol::access::Who;

/// A node, as its gateway sees it.
pub struct NodeBackend {
    /// Commands, queries, the hub.
    pub engine: Engine,
    /// Tokens.
    pub authority: Arc<dyn Authority>,
    /// The rules of all tenants; the node's only one, for its cache.
    pub classifier: Arc<Classifier>,
    /// The node's id.
    pub node: u64,
}

/// Whose token it is, by the same rules as for REST.
pub(super) async fn caller_of(
    authority: &dyn Authority,
    engine: &dyn seams::Backend,
    token: &str,
) -> Result<Caller, Problem> {
    let verified = verify(authority, engine, token).await.map_err(Problem::from)?;
    let verified = verified.map_err(Problem::from)?;
    let (subject, expires_at_s) = (verified.subject.clone(), verified.expires_at_s);
    let (signed_by, origin) = (verified.signed_by.clone(), verified.origin.clone());
    let identity = identify(engine, verified).await?;
    let name = match &identity.who {
        Who::Agent { settings, .. } | Who::Supervisor { settings, .. } => settings.name.clone(),
        Who::Customer(_) | Who::Admin(_) => subject,
    };
    Ok(Caller {
        identity,
        name,
        origin,
        expires_at_ms: expires_at_s.saturating_mul(1_000),
        signed_by,
    })
}

#[async_trait]
impl Core for NodeBackend {
    // Written out: an `async fn` would keep room for the command beside the engine's future, and copy both.
    fn command<'a: 'b, 'b>(
        &'a self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'b, Result<Receipt, EngineError>> {
        Box::pin(self.engine.command(tenant, key, command))
    }

    async fn query_any(&self, tenant: TenantId, query: AnyQuery) -> Result<AnyOutput, EngineError> {
        self.engine.query_any(tenant, query).await
    }

    fn settings_of(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        self.engine.settings_here(tenant, agent)
    }

    fn looks(&self) -> Option<&Looks> {
        Some(self.engine.looks())
    }
}

#[async_trait]
impl Backend for NodeBackend {
    async fn identify(&self, token: &str) -> Result<Caller, Problem> {
        caller_of(&*self.authority, &self.engine, token).await
    }

    fn rights_version(&self) -> u64 {
        self.engine.rights_version()
    }

    fn is_as_before(
        &self,
        Caller {
            identity, signed_by, ..
        }: &Caller,
    ) -> bool {
        let directory = self.engine.directory();
        let key = directory.keys.get(&signed_by.kid);
        let agent_is = match &identity.who {
            Who::Agent { agent, settings } | Who::Supervisor { agent, settings } => {
                let now = self.engine.settings_here(identity.tenant, *agent);
                let may = !directory.is_disabled(identity.tenant, *agent);
                may && now.is_some_and(|now| Arc::ptr_eq(&now, settings) || now == *settings)
            }
            Who::Customer(_) | Who::Admin(_) => true,
        };
        agent_is && key.is_some_and(|(tenant, key)| *tenant == identity.tenant && signed_by.is(key))
    }

    async fn classify(&self, tenant: TenantId, start: &mut Start) -> Result<Classification, Problem> {
        let directory = self.engine.directory();
        classify(
            &self.engine,
            &self.classifier,
            &directory,
            tenant,
            start,
            &Wishes::default(),
        )
        .await
    }

    async fn query_both_any(&self, tenant: TenantId, queries: [AnyQuery; 2]) -> Result<[AnyOutput; 2], EngineError> {
        self.engine.query_both_any(tenant, queries).await
    }

    fn follow_conversation(
        &self,
        tenant: TenantId,
        conversation: ConversationId,
        listen_as: ListenAs,
        to: Inbox,
    ) -> Guard {
        Box::new(
            self.engine
                .hub()
                .follow_conversation(tenant, conversation, listen_as, to),
        )
    }

    fn follow_agent(&self, tenant: TenantId, agent: AgentId, to: Inbox) -> Guard {
        Box::new(self.engine.hub().follow_agent(tenant, agent, to))
    }

    fn watch_drain(&self, to: Inbox) -> Guard {
        Box::new(self.engine.hub().watch_drain(to))
    }

    fn typing(&self, tenant: TenantId, conversation: ConversationId, who: Reader, typing: bool) {
        self.engine.hub().typing(tenant, conversation, who, typing);
    }

    fn signal(&self, tenant: TenantId, conversation: ConversationId, who: Reader, signal: &str) {
        self.engine.hub().signal(tenant, conversation, who, signal);
    }

    fn draining(&self) -> bool {
        self.engine.draining()
    }

    fn node(&self) -> u64 {
        self.node
    }

    fn nodes(&self) -> Vec<String> {
        let directory = self.engine.directory();
        let up = directory
            .nodes
            .iter()
            .filter(|(node, _)| !directory.draining.contains(node));
        up.map(|(_, url)| url.clone()).collect()
    }

    fn all_nodes(&self) -> Vec<String> {
        self.engine.directory().nodes.values().cloned().collect()
    }

    fn now_ms(&self) -> Millis {
        crate::wall_clock::now_ms()
    }
}
