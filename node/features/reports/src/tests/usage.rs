//! Tests of counting the use of canned responses.

use serde_json::json;
use testing::{agent, supervisor};

use super::fixture::Fixture;

#[tokio::test]
async fn each_use_counts_for_its_response_and_survives_an_edit() {
    let (fixture, aiko) = (Fixture::new().await, agent("aiko"));
    let rig = &fixture.rig;
    for name in ["hello", "unused"] {
        rig.resource("canned_response", name, json!({"text": "Hi"})).await.ok();
    }
    for _ in 0..2 {
        rig.post("/v1/canned-responses/hello/uses", &aiko, json!({})).await.ok();
    }
    rig.resource("canned_response", "hello", json!({"text": "Hello"}))
        .await
        .ok();
    let usage = rig.get("/v1/reports/usage?kind=canned_response", &supervisor()).await;
    assert_eq!(usage.ok(), json!({"uses": {"hello": 2, "unused": 0}}));

    let missing = rig.post("/v1/canned-responses/missing/uses", &aiko, json!({})).await;
    assert_eq!(missing.problem(), (404, "unknown_resource"));
}
