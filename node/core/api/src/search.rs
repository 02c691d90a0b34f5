//! Full-text search in conversations.

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{QueryParams, page_limit};
use engine::query::{Excerpt, FoundConversations, has_search_terms};
use engine::service::commands::audit_view;
use engine::{AppState, Reply, routes};
use futures::future::try_join_all;
use protocol::conversation::Conversation;
use protocol::limits::{PAGE_MAX, SEARCH_PAGE_MAX};
use routing::ids::{Millis, Seq};
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::conversation_list::{ConversationListParams, find, with_summary};

/// The page size of a search that sets none.
const DEFAULT_LIMIT: usize = 20;

/// Returns the routes that search conversations.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(search))
}

/// A conversation that matches a search.
#[derive(Debug, Serialize, ToSchema)]
pub struct ConversationMatch {
    /// The matching conversation.
    pub conversation: Conversation,
    /// Excerpts of up to three matching transcript entries, and then of up to three matching fields, such as tags.
    pub excerpts: Vec<SearchExcerpt>,
}

/// An excerpt of a transcript entry or a field that matches a search.
#[derive(Debug, Serialize, ToSchema)]
pub struct SearchExcerpt {
    /// The position of the entry in the transcript. Absent for a field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seq: Option<Seq>,
    /// The time at which the entry was created, in Unix milliseconds. Absent for a field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_ms: Option<Millis>,
    /// The field that matches: `tags`, `attributes.NAME`, `customer` or `external_participants`. Absent for an entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// The matching text with its surrounding context.
    pub text: String,
    /// The matches in `text`, in order.
    pub highlights: Vec<Highlight>,
}

/// A match in an excerpt. Offsets count UTF-16 code units, as JavaScript strings do.
#[derive(Debug, Serialize, ToSchema)]
pub struct Highlight {
    /// The offset at which the match starts.
    pub start: usize,
    /// The offset after the match.
    pub end: usize,
}

/// A page of search results.
#[derive(Debug, Serialize, ToSchema)]
pub struct SearchPage {
    /// The matching conversations, in the requested order.
    pub found: Vec<ConversationMatch>,
    /// The value to pass as `cursor` to get the next page, or `null` if there are no more results.
    pub next_cursor: Option<String>,
    /// The number of matching conversations on all pages.
    pub total: u64,
    /// Whether conversations may be missing, for example because the search index is being rebuilt.
    pub incomplete: bool,
    /// Whether `text` matches more than 100 contacts. Only the 100 most recently active ones then
    /// contribute their conversations. Matches in the conversations themselves are not limited.
    pub too_many_contacts: bool,
}

impl From<Excerpt> for SearchExcerpt {
    fn from(excerpt: Excerpt) -> Self {
        let highlights = excerpt.highlights.into_iter();
        Self {
            seq: excerpt.seq,
            at_ms: excerpt.at_ms,
            field: excerpt.field,
            text: excerpt.text,
            highlights: highlights.map(|(start, end)| Highlight { start, end }).collect(),
        }
    }
}

/// Searches conversations, and returns highlighted excerpts.
///
/// It takes the same filters as the list of conversations, and needs `text` or `assignee`. Without `text`, the excerpt
/// is the comment of the customer's rating.
///
/// With `conversations:read`, this searches all conversations in your teams' queues. Agents search their current and
/// past conversations, those waiting in their queues, and the history in their queues of the customers whom they are
/// currently serving.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `bad_parameter` if a parameter is invalid, or if `text`
/// contains no words and `assignee` is not set. Returns `search_unavailable` if the search index is down or too far
/// behind.
#[utoipa::path(
    get, path = "/v1/search", tag = "conversations", params(ConversationListParams),
    responses((status = 200, body = SearchPage)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:read")),
        ("x-audit" = json!("sometimes: view"))
    )
)]
pub async fn search(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<ConversationListParams>,
) -> Reply<SearchPage> {
    let limit = page_limit(params.limit.or(Some(DEFAULT_LIMIT)), PAGE_MAX)?.min(SEARCH_PAGE_MAX);
    if params.assignee.is_none() && !params.text.as_deref().is_some_and(has_search_terms) {
        return Err(Problem::bad_request(
            "bad_parameter",
            "`text` must contain at least one word",
        ));
    }
    let FoundConversations {
        found,
        page,
        too_many_contacts,
    } = find(&state, &identity, &params, limit, true).await?;
    // Excerpts reveal content, so record a view in the audit log for each conversation in which the caller does not
    // take part.
    try_join_all(
        found
            .iter()
            .map(|found| audit_view(&*state.backend, &identity, &found.view)),
    )
    .await?;
    let found = found.into_iter().map(|found| ConversationMatch {
        conversation: with_summary(state.render_conversation(&identity, &found.view), found.summary),
        excerpts: found.excerpts.into_iter().map(Into::into).collect(),
    });
    Ok(axum::Json(SearchPage {
        found: found.collect(),
        next_cursor: page.next,
        total: page.total,
        incomplete: page.incomplete,
        too_many_contacts,
    }))
}
