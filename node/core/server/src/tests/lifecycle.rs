//! Tests of the conversation lifecycle through the REST API.

use routing::command::Command;
use routing::settings::{Classification, Rule};
use serde_json::{Value, json};
use testing::{OWN_TENANT, QUEUE, TestNode, agent, customer, supervisor};

#[tokio::test]
async fn a_conversation_from_start_to_end() {
    let rig = crate::tests::rig().await;
    let (ann, aiko) = (customer("ann"), agent("aiko"));
    let body = json!({
        "channel": "web_chat", "message": {"text": "hello"},
        "attributes": {"plan": "gold", "age": 3, "vip": true, "cart_total": 249.9, "none": null},
    });
    let got = rig.post("/v1/conversations", &ann, body).await;
    assert_eq!(got.status, 201);
    let location = got.header("location").unwrap().to_owned();
    let started = got.ok();
    let id = started["receipt"]["conversation"].as_str().unwrap().to_owned();
    assert_eq!(location, format!("/v1/conversations/{id}"));
    let shown = &started["conversation"];
    assert_eq!(
        (&shown["phase"], &shown["customer"], &shown["epoch"]),
        (&json!("waiting"), &json!("ann"), &Value::Null)
    );
    let attributes = json!({"plan": "gold", "age": 3, "vip": true, "cart_total": 249.9});
    assert_eq!(shown["attributes"], attributes);

    rig.post("/v1/me/sign-in", &aiko, json!({"presence": {"state": "available"}}))
        .await
        .ok();
    let epoch = rig.offer(&id, testing::AIKO).0;
    let desk = rig.get("/v1/me", &aiko).await.ok();
    assert_eq!(
        (&desk["role"], &desk["agent"]["presence"]),
        (&json!("agent"), &json!("available"))
    );
    assert_eq!(desk["conversations"][0]["phase"], "offered");
    assert!(
        rig.get(&location, &ann).await.ok().get("agent").is_none(),
        "the customer must not see which agent has the offer"
    );

    let epoch = rig
        .post(&format!("{location}/offer/accept"), &aiko, json!({"epoch": epoch}))
        .await
        .ok()["epoch"]
        .clone();
    rig.post(
        &format!("{location}/notes"),
        &aiko,
        json!({"body": {"text": "difficult"}}),
    )
    .await
    .ok();
    let message = json!({"body": {"text": "hi"}, "epoch": epoch});
    let seq = rig.post(&format!("{location}/messages"), &aiko, message).await.ok()["seq"].clone();
    rig.call("PUT", &format!("{location}/read"), &ann, json!({"seq": seq}))
        .await
        .ok();
    let change = json!({"attributes": {"plan": null, "age": 4, "cart_total": 250.0}});
    rig.call("PATCH", &format!("{location}/attributes"), &ann, change)
        .await
        .ok();

    let theirs = rig.get(&format!("{location}/entries"), &ann).await.ok();
    let ours = rig.get(&format!("{location}/entries"), &aiko).await.ok();
    assert_eq!(kinds(&theirs), ["message", "joined", "message"]);
    assert_eq!(kinds(&ours), ["message", "joined", "note", "message"]);
    for page in [&theirs, &ours] {
        assert_no_gap(page);
    }
    assert!(!theirs.to_string().contains("difficult"));
    let view = rig.get(&location, &ann).await.ok();
    assert_eq!(view["attributes"], json!({"age": 4, "vip": true, "cart_total": 250}));
    assert_eq!(
        (&view["phase"], &view["read"]),
        (
            &json!("assigned"),
            &json!([{"reader": {"role": "customer"}, "seq": seq}])
        )
    );

    rig.post(
        &format!("{location}/close"),
        &aiko,
        json!({"epoch": epoch, "disposition": "solved"}),
    )
    .await
    .ok();
    assert_eq!(rig.get(&location, &ann).await.ok()["phase"], "closed");
    let more = json!({"body": {"text": "one more thing"}});
    rig.post(&format!("{location}/messages"), &ann, more).await.ok();
    assert_eq!(
        rig.get(&location, &ann).await.ok()["phase"],
        "waiting",
        "a customer message reopens the conversation"
    );
}

fn kinds(page: &Value) -> Vec<&str> {
    let entries = page["entries"].as_array().unwrap().iter();
    entries
        .map(|entry| entry["content"]["kind"].as_str().unwrap())
        .collect()
}

/// Asserts that each entry's `prev` is the `seq` of the preceding entry on the page.
fn assert_no_gap(page: &Value) {
    let mut last = 0;
    for entry in page["entries"].as_array().unwrap() {
        assert_eq!(entry["prev"], last, "{page}");
        last = entry["seq"].as_u64().unwrap();
    }
}

#[tokio::test]
async fn pages_of_notes_do_not_end_a_customers_transcript() {
    let rig = crate::tests::rig().await;
    let (id, epoch) = rig.assigned_conversation().await;
    let path = format!("/v1/conversations/{id}");
    for n in 0..7 {
        rig.post(
            &format!("{path}/notes"),
            &agent("aiko"),
            json!({"body": {"text": format!("note {n}")}}),
        )
        .await
        .ok();
    }
    rig.post(
        &format!("{path}/messages"),
        &agent("aiko"),
        json!({"body": {"text": "hi"}, "epoch": epoch}),
    )
    .await
    .ok();
    let (mut after, mut seen) = (0, Vec::new());
    loop {
        let page = rig
            .get(&format!("{path}/entries?limit=2&after={after}"), &customer("ann"))
            .await
            .ok();
        let entries = page["entries"].as_array().unwrap();
        seen.extend(
            entries
                .iter()
                .map(|entry| (entry["prev"].as_u64().unwrap(), entry["seq"].as_u64().unwrap())),
        );
        match page["next_after"].as_u64() {
            Some(next) => after = next,
            None => break,
        }
    }
    assert_eq!(seen, [(0, 1), (1, 9)]);
}

#[tokio::test]
async fn retry_returns_the_original_response() {
    let rig = crate::tests::rig().await;
    let send = |number: u64| {
        let body = Some(json!({"channel": "web_chat"}).to_string());
        let mut request = TestNode::request("POST", "/v1/conversations", Some(&customer("ann")), body);
        request
            .headers_mut()
            .insert("idempotency-key", format!("77-{number}").parse().unwrap());
        TestNode::send(&rig.public, request)
    };
    let (first, again, other) = (send(1).await, send(1).await, send(2).await);
    assert_eq!((first.status.as_u16(), again.status.as_u16()), (201, 201));
    assert_eq!(first.header("location"), again.header("location"));
    let (first, again, other) = (first.ok(), again.ok(), other.ok());
    assert_eq!(first["receipt"]["conversation"], again["receipt"]["conversation"]);
    assert_eq!(
        first["conversation"]["conversation"],
        again["conversation"]["conversation"]
    );
    assert_eq!(
        (&first["receipt"]["repeated"], &again["receipt"]["repeated"]),
        (&json!(false), &json!(true))
    );
    assert_eq!(
        other["receipt"]["conversation"], first["receipt"]["conversation"],
        "the customer's open conversation is reused"
    );
    assert_eq!(other["receipt"]["repeated"], false);
}

/// Closing ends the agent's assignment, but a retry after a lost response must still succeed.
#[tokio::test]
async fn retried_close_succeeds_after_the_assignment_ends() {
    let rig = crate::tests::rig().await;
    let (id, epoch) = rig.assigned_conversation().await;
    for repeated in [false, true] {
        let body = Some(json!({"epoch": epoch}).to_string());
        let mut request = TestNode::request(
            "POST",
            &format!("/v1/conversations/{id}/close"),
            Some(&agent("aiko")),
            body,
        );
        request.headers_mut().insert("idempotency-key", "5-1".parse().unwrap());
        assert_eq!(TestNode::send(&rig.public, request).await.ok()["repeated"], repeated);
    }
}

#[tokio::test]
async fn idempotency_keys_are_scoped_to_the_caller() {
    let rig = crate::tests::rig().await;
    let mut ids = Vec::new();
    for name in ["ann", "bob"] {
        let body = Some(json!({"channel": "web_chat"}).to_string());
        let mut request = TestNode::request("POST", "/v1/conversations", Some(&customer(name)), body);
        request.headers_mut().insert("idempotency-key", "1-1".parse().unwrap());
        ids.push(TestNode::send(&rig.public, request).await.ok()["receipt"]["conversation"].clone());
    }
    assert_ne!(ids[0], ids[1]);
}

#[tokio::test]
async fn supervisor_can_override_assign_and_reply() {
    let rig = crate::tests::rig().await;
    let id = rig.waiting_conversation().await;
    let path = format!("/v1/conversations/{id}");
    let sue = supervisor();
    rig.post(&format!("{path}/override"), &sue, json!({"change": {"priority": 9}}))
        .await
        .ok();
    rig.post(&format!("{path}/override"), &sue, json!({"change": "expedite"}))
        .await
        .ok();
    let view = rig.get(&path, &sue).await.ok();
    assert_eq!(view["priority"], 9);
    let why = rig.get(&format!("{path}/explanation"), &sue).await.ok();
    assert_eq!(
        (&why["position"], &why["removed"]),
        (&json!(1), &json!([{"predicate": "presence", "agents": 2}]))
    );
    rig.post("/v1/me/sign-in", &agent("aiko"), json!({})).await.ok();
    rig.post(&format!("{path}/assign"), &sue, json!({"agent": testing::AIKO}))
        .await
        .ok();
    assert_eq!(rig.get(&path, &sue).await.ok()["phase"], "assigned");
    rig.post(
        &format!("{path}/messages"),
        &sue,
        json!({"body": {"text": "from above"}}),
    )
    .await
    .ok();
    let page = rig.get(&format!("{path}/entries"), &customer("ann")).await.ok();
    let last = page["entries"].as_array().unwrap().last().unwrap().clone();
    assert_eq!(
        last["content"]["author"],
        json!({"role": "supervisor"}),
        "the customer must not see the supervisor's identity"
    );
}

#[tokio::test]
async fn unroutable_conversation_is_rejected() {
    let rig = crate::tests::rig().await;
    let wanted = Rule {
        name: "wanted".to_owned(),
        conditions: Default::default(),
        when: "attributes.wanted".to_owned(),
        parts: vec![(
            1,
            Classification {
                queues: vec![QUEUE],
                ..Classification::default()
            },
        )],
    };
    rig.run(
        OWN_TENANT,
        Command::PutRules {
            rules: vec![wanted],
            fallback: None,
        },
    );
    let before = rig.node.rows_hash();
    let got = rig
        .post("/v1/conversations", &customer("ann"), json!({"channel": "web_chat"}))
        .await;
    assert_eq!(got.problem(), (422, "no_queue"));
    let got = rig.post("/v1/conversations", &supervisor(), json!({"channel": "web_chat", "customer": "ann", "required": [{"skill": "none", "level": 3}], "queues": [testing::QUEUE]})).await;
    assert_eq!(got.problem(), (404, "unknown_skill"));
    assert!(before == rig.node.rows_hash());
}

/// Sending many commands without an idempotency key must not make the server forget the caller's earlier keys.
#[tokio::test]
async fn commands_without_a_key_do_not_evict_idempotency_keys() {
    let rig = crate::tests::rig().await;
    let id = rig.waiting_conversation().await;
    let path = format!("/v1/conversations/{id}/messages");
    let send = |key: Option<&'static str>| {
        let body = Some(json!({"body": {"text": "hello"}}).to_string());
        let mut request = TestNode::request("POST", &path, Some(&customer("ann")), body);
        if let Some(key) = key {
            request.headers_mut().insert("idempotency-key", key.parse().unwrap());
        }
        TestNode::send(&rig.public, request)
    };
    let first = send(Some("9-1")).await.ok();
    for n in 2..100 {
        assert_eq!(send(None).await.ok()["seq"], n);
    }
    let again = send(Some("9-1")).await.ok();
    assert_eq!((&again["seq"], &again["repeated"]), (&first["seq"], &json!(true)));
}

#[tokio::test]
async fn customer_can_check_availability_before_starting() {
    let rig = crate::tests::rig().await;
    let ann = customer("ann");
    let here = rig.get("/v1/availability", &ann).await.ok();
    assert_eq!(
        here,
        json!({"open": true, "can_wait": true, "staffed": true, "p50_ms": 40_000, "p90_ms": 90_000})
    );
    // The test clock is in 1970, long before the first open hours of a calendar that is created today.
    let path = |rest: &str| format!("/v1/admin/tenants/{OWN_TENANT}/{rest}");
    let calendar = "cal_00000000000000000000000000000001";
    let office = json!({"name": "office", "time_zone": "Asia/Tokyo",
        "weekly": [{"weekday": 1, "from_minute": 540, "to_minute": 1080}]});
    rig.admin("PUT", &path(&format!("calendars/{calendar}")), Some(office))
        .await
        .ok();
    let queue =
        json!({"name": "support", "calendar": calendar, "when_closed": {"offline": {"text": "Come back soon."}}});
    rig.admin("PUT", &path(&format!("queues/{QUEUE}?force=true")), Some(queue))
        .await
        .ok();
    let by_attribute = "/v1/availability?channel=web_chat&attributes=%7B%22language%22%3A%22ja%22%7D";
    let mut closed = rig.get(by_attribute, &ann).await.ok();
    assert!(closed["opens_at_ms"].take().is_u64(), "{closed}");
    assert_eq!(
        closed,
        json!({"open": false, "opens_at_ms": null, "can_wait": true, "staffed": false, "text": "Come back soon."})
    );
    assert_eq!(
        rig.get("/v1/conversations", &ann).await.ok()["conversations"],
        json!([]),
        "no conversation was started"
    );
    assert_eq!(
        rig.get("/v1/availability?attributes=ja", &ann).await.problem(),
        (400, "bad_parameter")
    );
    assert_eq!(
        rig.get("/v1/availability", &agent("aiko")).await.problem(),
        (403, "forbidden")
    );
}

/// The default float parser of serde_json reads this number as 4251805609701310.5.
#[tokio::test]
async fn large_integer_with_a_zero_fraction_is_read_exactly() {
    let rig = crate::tests::rig().await;
    let body = r#"{"channel": "web_chat", "attributes": {"order": 4251805609701310.0}}"#;
    let request = TestNode::request("POST", "/v1/conversations", Some(&customer("ann")), Some(body.into()));
    let started = TestNode::send(&rig.public, request).await.ok();
    assert_eq!(
        started["conversation"]["attributes"]["order"],
        json!(4_251_805_609_701_310_i64)
    );
}
