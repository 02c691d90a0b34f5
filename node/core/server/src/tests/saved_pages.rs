//! Tests of saved reports and contact lists.

use serde_json::json;
use testing::{agent, supervisor};

const PATH: &str = "/v1/me/saved-pages";

#[tokio::test]
async fn a_name_replaces_only_the_members_own_page_of_the_same_kind() {
    let (rig, sue) = (super::rig().await, supervisor());
    let list = json!({"name": "Weekly", "path": "/contacts?tag=vip"});
    rig.call("PATCH", PATH, &sue, list.clone()).await.ok();
    for path in ["/reports/agents", "/reports/tags?period=7d"] {
        let report = json!({"name": "Weekly", "path": path});
        rig.call("PATCH", PATH, &sue, report.clone()).await.ok();
        assert_eq!(rig.get(PATH, &sue).await.ok()["pages"], json!([list, report]));
    }
    assert_eq!(rig.get(PATH, &agent("aiko")).await.ok()["pages"], json!([]));
    let elsewhere = json!({"name": "Weekly", "path": "https://example.org/reports/"});
    let refused = rig.call("PATCH", PATH, &sue, elsewhere).await;
    assert_eq!(refused.problem(), (422, "invalid_value"));
    let removal = json!({"path": "/reports/tags?period=7d"});
    let removed = rig.call("PATCH", PATH, &sue, removal).await;
    assert_eq!(removed.ok()["pages"], json!([list]));
}
