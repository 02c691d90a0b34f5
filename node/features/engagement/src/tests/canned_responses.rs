//! Tests of personal canned responses, and of the files of canned responses.

use axum::body::to_bytes;
use engine::service::profiles::PERSONAL_RESPONSES;
use serde_json::{Value, json};
use testing::uploads::send;
use testing::{BERT, OWN_TENANT, TestNode, agent};

use crate::canned_responses::attachments::{UNUSED_MAX_MS, sweep};

const PERSONAL: &str = "/v1/me/canned-responses";
const FILES: &str = "/v1/canned-responses/files";

async fn upload(rig: &TestNode, content: &[u8]) -> String {
    let response = send(rig, "POST", FILES, &agent("aiko"), &[], content).await;
    assert_eq!(response.status(), 200);
    let body: Value = serde_json::from_slice(&to_bytes(response.into_body(), 1 << 10).await.unwrap()).unwrap();
    body["sha256"].as_str().unwrap().to_owned()
}

async fn download(rig: &TestNode, sha256: &str) -> Option<Vec<u8>> {
    let response = send(rig, "GET", &format!("{FILES}/{sha256}"), &agent("aiko"), &[], b"").await;
    let is_found = response.status() == 200;
    let body = to_bytes(response.into_body(), 1 << 24).await.unwrap();
    is_found.then(|| body.to_vec())
}

#[tokio::test]
async fn a_personal_response_belongs_to_its_author_and_goes_with_them() {
    let (rig, bert) = (super::rig().await, agent("bert"));
    let put = async |id: &str, name: &str, text: &str| {
        let body = json!({"name": name, "response": {"text": text, "markdown": true}});
        rig.call("PUT", &format!("{PERSONAL}/{id}"), &bert, body).await
    };
    let names = async |token: &str| {
        let list = rig.get(PERSONAL, token).await.ok();
        Vec::from_iter(
            list["responses"]
                .as_array()
                .unwrap()
                .iter()
                .map(|one| one["name"].clone()),
        )
    };
    let delete = async |token: &str| {
        let request = TestNode::request("DELETE", &format!("{PERSONAL}/1"), Some(token), None);
        TestNode::send(&rig.public, request).await
    };
    put("1", "thanks", "**Thanks**, {{ customer }}").await.ok();
    put("2", "bye", "Bye").await.ok();
    assert_eq!(put("3", " bye", "Ciao").await.problem(), (409, "already_exists"));
    assert_eq!(put("3", "order", "{{ order }}").await.problem(), (422, "invalid_value"));
    for name in [" ", "two\nlines"] {
        assert_eq!(put("3", name, "Ciao").await.problem(), (422, "invalid_value"));
    }
    put("1", "arigato", "Thanks").await.ok();
    assert_eq!(names(&bert).await, ["arigato", "bye"]);
    assert!(names(&agent("aiko")).await.is_empty());
    assert_eq!(delete(&agent("aiko")).await.problem(), (404, "unknown_resource"));
    delete(&bert).await.ok();
    assert_eq!(names(&bert).await, ["bye"]);

    *rig.node.older_version.lock() = Some(1);
    assert_eq!(put("4", "new", "New").await.problem(), (409, "feature_not_enabled"));
    *rig.node.older_version.lock() = None;

    let member = format!("/v1/admin/tenants/{OWN_TENANT}/agents/{BERT}");
    rig.admin("DELETE", &member, None).await.ok();
    let (records, key) = (rig.state.records(OWN_TENANT), BERT.to_string());
    assert_eq!(records.version(PERSONAL_RESPONSES, &key).await.unwrap(), 0);
}

#[tokio::test]
async fn a_file_is_kept_while_a_response_has_it() {
    let rig = super::rig().await;
    let large = Vec::from_iter((0..600_000_u32).map(|n| (n.wrapping_mul(2_654_435_761) >> 13) as u8));
    let (shared, personal) = (upload(&rig, &large).await, upload(&rig, b"personal").await);
    let (unused, again) = (upload(&rig, b"unused").await, upload(&rig, b"again").await);
    let response =
        |sha256: &str| json!({"text": "Here it is.", "files": [{"sha256": sha256, "name": "a.txt", "bytes": 8}]});
    let refused = rig.resource("canned_response", "form", response("x")).await;
    assert_eq!(refused.problem(), (422, "invalid_value"));
    rig.resource("canned_response", "form", response(&shared)).await.ok();

    sweep(&rig.state, OWN_TENANT, 0).await.unwrap();
    let body = json!({"name": "mine", "response": response(&personal)});
    rig.call("PUT", &format!("{PERSONAL}/1"), &agent("aiko"), body)
        .await
        .ok();
    sweep(&rig.state, OWN_TENANT, UNUSED_MAX_MS - 1).await.unwrap();
    assert!(download(&rig, &unused).await.is_some());
    assert_eq!(upload(&rig, b"again").await, again);
    sweep(&rig.state, OWN_TENANT, UNUSED_MAX_MS).await.unwrap();

    assert!(download(&rig, &unused).await.is_none());
    assert!(download(&rig, &shared).await == Some(large));
    assert_eq!(download(&rig, &personal).await.unwrap(), b"personal");
    assert_eq!(download(&rig, &again).await.unwrap(), b"again");

    let path = format!("/v1/admin/tenants/{OWN_TENANT}/export");
    let export = rig.admin("GET", &path, None).await.text;
    let lines = export.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let records = Vec::from_iter(lines.filter(|line| line["type"] == "record"));
    let value = |key: String| &records.iter().find(|line| line["data"]["key"] == key).unwrap()["data"]["value"];
    assert_eq!(value(testing::AIKO.to_string())[0]["name"], "mine");
    assert_eq!(value(personal), "cGVyc29uYWw=");
}
