//! A customer's list of previous chats.
//!
//! The previews of the staff's lists can show internal notes, so these are built from what the customer may read.

use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::{QueryParams, page_limit};
use engine::message_text::text_and_choices;
use engine::service::reads::visible_entries;
use engine::service::scope;
use engine::{AppState, Reply, query, routes};
use protocol::access::Identity;
use protocol::conversation::{EntryContent, Party};
use protocol::frames::web_chat;
use protocol::inbox::{MessagePreview, PreviewSource};
use routing::command::{Reader, Value};
use routing::conversation::channels::TRANSCRIPT_OF;
use routing::event::{ConversationView, DELETED, Phase};
use routing::ids::{AgentId, ConversationId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

const PAGE_DEFAULT: usize = 20;
const PAGE_MAX: usize = 50;
/// The length of the transcript's end in which to look for a message.
const TAIL_ENTRIES: usize = 32;
const PREVIEW_CHARS: usize = 160;

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list_own_chats))
}

/// Pagination parameters for a customer's chats.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
struct ChatHistoryParams {
    /// The `next_cursor` value of the previous page. Omit it to get the first page.
    cursor: Option<ConversationId>,
    /// The maximum number of results to return, from 1 to 50. Defaults to 20.
    #[param(minimum = 1, maximum = 50)]
    limit: Option<usize>,
}

/// A page of a customer's chats.
#[derive(Debug, Serialize, ToSchema)]
struct ChatHistory {
    /// The chats, newest first.
    conversations: Vec<ChatSummary>,
    /// The value to pass as `cursor` to get the next page, or `null` if there are no more results.
    next_cursor: Option<String>,
}

/// One of a customer's chats.
#[derive(Debug, Serialize, ToSchema)]
struct ChatSummary {
    /// The conversation's ID.
    conversation: ConversationId,
    /// The conversation's number within its workspace, which a customer can quote as a reference.
    number: u64,
    /// Whether the chat has ended.
    closed: bool,
    /// Whether the chat is paused until the customer writes.
    paused: bool,
    /// When the chat started, in Unix milliseconds.
    started_at_ms: u64,
    /// The latest message or file. Absent if there is none among the last 32 entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    preview: Option<MessagePreview>,
    /// The agent who wrote last among those entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    agent: Option<AgentId>,
    /// Whether there is a reply that the customer has neither read nor answered.
    unread: bool,
    /// The chat that this one was merged into. Absent if the customer cannot read that chat.
    #[serde(skip_serializing_if = "Option::is_none")]
    merged_into: Option<ConversationId>,
    /// The chat's `name` attribute, with which a client can fill in its forms.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    /// The chat's `email` attribute.
    #[serde(skip_serializing_if = "Option::is_none")]
    email: Option<String>,
}

/// Lists the calling customer's chats with previews, newest first.
///
/// The list includes archived chats. For an anonymous visitor, it also includes chats that continued on another channel.
///
/// # Errors
/// Returns 403 `forbidden` if the caller is not a customer, and 400 `bad_parameter` if a parameter is invalid.
#[utoipa::path(
    get, path = "/v1/me/conversations", tag = "widget", params(ChatHistoryParams),
    responses((status = 200, body = ChatHistory)),
    extensions(("x-permission" = json!("customer")), ("x-audit" = json!("none")))
)]
async fn list_own_chats(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<ChatHistoryParams>,
) -> Reply<ChatHistory> {
    let customer = identity
        .customer()
        .ok_or_else(|| Problem::forbidden("only a customer has a chat history"))?;
    let limit = page_limit(params.limit.or(Some(PAGE_DEFAULT)), PAGE_MAX)?;
    let mut customers = vec![customer.clone()];
    if !customer.is_visitor() {
        // A chat that began before the customer signed in is filed under the visitor's ID.
        let profile = state.query(identity.tenant, query::Contact(customer.clone())).await?;
        let merged = profile.map(|profile| profile.others).unwrap_or_default();
        customers.extend(merged.into_iter().filter(|other| other.is_visitor()));
    }
    let history = |before, limit| query::ContactHistory {
        customers: customers.clone(),
        before,
        limit,
    };
    let is_listed = |view: &ConversationView| {
        identity.may_see(view)
            && (view.channel == web_chat() || customer.is_visitor())
            && !view.attributes.contains_key(TRANSCRIPT_OF)
    };
    let page = (params.cursor, limit);
    let (views, next) = scope::visible_page(&*state.backend, identity.tenant, page, history, is_listed).await?;
    let mut conversations = Vec::new();
    for view in &views {
        let mut summary = summarize(&state, &identity, view).await?;
        if let Some(target) = view.merged_into {
            let found = state.query(identity.tenant, query::Conversation(target)).await?;
            summary.merged_into = found.as_ref().is_some_and(is_listed).then_some(target);
        }
        conversations.push(summary);
    }
    Ok(axum::Json(ChatHistory {
        conversations,
        next_cursor: next.map(|id| id.to_string()),
    }))
}

async fn summarize(state: &AppState, identity: &Identity, view: &ConversationView) -> Result<ChatSummary, Problem> {
    let after = view.last_seq_for_customer.saturating_sub(TAIL_ENTRIES as u64);
    let (tail, _) = visible_entries(state, identity, view.conversation, after, TAIL_ENTRIES).await?;
    let read = view.read.iter().find(|(reader, _)| *reader == Reader::Customer);
    let read_seq = read.map_or(0, |(_, seq)| *seq);
    let attribute = |name: &str| match view.attributes.get(name) {
        Some(Value::Text(text)) => Some(text.clone()),
        _ => None,
    };
    let phase = state.render_conversation(identity, view).phase;
    let mut summary = ChatSummary {
        conversation: view.conversation,
        number: view.number,
        closed: phase == Phase::Closed,
        paused: phase == Phase::Paused,
        started_at_ms: view.started_at_ms,
        preview: None,
        agent: None,
        unread: false,
        merged_into: None,
        name: attribute("name"),
        email: attribute("email"),
    };
    for entry in &tail {
        let (author, text) = match &entry.content {
            EntryContent::Message { body, .. } if body.text == DELETED => continue,
            EntryContent::Message { author, body } => (author, text_and_choices(body).0),
            EntryContent::File { author, name, .. } => (author, name.clone()),
            _ => continue,
        };
        let from = match author {
            // An automatic greeting or goodbye would make all chats look alike.
            Party::System if summary.preview.is_some() => continue,
            Party::Customer => PreviewSource::Customer,
            _ => PreviewSource::Staff,
        };
        if let Party::Agent { agent } = author {
            summary.agent = Some(*agent);
        }
        let line = text
            .split_whitespace()
            .take(PREVIEW_CHARS)
            .collect::<Vec<_>>()
            .join(" ");
        summary.unread = from == PreviewSource::Staff && entry.seq > read_seq;
        summary.preview = Some(MessagePreview {
            text: line.chars().take(PREVIEW_CHARS).collect(),
            from,
            at_ms: entry.at_ms,
        });
    }
    Ok(summary)
}
