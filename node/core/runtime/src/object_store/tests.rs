use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, put};
use bytes::Bytes;
use object_store::ObjectStoreExt;
use tokio::net::TcpListener;

use super::*;
use crate::config::Secret;

fn options(endpoint: &str) -> S3Options {
    S3Options {
        endpoint_url: Some(endpoint.to_owned()),
        access_key: Some("kaiwa".to_owned()),
        secret_key: Some(Secret("sesame".to_owned())),
        ..S3Options::default()
    }
}

async fn bucket(router: Router, timeouts: Timeouts) -> Arc<dyn ObjectStore> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let options = options(&format!("http://{}", listener.local_addr().unwrap()));
    crate::task::spawn(async move { axum::serve(listener, router).await });
    open("s3://bucket/prefix/", &options, timeouts).unwrap()
}

#[tokio::test]
async fn a_directory_is_created() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("a/b");
    let store = open(root.to_str().unwrap(), &S3Options::default(), Timeouts::BATCH).unwrap();
    store.put(&Path::from("c/d"), "text".into()).await.unwrap();
    assert_eq!(fs::read(root.join("c/d")).unwrap(), b"text");
    assert!(is_missing(&store.get(&Path::from("e")).await.unwrap_err()));
}

#[test]
fn invalid_locations_are_rejected() {
    let valid = options("http://127.0.0.1:1");
    assert!(open("s3://bucket", &valid, Timeouts::BATCH).is_ok());
    for url in ["s3://", "s3://a b", "gs://bucket"] {
        assert!(open(url, &valid, Timeouts::BATCH).is_err(), "{url}");
    }
    for invalid in [S3Options::default(), options("localhost:1")] {
        assert!(open("s3://bucket", &invalid, Timeouts::BATCH).is_err());
    }
}

#[tokio::test]
async fn an_upload_is_signed_and_retried() {
    static ATTEMPTS: AtomicUsize = AtomicUsize::new(0);
    async fn upload(headers: HeaderMap, body: Bytes) -> (StatusCode, [(&'static str, &'static str); 1]) {
        assert!(headers["authorization"].to_str().unwrap().contains("Credential=kaiwa/"));
        assert_eq!(headers["content-length"], "4");
        assert_eq!(body, "text");
        let status = match ATTEMPTS.fetch_add(1, Ordering::Relaxed) {
            0 => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::OK,
        };
        (status, [("etag", "\"1\"")])
    }
    let router = Router::new().route("/bucket/prefix/a", put(upload));
    let store = bucket(router, Timeouts::INTERACTIVE).await;
    store.put(&Path::from("a"), "text".into()).await.unwrap();
    assert_eq!(ATTEMPTS.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn requests_to_a_stalled_store_time_out() {
    let timeouts = Timeouts {
        attempts: 1,
        read: Duration::from_millis(50),
        ..Timeouts::INTERACTIVE
    };
    let store = bucket(Router::new().fallback(std::future::pending::<()>), timeouts).await;
    let path = Path::from("a");
    let read = store.get(&path).await.unwrap_err();
    let write = store.put(&path, "text".into()).await.unwrap_err();
    for error in [read, write] {
        assert!(error.to_string().contains("timed out"), "{error}");
    }
}

#[tokio::test]
async fn only_a_missing_key_is_a_missing_object() {
    let missing = || async { (StatusCode::NOT_FOUND, "<Error><Code>NoSuchKey</Code></Error>") };
    let router = Router::new().route("/bucket/prefix/a", get(missing));
    let store = bucket(router, Timeouts::INTERACTIVE).await;
    assert!(is_missing(&store.get(&Path::from("a")).await.unwrap_err()));
    assert!(!is_missing(&store.get(&Path::from("b")).await.unwrap_err()));
}

#[tokio::test]
async fn paced_write_replaces_an_object_and_leaves_no_other_file() {
    let dir = tempfile::tempdir().unwrap();
    let (store, path) = (open_directory(dir.path()).unwrap(), Path::from("tenant/object"));
    for content in [vec![1; 2 * PACE_BYTES + 1], vec![2; 3]] {
        write_paced(dir.path(), &path, &content).unwrap();
        assert!(store.get(&path).await.unwrap().bytes().await.unwrap() == content);
    }
    assert_eq!(fs::read_dir(dir.path().join("tenant")).unwrap().count(), 1);
}
