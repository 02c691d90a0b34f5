//! Serves the demo page, its state as JSON, the endpoints that kill and restart nodes, and a sample shop with the chat
//! widget. Only local requests are accepted.

use std::sync::Arc;

use anyhow::{Context, Result};
use axum::Router;
use axum::extract::{Path, Query, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use protocol::token::Role;
use serde::Deserialize;
use serde_json::{Value, json};

use super::fixture::Fixture;
use super::ticker::Kind;
use super::watch::{Nodes, SharedView};
use crate::TenantLoader;
use crate::practice::{Practice, PracticeOptions, customers};
use runtime::clock::now_ms;

const PAGE: &str = include_str!("page.html");
/// The HTML of the sample shop, which stands in for a third-party website that embeds the chat widget.
const SHOP: &str = include_str!("shop/index.html");
/// The maximum number of activity log lines in one response.
const LINES_MAX: usize = 120;
/// The HTTP header that a request must include to kill or start a node. It prevents CSRF: other sites can send it only
/// after a CORS preflight, which this server never approves.
const OURS: &str = "x-kaiwa-demo";

/// The shared state of the demo page's handlers.
#[derive(Clone)]
pub(super) struct Page {
    /// The statistics, activity log and credentials of the demo.
    pub fixture: Arc<Fixture>,
    /// The node processes, which the page can kill and restart.
    pub nodes: Nodes,
    /// The most recently polled state of the cluster.
    pub view: SharedView,
    /// The customer token and the agent token for the page's links.
    pub tokens: Arc<(String, String)>,
    /// The demo's start time in Unix milliseconds. An open page reloads when this value changes.
    pub began_ms: u64,
    /// The function that creates a separate tenant for each practice session.
    pub load_tenant: TenantLoader,
}

/// Returns the router for the demo page and the sample shop.
pub(super) fn router(page: Page) -> Router {
    Router::new()
        .route("/", get(index))
        .route("/state", get(state))
        .route("/console", get(office))
        .route("/admin", get(administration))
        .route("/shop", get(shop))
        .route("/shop/cart", get(shop))
        .route(
            "/shop/shop.css",
            get(([(header::CONTENT_TYPE, "text/css")], include_str!("shop/shop.css"))),
        )
        .route(
            "/shop/shop.js",
            get((
                [(header::CONTENT_TYPE, "text/javascript")],
                include_str!("shop/shop.js"),
            )),
        )
        .route("/practice", get(practice))
        .route("/nodes/{id}/kill", post(kill))
        .route("/nodes/{id}/start", post(start))
        .layer(from_fn(for_this_machine))
        .with_state(page)
}

/// Rejects requests whose `Host` header does not name the local machine. This prevents other sites from using DNS
/// rebinding to read the access tokens on the demo page.
async fn for_this_machine(request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let name = host.and_then(|host| host.rsplit_once(':').map_or(Some(host), |(name, _)| Some(name)));
    if matches!(name, Some("127.0.0.1" | "localhost")) {
        return next.run(request).await;
    }
    (StatusCode::MISDIRECTED_REQUEST, "open http://127.0.0.1 instead\n").into_response()
}

async fn index() -> impl IntoResponse {
    let policy = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; connect-src 'self'; \
                  img-src data:; frame-ancestors 'none'";
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, Html(PAGE))
}

/// Serves the sample shop page, which loads the chat widget from a node that is currently up. Its content security
/// policy allows only the shop and the cluster.
async fn shop(State(page): State<Page>) -> impl IntoResponse {
    let up = page
        .view
        .lock()
        .nodes
        .iter()
        .find(|node| node.answers)
        .map(|node| node.api.clone());
    let nodes = page.fixture.urls.join(" ");
    let sockets = nodes.replace("http://", "ws://");
    let policy = format!(
        "default-src 'none'; script-src 'self' {nodes}; style-src 'self'; img-src 'self' data: {nodes}; \
         connect-src {nodes} {sockets}; base-uri 'none'; frame-ancestors 'none'"
    );
    let text = SHOP.replace("{node}", &up.unwrap_or_else(|| page.fixture.urls[0].clone()));
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    (
        headers,
        Html(text.replace("{tenant}", &page.fixture.issuer.tenant.to_string())),
    )
}

/// Redirects to the supervisor dashboard, signed in as the sample tenant's supervisor.
async fn office(State(page): State<Page>) -> Response {
    let token = page
        .fixture
        .issuer
        .token(Role::Supervisor, &page.fixture.personas.supervisor);
    let node = page.nodes.lock().await.api_url(a_node_that_answers(&page));
    signed_in(node.ok(), "console", &token.unwrap_or_default())
}

async fn administration(State(page): State<Page>) -> Response {
    let nodes = page.nodes.lock().await;
    signed_in(
        nodes.admin_url(a_node_that_answers(&page)).ok(),
        "admin",
        nodes.admin_key(),
    )
}

fn a_node_that_answers(page: &Page) -> u64 {
    let seen = page.view.lock();
    seen.nodes.iter().find(|node| node.answers).map_or(1, |node| node.id)
}

fn signed_in(node: Option<String>, page: &str, token: &str) -> Response {
    Redirect::to(&format!("{}/{page}#token={token}", node.unwrap_or_default())).into_response()
}

/// Starts a practice session with simulated customers and redirects to its agent workspace.
async fn practice(State(page): State<Page>) -> Response {
    let begun = async {
        let (url, key) = {
            let mut cluster = page.nodes.lock().await;
            let node = cluster.running().first().copied().context("no node is running")?;
            (cluster.admin_url(node)?, cluster.admin_key().to_owned())
        };
        let wanted = PracticeOptions {
            agent: "you".to_owned(),
            at_once: 2,
            customers: customers(None)?,
            like: None,
        };
        let practice = Practice::prepare(page.load_tenant, (&url, &key), page.fixture.urls.clone(), wanted).await?;
        let desk = practice.desk()?;
        // The session ends after its last customer, or with the demo.
        tokio::spawn(async move { practice.run(|_| {}).await });
        Ok::<_, anyhow::Error>(desk)
    };
    match begun.await {
        Ok(desk) => Redirect::to(&desk).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error:#}\n")).into_response(),
    }
}

#[derive(Deserialize)]
struct After {
    #[serde(default)]
    after: u64,
}

async fn state(State(page): State<Page>, Query(After { after }): Query<After>) -> impl IntoResponse {
    let seen = page.view.lock().clone();
    let up: Vec<&str> = seen
        .nodes
        .iter()
        .filter(|node| node.answers)
        .map(|node| node.api.as_str())
        .collect();
    let (customer, agent) = page.tokens.as_ref();
    let body = json!({
        "began_ms": page.began_ms,
        "now_ms": now_ms(),
        "seen": seen,
        "totals": page.fixture.tracker.totals(),
        "faults": page.fixture.tracker.faults(),
        "history": page.fixture.tracker.history(),
        "outage": page.fixture.tracker.outage(),
        "lines": page.fixture.ticker.after(after, LINES_MAX),
        "links": {
            "chat": link(&page.fixture.urls, up.first().copied(), "chat", customer),
            "desk": link(&page.fixture.urls, up.last().copied(), "workspace", agent),
        },
    });
    ([(header::CACHE_CONTROL, "no-store")], axum::Json(body))
}

/// Returns a link to `page` that signs the user in with `token`. The base URL is `at`, or the first of `urls` if `at`
/// is `None`. The token goes in the URL fragment, which browsers do not send to servers.
pub(super) fn link(urls: &[String], at: Option<&str>, page: &str, token: &str) -> Value {
    let at = at.or(urls.first().map(String::as_str)).unwrap_or_default();
    Value::String(format!("{at}/{page}#token={token}"))
}

/// Returns a 403 response if the request lacks the CSRF header.
fn refusal(headers: &HeaderMap) -> Option<Response> {
    let ours = headers.contains_key(OURS);
    (!ours).then(|| (StatusCode::FORBIDDEN, format!("send the header {OURS}\n")).into_response())
}

async fn kill(State(page): State<Page>, Path(id): Path<u64>, headers: HeaderMap) -> Response {
    if let Some(refusal) = refusal(&headers) {
        return refusal;
    }
    let mut cluster = page.nodes.lock().await;
    if !cluster.running().contains(&id) {
        return (StatusCode::CONFLICT, format!("node {id} is not running\n")).into_response();
    }
    // Prompt the customers to send messages, so that the failover delay can be measured.
    page.fixture.nudge.send_modify(|count| *count += 1);
    page.fixture.tracker.outage_begins(id, now_ms());
    let killed = cluster.kill(id);
    drop(cluster);
    page.fixture
        .ticker
        .log_activity(Kind::Node, format!("Node {id} was killed with kill -9"));
    answer(killed)
}

async fn start(State(page): State<Page>, Path(id): Path<u64>, headers: HeaderMap) -> Response {
    if let Some(refusal) = refusal(&headers) {
        return refusal;
    }
    let mut cluster = page.nodes.lock().await;
    if cluster.running().contains(&id) {
        return (StatusCode::CONFLICT, format!("node {id} is already running\n")).into_response();
    }
    answer(cluster.start_node(id))
}

fn answer(done: Result<()>) -> Response {
    match done {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error:#}\n")).into_response(),
    }
}
