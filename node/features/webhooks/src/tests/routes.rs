//! Tests of webhook configuration, secrets, delivery status and replay.

use policy::resources::{Webhook, id_of};
use routing::command::Command;
use routing::settings::resources::CheckpointSlot;
use serde_json::json;
use testing::{OWN_TENANT, agent};

const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

#[tokio::test]
async fn secret_is_write_only() {
    let rig = crate::tests::rig().await;
    let resources = format!("/v1/admin/tenants/{OWN_TENANT}/resources");
    let hook = |secrets: &[&str], url: &str| json!({ "url": url, "secrets": secrets });
    let put = async |path: &str, body| rig.admin("PUT", &format!("{resources}/{path}"), Some(body)).await;
    let url = "https://crm.example.org/kaiwa";
    assert_eq!(
        put("webhook/crm", hook(&["crm"], url)).await.problem(),
        (404, "unknown_resource")
    );
    assert_eq!(
        put("secret/crm", json!({ "value": SECRET.replace("whsec_", "whsec_?") }))
            .await
            .problem(),
        (422, "invalid_value")
    );
    put("secret/crm", json!({ "value": SECRET })).await.ok();
    for wrong in [
        "crm.example.org",
        "https:///x",
        "ftp://crm.example.org",
        "https://crm example.org",
    ] {
        assert_eq!(
            put("webhook/crm", hook(&["crm"], wrong)).await.problem(),
            (422, "invalid_value"),
            "{wrong}"
        );
    }
    let filtered = |types: &[&str]| json!({ "url": url, "secrets": ["crm"], "types": types });
    let misspelled = put("webhook/crm", filtered(&["agent", "conversation.close"])).await;
    assert_eq!(misspelled.problem(), (422, "invalid_value"));
    let known = ["agent", "automation", "conversation.email", "conversation.imported"];
    put("webhook/crm", filtered(&known)).await.ok();
    for path in ["secret", "secret/crm", "secret/crm/versions", "secret/crm?version=1"] {
        let got = rig.admin("GET", &format!("{resources}/{path}"), None).await;
        assert!(got.status.is_success() && !got.text.contains("MfKQ"), "{path}: {got:?}");
    }
    assert_eq!(
        rig.get("/v1/resources/secret", &agent("aiko")).await.problem(),
        (404, "unknown_kind")
    );
    let gone = rig.admin("DELETE", &format!("{resources}/secret/crm"), None).await;
    assert_eq!(gone.problem(), (409, "in_use"));
}

#[tokio::test]
async fn replay_requeues_dead_letters_and_rewinds_to_a_cursor() {
    let rig = crate::tests::rig().await;
    let path = |rest: &str| format!("/v1/admin/tenants/{OWN_TENANT}/{rest}");
    rig.admin("PUT", &path("resources/secret/crm"), Some(json!({ "value": SECRET })))
        .await
        .ok();
    let hook = json!({ "url": "https://crm.example.org", "secrets": ["crm"], "types": ["conversation.started"] });
    rig.admin("PUT", &path("resources/webhook/crm"), Some(hook)).await.ok();
    rig.waiting_conversation().await;
    let feed = rig.admin("GET", &path("feed"), None).await.ok();
    let events = feed["events"].as_array().unwrap();
    let started = events
        .iter()
        .position(|event| event["type"] == "conversation.started")
        .unwrap() as u64
        + 1;

    let status = async || rig.admin("GET", &path("webhooks"), None).await.ok()["webhooks"][0].clone();
    let before = status().await;
    assert_eq!(
        (&before["state"], &before["in_flight"], &before["dropped"]),
        (&json!("running"), &json!(0), &json!(0))
    );
    assert!(before["lag"].as_u64().unwrap() >= 1, "{before}");
    let stopped = json!({
        "read": started, "parked": { started.to_string(): { "at_ms": 5, "answer": "500" } }, "stopped": { "at_ms": 6, "answer": "410" },
    });
    let checkpoint = Command::Checkpoint {
        slot: CheckpointSlot::Progress,
        resource: id_of::<Webhook>("crm"),
        expected: 0,
        content: stopped.to_string().into(),
    };
    rig.run(OWN_TENANT, checkpoint);
    assert_eq!(status().await["state"], "stopped");
    let deliveries = async || {
        rig.admin("GET", &path("webhooks/crm/deliveries?limit=500"), None)
            .await
            .ok()["deliveries"]
            .clone()
    };
    let all = deliveries().await;
    assert_eq!(
        all.as_array().unwrap().len(),
        1,
        "only subscribed events are listed: {all}"
    );
    assert_eq!(
        (&all[0]["state"], &all[0]["answer"]),
        (&json!("dead_lettered"), &json!("500"))
    );

    rig.admin("POST", &path("webhooks/crm/replay"), Some(json!({})))
        .await
        .ok();
    assert_eq!(deliveries().await[0]["state"], "waiting");
    assert_eq!(status().await["state"], "running");
    let rewind = async |after: &str| {
        rig.admin("POST", &path("webhooks/crm/replay"), Some(json!({ "after": after })))
            .await
            .ok();
        status().await["read"].clone()
    };
    let created = events.iter().rfind(|event| event["type"] == "resource.changed");
    let created = created.unwrap()["id"].as_str().unwrap();
    assert_eq!(rewind(created).await, created);
    // The secret's event precedes the webhook's creation, so a replay from the start of the feed skips it.
    let (incarnation, _) = created.split_once('-').unwrap();
    let feed_start = format!("{incarnation}-0");
    assert_ne!(before["read"], feed_start);
    assert_eq!(rewind(&feed_start).await, before["read"]);
    let wrong = rig
        .admin("POST", &path("webhooks/crm/replay"), Some(json!({ "after": "x-1" })))
        .await;
    assert_eq!(wrong.problem(), (400, "bad_cursor"));
    assert_eq!(
        rig.admin("POST", &path("webhooks/x/replay"), None).await.problem(),
        (404, "unknown_resource")
    );
}
