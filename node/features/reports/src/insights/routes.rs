//! The routes of topics, content gaps and churn risk.

use axum::Json;
use axum::extract::State;
use engine::http::caller::{Caller, Staff};
use engine::http::input::{PathParams, QueryParams, page_limit};
use engine::http::tenant_routes::for_tenant;
use engine::measures::{ChurnRisk, Selection};
use engine::query::{self, ContactAtRisk, ReportConversation};
use engine::service::scope::{contact_scope, history_queues, search_scope, visible_contact};
use engine::{AppState, Reply, routes};
use policy::resources::ReportDimension;
use protocol::access::{Identity, Permission};
use routing::ids::{ConversationId, CustomerId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::gaps::{self, ContentGapReport, GapSource};
use super::questions::first_question;
use super::topics::{self, TopicReport};
use crate::period::Period;

const PAGE_MAX: usize = 100;

pub(crate) fn public() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(report_topics))
        .routes(routes!(report_content_gaps))
        .routes(routes!(report_churn_risk))
        .routes(routes!(report_conversation_details))
        .routes(routes!(contact_churn_risk))
}

pub(crate) fn admin() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(for_tenant(routes!(report_topics), "reports", "reports:read"))
        .routes(for_tenant(routes!(report_content_gaps), "reports", "reports:read"))
}

/// Declares parameters that select conversations. `#[serde(flatten)]` would accept unknown ones.
macro_rules! selection_params {
    ($name:ident { $($fields:tt)* }) => {
        #[derive(Debug, Deserialize, IntoParams)]
        #[into_params(parameter_in = Query)]
        #[serde(deny_unknown_fields)]
        struct $name {
            /// The first day of the period.
            #[param(format = Date, example = "2026-01-01")]
            from: String,
            /// The last day of the period.
            #[param(format = Date, example = "2026-01-31")]
            to: String,
            /// The IANA time zone of the days. Defaults to the workspace's.
            #[param(example = "Asia/Tokyo")]
            time_zone: Option<String>,
            /// Limits the report to this queue's ID.
            queue: Option<String>,
            /// Limits the report to this channel.
            channel: Option<String>,
            /// Limits the report to this tag.
            tag: Option<String>,
            $($fields)*
        }

        impl $name {
            async fn resolve(&self, state: &AppState, identity: &Identity) -> Result<(Period, Selection), Problem> {
                let period = Period::load(state, identity.tenant, &self.from, &self.to, self.time_zone.clone()).await?;
                let filters = [
                    (ReportDimension::Queue, &self.queue),
                    (ReportDimension::Channel, &self.channel),
                    (ReportDimension::Tag, &self.tag),
                ];
                let selection = Selection {
                    from_ms: period.from_ms,
                    until_ms: period.until_ms,
                    filters: filters.into_iter().filter_map(|(by, key)| Some((by, key.clone()?))).collect(),
                    queues: identity.queues.clone(),
                    ..Selection::default()
                };
                Ok((period, selection))
            }
        }
    };
}

selection_params!(TopicParams {});

selection_params!(GapParams {
    /// `bots` (default) for the questions that a bot failed on, or `all` to add every conversation's first question.
    #[param(inline)]
    source: Option<GapSource>,
});

/// Retrieves the topics of conversations, with their trends.
///
/// It groups the first questions of up to 3,000 conversations that the caller may read, from the period and the one
/// before it.
///
/// # Errors
/// Returns `bad_parameter` if a date or the time zone is invalid, and `search_unavailable` if the search index is down.
#[utoipa::path(
    get, path = "/v1/reports/topics", tag = "reports", params(TopicParams),
    responses((status = 200, body = TopicReport)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("none")))
)]
async fn report_topics(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<TopicParams>,
) -> Reply<TopicReport> {
    let (period, selection) = params.resolve(&state, &identity).await?;
    Ok(Json(topics::report(&state, &identity, period, selection).await?))
}

/// Lists groups of questions that no article answers.
///
/// It covers up to 3,000 conversations that the caller may read. A group disappears once a public article answers it.
///
/// # Errors
/// Returns `bad_parameter` if a date or the time zone is invalid, and `search_unavailable` if the search index is down.
#[utoipa::path(
    get, path = "/v1/reports/content-gaps", tag = "reports", params(GapParams),
    responses((status = 200, body = ContentGapReport)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("none")))
)]
async fn report_content_gaps(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<GapParams>,
) -> Reply<ContentGapReport> {
    let (_, selection) = params.resolve(&state, &identity).await?;
    Ok(Json(
        gaps::report(&state, &identity, selection, params.source.unwrap_or_default()).await?,
    ))
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct DetailParams {
    /// Up to 100 conversation IDs, separated by commas.
    ids: String,
}

/// Conversations as the rows of a list.
#[derive(Debug, Serialize, ToSchema)]
struct ReportConversationDetails {
    /// The conversations that exist and that the caller may read, in the requested order and without `comments`.
    /// Without a subject, the `title` is usually the first question.
    conversations: Vec<ReportConversation>,
}

/// Describes the conversations of a topic, a content gap or a reason for churn risk.
///
/// # Errors
/// Returns `bad_parameter` if an ID is invalid or there are more than 100.
#[utoipa::path(
    get, path = "/v1/reports/conversation-details", tag = "reports", params(DetailParams),
    responses((status = 200, body = ReportConversationDetails)),
    extensions(("x-permission" = json!("reports:read | contacts:read")), ("x-audit" = json!("read: read_report_rows")))
)]
async fn report_conversation_details(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<DetailParams>,
) -> Reply<ReportConversationDetails> {
    let ids: Option<Vec<ConversationId>> = params.ids.split_terminator(',').map(|id| id.parse().ok()).collect();
    let invalid = || {
        Problem::bad_request(
            "bad_parameter",
            "ids: expected up to 100 conversation IDs, separated by commas",
        )
    };
    let request = query::DescribeConversations {
        ids: ids.filter(|ids| ids.len() <= PAGE_MAX).ok_or_else(invalid)?,
        scope: search_scope(&*state.backend, &identity).await?,
        reader: (&identity).into(),
    };
    let openings = query::Openings {
        ids: request.ids.clone(),
        scope: request.scope.clone(),
    };
    let mut conversations = state.query(identity.tenant, request).await?;
    // The question says more about a conversation than its latest message does.
    for opening in state.query(identity.tenant, openings).await?.into_iter().flatten() {
        if let Some(row) = conversations.iter_mut().find(|row| row.id == opening.id) {
            let question = first_question(&opening);
            row.title = opening.subject.or(question).or(row.title.take());
        }
    }
    Ok(Json(ReportConversationDetails { conversations }))
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct RiskParams {
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
    /// The maximum page size. Defaults to 100.
    #[param(minimum = 1, maximum = 100)]
    limit: Option<usize>,
}

/// A page of the contacts at risk of leaving.
#[derive(Debug, Serialize, ToSchema)]
struct ChurnRiskPage {
    /// The contacts, highest score first. It is empty without the permission `contacts:read`.
    contacts: Vec<ContactAtRisk>,
    /// The number of contacts whose risk is medium or high.
    total: usize,
    /// The number of contacts whose risk is high.
    high: usize,
    /// The `cursor` of the next page, or `null` if this is the last one. A contact whose score changes can change pages.
    next_cursor: Option<String>,
    /// Whether conversations may be missing, because the search index is being rebuilt or cannot read some of them.
    incomplete: bool,
}

/// Lists the contacts at risk of leaving.
///
/// The scores count only the queues whose conversations the caller may read.
///
/// # Errors
/// Returns `bad_parameter` if the cursor or limit is invalid, and `search_unavailable` if the search index is down.
#[utoipa::path(
    get, path = "/v1/reports/churn-risk", tag = "reports", params(RiskParams),
    responses((status = 200, body = ChurnRiskPage)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("read: read_report_rows")))
)]
async fn report_churn_risk(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<RiskParams>,
) -> Reply<ChurnRiskPage> {
    let offset = params.cursor.as_deref().unwrap_or("0").parse::<usize>();
    let offset =
        offset.map_err(|_| Problem::bad_request("bad_parameter", "cursor: expected the `next_cursor` of a page"))?;
    let (limit, may_list) = (
        page_limit(params.limit, PAGE_MAX)?,
        identity.has(Permission::ContactsRead),
    );
    let request = query::ContactsAtRisk {
        queues: history_queues(&identity),
        scope: contact_scope(&*state.backend, &identity).await?,
        offset,
        limit: if may_list { limit } else { 0 },
    };
    let (ranking, end) = (
        state.query(identity.tenant, request).await?,
        offset.saturating_add(limit),
    );
    Ok(Json(ChurnRiskPage {
        contacts: ranking.contacts,
        total: ranking.total,
        high: ranking.high,
        next_cursor: (may_list && end < ranking.total).then(|| end.to_string()),
        incomplete: ranking.incomplete,
    }))
}

/// One contact's risk of leaving.
#[derive(Debug, Serialize, ToSchema)]
struct ContactChurnRisk {
    /// The score and its reasons.
    risk: ChurnRisk,
    /// Whether conversations may be missing, because the search index is being rebuilt or cannot read some of them.
    incomplete: bool,
}

/// Retrieves a contact's churn risk and its reasons.
///
/// The score counts only the queues whose conversations the caller sees in the contact's history. It does not wait
/// for the search index, so the latest changes can be missing.
///
/// # Errors
/// Returns `unknown_customer` if the contact does not exist or is hidden, and `search_unavailable` if the search index
/// is down.
#[utoipa::path(
    get, path = "/v1/contacts/{customer}/churn-risk", tag = "contacts",
    params(("customer" = String, Path, description = "The customer ID of the contact.")),
    responses((status = 200, body = ContactChurnRisk)),
    extensions(("x-permission" = json!("contacts:read")), ("x-audit" = json!("none")))
)]
async fn contact_churn_risk(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(customer): PathParams<String>,
) -> Reply<ContactChurnRisk> {
    let contact = visible_contact(&*state.backend, &identity, CustomerId(customer)).await?;
    let request = query::ContactRiskEvidence {
        customer: contact.customer,
        queues: history_queues(&identity),
    };
    let (evidence, incomplete) = state.query(identity.tenant, request).await?;
    Ok(Json(ContactChurnRisk {
        risk: ChurnRisk::assess(evidence),
        incomplete,
    }))
}
