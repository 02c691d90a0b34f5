//! Tests of saved reports.

use serde_json::json;
use testing::supervisor;

use super::fixture::Fixture;

const PATH: &str = "/v1/me/saved-reports";

#[tokio::test]
async fn a_name_saves_replaces_and_removes_a_report() {
    let (Fixture { rig, .. }, sue) = (Fixture::new().await, supervisor());
    for path in ["/reports/agents", "/reports/tags?period=7d"] {
        let report = json!({"name": "Weekly", "path": path});
        rig.call("PATCH", PATH, &sue, report.clone()).await.ok();
        assert_eq!(rig.get(PATH, &sue).await.ok()["reports"], json!([report]));
    }
    let elsewhere = json!({"name": "Weekly", "path": "https://example.org/reports/"});
    let refused = rig.call("PATCH", PATH, &sue, elsewhere).await;
    assert_eq!(refused.problem(), (422, "invalid_value"));
    let removed = rig.call("PATCH", PATH, &sue, json!({"name": "Weekly"})).await;
    assert_eq!(removed.ok()["reports"], json!([]));
}
