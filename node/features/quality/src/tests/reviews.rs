//! Scoring, the life cycle of a review, and its effect on reports.

use engine::notifications::{NotificationKind, OUTBOX, Recipients};
use engine::service::records::KeyRange;
use protocol::access::Permission;
use serde_json::{Value, json};
use testing::{AIKO, BERT, OWN_TENANT, agent, supervisor};

use super::fixture::{Fixture, answers, review};

#[tokio::test]
async fn scores_follow_weights_critical_questions_and_not_applicable() {
    let f = Fixture::new().await;
    let (id, mut version) = (f.resolved("ann", "aiko").await, json!(0));
    for ratings in [json!([1, 2]), json!([2, 2, 5]), json!([1, null, 5]), json!([1, 2, 0])] {
        assert_eq!(f.submit(&id, &f.rita, ratings).await.problem(), (422, "invalid_value"));
    }
    for (ratings, percent, passed, critical) in [
        (json!([1, 2, 5]), 100.0, true, false),
        (json!([1, 2, 3]), 80.0, true, false),
        (json!([1, 1, 4]), 60.0, false, false),
        (json!([null, 1, null]), 50.0, false, false),
        (json!([1, 0, 1]), 0.0, false, false),
        (json!([0, 2, 5]), 0.0, false, true),
    ] {
        let mut saved = f.edit(&id, &f.rita, &version, ratings).await.ok();
        assert_eq!(
            saved["review"]["evaluation"]["score"],
            json!({"percent": percent, "passed": passed, "critical_failure": critical})
        );
        version = saved["version"].take();
    }
    let open = f.rig.waiting_conversation().await;
    assert_eq!(
        f.submit(&open, &f.rita, json!([1, 2, 5])).await.problem(),
        (409, "wrong_state")
    );
}

#[tokio::test]
async fn a_review_keeps_its_version_of_the_scorecard() {
    let mut f = Fixture::new().await;
    let id = f.resolved("ann", "aiko").await;
    let before = f.submit(&id, &f.rita, json!([1, 1, 4])).await.ok();
    let changed = |weight: u8| json!({"title": "New", "questions": [{"text": "Good?", "weight": weight, "allow_not_applicable": true}]});
    assert_eq!(f.rig.resource("scorecard", "support", changed(0)).await.status, 422);
    f.rig.resource("scorecard", "support", changed(1)).await.ok();
    f.scorecard = f.rig.get("/v1/quality/scorecards", &f.rita).await.ok()["scorecards"][0]["id"].take();
    assert_eq!(
        f.edit(&id, &f.rita, &before["version"], json!([1])).await.problem(),
        (409, "wrong_state")
    );
    let other = f.resolved("bob", "aiko").await;
    assert_eq!(
        f.submit(&other, &f.rita, json!([null])).await.problem(),
        (422, "invalid_value")
    );

    f.rig
        .admin(
            "DELETE",
            &format!("/v1/admin/tenants/{OWN_TENANT}/resources/scorecard/support"),
            None,
        )
        .await
        .ok();
    assert_eq!(f.rig.get(&review(&id), &f.rita).await.ok(), before);
}

#[tokio::test]
async fn a_repeated_request_changes_nothing_and_a_stale_one_is_refused() {
    let (f, aiko) = (Fixture::new().await, agent("aiko"));
    let id = f.resolved("ann", "aiko").await;
    let first = f.submit(&id, &f.rita, json!([1, 2, 5])).await.ok();
    assert_eq!(f.submit(&id, &f.rita, json!([1, 2, 5])).await.ok(), first);
    assert_eq!(
        f.submit(&id, &supervisor(), json!([1, 0, 1])).await.problem(),
        (409, "stale_version")
    );
    assert_eq!(
        f.edit(&id, &f.raj, &first["version"], json!([1, 0, 1])).await.status,
        403
    );

    let acknowledged = f.respond(&id, &aiko, "acknowledge").await.ok();
    assert_eq!(f.respond(&id, &aiko, "dispute").await.problem(), (409, "wrong_state"));
    f.edit(&id, &f.rita, &acknowledged["version"], json!([1, 0, 1]))
        .await
        .ok();
    let unseen = f
        .rig
        .post(
            &format!("{}/acknowledge", review(&id)),
            &aiko,
            json!({"version": first["version"]}),
        )
        .await;
    assert_eq!(unseen.problem(), (409, "stale_version"));
    f.respond(&id, &aiko, "dispute").await.ok();
}

#[tokio::test]
async fn the_agent_hears_of_a_review_and_the_managers_of_an_open_dispute() {
    use NotificationKind::{DisputeResolved, ReviewDisputed, Reviewed};
    let f = Fixture::new().await;
    let (id, store) = (f.resolved("ann", "aiko").await, f.rig.state.records(OWN_TENANT));
    let (aiko, managers) = (
        Recipients::Agents(vec![AIKO]),
        Recipients::Permission(Permission::QualityManage),
    );
    let expect = async |expected: &[(NotificationKind, &Recipients, bool)]| {
        let all = store.all(OUTBOX, KeyRange::all()).await.unwrap();
        assert_eq!(all.len(), expected.len());
        for record in all {
            let notice = &record.value;
            assert!(
                expected.contains(&(notice.kind, &notice.recipients, notice.is_withdrawal)),
                "{notice:?}"
            );
            assert_eq!(notice.about == [AIKO], notice.kind == ReviewDisputed);
            store.delete(OUTBOX, &record.key).await.unwrap();
        }
    };
    f.submit(&id, &f.rita, json!([0, 2, 5])).await.ok();
    expect(&[(Reviewed, &aiko, false)]).await;
    f.respond(&id, &agent("aiko"), "dispute").await.ok();
    expect(&[(ReviewDisputed, &managers, false)]).await;
    f.respond(&id, &supervisor(), "resolve").await.ok();
    expect(&[(ReviewDisputed, &managers, true), (DisputeResolved, &aiko, false)]).await;
}

#[tokio::test]
async fn only_an_export_lists_the_answers() {
    let (f, path) = (Fixture::new().await, "/v1/quality/reviews");
    let id = f.resolved("ann", "aiko").await;
    f.submit(&id, &f.rita, json!([0, 2, 5])).await.ok();
    let export = format!("{path}?export=true");
    assert_eq!(f.rig.get(&export, &agent("aiko")).await.problem(), (403, "forbidden"));
    assert!(f.rig.get(path, &supervisor()).await.ok()["reviews"][0]["details"].is_null());
    let page = f.rig.get(&export, &supervisor()).await.ok();
    let details = &page["reviews"][0]["details"];
    assert_eq!(details["questions"].as_array().unwrap().len(), 3);
    assert_eq!(details["evaluation"]["answers"][2]["rating"], 5);
}

#[tokio::test]
async fn reports_follow_a_review_through_a_dispute_the_archive_and_deletion() {
    let (f, sue) = (Fixture::new().await, supervisor());
    let (failed, good) = (f.resolved("ann", "aiko").await, f.resolved("bob", "bert").await);
    f.submit(&failed, &f.rita, json!([0, 2, 5])).await.ok();
    f.rig.archive_now().await;
    f.submit(&good, &f.rita, json!([1, 2, 5])).await.ok();
    assert_eq!(f.totals().await, json!([0.5, 1.0, 0.5, 2.0, 1.0, 0.0]));

    assert_eq!(
        f.respond(&failed, &sue, "resolve").await.problem(),
        (409, "wrong_state")
    );
    let version = f.respond(&failed, &agent("aiko"), "dispute").await.ok()["version"].take();
    assert_eq!(f.list(&sue, "reviews?status=disputed").await, [failed.as_str()]);
    assert_eq!(
        f.edit(&failed, &f.rita, &version, json!([1, 2, 5])).await.problem(),
        (409, "wrong_state")
    );
    assert_eq!(f.respond(&failed, &f.rita, "resolve").await.status, 403);
    let decision = json!({"version": version, "comment": "Agreed", "answers": answers(json!([1, 1, null]))});
    let resolved = f
        .rig
        .post(&format!("{}/resolve", review(&failed)), &sue, decision)
        .await
        .ok();
    let steps = resolved["review"]["history"].as_array().unwrap().iter();
    let steps: Value = steps
        .map(|step| json!([step["status"], step["score"]["percent"]]))
        .collect();
    assert_eq!(
        steps,
        json!([["submitted", 0.0], ["disputed", 0.0], ["resolved", 50.0]])
    );
    assert!(f.list(&sue, "reviews?status=disputed").await.is_empty());
    assert_eq!(
        f.respond(&failed, &agent("aiko"), "dispute").await.problem(),
        (409, "wrong_state")
    );

    assert_eq!(f.totals().await, json!([0.75, 1.0, 0.5, 2.0, 0.0, 1.0]));
    for (row, id, value) in [(AIKO, &failed, 0.5), (BERT, &good, 1.0)] {
        let list = f.report(&format!("conversations?metric=quality_score&row={row}")).await;
        let found = &list["conversations"][0];
        assert_eq!(
            json!([list["total"], found["id"], found["value"]]),
            json!([1, id, value])
        );
    }
    assert_eq!(
        f.rig
            .call("DELETE", &review(&failed), &f.rita, Value::Null)
            .await
            .status,
        403
    );
    assert_eq!(
        f.rig.call("DELETE", &review(&failed), &sue, Value::Null).await.status,
        204
    );
    assert_eq!(f.totals().await, json!([1.0, 1.0, 1.0, 1.0, 0.0, 0.0]));
}
