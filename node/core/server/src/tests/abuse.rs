//! Tests of what anonymous visitors can consume, and of the block list.

use engine::http::client_address::ClientAddress;
use routing::command::{Command, Principal};
use routing::conversation::rich::RICH;
use routing::ids::{ConversationId, CustomerId, FileId};
use routing::limits::{UPLOADS_PER_VISITOR_MAX, VISITOR_UPLOADS_MAX};
use routing::platform::quotas::StateQuotas;
use serde_json::{Map, Value, json};
use testing::uploads::{PNG, send};
use testing::{AIKO, OWN_TENANT, TestNode, TestResponse, customer, supervisor};

const HOME: &str = "192.0.2.1";
const ELSEWHERE: &str = "198.51.100.1";
const START: &str = "/v1/conversations";

/// Returns a test node with a widget named `shop`.
async fn rig() -> TestNode {
    let rig = crate::tests::rig().await;
    rig.resource("widget", "shop", json!({"origins": ["*"]})).await.ok();
    rig
}

/// Returns the token of a new visitor.
async fn visitor(rig: &TestNode) -> String {
    let widget = format!("/v1/widgets/{OWN_TENANT}/shop");
    let issued = post_from(rig, "127.0.0.1", &widget, None, json!({})).await.ok();
    issued["token"].as_str().unwrap().to_owned()
}

async fn post_from(rig: &TestNode, address: &str, path: &str, token: Option<&str>, body: Value) -> TestResponse {
    let mut request = TestNode::request("POST", path, token, Some(body.to_string()));
    request.extensions_mut().insert(ClientAddress(address.parse().unwrap()));
    TestNode::send(&rig.public, request).await
}

async fn start(rig: &TestNode, token: &str, body: Value) -> String {
    let started = rig.post(START, token, body).await.ok();
    started["receipt"]["conversation"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn visitors_of_one_address_share_a_budget() {
    let rig = rig().await;
    let mut started = 0;
    for _ in 0..30 {
        let token = visitor(&rig).await;
        for _ in 0..20 {
            let response = post_from(&rig, HOME, START, Some(&token), json!({})).await;
            if response.status == 429 {
                assert!(response.header("retry-after").is_some());
            } else {
                response.ok();
                started += 1;
            }
        }
    }
    assert!((20..=200).contains(&started), "{started}");
    let (other, signed_in) = (visitor(&rig).await, customer("hana"));
    post_from(&rig, ELSEWHERE, START, Some(&other), json!({})).await.ok();
    post_from(&rig, HOME, START, Some(&signed_in), json!({})).await.ok();
}

#[tokio::test]
async fn a_visitor_cannot_schedule_far_ahead() {
    let rig = rig().await;
    let later = json!({"schedule": {"at_ms": runtime::clock::now_ms() + 300 * 86_400_000}});
    let response = post_from(&rig, HOME, START, Some(&visitor(&rig).await), later).await;
    assert_eq!(response.problem(), (422, "invalid_value"));
}

#[tokio::test]
async fn failed_authentications_are_limited_without_affecting_valid_tokens() {
    let rig = rig().await;
    let mut statuses = Vec::new();
    for _ in 0..300 {
        statuses.push(post_from(&rig, HOME, START, Some("wrong"), json!({})).await.status);
    }
    assert!(statuses[0] == 401 && statuses.iter().any(|status| *status == 429));
    post_from(&rig, HOME, START, Some(&visitor(&rig).await), json!({}))
        .await
        .ok();
}

#[tokio::test]
async fn one_visitor_cannot_block_all_uploads() {
    let rig = rig().await;
    let (token, hana) = (visitor(&rig).await, customer("hana"));
    let (theirs, hers) = (
        start(&rig, &token, json!({})).await,
        start(&rig, &hana, json!({})).await,
    );
    let path = format!("{START}/{theirs}/files");
    let announce = async || {
        let headers = [("tus-resumable", "1.0.0"), ("upload-length", "1")];
        send(&rig, "POST", &path, &token, &headers, b"").await
    };
    let first = announce().await.headers()["location"].to_str().unwrap().to_owned();
    for _ in 1..UPLOADS_PER_VISITOR_MAX {
        assert_eq!(announce().await.status(), 201);
    }
    assert_eq!(announce().await.status(), 429);
    let uploaded = send(&rig, "POST", &format!("{START}/{hers}/files"), &hana, &[], PNG).await;
    assert_eq!(uploaded.status(), 201);

    assert_eq!(send(&rig, "HEAD", &first, &token, &[], b"").await.status(), 200);
    rig.post(&format!("{START}/{theirs}/close"), &token, json!({}))
        .await
        .ok();
    assert_eq!(send(&rig, "HEAD", &first, &token, &[], b"").await.status(), 404);
}

#[tokio::test]
async fn visitors_displace_only_their_own_idle_uploads() {
    let rig = rig().await;
    for number in 0..=VISITOR_UPLOADS_MAX as u128 + 1 {
        let token = match number {
            0 => customer("hana"),
            _ => visitor(&rig).await,
        };
        let me = rig.get("/v1/me", &token).await.ok();
        let uploader = CustomerId(me["customer"].as_str().unwrap().to_owned());
        let conversation = start(&rig, &token, json!({})).await;
        let begin = Command::BeginFile {
            file: FileId(number + 1),
            conversation: conversation.parse::<ConversationId>().unwrap(),
            by: Principal::Customer(uploader),
            name: "file".to_owned(),
            bytes: 1,
            role: routing::conversation::files::FileRole::Message,
        };
        rig.run(OWN_TENANT, begin);
    }
    for (file, is_kept) in [(1, true), (2, false), (3, true)] {
        let found = rig.state.query(OWN_TENANT, engine::query::File(FileId(file))).await;
        assert_eq!(found.unwrap().is_some(), is_kept, "{file}");
    }
}

#[tokio::test]
async fn a_visitor_leaves_room_for_staff_attributes() {
    let rig = rig().await;
    rig.resource("tag", "abuse", json!({})).await.ok();
    let attributes: Map<String, Value> = (0..64).map(|n| (format!("a{n}"), json!("x"))).collect();
    let chat = start(&rig, &visitor(&rig).await, json!({"attributes": attributes})).await;
    let (tags, notes) = (format!("{START}/{chat}/tags"), format!("{START}/{chat}/notes"));
    rig.call("PATCH", &tags, &supervisor(), json!({"add": ["abuse"]}))
        .await
        .ok();
    let note = json!({"body": {"text": "Please look."}, "mentions": [AIKO]});
    rig.post(&notes, &supervisor(), note).await.ok();
    let (path, plan) = (
        format!("{START}/{chat}/attributes"),
        json!({"attributes": {"plan": "gold"}}),
    );
    rig.call("PATCH", &path, &supervisor(), plan).await.ok();
}

#[tokio::test]
async fn a_malformed_rich_message_is_rejected() {
    let rig = rig().await;
    let token = visitor(&rig).await;
    let rich = |text: &str| json!({"text": text, "media_type": RICH});
    let malformed = rich(r#"{"text": "hi", "cards": [null]}"#);
    let first = rig.post(START, &token, json!({"message": malformed})).await;
    assert_eq!(first.problem(), (422, "invalid_rich_message"));
    let path = format!("{START}/{}/messages", start(&rig, &token, json!({})).await);
    let later = rig.post(&path, &token, json!({"body": malformed})).await;
    assert_eq!(later.problem(), (422, "invalid_rich_message"));
    rig.post(&path, &token, json!({"body": rich(r#"{"text": "hi"}"#)}))
        .await
        .ok();
}

#[tokio::test]
async fn blocked_contacts_and_networks_are_refused() {
    let rig = rig().await;
    for (name, entry) in [
        ("ken", json!({"contact": "ken"})),
        ("expired", json!({"contact": "hana", "expires_at_ms": 1})),
        ("range", json!({"network": "192.0.2.0/24"})),
    ] {
        rig.resource("blocklist", name, entry).await.ok();
    }
    let (widget, ken, hana) = (
        format!("/v1/widgets/{OWN_TENANT}/shop"),
        customer("ken"),
        customer("hana"),
    );
    for (address, path, token) in [
        (ELSEWHERE, START, Some(ken.as_str())),
        (HOME, START, Some(hana.as_str())),
        (HOME, widget.as_str(), None),
    ] {
        let response = post_from(&rig, address, path, token, json!({})).await;
        assert_eq!(response.problem(), (403, "blocked"), "{address} {path}");
    }
    post_from(&rig, ELSEWHERE, START, Some(&hana), json!({})).await.ok();
}

#[tokio::test]
async fn a_customer_cannot_request_a_callback_to_a_blocked_number() {
    let rig = rig().await;
    rig.with_voice_line().await;
    rig.resource("blocklist", "premium", json!({"phone": "+1900*"}))
        .await
        .ok();
    let (hana, blocked) = (customer("hana"), "+1 (900) 555-0123");
    let refused = rig.post(START, &hana, json!({"callback": blocked})).await;
    assert_eq!(refused.problem(), (403, "blocked"));
    let path = format!("{START}/{}/callback", start(&rig, &hana, json!({})).await);
    let refused = rig.post(&path, &hana, json!({"contact": blocked})).await;
    assert_eq!(refused.problem(), (403, "blocked"));
    rig.post(&path, &hana, json!({"contact": "+1 202 555 0123"})).await.ok();
}

#[tokio::test]
async fn visitors_have_their_own_share_of_the_storage() {
    let rig = rig().await;
    let quotas = StateQuotas {
        file_bytes: Some(1_000),
        ..StateQuotas::default()
    };
    rig.run(OWN_TENANT, Command::SetQuotas { quotas });
    let (token, hana) = (visitor(&rig).await, customer("hana"));
    let announce = async |token: &str, bytes: &str| {
        let path = format!("{START}/{}/files", start(&rig, token, json!({})).await);
        let headers = [("tus-resumable", "1.0.0"), ("upload-length", bytes)];
        let response = send(&rig, "POST", &path, token, &headers, b"").await;
        let location = response.headers().get("location");
        location.map(|location| location.to_str().unwrap().to_owned())
    };
    let hers = announce(&hana, "600").await.unwrap();
    let theirs = announce(&token, "200").await.unwrap();
    assert_eq!(send(&rig, "DELETE", &hers, &hana, &[], b"").await.status(), 204);
    assert_eq!(announce(&token, "400").await, None);
    assert_eq!(send(&rig, "DELETE", &theirs, &token, &[], b"").await.status(), 204);
    assert!(announce(&token, "400").await.is_some());
}

#[tokio::test]
async fn download_links_are_charged_to_the_address() {
    let mut config = runtime::config::settings::blank();
    config.abuse.requests_per_minute.address = 1;
    let client = engine::service::abuse::Client::new(runtime::budgets::Budgets::new(&config), HOME.parse().unwrap());
    let rig = rig().await;
    for code in ["link_invalid", "rate_limited"] {
        let link = Some("wrong".to_owned());
        let download = files::routes::download(
            axum::extract::State(rig.state.clone()),
            engine::http::input::PathParams(FileId(1)),
            engine::http::input::QueryParams(files::routes::DownloadParams { link }),
            axum::extract::Request::default(),
        );
        assert_eq!(client.clone().scope(download).await.unwrap_err().code, code);
    }
}
