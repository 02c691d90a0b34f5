//! The routes behind the bot editor: drafts, validation, test chats and calls, and publishing.

pub(crate) mod drafts;
mod publish;
mod test_call;
mod test_chat;
mod validation;

use engine::{AppState, routes};
use utoipa_axum::router::OpenApiRouter;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(drafts::list_bot_drafts))
        .routes(routes!(drafts::save_bot_draft, drafts::delete_bot_draft))
        .routes(routes!(validation::validate_flow))
        .routes(routes!(test_chat::test_flow))
        .routes(routes!(test_call::test_call_flow))
        .routes(routes!(publish::publish_bot))
}
