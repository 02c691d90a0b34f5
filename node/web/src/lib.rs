//! Serves kaiwa's web pages and chat widget from files that are embedded in the binary.
//!
//! Responses have a strict Content Security Policy and an `ETag`, and are compressed with gzip on request. The crate
//! serves only static files. It has no authentication, API routes or server-side rendering. See its `README.md` for the
//! layout of the assets.
//!
//! # Examples
//!
//! ```
//! // The pages may connect to these nodes, in addition to the one that served them.
//! let public: axum::Router = web::router(|| vec!["https://node-2.example".to_owned()]);
//! let admin: axum::Router = web::admin_router();
//! ```

use std::io::{self, Read};
use std::path::Path;
use std::sync::{LazyLock, OnceLock};

use axum::Router;
use axum::body::Bytes;
use axum::http::header::{self, HeaderName, HeaderValue};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use flate2::Compression;
use flate2::read::GzEncoder;
use rust_embed::RustEmbed;

/// The Content Security Policy template. It forbids inline scripts and styles, framing and form submission. Pages may
/// connect only to the cluster's nodes, so that another server cannot feed them forged chat messages.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:<nodes>; \
                      connect-src 'self'<sockets><nodes>; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The URL path of the admin console. On the public port it uses the session of a workspace's administrator.
const ADMIN: &str = "/admin";
/// The variant of the admin console that asks for the operator's key. Only the admin port serves it, so that nobody
/// enters that key on the public port.
const OPERATOR_PAGE: &str = "operator.html";

#[derive(RustEmbed)]
#[folder = "assets"]
struct Embedded;

/// An embedded file at one URL path.
struct Asset {
    /// The URL path.
    path: String,
    /// The path relative to `assets/`.
    file: String,
    media_type: &'static str,
    content: Bytes,
    /// The gzip-compressed content, computed on first use. `None` if compression failed.
    gzip: OnceLock<Option<Bytes>>,
    etag: HeaderValue,
}

static ASSETS: LazyLock<Vec<Asset>> = LazyLock::new(|| {
    let public = Embedded::iter().filter_map(|file| Asset::new(&file, url_path(&file)));
    public.chain(Asset::new("console.html", ADMIN.to_owned())).collect()
});

fn url_path(file: &str) -> String {
    match (file, file.strip_suffix(".html")) {
        ("index.html", _) => "/".to_owned(),
        (OPERATOR_PAGE, _) => ADMIN.to_owned(),
        ("loader.js", _) => "/widget.js".to_owned(),
        (_, Some(page)) => format!("/{page}"),
        (_, None) => format!("/web/{file}"),
    }
}

impl Asset {
    /// Creates the asset that serves `file` at the URL `path`. Returns `None` for a file of an unknown type, such as an
    /// editor's backup.
    fn new(file: &str, path: String) -> Option<Self> {
        let media_type = match file.rsplit_once('.')?.1 {
            "html" => HTML,
            "css" => CSS,
            "js" => SCRIPT,
            _ => return None,
        };
        let embedded = Embedded::get(file)?;
        let hash = u64::from_be_bytes(*embedded.metadata.sha256_hash().first_chunk()?);
        Some(Self {
            path,
            file: file.to_owned(),
            media_type,
            content: Bytes::from_owner(embedded.data),
            gzip: OnceLock::new(),
            etag: HeaderValue::from_str(&format!("\"{hash:016x}\"")).ok()?,
        })
    }

    fn gzip(&self) -> Option<Bytes> {
        self.gzip.get_or_init(|| compress(&self.content).ok()).clone()
    }
}

fn compress(content: &[u8]) -> io::Result<Bytes> {
    let mut compressed = Vec::new();
    GzEncoder::new(content, Compression::best()).read_to_end(&mut compressed)?;
    Ok(compressed.into())
}

/// Returns a router that serves the web pages and the widget on the public listener.
///
/// `nodes` returns the current URLs of the cluster's nodes, which the Content Security Policy allows the pages to
/// connect to.
pub fn router(nodes: impl Fn() -> Vec<String> + Clone + Send + Sync + 'static) -> Router {
    serving(|asset| asset.file != OPERATOR_PAGE, nodes)
}

/// Returns a router that serves the operator's console at `/admin` on the admin listener. The page may connect only to
/// that listener.
pub fn admin_router() -> Router {
    let is_served = |asset: &Asset| asset.file == OPERATOR_PAGE || asset.path.starts_with("/web/");
    serving(is_served, Vec::new).route("/", get(async || Redirect::to(ADMIN)))
}

fn serving(is_served: fn(&Asset) -> bool, nodes: impl Fn() -> Vec<String> + Clone + Send + Sync + 'static) -> Router {
    let mut router = Router::new();
    for asset in ASSETS.iter().filter(|asset| is_served(asset)) {
        let nodes = nodes.clone();
        let handler = move |request: HeaderMap| async move {
            let policy = policy(request.get(header::HOST), &nodes());
            respond(asset, &request, policy)
        };
        router = router.route(&asset.path, get(handler));
    }
    router
}

/// Builds the Content Security Policy for `nodes` and the request's host. The host's WebSocket URLs are listed
/// explicitly, because `'self'` does not cover them in some browsers.
fn policy(host: Option<&HeaderValue>, nodes: &[String]) -> HeaderValue {
    let is_address = |c: char| c.is_ascii_alphanumeric() || ".-:[]_".contains(c);
    let source = |scheme: &str, address: &str| {
        (!address.is_empty() && address.chars().all(is_address)).then(|| format!(" {scheme}://{address}"))
    };
    let (mut sockets, mut calls) = (String::new(), String::new());
    if let Some(host) = host.and_then(|host| host.to_str().ok()) {
        sockets.extend(source("ws", host));
        sockets.extend(source("wss", host));
    }
    for node in nodes {
        let (scheme, rest) = node.split_once("://").unwrap_or(("http", node));
        let address = rest.split('/').next().unwrap_or_default();
        let (socket, call) = if scheme == "https" {
            ("wss", "https")
        } else {
            ("ws", "http")
        };
        sockets.extend(source(socket, address));
        calls.extend(source(call, address));
    }
    let policy = POLICY.replace("<sockets>", &sockets).replace("<nodes>", &calls);
    HeaderValue::from_str(&policy).unwrap_or(HeaderValue::from_static("default-src 'none'"))
}

/// Reads an asset from the directory named by `KAIWA_PAGES_DIR`, which lets developers edit pages without rebuilding.
/// Always returns `None` in release builds.
fn read_from_checkout(asset: &Asset) -> Option<String> {
    let directory = std::env::var_os("KAIWA_PAGES_DIR").filter(|_| cfg!(debug_assertions))?;
    std::fs::read_to_string(Path::new(&directory).join(&asset.file)).ok()
}

fn respond(asset: &Asset, request: &HeaderMap, policy: HeaderValue) -> Response {
    let says = |name: HeaderName, word: &str| {
        let values = request
            .get_all(name)
            .into_iter()
            .filter_map(|value| value.to_str().ok());
        values.flat_map(|value| value.split(',')).any(|one| one.trim() == word)
    };
    let headers: [(HeaderName, HeaderValue); 8] = [
        (header::CONTENT_TYPE, HeaderValue::from_static(asset.media_type)),
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
        (header::REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-cache")),
        (header::ETAG, asset.etag.clone()),
        (header::VARY, HeaderValue::from_static("accept-encoding")),
        // The widget is embedded in third-party sites, and the assets contain no secrets.
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*")),
    ];
    if let Some(text) = read_from_checkout(asset) {
        return (headers, text).into_response();
    }
    if says(header::IF_NONE_MATCH, asset.etag.to_str().unwrap_or_default()) {
        return (StatusCode::NOT_MODIFIED, headers).into_response();
    }
    if says(header::ACCEPT_ENCODING, "gzip")
        && let Some(gzip) = asset.gzip()
    {
        return (headers, [(header::CONTENT_ENCODING, "gzip")], gzip).into_response();
    }
    (headers, asset.content.clone()).into_response()
}

#[cfg(test)]
mod tests {
    use flate2::read::GzDecoder;

    use super::*;

    fn asset(path: &str) -> &'static Asset {
        let found = ASSETS.iter().find(|asset| asset.path == path);
        found.unwrap_or_else(|| panic!("nothing is served at {path}"))
    }

    fn text_of(path: &str) -> &'static str {
        std::str::from_utf8(&asset(path).content).unwrap()
    }

    /// Returns the URL path and the text of every asset.
    fn texts() -> impl Iterator<Item = (&'static str, &'static str)> {
        ASSETS.iter().map(|asset| (asset.path.as_str(), text_of(&asset.path)))
    }

    #[test]
    fn every_embedded_file_has_its_url_and_media_type() {
        for file in Embedded::iter() {
            assert_eq!(asset(&url_path(&file)).file, file);
        }
        for (path, file, media_type) in [
            ("/", "index.html", HTML),
            ("/workspace", "workspace.html", HTML),
            ("/console", "console.html", HTML),
            ("/sign-in", "sign-in.html", HTML),
            ("/account", "account.html", HTML),
            ("/widget.js", "loader.js", SCRIPT),
            ("/web/widget.js", "widget.js", SCRIPT),
            ("/web/office/office.css", "office/office.css", CSS),
        ] {
            assert_eq!((asset(path).file.as_str(), asset(path).media_type), (file, media_type));
        }
    }

    #[test]
    fn only_the_operators_console_asks_for_a_key() {
        let consoles = ASSETS.iter().filter(|asset| asset.path == ADMIN);
        assert_eq!(
            Vec::from_iter(consoles.map(|asset| asset.file.as_str())),
            [OPERATOR_PAGE, "console.html"]
        );
        for asset in ASSETS.iter().filter(|asset| asset.media_type == HTML) {
            let has_form = String::from_utf8_lossy(&asset.content).contains("login-token");
            let may_have_form = [OPERATOR_PAGE, "chat.html"].contains(&asset.file.as_str());
            assert_eq!(has_form, may_have_form, "{}", asset.file);
        }
    }

    #[test]
    fn pages_comply_with_content_security_policy() {
        for (path, text) in texts() {
            for banned in [
                "innerHTML",
                "outerHTML",
                "insertAdjacentHTML",
                "document.write",
                "eval(",
                "http://",
                "https://",
            ] {
                assert!(!text.contains(banned), "{path} contains {banned}");
            }
            if path.starts_with("/web/") {
                continue;
            }
            assert!(
                !text.contains("<style") && !text.contains(" style=") && !text.contains(" onclick="),
                "{path}"
            );
            for (at, _) in text.match_indices("<script") {
                assert!(
                    text[at..].starts_with("<script type=\"module\" src=\"/web/"),
                    "{path} has a script that is not a module under /web/"
                );
            }
        }
    }

    #[test]
    fn strings_have_japanese_translations() {
        for (path, text) in texts() {
            let mut directories = ["/web/office/", "/web/account/"].into_iter();
            let Some(directory) = directories.find(|directory| path.starts_with(directory)) else {
                continue;
            };
            let words = text_of(&format!("{directory}words.js"));
            let calls = text
                .match_indices("t(\"")
                .filter(|(at, _)| !text[..*at].ends_with(char::is_alphanumeric));
            for english in calls.filter_map(|(at, _)| text[at..].split('"').nth(1)) {
                assert!(words.contains(&format!("\"{english}\": ")), "{path}: {english}");
            }
        }
    }

    #[test]
    fn the_widget_is_small() {
        // The two entry points reference every file that the widget needs, except the post-chat survey.
        let own = ["/widget.js", "/web/widget.js"].map(text_of);
        let is_its = |path: &str| path.contains('.') && own.iter().any(|text| text.contains(path));
        let files = ASSETS.iter().filter(|asset| is_its(&asset.path));
        let bytes: Vec<_> = files.map(|asset| (&asset.path, asset.gzip().unwrap().len())).collect();
        assert_eq!(bytes.len(), 12, "{bytes:?}");
        assert!(
            bytes.iter().map(|(_, bytes)| bytes).sum::<usize>() <= 30_000,
            "{bytes:?}"
        );
    }

    #[test]
    fn assets_support_gzip_and_etag_revalidation() {
        let talk = asset("/web/talk.js");
        let ask = |name: HeaderName, value: &str| {
            let asked = HeaderMap::from_iter([(name, HeaderValue::from_str(value).unwrap())]);
            respond(talk, &asked, HeaderValue::from_static(""))
        };
        let packed = ask(header::ACCEPT_ENCODING, "br, gzip");
        assert_eq!(packed.headers()[header::CONTENT_ENCODING], "gzip");
        let tag = packed.headers()[header::ETAG].to_str().unwrap();
        assert_eq!(ask(header::IF_NONE_MATCH, tag).status(), StatusCode::NOT_MODIFIED);
        assert_eq!(ask(header::IF_NONE_MATCH, "\"old\"").status(), StatusCode::OK);
        assert_ne!(talk.etag, asset("/web/desk.js").etag);
        let mut text = Vec::new();
        GzDecoder::new(&talk.gzip().unwrap()[..])
            .read_to_end(&mut text)
            .unwrap();
        assert_eq!(text, talk.content);
    }

    #[test]
    fn pages_connect_only_to_cluster_nodes() {
        let nodes = [
            "http://10.0.0.1:80",
            "https://two.example/kaiwa",
            "http://x; script-src *",
        ]
        .map(str::to_owned);
        let said = |host: &'static str| {
            let policy = policy(Some(&HeaderValue::from_static(host)), &nodes);
            let policy = policy.to_str().unwrap().to_owned();
            let connect = policy.split("; ").find(|part| part.starts_with("connect-src")).unwrap();
            connect.to_owned()
        };
        assert_eq!(
            said("chat.example:8443"),
            "connect-src 'self' ws://chat.example:8443 wss://chat.example:8443 ws://10.0.0.1:80 wss://two.example http://10.0.0.1:80 https://two.example"
        );
        assert_eq!(
            said("* evil"),
            "connect-src 'self' ws://10.0.0.1:80 wss://two.example http://10.0.0.1:80 https://two.example"
        );
        for (path, text) in texts() {
            assert!(
                !text.contains("\"nodes\""),
                "{path}: the node list must not come from the page URL"
            );
        }
    }

    #[test]
    fn referenced_assets_exist() {
        for (path, text) in texts() {
            for (at, _) in text.match_indices("/web/") {
                let asked: String = text[at..].chars().take_while(|c| !"\"'`".contains(*c)).collect();
                assert!(
                    ASSETS.iter().any(|asset| asset.path == asked),
                    "{path} references the missing asset {asked}"
                );
            }
        }
    }
}
