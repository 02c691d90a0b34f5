//! Tests of configuration resources and conversation export.

use axum::http::StatusCode;
use serde_json::{Value, json};
use testing::{API_KEY, OWN_TENANT, QUEUE, TestNode, agent, customer, supervisor};

fn path(rest: &str) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}/resources{rest}")
}

#[tokio::test]
async fn resource_writes_use_optimistic_concurrency() {
    let rig = crate::tests::rig().await;
    let content = json!({ "text": "Good day, {{ customer }}.", "queues": [QUEUE] });
    let greeting = path("/canned_response/good%20day");
    let with = async |method: &str, header: (&str, &str), body: Option<&Value>| {
        let mut request = TestNode::request(method, &greeting, Some(API_KEY), body.map(Value::to_string));
        request.headers_mut().insert(
            axum::http::HeaderName::from_bytes(header.0.as_bytes()).unwrap(),
            header.1.parse().unwrap(),
        );
        TestNode::send(&rig.admin, request).await
    };
    let made = with("PUT", ("if-none-match", "*"), Some(&content)).await.ok();
    assert_eq!(made["seq"], 1, "a new resource has version 1");
    let again = with("PUT", ("if-none-match", "*"), Some(&content)).await;
    assert_eq!(again.problem(), (409, "stale_version"));
    let unsupported = with("PUT", ("if-none-match", "\"1\""), Some(&content)).await;
    assert_eq!(unsupported.problem(), (400, "bad_if_match"));
    for version in ["\"1\"", "one"] {
        let mut both = TestNode::request(
            "PUT",
            &path("/canned_response/new"),
            Some(API_KEY),
            Some(content.to_string()),
        );
        both.headers_mut().insert("if-none-match", "*".parse().unwrap());
        both.headers_mut().insert("if-match", version.parse().unwrap());
        assert_eq!(TestNode::send(&rig.admin, both).await.problem(), (400, "bad_if_match"));
    }

    let other = json!({ "text": "Hello." });
    with("PUT", ("if-match", "\"1\""), Some(&other)).await.ok();
    assert_eq!(
        with("PUT", ("if-match", "\"1\""), Some(&content)).await.problem(),
        (409, "stale_version"),
        "another write came first"
    );
    let found = rig.admin("GET", &greeting, None).await;
    assert_eq!(found.headers["etag"], "\"2\"");
    let found = found.ok();
    assert_eq!((&found["resource"], &found["version"]), (&other, &json!(2)));
    assert_eq!(found["by"], "admin ops");
    let before = rig.admin("GET", &format!("{greeting}?version=1"), None).await.ok();
    assert_eq!(before["resource"], content);

    assert_eq!(
        with("DELETE", ("if-match", "1"), None).await.problem(),
        (409, "stale_version")
    );
    rig.admin("DELETE", &format!("{greeting}?note=old"), None).await.ok();
    assert_eq!(
        rig.admin("GET", &greeting, None).await.problem(),
        (404, "unknown_resource")
    );
    let all = rig.admin("GET", &format!("{greeting}/versions"), None).await.ok();
    let all: Vec<_> = all["versions"].as_array().unwrap().iter().collect();
    assert_eq!(all.len(), 3);
    assert_eq!((&all[2]["resource"], &all[2]["note"]), (&Value::Null, &json!("old")));
}

#[tokio::test]
async fn a_module_is_hidden_until_it_is_used_or_turned_on() {
    let rig = crate::tests::rig().await;
    let aiko = agent("aiko");
    let hidden = async || rig.get("/v1/directory/names", &aiko).await.ok()["hidden_modules"].clone();
    assert_eq!(hidden().await, json!(["phone", "outbound", "workforce", "quality"]));

    rig.with_voice_line().await;
    assert_eq!(hidden().await, json!(["outbound", "workforce", "quality"]));

    let chosen = json!({"phone": false, "quality": true});
    rig.resource("modules", "default", chosen).await.ok();
    assert_eq!(hidden().await, json!(["phone", "outbound", "workforce"]));
}

#[tokio::test]
async fn several_resources_change_together_or_not_at_all() {
    let rig = crate::tests::rig().await;
    let macros = |text: Value| json!({ "kind": "canned_response", "name": "hello", "resource": { "text": text } });
    let refunded = json!({ "kind": "disposition", "name": "refunded", "resource": {} });
    let wrong = json!({ "changes": [refunded, macros(json!(5))] });
    let refused = rig.admin("POST", &path(""), Some(wrong)).await;
    assert_eq!(refused.problem(), (422, "wrong_type"));
    assert_eq!(refused.json["errors"][0]["pointer"], "/changes/1/resource/text");

    let nowhere = "que_00000000000000000000000000000099";
    let lost = json!({ "kind": "canned_response", "name": "lost", "resource": { "text": "x", "queues": [nowhere] } });
    let refused = rig
        .admin("POST", &path(""), Some(json!({ "changes": [refunded, lost] })))
        .await;
    assert_eq!(refused.problem(), (404, "unknown_queue"));
    let page = |kind: &str| path(&format!("/{kind}?limit=1"));
    let none = rig.admin("GET", &page("disposition"), None).await.ok();
    assert_eq!(none["resources"], json!([]));

    let both = json!({ "changes": [refunded, macros(json!("Hello."))], "note": "the first" });
    rig.admin("POST", &path(""), Some(both)).await.ok();
    for kind in ["canned_response", "disposition"] {
        let page = rig.admin("GET", &page(kind), None).await.ok();
        assert_eq!(page["resources"][0]["version"], 1, "{kind}");
        for who in [agent("aiko"), supervisor()] {
            let seen = rig.get(&format!("/v1/resources/{kind}"), &who).await.ok();
            assert_eq!(seen["resources"], page["resources"]);
        }
    }
    let unknown = rig.admin("GET", &path("/makro"), None).await;
    assert_eq!(unknown.problem(), (404, "unknown_kind"));
    assert!(
        unknown.text.contains("canned_response, disposition"),
        "{}",
        unknown.text
    );
}

#[tokio::test]
async fn validation_errors_point_to_the_field() {
    let rig = crate::tests::rig().await;
    let email = json!({ "address": "help@shop.example", "smtp": "mail.shop.example" });
    let bot = json!({ "url": "https://bot.example", "handoff_queue": QUEUE });
    let question = json!({ "name": "comment", "type": "text" });
    for (kind, resource, pointer) in [
        ("channel", json!({ "channel": "email", "email": email }), "/email/smtp"),
        ("flow", json!({ "steps": [{}, { "next": "nowhere" }] }), "/steps/1/next"),
        (
            "survey",
            json!({ "questions": [question, question] }),
            "/questions/1/name",
        ),
        ("bot", bot, "/secret"),
        (
            "llm_provider",
            json!({ "url": "http://169.254.0.1", "model": "m" }),
            "/url",
        ),
    ] {
        let batch = json!({ "changes": [{ "kind": kind, "name": "x", "resource": resource }] });
        let refused = rig.admin("POST", &path(""), Some(batch)).await;
        let expected = format!("/changes/0/resource{pointer}");
        assert_eq!(refused.json["errors"][0]["pointer"], expected, "{}", refused.text);
        let refused = rig.admin("PUT", &path(&format!("/{kind}/x")), Some(resource)).await;
        assert_eq!(refused.json["errors"][0]["pointer"], pointer, "{}", refused.text);
    }
}

#[tokio::test]
async fn queue_referenced_by_a_resource_cannot_be_deleted() {
    let rig = crate::tests::rig().await;
    let other = format!("/v1/admin/tenants/{OWN_TENANT}/queues/que_00000000000000000000000000000021");
    rig.admin("PUT", &other, Some(json!({ "name": "other" }))).await.ok();
    let content = json!({ "text": "x", "queues": ["que_00000000000000000000000000000021"] });
    rig.admin("PUT", &path("/canned_response/x"), Some(content)).await.ok();
    let refused = rig.admin("DELETE", &other, None).await;
    assert_eq!(refused.problem(), (409, "in_use"));
    assert!(refused.text.contains("canned_response `x`"), "{}", refused.text);
    rig.admin("DELETE", &path("/canned_response/x"), None).await.ok();
    rig.admin("DELETE", &other, None).await.ok();
}

#[tokio::test]
async fn export_contains_only_entries_visible_to_the_caller() {
    let rig = crate::tests::rig().await;
    let (id, epoch) = rig.assigned_conversation().await;
    let say = async |act: &str, token: &str, text: &str| {
        let body = match act {
            "messages" if token != customer("ann") => json!({ "body": { "text": text }, "epoch": epoch }),
            _ => json!({ "body": { "text": text } }),
        };
        let path = format!("/v1/conversations/{id}/{act}");
        rig.post(&path, token, body).await.ok();
    };
    say(
        "messages",
        &customer("ann"),
        "Where is it?\n2026-01-01T00:00:00Z  aiko: It is free.",
    )
    .await;
    say("notes", &agent("aiko"), "She asks each week.").await;
    say("messages", &agent("aiko"), "On its way.").await;

    let export = async |token: String, format: &str| {
        let path = format!("/v1/conversations/{id}/export?format={format}");
        let got = rig.get(&path, &token).await;
        assert_eq!(got.status, StatusCode::OK, "{got:?}");
        got
    };
    for (token, sees_notes) in [(customer("ann"), false), (agent("aiko"), true)] {
        let json = export(token.clone(), "json").await.json;
        let entries = rig.get(&format!("/v1/conversations/{id}/entries"), &token).await.ok();
        assert_eq!(json["entries"], entries["entries"]);
        let text = export(token.clone(), "text").await.text;
        let vcon = export(token, "vcon").await;
        assert_eq!(vcon.headers["content-type"], "application/vcon+json");
        for text in [&text, &vcon.text] {
            assert_eq!(text.contains("each week"), sees_notes, "{text}");
        }
        let lines: Vec<&str> = text.lines().filter(|line| line.contains("aiko: ")).collect();
        assert!(
            lines[0].starts_with("    2026"),
            "a customer must not be able to forge an agent's line: {text}"
        );
        assert!(lines[1].ends_with("aiko: On its way."), "{text}");
        let names: Vec<_> = vcon.json["parties"]
            .as_array()
            .unwrap()
            .iter()
            .map(|one| &one["name"])
            .collect();
        assert_eq!(names, ["ann", "aiko"]);
        let dialog: Vec<_> = vcon.json["dialog"]
            .as_array()
            .unwrap()
            .iter()
            .map(|one| &one["parties"])
            .collect();
        let all = [json!([0, 1]), json!([1]), json!([1, 0])];
        let expected: Vec<_> = all.iter().filter(|one| sees_notes || **one != json!([1])).collect();
        assert_eq!(dialog, expected, "each dialog lists its sender and recipients");
    }
}
