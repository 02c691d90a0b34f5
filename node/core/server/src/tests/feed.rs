//! Tests of the event feed and its cursors.

use std::time::Duration;

use routing::command::{Command, Principal, Value as Stored};
use routing::ids::CustomerId;
use routing::platform::contacts::{ContactUpdate, Feedback, FeedbackKind};
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, agent, customer, supervisor};

async fn read(rig: &TestNode, query: &str) -> Value {
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/feed?{query}");
    rig.admin("GET", &path, None).await.ok()
}

fn types(page: &Value) -> Vec<&str> {
    let events = page["events"].as_array().expect("events").iter();
    events.map(|event| event["type"].as_str().expect("a type")).collect()
}

#[tokio::test]
async fn events_are_returned_once_and_in_order() {
    let rig = crate::tests::rig().await;
    let before = read(&rig, "after=latest").await;
    assert_eq!(types(&before), Vec::<&str>::new());
    let (id, epoch) = rig.assigned_conversation().await;
    let say = json!({ "body": { "text": "On its way." }, "epoch": epoch });
    let path = format!("/v1/conversations/{id}/messages");
    rig.post(&path, &agent("aiko"), say).await.ok();

    let after = before["next"].as_str().unwrap();
    let all = read(&rig, &format!("after={after}")).await;
    let mut listed = types(&all);
    assert_eq!(listed[1], "conversation.updated");
    let count = listed.len();
    listed.retain(|kind| *kind != "conversation.updated");
    let expected = [
        "conversation.started",
        "agent.presence",
        "conversation.joined",
        "conversation.message",
    ];
    assert_eq!(listed, expected);
    let last = &all["events"][count - 1];
    assert_eq!((&last["specversion"], &last["subject"]), (&json!("1.0"), &json!(id)));
    assert_eq!(last["data"]["content"]["body"]["text"], "On its way.");

    let cursor = all["events"][count - 3]["id"].as_str().unwrap();
    let rest = read(&rig, &format!("after={cursor}&limit=1")).await;
    assert_eq!(rest["events"], json!([all["events"][count - 2]]));
    let rest = read(&rig, &format!("after={}", rest["next"].as_str().unwrap())).await;
    assert_eq!(rest["events"], json!([last]));
    let agents = read(&rig, &format!("after={after}&types=agent,conversation.closed")).await;
    assert_eq!(types(&agents), ["agent.presence"]);
    assert_eq!(agents["next"], all["next"], "the cursor advances past filtered events");

    let misspelled = format!("/v1/admin/tenants/{OWN_TENANT}/feed?types=agent,conversation.mess");
    assert_eq!(
        rig.admin("GET", &misspelled, None).await.problem(),
        (400, "bad_parameter")
    );
}

#[tokio::test]
async fn long_poll_returns_when_an_event_occurs() {
    let rig = crate::tests::rig().await;
    let latest = read(&rig, "after=latest").await;
    let query = format!(
        "after={}&types=conversation.started&wait_s=30",
        latest["next"].as_str().unwrap()
    );
    let (response, ()) = tokio::join!(read(&rig, &query), async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        rig.waiting_conversation().await;
    });
    assert_eq!(types(&response), ["conversation.started"]);
}

#[tokio::test]
async fn expired_cursor_error_names_the_oldest_cursor() {
    let rig = crate::tests::rig().await;
    let path = |after: &str| format!("/v1/admin/tenants/{OWN_TENANT}/feed?after={after}");
    let latest = read(&rig, "after=latest").await["next"].as_str().unwrap().to_owned();
    let (incarnation, number) = latest.split_once('-').unwrap();
    let gone = rig.admin("GET", &path(&format!("feedfeed-{number}")), None).await;
    assert_eq!(gone.problem(), (410, "cursor_expired"));
    assert!(gone.text.contains(&format!("`{incarnation}-0`")), "{}", gone.text);
    for wrong in ["7", "latest-", &format!("{incarnation}-999999")] {
        assert_eq!(
            rig.admin("GET", &path(wrong), None).await.problem(),
            (400, "bad_cursor"),
            "{wrong}"
        );
    }
    let all = rig.get(&path("latest"), &customer("ann")).await;
    assert_eq!(all.status, 403, "customers cannot read the feed");
}

#[tokio::test]
async fn events_carry_the_new_values_until_they_are_erased() {
    let rig = crate::tests::rig().await;
    let (id, epoch) = rig.assigned_conversation().await;
    let conversation = id.parse().unwrap();
    let latest = read(&rig, "after=latest").await;
    let query = format!("after={}", latest["next"].as_str().unwrap());
    let values = [("pet".to_owned(), Some(Stored::Text("okapi".to_owned())))];
    let attributes = values.clone().into();
    rig.run(
        OWN_TENANT,
        Command::SetAttributes {
            conversation,
            attributes,
        },
    );
    let order = FeedbackKind::Order {
        id: "okapi-1".to_owned(),
        thousandths: 12_500,
        currency: "EUR".to_owned(),
    };
    let survey = FeedbackKind::Survey {
        survey: Some("loyalty".to_owned()),
        rating: None,
        nps: Some(9),
        comments: [("why".to_owned(), "a fine okapi".to_owned())].into(),
    };
    let [order, survey] = [order, survey].map(|kind| {
        ContactUpdate::Feedback(Box::new(Feedback {
            conversation,
            agent: None,
            kind,
        }))
    });
    let updates =
        [ContactUpdate::Fields(values.into()), order, survey].map(|update| (CustomerId("ann".to_owned()), update));
    let by = Principal::Admin("crm".to_owned());
    rig.run(
        OWN_TENANT,
        Command::UpdateContacts {
            updates: updates.into(),
            by,
        },
    );

    let page = read(&rig, &query).await;
    assert_eq!(
        types(&page),
        [
            "conversation.updated",
            "customer.changed",
            "conversation.order_recorded",
            "conversation.survey_answered"
        ]
    );
    let data = |position: usize| &page["events"][position]["data"];
    assert_eq!(data(0)["changes"], json!({ "attributes": { "pet": "okapi" } }));
    assert_eq!(data(1)["fields"], json!({ "pet": "okapi" }));
    assert_eq!(
        (&data(2)["order"], &data(2)["total"]),
        (&json!("okapi-1"), &json!(12.5))
    );
    assert!(
        data(3)["nps"] == 9 && data(3)["comments"]["why"] == "a fine okapi",
        "{page}"
    );

    let (path, body) = (format!("/v1/conversations/{id}"), json!({ "epoch": epoch }));
    rig.post(&format!("{path}/close"), &agent("aiko"), body.clone())
        .await
        .ok();
    rig.post(&format!("{path}/wrap-up/finish"), &agent("aiko"), body).await;
    let updates = read(&rig, &format!("{query}&types=conversation.updated")).await;
    let closed = &updates["events"].as_array().unwrap().last().unwrap()["data"]["changes"];
    assert_eq!(
        (&closed["phase"], closed.get("agent")),
        (&json!("closed"), Some(&Value::Null))
    );

    rig.call("DELETE", "/v1/contacts/ann", &supervisor(), json!(null))
        .await
        .ok();
    let erased = read(&rig, &query).await;
    assert!(!erased.to_string().contains("okapi"), "{erased}");
    assert_eq!(erased["events"][0]["data"]["changes"], Value::Null);
    let last = erased["events"].as_array().unwrap().last().unwrap();
    assert_eq!(last["type"], "customer.erased");
    assert_eq!(last["data"]["contact_key"], data(1)["contact_key"]);
}
