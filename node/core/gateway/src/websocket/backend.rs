//! The interface between WebSocket connections and the node. Tests substitute an in-memory implementation.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use cluster::shards::Outcomes;
use engine::engine::followed::FollowedPage;
use engine::executor::CommandExecutor;
use engine::query::{Conversation, Entries, Query};
use engine::rpc::GatewayHandler;
use engine::service::auth::SignedBy;
use engine::service::commands::short_path::Begun;
use engine::service::commands::{CommandRequest, Start};
use engine::subscriptions::ListenAs;
use engine::subscriptions::inbox::Inbox;
use engine::subscriptions::watchers::InboxWatchers;
use engine::watch::Watch;
use futures::future::BoxFuture;
use protocol::access::Identity;
use protocol::inbox::ViewerActivity;
use routing::command::Reader;
use routing::ids::{AgentId, ConversationId, CustomerId, Millis, TenantId};
use routing::settings::Classification;
use runtime::error::EngineError;
use runtime::problem::Problem;

/// The authenticated user of a WebSocket connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The user's tenant, role and permissions.
    pub identity: Identity,
    /// The agent's configured name, or the token's subject for customers and administrators.
    pub name: String,
    /// A web origin from which the token may be used, in addition to the configured origins.
    pub origin: Option<String>,
    /// The expiry time of the token, or of its session if it has one, in milliseconds since the Unix epoch.
    pub expires_at_ms: Millis,
    /// The tenant's key that signed the token. It is empty for sessions and API keys.
    pub signed_by: SignedBy,
    /// The client's IP address, once it has been checked against the workspace's allowed networks.
    pub address: Option<IpAddr>,
}

/// A handle that cancels a subscription when dropped.
pub type SubscriptionGuard = Box<dyn Send + Sync>;

/// The node services that a WebSocket connection needs: authentication, commands, queries and subscriptions.
pub trait GatewayBackend: CommandExecutor {
    /// Verifies a token and returns the user that it identifies.
    ///
    /// # Errors
    /// Returns an error if the token is invalid or expired, or if its user has no access. If the cluster is temporarily
    /// unavailable, the error has `retry_after_ms` set.
    fn identify<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Caller, Problem>>;
    /// Checks a customer and the current client's address against the tenant's block list.
    ///
    /// Returns `None` if the caller is known to pass, and otherwise a check that has not begun. That fails with
    /// `blocked` if an entry matches, and also if the block list cannot be loaded.
    #[must_use]
    fn check_customer<'a>(&'a self, _identity: &'a Identity) -> Option<BoxFuture<'a, Result<(), Problem>>> {
        None
    }

    /// Starts a command, as far as it does not have to wait. See [`engine::service::commands::short_path`].
    fn begin_command(&self, _identity: &Identity, request: CommandRequest, _outcomes: &mut Outcomes) -> Begun {
        Begun::Declined(request)
    }

    /// Returns whether the customer of an open connection, or the current client's address, has been blocked since it
    /// opened. It causes no read barrier unless that is so.
    fn is_now_blocked<'a>(&'a self, _identity: &'a Identity) -> BoxFuture<'a, bool> {
        Box::pin(async move { false })
    }

    /// Checks the number at which a customer asks to be called back.
    ///
    /// # Errors
    /// Fails if no voice line can call the number, or it is blocked.
    fn check_callback<'a>(&'a self, _identity: &'a Identity, _typed: &'a str) -> BoxFuture<'a, Result<(), Problem>> {
        Box::pin(async move { Ok(()) })
    }
    /// Returns the current permissions of the user of an open connection, who presented `token`. A session outlasts the
    /// token that opened the connection.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::identify`].
    fn identify_again<'a>(&'a self, _caller: &'a Caller, token: &'a str) -> BoxFuture<'a, Result<Caller, Problem>> {
        Box::pin(self.identify(token))
    }
    /// Returns the current expiry time of the caller's session, in Unix milliseconds, or `None` if there is none.
    fn session_end_ms(&self, _caller: &Caller) -> Option<Millis> {
        None
    }
    /// Returns a counter that increases whenever any tenant's agents or signing keys change. It is cheap to call.
    fn permissions_version(&self) -> u64;
    /// Returns a counter that increases whenever a session or API key is revoked. It is cheap to call.
    fn revocations(&self) -> u64;
    /// Returns whether the caller's signing key and agent settings are unchanged since the token was verified,
    /// according to this node's local state. If not, the connection verifies the token again.
    fn is_authorization_current(&self, caller: &Caller) -> bool;
    /// Applies the tenant's routing rules to a new conversation.
    ///
    /// # Errors
    /// Returns an error if the rules cannot be read or the conversation cannot be classified.
    fn classify<'a>(&'a self, tenant: TenantId, start: &'a mut Start)
    -> BoxFuture<'a, Result<Classification, Problem>>;
    /// Reads a page of a followed conversation, and then its state if `with_view` is set. The result may lack what the
    /// subscription is yet to deliver. See [`engine::Engine::read_followed`].
    ///
    /// # Errors
    /// Returns the error of the first query that fails.
    fn read_followed(
        &self,
        tenant: TenantId,
        page: Entries,
        with_view: bool,
    ) -> BoxFuture<'_, Result<FollowedPage, EngineError>> {
        Box::pin(async move {
            let view = Conversation(page.conversation);
            let entries = Entries::unwrap_output(self.query_any(tenant, page.into()).await?)?;
            match with_view {
                true => Ok((
                    entries,
                    Conversation::unwrap_output(self.query_any(tenant, view.into()).await?)?,
                )),
                false => Ok((entries, None)),
            }
        })
    }
    /// Sends a conversation's updates to the inbox `to` until the returned guard is dropped.
    fn follow_conversation(
        &self,
        tenant: TenantId,
        conversation: ConversationId,
        listen_as: ListenAs,
        to: Inbox,
    ) -> SubscriptionGuard;
    /// Sends a conversation's queue position to the inbox `to`, at once and after each change, until the returned guard
    /// is dropped.
    fn follow_position(&self, tenant: TenantId, conversation: ConversationId, to: Inbox) -> SubscriptionGuard;
    /// Sends an agent's notifications, such as offers, to the inbox `to` until the returned guard is dropped.
    fn follow_agent(&self, tenant: TenantId, agent: AgentId, to: Inbox) -> SubscriptionGuard;
    /// Tells the inbox `to` about the chats that staff start for a customer, until the returned guard is dropped.
    fn follow_customer(&self, tenant: TenantId, customer: CustomerId, to: Inbox) -> SubscriptionGuard;
    /// Notifies the inbox `to` when this node starts draining, unless the returned guard has been dropped.
    fn watch_drain(&self, to: Inbox) -> SubscriptionGuard;
    /// Publishes a typing indicator from `who` to the conversation's subscribers.
    fn typing(&self, tenant: TenantId, conversation: ConversationId, who: Reader, typing: bool);
    /// Publishes a WebRTC signaling message from `who` to the conversation's subscribers.
    fn signal(&self, tenant: TenantId, conversation: ConversationId, who: Reader, signal: &str);
    /// Publishes a viewer's activity to the conversation's subscribers.
    fn viewing(&self, tenant: TenantId, conversation: ConversationId, agent: AgentId, activity: ViewerActivity);
    /// Returns the registry of this node's connections that sent `watch_inbox`.
    fn inbox_watchers(&self) -> InboxWatchers;
    /// Starts a watch of a topic.
    ///
    /// # Errors
    /// Returns `unknown_topic` if there is no such topic.
    fn watch(&self, _: Identity, _number: u32, _topic: &str, _: BTreeMap<String, String>) -> Result<Watch, Problem> {
        Err(Problem::bad_request("unknown_topic", "this node has no topics"))
    }
    /// Returns whether this node is draining and therefore rejects new connections.
    fn draining(&self) -> bool;
    /// Returns whether this node's site may serve clients. Otherwise the node rejects new connections.
    fn is_site_serving(&self) -> bool {
        true
    }
    /// Returns whether any of this node's replicas has stalled. The node then rejects new connections.
    fn has_stalled_replica(&self) -> bool {
        false
    }
    /// Returns whether a replica that the tenant's connections depend on has stalled. They are then closed, because
    /// this node would not learn of their messages or of the end of their access.
    fn is_stalled_for(&self, _tenant: TenantId) -> bool {
        false
    }
    /// Returns the number of the current timeline, which increases with each promotion or restore.
    fn timeline(&self) -> u64 {
        0
    }
    /// Sets the handler that answers [`Self::call_peer`] on this node.
    fn serve_peers(&self, _handler: GatewayHandler) {}
    /// Sends a request to the gateway of another node. Returns `None` if no reply arrives within the timeout.
    fn call_peer(&self, _node: u64, _request: Bytes, _timeout: Duration) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(async move { None })
    }
    /// Returns this node's ID.
    fn node(&self) -> u64;
    /// Returns the URLs of the nodes that are not draining.
    fn nodes(&self) -> Vec<String>;
    /// Returns the URLs of all nodes, including draining ones. Pages served from these origins may connect.
    fn all_nodes(&self) -> Vec<String> {
        self.nodes()
    }
    /// Returns the wall-clock time in milliseconds since the Unix epoch.
    fn now_ms(&self) -> Millis;
}

impl dyn GatewayBackend {
    /// Runs a query and returns its output.
    ///
    /// # Errors
    /// Returns an error if the query fails or the cluster is unavailable. See [`engine::Engine::query`].
    pub async fn query<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, EngineError> {
        Q::unwrap_output(self.query_any(tenant, query.into()).await?)
    }
}
