//! Full-text search in conversations.

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{QueryParams, page_limit};
use engine::query::{self, Excerpt, SearchScope, has_search_terms};
use engine::service::commands::audit_view;
use engine::service::scope::search_scope;
use engine::{AppState, Reply};
use futures::future::try_join_all;
use protocol::conversation::Conversation;
use protocol::limits::{SEARCH_PAGE_MAX, SEARCH_TEXT_MAX_BYTES};
use routing::ids::{ConversationId, Millis, Seq};
use runtime::limits::SEARCH_RESPONSE_BUDGET;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// Returns the routes that search conversations.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(search))
}

/// The query and pagination parameters for searching conversations.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct SearchParams {
    /// The search terms. A conversation matches if every term occurs in its messages, file names, attributes or tags.
    /// Matching ignores case and treats full-width and half-width characters as equal. Required unless `mine` is set.
    #[serde(default)]
    #[param(max_length = 200)]
    pub text: String,
    /// Whether to limit the search to conversations that were most recently assigned to the caller.
    #[serde(default)]
    pub mine: bool,
    /// The `next_cursor` value of the previous page. Omit it to get the first page.
    pub cursor: Option<ConversationId>,
    /// The maximum number of conversations to return, from 1 to 50. Defaults to 20.
    #[param(minimum = 1, maximum = 50)]
    pub limit: Option<usize>,
}

/// A conversation that matches a search.
#[derive(Debug, Serialize, ToSchema)]
pub struct ConversationMatch {
    /// The matching conversation.
    pub conversation: Conversation,
    /// Excerpts of the matching transcript entries. Empty if only attributes or tags match.
    pub excerpts: Vec<EntryMatch>,
}

/// An excerpt of a transcript entry that matches a search.
#[derive(Debug, Serialize, ToSchema)]
pub struct EntryMatch {
    /// The position of the entry in the transcript.
    pub seq: Seq,
    /// The time at which the entry was created, in Unix milliseconds.
    pub at_ms: Millis,
    /// The matching text with its surrounding context.
    pub text: String,
}

/// A page of search results.
#[derive(Debug, Serialize, ToSchema)]
pub struct SearchPage {
    /// The matching conversations, newest first.
    pub found: Vec<ConversationMatch>,
    /// The value to pass as `cursor` to search older conversations, or `null` if the search is complete. Each request
    /// has a time limit, so a page can be short or empty even though more results follow.
    pub next_cursor: Option<String>,
    /// The oldest point in time that has been searched so far, in Unix milliseconds. `null` if the search is complete.
    pub until_ms: Option<Millis>,
}

impl From<Excerpt> for EntryMatch {
    fn from(Excerpt { seq, at_ms, text }: Excerpt) -> Self {
        Self { seq, at_ms, text }
    }
}

/// Searches conversations by text, newest first.
///
/// With `conversations:read`, this searches all conversations in your teams' queues. Agents search their current and
/// past conversations, and the history in their queues of the customers whom they are currently serving.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `bad_parameter` if `text` is too long, if it contains no
/// words and `mine` is not set, or if `limit` is out of range.
#[utoipa::path(
    get, path = "/v1/search", tag = "conversations", params(SearchParams),
    responses((status = 200, body = SearchPage)),
    extensions(("x-permission" = json!("conversations:handle | conversations:read")))
)]
pub async fn search(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<SearchParams>,
) -> Reply<SearchPage> {
    let SearchParams {
        text,
        mine,
        cursor,
        limit,
    } = params;
    let limit = page_limit(limit.or(Some(20)), SEARCH_PAGE_MAX)?;
    if text.len() > SEARCH_TEXT_MAX_BYTES || !(mine || has_search_terms(&text)) {
        let detail = format!("`text` must contain at least one word and be at most {SEARCH_TEXT_MAX_BYTES} bytes long");
        return Err(Problem::bad_request("bad_parameter", detail));
    }
    let reach = match identity.agent().filter(|_| mine) {
        Some(agent) => Some(SearchScope::last_of(agent)),
        None => search_scope(&*state.backend, &identity).await?,
    };
    let until = Instant::now() + SEARCH_RESPONSE_BUDGET;
    let (mut all, mut before) = (Vec::new(), cursor);
    loop {
        let question = query::Search {
            text: text.clone(),
            before,
            limit: limit - all.len(),
            reach: reach.clone(),
        };
        let result = state.query(identity.tenant, question).await?;
        all.extend(result.found);
        before = result.before;
        if before.is_none() || all.len() >= limit || Instant::now() > until {
            break;
        }
    }
    // Excerpts reveal content, so record a view in the audit log for each conversation in which the caller does not
    // take part.
    try_join_all(
        all.iter()
            .map(|found| audit_view(&*state.backend, &identity, &found.view)),
    )
    .await?;
    let found = all.into_iter().map(|found| ConversationMatch {
        conversation: state.render_conversation(&identity, &found.view),
        excerpts: found.excerpts.into_iter().map(Into::into).collect(),
    });
    Ok(axum::Json(SearchPage {
        found: found.collect(),
        next_cursor: before.map(|id| id.to_string()),
        until_ms: before.and_then(|id| Millis::try_from(id.0 >> 80).ok()),
    }))
}
