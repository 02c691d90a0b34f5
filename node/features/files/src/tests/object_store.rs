//! Tests of virus scanning and object storage against fakes. The binary's integration tests use the real services.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use engine::store::tables::{self, Cipher, FileRef, TAG_BYTES};
use parking_lot::Mutex;
use routing::command::{Command, Principal};
use routing::conversation::files::Blob;
use routing::ids::FileId;
use runtime::config::{FileSettings, Secret, settings};
use serde_json::json;
use testing::{OWN_TENANT, TestNode, agent, customer, supervisor};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::files::bytes;
use crate::FileService;
use crate::orphans::OrphanedUploads;
use testing::uploads::{PNG, send};

/// A fake object store that holds objects by path. It responds with 503 while `is_away` is set.
#[derive(Default)]
struct Store {
    objects: Mutex<BTreeMap<String, Bytes>>,
    is_away: AtomicBool,
}

async fn serve(State(store): State<Arc<Store>>, method: Method, uri: Uri, headers: HeaderMap, body: Bytes) -> Response {
    if store.is_away.load(Ordering::Relaxed) {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    }
    let mut objects = store.objects.lock();
    match method {
        Method::PUT => _ = objects.insert(uri.path().to_owned(), body),
        Method::DELETE => _ = objects.remove(uri.path()),
        _ if uri.query().is_some_and(|query| query.contains("list-type=2")) => {
            let url = reqwest::Url::parse(&format!("http://store.example{uri}")).unwrap();
            let (_, prefix) = url.query_pairs().find(|(name, _)| name == "prefix").unwrap();
            let keys = objects.keys().filter_map(|path| path.strip_prefix("/files/"));
            let details = "<Size>0</Size><LastModified>2026-01-01T00:00:00.000Z</LastModified>";
            let contents: Vec<_> = keys
                .filter(|key| key.starts_with(&*prefix))
                .map(|key| format!("<Contents><Key>{key}</Key>{details}</Contents>"))
                .collect();
            let (namespace, contents) = ("http://s3.amazonaws.com/doc/2006-03-01/", contents.concat());
            return format!(r#"<ListBucketResult xmlns="{namespace}">{contents}</ListBucketResult>"#).into_response();
        }
        _ => {
            let Some(object) = objects.get(uri.path()) else {
                return (StatusCode::NOT_FOUND, "<Error><Code>NoSuchKey</Code></Error>").into_response();
            };
            let range = headers["range"].to_str().unwrap().strip_prefix("bytes=").unwrap();
            let (from, last) = range.split_once('-').unwrap();
            let number = |text: &str| text.parse::<usize>().unwrap();
            let part = object.slice(number(from)..=number(last));
            let range = format!("bytes {from}-{last}/{}", object.len());
            return (StatusCode::PARTIAL_CONTENT, [("content-range", range)], part).into_response();
        }
    }
    (StatusCode::OK, [("etag", "\"1\"")]).into_response()
}

async fn store() -> (Arc<Store>, FileSettings) {
    let store = Arc::new(Store::default());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let files = FileSettings {
        bucket: Some("files/ours".to_owned()),
        endpoint_url: Some(format!("http://{}", listener.local_addr().unwrap())),
        region: "anywhere".to_owned(),
        access_key: Some("kaiwa".to_owned()),
        secret_key: Some(Secret("sesame".to_owned())),
        ..settings::blank().files
    };
    let router = Router::new().fallback(serve).with_state(store.clone());
    runtime::task::spawn(async move { axum::serve(listener, router).await });
    (store, files)
}

/// Starts a fake clamd that reports any file containing `worm` as infected. Returns its address.
async fn clamd() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap().to_string();
    runtime::task::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let (mut command, mut file) = ([0; 10], Vec::new());
            socket.read_exact(&mut command).await.unwrap();
            assert_eq!(&command, b"zINSTREAM\0");
            loop {
                let mut piece = vec![0; socket.read_u32().await.unwrap() as usize];
                if piece.is_empty() {
                    break;
                }
                socket.read_exact(&mut piece).await.unwrap();
                file.extend(piece);
            }
            let has_worm = file.windows(4).any(|some| some == b"worm");
            let answer: &[u8] = if has_worm {
                b"stream: Test.Worm FOUND\0"
            } else {
                b"stream: OK\0"
            };
            socket.write_all(answer).await.unwrap();
        }
    });
    at
}

async fn rig(files: &FileSettings) -> (TestNode, String) {
    let rig = TestNode::new(vec![Arc::new(crate::FilesFeature::new(files).unwrap())]).await;
    let (id, _) = rig.assigned_conversation().await;
    (rig, format!("/v1/conversations/{id}/files"))
}

/// Uploads `content` as the customer Ann, and returns the file's path.
async fn sent(rig: &TestNode, path: &str, content: &[u8]) -> String {
    let sent = send(rig, "POST", path, &customer("ann"), &[], content).await;
    assert_eq!(sent.status(), 201);
    sent.headers()["location"].to_str().unwrap().to_owned()
}

#[tokio::test]
async fn object_store_serves_encrypted_files_and_tolerates_an_outage() {
    let (store, files) = store().await;
    let (rig, path) = rig(&files).await;
    let whole: Vec<u8> = (0..200_000_u32).map(|n| (n * 7 / 3) as u8 | 0x80).collect();
    let file = sent(&rig, &path, &whole).await;
    let object = format!("/files/ours/{OWN_TENANT}/{}", file.rsplit('/').next().unwrap());
    let sealed = store.objects.lock()[&object].clone();
    assert_eq!(sealed.len(), whole.len() + 4 * TAG_BYTES, "four parts, each encrypted");
    assert!(!sealed.windows(16).any(|some| some == &whole[..16]));

    let got = send(&rig, "GET", &file, &agent("aiko"), &[], b"").await;
    assert_eq!(got.headers()["content-length"], "200000");
    assert!(bytes(got).await == whole);
    for (from, until) in [(0, 1), (65_535, 65_537), (131_072, 196_608), (100_000, 200_000)] {
        let range = format!("bytes={from}-{}", until - 1);
        let got = send(&rig, "GET", &file, &agent("aiko"), &[("range", &range)], b"").await;
        assert_eq!(got.status(), 206);
        assert!(bytes(got).await == whole[from..until], "{range}");
    }

    store.is_away.store(true, Ordering::Relaxed);
    let away = rig.get(&file, &agent("aiko")).await;
    assert_eq!(away.problem(), (503, "file_store_unavailable"));
    assert_eq!(away.header("retry-after"), Some("1"));
    let removed = send(&rig, "DELETE", &file, &supervisor(), &[], b"").await;
    assert_eq!(removed.status(), 503);
    let meanwhile = sent(&rig, &path, PNG).await;
    let got = send(&rig, "GET", &meanwhile, &agent("aiko"), &[], b"").await;
    assert_eq!(bytes(got).await, PNG, "the file stays in the cluster during an outage");

    store.is_away.store(false, Ordering::Relaxed);
    let got = send(&rig, "GET", &file, &agent("aiko"), &[], b"").await;
    assert!(bytes(got).await == whole, "nothing is lost");
    let removed = send(&rig, "DELETE", &file, &supervisor(), &[], b"").await;
    assert_eq!(removed.status(), 204);
    assert!(store.objects.lock().is_empty());
    assert_eq!(rig.get(&file, &agent("aiko")).await.problem(), (404, "unknown_file"));
}

#[tokio::test]
async fn infected_file_is_rejected_and_deleted() {
    let (store, files) = store().await;
    let clamd = Some(clamd().await);
    let (rig, path) = rig(&FileSettings { clamd, ..files }).await;
    sent(&rig, &path, PNG).await;
    let refused = send(&rig, "POST", &path, &customer("ann"), &[], b"a worm in an apple").await;
    assert_eq!(refused.status(), 422);
    let text = String::from_utf8(bytes(refused).await).unwrap();
    assert!(text.contains("file_infected") && text.contains("Test.Worm"), "{text}");
    assert_eq!(store.objects.lock().len(), 1);

    // An infected resumable upload is also deleted.
    let (tus, length) = (("tus-resumable", "1.0.0"), ("upload-length", "4"));
    let begun = send(&rig, "POST", &path, &customer("ann"), &[tus, length], b"").await;
    let file = begun.headers()["location"].to_str().unwrap().to_owned();
    let offset = ("upload-offset", "0");
    let refused = send(&rig, "PATCH", &file, &customer("ann"), &[tus, offset], b"worm").await;
    assert_eq!(refused.status(), 422);
    let state = send(&rig, "HEAD", &file, &customer("ann"), &[tus], b"").await;
    assert_eq!(state.status(), 404);
}

#[tokio::test]
async fn unscanned_file_is_accepted_only_with_fail_open() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let nobody = listener.local_addr().unwrap().to_string();
    drop(listener);
    for clamd_fail_open in [false, true] {
        let files = FileSettings {
            clamd: Some(nobody.clone()),
            clamd_fail_open,
            ..settings::blank().files
        };
        let (rig, path) = rig(&files).await;
        let answer = send(&rig, "POST", &path, &customer("ann"), &[], PNG).await;
        assert_eq!(answer.status(), if clamd_fail_open { 201 } else { 503 });
        if !clamd_fail_open {
            assert_eq!(answer.headers()["retry-after"], "1");
            let text = String::from_utf8(bytes(answer).await).unwrap();
            assert!(text.contains("scanner_unavailable"), "{text}");
        }
    }
}

#[tokio::test]
async fn sweep_deletes_the_object_of_an_abandoned_upload() {
    let (store, settings) = store().await;
    let (rig, path) = rig(&settings).await;
    let files = FileService::new(&settings).unwrap();
    let conversation = path.split('/').nth(3).unwrap().parse().unwrap();
    let content = Blob(PNG.into());
    let mut left_behind = OrphanedUploads::default();
    for (id, is_finished) in [(1, true), (2, false)] {
        let (file, bytes, by) = (FileId(id), PNG.len() as u64, Principal::Admin("ops".to_owned()));
        let begin = Command::BeginFile {
            file,
            conversation,
            by,
            name: "cat.png".to_owned(),
            bytes,
            role: routing::conversation::files::FileRole::Message,
        };
        let (offset, content) = (0, content.clone());
        rig.run(OWN_TENANT, begin);
        rig.run(OWN_TENANT, Command::AppendFile { file, offset, content });
        let whose = FileRef {
            tenant: OWN_TENANT,
            conversation,
            file,
        };
        let key = Cipher::new(&[1; 16]);
        let store = files.store.as_ref().unwrap();
        assert!(store.put(&whose, &key, &[Blob(PNG.into())]).await);
        left_behind.sweep(&*rig.node, &files, vec![whose]).await;
        let end = match is_finished {
            true => Command::FinishFile {
                file,
                media_type: "image/png".to_owned(),
                sha256: [0; 32],
                elsewhere: true,
            },
            false => Command::RemoveFile { file },
        };
        rig.run(OWN_TENANT, end);
        left_behind.sweep(&*rig.node, &files, vec![]).await;
    }
    let objects = store.objects.lock();
    let kept: Vec<_> = objects.keys().collect();
    assert_eq!(kept, [&format!("/files/ours/{OWN_TENANT}/{}", FileId(1))]);
}

#[tokio::test]
async fn erasure_frees_the_files() {
    let (store, with_store) = store().await;
    for settings in [settings::blank().files, with_store] {
        let (rig, path) = rig(&settings).await;
        let files = FileService::new(&settings).unwrap();
        let clean =
            async || crate::erased::delete_erased_files(&*rig.node, &files, OWN_TENANT, || async { true }).await;
        let used = || rig.node.state.read().tenant(OWN_TENANT).unwrap().files_bytes();
        let stored = || {
            let tables = [tables::FILES, tables::FILE_PARTS, tables::STORED_FILES];
            let (_, rows) = rig.node.save_state();
            rows.keys().filter(|(table, _)| tables.contains(table)).count() + store.objects.lock().len()
        };
        let file = sent(&rig, &path, PNG).await;
        let tus = [("tus-resumable", "1.0.0"), ("upload-length", "100")];
        let unfinished = send(&rig, "POST", &path, &customer("ann"), &tus, &[]).await;
        assert_eq!(unfinished.status(), 201);
        clean().await.unwrap();
        assert_eq!(send(&rig, "GET", &file, &customer("ann"), &[], &[]).await.status(), 200);
        assert!(used() >= 100 && stored() > 0);

        let conversation = path.strip_suffix("/files").unwrap();
        let close = format!("{conversation}/close");
        rig.post(&close, &customer("ann"), json!({})).await.ok();
        let finish = format!("{conversation}/wrap-up/finish");
        let epoch = rig.get(conversation, &supervisor()).await.ok()["epoch"].clone();
        rig.post(&finish, &agent("aiko"), json!({ "epoch": epoch })).await;
        rig.call("DELETE", "/v1/contacts/ann", &supervisor(), json!(null))
            .await
            .ok();
        if files.store.is_some() {
            let postponed = crate::erased::delete_erased_files(&*rig.node, &files, OWN_TENANT, || async { false });
            assert!(postponed.await.is_err());
            assert!(!store.objects.lock().is_empty());
            store.is_away.store(true, Ordering::Relaxed);
            assert!(clean().await.is_err());
            store.is_away.store(false, Ordering::Relaxed);
        }
        clean().await.unwrap();
        assert_eq!((used(), stored()), (0, 0));
    }
}

#[tokio::test]
async fn only_the_objects_of_a_deleted_tenant_are_removed() {
    let (store, files) = store().await;
    let (rig, path) = rig(&files).await;
    sent(&rig, &path, PNG).await;
    let foreign = format!("/files/ours/{}/{}", testing::OTHER_TENANT, FileId(1));
    store.objects.lock().insert(foreign.clone(), Bytes::new());
    let client = rig.state.extension::<Arc<FileService>>().store.as_ref().unwrap();

    store.is_away.store(true, Ordering::Relaxed);
    assert!(client.remove_tenant(OWN_TENANT).await.is_err());
    store.is_away.store(false, Ordering::Relaxed);
    assert_eq!(client.remove_tenant(OWN_TENANT).await.unwrap(), 1);
    assert_eq!(client.remove_tenant(OWN_TENANT).await.unwrap(), 0);
    assert_eq!(Vec::from_iter(store.objects.lock().keys().cloned()), [foreign]);
}

#[tokio::test]
async fn repeated_deletions_release_the_quota_once() {
    let (rig, path) = rig(&settings::blank().files).await;
    let deleted = sent(&rig, &path, PNG).await;
    sent(&rig, &path, PNG).await;
    let file = routing::conversation::files::StoredFile {
        conversation: path.split('/').nth(3).unwrap().parse().unwrap(),
        file: deleted.rsplit('/').next().unwrap().parse().unwrap(),
        bytes: PNG.len() as u64,
        by_visitor: false,
    };
    for _ in 0..2 {
        let by = Principal::Admin("root".to_owned());
        rig.run(OWN_TENANT, Command::DeleteFile { file, by });
        rig.node.restore_state(&rig.node.save_state());
        assert_eq!(
            rig.node.state.read().tenant(OWN_TENANT).unwrap().files_bytes(),
            file.bytes
        );
    }
}
