//! The `Accept-Language`, `User-Agent` and `Content-Security-Policy` headers.

use std::collections::{BTreeMap, BTreeSet};

use axum::http::{HeaderMap, HeaderValue, header};
use engine::AppState;
use url::Url;

use crate::catalog::find_language;

/// Returns the key of `available` that the visitor prefers (RFC 9110, section 12.5.4).
pub(super) fn accepted_language<'a, T>(request: &HeaderMap, available: &'a BTreeMap<String, T>) -> Option<&'a str> {
    let (mut best, mut best_weight) = (None, 0.0);
    for range in request.get(header::ACCEPT_LANGUAGE)?.to_str().ok()?.split(',') {
        let (tag, weight) = range.split_once(';').unwrap_or((range, "q=1"));
        let weight: f32 = weight.trim().trim_start_matches("q=").parse().unwrap_or(0.0);
        if weight > best_weight
            && let Some((language, _)) = find_language(available, tag.trim())
        {
            (best, best_weight) = (Some(language.as_str()), weight);
        }
    }
    best
}

/// Returns whether a request says that it comes from a search engine or a link preview.
pub(super) fn is_crawler(request: &HeaderMap) -> bool {
    let agent = request.get(header::USER_AGENT).and_then(|value| value.to_str().ok());
    let agent = agent.unwrap_or_default().to_ascii_lowercase();
    ["bot", "crawl", "spider", "externalhit"]
        .into_iter()
        .any(|word| agent.contains(word))
}

/// Returns the policy of a page. It allows the page's own script, and the widget if the site has one.
pub(super) fn content_security_policy(state: &AppState, nonce: &str, has_widget: bool) -> HeaderValue {
    let metadata = state.backend.metadata();
    let urls = metadata.nodes.values().map(String::as_str).chain([&*state.public_url]);
    let origins: BTreeSet<String> = urls
        .filter_map(|url| Some(Url::parse(url).ok()?.origin().ascii_serialization()))
        .collect();
    let nodes = Vec::from_iter(origins).join(" ");
    let common = format!(
        "default-src 'none'; style-src 'nonce-{nonce}'; img-src 'self' https: data: blob: {nodes}; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    );
    let policy = if has_widget {
        let sockets = nodes.replace("http://", "ws://").replace("https://", "wss://");
        format!(
            "{common}; script-src 'nonce-{nonce}' {}; connect-src 'self' {nodes} {sockets}; media-src {nodes} blob:",
            state.public_url
        )
    } else {
        format!("{common}; script-src 'nonce-{nonce}'; connect-src 'self'")
    };
    HeaderValue::from_bytes(policy.as_bytes()).unwrap_or(HeaderValue::from_static("default-src 'none'"))
}
