//! Tests of single-request and resumable uploads, downloads and access control.

use axum::body::Body;
use axum::http::Request;
use serde_json::json;
use testing::uploads::{PNG, send};
use testing::{TestNode, agent, customer, customer_with_attributes, supervisor};

pub(super) async fn bytes(response: axum::response::Response) -> Vec<u8> {
    axum::body::to_bytes(response.into_body(), 1 << 24)
        .await
        .unwrap()
        .to_vec()
}

async fn rig() -> (TestNode, String) {
    let rig = crate::tests::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    (rig, format!("/v1/conversations/{id}"))
}

#[tokio::test]
async fn uploaded_file_is_posted_and_visible_only_to_readers_of_the_conversation() {
    let (rig, chat) = rig().await;
    let sent = send(
        &rig,
        "POST",
        &format!("{chat}/files?name=cat.png"),
        &customer("ann"),
        &[],
        PNG,
    )
    .await;
    assert_eq!(sent.status(), 201);
    let file = sent.headers()["location"].to_str().unwrap().to_owned();
    let entries = rig.get(&format!("{chat}/entries"), &agent("aiko")).await.ok();
    let content = entries["entries"].as_array().unwrap().last().unwrap()["content"].clone();
    assert_eq!(
        content,
        json!({
            "kind": "file", "author": { "role": "customer" }, "file": file.rsplit('/').next().unwrap(),
            "name": "cat.png", "media_type": "image/png", "bytes": PNG.len(),
        })
    );
    for token in [customer("ann"), agent("aiko"), supervisor()] {
        let got = send(&rig, "GET", &file, &token, &[], b"").await;
        assert_eq!(got.headers()["content-disposition"], "inline; filename*=UTF-8''cat.png");
        assert_eq!(bytes(got).await, PNG);
    }
    for token in [customer("bob"), agent("bert")] {
        for path in [file.clone(), format!("{file}/link")] {
            assert_eq!(rig.get(&path, &token).await.problem(), (404, "unknown_file"));
        }
        assert_eq!(send(&rig, "HEAD", &file, &token, &[], b"").await.status(), 404);
    }
    let link = rig.get(&format!("{file}/link"), &agent("aiko")).await.ok();
    let link = link["url"].as_str().unwrap();
    let got = TestNode::send(
        &rig.public,
        TestNode::request("GET", &link.replace("link=", "link=x"), None, None),
    )
    .await;
    assert_eq!(got.problem(), (401, "link_invalid"));
    let part = Request::get(link)
        .header("range", "bytes=1-3")
        .body(Body::empty())
        .unwrap();
    let part = tower::ServiceExt::oneshot(rig.public.clone(), part).await.unwrap();
    assert_eq!(
        (part.status().as_u16(), &part.headers()["content-range"]),
        (206, &format!("bytes 1-3/{}", PNG.len()).parse().unwrap())
    );
    assert_eq!(bytes(part).await, b"PNG");
    for (token, expected) in [(customer("bob"), 404), (customer("ann"), 403), (supervisor(), 204)] {
        let removed = send(&rig, "DELETE", &file, &token, &[], b"").await;
        assert_eq!(removed.status(), expected);
    }
    assert_eq!(rig.get(&file, &supervisor()).await.problem(), (404, "unknown_file"));
}

#[tokio::test]
async fn interrupted_upload_resumes_at_its_offset() {
    let (rig, chat) = rig().await;
    let whole: Vec<u8> = (0..200_000_u32).map(|n| (n * 7 / 3) as u8 | 0x80).collect();
    let (tus, length) = (("tus-resumable", "1.0.0"), whole.len().to_string());
    let named = ("upload-metadata", "filetype eA==,filename YS5iaW4=");
    let path = format!("{chat}/files");
    let begun = send(
        &rig,
        "POST",
        &path,
        &agent("aiko"),
        &[tus, named, ("upload-length", &length)],
        b"",
    )
    .await;
    assert_eq!(begun.status(), 201);
    let file = begun.headers()["location"].to_str().unwrap().to_owned();
    let at = async || {
        let state = send(&rig, "HEAD", &file, &agent("aiko"), &[tus], b"").await;
        state.headers()["upload-offset"].to_str().unwrap().to_owned()
    };
    assert_eq!(at().await, "0");
    let some = send(
        &rig,
        "PATCH",
        &file,
        &agent("aiko"),
        &[tus, ("upload-offset", "0")],
        &whole[..100_000],
    )
    .await;
    assert_eq!(
        some.headers()["upload-offset"],
        "65536",
        "only complete parts are stored"
    );
    assert_eq!(
        rig.get(&file, &agent("aiko")).await.problem(),
        (404, "unknown_file"),
        "an unfinished upload cannot be downloaded"
    );
    let wrong = send(
        &rig,
        "PATCH",
        &file,
        &agent("aiko"),
        &[tus, ("upload-offset", "100000")],
        b"x",
    )
    .await;
    assert_eq!(wrong.status(), 409);
    let theirs = send(
        &rig,
        "PATCH",
        &file,
        &customer("ann"),
        &[tus, ("upload-offset", "65536")],
        b"x",
    )
    .await;
    assert_eq!(theirs.status(), 404, "only the uploader can resume an upload");
    let rest = send(
        &rig,
        "PATCH",
        &file,
        &agent("aiko"),
        &[tus, ("upload-offset", "65536")],
        &whole[65_536..],
    )
    .await;
    assert_eq!(
        (rest.status().as_u16(), &rest.headers()["upload-offset"]),
        (204, &length.parse().unwrap())
    );
    assert_eq!(at().await, length, "a finished upload still reports its offset");
    let got = send(&rig, "GET", &file, &customer("ann"), &[], b"").await;
    assert_eq!(
        got.headers()["content-disposition"],
        "attachment; filename*=UTF-8''a.bin"
    );
    assert!(bytes(got).await == whole);
}

#[tokio::test]
async fn data_beyond_the_declared_length_is_rejected_instead_of_truncated() {
    use tower::ServiceExt;

    let (rig, chat) = rig().await;
    let (tus, token) = (("tus-resumable", "1.0.0"), customer("ann"));
    let begun = send(
        &rig,
        "POST",
        &format!("{chat}/files"),
        &token,
        &[tus, ("upload-length", "5")],
        b"",
    )
    .await;
    let file = begun.headers()["location"].to_str().unwrap();
    for (chunks, status, offset) in [
        (["012", "345"], 413, "0"),
        (["01234", "5"], 413, "0"),
        (["012", "34"], 204, "5"),
    ] {
        let request = Request::patch(file)
            .header("authorization", format!("Bearer {token}"))
            .header("upload-offset", 0)
            .body(Body::from_stream(futures::stream::iter(
                chunks.map(std::io::Result::Ok),
            )));
        let response = rig.public.clone().oneshot(request.unwrap()).await.unwrap();
        assert_eq!(response.status(), status, "{chunks:?}");
        let state = send(&rig, "HEAD", file, &token, &[tus], b"").await;
        assert_eq!(state.headers()["upload-offset"], offset, "{chunks:?}");
    }
}

#[tokio::test]
async fn oversized_empty_and_unsized_uploads_are_rejected() {
    let (rig, chat) = rig().await;
    let path = format!("{chat}/files");
    let large = send(
        &rig,
        "POST",
        &path,
        &customer("ann"),
        &[("tus-resumable", "1.0.0"), ("upload-length", "10485761")],
        b"",
    )
    .await;
    assert_eq!(large.status(), 413);
    let unknown = send(
        &rig,
        "POST",
        &path,
        &customer("ann"),
        &[("tus-resumable", "1.0.0")],
        b"",
    )
    .await;
    assert_eq!(unknown.status(), 411);
    assert_eq!(
        send(&rig, "POST", &path, &customer("ann"), &[], b"").await.status(),
        422,
        "an empty file is rejected"
    );
    let entries = rig.get(&format!("{chat}/entries"), &customer("ann")).await.ok();
    assert!(
        entries["entries"]
            .as_array()
            .unwrap()
            .iter()
            .all(|entry| entry["content"]["kind"] != "file")
    );
}

#[tokio::test]
async fn private_file_is_for_staff_only() {
    let (rig, aiko, ann) = (crate::tests::rig().await, agent("aiko"), customer("ann"));
    let path = format!("/v1/conversations/{}", rig.assigned_conversation().await.0);
    let upload = format!("{path}/files?name=internal.png&private=true");
    assert_eq!(send(&rig, "POST", &upload, &ann, &[], PNG).await.status(), 403);
    let uploaded = send(&rig, "POST", &upload, &aiko, &[], PNG).await;
    let file = uploaded.headers()["location"].to_str().unwrap();
    for (token, status) in [(&aiko, 200), (&ann, 404)] {
        assert_eq!(send(&rig, "GET", file, token, &[], b"").await.status(), status);
        let entries = rig.get(&format!("{path}/entries"), token).await.ok();
        assert_eq!(entries.to_string().contains("internal.png"), status == 200);
    }
}

#[tokio::test]
async fn widgets_limit_the_files_of_customers() {
    let (rig, chat) = rig().await;
    let limits = json!({"origins": ["*"], "file_max_mib": 1, "file_types": ["jpg", "txt"]});
    rig.resource("widget", "shop", limits).await.ok();
    let upload = async |token: &str, name: &str, content: &[u8]| {
        let sent = send(&rig, "POST", &format!("{chat}/files?name={name}"), token, &[], content).await;
        let body: serde_json::Value = serde_json::from_slice(&bytes(sent).await).unwrap();
        body["code"].as_str().unwrap_or("ok").to_owned()
    };
    let (ann, large) = (customer("ann"), vec![b'x'; (1 << 20) + 1]);
    let ogg = b"OggS and what follows";
    let cases: [(&str, &[u8], &str); 8] = [
        ("cat.JPG", PNG, "ok"),
        ("cat.png", PNG, "file_type_not_allowed"),
        ("txt", b"no extension", "file_type_not_allowed"),
        ("page.jpg", b"<html></html>", "file_type_not_allowed"),
        ("setup.txt", b"MZ\x90\x00 a program", "file_type_not_allowed"),
        ("log.txt", &large, "body_too_large"),
        ("voice-message.ogg", ogg, "ok"),
        ("voice-message.ogg", PNG, "file_type_not_allowed"),
    ];
    for (name, content, expected) in cases {
        assert_eq!(upload(&ann, name, content).await, expected, "{name}");
    }
    let entries = rig.get(&format!("{chat}/entries"), &ann).await;
    assert!(entries.text.contains("cat.JPG") && !entries.text.contains("setup.txt"));
    assert_eq!(upload(&agent("aiko"), "cat.png", PNG).await, "ok");

    let off = json!({"origins": ["*"], "file_max_mib": 0, "voice_messages": false});
    rig.resource("widget", "shop", off).await.ok();
    assert_eq!(upload(&ann, "cat.jpg", PNG).await, "file_type_not_allowed");
    assert_eq!(upload(&ann, "voice-message.ogg", ogg).await, "file_type_not_allowed");
    rig.resource("widget", "blog", json!({"origins": ["*"]})).await.ok();
    assert_eq!(upload(&ann, "cat.png", PNG).await, "ok");
}

#[tokio::test]
async fn the_limits_are_those_of_the_widget_in_which_the_chat_began() {
    let rig = crate::tests::rig().await;
    let strict = json!({"origins": ["*"], "file_types": ["pdf"]});
    rig.resource("widget", "strict", strict).await.ok();
    rig.resource("widget", "open", json!({"origins": ["*"]})).await.ok();
    let signed = |name: &str, widget: &str| customer_with_attributes(name, json!({"chat_widget": widget}));
    // The token that starts the chat, the widget that the page claims, and the token that uploads.
    let cases = [
        (signed("a", "strict"), "open", signed("a", "open"), 422),
        (signed("b", "open"), "strict", signed("b", "open"), 201),
        (customer("c"), "open", signed("c", "strict"), 422),
        (customer("d"), "strict", customer("d"), 422),
        (customer("e"), "open", customer("e"), 201),
        (customer("f"), "deleted", customer("f"), 201),
    ];
    for (index, (starter, claimed, uploader, status)) in cases.into_iter().enumerate() {
        let start = json!({"channel": "web_chat", "attributes": {"chat_widget": claimed}});
        let started = rig.post("/v1/conversations", &starter, start).await.ok();
        let id = started["receipt"]["conversation"].as_str().unwrap();
        let path = format!("/v1/conversations/{id}/files?name=cat.png");
        let sent = send(&rig, "POST", &path, &uploader, &[], PNG).await;
        assert_eq!(sent.status().as_u16(), status, "case {index}");
    }
}
