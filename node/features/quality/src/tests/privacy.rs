//! Reviews share their conversation's erasure and legal holds, and stay hidden from customers.

use engine::service::subjects::Inventory;
use protocol::access::Permission;
use routing::command::Command;
use routing::platform::keys::RuleNumber;
use serde_json::{Value, json};
use testing::{OWN_TENANT, agent, customer};

use super::fixture::{DAY_MS, Fixture, RAJ, RITA, calibration, review};

#[tokio::test]
async fn erasure_and_retention_remove_reviews_and_a_hold_keeps_them() {
    let f = Fixture::new().await;
    let owner = f.rig.session_with_role("owner").await.bearer;
    let mut ids = Vec::new();
    for contact in ["erased", "expired", "held"] {
        let id = f.resolved(contact, "aiko").await;
        f.submit(&id, &f.rita, json!([1, 2, 5])).await.ok();
        f.calibrate(&id, &[RITA, RAJ]).await.ok();
        ids.push(id);
    }
    f.rig
        .call("PUT", "/v1/contacts/held/hold", &owner, json!({"reason": "Case 1"}))
        .await
        .ok();
    f.rig
        .call("DELETE", "/v1/contacts/erased", &owner, Value::Null)
        .await
        .ok();
    assert_eq!(f.rig.get(&review(&ids[0]), &f.rita).await.status, 404);
    assert_eq!(f.totals().await[3], 2.0);

    f.rig.run(
        OWN_TENANT,
        Command::PurgeBefore {
            rule: RuleNumber::default(),
            before_ms: f.day_ms + DAY_MS / 4,
        },
    );
    for (token, list) in [
        (&f.rita, "reviews"),
        (&f.rita, "calibrations"),
        (&agent("aiko"), "reviews"),
    ] {
        assert_eq!(f.list(token, list).await, ids[2..], "{list}");
    }
    for path in [review, calibration] {
        assert_eq!(f.rig.get(&path(&ids[1]), &f.rita).await.status, 404);
        assert_eq!(
            f.rig
                .call("DELETE", &path(&ids[2]), &owner, Value::Null)
                .await
                .problem(),
            (409, "legal_hold")
        );
    }
}

#[tokio::test]
async fn a_review_changes_nothing_that_a_customer_receives() {
    let (f, ann) = (Fixture::new().await, customer("ann"));
    let (id, key) = (f.chat("ann").await, f.rig.api_key(&Permission::ALL[..]).await);
    let received = async || {
        let export = f.rig.get("/v1/contacts/ann/export", &key).await.ok();
        assert_eq!(export["conversations"].as_array().unwrap().len(), 1);
        let transcript = f.rig.get(&format!("/v1/conversations/{id}/entries"), &ann).await.ok();
        (export["conversations"].clone(), transcript)
    };
    let before = received().await;
    f.submit(&id, &f.rita, json!([1, 2, 5])).await.ok();
    assert_eq!(received().await, before);
    assert_eq!(f.rig.get(&review(&id), &ann).await.status, 403);
    let feed = f
        .rig
        .admin(
            "GET",
            &format!("/v1/admin/tenants/{OWN_TENANT}/feed?types=review"),
            None,
        )
        .await
        .ok();
    assert_eq!(feed["events"][0]["data"], json!({"conversation": id}));
}

#[tokio::test]
async fn redaction_rules_apply_to_comments() {
    let f = Fixture::new().await;
    f.rig
        .resource("redaction_rule", "words", json!({"pattern": "okapi|dispute"}))
        .await
        .ok();
    let id = f.resolved("ann", "aiko").await;
    let answers = vec![json!({"rating": 1, "comment": "an okapi"}); 3];
    f.rig
        .call(
            "PUT",
            &review(&id),
            &f.rita,
            json!({"scorecard": f.scorecard, "answers": answers, "comment": "okapi"}),
        )
        .await
        .ok();
    let stored = f.respond(&id, &agent("aiko"), "dispute").await.ok()["review"].take();
    let comments = [
        "/evaluation/answers/2/comment",
        "/evaluation/comment",
        "/history/1/comment",
    ];
    assert_eq!(
        comments.map(|at| stored.pointer(at).unwrap().as_str().unwrap()),
        ["an ***", "***", "***"]
    );
}

#[tokio::test]
async fn the_tenant_export_has_reviews_but_not_their_index() {
    let f = Fixture::new().await;
    let id = f.chat("ann").await;
    f.submit(&id, &f.rita, json!([1, 2, 5])).await.ok();
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/export");
    let export = f.rig.admin("GET", &path, None).await.text;
    let lines = export.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let records: Vec<Value> = lines.filter(|line| line["type"] == "record").collect();
    assert_eq!(records.len(), 1, "{export}");
    assert_eq!(records[0]["data"]["collection"], "quality.reviews");
    assert_eq!(records[0]["data"]["value"]["conversation"]["id"], json!(id));
}

#[tokio::test]
async fn reviews_expire_with_report_data_unless_they_are_held() {
    let f = Fixture::new().await;
    let owner = f.rig.session_with_role("owner").await.bearer;
    let mut ids = Vec::new();
    for contact in ["expired", "held"] {
        let id = f.resolved(contact, "aiko").await;
        f.submit(&id, &f.rita, json!([1, 2, 5])).await.ok();
        f.calibrate(&id, &[RITA, RAJ]).await.ok();
        ids.push(id);
    }
    let reason = json!({"reason": "Case 1"});
    f.rig.call("PUT", "/v1/contacts/held/hold", &owner, reason).await.ok();
    let (state, inventory) = (&f.rig.state, f.rig.state.extension::<Inventory>());

    inventory
        .expire_report_data(state, OWN_TENANT, f.day_ms - DAY_MS)
        .await
        .unwrap();
    assert_eq!(f.list(&f.rita, "reviews").await.len(), 2);

    inventory
        .expire_report_data(state, OWN_TENANT, f.day_ms + DAY_MS)
        .await
        .unwrap();
    for list in ["reviews", "calibrations"] {
        assert_eq!(f.list(&f.rita, list).await, ids[1..], "{list}");
    }
    assert_eq!(f.list(&agent("aiko"), "reviews").await, ids[1..]);
}
