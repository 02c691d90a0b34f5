//! One act on one conversation, as most of the routes take it: who, on which, under which key, and what the body says of it.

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
use super::input::{JsonBody, PathParams};
use crate::service::receipt::ReceiptBody;
use crate::service::request_key::RequestKey;
use crate::service::{AppState, Reply};

/// An act and the body of its request.
pub struct ActionRequest<T>(pub ActionContext, pub T);

/// Who acts on which conversation.
pub struct ActionContext {
    /// Who.
    pub identity: Identity,
    /// Of the path.
    pub conversation: ConversationId,
    key: RequestKey,
    state: AppState,
}

impl<T: ToSchema + DeserializeOwned + 'static> FromRequest<AppState> for ActionRequest<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &AppState) -> Result<Self, Problem> {
        let (mut parts, body) = request.into_parts();
        let Caller(identity) = Caller::from_request_parts(&mut parts, state).await?;
        let PathParams(conversation) = PathParams::from_request_parts(&mut parts, state).await?;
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
    /// The number of its idempotency key, as frames have it.
    pub fn number(&self) -> u64 {
        self.key.number
    }

    /// The conversation, if they may do this to it.
    pub async fn authorize(&self, action: Action) -> Result<ConversationView, Problem> {
        self.state.authorize(&self.identity, action, self.conversation).await
    }

    /// Has it carried out, as a WebSocket client's frame is.
    pub async fn execute(self, frame: ClientFrame) -> Reply<ReceiptBody> {
        self.state.execute(&self.identity, self.key, frame).await
    }

    /// Has a command carried out for which there is no frame: see [`Self::authorize`].
    pub async fn submit(self, command: Command) -> Reply<ReceiptBody> {
        self.state.submit(&self.identity, self.key, command).await
    }
}
