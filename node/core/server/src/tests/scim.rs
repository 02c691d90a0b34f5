//! Tests of provisioning with SCIM. `node/acceptance/api/test_scim.py` runs a conformance suite.

use policy::resources::Team;
use serde_json::{Value, json};
use testing::{AIKO, BERT, OWN_TENANT, QUEUE, TestNode, TestResponse};

use super::rig_with_protocols;

const TOKEN: &str = "a-scim-token-that-only-the-tests-use";

async fn set_up() -> TestNode {
    let rig = rig_with_protocols().await;
    let login = json!({"issuer": "https://login.example", "client_id": "kaiwa", "scim_token": TOKEN});
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/login");
    rig.admin("PUT", &path, Some(login)).await.ok();
    rig
}

async fn scim(rig: &TestNode, method: &str, path: &str, body: Value) -> TestResponse {
    rig.call(method, &format!("/scim/v2/{OWN_TENANT}/{path}"), TOKEN, body)
        .await
}

async fn read(rig: &TestNode, path: &str) -> Value {
    rig.get(&format!("/scim/v2/{OWN_TENANT}/{path}"), TOKEN).await.ok()
}

async fn patch(rig: &TestNode, path: &str, operation: Value) -> TestResponse {
    scim(rig, "PATCH", path, json!({"Operations": [operation]})).await
}

fn members(group: &Value) -> Value {
    let members = group["members"].as_array().into_iter().flatten();
    members.map(|member| member["value"].clone()).collect()
}

#[tokio::test]
async fn user_names_ignore_case_and_the_email_goes_to_the_account() {
    let rig = set_up().await;
    assert_eq!(
        scim(&rig, "POST", "Users", json!({"userName": "AIKO"})).await.status,
        409
    );
    let emails = json!([{"value": "home@example.org"}, {"value": "ann@example.org", "primary": true}]);
    let user = scim(&rig, "POST", "Users", json!({"userName": "Ann", "emails": emails}))
        .await
        .ok();
    let found = read(&rig, "Users?filter=userName%20eq%20%22aNN%22").await;
    assert_eq!(found["Resources"], json!([user]));
    let metadata = rig.state.backend.metadata();
    let (agent, account) = metadata.accounts.by_email(OWN_TENANT, "ann@example.org").unwrap();
    assert_eq!(json!(agent), user["id"]);
    assert!(!account.email_verified);
}

#[tokio::test]
async fn a_user_gets_the_default_role_of_the_workspace() {
    let rig = set_up().await;
    let role_of_new = async |name: &str| {
        let user = scim(&rig, "POST", "Users", json!({"userName": name})).await.ok();
        let agent = user["id"].as_str().unwrap().parse().unwrap();
        let settings = rig.state.backend.agent_settings(OWN_TENANT, agent);
        settings.unwrap().role.clone()
    };
    assert_eq!(role_of_new("ann").await, "agent");
    engine::service::workspace::mark_as_new(&rig.state, OWN_TENANT)
        .await
        .unwrap();
    assert_eq!(role_of_new("ben").await, "shared_inbox_agent");
}

#[tokio::test]
async fn groups_follow_the_patches_of_okta_and_entra_id() {
    let rig = set_up().await;
    let body = json!({"displayName": "Billing EU", "members": [{"value": AIKO}]});
    let group = scim(&rig, "POST", "Groups", body.clone()).await.ok();
    assert_eq!(scim(&rig, "POST", "Groups", body).await.status, 409);
    let path = format!("Groups/{}", group["id"].as_str().unwrap());
    for (operation, expected) in [
        (
            json!({"op": "Add", "path": "members", "value": [{"value": BERT}]}),
            json!([AIKO, BERT]),
        ),
        (
            json!({"op": "Remove", "path": "members", "value": [{"value": AIKO}]}),
            json!([BERT]),
        ),
        (
            json!({"op": "remove", "path": format!("members[value eq \"{BERT}\"]")}),
            json!([]),
        ),
        (
            json!({"op": "replace", "path": "members", "value": [{"value": AIKO}]}),
            json!([AIKO]),
        ),
    ] {
        assert_eq!(members(&patch(&rig, &path, operation).await.ok()), expected);
    }
    assert_eq!(
        read(&rig, &format!("Users/{AIKO}")).await["groups"][0]["value"],
        group["id"]
    );
    let found = read(
        &rig,
        "Groups?excludedAttributes=members&filter=displayName%20eq%20%22billing%20eu%22",
    )
    .await;
    assert_eq!(
        (&found["totalResults"], &found["Resources"][0]["members"]),
        (&json!(1), &Value::Null)
    );

    assert_eq!(scim(&rig, "DELETE", &path, json!({})).await.status, 204);
    assert_eq!(read(&rig, &format!("Users/{AIKO}")).await["groups"], Value::Null);
}

#[tokio::test]
async fn a_renamed_group_keeps_its_id_and_queues() {
    let rig = set_up().await;
    rig.resource("team", "billing", json!({"queues": [QUEUE]})).await.ok();
    let id = read(&rig, "Groups").await["Resources"][0]["id"].clone();
    let rename = json!({"op": "replace", "value": {"id": id, "displayName": "Finance"}});
    let renamed = patch(&rig, &format!("Groups/{}", id.as_str().unwrap()), rename)
        .await
        .ok();
    assert_eq!((&renamed["id"], &renamed["displayName"]), (&id, &json!("Finance")));
    let team = rig.state.resource::<Team>(OWN_TENANT, "billing").await.unwrap();
    assert_eq!(team.unwrap().queues, Some(vec![QUEUE]));
}

#[tokio::test]
async fn a_user_whom_a_rule_names_is_deleted_and_the_rule_is_audited() {
    let rig = set_up().await;
    let user = scim(&rig, "POST", "Users", json!({"userName": "Ann"})).await.ok();
    let id = user["id"].as_str().unwrap();
    let actions = json!([{"type": "assign_agent", "agent": id}]);
    let rule = |title: &str| json!({"title": title, "trigger": {"type": "note_added"}, "actions": actions});
    rig.resource("automation_rule", "ann", rule("To Ann")).await.ok();

    let deleted = scim(&rig, "DELETE", &format!("Users/{id}"), json!({})).await;
    assert_eq!(deleted.status, 204, "{}", deleted.text);
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    let audit = rig.admin("GET", &path, None).await.text;
    assert!(audit.contains("automation_rule `ann` refers to"), "{audit}");

    // The reference that now dangles blocks no change to its rule, but cannot be copied.
    rig.resource("automation_rule", "ann", rule("Renamed")).await.ok();
    let copied = rig.resource("automation_rule", "copy", rule("Copy")).await;
    assert_eq!(copied.problem(), (422, "invalid_value"));
    assert_eq!(copied.json["errors"][0]["pointer"], "/actions/0/agent");
}

#[tokio::test]
async fn a_group_that_a_rule_names_keeps_its_members() {
    let rig = set_up().await;
    let body = json!({"displayName": "Gold", "members": [{"value": AIKO}]});
    let group = scim(&rig, "POST", "Groups", body).await.ok();
    let path = format!("Groups/{}", group["id"].as_str().unwrap());
    let conditions = json!({"all": [{"field": "team", "operator": "is", "values": ["gold"]}]});
    let actions = json!([{"type": "set_priority", "priority": 9}]);
    let rule =
        json!({"title": "Gold", "trigger": {"type": "note_added"}, "conditions": conditions, "actions": actions});
    rig.resource("automation_rule", "urgent", rule).await.ok();

    let refused = scim(&rig, "DELETE", &path, json!({})).await;
    assert_eq!(refused.status, 409, "{}", refused.text);
    assert!(refused.text.contains("automation_rule"), "{}", refused.text);
    assert_eq!(members(&read(&rig, &path).await), json!([AIKO]));
}

#[tokio::test]
async fn owners_cannot_be_changed() {
    let rig = set_up().await;
    // A second owner shows that the refusals do not depend on being the last one.
    let (owner, _) = (
        rig.session_with_role("owner").await,
        rig.session_with_role("owner").await,
    );
    let path = format!("Users/{}", owner.agent);
    let before = read(&rig, &path).await;
    for change in [
        json!({"active": false}),
        json!({"userName": "other"}),
        json!({"emails": [{"value": "other@example.org"}]}),
    ] {
        assert_eq!(
            patch(&rig, &path, json!({"op": "replace", "value": change}))
                .await
                .status,
            403
        );
    }
    assert_eq!(scim(&rig, "DELETE", &path, json!({})).await.status, 403);
    let group = json!({"displayName": "All", "members": [{"value": owner.agent}, {"value": AIKO}]});
    assert_eq!(members(&scim(&rig, "POST", "Groups", group).await.ok()), json!([AIKO]));
    assert_eq!(scim(&rig, "PUT", &path, before.clone()).await.ok(), before);
}

#[tokio::test]
async fn replacing_a_user_without_active_does_not_enable_them() {
    let rig = set_up().await;
    let path = format!("Users/{AIKO}");
    patch(&rig, &path, json!({"op": "replace", "path": "active", "value": false}))
        .await
        .ok();
    let user = scim(&rig, "PUT", &path, json!({"userName": "aiko"})).await.ok();
    assert_eq!(user["active"], false);
}

#[tokio::test]
async fn secrets_are_kept_only_while_that_grants_nothing_new() {
    let rig = rig_with_protocols().await;
    let author = rig.session_with_role("administrator").await;
    let tenant = format!("/v1/admin/tenants/{OWN_TENANT}");
    let keep = format!("{tenant}/login?keep_client_secret=true&keep_scim_token=true");
    let login = |issuer: &str| json!({"issuer": issuer, "client_id": "kaiwa"});
    let mut first = login("https://login.example");
    first["client_secret"] = json!("a-client-secret");
    first["scim_token"] = json!(TOKEN);
    rig.call("PUT", &keep, &author.bearer, first).await.ok();
    rig.call("PUT", &keep, &author.bearer, login("https://login.example"))
        .await
        .ok();
    read(&rig, "Users").await;
    let status = rig.admin("GET", &format!("{tenant}/login/status"), None).await.ok();
    assert_eq!(status["has_client_secret"], true);

    let moved = rig
        .call("PUT", &keep, &author.bearer, login("https://other.example"))
        .await;
    assert_eq!(moved.problem(), (422, "invalid"));
    let access = format!("{tenant}/agents/{}/access", author.agent);
    rig.admin("PUT", &access, Some(json!({"disabled": true}))).await.ok();
    let revived = rig.admin("PUT", &keep, Some(login("https://login.example"))).await;
    assert_eq!(revived.problem(), (422, "invalid"));
}

#[tokio::test]
async fn a_user_who_is_created_inactive_cannot_be_assigned() {
    let rig = set_up().await;
    let user = json!({"userName": "ann", "active": false});
    let user = scim(&rig, "POST", "Users", user).await.ok();
    let path = format!("/v1/conversations/{}", rig.waiting_conversation().await);
    let update = json!({"assignee": user["id"]});
    let refused = rig.call("PATCH", &path, &testing::supervisor(), update).await;
    assert_eq!(refused.problem().1, "not_eligible");
}
