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
    for name in [" \u{3000}", "Two\nlines"] {
        let page = json!({"name": name, "path": "/reports/agents"});
        let refused = rig.call("PATCH", PATH, &sue, page).await;
        assert_eq!(refused.problem(), (422, "invalid_value"));
    }
    let removal = json!({"path": "/reports/tags?period=7d"});
    let removed = rig.call("PATCH", PATH, &sue, removal).await;
    assert_eq!(removed.ok()["pages"], json!([list]));
}

#[tokio::test]
async fn erasing_a_contact_deletes_the_lists_that_filter_by_it() {
    let (rig, sue, aiko) = (super::rig().await, supervisor(), agent("aiko"));
    let addresses = json!([{"channel": "email", "address": "nora@example.org"}]);
    let details = json!({"fields": {"name": "Nora Lind"}, "add_addresses": addresses});
    let created = rig.post("/v1/contacts", &sue, details).await.ok();
    let other = json!({"name": "Other", "path": "/contacts?field=referrer%3Aleonora%40example.org"});
    for page in [
        json!({"name": "Address", "path": "/contacts?tag=vip&field=referrer%3ANora%40example.org"}),
        json!({"name": "Name", "path": "/contacts?field=referrer%3ANora+Lind"}),
        other.clone(),
    ] {
        rig.call("PATCH", PATH, &aiko, page).await.ok();
    }
    let contact = format!("/v1/contacts/{}", created["customer"].as_str().unwrap());
    let erased = rig.call("DELETE", &contact, &sue, json!({})).await.ok();
    assert_eq!(erased["deleted_views"], 2);
    assert_eq!(rig.get(PATH, &aiko).await.ok()["pages"], json!([other]));
}
