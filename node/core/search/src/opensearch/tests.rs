//! Tests of failures, against a fake server. The conformance tests use a real one.

use std::sync::Arc;

use axum::Router;
use axum::http::{HeaderMap, StatusCode, Uri};
use parking_lot::Mutex;
use routing::ids::TenantId;
use runtime::config::Secret;
use runtime::config::search::SearchSettings;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::OpenSearchIndex;
use crate::document::Change;
use crate::error::SearchError;
use crate::index::SearchIndex;
use crate::samples::{conversation, position};

const TENANT: TenantId = TenantId(1);

/// The bodies of the requests that the server received.
type Requests = Arc<Mutex<Vec<String>>>;

/// Starts a server that has the tenant's index and gives the same response to all requests for documents.
async fn serve(status: StatusCode, response: Value) -> (OpenSearchIndex, Requests) {
    let requests = Requests::default();
    let received = Arc::clone(&requests);
    let handler = move |uri: Uri, headers: HeaderMap, body: String| {
        assert_eq!(headers["authorization"], "Basic a2Fpd2E6c2VjcmV0");
        let index = format!("kaiwa-test-{TENANT}");
        let alias = format!("{index}-v{}-0", crate::record::VERSION);
        let reply = if uri.path().ends_with("/_alias") {
            (StatusCode::OK, json!({index: {"aliases": {alias: {}}}}).to_string())
        } else {
            received.lock().push(body);
            (status, response.to_string())
        };
        std::future::ready(reply)
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let settings = SearchSettings {
        opensearch_url: Some(format!("http://{}", listener.local_addr().unwrap())),
        username: Some("kaiwa".to_owned()),
        password: Some(Secret("secret".to_owned())),
        timeout_ms: 30_000,
        ..SearchSettings::default()
    };
    runtime::task::spawn(async move { axum::serve(listener, Router::new().fallback(handler)).await });
    (OpenSearchIndex::new(&settings, "test").unwrap(), requests)
}

/// Applies a change whose item fails with an error of the given type. Returns the result and the number of requests.
async fn apply_with_item_error(kind: &str) -> (Result<(), SearchError>, usize) {
    let item = json!({"index": {"error": {"type": kind, "reason": "quotes the text"}}});
    let (engine, requests) = serve(StatusCode::OK, json!({"errors": true, "items": [item]})).await;
    let changes = vec![Change::Conversation(conversation(1, &["hello"]))];
    let result = engine.apply(TENANT, changes, position(1)).await;
    let count = requests.lock().len();
    (result, count)
}

#[tokio::test]
async fn a_failed_item_keeps_the_position_from_advancing() {
    let expected = SearchError::unavailable("OpenSearch reported cluster_block_exception");
    assert_eq!(
        apply_with_item_error("cluster_block_exception").await,
        (Err(expected), 1)
    );
    assert_eq!(
        apply_with_item_error("index_not_found_exception").await,
        (Err(SearchError::Missing), 1)
    );
    assert_eq!(
        apply_with_item_error("version_conflict_engine_exception").await,
        (Ok(()), 2)
    );
}

#[tokio::test]
async fn only_opensearch_can_report_a_missing_position() {
    let (engine, _) = serve(StatusCode::NOT_FOUND, json!({"found": false})).await;
    assert_eq!(engine.position(TENANT).await, Ok(None));
    for status in [StatusCode::NOT_FOUND, StatusCode::BAD_GATEWAY, StatusCode::OK] {
        let (engine, _) = serve(status, json!("a page from a proxy")).await;
        assert!(
            matches!(engine.position(TENANT).await, Err(SearchError::Unavailable(_))),
            "{status}"
        );
    }
}
