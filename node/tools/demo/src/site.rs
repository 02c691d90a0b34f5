//! Serves the demo's URL: the cluster panel's API, a sample shop with the chat widget, and through the load balancer
//! everything else. Only local requests are accepted.

use std::sync::Arc;

use anyhow::{Context, Result};
use axum::Router;
use axum::extract::{Path, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{AppendHeaders, Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use serde_json::json;

use super::fixture::Fixture;
use super::ticker::Kind;
use super::watch::{Nodes, SharedView};
use crate::practice::{Practice, PracticeOptions, customers};
use crate::{TenantLoader, account, balancer, providers};
use runtime::clock::now_ms;

/// The HTML of the sample shop, which stands in for a third-party website that embeds the chat widget.
const SHOP: &str = include_str!("shop/index.html");
/// The HTTP header that a request must include to switch roles, or to kill or start a node. It prevents CSRF: other sites can send it only
/// after a CORS preflight, which this server never approves.
const OURS: &str = "x-kaiwa-demo";

/// The start of the cookie that remembers the role. Other tabs return to `/` when the user changes, and must not undo that.
const ROLE_COOKIE: &str = "kaiwa_demo_role=";

/// The shared state of the handlers.
#[derive(Clone)]
pub(super) struct Site {
    /// The statistics, activity log and credentials of the demo.
    pub fixture: Arc<Fixture>,
    /// The node processes, which the cluster panel can kill and restart.
    pub nodes: Nodes,
    /// The most recently polled state of the cluster.
    pub view: SharedView,
    /// The function that creates a separate tenant for each practice session.
    pub load_tenant: TenantLoader,
}

/// Returns the router for the demo's URL.
pub(super) fn router(site: Site) -> Router {
    let rest = providers::routes()
        .fallback(balancer::forward)
        .with_state(Arc::clone(&site.fixture));
    Router::new()
        .route("/", get(index))
        .route("/demo/state", get(state))
        .route("/shop", get(shop))
        .route("/shop/cart", get(shop))
        .route("/shop/token", get(member_token))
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
        .route("/demo/speech/audio/speech", post(crate::voice::speak))
        .route("/demo/roles/{role}", post(switch_role))
        .route("/demo/practice", get(practice))
        .route("/demo/nodes/{id}/kill", post(kill))
        .route("/demo/nodes/{id}/start", post(start))
        .merge(rest)
        .layer(from_fn(for_this_machine))
        .with_state(site)
}

/// Rejects requests whose `Host` header does not name the local machine. This prevents other sites from using DNS
/// rebinding to sign in.
async fn for_this_machine(request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let name = host.and_then(|host| host.rsplit_once(':').map_or(Some(host), |(name, _)| Some(name)));
    if matches!(name, Some("127.0.0.1" | "localhost")) {
        return next.run(request).await;
    }
    (StatusCode::MISDIRECTED_REQUEST, "open http://127.0.0.1 instead\n").into_response()
}

/// Opens the inbox, signed in with the role that the browser chose last.
async fn index(State(site): State<Site>, headers: HeaderMap) -> impl IntoResponse {
    let cookies = headers.get(header::COOKIE).and_then(|value| value.to_str().ok());
    let chosen = cookies.and_then(|all| all.split("; ").find_map(|one| one.strip_prefix(ROLE_COOKIE)));
    let cookie = account::sign_in(&site.fixture, chosen.unwrap_or(routing::settings::roles::OWNER))
        .await
        .map(|cookie| (header::SET_COOKIE, cookie));
    (AppendHeaders(cookie), Redirect::to("/inbox/mine"))
}

/// Serves the sample shop page, which loads the chat widget from a node that is currently up. Its content security
/// policy allows only the shop and the cluster.
async fn shop(State(site): State<Site>) -> impl IntoResponse {
    let up = site
        .view
        .lock()
        .nodes
        .iter()
        .find(|node| node.answers)
        .map(|node| node.api.clone());
    let nodes = site.fixture.urls.join(" ");
    let sockets = nodes.replace("http://", "ws://");
    let policy = format!(
        "default-src 'none'; script-src 'self' {nodes}; style-src 'self'; img-src 'self' data: {nodes}; \
         connect-src 'self' {nodes} {sockets}; base-uri 'none'; frame-ancestors 'none'"
    );
    let text = SHOP.replace("{node}", &up.unwrap_or_else(|| site.fixture.urls[0].clone()));
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    (
        headers,
        Html(text.replace("{tenant}", &site.fixture.issuer.tenant.to_string())),
    )
}

/// Returns the token of the sample shop's signed-in customer, as a real shop's server would.
async fn member_token(State(site): State<Site>, headers: HeaderMap) -> Result<String, StatusCode> {
    let token = || {
        let origin = format!("http://{}", headers.get(header::HOST)?.to_str().ok()?);
        let member = json!({"name": "Emma Clarke", "email": "emma@example.org", "membership": "Tea Club"});
        let attributes = serde_json::from_value(member).ok()?;
        site.fixture.issuer.widget_token("member-emma", attributes, origin).ok()
    };
    token().ok_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// Starts a practice session with simulated customers and redirects to its agent workspace.
async fn practice(State(site): State<Site>) -> Response {
    let begun = async {
        let (url, key) = {
            let mut cluster = site.nodes.lock().await;
            let node = cluster.running().first().copied().context("no node is running")?;
            (cluster.admin_url(node)?, cluster.admin_key().to_owned())
        };
        let wanted = PracticeOptions {
            agent: site.fixture.personas.yours.clone(),
            at_once: 2,
            customers: customers(None)?,
            like: None,
        };
        let practice = Practice::prepare(site.load_tenant, (&url, &key), site.fixture.urls.clone(), wanted).await?;
        let desk = practice.desk()?;
        // The session ends after its last customer, or with the demo.
        runtime::task::spawn(async move { practice.run(|_| {}).await });
        Ok::<_, anyhow::Error>(desk)
    };
    match begun.await {
        Ok(desk) => Redirect::to(&desk).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error:#}\n")).into_response(),
    }
}

async fn state(State(site): State<Site>) -> impl IntoResponse {
    site.fixture.watched.notify_waiters();
    let body = json!({
        "cluster": *site.view.lock(),
        "totals": site.fixture.tracker.totals(),
        "faults": site.fixture.tracker.faults(),
        "history": site.fixture.tracker.history(),
        "outage": site.fixture.tracker.outage(),
        "log": site.fixture.ticker.latest(),
    });
    ([(header::CACHE_CONTROL, "no-store")], axum::Json(body))
}

/// Returns a 403 response if the request lacks the CSRF header.
fn refusal(headers: &HeaderMap) -> Option<Response> {
    let ours = headers.contains_key(OURS);
    (!ours).then(|| (StatusCode::FORBIDDEN, format!("send the header {OURS}\n")).into_response())
}

/// Replaces the browser's session with one of the account that has `role`.
async fn switch_role(State(site): State<Site>, Path(role): Path<String>, headers: HeaderMap) -> Response {
    if let Some(refusal) = refusal(&headers) {
        return refusal;
    }
    match account::sign_in(&site.fixture, &role).await {
        Some(session) => {
            let chosen = format!("{ROLE_COOKIE}{role}; Path=/; HttpOnly; SameSite=Lax");
            let (session, chosen) = ([(header::SET_COOKIE, session)], [(header::SET_COOKIE, chosen)]);
            (
                StatusCode::NO_CONTENT,
                AppendHeaders(session),
                AppendHeaders(chosen),
                (),
            )
                .into_response()
        }
        None => (StatusCode::CONFLICT, "cannot sign in with this role\n").into_response(),
    }
}

async fn kill(State(site): State<Site>, Path(id): Path<u64>, headers: HeaderMap) -> Response {
    if let Some(refusal) = refusal(&headers) {
        return refusal;
    }
    let mut cluster = site.nodes.lock().await;
    if !cluster.running().contains(&id) {
        return (StatusCode::CONFLICT, format!("node {id} is not running\n")).into_response();
    }
    // Prompt the customers to send messages, so that the failover delay can be measured.
    site.fixture.nudge.send_modify(|count| *count += 1);
    site.fixture.tracker.outage_begins(id, now_ms());
    let killed = cluster.kill(id);
    drop(cluster);
    site.fixture
        .ticker
        .log_activity(Kind::Node, format!("Node {id} was killed with kill -9"));
    answer(killed)
}

async fn start(State(site): State<Site>, Path(id): Path<u64>, headers: HeaderMap) -> Response {
    if let Some(refusal) = refusal(&headers) {
        return refusal;
    }
    let mut cluster = site.nodes.lock().await;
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
