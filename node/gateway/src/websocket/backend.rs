//! What a connection needs of its node: the engine and the hub, behind a trait so that tests can put a small one there.

use async_trait::async_trait;
use engine::executor::CommandExecutor;
use engine::query::{AnyOutput, AnyQuery, Query};
use engine::service::auth::SignedBy;
use engine::service::commands::Start;
use engine::subscriptions::ListenAs;
use engine::subscriptions::inbox::Inbox;
use protocol::access::Identity;
use routing::command::Reader;
use routing::ids::{AgentId, ConversationId, Millis, TenantId};
use routing::settings::Classification;
use runtime::error::EngineError;
use runtime::problem::Problem;

/// Who is at the other end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// What they may do.
    pub identity: Identity,
    /// How they are called.
    pub name: String,
    /// Pages of this origin may use the token, beside those that the configuration allows.
    pub origin: Option<String>,
    /// When the token ends.
    pub expires_at_ms: Millis,
    /// By which key it was signed.
    pub signed_by: SignedBy,
}

/// Ends what was begun when dropped.
pub type SubscriptionGuard = Box<dyn Send + Sync>;

/// A node, as a connection sees it.
#[async_trait]
pub trait GatewayBackend: CommandExecutor {
    /// Checks a token.
    async fn identify(&self, token: &str) -> Result<Caller, Problem>;
    /// Grows when agents or keys have changed, whoever's. Costs nothing.
    fn permissions_version(&self) -> u64;
    /// Whether what the caller may do rests on what it did when their token was checked, as far as this node knows. If not, the token
    /// is checked again.
    fn is_authorization_current(&self, caller: &Caller) -> bool;
    /// What the tenant's rules make of a new conversation.
    async fn classify(&self, tenant: TenantId, start: &mut Start) -> Result<Classification, Problem>;
    /// [`engine::Engine::query_both_any`].
    async fn query_both_any(
        &self,
        tenant: TenantId,
        [first, second]: [AnyQuery; 2],
    ) -> Result<[AnyOutput; 2], EngineError> {
        Ok([
            self.query_any(tenant, first).await?,
            self.query_any(tenant, second).await?,
        ])
    }
    /// [`engine::subscriptions::Subscriptions::follow_conversation`].
    fn follow_conversation(
        &self,
        tenant: TenantId,
        conversation: ConversationId,
        listen_as: ListenAs,
        to: Inbox,
    ) -> SubscriptionGuard;
    /// [`engine::subscriptions::Subscriptions::follow_agent`].
    fn follow_agent(&self, tenant: TenantId, agent: AgentId, to: Inbox) -> SubscriptionGuard;
    /// [`engine::subscriptions::Subscriptions::watch_drain`].
    fn watch_drain(&self, to: Inbox) -> SubscriptionGuard;
    /// [`engine::subscriptions::Subscriptions::typing`].
    fn typing(&self, tenant: TenantId, conversation: ConversationId, who: Reader, typing: bool);
    /// [`engine::subscriptions::Subscriptions::signal`].
    fn signal(&self, tenant: TenantId, conversation: ConversationId, who: Reader, signal: &str);
    /// This node takes no new connections.
    fn draining(&self) -> bool;
    /// This node's id.
    fn node(&self) -> u64;
    /// Where nodes that do not drain are reached.
    fn nodes(&self) -> Vec<String>;
    /// Where all nodes are reached, those that drain included: their pages may connect here.
    fn all_nodes(&self) -> Vec<String> {
        self.nodes()
    }
    /// Wall clock, for the greeting.
    fn now_ms(&self) -> Millis;
}

impl dyn GatewayBackend {
    /// Runs a query and returns its output.
    ///
    /// # Errors
    /// See [`engine::Engine::query`].
    pub async fn query<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, EngineError> {
        Q::unwrap_output(self.query_any(tenant, query.into()).await?)
    }

    /// Runs two short queries in order, behind one read barrier where possible.
    ///
    /// # Errors
    /// Returns the error of the first query that fails.
    pub async fn query_both<A: Query, B: Query>(
        &self,
        tenant: TenantId,
        first: A,
        second: B,
    ) -> Result<(A::Output, B::Output), EngineError> {
        let [first, second] = self.query_both_any(tenant, [first.into(), second.into()]).await?;
        Ok((A::unwrap_output(first)?, B::unwrap_output(second)?))
    }
}
