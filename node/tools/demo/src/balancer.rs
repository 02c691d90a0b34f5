//! A load balancer in front of the nodes, as in production. It keeps the demo's URL working when a node is killed.

use std::sync::Arc;

use anyhow::{Result, bail};
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;

use crate::fixture::Fixture;

/// Request bodies are buffered, so that they can be sent to another node. The nodes' own limits are lower.
const BODY_MAX_BYTES: usize = 64 << 20;
/// The element that tells the web application to show the cluster panel.
const MARKER: &str = r#"<meta name="kaiwa-demo"></head>"#;

/// Forwards a request to a node that is up, and responds with 503 if there is none.
pub(super) async fn forward(State(fixture): State<Arc<Fixture>>, request: Request) -> Response {
    let forwarded = try_nodes(&fixture, request).await;
    forwarded.unwrap_or_else(|error| (StatusCode::SERVICE_UNAVAILABLE, format!("{error:#}\n")).into_response())
}

async fn try_nodes(fixture: &Fixture, request: Request) -> Result<Response> {
    let (mut head, body) = request.into_parts();
    let body = to_bytes(body, BODY_MAX_BYTES).await?;
    head.headers.remove(header::TRANSFER_ENCODING);
    let path = head.uri.path_and_query().map_or("/", |path| path.as_str());
    for node in &fixture.urls {
        let attempt = fixture.http.request(head.method.clone(), format!("{node}{path}"));
        match attempt.headers(head.headers.clone()).body(body.clone()).send().await {
            Ok(response) => return relay(response, head.extensions.remove()).await,
            Err(error) if error.is_connect() || head.method.is_safe() => {}
            Err(error) => return Err(error.into()),
        }
    }
    bail!("no node is running; restart the demo")
}

async fn relay(response: reqwest::Response, upgrade: Option<OnUpgrade>) -> Result<Response> {
    let (status, mut headers) = (response.status(), response.headers().clone());
    if let Some(client) = upgrade.filter(|_| status == StatusCode::SWITCHING_PROTOCOLS) {
        let mut node = response.upgrade().await?;
        runtime::task::spawn(async move {
            tokio::io::copy_bidirectional(&mut TokioIo::new(client.await?), &mut node).await?;
            anyhow::Ok(())
        });
        return Ok((status, headers).into_response());
    }
    let is_page = (headers.get(header::CONTENT_TYPE)).is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"));
    if is_page && !headers.contains_key(header::CONTENT_ENCODING) {
        headers.remove(header::CONTENT_LENGTH);
        return Ok((status, headers, response.text().await?.replacen("</head>", MARKER, 1)).into_response());
    }
    Ok(axum::http::Response::from(response).map(Body::new))
}
