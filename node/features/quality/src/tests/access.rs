//! Who sees and changes reviews.

use protocol::access::Permission;
use routing::command::Command;
use routing::ids::QueueId;
use routing::settings::QueueSettings;
use serde_json::{Value, json};
use testing::{AIKO, OWN_TENANT, QUEUE, SUE, agent, supervisor};

use super::fixture::{Fixture, RAJ, RITA, calibration, put_agent, review};

#[tokio::test]
async fn agents_see_only_their_own_reviews() {
    let (f, bert) = (Fixture::new().await, agent("bert"));
    let (other, own) = (f.resolved("ann", "aiko").await, f.resolved("bob", "bert").await);
    assert_eq!(
        f.list(&f.rita, &format!("conversations?agent={AIKO}")).await,
        [other.as_str()]
    );
    for id in [&other, &own] {
        f.submit(id, &f.rita, json!([1, 2, 5])).await.ok();
    }
    assert_eq!(f.list(&f.raj, "reviews").await.len(), 2);
    assert_eq!(f.list(&bert, "reviews").await, [own.as_str()]);
    assert_eq!(
        f.rig.get(&review(&own), &bert).await.ok()["actions"],
        json!(["acknowledge", "dispute"])
    );
    assert_eq!(
        f.rig
            .get(&format!("/v1/quality/reviews?agent={AIKO}"), &bert)
            .await
            .status,
        403
    );
    assert_eq!(
        f.rig.get(&review(&other), &bert).await.problem(),
        (404, "unknown_record")
    );
    assert_eq!(f.respond(&other, &bert, "dispute").await.status, 404);
    assert_eq!(f.respond(&other, &supervisor(), "acknowledge").await.status, 403);

    let without_transcripts = f.rig.api_key(&[Permission::QualityReview]).await;
    assert_eq!(f.rig.get(&review(&own), &without_transcripts).await.status, 404);
}

#[tokio::test]
async fn a_manager_has_no_power_over_their_own_review() {
    let (f, sue) = (Fixture::new().await, supervisor());
    let id = f.resolved("ann", "sue").await;
    assert_eq!(f.submit(&id, &sue, json!([1, 2, 5])).await.status, 403);
    let saved = f.submit(&id, &f.rita, json!([1, 0, 1])).await.ok();
    assert_eq!(f.edit(&id, &sue, &saved["version"], json!([1, 2, 5])).await.status, 403);
    f.respond(&id, &sue, "dispute").await.ok();
    assert_eq!(f.respond(&id, &sue, "resolve").await.problem(), (403, "self_approval"));
    assert_eq!(f.rig.call("DELETE", &review(&id), &sue, Value::Null).await.status, 403);
}

#[tokio::test]
async fn teams_limit_reviewers_to_the_current_queue_of_a_conversation() {
    let (f, sue, queue) = (Fixture::new().await, supervisor(), QueueId(8));
    f.rig.run(
        OWN_TENANT,
        Command::PutQueue {
            queue,
            settings: QueueSettings::named("private"),
        },
    );
    for (id, name, queue) in [(RITA, "rita", QUEUE), (RAJ, "raj", queue)] {
        f.rig.resource("team", name, json!({"queues": [queue]})).await.ok();
        put_agent(&f.rig, id, json!({"name": name, "role": "reviewer", "teams": [name]})).await;
    }
    let id = f.resolved("ann", "aiko").await;
    f.submit(&id, &f.rita, json!([1, 2, 5])).await.ok();
    assert_eq!(f.calibrate(&id, &[RITA, RAJ]).await.problem(), (422, "invalid_value"));
    f.calibrate(&id, &[RITA, SUE]).await.ok();
    let check = async |token: &str, is_visible: bool| {
        for list in ["reviews", "calibrations", "conversations"] {
            assert_eq!(f.list(token, list).await.contains(&id), is_visible, "{list}");
        }
        let responses = [
            f.rig.get(&review(&id), token).await,
            f.rig.get(&calibration(&id), token).await,
            f.submit(&id, token, json!([1, 2, 5])).await,
        ];
        assert_eq!(
            responses.map(|response| response.status.as_u16()),
            [if is_visible { 200 } else { 404 }; 3]
        );
    };
    check(&f.rita, true).await;
    check(&f.raj, false).await;

    for update in [json!({"status": "open"}), json!({"queue": queue})] {
        f.rig
            .call("PATCH", &format!("/v1/conversations/{id}"), &sue, update)
            .await
            .ok();
    }
    check(&f.rita, false).await;
}
