//! Tests that every operation checks the caller's tenant, role and access to the conversation.

use protocol::token::Role;
use runtime::error::EngineError;
use serde_json::{Value, json};
use testing::{AIKO, BERT, OTHER_TENANT, QUEUE, SUE, TestNode, agent, customer, supervisor, token};

/// Returns a valid request body for a conversation operation, so that only authorization can reject the request.
pub(crate) fn body_for(path: &str, epoch: u64) -> Value {
    let act = path.rsplit_once("{conversation}/").map_or("", |(_, act)| act);
    match act {
        "messages" => json!({"body": {"text": "x"}, "epoch": epoch}),
        "emails" => json!({"to": [{"address": "ann@example.org"}], "body": {"text": "x"}, "epoch": epoch}),
        "files" => json!({"any": "bytes"}),
        "notes" => json!({"body": {"text": "x"}}),
        "integration/notes" => json!({"integration": "shop", "text": "x"}),
        "ai-decisions" => json!({"action": "act_1", "approve": true}),
        "recording" => json!({"paused": true}),
        "external-party" => json!({"number": "+81312345678"}),
        "softphone" => json!({"sdp": "v=0"}),
        "read" => json!({"seq": 1}),
        "attributes" => json!({"attributes": {"plan": "gold"}}),
        "" => json!({"priority": 7}),
        "macros" => json!({"macro": "escalate"}),
        "merge" => json!({"source": "conv_00000000000000000000000000000098"}),
        "channel" => json!({"account": "mail", "address": "ann@example.org"}),
        "customer" => json!({"customer": "bob"}),
        "entries/{seq}/split" | "scheduled-replies/{seq}/send" => json!({}),
        "scheduled-replies" | "scheduled-replies/{seq}" => {
            json!({"send_at_ms": runtime::clock::now_ms() + 3_600_000, "body": {"text": "x"}})
        }
        "tags" => json!({"remove": ["press"]}),
        "transcript" | "follow-up" => json!({"address": "ann@example.org"}),
        "external-participants" => json!({"name": "driver"}),
        "close" | "reopen" | "resume" | "pause" | "offer/accept" | "wrap-up/finish" => json!({"epoch": epoch}),
        "transfer" => json!({"epoch": epoch, "to": {"kind": "queue", "queue": QUEUE}}),
        "override" => json!({"change": {"priority": 9}}),
        "pull" | "star" | "push-subscription" | "grants/{grant}" | "followers/{agent}" => json!({}),
        "assign" => json!({"agent": AIKO}),
        "offer/decline" => json!({"epoch": epoch, "reason": "busy"}),
        "invitations" => json!({"epoch": epoch, "agent": BERT, "role": "consult"}),
        "invitation/accept" | "invitation/decline" | "leave" | "unsnooze" | "handoff" => json!({}),
        "join" => json!({"role": "monitor"}),
        "participants/remove" => json!({"epoch": epoch, "agent": BERT}),
        "transfer/complete" => json!({"epoch": epoch, "to": BERT}),
        "whispers" | "entries/{seq}" => json!({"body": {"text": "x"}}),
        "snooze" => json!({"epoch": epoch, "schedule": {"at_ms": 90_000}}),
        "callback" => json!({"contact": "+81 3 1234 5678"}),
        "hold" => json!({"reason": "Case 114"}),
        "reminders" => json!({"remind_at_ms": runtime::clock::now_ms() + 3_600_000}),
        "entries/{seq}/pin" => json!({"pinned": true}),
        "entries/{seq}/reactions" => json!({"emoji": "thumbs_up"}),
        "entries/{seq}/redact" => json!({}),
        "visit" => json!({"pages": [{"url": "https://shop.example/"}]}),
        "rating" => json!({"rating": 5}),
        "rating-exclusion" => json!({"excluded": true, "reason": "x"}),
        "wrap-up/extend" => json!({"epoch": epoch, "by_ms": 1}),
        _ => panic!("no body known for {path}; add it"),
    }
}

/// Returns the method, path and a valid body for every operation on the conversation.
fn operations(conversation: &str, epoch: u64) -> Vec<(String, String, Option<Value>)> {
    let document = serde_json::to_value(crate::tests::openapi_document()).unwrap();
    let mut found = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        if !path.starts_with("/v1/conversations/{conversation}") {
            continue;
        }
        for (method, operation) in item.as_object().unwrap() {
            let body = (!operation["requestBody"].is_null()).then(|| body_for(path, epoch));
            found.push((
                method.to_uppercase(),
                path.replace("{conversation}", conversation)
                    .replace("{seq}", "1")
                    .replace("{agent}", &BERT.to_string())
                    .replace("{grant}", &BERT.to_string()),
                body,
            ));
        }
    }
    assert!(found.len() >= 32, "{}", found.len());
    found
}

async fn refused_everywhere(rig: &TestNode, token: &str, conversation: &str, epoch: u64) {
    let missing = "conv_00000000000000000000000000000099";
    let before = rig.node.rows_hash();
    let real = operations(conversation, epoch);
    let unreal = operations(missing, epoch);
    for ((method, path, body), (_, other, _)) in real.into_iter().zip(unreal) {
        let send = |path: &str| TestNode::request(&method, path, Some(token), body.as_ref().map(Value::to_string));
        let got = TestNode::send(&rig.public, send(&path)).await;
        assert!(
            matches!(got.problem(), (404, "unknown_conversation") | (403, "forbidden")),
            "{method} {path}: {got:?}"
        );
        let nothing = TestNode::send(&rig.public, send(&other)).await;
        assert_eq!(
            got.text, nothing.text,
            "{method} {path}: reveals that the conversation exists"
        );
    }
    assert!(before == rig.node.rows_hash(), "the state changed");
}

#[tokio::test]
async fn another_tenant_is_rejected_on_every_operation() {
    let rig = crate::tests::rig().await;
    let (id, epoch) = rig.assigned_conversation().await;
    for (role, name) in [
        (Role::Customer, "ann"),
        (Role::Agent, "aiko"),
        (Role::Supervisor, "sue"),
    ] {
        refused_everywhere(&rig, &token(OTHER_TENANT, role, name), &id, epoch).await;
        let got = rig
            .get("/v1/conversations", &token(OTHER_TENANT, role, name))
            .await
            .ok();
        assert_eq!(got["conversations"], json!([]));
    }
}

#[tokio::test]
async fn another_customer_is_rejected_on_every_operation() {
    let rig = crate::tests::rig().await;
    let (id, epoch) = rig.assigned_conversation().await;
    refused_everywhere(&rig, &customer("bob"), &id, epoch).await;
    assert_eq!(
        rig.get("/v1/conversations", &customer("bob")).await.ok()["conversations"],
        json!([])
    );
}

/// Checks that an agent with no access to a conversation is rejected on every operation without learning its status.
/// Only agents who can see the conversation, or were once assigned to it, may be told the specific reason.
#[tokio::test]
async fn another_agent_is_rejected_on_every_operation() {
    let rig = crate::tests::rig().await;
    let (id, epoch) = rig.assigned_conversation().await;
    refused_everywhere(&rig, &agent("bert"), &id, epoch).await;
}

#[tokio::test]
async fn former_assignee_gets_the_reason_for_a_rejection() {
    let rig = crate::tests::rig().await;
    let (id, epoch) = rig.assigned_conversation().await;
    let close = json!({"epoch": epoch});
    let path = |act: &str| format!("/v1/conversations/{id}/{act}");
    rig.post(&path("close"), &agent("aiko"), close.clone()).await.ok();
    let late = rig.post(&path("pause"), &agent("aiko"), close).await;
    assert_eq!(late.problem(), (409, "wrong_state"));
}

#[tokio::test]
async fn first_message_is_attributed_to_its_author() {
    let rig = crate::tests::rig().await;
    let first = async |token: String, body: Value| {
        let started = rig.post("/v1/conversations", &token, body).await.ok();
        let id = started["receipt"]["conversation"].as_str().unwrap().to_owned();
        let read = async |token: String| {
            let transcript = rig.get(&format!("/v1/conversations/{id}/entries"), &token).await.ok();
            transcript["entries"][0]["content"]["author"].clone()
        };
        [read(supervisor()).await, read(customer("ann")).await]
    };
    let hello = json!({"channel": "web_chat", "message": {"text": "hello"}});
    let from_customer = json!({"role": "customer"});
    assert_eq!(
        first(customer("ann"), hello).await,
        [from_customer.clone(), from_customer]
    );
    let body = json!({"channel": "web_chat", "customer": "ann", "message": {"text": "your parcel is here"}});
    let aiko = json!({"role": "agent", "agent": AIKO});
    assert_eq!(first(agent("aiko"), body.clone()).await, [aiko.clone(), aiko]);
    let (sue, somebody) = (
        json!({"role": "supervisor", "agent": SUE}),
        json!({"role": "supervisor"}),
    );
    assert_eq!(first(supervisor(), body).await, [sue, somebody]);
}

#[tokio::test]
async fn stale_epoch_is_rejected() {
    let rig = crate::tests::rig().await;
    let (id, epoch) = rig.assigned_conversation().await;
    let path = format!("/v1/conversations/{id}/messages");
    let body = |epoch: u64| json!({"body": {"text": "late"}, "epoch": epoch});
    assert_eq!(
        rig.post(&path, &agent("aiko"), body(epoch - 1)).await.problem(),
        (409, "stale_epoch")
    );
    // Without an epoch, the request applies to the current assignment.
    let unfenced = json!({"body": {"text": "no epoch"}});
    rig.post(&path, &agent("aiko"), unfenced).await.ok();
    rig.post(&path, &agent("aiko"), body(epoch)).await.ok();
}

#[tokio::test]
async fn agents_see_waiting_conversations_only_in_their_queues() {
    let rig = crate::tests::rig().await;
    let id = rig.waiting_conversation().await;
    let path = format!("/v1/conversations/{id}");
    rig.get(&path, &agent("aiko")).await.ok();
    assert_eq!(
        rig.get(&path, &agent("bert")).await.problem(),
        (404, "unknown_conversation")
    );
    let list = format!("/v1/conversations?queue={QUEUE}");
    assert_eq!(
        rig.get(&list, &agent("aiko")).await.ok()["conversations"][0]["conversation"],
        id
    );
    for path in [list.as_str(), "/v1/conversations?customer=ann"] {
        let page = rig.get(path, &agent("bert")).await.ok();
        assert_eq!(
            (&page["conversations"], &page["total"]),
            (&json!([]), &json!(0)),
            "{path}"
        );
    }
    assert_eq!(
        rig.get("/v1/conversations?customer=ann", &customer("ann"))
            .await
            .problem(),
        (403, "forbidden")
    );
    assert_eq!(
        rig.get("/v1/conversations?customer=ann", &supervisor()).await.ok()["conversations"][0]["conversation"],
        id
    );
}

#[tokio::test]
async fn customers_cannot_choose_the_customer_priority_or_queue() {
    let rig = crate::tests::rig().await;
    let (ann, sue) = (customer("ann"), supervisor());
    let path = "/v1/conversations";
    for body in [
        json!({"channel": "web_chat", "customer": "bob"}),
        json!({"channel": "web_chat", "priority": 9}),
        json!({"channel": "web_chat", "queues": [QUEUE]}),
    ] {
        assert_eq!(
            rig.post(path, &ann, body.clone()).await.problem(),
            (403, "forbidden"),
            "{body}"
        );
    }
    let got = rig.post(path, &sue, json!({"channel": "web_chat"})).await;
    assert_eq!(got.problem(), (422, "missing_field"));
    let got = rig
        .post(
            path,
            &sue,
            json!({"channel": "web_chat", "customer": "ann", "priority": 9}),
        )
        .await
        .ok();
    assert_eq!(got["conversation"]["priority"], 9);
    assert_eq!(
        rig.get(path, &ann).await.ok()["conversations"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
    assert_eq!(
        rig.post("/v1/me/sign-in", &ann, json!({})).await.problem(),
        (403, "forbidden")
    );
}

#[tokio::test]
async fn new_node_refreshes_keys_before_rejecting_a_token() {
    let rig = crate::tests::rig().await;
    let (ann, path) = (customer("ann"), "/v1/conversations");
    rig.node.forget_keys();
    *rig.node.fails_with.lock() = Some(EngineError::NoLeader);
    let got = rig.get(path, &ann).await;
    assert_eq!(got.problem(), (503, "no_leader"), "the error must be retryable");
    *rig.node.fails_with.lock() = None;
    rig.get(path, &ann).await.ok();
}
