//! Serves the files in `assets/`, which need no build step: the chat widget and the customer's other pages.

use std::sync::LazyLock;

use axum::Router;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::routing::get;
use rust_embed::RustEmbed;

use crate::asset::Asset;
use crate::policy::{NodeUrls, content_security_policy};

#[derive(RustEmbed)]
#[folder = "assets"]
struct Embedded;

/// An embedded file at one URL path.
struct Route {
    path: String,
    /// The path relative to `assets/`.
    file: String,
    asset: Asset,
}

static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let files = Embedded::iter().map(|file| (url_path(&file), file.into_owned()));
    let route = |(path, file): (String, String)| {
        let asset = Asset::embedded(&file, Embedded::get(&file)?)?;
        Some(Route { path, file, asset })
    };
    files.filter_map(route).collect()
});

fn url_path(file: &str) -> String {
    match (file, file.strip_suffix(".html")) {
        ("loader.js", _) => "/widget.js".to_owned(),
        (_, Some(page)) => format!("/{page}"),
        (_, None) => format!("/web/{file}"),
    }
}

pub(crate) fn routes() -> Router<NodeUrls> {
    let mut router = Router::new();
    for route in ROUTES.iter() {
        let handler = move |State(nodes): State<NodeUrls>, request: HeaderMap| async move {
            let edited = Asset::from_directory("KAIWA_PAGES_DIR", &route.file);
            let asset = edited.as_ref().unwrap_or(&route.asset);
            asset.respond(&request, content_security_policy(&request, &nodes(), None))
        };
        router = router.route(&route.path, get(handler));
    }
    router
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use axum::http::{HeaderName, HeaderValue, StatusCode, header};
    use flate2::read::GzDecoder;

    use super::*;
    use crate::asset::{CSS, HTML, SCRIPT};

    fn route(path: &str) -> &'static Route {
        let found = ROUTES.iter().find(|route| route.path == path);
        found.unwrap_or_else(|| panic!("nothing is served at {path}"))
    }

    fn text_of(path: &str) -> &'static str {
        std::str::from_utf8(&route(path).asset.content).unwrap()
    }

    /// Returns the URL path and the text of every asset.
    fn texts() -> impl Iterator<Item = (&'static str, &'static str)> {
        ROUTES.iter().map(|route| (route.path.as_str(), text_of(&route.path)))
    }

    #[test]
    fn every_embedded_file_has_its_url_and_media_type() {
        for file in Embedded::iter() {
            assert_eq!(route(&url_path(&file)).file, file);
        }
        for (path, file, media_type) in [
            ("/chat", "chat.html", HTML),
            ("/widget.js", "loader.js", SCRIPT),
            ("/web/widget.js", "widget.js", SCRIPT),
            ("/web/widget.css", "widget.css", CSS),
        ] {
            assert_eq!(
                (route(path).file.as_str(), route(path).asset.media_type),
                (file, media_type)
            );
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
    fn the_widget_is_small() {
        // The two entry points reference every file that the widget needs, except the post-chat survey.
        let own = ["/widget.js", "/web/widget.js"].map(text_of);
        let is_its = |path: &str| path.contains('.') && own.iter().any(|text| text.contains(path));
        let files = ROUTES.iter().filter(|route| is_its(&route.path));
        let bytes: Vec<_> = files
            .map(|route| (&route.path, route.asset.gzip().unwrap().len()))
            .collect();
        assert_eq!(bytes.len(), 12, "{bytes:?}");
        assert!(
            bytes.iter().map(|(_, bytes)| bytes).sum::<usize>() <= 30_000,
            "{bytes:?}"
        );
    }

    #[test]
    fn assets_support_gzip_and_etag_revalidation() {
        let talk = &route("/web/talk.js").asset;
        let ask = |name: HeaderName, value: &str| {
            let asked = HeaderMap::from_iter([(name, HeaderValue::from_str(value).unwrap())]);
            talk.respond(&asked, HeaderValue::from_static(""))
        };
        let packed = ask(header::ACCEPT_ENCODING, "br, gzip");
        assert_eq!(packed.headers()[header::CONTENT_ENCODING], "gzip");
        let tag = packed.headers()[header::ETAG].to_str().unwrap();
        assert_eq!(ask(header::IF_NONE_MATCH, tag).status(), StatusCode::NOT_MODIFIED);
        assert_eq!(ask(header::IF_NONE_MATCH, "\"old\"").status(), StatusCode::OK);
        let other = route("/web/widget.js")
            .asset
            .respond(&HeaderMap::new(), HeaderValue::from_static(""));
        assert_ne!(other.headers()[header::ETAG], tag);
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
            let request = HeaderMap::from_iter([(header::HOST, HeaderValue::from_static(host))]);
            let policy = content_security_policy(&request, &nodes, None);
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
                    ROUTES.iter().any(|route| route.path == asked),
                    "{path} references the missing asset {asked}"
                );
            }
        }
    }
}
