//! The API representation of views, and the parsing of their filters.

use std::collections::BTreeMap;

use engine::AppState;
use engine::query::SearchCriteria;
use protocol::access::{Identity, Permission};
use routing::ids::{ConversationId, ViewId};
use routing::settings::saved_views::SavedView;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use crate::conversation_list::{ConversationListParams, search_text};

/// A named filter for the conversation list.
#[derive(Debug, Serialize, ToSchema)]
pub struct View {
    /// The view's ID: `mine`, `unassigned`, `mentions`, `following`, `starred`, `sent`, `pending`, `snoozed`, `all`,
    /// `resolved`, `spam`, `trash`, `quarantine`, `sla-at-risk`, `queue-ID`, `team-NAME`, `channel-NAME`, or the generated
    /// ID of a saved view.
    pub id: String,
    /// The origin of the view.
    pub kind: ViewKind,
    /// The display name. Clients translate those of built-in and channel views.
    pub name: String,
    /// The query parameters to pass to `GET /v1/conversations`.
    pub filter: BTreeMap<String, String>,
    /// Whether other staff have the view too.
    pub shared: bool,
    /// Whether the caller may change or delete the view.
    pub editable: bool,
    /// The number of unresolved conversations that the caller sees in the view. Absent if the view has only resolved
    /// conversations, is `sent`, or cannot be counted at the moment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The 500 conversations that the caller starred last. Only the view `starred` has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversations: Option<Vec<ConversationId>>,
}

/// The origin of a view.
#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ViewKind {
    /// A view that every workspace has.
    BuiltIn,
    /// The open and pending conversations of a queue.
    Queue,
    /// The open and pending conversations of a team.
    Team,
    /// The open and pending conversations on a channel.
    Channel,
    /// A view that a member of staff saved.
    Saved,
}

impl View {
    /// Returns a view that nobody can change.
    pub(super) fn fixed(kind: ViewKind, id: String, name: &str, filter: &[(&str, &str)]) -> Self {
        Self {
            id,
            kind,
            name: name.to_owned(),
            filter: filter
                .iter()
                .map(|&(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            shared: true,
            editable: false,
            count: None,
            conversations: None,
        }
    }

    pub(super) fn saved(identity: &Identity, id: ViewId, saved: SavedView) -> Self {
        Self {
            id: id.to_string(),
            kind: ViewKind::Saved,
            name: saved.name,
            filter: saved.filter,
            shared: saved.shared,
            editable: identity.agent().is_some() && (!saved.shared || identity.has(Permission::ContentWrite)),
            count: None,
            conversations: None,
        }
    }
}

/// Parses a filter exactly as the list parses its query string, and returns its text and its other conditions.
pub(super) async fn parse_filter(
    state: &AppState,
    identity: &Identity,
    filter: &BTreeMap<String, String>,
) -> Result<(String, SearchCriteria), Problem> {
    let invalid = |detail: &str| Problem::invalid("invalid_value", "/filter", format!("invalid filter: {detail:.300}"));
    let params = ConversationListParams::from_pairs(filter).map_err(|detail| invalid(&detail))?;
    if params.cursor.is_some() || params.limit.is_some() {
        return Err(invalid("a view cannot contain `cursor` or `limit`"));
    }
    let in_body = |problem: Problem| match problem.code {
        "bad_parameter" | "unknown_company" => invalid(&problem.detail),
        _ => problem,
    };
    let text = search_text(params.text.as_deref()).map_err(in_body)?;
    Ok((text, params.criteria(state, identity).await.map_err(in_body)?))
}
