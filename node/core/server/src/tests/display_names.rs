//! Tests of display names.

use protocol::access::Permission;
use routing::command::{Command, Value as Attribute};
use routing::ids::AgentId;
use routing::settings::{AgentSettings, BOT};
use serde_json::{Value, json};
use testing::{OWN_TENANT, QUEUE, TestNode, TestResponse, agent, customer};

fn path(rest: &str) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}/resources{rest}")
}

fn batch(key: &str, text: &str) -> Value {
    json!({"changes": [{"kind": "display_name", "name": key, "resource": {"text": text}}]})
}

async fn rename(rig: &TestNode, key: &str, text: &str) -> TestResponse {
    rig.admin("POST", &path(""), Some(batch(key, text))).await
}

#[tokio::test]
async fn a_display_name_has_a_history_and_survives_a_client_that_does_not_know_it() {
    let rig = crate::tests::rig().await;
    let longest = "x".repeat(64);
    for name in ["vip", longest.as_str()] {
        rig.resource("tag", name, json!({})).await.ok();
        rename(&rig, &format!("tag/{name}"), "Key account").await.ok();
    }
    rename(&rig, "tag/vip", "大切なお客様").await.ok();
    rename(&rig, "team/vip", "Another kind").await.ok();
    rig.resource("tag", "vip", json!({"archived": true})).await.ok();

    let one = rig.admin("GET", &path("/tag/vip"), None).await.ok();
    assert_eq!(one["display_name"], "大切なお客様");
    let listed = rig.get("/v1/resources/tag", &agent("aiko")).await.ok();
    assert_eq!(listed["resources"][0]["display_name"], "大切なお客様");
    assert_eq!(listed["resources"][1]["display_name"], "Key account");

    let own = path("/display_name/tag%2Fvip");
    let history = rig.admin("GET", &format!("{own}/versions"), None).await.ok();
    assert_eq!(history["versions"][0]["resource"]["text"], "Key account");
    assert_eq!(history["versions"][1]["resource"]["text"], "大切なお客様");
    rig.admin("DELETE", &own, None).await.ok();
    let one = rig.admin("GET", &path("/tag/vip"), None).await.ok();
    assert_eq!(one.get("display_name"), None);
}

#[tokio::test]
async fn a_list_has_the_display_names_of_more_than_one_page() {
    let rig = crate::tests::rig().await;
    let mut changes = Vec::new();
    for number in 100..220 {
        changes.push(json!({"kind": "tag", "name": format!("t{number}"), "resource": {}}));
        let resource = json!({"text": format!("Tag {number}")});
        changes.push(json!({"kind": "display_name", "name": format!("tag/t{number}"), "resource": resource}));
    }
    rig.admin("POST", &path(""), Some(json!({"changes": changes})))
        .await
        .ok();
    let listed = rig.admin("GET", &path("/tag?limit=500"), None).await.ok();
    assert_eq!(listed["resources"][119]["display_name"], "Tag 219");
}

#[tokio::test]
async fn an_invalid_display_name_is_refused() {
    let rig = crate::tests::rig().await;
    for key in [
        "vip",
        "tag/",
        "queue/sales",
        "macro/close",
        "blocklist/a",
        "workspace/x",
    ] {
        let refused = rename(&rig, key, "Name").await;
        assert_eq!(refused.problem(), (422, "invalid_value"), "{key}");
        assert_eq!(refused.json["errors"][0]["pointer"], "/changes/0/name");
        assert_eq!(refused.json["errors"][0]["code"], "invalid_value");
    }
    for text in [" ", "two\nlines"] {
        let refused = rename(&rig, "tag/vip", text).await;
        assert_eq!(refused.problem(), (422, "invalid_value"), "{text}");
    }
}

#[tokio::test]
async fn renaming_needs_the_access_that_changing_the_item_needs() {
    let rig = crate::tests::rig().await;
    rig.resource("team", "sales", json!({"queues": []})).await.ok();
    let elsewhere = json!({"queues": [QUEUE]});
    rig.resource("disposition", "refunded", elsewhere).await.ok();
    let editor = rig.api_key(&[Permission::ContentWrite]).await;
    let manager = rig.api_key(&[Permission::SettingsWrite]).await;
    let guard = rig.api_key(&[Permission::SecurityWrite]).await;
    let scopes = [Permission::ContentWrite, Permission::SettingsWrite];
    let limited = rig.api_key_in(OWN_TENANT, &scopes, &["sales"]).await;
    for (token, key, is_allowed) in [
        (&editor, "tag/vip", true),
        (&editor, "workspace/default", false),
        (&editor, "bot/helper", false),
        (&manager, "workspace/default", true),
        (&manager, "role/auditor", false),
        (&manager, "ivr_recording/welcome", true),
        (&editor, "ivr_recording/welcome", false),
        (&manager, "api_key/crm", false),
        (&guard, "api_key/crm", true),
        (&guard, "tag/vip", false),
        (&limited, "tag/vip", true),
        (&limited, "disposition/refunded", false),
        (&limited, "skill/billing", false),
    ] {
        let answer = rig.post(&path(""), token, batch(key, "Name")).await;
        assert_eq!(answer.status, if is_allowed { 200 } else { 403 }, "{key}");
    }
    let direct = path("/display_name/role%2Fauditor");
    let refused = rig.call("PUT", &direct, &manager, json!({"text": "Name"})).await;
    assert_eq!(refused.problem(), (403, "forbidden"));
}

#[tokio::test]
async fn staff_and_customers_see_the_display_names_that_concern_them() {
    let rig = crate::tests::rig().await;
    let (bot, aiko) = (AgentId(9_000), agent("aiko"));
    let mut settings = AgentSettings {
        name: "helper".to_owned(),
        ..AgentSettings::default()
    };
    settings.attributes.insert(BOT.to_owned(), Attribute::Bool(true));
    rig.run(OWN_TENANT, Command::PutAgent { agent: bot, settings });
    rig.get("/v1/directory/names", &aiko).await.ok();
    for (key, text) in [
        ("workspace/default", "Acme Tea"),
        ("bot/helper", "Hana"),
        ("bot/aiko", "Not a bot"),
        ("skill/billing", "Invoices"),
        ("webhook/crm", "A private name"),
    ] {
        rename(&rig, key, text).await.ok();
    }

    let names = rig.get("/v1/directory/names", &aiko).await.ok();
    assert_eq!(names["workspace"], "Acme Tea");
    assert_eq!(names["display_names"]["skill"], json!({"billing": "Invoices"}));
    assert_eq!(names["display_names"].get("webhook"), None);
    let agents = names["agents"].as_array().unwrap();
    let has_agent = |name: &str| agents.iter().any(|one| one["name"] == name);
    assert!(has_agent("Hana") && has_agent("aiko"), "{agents:?}");

    let profile = format!("/v1/agents/{bot}/profile");
    assert_eq!(rig.get(&profile, &customer("ann")).await.ok()["name"], "Hana");
}
