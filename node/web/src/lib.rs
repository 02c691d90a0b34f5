//! The pages: an index, the customer's chat, the agent's desk, the office of supervisors and administrators, and the widget that pages of others have. Static files inside the binary;
//! no build step, and nothing fetched from elsewhere.

use std::path::Path;
use std::sync::LazyLock;

use axum::Router;
use axum::body::Bytes;
use axum::http::header::{self, HeaderName, HeaderValue};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;

/// Only what this node serves itself. No inline script, no inline style, no frames, no forms to elsewhere. Sockets and calls go to the nodes
/// that the directory knows, and nowhere else: a page shows what it is sent as the words of people.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:<nodes>; \
                      connect-src 'self'<sockets><nodes>; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The one page of the admin listener. The public one has it not: nobody is to type an API key there.
const ADMIN: &str = "/admin";

#[rustfmt::skip]
const FILES: &[(&str, &str, &str)] = &[
    ("/", HTML, include_str!("../assets/index.html")),
    ("/chat", HTML, include_str!("../assets/chat.html")),
    ("/desk", HTML, include_str!("../assets/desk.html")),
    ("/office", HTML, include_str!("../assets/office.html")),
    (ADMIN, HTML, include_str!("../assets/office.html")),
    ("/survey", HTML, include_str!("../assets/survey.html")),
    ("/try", HTML, include_str!("../assets/try.html")),
    ("/widget.js", SCRIPT, include_str!("../assets/loader.js")),
    ("/web/kaiwa.css", CSS, include_str!("../assets/kaiwa.css")),
    ("/web/widget.css", CSS, include_str!("../assets/widget.css")),
    ("/web/desk.css", CSS, include_str!("../assets/desk.css")),
    ("/web/alerts.js", SCRIPT, include_str!("../assets/alerts.js")),
    ("/web/answers.js", SCRIPT, include_str!("../assets/answers.js")),
    ("/web/assist.js", SCRIPT, include_str!("../assets/assist.js")),
    ("/web/beside.js", SCRIPT, include_str!("../assets/beside.js")),
    ("/web/call.css", CSS, include_str!("../assets/call.css")),
    ("/web/call.js", SCRIPT, include_str!("../assets/call.js")),
    ("/web/call-desk.js", SCRIPT, include_str!("../assets/call-desk.js")),
    ("/web/call-words.js", SCRIPT, include_str!("../assets/call-words.js")),
    ("/web/chat.js", SCRIPT, include_str!("../assets/chat.js")),
    ("/web/clock.js", SCRIPT, include_str!("../assets/clock.js")),
    ("/web/columns.js", SCRIPT, include_str!("../assets/columns.js")),
    ("/web/composer.js", SCRIPT, include_str!("../assets/composer.js")),
    ("/web/connection.js", SCRIPT, include_str!("../assets/connection.js")),
    ("/web/desk.js", SCRIPT, include_str!("../assets/desk.js")),
    ("/web/desk-words.js", SCRIPT, include_str!("../assets/desk-words.js")),
    ("/web/entries.js", SCRIPT, include_str!("../assets/entries.js")),
    ("/web/notify.js", SCRIPT, include_str!("../assets/notify.js")),
    ("/web/office/office.css", CSS, include_str!("../assets/office/office.css")),
    ("/web/office/agents.js", SCRIPT, include_str!("../assets/office/agents.js")),
    ("/web/office/api.js", SCRIPT, include_str!("../assets/office/api.js")),
    ("/web/office/board.js", SCRIPT, include_str!("../assets/office/board.js")),
    ("/web/office/bots.js", SCRIPT, include_str!("../assets/office/bots.js")),
    ("/web/office/compare.js", SCRIPT, include_str!("../assets/office/compare.js")),
    ("/web/office/conversation.js", SCRIPT, include_str!("../assets/office/conversation.js")),
    ("/web/office/day.js", SCRIPT, include_str!("../assets/office/day.js")),
    ("/web/office/documents.js", SCRIPT, include_str!("../assets/office/documents.js")),
    ("/web/office/feedback.js", SCRIPT, include_str!("../assets/office/feedback.js")),
    ("/web/office/form.js", SCRIPT, include_str!("../assets/office/form.js")),
    ("/web/office/guide.js", SCRIPT, include_str!("../assets/office/guide.js")),
    ("/web/office/hours.js", SCRIPT, include_str!("../assets/office/hours.js")),
    ("/web/office/kinds.js", SCRIPT, include_str!("../assets/office/kinds.js")),
    ("/web/office/look.js", SCRIPT, include_str!("../assets/office/look.js")),
    ("/web/office/main.js", SCRIPT, include_str!("../assets/office/main.js")),
    ("/web/office/plot.js", SCRIPT, include_str!("../assets/office/plot.js")),
    ("/web/office/policy.js", SCRIPT, include_str!("../assets/office/policy.js")),
    ("/web/office/reports.js", SCRIPT, include_str!("../assets/office/reports.js")),
    ("/web/office/security.js", SCRIPT, include_str!("../assets/office/security.js")),
    ("/web/office/words.js", SCRIPT, include_str!("../assets/office/words.js")),
    ("/web/page.js", SCRIPT, include_str!("../assets/page.js")),
    ("/web/palette.js", SCRIPT, include_str!("../assets/palette.js")),
    ("/web/parts.js", SCRIPT, include_str!("../assets/parts.js")),
    ("/web/past.js", SCRIPT, include_str!("../assets/past.js")),
    ("/web/person.js", SCRIPT, include_str!("../assets/person.js")),
    ("/web/quoted.js", SCRIPT, include_str!("../assets/quoted.js")),
    ("/web/rich.js", SCRIPT, include_str!("../assets/rich.js")),
    ("/web/socket.js", SCRIPT, include_str!("../assets/socket.js")),
    ("/web/survey.js", SCRIPT, include_str!("../assets/survey.js")),
    ("/web/talk.js", SCRIPT, include_str!("../assets/talk.js")),
    ("/web/ticks.js", SCRIPT, include_str!("../assets/ticks.js")),
    ("/web/transcript.js", SCRIPT, include_str!("../assets/transcript.js")),
    ("/web/try.js", SCRIPT, include_str!("../assets/try.js")),
    ("/web/widget.js", SCRIPT, include_str!("../assets/widget.js")),
    ("/web/words.js", SCRIPT, include_str!("../assets/words.js")),
    ("/web/worker.js", SCRIPT, include_str!("../assets/worker.js")),
];

/// A file as it is sent.
struct Packed {
    plain: Bytes,
    gzip: Bytes,
    /// Changes with what is in it: a browser asks whether it has the latest.
    tag: HeaderValue,
}

static PACKED: LazyLock<Vec<Packed>> = LazyLock::new(|| {
    let pack = |&(_, media_type, text): &(&str, &str, &str)| match media_type {
        SCRIPT => packed(&without_comment_lines(text)),
        _ => packed(text),
    };
    FILES.iter().map(pack).collect()
});

/// Blanks the lines of a script that hold only a comment, so that comments do not count against the widget's size budget. Line
/// numbers stay the same. This does not parse JavaScript: no line inside a template literal may look like a comment.
fn without_comment_lines(script: &str) -> String {
    let is_comment = |line: &str| {
        line.starts_with("//") || (line.starts_with("/**") && line.find("*/") == Some(line.len() - "*/".len()))
    };
    let lines = script.split_inclusive('\n');
    lines
        .map(|line| if is_comment(line.trim()) { "\n" } else { line })
        .collect()
}

/// As a file of gzip (RFC 1952), without name and time.
fn packed(text: &str) -> Packed {
    let sum = crc32fast::hash(text.as_bytes());
    let mut gzip = vec![0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 255];
    gzip.extend(miniz_oxide::deflate::compress_to_vec(text.as_bytes(), 9));
    gzip.extend(sum.to_le_bytes());
    gzip.extend((text.len() as u32).to_le_bytes());
    let tag = HeaderValue::from_str(&format!("\"{sum:08x}\"")).unwrap_or(HeaderValue::from_static("\"\""));
    Packed {
        plain: text.to_owned().into(),
        gzip: gzip.into(),
        tag,
    }
}

/// The pages, for the public listener. `nodes`: where the nodes of the cluster are reached, as the directory has it.
pub fn router(nodes: impl Fn() -> Vec<String> + Clone + Send + Sync + 'static) -> Router {
    serving(|path| path != ADMIN, nodes)
}

/// The page of the admin listener, which speaks with that alone.
pub fn admin_router() -> Router {
    serving(|path| path == ADMIN || path.starts_with("/web/"), Vec::new).route("/", get(async || Redirect::to(ADMIN)))
}

fn serving(is_served: fn(&str) -> bool, nodes: impl Fn() -> Vec<String> + Clone + Send + Sync + 'static) -> Router {
    (0..FILES.len())
        .filter(|at| is_served(FILES[*at].0))
        .fold(Router::new(), |router, at| {
            let nodes = nodes.clone();
            let answer = move |asked: HeaderMap| async move {
                let policy = policy(asked.get(header::HOST), &nodes());
                page(at, &asked, policy)
            };
            router.route(FILES[at].0, get(answer))
        })
}

/// With these nodes, and the socket of the address by which the page was asked for (some browsers' `'self'` has none).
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

/// For those who work on the pages: a debug build has scripts and style sheets from the folder `KAIWA_PAGES_DIR`, as they are now.
fn being_written(path: &str) -> Option<String> {
    let folder = std::env::var_os("KAIWA_PAGES_DIR").filter(|_| cfg!(debug_assertions))?;
    std::fs::read_to_string(Path::new(&folder).join(path.strip_prefix("/web/")?)).ok()
}

fn page(at: usize, asked: &HeaderMap, policy: HeaderValue) -> Response {
    let (path, media_type, _) = FILES[at];
    let Packed { plain, gzip, tag } = &PACKED[at];
    let says = |name: HeaderName, word: &str| {
        let values = asked.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
        values.flat_map(|value| value.split(',')).any(|one| one.trim() == word)
    };
    let headers: [(HeaderName, HeaderValue); 8] = [
        (header::CONTENT_TYPE, HeaderValue::from_static(media_type)),
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
        (header::REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-cache")),
        (header::ETAG, tag.clone()),
        (header::VARY, HeaderValue::from_static("accept-encoding")),
        // Pages of others have the widget; there is no secret in any of it.
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*")),
    ];
    if let Some(text) = being_written(path) {
        return (headers, text).into_response();
    }
    if says(header::IF_NONE_MATCH, tag.to_str().unwrap_or_default()) {
        return (StatusCode::NOT_MODIFIED, headers).into_response();
    }
    if says(header::ACCEPT_ENCODING, "gzip") {
        return (headers, [(header::CONTENT_ENCODING, "gzip")], gzip.clone()).into_response();
    }
    (headers, plain.clone()).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_keep_to_their_own_policy() {
        for (path, _, text) in FILES {
            for banned in [
                "innerHTML",
                "outerHTML",
                "insertAdjacentHTML",
                "document.write",
                "eval(",
                "http://",
                "https://",
            ] {
                assert!(!text.contains(banned), "{path} has {banned}");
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
                    "{path} has a script of its own"
                );
            }
        }
    }

    #[test]
    fn the_office_has_its_words_in_japanese() {
        let words = include_str!("../assets/office/words.js");
        for (path, _, text) in FILES.iter().filter(|(path, ..)| path.starts_with("/web/office/")) {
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
        // Its own files name all that it needs, but for the survey after a chat.
        let text_of = |file: &str| FILES.iter().find(|(path, _, _)| *path == file).unwrap().2;
        let own = ["/widget.js", "/web/widget.js"].map(text_of);
        let is_its = |path: &str| path.contains('.') && own.iter().any(|text| text.contains(path));
        let files = FILES.iter().zip(&*PACKED).filter(|((path, _, _), _)| is_its(path));
        let bytes: Vec<_> = files.map(|((path, _, _), packed)| (path, packed.gzip.len())).collect();
        assert_eq!(bytes.len(), 12, "{bytes:?}");
        assert!(
            bytes.iter().map(|(_, bytes)| bytes).sum::<usize>() <= 30_000,
            "{bytes:?}"
        );
    }

    #[test]
    fn a_browser_gets_less_than_there_is() {
        let at = FILES.iter().position(|(path, _, _)| *path == "/web/talk.js").unwrap();
        let ask = |name: HeaderName, value: &str| {
            let asked = HeaderMap::from_iter([(name, HeaderValue::from_str(value).unwrap())]);
            page(at, &asked, HeaderValue::from_static(""))
        };
        let packed = ask(header::ACCEPT_ENCODING, "br, gzip");
        assert_eq!(packed.headers()[header::CONTENT_ENCODING], "gzip");
        let tag = packed.headers()[header::ETAG].to_str().unwrap();
        assert_eq!(ask(header::IF_NONE_MATCH, tag).status(), StatusCode::NOT_MODIFIED);
        assert_eq!(ask(header::IF_NONE_MATCH, "\"old\"").status(), StatusCode::OK);
        // Between its head and its sum.
        let gzip = &PACKED[at].gzip;
        let text = miniz_oxide::inflate::decompress_to_vec(&gzip[10..gzip.len() - 8]).unwrap();
        assert_eq!(text, PACKED[at].plain);
    }

    #[test]
    fn only_whole_comment_lines_are_blanked() {
        let kept = "/** two\n * lines */\n/** a */ run(); /** b */\nget(\"https://host\"); // why\n";
        let script = format!("// about\n  /** doc */\n{kept}");
        assert_eq!(without_comment_lines(&script), format!("\n\n{kept}"));
    }

    #[test]
    fn pages_speak_with_the_nodes_of_the_directory_alone() {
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
        for (path, _, text) in FILES {
            assert!(!text.contains("\"nodes\""), "{path}: a link could name a node");
        }
    }

    #[test]
    fn what_pages_ask_for_is_there() {
        for (path, _, text) in FILES {
            for (at, _) in text.match_indices("/web/") {
                let asked: String = text[at..].chars().take_while(|c| !"\"'`".contains(*c)).collect();
                assert!(
                    FILES.iter().any(|(known, _, _)| *known == asked),
                    "{path} asks for {asked}"
                );
            }
        }
    }
}
