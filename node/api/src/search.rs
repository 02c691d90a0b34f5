//! Search in everything that was said.

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{QueryParams, page_limit};
use engine::query::{self, Excerpt, SearchScope, has_words};
use engine::service::commands::{audit_view, search_scope};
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

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(search))
}

/// What is looked for.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct SearchParams {
    /// Words that are all in the conversation: in what was said, in names of files, in its attributes and tags. Capitals and the width of letters do not
    /// matter. Needed, unless `mine` is given.
    #[serde(default)]
    #[param(max_length = 200)]
    pub text: String,
    /// Only in what was the caller's last.
    #[serde(default)]
    pub mine: bool,
    /// `next_cursor` of the page before.
    pub cursor: Option<ConversationId>,
    /// Conversations, 1–50; 20 unless given.
    #[param(minimum = 1, maximum = 50)]
    pub limit: Option<usize>,
}

/// A conversation in which it is.
#[derive(Debug, Serialize, ToSchema)]
pub struct ConversationMatch {
    /// Which.
    pub conversation: Conversation,
    /// Where; none when only the attributes have it.
    pub excerpts: Vec<EntryMatch>,
}

/// An entry in which it is.
#[derive(Debug, Serialize, ToSchema)]
pub struct EntryMatch {
    /// Its place.
    pub seq: Seq,
    /// When it was said.
    pub at_ms: Millis,
    /// The words around it.
    pub text: String,
}

/// What was found.
#[derive(Debug, Serialize, ToSchema)]
pub struct SearchPage {
    /// The newest first.
    pub found: Vec<ConversationMatch>,
    /// Give this as `cursor` to look further back; absent: that was all. A search takes at most some seconds: a page may have few rows, or none, and
    /// more behind it.
    pub next_cursor: Option<String>,
    /// So far back this page has looked.
    pub until_ms: Option<Millis>,
}

impl From<Excerpt> for EntryMatch {
    fn from(Excerpt { seq, at_ms, text }: Excerpt) -> Self {
        Self { seq, at_ms, text }
    }
}

/// Looks for words in conversations, the newest first. Supervisors find all; agents what is or was theirs, and what the customers whom they serve
/// now have begun before.
#[utoipa::path(
    get, path = "/v1/search", tag = "conversations", params(SearchParams),
    responses((status = 200, body = SearchPage))
)]
pub async fn search(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(asked): QueryParams<SearchParams>,
) -> Reply<SearchPage> {
    let SearchParams {
        text,
        mine,
        cursor,
        limit,
    } = asked;
    let limit = page_limit(limit.or(Some(20)), SEARCH_PAGE_MAX)?;
    if text.len() > SEARCH_TEXT_MAX_BYTES || !(mine || has_words(&text)) {
        let detail = format!("text: one or more words, at most {SEARCH_TEXT_MAX_BYTES} bytes");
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
    // What is shown of others' conversations is a look at them.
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
