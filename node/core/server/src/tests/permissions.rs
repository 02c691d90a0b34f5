//! Tests of route permissions, workspace administration on the public port, and roles and teams.

use std::sync::Arc;

use axum::routing::get;
use engine::http::caller::staff_identity;
use engine::service::request_key::RequestKey;
use engine::{AppState, Feature, query};
use policy::resources::KINDS;
use protocol::access::{Identity, IdentityKind, Permission, Permissions, Requirement};
use protocol::frames::ClientFrame;
use routing::command::Command;
use routing::ids::AgentId;
use routing::settings::AgentSettings;
use serde_json::{Value, json};
use testing::{API_KEY, OTHER_TENANT, OWN_TENANT, QUEUE, SUE, TestNode, agent, customer, supervisor};
use utoipa_axum::router::OpenApiRouter;

use super::{openapi_document, rig};

fn workspace(path: &str) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}{path}")
}

/// Changes the settings of the person whom `supervisor()` identifies.
async fn change_supervisor(rig: &TestNode, change: impl FnOnce(&mut AgentSettings)) {
    let record = rig.state.query(OWN_TENANT, query::Agent(SUE)).await.unwrap().unwrap();
    let mut settings = AgentSettings::clone(&record.settings);
    change(&mut settings);
    rig.run(OWN_TENANT, Command::PutAgent { agent: SUE, settings });
}

async fn put_resource(rig: &TestNode, id: &str, body: Value) {
    rig.admin("PUT", &workspace(&format!("/resources/{id}")), Some(body))
        .await
        .ok();
}

#[tokio::test]
async fn a_route_without_a_permission_is_refused() {
    struct Forgetful;
    impl Feature for Forgetful {
        fn public_routes(&self) -> OpenApiRouter<AppState> {
            OpenApiRouter::new().route("/v1/forgotten", get(async || "reached"))
        }
    }
    let rig = TestNode::new(vec![Arc::new(Forgetful)]).await;
    assert_eq!(rig.get("/v1/forgotten", &supervisor()).await.status, 500);
}

#[tokio::test]
async fn a_workspace_is_administered_on_the_public_port_by_its_own_members() {
    let rig = rig().await;
    let queues = workspace("/queues");
    rig.get(&queues, &supervisor()).await.ok();
    for token in [agent("aiko"), customer("ann")] {
        assert_eq!(rig.get(&queues, &token).await.problem(), (403, "forbidden"));
    }
    assert_eq!(rig.get(&queues, API_KEY).await.status, 401);
    let other = format!("/v1/admin/tenants/{OTHER_TENANT}/queues");
    assert_eq!(rig.get(&other, &supervisor()).await.problem(), (404, "unknown_tenant"));
    let on_admin_port = TestNode::request("GET", &queues, Some(&supervisor()), None);
    assert_eq!(TestNode::send(&rig.admin, on_admin_port).await.status, 401);
}

#[tokio::test]
async fn operator_routes_do_not_exist_on_the_public_port() {
    let rig = rig().await;
    let routes = [
        ("GET", "/v1/admin/cluster/status".to_owned()),
        ("GET", "/metrics".to_owned()),
        ("GET", workspace("/disk-usage")),
        ("PUT", workspace("")),
    ];
    for (method, path) in routes {
        for token in [API_KEY, &supervisor()] {
            let got = TestNode::send(&rig.public, TestNode::request(method, &path, Some(token), None)).await;
            assert_eq!(got.problem(), (404, "unknown_route"), "{method} {path}");
        }
    }
}

#[tokio::test]
async fn a_token_cannot_give_an_owner_more_than_the_supervisor_role() {
    let rig = rig().await;
    change_supervisor(&rig, |settings| settings.role = "owner".to_owned()).await;
    let owner = staff_identity(&*rig.state.backend, OWN_TENANT, SUE).await.unwrap();
    assert_eq!(owner.permissions, Permissions::ALL);
    assert_eq!(
        rig.get(&workspace("/audit"), &supervisor()).await.problem(),
        (403, "forbidden")
    );
}

#[tokio::test]
async fn each_kind_of_resource_has_its_own_permission() {
    let rig = rig().await;
    let (token, reply) = (supervisor(), json!({"text": "Hello"}));
    let path = workspace("/resources/canned_response/hello");
    rig.call("PUT", &path, &token, reply.clone()).await.ok();
    let team = rig
        .call("PUT", &workspace("/resources/team/sales"), &token, json!({}))
        .await;
    assert_eq!(team.problem(), (403, "forbidden"));
    let changes = json!({"changes": [
        {"kind": "canned_response", "name": "bye", "resource": reply},
        {"kind": "team", "name": "sales", "resource": {}},
    ]});
    let batch = rig.post(&workspace("/resources"), &token, changes).await;
    assert_eq!(batch.problem(), (403, "forbidden"));

    put_resource(&rig, "role/editor", json!({"permissions": ["content:write"]})).await;
    change_supervisor(&rig, |settings| settings.role = "editor".to_owned()).await;
    rig.get(&path, &token).await.ok();
    for kind in ["role", "webhook"] {
        let listed = rig.get(&workspace(&format!("/resources/{kind}")), &token).await;
        assert_eq!(listed.problem(), (403, "forbidden"), "{kind}");
    }
}

#[test]
fn the_batch_route_admits_the_permission_of_every_kind() {
    let operation = &openapi_document()["paths"]["/v1/admin/tenants/{tenant}/resources"]["post"];
    let declared: Requirement = operation["x-permission"].as_str().unwrap().parse().unwrap();
    let mut of_kinds: Vec<_> = KINDS.iter().map(|kind| kind.write_permission).collect();
    // The display name of an API key needs the permission of the key's own routes.
    of_kinds.push(Permission::SecurityWrite);
    assert_eq!(declared, Requirement::any_of(&of_kinds));
}

#[tokio::test]
async fn a_team_limits_a_supervisor_and_its_change_is_detected() {
    let rig = rig().await;
    let conversation = rig.waiting_conversation().await;
    let path = format!("/v1/conversations/{conversation}");
    put_resource(&rig, "team/sales", json!({"queues": [QUEUE]})).await;
    change_supervisor(&rig, |settings| {
        settings.teams.insert("sales".to_owned());
        settings.queues.clear();
    })
    .await;
    rig.get(&path, &supervisor()).await.ok();
    let before = staff_identity(&*rig.state.backend, OWN_TENANT, SUE).await.unwrap();

    put_resource(&rig, "team/sales", json!({"queues": []})).await;
    let after = staff_identity(&*rig.state.backend, OWN_TENANT, SUE).await.unwrap();
    assert_ne!(before.fingerprint, after.fingerprint);
    let hidden = (404, "unknown_conversation");
    assert_eq!(rig.get(&path, &supervisor()).await.problem(), hidden);
    for close in [
        format!("{path}/close"),
        workspace(&format!("/conversations/{conversation}/close")),
    ] {
        assert_eq!(
            rig.post(&close, &supervisor(), json!({})).await.problem(),
            hidden,
            "{close}"
        );
    }
}

#[tokio::test]
async fn an_api_key_posts_messages_and_notes_under_its_own_name() {
    let rig = rig().await;
    let conversation = rig.waiting_conversation().await;
    let key = |scope| {
        Identity::new(
            OWN_TENANT,
            IdentityKind::ApiKey("crm".to_owned()),
            Permissions::of(&[scope]),
        )
    };
    let (reader, writer) = (key(Permission::ConversationsRead), key(Permission::ConversationsWrite));
    for kind in ["message", "note"] {
        let send = async |identity: &Identity| {
            let key = RequestKey::own();
            let frame =
                json!({"type": kind, "number": key.number, "conversation": conversation, "body": {"text": "Shipped"}});
            let frame: ClientFrame = serde_json::from_value(frame).unwrap();
            rig.state
                .execute(identity, key, frame)
                .await
                .map(drop)
                .map_err(|problem| problem.code)
        };
        assert_eq!(send(&reader).await, Err("forbidden"), "{kind}");
        assert_eq!(send(&writer).await, Ok(()), "{kind}");
    }
    let page = rig
        .get(&format!("/v1/conversations/{conversation}/entries"), &supervisor())
        .await
        .ok();
    let [.., message, note] = page["entries"].as_array().unwrap().as_slice() else {
        panic!("{page}");
    };
    assert_eq!(message["content"]["author"]["api_key"], "crm");
    assert_eq!(note["content"]["api_key"], "crm");
}

#[tokio::test]
async fn a_token_is_not_issued_for_someone_with_more_permissions() {
    use engine::http::caller::Administrator;
    use engine::http::input::{JsonBody, PathParams};
    use identity::staff_tokens::{StaffTokenRequest, issue};

    let rig = rig().await;
    let scopes = protocol::access::built_in_role("agent")
        .unwrap()
        .with(Permission::MembersWrite);
    let caller = Identity::new(OWN_TENANT, IdentityKind::ApiKey("hr".to_owned()), scopes);
    let issue_for = async |agent: AgentId| {
        let (state, admin) = (
            axum::extract::State(rig.state.clone()),
            Administrator::Workspace(caller.clone()),
        );
        let issued = issue(
            state,
            admin,
            PathParams((OWN_TENANT, agent)),
            JsonBody(StaffTokenRequest { hours: 1 }),
        );
        issued.await.map(drop).map_err(|problem| problem.code)
    };
    assert_eq!(issue_for(testing::AIKO).await, Ok(()));
    assert_eq!(issue_for(SUE).await, Err("forbidden"));
}
