//! Serves the web application that `build.rs` bundles.

use std::collections::HashMap;
use std::sync::LazyLock;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;

use crate::asset::{Asset, IMMUTABLE};
use crate::policy::{NodeUrls, content_security_policy};
use crate::translations;

include!(concat!(env!("OUT_DIR"), "/bundle.rs"));

/// The first path segments of the application's routes. They are listed so that other paths stay 404.
const SECTIONS: [&str; 17] = [
    "account",
    "automation",
    "blocked-contacts",
    "companies",
    "contacts",
    "conversations",
    "dialer",
    "gallery",
    "inbox",
    "knowledge",
    "live",
    "quality",
    "reports",
    "search",
    "settings",
    "sign-in",
    "workforce",
];
/// The operator's section. Only the admin listener serves it, so that nobody enters the admin key on the public port.
const SYSTEM: &str = "system";
const DOCUMENT: &str = "index.html";
/// The directory of the files whose names contain a hash of their content.
const HASHED: &str = "assets/";
/// The placeholder that `vite.config.ts` puts in the document.
const NONCE: &str = "__CSP_NONCE__";
/// The environment variable that names a directory to serve instead of the bundle, in debug builds.
const OVERRIDE: &str = "KAIWA_APP_DIR";

static FILES: LazyLock<HashMap<String, Asset>> = LazyLock::new(Asset::all::<Bundle>);

pub(crate) fn public_routes() -> Router<NodeUrls> {
    routes(&SECTIONS)
        .route("/", get(document))
        .route("/workspace", get(async || Redirect::temporary("/inbox/mine")))
        .route("/console", get(async || Redirect::temporary("/live")))
        .route("/admin", get(async || Redirect::temporary("/settings")))
}

pub(crate) fn admin_routes() -> Router<NodeUrls> {
    routes(&[SYSTEM])
        .route("/", get(async || Redirect::temporary("/system")))
        .route("/admin", get(async || Redirect::temporary("/system")))
}

fn routes(sections: &[&str]) -> Router<NodeUrls> {
    let mut router = Router::new()
        .route("/assets/{file}", get(file))
        .route(translations::ROUTE, get(translations::file));
    for section in sections {
        for rest in ["", "/", "/{*rest}"] {
            router = router.route(&format!("/{section}{rest}"), get(document));
        }
    }
    let names: Vec<String> = match std::env::var_os(OVERRIDE).filter(|_| cfg!(debug_assertions)) {
        Some(directory) => (std::fs::read_dir(directory).into_iter().flatten().flatten())
            .filter_map(|entry| entry.file_name().into_string().ok())
            .collect(),
        None => FILES.keys().cloned().collect(),
    };
    let unhashed = names
        .iter()
        .filter(|name| !name.starts_with(HASHED) && *name != DOCUMENT);
    unhashed.fold(router, |router, name| router.route(&format!("/{name}"), get(file)))
}

async fn document(State(nodes): State<NodeUrls>, request: HeaderMap) -> Response {
    let nonce = format!("{:032x}", rand::random::<u128>());
    let overridden = Asset::from_directory(OVERRIDE, DOCUMENT);
    let template = overridden.as_ref().or(FILES.get(DOCUMENT));
    let html = template.map(|template| String::from_utf8_lossy(&template.content).replace(NONCE, &nonce));
    let html = html.map(|html| translations::announce(DOCUMENT, html.as_bytes()).unwrap_or(html));
    match html.and_then(|html| Asset::uncached(DOCUMENT, html)) {
        Some(page) => page.respond(&request, content_security_policy(&request, &nodes(), Some(&nonce))),
        None => (
            StatusCode::NOT_FOUND,
            "This server was built without the web application.\n",
        )
            .into_response(),
    }
}

async fn file(State(nodes): State<NodeUrls>, uri: Uri, request: HeaderMap) -> Response {
    let name = uri.path().trim_start_matches('/');
    let overridden = Asset::from_directory(OVERRIDE, name);
    let Some(asset) = overridden.as_ref().or(FILES.get(name)) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    // A worker runs under the policy of its script.
    let mut response = asset.respond(&request, content_security_policy(&request, &nodes(), None));
    if name.starts_with(HASHED) {
        response.headers_mut().insert(header::CACHE_CONTROL, IMMUTABLE.clone());
    }
    response
}

#[cfg(test)]
mod tests {
    use axum::body::{Body, to_bytes};
    use axum::http::Request;
    use tower::ServiceExt;

    use super::*;

    async fn fetch(path: &str) -> Response {
        let request = Request::get(path).body(Body::empty()).unwrap();
        crate::router(Vec::new).oneshot(request).await.unwrap()
    }

    #[tokio::test]
    async fn each_document_has_its_own_style_nonce() {
        let mut nonces = Vec::new();
        for path in ["/", "/inbox/mine/12"] {
            let (head, body) = fetch(path).await.into_parts();
            assert_eq!(head.status, 200, "this test needs a build with the application");
            let policy = head.headers[header::CONTENT_SECURITY_POLICY].to_str().unwrap();
            assert!(policy.contains("script-src 'self';") && !policy.contains("unsafe"));
            let nonce = policy.split("'nonce-").nth(1).unwrap()[..32].to_owned();
            let html = String::from_utf8(to_bytes(body, usize::MAX).await.unwrap().into()).unwrap();
            assert!(html.contains(&nonce) && !html.contains(NONCE));
            nonces.push(nonce);
        }
        assert_ne!(nonces[0], nonces[1]);
    }

    #[tokio::test]
    async fn each_listener_serves_only_its_own_sections() {
        for (path, public, admin) in [
            ("/system", 404, 200),
            ("/system/workspaces", 404, 200),
            ("/settings/queues/new", 200, 404),
            ("/sign-in", 200, 404),
            ("/widget.js", 200, 404),
            ("/theme.js", 200, 200),
            ("/console", 307, 404),
            ("/admin", 307, 307),
        ] {
            let request = Request::get(path).body(Body::empty()).unwrap();
            let response = crate::admin_router().oneshot(request).await.unwrap();
            assert_eq!(response.status(), admin, "{path} on the admin listener");
            assert_eq!(fetch(path).await.status(), public, "{path} on the public listener");
        }
    }

    #[tokio::test]
    async fn every_bundled_file_is_served_and_only_hashed_ones_are_immutable() {
        for name in Bundle::iter().filter(|name| name != DOCUMENT) {
            let response = fetch(&format!("/{name}")).await;
            assert_eq!(response.status(), 200, "{name}");
            let is_revalidated = response.headers()[header::CACHE_CONTROL] == "no-cache";
            assert_eq!(is_revalidated, !name.starts_with(HASHED), "{name}");
        }
        for path in ["/assets/removed.js", "/v1/unknown", "/index.html"] {
            assert_eq!(fetch(path).await.status(), 404, "{path}");
        }
    }
}
