//! The demo's page: one file, what was seen as JSON, and two buttons per node; and a sample shop with the widget in it. For this machine only.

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
/// A page of somebody else, as far as the cluster knows.
const SHOP: &str = include_str!("shop/index.html");
/// Lines of the ticker in one answer.
const LINES_MAX: usize = 120;
/// Other sites cannot send it without being asked first, and nobody here answers that.
const OURS: &str = "x-kaiwa-demo";

/// What the page needs.
#[derive(Clone)]
pub(super) struct Page {
    /// The book and the ticker.
    pub fixture: Arc<Fixture>,
    /// What is killed and started.
    pub nodes: Nodes,
    /// What was seen.
    pub view: SharedView,
    /// Tokens for the links: customer, agent.
    pub tokens: Arc<(String, String)>,
    /// When this demo began: a page that was opened before loads itself again.
    pub began_ms: u64,
    /// Creates the tenant of a practice session.
    pub load_tenant: TenantLoader,
}

/// The page's routes.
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

/// A name that somebody else's DNS points to this machine is not ours: the page holds tokens.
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

/// With the chat of a node that is up, and a policy that lets in nothing but the cluster.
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

/// The wallboard, as the sample tenant's supervisor.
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

/// A desk of its own with simulated customers, for who wants to see how an agent is trained.
async fn practice(State(page): State<Page>) -> Response {
    let begun = async {
        let (url, key) = {
            let mut cluster = page.nodes.lock().await;
            let node = cluster.running().first().copied().context("no node runs")?;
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
        // It ends with the demo, or when the last customer has gone.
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

/// A page of a node, with what it needs in the fragment, which no server is told.
pub(super) fn link(urls: &[String], at: Option<&str>, page: &str, token: &str) -> Value {
    let at = at.or(urls.first().map(String::as_str)).unwrap_or_default();
    Value::String(format!("{at}/{page}#token={token}"))
}

/// Nothing, if it comes from our page.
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
        return (StatusCode::CONFLICT, format!("node {id} does not run\n")).into_response();
    }
    // Whoever speaks in the next seconds shows the pause; somebody shall.
    page.fixture.nudge.send_modify(|count| *count += 1);
    page.fixture.tracker.outage_begins(id, now_ms());
    let killed = cluster.kill(id);
    drop(cluster);
    page.fixture.ticker.tell(Kind::Node, format!("kill -9 to node {id}"));
    answer(killed)
}

async fn start(State(page): State<Page>, Path(id): Path<u64>, headers: HeaderMap) -> Response {
    if let Some(refusal) = refusal(&headers) {
        return refusal;
    }
    let mut cluster = page.nodes.lock().await;
    if cluster.running().contains(&id) {
        return (StatusCode::CONFLICT, format!("node {id} runs\n")).into_response();
    }
    answer(cluster.start_node(id))
}

fn answer(done: Result<()>) -> Response {
    match done {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error:#}\n")).into_response(),
    }
}
