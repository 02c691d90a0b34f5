//! The pages that a customer has viewed, and their device, for the agents of an open conversation.
//!
//! A visit is a conversation's record. It is therefore no transcript entry or event, counts as no activity, and is
//! deleted when the conversation is erased or leaves memory. The record carries its own rate limit, which thus holds on
//! all nodes together, and for signed-in customers too.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::query::Impact;
use engine::service::commands::readable;
use engine::service::receipt::Empty;
use engine::service::records::{ConversationCollection, Transaction, retry_on_conflict};
use engine::service::scope::open_scope;
use engine::service::subjects::{About, Export, ExportedRecord, StoredKind};
use engine::watch::{Interest, Items, Loaded, Others, Source, Topic, WatchRequest};
use engine::{AppState, Reply, routes};
use futures::future::BoxFuture;
use policy::resources::Redactor;
use protocol::access::{Action, Identity, Permission, Requirement};
use reqwest::Url;
use routing::event::{ConversationView, Phase};
use routing::ids::{ConversationId, TenantId};
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

const VISITS: ConversationCollection<StoredVisit> = ConversationCollection::new("widget.visits");
const PAGES_MAX: usize = 10;
const URL_MAX_BYTES: usize = 500;
const TEXT_MAX_BYTES: usize = 300;
/// A conversation may store [`WRITE_BURST`] reports at once, and then one per interval.
const WRITE_INTERVAL_MS: u64 = 5_000;
const WRITE_BURST: u64 = 10;
/// The length from which a run of letters and digits in a path may be a token.
const TOKEN_MIN_CHARS: usize = 20;

/// The declaration of the stored visits.
pub(crate) const STORED_KIND: StoredKind =
    StoredKind::internal_records("widget.visits", About::Conversation(Export::Derived(export)));

/// One conversation's visit as a topic.
pub(crate) const TOPIC: Topic = Topic {
    name: "visit",
    requirement: Requirement::any_of(&[Permission::ConversationsHandle, Permission::ConversationsRead]),
    open: |request| Box::pin(open(request)),
};

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(get_visit, report_visit))
}

/// What the customer's browser has reported during an open conversation. None of it is verified.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
struct Visit {
    /// Up to 10 different pages, starting with the latest.
    pages: Vec<VisitedPage>,
    /// The browser's `User-Agent` header.
    #[serde(skip_serializing_if = "Option::is_none")]
    user_agent: Option<String>,
    /// The device's IANA time zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    time_zone: Option<String>,
}

/// A page that a customer has viewed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
struct VisitedPage {
    /// The address, without credentials or a query. It has a fragment only if that is a route, such as `#/cart`. A path
    /// segment that looks like a token is replaced with `*`.
    url: String,
    /// The title, which may be empty.
    title: String,
    /// When the customer came to the page, in Unix milliseconds.
    at_ms: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct StoredVisit {
    visit: Visit,
    /// When the earlier writes stop counting toward the rate limit (the generic cell rate algorithm).
    limited_until_ms: u64,
}

/// A browser's report of its recent pages.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct VisitReport {
    /// The pages since the last report, ending with the current one.
    #[serde(default)]
    #[schema(max_items = 10)]
    pages: Vec<PageView>,
    /// The device's IANA time zone. One that the node does not know is ignored.
    #[schema(max_length = 64, example = "Asia/Tokyo")]
    time_zone: Option<String>,
}

/// A view of a page.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PageView {
    /// An `http` or `https` URL.
    #[schema(max_length = 2000, example = "https://shop.example/pricing")]
    url: String,
    /// The page's title. It is shortened to 300 bytes.
    #[serde(default)]
    #[schema(max_length = 300)]
    title: String,
    /// How long ago the customer came to the page, in milliseconds. The device's clock may be wrong.
    #[serde(default)]
    age_ms: u64,
}

fn looks_like_token(segment: &str) -> bool {
    let is_uuid = segment.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    let is_opaque = |run: &str| run.len() >= TOKEN_MIN_CHARS && !run.chars().all(|c| c.is_ascii_lowercase());
    is_uuid || segment.split(|c: char| !c.is_ascii_alphanumeric()).any(is_opaque)
}

/// Removes the parts of a URL in which sites put secrets. Returns `None` unless it is an `http` or `https` URL.
fn without_secrets(text: &str) -> Option<String> {
    let url = Url::parse(text).ok()?;
    let masked = |path: &str| {
        let segments = path.split('/');
        Vec::from_iter(segments.map(|segment| if looks_like_token(segment) { "*" } else { segment })).join("/")
    };
    // Java servers append the session to the path, as in `;jsessionid=…`.
    let path = url.path().split(';').next().unwrap_or_default();
    let route = url.fragment().and_then(|fragment| fragment.split('?').next());
    let route = route.filter(|route| route.trim_start_matches('!').starts_with('/') && !route.contains('='));
    let route = route.map(|route| format!("#{}", masked(route))).unwrap_or_default();
    let origin = url.origin().ascii_serialization();
    matches!(url.scheme(), "http" | "https").then(|| format!("{origin}{}{route}", masked(path)))
}

fn redacted(rules: &Redactor, mut text: String, max_bytes: usize) -> String {
    rules.redact(&mut text);
    text.truncate(text.floor_char_boundary(max_bytes));
    text
}

impl Visit {
    /// Adds a later report. A page that is viewed again moves to the front.
    fn merge(&mut self, report: &Self) {
        for page in report.pages.iter().rev() {
            match self.pages.first_mut().filter(|current| current.url == page.url) {
                Some(current) => current.title.clone_from(&page.title),
                None => {
                    self.pages.retain(|other| other.url != page.url);
                    self.pages.insert(0, page.clone());
                }
            }
        }
        self.pages.truncate(PAGES_MAX);
        self.user_agent.clone_from(&report.user_agent);
        self.time_zone.clone_from(&report.time_zone);
    }
}

/// Reports the customer's recent pages and device.
///
/// Agents see them while the conversation is open. The report adds nothing to the transcript. Redaction rules apply to it.
///
/// # Errors
/// Returns 404 `unknown_conversation` if the conversation is not the caller's, 409 `wrong_state` if it is closed, and 409
/// `feature_not_enabled` before log version 2. Returns 422 `invalid_value` if a URL is invalid, and 429 `rate_limited`
/// after 10 changes in quick succession. One more is then accepted every 5 seconds.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/visit", tag = "widget", request_body = VisitReport,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("customer")), ("x-audit" = json!("none")))
)]
async fn report_visit(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    headers: HeaderMap,
    JsonBody(report): JsonBody<VisitReport>,
) -> Reply<Empty> {
    // A write would bring a closed conversation back into memory.
    if state.authorize(&identity, Action::Read, conversation).await?.phase == Phase::Closed {
        let detail = "the conversation is closed";
        return Err(Problem::new(StatusCode::CONFLICT, "wrong_state", detail));
    }
    let rules = engine::redaction::load_rules(&*state.backend, identity.tenant).await?;
    let mut pages = Vec::new();
    for (index, page) in report.pages.into_iter().enumerate().rev() {
        let url = without_secrets(&page.url).ok_or_else(|| {
            let detail = "the page's address must be an `http` or `https` URL";
            Problem::invalid("invalid_value", format!("/pages/{index}/url"), detail)
        })?;
        pages.push(VisitedPage {
            url: redacted(&rules, url, URL_MAX_BYTES),
            title: redacted(&rules, page.title, TEXT_MAX_BYTES),
            at_ms: now_ms().saturating_sub(page.age_ms),
        });
    }
    let user_agent = headers.get(header::USER_AGENT).and_then(|value| value.to_str().ok());
    let report = Visit {
        pages,
        user_agent: user_agent.map(|text| text.chars().take(TEXT_MAX_BYTES).collect()),
        time_zone: report.time_zone.filter(|name| jiff::tz::TimeZone::get(name).is_ok()),
    };
    Box::pin(retry_on_conflict(|| {
        store(&state, identity.tenant, conversation, &report)
    }))
    .await?;
    Ok(Json(Empty {}))
}

async fn store(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
    report: &Visit,
) -> Result<(), Problem> {
    let records = state.records(tenant);
    let found = records.of_conversation(VISITS, conversation).await?;
    let (version, stored) = found.map(|record| (record.version, record.value)).unwrap_or_default();
    let mut visit = stored.visit.clone();
    visit.merge(report);
    if visit == stored.visit {
        metrics::inbox::visit_reported("unchanged");
        return Ok(());
    }
    let now_ms = now_ms();
    let limited_until_ms = stored.limited_until_ms.max(now_ms) + WRITE_INTERVAL_MS;
    let wait_ms = (limited_until_ms - now_ms).saturating_sub(WRITE_BURST * WRITE_INTERVAL_MS);
    if wait_ms > 0 {
        metrics::inbox::visit_reported("limited");
        let detail = "too many pages were reported; send the next ones together";
        return Err(Problem {
            retry_after_ms: Some(wait_ms),
            ..Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", detail)
        });
    }
    let (mut transaction, stored) = (
        Transaction::default(),
        StoredVisit {
            visit,
            limited_until_ms,
        },
    );
    transaction
        .expect(VISITS, conversation, version)
        .put(VISITS, conversation, &stored);
    // `AppState::submit` would charge the visitor's budget of messages, and browsing must not use that up.
    let command = records.prepare(transaction).await?;
    state.backend.command(tenant, None, command).await?;
    metrics::inbox::visit_reported("stored");
    Ok(())
}

async fn find(state: &AppState, tenant: TenantId, conversation: ConversationId) -> Result<Visit, Problem> {
    match state.records(tenant).of_conversation(VISITS, conversation).await {
        Err(problem) if problem.code == "feature_not_enabled" => Ok(Visit::default()),
        found => Ok(found?.map(|record| record.value.visit).unwrap_or_default()),
    }
}

/// Retrieves the customer's recent pages and device.
///
/// The visit is empty if the customer's client has reported none, and from about a minute after the conversation has
/// closed. To follow it, watch the topic `visit`.
///
/// # Errors
/// Returns 404 `unknown_conversation` if the conversation does not exist or is hidden from the caller.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/visit", tag = "widget",
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = Visit)),
    extensions(("x-permission" = json!("conversations:handle | conversations:read")), ("x-audit" = json!("none")))
)]
async fn get_visit(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<Visit> {
    state.authorize_read(&identity, conversation).await?;
    find(&state, identity.tenant, conversation).await.map(Json)
}

fn export<'a>(
    state: &'a AppState,
    caller: &'a Identity,
    view: &'a ConversationView,
) -> BoxFuture<'a, Result<Vec<ExportedRecord>, Problem>> {
    Box::pin(async move {
        let visit = find(state, caller.tenant, view.conversation).await?;
        let record = (visit != Visit::default()).then(|| ExportedRecord {
            kind: "visit".to_owned(),
            data: serde_json::json!({"conversation": view.conversation, "visit": visit}),
        });
        Ok(Vec::from_iter(record))
    })
}

struct WatchedVisit {
    conversation: ConversationId,
    interest: Interest,
}

async fn open(request: &WatchRequest) -> Result<Box<dyn Source>, Problem> {
    let WatchRequest {
        state,
        identity,
        params,
    } = request;
    let conversation = params.get("conversation").filter(|_| params.len() == 1);
    let conversation = conversation.and_then(|id| id.parse::<ConversationId>().ok());
    let conversation = conversation.ok_or_else(|| {
        Problem::bad_request(
            "bad_parameter",
            "this topic takes only a conversation's ID, in `conversation`",
        )
    })?;
    state.authorize_read(identity, conversation).await?;
    let interest = Interest {
        impact: Impact::Row,
        agent: identity.agent(),
        // The conversation may move to another queue.
        others: Some(Others {
            scope: open_scope(identity),
            queue: None,
        }),
        uses_index: false,
    };
    Ok(Box::new(WatchedVisit { conversation, interest }))
}

impl Source for WatchedVisit {
    fn interest(&self) -> Option<Interest> {
        Some(self.interest.clone())
    }

    fn load<'a>(&'a mut self, request: &'a WatchRequest, _: Duration) -> BoxFuture<'a, Result<Loaded, Problem>> {
        Box::pin(async move {
            let WatchRequest { state, identity, .. } = request;
            readable(&*state.backend, identity, self.conversation).await?;
            let mut items = Items::default();
            items.insert("visit", &find(state, identity.tenant, self.conversation).await?);
            Ok(Loaded {
                items: Arc::new(items),
                reload_after: None,
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::without_secrets;

    #[test]
    fn a_url_loses_the_parts_that_may_be_secret() {
        for (path, expected) in [
            ("/pricing?token=abc#plans", "/pricing"),
            ("/#/cart/3?coupon=abc", "/#/cart/3"),
            ("/#!/cart", "/#!/cart"),
            ("/#/access_token=abc", "/"),
            ("/cart;jsessionid=abc", "/cart"),
            ("/reset/4f9c2a7be01d43a8b6c5/new", "/reset/*/new"),
            ("/#/invite/123e4567-e89b-12d3-a456-426614174000", "/#/invite/*"),
            ("/tea/matcha-ceremonial-grade-100g", "/tea/matcha-ceremonial-grade-100g"),
            ("/datenschutzerklaerung", "/datenschutzerklaerung"),
        ] {
            let cleaned = without_secrets(&format!("https://ann:secret@shop.example:8443{path}"));
            assert_eq!(cleaned, Some(format!("https://shop.example:8443{expected}")));
        }
        assert_eq!(without_secrets("javascript:alert(1)"), None);
    }
}
