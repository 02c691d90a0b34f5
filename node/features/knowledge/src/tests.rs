//! Tests of this crate's routes on the in-memory backend.

mod editing;
mod help_center;
mod retrieval;

use std::sync::Arc;

use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, TestResponse};

async fn node() -> TestNode {
    TestNode::new(vec![Arc::new(crate::KnowledgeFeature::default())]).await
}

async fn admin(node: &TestNode, method: &str, path: &str, body: Option<Value>) -> TestResponse {
    node.admin(method, &format!("/v1/admin/tenants/{OWN_TENANT}/{path}"), body)
        .await
}

/// Saves a resource, and updates the node's caches.
async fn put(node: &TestNode, kind: &str, name: &str, resource: Value) {
    let changes = json!({ "changes": [{ "kind": kind, "name": name, "resource": resource }] });
    admin(node, "POST", "resources", Some(changes)).await.ok();
    admin(node, "GET", "knowledge/help-center", None).await.ok();
}

fn article(title: &str, text: &str) -> Value {
    json!({ "title": { "en": title }, "text": { "en": text } })
}
