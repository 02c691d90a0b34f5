//! Search with keywords only, and with a scripted embeddings API and model hub.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use parking_lot::Mutex;
use runtime::config::embeddings::EmbeddingSettings;
use runtime::workers::Workers;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode};
use xxhash_rust::xxh3::xxh3_64;

use super::{admin, article, node, put};
use crate::KnowledgeFeature;
use crate::embeddings::hub::Hub;

#[derive(Default)]
struct Provider {
    received: Vec<String>,
    is_down: bool,
}

/// Gives all texts about refunds one direction, and spreads the others. Responds in reverse order.
async fn embeddings(
    State(provider): State<Arc<Mutex<Provider>>>,
    Json(body): Json<Value>,
) -> Result<Json<Value>, StatusCode> {
    let mut provider = provider.lock();
    if provider.is_down {
        return Err(StatusCode::BAD_GATEWAY);
    }
    let mut data = Vec::new();
    for (index, text) in body["input"].as_array().unwrap().iter().enumerate().rev() {
        let text = text.as_str().unwrap();
        let is_refund = text.to_lowercase().contains("refund") || text.contains("money");
        let mut vector = vec![0.0; 256];
        vector[if is_refund {
            0
        } else {
            1 + xxh3_64(text.as_bytes()) as usize % 255
        }] = 2.0;
        data.push(json!({ "index": index, "embedding": vector }));
        provider.received.push(text.to_owned());
    }
    Ok(Json(json!({ "data": data })))
}

async fn serve(router: Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    runtime::task::spawn(async move { axum::serve(listener, router).await.unwrap() });
    url
}

async fn provider() -> (Arc<Mutex<Provider>>, String) {
    let provider = Arc::<Mutex<Provider>>::default();
    let router = Router::new()
        .route("/embeddings", post(embeddings))
        .with_state(Arc::clone(&provider));
    (provider, serve(router).await)
}

async fn publish(node: &TestNode) {
    put(
        node,
        "article",
        "refunds",
        article("Refunds", "A refund takes five days."),
    )
    .await;
    put(
        node,
        "article",
        "hours",
        article("Opening hours", "We open at nine. We close at six."),
    )
    .await;
}

async fn node_with_model(url: &str, data_dir: &Path) -> (TestNode, Workers) {
    let settings = EmbeddingSettings {
        model: Some("scripted".to_owned()),
        url: Some(url.to_owned()),
        timeout_ms: 60_000,
        ..EmbeddingSettings::default()
    };
    let feature = || KnowledgeFeature::new(&settings, data_dir, None);
    let (node, workers) = (TestNode::new(vec![Arc::new(feature())]).await, Workers::default());
    publish(&node).await;
    crate::catalog::refresh(&node.state, OWN_TENANT).await.unwrap();
    feature().start_retrieval(&workers, &node.state);
    wait_for(&node, "ready").await;
    (node, workers)
}

async fn wait_for(node: &TestNode, state: &str) -> Value {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let status = admin(node, "GET", "articles/index", None).await.ok();
        if status["state"] == state {
            return status;
        }
        assert!(Instant::now() < deadline, "{status}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn answer(node: &TestNode, text: &str) -> Value {
    let body = json!({ "text": text, "scope": "answers" });
    admin(node, "POST", "articles/search", Some(body)).await.ok()["articles"][0]["name"].clone()
}

#[tokio::test]
async fn keyword_search_abstains_below_the_tenants_threshold() {
    let node = node().await;
    publish(&node).await;
    assert_eq!(answer(&node, "When do I get my refund?").await, "refunds");
    assert_eq!(
        answer(&node, "Can I open a savings account for my daughter?").await,
        Value::Null
    );
    put(&node, "assistant", "main", json!({ "confidence_threshold": 99 })).await;
    assert_eq!(answer(&node, "When do I get my refund?").await, Value::Null);
}

#[tokio::test]
async fn search_falls_back_to_keywords_while_the_model_fails() {
    let ((provider, url), directory) = (provider().await, tempfile::tempdir().unwrap());
    let (node, _workers) = node_with_model(&url, directory.path()).await;
    assert_eq!(answer(&node, "money back to 4111 1111 1111 1111").await, "refunds");
    let sent = provider.lock().received.pop().unwrap();
    assert!(
        sent.starts_with("money back") && !sent.contains("4111 1111 1111"),
        "{sent}"
    );

    provider.lock().is_down = true;
    assert_eq!(answer(&node, "money back").await, Value::Null);
    assert!(
        wait_for(&node, "failed").await["error"]
            .as_str()
            .unwrap()
            .contains("502")
    );
    assert_eq!(answer(&node, "opening hours").await, "hours");

    provider.lock().is_down = false;
    wait_for(&node, "ready").await;
    assert_eq!(answer(&node, "money back").await, "refunds");
}

#[tokio::test]
async fn a_restart_or_an_edit_embeds_only_new_text() {
    let ((provider, url), directory) = (provider().await, tempfile::tempdir().unwrap());
    node_with_model(&url, directory.path()).await.1.stop();
    let orphan = directory
        .path()
        .join(format!("embeddings/{OWN_TENANT}/of-a-deleted-article"));
    std::fs::write(&orphan, "").unwrap();

    let (node, _workers) = node_with_model(&url, directory.path()).await;
    put(
        &node,
        "article",
        "hours",
        article("Opening hours", "We open at nine. We close at ten."),
    )
    .await;
    wait_for(&node, "ready").await;
    for text in ["A refund takes five days.", "We open at nine.", "We close at ten."] {
        assert_eq!(
            provider.lock().received.iter().filter(|sent| *sent == text).count(),
            1,
            "{text}"
        );
    }
    assert!(!orphan.exists());
}

#[tokio::test]
async fn intents_match_by_meaning() {
    let ((_, url), directory) = (provider().await, tempfile::tempdir().unwrap());
    let (node, _workers) = node_with_model(&url, directory.path()).await;
    let examples = json!({ "delivery": ["Where is my parcel?"], "refund": ["Please refund me"] });
    let classify = |text: &str| {
        admin(
            &node,
            "POST",
            "intents/try",
            Some(json!({ "examples": examples, "text": text })),
        )
    };
    let found = classify("money back").await.ok();
    assert_eq!(
        json!([found["intent"]["label"], found["intent"]["confident"]]),
        json!(["refund", true])
    );
    assert_ne!(classify("Nice weather today").await.ok()["intent"]["confident"], true);
}

#[tokio::test]
async fn a_model_is_downloaded_once_in_the_format_that_exists() {
    let router = Router::new()
        .route("/acme/tiny/resolve/main/tokenizer.json", get(|| async { "{}" }))
        .route("/acme/tiny/resolve/main/model.safetensors", get(|| async { "weights" }));
    let (hub, root) = (
        Hub {
            endpoint: serve(router).await,
            token: None,
        },
        tempfile::tempdir().unwrap(),
    );
    let reported = Mutex::new(Vec::<u8>::new());
    let report = |percent: u8| reported.lock().push(percent);
    for _ in 0..2 {
        let directory = hub.download("acme/tiny", root.path(), &report).await.unwrap();
        assert_eq!(std::fs::read(directory.join("model.safetensors")).unwrap(), b"weights");
    }
    assert_eq!(*reported.lock(), [100]);
    for (name, expected) in [("acme/missing", "does not exist"), ("acme/..", "neither a repository")] {
        let error = hub.download(name, root.path(), &report).await.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}
