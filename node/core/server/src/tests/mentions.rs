//! Tests of mentioning agents in internal notes.

use std::sync::atomic::Ordering;

use engine::service::address_index;
use engine::service::records::{Collection, KeyRange};
use routing::command::Command;
use routing::platform::grants::{DUE_COLLECTION, GRANT_LIFETIME_MS, Grantee};
use serde_json::json;
use testing::{AIKO, BERT, OWN_TENANT, agent, customer};

#[tokio::test]
async fn mentioned_offline_agent_is_notified_and_can_read_and_add_notes() {
    let rig = crate::tests::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let path = format!("/v1/conversations/{id}");
    let bert = agent("bert");
    rig.run(OWN_TENANT, Command::SignOut { agent: BERT });
    assert_eq!(rig.get(&path, &bert).await.problem().0, 404, "only Aiko has access");

    let note = json!({ "body": { "text": "@bert do we have it in blue?" }, "mentions": [BERT] });
    rig.post(&format!("{path}/notes"), &agent("aiko"), note).await.ok();
    let mentions = rig.get("/v1/me/mentions", &bert).await.ok();
    let mention = &mentions["mentions"][0];
    assert_eq!(
        (
            &mention["by"],
            &mention["by_name"],
            &mention["conversation"]["conversation"]
        ),
        (&json!(AIKO), &json!("aiko"), &json!(id))
    );
    assert_eq!(
        mention["entry"]["content"]["body"]["text"],
        "@bert do we have it in blue?"
    );

    let seen = rig.get(&path, &bert).await.ok();
    assert_eq!(seen["mentioned"], json!([BERT]));
    assert!(
        !seen["attributes"].to_string().contains("mentioned"),
        "mentions must not also appear as attributes: {seen}"
    );
    let answer = json!({ "body": { "text": "We do." } });
    rig.post(&format!("{path}/notes"), &bert, answer.clone()).await.ok();
    let to_the_customer = rig.post(&format!("{path}/messages"), &bert, answer).await;
    assert_eq!(to_the_customer.problem().0, 403);
    let seen = rig.get(&path, &customer("ann")).await.ok();
    assert!(!seen.to_string().contains(&BERT.to_string()), "{seen}");

    let until = json!({ "until": mention["agent_seq"] });
    rig.post("/v1/me/mentions/seen", &bert, until).await.ok();
    assert_eq!(rig.get("/v1/me/mentions", &bert).await.ok()["mentions"], json!([]));

    let grant = format!("{path}/grants/{BERT}");
    let refused = rig.call("DELETE", &grant, &bert, json!({})).await;
    assert_eq!(refused.problem().0, 403);
    rig.call("DELETE", &grant, &agent("aiko"), json!({})).await.ok();
    assert_eq!(rig.get(&path, &bert).await.problem().0, 404);
}

#[tokio::test]
async fn a_mention_ends_when_it_is_due_and_another_one_renews_it() {
    let rig = crate::tests::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let path = format!("/v1/conversations/{id}");
    let note = json!({ "body": { "text": "Please look." }, "mentions": [BERT] });
    let expire_after = |elapsed_ms: u64| {
        rig.node.began_ms.fetch_add(elapsed_ms, Ordering::Relaxed);
        let command = Command::ChangeGrant {
            conversation: id.parse().unwrap(),
            grantee: Grantee::Agent(BERT),
            expires_at_ms: None,
        };
        rig.run(OWN_TENANT, command);
    };
    for _ in 0..2 {
        rig.post(&format!("{path}/notes"), &agent("aiko"), note.clone())
            .await
            .ok();
        expire_after(GRANT_LIFETIME_MS - 60_000);
        rig.get(&path, &agent("bert")).await.ok();
    }
    expire_after(60_000);
    assert_eq!(rig.get(&path, &agent("bert")).await.problem().0, 404);
    let due = Collection::<()>::new(DUE_COLLECTION);
    let left = rig.state.records(OWN_TENANT).keys(due, KeyRange::all()).await;
    assert!(left.unwrap().is_empty());
}

#[tokio::test]
async fn the_backfill_gives_a_mention_from_log_version_1_an_expiry_time() {
    let rig = crate::tests::rig().await;
    rig.node.began_ms.store(runtime::clock::now_ms(), Ordering::Relaxed);
    *rig.node.older_version.lock() = Some(1);
    let (id, _) = rig.assigned_conversation().await;
    let (path, aiko) = (format!("/v1/conversations/{id}"), agent("aiko"));
    let note = json!({ "body": { "text": "Please look." }, "mentions": [BERT] });
    rig.post(&format!("{path}/notes"), &aiko, note).await.ok();
    *rig.node.older_version.lock() = None;

    let grants = format!("{path}/grants");
    let listed = rig.get(&grants, &aiko).await.ok();
    assert_eq!(listed["grants"][0]["id"], json!(BERT));
    assert!(listed["grants"][0]["expires_at_ms"].is_null(), "a read changes nothing");
    address_index::backfill_step(&rig.state, OWN_TENANT).await.unwrap();
    assert!(rig.get(&grants, &aiko).await.ok()["grants"][0]["expires_at_ms"].is_u64());
}
