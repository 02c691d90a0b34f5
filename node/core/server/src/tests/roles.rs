//! Tests of custom roles, teams and the rules against privilege escalation.

use engine::http::caller::staff_identity;
use engine::service::members::{check_can_disable, check_can_manage};
use engine::service::request_key::RequestKey;
use protocol::access::{Identity, Permission};
use routing::command::Command;
use routing::ids::AgentId;
use routing::settings::AgentSettings;
use routing::settings::resources::{ResourceChange, ResourceContent, ResourceId};
use serde_json::{Value, json};
use testing::{AIKO, BERT, OWN_TENANT, QUEUE, SUE, TestNode};

fn path(rest: &str) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}{rest}")
}

fn put_agent(agent: AgentId, role: &str, teams: &[&str]) -> Command {
    let settings = AgentSettings {
        name: agent.to_string(),
        role: role.to_owned(),
        teams: teams.iter().map(|team| (*team).to_owned()).collect(),
        ..AgentSettings::default()
    };
    Command::PutAgent { agent, settings }
}

fn put_resource(by: &Identity, kind: &str, name: &str, body: &Value) -> Command {
    let change = ResourceChange {
        resource: ResourceId {
            kind: kind.to_owned(),
            name: name.to_owned(),
        },
        expected: None,
        content: Some(ResourceContent {
            body: body.to_string().into(),
            needs: Vec::new(),
        }),
    };
    Command::ChangeResources {
        changes: vec![change],
        by: by.principal(),
        note: String::new(),
    }
}

async fn person(rig: &TestNode, agent: AgentId, role: &str, teams: &[&str]) -> Identity {
    rig.run(OWN_TENANT, put_agent(agent, role, teams));
    staff_identity(&*rig.state.backend, OWN_TENANT, agent).await.unwrap()
}

/// Submits a command and returns `ok` or the error code.
async fn outcome(rig: &TestNode, by: &Identity, command: Command) -> String {
    let result = rig.state.submit(by, RequestKey::own(), command).await;
    result.map_or_else(|problem| problem.code.to_owned(), |_| "ok".to_owned())
}

#[tokio::test]
async fn roles_are_listed_audited_and_kept_while_in_use() {
    let rig = super::rig().await;
    let (agent, role) = (path(&format!("/agents/{BERT}")), path("/resources/role/auditor"));
    let settings = json!({"name": "bert", "role": "auditor"});
    assert_eq!(
        rig.admin("PUT", &agent, Some(settings.clone())).await.problem().1,
        "unknown_resource"
    );
    let auditor = json!({"permissions": ["audit:read"]});
    let reserved = rig
        .admin("PUT", &path("/resources/role/owner"), Some(auditor.clone()))
        .await;
    assert_eq!(reserved.problem().1, "invalid");
    rig.admin("PUT", &role, Some(auditor)).await.ok();
    rig.admin("PUT", &agent, Some(settings)).await.ok();
    assert_eq!(rig.admin("DELETE", &role, None).await.problem(), (409, "in_use"));

    let list = rig.admin("GET", &path("/roles"), None).await.ok();
    assert_eq!(list["roles"][0]["name"], "owner");
    assert_eq!(list["roles"][6]["permissions"], json!(["audit:read"]));
    assert_eq!(list["permissions"].as_array().unwrap().len(), Permission::ALL.len());
    let audit = rig.admin("GET", &path("/audit"), None).await.text;
    assert!(audit.contains(r#""from":"agent","to":"auditor""#), "{audit}");
}

#[tokio::test]
async fn nobody_grants_or_manages_more_than_they_have() {
    let rig = super::rig().await;
    person(&rig, SUE, "owner", &[]).await;
    let admin = person(&rig, AIKO, "administrator", &[]).await;
    for command in [
        put_agent(AIKO, "owner", &[]),
        put_agent(SUE, "agent", &[]),
        Command::RemoveAgent { agent: SUE },
    ] {
        assert_eq!(outcome(&rig, &admin, command).await, "forbidden");
    }
    assert!(check_can_manage(&rig.state, &admin, SUE).await.is_err());

    let hiring = json!({"permissions": ["members:write"]});
    assert_eq!(
        outcome(&rig, &admin, put_resource(&admin, "role", "hiring", &hiring)).await,
        "ok"
    );
    let recruiter = person(&rig, BERT, "hiring", &[]).await;
    let more = json!({"permissions": ["members:write", "security:write"]});
    assert_eq!(
        outcome(&rig, &recruiter, put_resource(&recruiter, "role", "hiring", &more)).await,
        "forbidden"
    );

    let supervisor = person(&rig, BERT, "supervisor", &[]).await;
    assert_eq!(
        outcome(&rig, &supervisor, put_agent(AgentId(99), "agent", &[])).await,
        "forbidden"
    );
}

#[tokio::test]
async fn a_team_administrator_cannot_leave_their_queues() {
    let rig = super::rig().await;
    rig.admin("PUT", &path("/resources/team/tokyo"), Some(json!({"queues": []})))
        .await
        .ok();
    let admin = person(&rig, BERT, "administrator", &["tokyo"]).await;
    assert!(!admin.has(Permission::SecurityWrite) && !admin.has(Permission::AuditRead));
    let mut unlimited = put_agent(BERT, "administrator", &[]);
    if let Command::PutAgent { settings, .. } = &mut unlimited {
        let name = routing::settings::ALL_QUEUES.to_owned();
        settings.attributes.insert(name, routing::command::Value::Bool(true));
    }
    for command in [
        unlimited,
        put_agent(AgentId(99), "agent", &[]),
        put_resource(&admin, "team", "tokyo", &json!({})),
        put_resource(&admin, "team", "tokyo", &json!({"queues": [QUEUE]})),
    ] {
        assert_eq!(outcome(&rig, &admin, command).await, "forbidden");
    }
    assert_eq!(
        outcome(&rig, &admin, put_agent(AgentId(99), "agent", &["tokyo"])).await,
        "ok"
    );
}

#[tokio::test]
async fn nobody_can_remove_the_last_owner() {
    let rig = super::rig().await;
    let owner = person(&rig, SUE, "owner", &[]).await;
    for command in [put_agent(SUE, "agent", &[]), Command::RemoveAgent { agent: SUE }] {
        assert_eq!(outcome(&rig, &owner, command).await, "last_owner");
    }
    person(&rig, BERT, "owner", &[]).await;
    assert!(check_can_disable(&rig.state, &owner, SUE).await.is_ok());
    rig.admin(
        "PUT",
        &path(&format!("/agents/{BERT}/access")),
        Some(json!({"disabled": true})),
    )
    .await
    .ok();
    assert!(check_can_disable(&rig.state, &owner, SUE).await.is_err());
    let removed = rig.admin("DELETE", &path(&format!("/agents/{SUE}")), None).await;
    assert_eq!(removed.problem(), (409, "last_owner"));
}

#[tokio::test]
async fn of_two_owners_who_remove_each_other_one_remains() {
    let removals: [fn(AgentId) -> Command; 3] = [
        |agent| put_agent(agent, "agent", &[]),
        |agent| Command::SetAgentDisabled { agent, disabled: true },
        |agent| Command::RemoveAgent { agent },
    ];
    let (first, second) = (AgentId(901), AgentId(902));
    for removal in removals {
        let rig = super::rig().await;
        for agent in [first, second] {
            rig.run(OWN_TENANT, put_agent(agent, "owner", &[]));
        }
        // Concurrent requests have both passed the service layer's check, so these commands skip it.
        rig.run(OWN_TENANT, removal(first));
        let refused = rig.state.backend.command(OWN_TENANT, None, removal(second)).await;
        assert_eq!(runtime::problem::Problem::from(refused.unwrap_err()).code, "last_owner");
    }
}
