//! Tests of a tenant's quotas, export and deletion.

use engine::metadata::{MetadataCommand, MetadataReply};
use engine::service::backend::Backend;
use protocol::access::Permission;
use routing::command::Command;
use routing::ids::AgentId;
use serde_json::{Value, json};
use testing::{OTHER_TENANT, OWN_TENANT, TestNode, customer, supervisor};

fn path(rest: &str) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}{rest}")
}

#[tokio::test]
async fn quotas_limit_growth_only() {
    let node = TestNode::new(super::features()).await;
    let quotas = json!({"open_conversations": 1, "resources": 1, "agents": 1});
    node.admin("PUT", &path("/quotas"), Some(quotas)).await.ok();

    node.assigned_conversation().await;
    let second = node
        .post("/v1/conversations", &customer("bob"), json!({"channel": "web_chat"}))
        .await;
    assert_eq!(second.problem(), (409, "quota_exceeded"));

    let put = async |name: &str| {
        let path = path(&format!("/resources/canned_response/{name}"));
        node.admin("PUT", &path, Some(json!({"text": "Hello"}))).await
    };
    put("first").await.ok();
    put("first").await.ok();
    assert_eq!(put("second").await.problem(), (409, "quota_exceeded"));

    let shown = node.admin("GET", &path("/quotas"), None).await.ok();
    assert_eq!(
        (&shown["quotas"]["agents"], &shown["usage"]["agents"]),
        (&json!(1), &json!(3))
    );
}

#[tokio::test]
async fn the_request_quota_is_shared_by_all_users() {
    let node = TestNode::new(super::features()).await;
    node.admin("PUT", &path("/quotas"), Some(json!({"requests_per_second": 1})))
        .await
        .ok();
    for number in 0..50 {
        let response = node
            .get("/v1/conversations", &customer(&format!("customer-{number}")))
            .await;
        if !response.status.is_success() {
            return assert_eq!(response.problem(), (429, "quota_exceeded"));
        }
    }
    panic!("no request was refused");
}

#[tokio::test]
async fn the_export_has_every_kind_of_record_and_a_trailer() {
    let node = TestNode::new(super::features()).await;
    node.assigned_conversation().await;
    let text = node.admin("GET", &path("/export"), None).await.text;
    let records: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let trailer = records.last().unwrap();
    assert_eq!(trailer["type"], "end");
    for kind in ["tenant", "policy", "agent", "contact", "conversation", "entry", "audit"] {
        let count = records.iter().filter(|record| record["type"] == kind).count();
        assert!(
            count > 0 && trailer["data"]["counts"][kind] == count,
            "{kind}: {trailer}"
        );
    }
    assert!(text.contains("export_tenant"), "the export is audited");
}

#[tokio::test]
async fn deletion_needs_the_name_and_retires_the_id() {
    let node = TestNode::new(super::features()).await;
    let refused = node.admin("DELETE", &path("?confirm=another"), None).await;
    assert_eq!(refused.problem(), (422, "confirmation_mismatch"));
    node.admin("DELETE", &path("?confirm=a%20tenant"), None).await.ok();

    assert_eq!(node.get("/v1/conversations", &customer("ann")).await.status, 401);
    let mut metadata = (*node.node.metadata()).clone();
    assert_eq!(Vec::from_iter(metadata.data_keys.keys().copied()), [OTHER_TENANT]);
    let recreate = MetadataCommand::PutTenant {
        tenant: OWN_TENANT,
        name: "again".to_owned(),
        shards: 1,
        busy: Default::default(),
    };
    assert!(matches!(metadata.apply(recreate), MetadataReply::Refused(_)));

    node.run(OWN_TENANT, Command::DeleteTenant);
    let state = node.node.state.read();
    assert!(state.tenant(OWN_TENANT).is_none() && state.tenant(OTHER_TENANT).is_some());
}

#[tokio::test]
async fn deletion_leaves_nothing_of_the_tenant_in_the_metadata() {
    let node = TestNode::new(super::features()).await;
    node.session_with_role("owner").await;
    let key = node.api_key(&Permission::ALL).await;
    node.admin("PUT", &path("/quotas"), Some(json!({"agents": 9})))
        .await
        .ok();
    node.admin("DELETE", &path("?confirm=a%20tenant"), None).await.ok();
    assert_eq!(node.get(&path(""), &key).await.status, 401);

    let mut metadata = (*node.node.metadata()).clone();
    // A provisioning request that was in flight during the deletion.
    metadata.apply(MetadataCommand::PutMember {
        tenant: OWN_TENANT,
        agent: AgentId(1),
        disabled: None,
        external_id: Some(Some("ann".to_owned())),
    });
    assert!(metadata.deleted.remove(&OWN_TENANT).is_some());
    let remaining = format!("{metadata:?}");
    assert!(remaining.contains(&format!("{OTHER_TENANT:?}")));
    assert!(!remaining.contains(&format!("{OWN_TENANT:?}")), "{remaining}");
}

#[tokio::test]
async fn a_legal_hold_prevents_deletion() {
    let node = TestNode::new(super::features()).await;
    let hold = format!("/v1/conversations/{}/hold", node.waiting_conversation().await);
    node.call("PUT", &hold, &supervisor(), json!({"reason": "case 7"}))
        .await
        .ok();
    let deletion = path("?confirm=a%20tenant");
    assert_eq!(
        node.admin("DELETE", &deletion, None).await.problem(),
        (409, "legal_hold")
    );
    node.call("DELETE", &hold, &supervisor(), json!(null)).await.ok();
    node.admin("DELETE", &deletion, None).await.ok();
}

#[tokio::test]
async fn revoking_an_api_key_makes_room_in_the_quota() {
    let node = TestNode::new(super::features()).await;
    node.admin("PUT", &path("/quotas"), Some(json!({"api_keys": 1})))
        .await
        .ok();
    let create = async |name: &str| {
        let request = json!({"name": name, "scopes": ["conversations:read"]});
        node.admin("POST", &path("/api-keys"), Some(request)).await
    };
    let first = create("first").await.ok();
    assert_eq!(create("second").await.problem(), (409, "quota_exceeded"));
    let first = path(&format!("/api-keys/{}", first["api_key"]["id"].as_str().unwrap()));
    node.admin("DELETE", &first, None).await.ok();
    create("second").await.ok();
}

#[tokio::test]
async fn only_the_operator_sees_the_shard() {
    let node = TestNode::new(super::features()).await;
    assert!(node.admin("GET", &path(""), None).await.ok()["shard"].is_u64());
    let key = node.api_key(&Permission::ALL).await;
    let shown = node.get(&path(""), &key).await.ok();
    assert!(shown["name"].is_string() && shown.get("shard").is_none(), "{shown}");
}
