//! Tests of conversation search and its access control.

use serde_json::{Value, json};
use testing::{agent, customer, supervisor};

fn found(page: &Value) -> Vec<&str> {
    let all = page["found"].as_array().unwrap();
    all.iter()
        .map(|one| one["conversation"]["customer"].as_str().unwrap())
        .collect()
}

#[tokio::test]
async fn search_finds_open_and_closed_conversations_newest_first() {
    let rig = crate::tests::rig().await;
    let (id, epoch) = rig.assigned_conversation().await;
    for (who, text) in [
        (customer("ann"), "Is the PARCEL blue?"),
        (agent("aiko"), "青いｶﾊﾞﾝです。"),
    ] {
        let body = json!({ "body": { "text": text } });
        rig.post(&format!("/v1/conversations/{id}/messages"), &who, body)
            .await
            .ok();
    }
    let begin = json!({ "message": { "text": "My parcel, please." }, "attributes": { "name": "Bob Ross" } });
    rig.post("/v1/conversations", &customer("bob"), begin).await.ok();

    let search = async |text: &str, token: &str| {
        let text = text.replace(' ', "%20");
        rig.get(&format!("/v1/search?text={text}"), token).await.ok()
    };
    let page = search("parcel", &supervisor()).await;
    assert_eq!(found(&page), ["bob", "ann"], "{page}");
    assert_eq!(page["found"][1]["excerpts"][0]["text"], "Is the PARCEL blue?");
    assert_eq!(
        page["found"][1]["excerpts"][0]["highlights"],
        json!([{"start": 7, "end": 13}])
    );
    assert_eq!(page.get("next_cursor"), Some(&Value::Null));
    for (text, whose) in [
        ("blue カバン", &["ann"][..]),
        ("ross parcel", &["bob"]),
        ("ross blue", &[]),
        ("%22parcel blue%22", &["ann"]),
        ("%22blue parcel%22", &[]),
        ("plea*", &["bob"]),
    ] {
        assert_eq!(found(&search(text, &supervisor()).await), whose, "{text}");
    }

    // Agents find conversations that wait in their queues, are assigned to them, or were when they closed.
    assert_eq!(found(&search("parcel", &agent("aiko")).await), ["bob", "ann"]);
    assert_eq!(found(&search("parcel", &agent("bert")).await), Vec::<&str>::new());
    let path = format!("/v1/conversations/{id}");
    rig.post(&format!("{path}/close"), &agent("aiko"), json!({ "epoch": epoch }))
        .await
        .ok();
    let finish = json!({ "epoch": epoch });
    rig.post(&format!("{path}/wrap-up/finish"), &agent("aiko"), finish)
        .await;
    assert_eq!(found(&search("parcel", &agent("aiko")).await), ["bob", "ann"]);
    rig.get(&format!("{path}/entries"), &agent("aiko")).await.ok();
    assert_eq!(
        rig.get(&format!("{path}/entries"), &agent("bert")).await.problem().0,
        404
    );

    // Results are paginated, and a match in another agent's conversation is audited as a view.
    let page = rig.get("/v1/search?text=parcel&limit=1", &supervisor()).await.ok();
    assert_eq!(found(&page), ["bob"]);
    let next = page["next_cursor"].as_str().unwrap();
    let page = rig
        .get(&format!("/v1/search?text=parcel&cursor={next}"), &supervisor())
        .await
        .ok();
    assert_eq!(found(&page), ["ann"]);
    let path = format!("/v1/admin/tenants/{}/audit", testing::OWN_TENANT);
    let audit = rig.admin("GET", &path, None).await.text;
    assert!(audit.contains("\"action\":\"view\"") && audit.contains(&id), "{audit}");
    for nothing in ["", "%20"] {
        let refused = rig.get(&format!("/v1/search?text={nothing}"), &supervisor()).await;
        assert_eq!(refused.problem(), (400, "bad_parameter"));
    }
}

#[tokio::test]
async fn match_outside_the_transcript_has_an_excerpt() {
    let rig = crate::tests::rig().await;
    rig.resource("tag", "press", json!({})).await.ok();
    let start = json!({ "message": { "text": "Hello" }, "attributes": { "name": "Bob Ross" } });
    let started = rig.post("/v1/conversations", &customer("painter"), start).await.ok();
    let id = started["receipt"]["conversation"].as_str().unwrap();
    let path = format!("/v1/conversations/{id}/tags");
    rig.call("PATCH", &path, &supervisor(), json!({ "add": ["press"] }))
        .await
        .ok();

    for (typed, field, text, start, end) in [
        ("press", "tags", "press", 0, 5),
        ("ross", "attributes.name", "Bob Ross", 4, 8),
        ("painter", "customer", "painter", 0, 7),
    ] {
        let page = rig.get(&format!("/v1/search?text={typed}"), &supervisor()).await.ok();
        let expected = json!([{"field": field, "text": text, "highlights": [{"start": start, "end": end}]}]);
        assert_eq!(page["found"][0]["excerpts"], expected, "{typed}");
    }
}

#[tokio::test]
async fn last_page_has_a_null_cursor() {
    let rig = crate::tests::rig().await;
    rig.waiting_conversation().await;
    for (path, token) in [
        ("/v1/conversations", customer("ann")),
        ("/v1/conversations", supervisor()),
        ("/v1/contacts", supervisor()),
        ("/v1/search?text=ann", supervisor()),
    ] {
        let page = rig.get(path, &token).await.ok();
        assert_eq!(page.get("next_cursor"), Some(&Value::Null), "{path}");
    }
}
