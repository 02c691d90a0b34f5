//! The extractor for routes that perform an action on one conversation.

use axum::extract::{FromRequest, FromRequestParts, Request};
use protocol::access::{Action, Identity};
use protocol::frames::ClientFrame;
use routing::command::Command;
use routing::event::ConversationView;
use routing::ids::ConversationId;
use runtime::problem::Problem;
use serde::de::DeserializeOwned;
use utoipa::ToSchema;

use super::caller::Caller;
use super::input::JsonBody;
use super::tenant_routes::PathId;
use crate::service::receipt::ReceiptBody;
use crate::service::request_key::RequestKey;
use crate::service::{AppState, Reply};

/// An extractor for an action on a conversation. It holds the request's context and its parsed JSON body.
pub struct ActionRequest<T>(pub ActionContext, pub T);

/// The caller, conversation and idempotency key of a request that acts on a conversation.
pub struct ActionContext {
    /// The authenticated caller.
    pub identity: Identity,
    /// The conversation ID from the request path.
    pub conversation: ConversationId,
    key: RequestKey,
    state: AppState,
}

impl<T: ToSchema + DeserializeOwned + 'static> FromRequest<AppState> for ActionRequest<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &AppState) -> Result<Self, Problem> {
        let (mut parts, body) = request.into_parts();
        let Caller(identity) = Caller::from_request_parts(&mut parts, state).await?;
        let PathId(conversation) = PathId::from_request_parts(&mut parts, state).await?;
        let key = RequestKey::from_request_parts(&mut parts, state).await?;
        let JsonBody(body) = JsonBody::<T>::from_request(Request::from_parts(parts, body), state).await?;
        let acting = ActionContext {
            identity,
            conversation,
            key,
            state: state.clone(),
        };
        Ok(Self(acting, body))
    }
}

impl ActionContext {
    /// Returns the sequence number of the request's idempotency key, for use in a [`ClientFrame`].
    pub fn number(&self) -> u64 {
        self.key.number
    }

    /// Checks that the caller may perform `action` on the conversation, and returns the conversation.
    ///
    /// # Errors
    /// Returns `unknown_conversation` (404) if the conversation does not exist or is hidden from the caller, and
    /// `forbidden` (403) if the action is not permitted. Also fails if the query fails.
    pub async fn authorize(&self, action: Action) -> Result<ConversationView, Problem> {
        self.state.authorize(&self.identity, action, self.conversation).await
    }

    /// Authorizes and executes `frame` as if the caller had sent it over a WebSocket.
    ///
    /// # Errors
    /// Returns an error if access is denied, the command is rejected, or the cluster is unavailable.
    pub async fn execute(self, frame: ClientFrame) -> Reply<ReceiptBody> {
        self.state.execute(&self.identity, self.key, frame).await
    }

    /// Commits a command that has no equivalent in the WebSocket protocol. It does not check access, so call
    /// [`Self::authorize`] first.
    ///
    /// # Errors
    /// Returns an error if the command is rejected or the cluster is unavailable.
    pub async fn submit(self, command: Command) -> Reply<ReceiptBody> {
        self.state.submit(&self.identity, self.key, command).await
    }
}
