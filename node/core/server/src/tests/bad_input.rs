//! Tests that invalid input returns the right error code and leaves the state unchanged.

use axum::body::Body;
use axum::http::Request;
use protocol::token::{Role, unix_now_s};
use rand::{Rng, SeedableRng};
use runtime::error::EngineError;
use runtime::limits::REQUEST_MAX_BYTES;
use serde_json::json;
use testing::{AIKO, API_KEY, OTHER_TENANT, OWN_TENANT, TestNode, agent, customer, supervisor, token, token_until};

/// Returns invalid bodies for `POST …/messages`, each with the expected status, error code and JSON pointer.
fn bodies() -> Vec<(String, u16, &'static str, Option<&'static str>)> {
    let long = "x".repeat(33 << 10);
    let large = "x".repeat(REQUEST_MAX_BYTES + 1);
    vec![
        ("{".into(), 400, "malformed_json", None),
        ("nonsense".into(), 400, "malformed_json", None),
        (r#"{"body":{"text":"x"}} {}"#.into(), 400, "malformed_json", None),
        ("\u{0}\u{1}".into(), 400, "malformed_json", None),
        ("[".repeat(5_000), 400, "malformed_json", None),
        (
            format!(r#"{{"body":{}"#, "[".repeat(5_000)),
            400,
            "malformed_json",
            None,
        ),
        (
            r#"{"body":{"text":"x"},"colour":"red"}"#.into(),
            422,
            "unknown_field",
            Some("/colour"),
        ),
        (
            r#"{"body":{"text":"x","colour":1}}"#.into(),
            422,
            "unknown_field",
            Some("/body/colour"),
        ),
        (
            r#"{"body":{"text":"x"},"body":{"text":"y"}}"#.into(),
            422,
            "duplicate_field",
            Some("/body"),
        ),
        ("{}".into(), 422, "missing_field", Some("/body")),
        (String::new(), 422, "missing_field", Some("/body")),
        (r#"{"body":{}}"#.into(), 422, "missing_field", Some("/body/text")),
        (r#"{"body":{"text":7}}"#.into(), 422, "wrong_type", Some("/body/text")),
        (r#"{"body":"hello"}"#.into(), 422, "wrong_type", Some("/body")),
        (
            r#"{"body":{"text":"x"},"epoch":-1}"#.into(),
            422,
            "invalid_value",
            Some("/epoch"),
        ),
        (
            r#"{"body":{"text":"x"},"epoch":1.5}"#.into(),
            422,
            "wrong_type",
            Some("/epoch"),
        ),
        ("[]".into(), 422, "wrong_type", Some("")),
        (r#"[{"text":"x"}]"#.into(), 422, "wrong_type", Some("")),
        ("7".into(), 422, "wrong_type", Some("")),
        (json!({"body": {"text": long}}).to_string(), 422, "too_large", None),
        (
            json!({"body": {"text": large}}).to_string(),
            413,
            "body_too_large",
            None,
        ),
        (
            json!({"body": {"text": "x", "media_type": "y".repeat(65)}}).to_string(),
            422,
            "too_large",
            None,
        ),
    ]
}

#[tokio::test]
async fn invalid_bodies_are_rejected() {
    let rig = crate::tests::rig().await;
    let path = format!("/v1/conversations/{}/messages", rig.waiting_conversation().await);
    let before = rig.node.rows_hash();
    for (body, status, code, pointer) in bodies() {
        let shown: String = body.chars().take(60).collect();
        let got = TestNode::send(
            &rig.public,
            TestNode::request("POST", &path, Some(&customer("ann")), Some(body)),
        )
        .await;
        assert_eq!(got.problem(), (status, code), "{shown}: {got:?}");
        if let Some(pointer) = pointer {
            assert_eq!(got.json["errors"][0]["pointer"], pointer, "{shown}: {got:?}");
        }
        assert!(
            got.text.len() < 2_000,
            "{shown}: the response echoes too much of the request"
        );
        assert!(before == rig.node.rows_hash(), "{shown}: the state changed");
    }
}

#[tokio::test]
async fn error_detail_gives_the_location_and_expected_value() {
    let rig = crate::tests::rig().await;
    let ann = customer("ann");
    let got = TestNode::send(
        &rig.public,
        TestNode::request("POST", "/v1/conversations", Some(&ann), Some("{\n 'a'".into())),
    )
    .await;
    assert!(
        got.json["detail"].as_str().unwrap().contains("line 2, column 2"),
        "{got:?}"
    );
    let got = rig.post("/v1/conversations", &ann, json!({"chanel": "x"})).await;
    let detail = got.json["detail"].as_str().unwrap();
    assert!(detail.contains("`chanel`") && detail.contains("`channel`"), "{detail}");
    let got = rig
        .call(
            "PUT",
            "/v1/me/presence",
            &agent("aiko"),
            json!({"presence": {"state": "busy"}}),
        )
        .await;
    assert_eq!(got.problem(), (422, "unknown_value"));
    assert!(got.json["detail"].as_str().unwrap().contains("available"), "{got:?}");
    let got = rig
        .post(
            "/v1/conversations",
            &ann,
            json!({"channel": "web_chat", "attributes": {"plan": [1]}}),
        )
        .await;
    assert_eq!(got.problem(), (422, "wrong_type"));
    assert_eq!(got.json["errors"][0]["pointer"], "/attributes/plan");
    assert!(
        got.json["detail"]
            .as_str()
            .unwrap()
            .contains("expected a string or a number or a boolean"),
        "{got:?}"
    );
}

#[tokio::test]
async fn only_json_media_types_are_accepted() {
    let rig = crate::tests::rig().await;
    for (media_type, fits) in [
        (Some("application/json"), true),
        (Some("application/json; charset=utf-8"), true),
        (Some("application/vnd.kaiwa+json"), true),
        (Some("text/plain"), false),
        (Some("application/x-www-form-urlencoded"), false),
        (None, false),
    ] {
        let somebody = customer(media_type.unwrap_or("ann"));
        let mut request = Request::post("/v1/conversations").header("authorization", format!("Bearer {somebody}"));
        if let Some(media_type) = media_type {
            request = request.header("content-type", media_type);
        }
        let request = request.body(Body::from(r#"{"channel":"web_chat"}"#)).unwrap();
        let got = TestNode::send(&rig.public, request).await;
        match fits {
            true => assert_eq!(got.status, 201, "{media_type:?}: {got:?}"),
            false => assert_eq!(got.problem(), (415, "unsupported_media_type"), "{media_type:?}"),
        }
    }
}

#[tokio::test]
async fn invalid_ids_and_parameters_are_rejected() {
    let rig = crate::tests::rig().await;
    let before = rig.node.rows_hash();
    let sue = supervisor();
    let unknown = "conv_00000000000000000000000000000099";
    for (path, status, code) in [
        ("/v1/conversations/7".to_owned(), 400, "bad_id"),
        (
            "/v1/conversations/agt_00000000000000000000000000000011".to_owned(),
            400,
            "bad_id",
        ),
        (
            "/v1/conversations/conv_0000000000000000000000000000000G".to_owned(),
            400,
            "bad_id",
        ),
        ("/v1/conversations/%ff%fe".to_owned(), 400, "bad_id"),
        (format!("/v1/conversations/{unknown}"), 404, "unknown_conversation"),
        (
            format!("/v1/conversations/{unknown}/entries"),
            404,
            "unknown_conversation",
        ),
        (
            format!("/v1/conversations/{unknown}/explanation"),
            404,
            "unknown_conversation",
        ),
        (
            format!("/v1/conversations/{unknown}/explanation?agent=x"),
            400,
            "bad_id",
        ),
        ("/v1/conversations?limit=0".to_owned(), 400, "bad_parameter"),
        ("/v1/conversations?limit=501".to_owned(), 400, "bad_parameter"),
        ("/v1/conversations?limit=many".to_owned(), 400, "bad_parameter"),
        ("/v1/conversations?queue=que_1".to_owned(), 400, "bad_id"),
        ("/v1/conversations?colour=red".to_owned(), 400, "unknown_parameter"),
        (format!("/v1/conversations?text=ann&agent={AIKO}"), 400, "bad_parameter"),
        ("/v1/nonsense".to_owned(), 404, "unknown_route"),
        ("/v1/conversations/".to_owned(), 404, "unknown_route"),
        ("/v1/admin/tenants".to_owned(), 404, "unknown_route"),
    ] {
        let got = rig.get(&path, &sue).await;
        assert_eq!(got.problem(), (status, code), "{path}: {got:?}");
    }
    let got = rig
        .post(
            &format!("/v1/conversations/{unknown}/assign"),
            &sue,
            json!({"agent": "aiko"}),
        )
        .await;
    assert_eq!(got.problem(), (422, "bad_id"));
    assert_eq!(got.json["errors"][0]["pointer"], "/agent");
    assert!(before == rig.node.rows_hash());
}

#[tokio::test]
async fn malformed_idempotency_keys_are_rejected() {
    let rig = crate::tests::rig().await;
    for key in ["", "\"\"", "a\tb", "é", &"x".repeat(256)] {
        let mut request = TestNode::request(
            "POST",
            "/v1/conversations",
            Some(&customer("ann")),
            Some(r#"{"channel":"web_chat"}"#.into()),
        );
        request
            .headers_mut()
            .insert("idempotency-key", key.as_bytes().try_into().unwrap());
        assert_eq!(
            TestNode::send(&rig.public, request).await.problem(),
            (400, "bad_idempotency_key"),
            "{key}"
        );
    }
}

#[tokio::test]
async fn invalid_tokens_are_rejected() {
    let rig = crate::tests::rig().await;
    let good = customer("ann");
    let (head, tail) = good.rsplit_once('.').unwrap();
    let none = "eyJhbGciOiJub25lIiwia2lkIjoia2V5LTEifQ";
    let claims = head.split_once('.').unwrap().1;
    let expired = token_until(OWN_TENANT, Role::Customer, "ann", unix_now_s() - 60);
    let cases = [
        (None, "unauthenticated"),
        (Some(String::new()), "unauthenticated"),
        (Some("nonsense".to_owned()), "token_invalid"),
        (Some(format!("{head}.")), "token_invalid"),
        (Some(format!("{none}.{claims}.")), "token_invalid"),
        (Some(format!("{none}.{claims}.{tail}")), "token_invalid"),
        (Some(expired), "token_expired"),
        (Some(API_KEY.to_owned()), "token_invalid"),
    ];
    for (token, code) in cases {
        let got = TestNode::send(&rig.public, TestNode::request("GET", "/v1/me", token.as_deref(), None)).await;
        assert_eq!(got.problem(), (401, code), "{token:?}");
        assert!(
            got.header("www-authenticate")
                .is_some_and(|value| value.starts_with("Bearer")),
            "{got:?}"
        );
        assert!(
            token.is_none_or(|token| token.len() < 8 || !got.text.contains(&token)),
            "the response contains the token"
        );
    }
    let basic = Request::get("/v1/me")
        .header("authorization", "Basic YTpi")
        .body(Body::empty())
        .unwrap();
    assert_eq!(
        TestNode::send(&rig.public, basic).await.problem(),
        (401, "unauthenticated")
    );
}

#[tokio::test]
async fn staff_tokens_without_a_matching_agent_are_forbidden() {
    let rig = crate::tests::rig().await;
    for (tenant, role, name) in [
        (OWN_TENANT, Role::Agent, "nobody"),
        (OWN_TENANT, Role::Supervisor, "aiko"),
        (OTHER_TENANT, Role::Agent, "agt_000000000000000000000000000000ff"),
    ] {
        let got = rig.get("/v1/me", &token(tenant, role, name)).await;
        assert_eq!(got.problem(), (403, "forbidden"), "{name}");
    }
}

/// Sends random text to every public operation that takes JSON. Each must return a 4xx problem and change nothing.
#[tokio::test]
async fn random_bodies_are_rejected() {
    let rig = crate::tests::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let before = rig.node.rows_hash();
    let mut random = rand::rngs::SmallRng::seed_from_u64(7);
    let pieces = [
        "{", "}", "[", "]", ":", ",", "\"", "epoch", "body", "text", "null", "-1", "1e999", "\\u0000", "é", " ", "true",
    ];
    let document = serde_json::to_value(crate::tests::openapi_document()).unwrap();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            // Skip uploads, for which any bytes are valid.
            if operation["requestBody"]["content"]["application/json"].is_null() || path.starts_with("/v1/admin/") {
                continue;
            }
            for _ in 0..20 {
                let noise: String = (0..random.random_range(1..12))
                    .map(|_| pieces[random.random_range(0..pieces.len())])
                    .collect();
                let path = path.replace("{conversation}", &id);
                let method = method.to_uppercase();
                let got = TestNode::send(
                    &rig.public,
                    TestNode::request(&method, &path, Some(&agent("aiko")), Some(noise.clone())),
                )
                .await;
                assert!(
                    (400..500).contains(&got.problem().0),
                    "{method} {path} {noise}: {got:?}"
                );
            }
        }
    }
    assert!(before == rig.node.rows_hash());
}

#[tokio::test]
async fn engine_errors_map_to_http_problems() {
    let rig = crate::tests::rig().await;
    for (error, status, code, retry_after) in [
        (EngineError::NoLeader, 503, "no_leader", Some("1")),
        (EngineError::Stopping, 503, "stopping", Some("1")),
        (
            EngineError::Overloaded { retry_after_ms: 2_500 },
            429,
            "overloaded",
            Some("3"),
        ),
        (EngineError::OutcomeUnknown, 504, "outcome_unknown", Some("1")),
        (EngineError::DiskFull, 507, "disk_full", Some("5")),
        (
            EngineError::Internal("secret of the house".to_owned()),
            500,
            "internal",
            None,
        ),
    ] {
        *rig.node.fails_with.lock() = Some(error);
        let got = rig
            .post("/v1/conversations", &customer("ann"), json!({"channel": "web_chat"}))
            .await;
        assert_eq!(got.problem(), (status, code));
        assert_eq!(got.header("retry-after"), retry_after, "{code}");
        assert!(!got.text.contains("secret"), "{got:?}");
    }
}

/// Size limits apply to the decoded text, not to its JSON encoding.
#[tokio::test]
async fn maximum_length_texts_are_accepted_when_escaped() {
    use routing::limits::{ATTRIBUTE_VALUE_MAX_BYTES, ATTRIBUTES_MAX, BODY_MAX_BYTES};
    let rig = crate::tests::rig().await;
    let escaped = |bytes: usize| "\\u0000".repeat(bytes);
    let value = escaped(ATTRIBUTE_VALUE_MAX_BYTES);
    let attributes: Vec<String> = (0..ATTRIBUTES_MAX)
        .map(|key| format!("\"{key}\":\"{value}\""))
        .collect();
    let text = escaped(BODY_MAX_BYTES);
    let start = format!(
        r#"{{"channel":"web_chat","message":{{"text":"{text}"}},"attributes":{{{}}}}}"#,
        attributes.join(",")
    );
    let request = TestNode::request("POST", "/v1/conversations", Some(&customer("ann")), Some(start));
    let started = TestNode::send(&rig.public, request).await.ok();
    let id = started["receipt"]["conversation"].as_str().unwrap().to_owned();
    const MESSAGES: usize = 12;
    for _ in 1..MESSAGES {
        let message = format!(r#"{{"body":{{"text":"{text}"}}}}"#);
        let path = format!("/v1/conversations/{id}/messages");
        let request = TestNode::request("POST", &path, Some(&customer("ann")), Some(message));
        TestNode::send(&rig.public, request).await.ok();
    }
    // A page of long messages ends early, and `next_after` gives the position of the next page.
    let (mut found, mut pages, mut after) = (0, 0, json!(0));
    while !after.is_null() {
        let path = format!("/v1/conversations/{id}/entries?after={after}");
        let mut page = rig.get(&path, &customer("ann")).await.ok();
        found += page["entries"].as_array().unwrap().len();
        pages += 1;
        after = page["next_after"].take();
    }
    assert_eq!((found, pages), (MESSAGES, 2));
}

/// Checks that a `PUT` without a body is rejected and changes nothing. Such a request once replaced the whole routing
/// policy with an empty one.
#[tokio::test]
async fn missing_body_does_not_clear_settings() {
    let rig = crate::tests::rig().await;
    let before = rig.node.rows_hash();
    for part in ["policy?force=true", "routing", "rules"] {
        let got = rig
            .admin("PUT", &format!("/v1/admin/tenants/{OWN_TENANT}/{part}"), None)
            .await;
        assert_eq!(got.problem(), (400, "missing_body"), "{part}");
    }
    assert!(before == rig.node.rows_hash());
}

#[tokio::test]
async fn timestamps_are_limited_to_exact_json_integers() {
    let rig = crate::tests::rig().await;
    for of in ["reports", "history/conversations", "history/presences"] {
        let until = |ms: u64| format!("/v1/admin/tenants/{OWN_TENANT}/{of}?from_ms=0&until_ms={ms}");
        rig.admin("GET", &until(1 << 53), None).await.ok();
        let got = rig.admin("GET", &until((1 << 53) + 1), None).await;
        assert_eq!(got.problem(), (400, "bad_parameter"), "{of}");
    }
}
