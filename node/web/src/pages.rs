//! Serves the chat widget and the customer's pages, which `build.rs` bundles from `widget/`.

use std::collections::HashMap;
use std::sync::LazyLock;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use crate::asset::{Asset, IMMUTABLE};
use crate::policy::{NodeUrls, content_security_policy, with_remote_images};
use crate::translations;

include!(concat!(env!("OUT_DIR"), "/widget_bundle.rs"));

/// The paths of the HTML pages. Each is served from the file of the same name.
const PAGES: [&str; 3] = ["/chat", "/survey", "/try"];
/// The directory of the files whose names contain a hash of their content.
const HASHED: &str = "web/assets/";
/// The environment variable that names a directory to serve instead of the bundle, in debug builds.
const OVERRIDE: &str = "KAIWA_WIDGET_DIR";

static FILES: LazyLock<HashMap<String, Asset>> = LazyLock::new(Asset::all::<Bundle>);

pub(crate) fn routes() -> Router<NodeUrls> {
    let paths = PAGES.into_iter().chain(["/widget.js", "/web/{*file}"]);
    paths.fold(Router::new(), |router, path| router.route(path, get(file)))
}

async fn file(State(nodes): State<NodeUrls>, uri: Uri, request: HeaderMap) -> Response {
    let extension = if PAGES.contains(&uri.path()) { ".html" } else { "" };
    let name = format!("{}{extension}", uri.path().trim_start_matches('/'));
    let overridden = Asset::from_directory(OVERRIDE, &name);
    let Some(asset) = overridden.as_ref().or(FILES.get(&name)) else {
        return match FILES.is_empty() {
            true => (StatusCode::NOT_FOUND, "This server was built without the widget.\n").into_response(),
            false => StatusCode::NOT_FOUND.into_response(),
        };
    };
    let mut policy = content_security_policy(&request, &nodes(), None);
    // Cards and carts show the business's product images. Customers cannot send either.
    if matches!(uri.path(), "/chat" | "/try") {
        policy = with_remote_images(policy);
    }
    let announcing = translations::announce(&name, &asset.content).and_then(|text| Asset::generated(&name, text));
    let mut response = announcing.as_ref().unwrap_or(asset).respond(&request, policy);
    if name.starts_with(HASHED) {
        response.headers_mut().insert(header::CACHE_CONTROL, IMMUTABLE.clone());
    }
    response
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use axum::body::Body;
    use axum::http::{HeaderName, HeaderValue, Request};
    use flate2::read::GzDecoder;
    use tower::ServiceExt;

    use super::*;
    use crate::asset::{HTML, SCRIPT};

    async fn fetch(path: &str) -> Response {
        let request = Request::get(path).body(Body::empty()).unwrap();
        crate::router(Vec::new).oneshot(request).await.unwrap()
    }

    fn text_of(name: &str) -> &'static str {
        let asset = FILES.get(name).expect("this test needs a build with the widget");
        std::str::from_utf8(&asset.content).unwrap()
    }

    /// Returns the files that every visitor downloads: the loader and the chunks that it lists.
    fn initial_files() -> Vec<&'static str> {
        let loader = text_of("widget.js");
        let names = FILES.keys().map(String::as_str);
        let chunks: Vec<_> = names
            .filter(|name| name.starts_with(HASHED) && loader.contains(*name))
            .collect();
        assert!(!chunks.is_empty(), "the loader lists no chunks");
        [vec!["widget.js"], chunks].concat()
    }

    #[tokio::test]
    async fn every_file_is_served_to_other_sites_and_only_hashed_ones_are_immutable() {
        for name in Bundle::iter() {
            let response = fetch(&format!("/{}", name.trim_end_matches(".html"))).await;
            assert_eq!(response.status(), 200, "{name}");
            assert_eq!(response.headers()[header::ACCESS_CONTROL_ALLOW_ORIGIN], "*");
            let is_revalidated = response.headers()[header::CACHE_CONTROL] == "no-cache";
            assert_eq!(is_revalidated, !name.starts_with(HASHED), "{name}");
        }
        for (path, media_type) in [("/chat", HTML), ("/widget.js", SCRIPT), ("/web/worker.js", SCRIPT)] {
            assert_eq!(fetch(path).await.headers()[header::CONTENT_TYPE], media_type, "{path}");
        }
        for path in ["/web/assets/removed.js", "/web/../widget.js", "/chat.html"] {
            assert_eq!(fetch(path).await.status(), 404, "{path}");
        }
    }

    #[test]
    fn the_widget_never_parses_markup_or_code() {
        for name in initial_files() {
            for banned in [
                "innerHTML",
                "outerHTML",
                "insertAdjacentHTML",
                "document.write",
                "eval(",
            ] {
                assert!(!text_of(name).contains(banned), "{name} contains {banned}");
            }
        }
    }

    #[test]
    fn the_widget_is_small() {
        let size = |name: &str| FILES[name].gzip().unwrap().len();
        let initial: usize = initial_files().into_iter().map(size).sum();
        // A visitor also needs one translation.
        let catalogs = FILES.keys().filter(|name| name.starts_with("web/assets/locale-"));
        let largest = catalogs
            .map(|name| size(name))
            .max()
            .expect("the bundle has translations");
        assert!(initial + largest <= 40_000, "{initial} + {largest} bytes after gzip");
    }

    #[test]
    fn assets_support_gzip_and_etag_revalidation() {
        let loader = &FILES["widget.js"];
        let request = |name: HeaderName, value: &str| {
            let headers = HeaderMap::from_iter([(name, HeaderValue::from_str(value).unwrap())]);
            loader.respond(&headers, HeaderValue::from_static(""))
        };
        let compressed = request(header::ACCEPT_ENCODING, "br, gzip");
        assert_eq!(compressed.headers()[header::CONTENT_ENCODING], "gzip");
        let tag = compressed.headers()[header::ETAG].to_str().unwrap();
        assert_eq!(request(header::IF_NONE_MATCH, tag).status(), StatusCode::NOT_MODIFIED);
        assert_eq!(request(header::IF_NONE_MATCH, "\"old\"").status(), StatusCode::OK);
        let other = FILES["chat.html"].respond(&HeaderMap::new(), HeaderValue::from_static(""));
        assert_ne!(other.headers()[header::ETAG], tag);
        let mut text = Vec::new();
        GzDecoder::new(&loader.gzip().unwrap()[..])
            .read_to_end(&mut text)
            .unwrap();
        assert_eq!(text, loader.content);
    }

    #[test]
    fn pages_connect_only_to_cluster_nodes() {
        let nodes = [
            "http://10.0.0.1:80",
            "https://two.example/kaiwa",
            "http://x; script-src *",
        ]
        .map(str::to_owned);
        let sources = |host: &'static str| {
            let request = HeaderMap::from_iter([(header::HOST, HeaderValue::from_static(host))]);
            let policy = content_security_policy(&request, &nodes, None);
            let policy = policy.to_str().unwrap().to_owned();
            let connect = policy.split("; ").find(|part| part.starts_with("connect-src")).unwrap();
            connect.to_owned()
        };
        assert_eq!(
            sources("chat.example:8443"),
            "connect-src 'self' ws://chat.example:8443 wss://chat.example:8443 ws://10.0.0.1:80 wss://two.example http://10.0.0.1:80 https://two.example"
        );
        assert_eq!(
            sources("* evil"),
            "connect-src 'self' ws://10.0.0.1:80 wss://two.example http://10.0.0.1:80 https://two.example"
        );
    }
}
