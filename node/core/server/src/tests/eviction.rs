//! Tests that closed conversations keep working after they have left memory.

use std::sync::atomic::Ordering;

use engine::executor::CommandExecutor;
use routing::command::{Author, Body, Command, IdempotencyKey, Principal, Timer};
use routing::ids::{ConversationId, CustomerId};
use routing::limits::{EVICT_AFTER_MIN_MS, EVICT_AFTER_MS};
use routing::rejection::Rejection;
use routing::settings::RoutingSettings;
use runtime::error::EngineError;
use serde_json::json;
use testing::{OWN_TENANT, TestNode, customer, supervisor};

const YEAR_MS: u64 = 365 * 86_400_000;

fn is_in_memory(rig: &TestNode, id: ConversationId) -> bool {
    let state = rig.node.state.read();
    state.tenant(OWN_TENANT).unwrap().conversation(id).is_some()
}

async fn close(rig: &TestNode, id: ConversationId) {
    let path = format!("/v1/conversations/{id}/close");
    rig.post(&path, &customer("ann"), json!({})).await.ok();
}

pub(super) fn evict_after(rig: &TestNode, conversation: ConversationId, after_ms: u64) {
    rig.node.began_ms.fetch_add(after_ms, Ordering::Relaxed);
    let timer = Timer::Archive { conversation };
    rig.run(OWN_TENANT, Command::Fire { timer });
    assert!(!is_in_memory(rig, conversation));
}

#[tokio::test]
async fn customer_lists_retries_and_reopens_after_eviction() {
    let rig = crate::tests::rig().await;
    let id: ConversationId = rig.waiting_conversation().await.parse().unwrap();
    let send = |number| {
        let key = IdempotencyKey {
            principal: Principal::Customer(CustomerId("ann".to_owned())),
            instance: 7,
            number,
        };
        let message = Command::PostMessage {
            conversation: id,
            author: Author::Customer,
            body: Body {
                media_type: "text/plain".to_owned(),
                text: "hello".to_owned(),
            },
        };
        CommandExecutor::command(&*rig.node, OWN_TENANT, Some(key), message)
    };
    let first = send(1).await.unwrap();
    close(&rig, id).await;
    evict_after(&rig, id, EVICT_AFTER_MS);

    let me = rig.get("/v1/me", &customer("ann")).await;
    assert!(me.text.contains(&id.to_string()), "{}", me.text);
    let retried = send(1).await.unwrap();
    assert_eq!((retried.repeated, retried.seq), (true, first.seq));

    evict_after(&rig, id, EVICT_AFTER_MS);
    assert_eq!(send(2).await.unwrap().conversation, Some(id));
    let seen = rig.get(&format!("/v1/conversations/{id}"), &customer("ann")).await.ok();
    assert_eq!(seen["phase"], "waiting");
}

#[tokio::test]
async fn staff_edit_and_reopen_a_year_later() {
    let rig = crate::tests::rig().await;
    let id: ConversationId = rig.waiting_conversation().await.parse().unwrap();
    let path = format!("/v1/conversations/{id}");
    let tag = format!("/v1/admin/tenants/{OWN_TENANT}/resources/tag/vip");
    rig.admin("PUT", &tag, Some(json!({}))).await.ok();
    close(&rig, id).await;
    evict_after(&rig, id, YEAR_MS);

    let add = json!({ "add": ["vip"] });
    rig.call("PATCH", &format!("{path}/tags"), &supervisor(), add)
        .await
        .ok();
    evict_after(&rig, id, EVICT_AFTER_MS);
    assert_eq!(rig.get(&path, &supervisor()).await.ok()["tags"], json!(["vip"]));

    let reopen = format!("{path}/reopen");
    let late = rig.post(&reopen, &customer("ann"), json!({})).await;
    assert_eq!(late.problem(), (409, "too_late_to_reopen"));
    rig.post(&reopen, &supervisor(), json!({})).await.ok();
    assert_eq!(rig.get(&path, &supervisor()).await.ok()["tags"], json!(["vip"]));
}

#[tokio::test]
async fn chat_that_staff_reopen_is_not_abandoned() {
    let rig = crate::tests::rig().await;
    let conversation: ConversationId = rig.waiting_conversation().await.parse().unwrap();
    let path = format!("/v1/conversations/{conversation}");
    let phase_after_hold = async || {
        rig.node.began_ms.fetch_add(61_000, Ordering::Relaxed);
        let timer = Timer::AbandonHold { conversation };
        // The command is rejected if the timer is not set.
        let _ = CommandExecutor::command(&*rig.node, OWN_TENANT, None, Command::Fire { timer }).await;
        rig.get(&path, &supervisor()).await.ok()["phase"].clone()
    };
    rig.run(OWN_TENANT, Command::CustomerLeft { conversation });
    assert_eq!(phase_after_hold().await, "closed");

    rig.post(&format!("{path}/reopen"), &supervisor(), json!({})).await.ok();
    assert_eq!(phase_after_hold().await, "waiting");
    rig.run(OWN_TENANT, Command::CustomerReturned { conversation });
    rig.run(OWN_TENANT, Command::CustomerLeft { conversation });
    assert_eq!(phase_after_hold().await, "waiting");
}

#[tokio::test]
async fn record_that_may_be_stale_is_refused() {
    let rig = crate::tests::rig().await;
    let id: ConversationId = rig.waiting_conversation().await.parse().unwrap();
    close(&rig, id).await;
    let restore = {
        let state = rig.node.state.read();
        let closed = state.tenant(OWN_TENANT).unwrap().closed(id).unwrap();
        closed.into_restore(state.at_ms())
    };
    evict_after(&rig, id, EVICT_AFTER_MS);

    let refused = CommandExecutor::command(&*rig.node, OWN_TENANT, None, restore).await;
    assert!(
        matches!(refused, Err(EngineError::Rejected(Rejection::StaleVersion { .. }))),
        "{refused:?}"
    );
    assert!(!is_in_memory(&rig, id));
}

#[tokio::test]
async fn skipped_restore_admits_new_commands_but_never_repeats_one() {
    let rig = crate::tests::rig().await;
    let id: ConversationId = rig.waiting_conversation().await.parse().unwrap();
    let send = |number| {
        let key = IdempotencyKey {
            principal: Principal::Customer(CustomerId("ann".to_owned())),
            instance: 7,
            number,
        };
        // Any command that needs no conversation will do.
        let (add, remove, rekeyed) = (Vec::new(), Vec::new(), Vec::new());
        let command = Command::UpdateArchive { add, remove, rekeyed };
        CommandExecutor::command(&*rig.node, OWN_TENANT, Some(key), command)
    };
    // Higher than the numbers that the server generated for the customer's other requests.
    let first = 1 << 40;
    send(first).await.unwrap();
    close(&rig, id).await;
    evict_after(&rig, id, EVICT_AFTER_MS);
    rig.run(OWN_TENANT, Command::SkipRestore { conversation: id });

    assert!(!send(first + 1).await.unwrap().repeated);
    assert!(!is_in_memory(&rig, id));
    let too_old = EngineError::Rejected(Rejection::TooOld { number: first });
    assert_eq!(send(first).await.unwrap_err(), too_old);
}

#[tokio::test]
async fn raising_the_eviction_delay_does_not_admit_a_stale_record() {
    let rig = crate::tests::rig().await;
    let set_delay = |evict_after_ms| {
        let settings = RoutingSettings {
            evict_after_ms,
            ..RoutingSettings::default()
        };
        CommandExecutor::command(&*rig.node, OWN_TENANT, None, Command::PutRouting { settings })
    };
    assert!(set_delay(EVICT_AFTER_MIN_MS - 1).await.is_err());
    set_delay(EVICT_AFTER_MIN_MS).await.unwrap();
    let id: ConversationId = rig.waiting_conversation().await.parse().unwrap();
    close(&rig, id).await;
    let restore = {
        let state = rig.node.state.read();
        let closed = state.tenant(OWN_TENANT).unwrap().closed(id).unwrap();
        closed.into_restore(state.at_ms())
    };
    evict_after(&rig, id, EVICT_AFTER_MIN_MS);
    set_delay(EVICT_AFTER_MS).await.unwrap();

    let refused = CommandExecutor::command(&*rig.node, OWN_TENANT, None, restore).await;
    assert!(
        matches!(refused, Err(EngineError::Rejected(Rejection::StaleVersion { .. }))),
        "{refused:?}"
    );
}
