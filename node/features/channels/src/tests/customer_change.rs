//! Tests of what a change of customer keeps in order to be undone.

use runtime::clock::now_ms;
use serde_json::json;
use testing::{OWN_TENANT, customer, supervisor};

use super::rig;
use crate::customer_change::expire;

#[tokio::test]
async fn the_previous_customers_details_are_deleted_after_ten_minutes() {
    let (rig, sue) = (rig().await, supervisor());
    rig.post("/v1/conversations", &customer("bob"), json!({})).await.ok();
    let start = json!({"attributes": {"name": "Ann Okapi"}});
    let started = rig.post("/v1/conversations", &customer("ann"), start).await.ok();
    let path = format!("/v1/conversations/{}", started["id"].as_str().unwrap());
    let url = format!("{path}/customer");
    rig.post(&url, &sue, json!({"customer": "bob"})).await.ok();
    for (minutes, count) in [(9, 0), (11, 1), (11, 0)] {
        let deleted = expire(&rig.state, OWN_TENANT, now_ms() + minutes * 60_000).await;
        assert_eq!(deleted.unwrap(), count, "after {minutes} minutes");
    }
}
