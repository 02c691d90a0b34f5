//! The route with which a client exports a view. The client writes the file, with the labels of the user's language.

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::QueryParams;
use engine::{AppState, Reply};
use protocol::access::{Permission, Requirement};
use protocol::conversation::ConversationPage;

use crate::conversation_list::{ConversationListParams, staff_page};

const READS: Requirement = Requirement::any_of(&[Permission::ConversationsHandle, Permission::ConversationsRead]);

/// Exports a page of a view.
///
/// It takes the parameters of `GET /v1/conversations`, and returns the same page. The audit log records each page with
/// its number of conversations. It does not record the filter, which can name a customer.
///
/// # Errors
/// Returns `forbidden` if the caller may not list conversations, `bad_parameter` if a parameter is invalid, and
/// `search_unavailable` if the search index is down or too far behind.
#[utoipa::path(
    get, path = "/v1/view-export", tag = "conversations", params(ConversationListParams),
    responses((status = 200, body = ConversationPage)),
    extensions(("x-permission" = json!("data:export")), ("x-audit" = json!("always: export_view")))
)]
pub(super) async fn export_view(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<ConversationListParams>,
) -> Reply<ConversationPage> {
    identity.check(READS)?;
    let page = Box::pin(staff_page(&state, &identity, &params)).await?;
    let rows = page.0.conversations.len();
    state.audit_change(&identity, "export_view", rows).await?;
    Ok(page)
}
