//! Blind scoring and its comparison.

use serde_json::{Value, json};
use testing::{AIKO, BERT, SUE, TestResponse, agent, supervisor};

use super::fixture::{Fixture, RAJ, RITA, answers, calibration};

async fn answer(f: &Fixture, id: &str, token: &str, ratings: Value) -> TestResponse {
    f.rig
        .call(
            "PUT",
            &format!("{}/answers", calibration(id)),
            token,
            json!({"answers": answers(ratings)}),
        )
        .await
}

fn scores(calibration: &Value) -> Value {
    let participants = calibration["participants"].as_array().unwrap().iter();
    participants
        .map(|one| one["evaluation"]["score"]["percent"].clone())
        .collect()
}

#[tokio::test]
async fn answers_stay_hidden_until_the_last_participant_submits() {
    let (f, sue) = (Fixture::new().await, supervisor());
    let id = f.resolved("ann", "aiko").await;
    for unsuitable in [RITA, AIKO, BERT] {
        assert_eq!(
            f.calibrate(&id, &[RITA, unsuitable]).await.problem(),
            (422, "invalid_value")
        );
    }
    f.calibrate(&id, &[RITA, RAJ, SUE]).await.ok();
    let (rita, raj) = tokio::join!(
        answer(&f, &id, &f.rita, json!([1, 2, 5])),
        answer(&f, &id, &f.raj, json!([1, 1, 4]))
    );
    assert_eq!(scores(&rita.ok()["calibration"]), json!([100.0, null, null]));
    assert_eq!(scores(&raj.ok()["calibration"]), json!([null, 60.0, null]));
    let (one, all) = (
        f.rig.get(&calibration(&id), &sue).await.ok(),
        f.rig.get("/v1/quality/calibrations", &sue).await.ok(),
    );
    for seen in [&one["calibration"], &all["calibrations"][0]] {
        assert_eq!(
            (scores(seen), &seen["result"]),
            (json!([null, null, null]), &Value::Null)
        );
    }

    let closed = answer(&f, &id, &sue, json!([1, 1, null])).await.ok()["calibration"].take();
    assert_eq!(scores(&closed), json!([100.0, 60.0, 50.0]));
    let expected = json!({"mean_percent": 70.0, "spread_points": 50.0, "question_agreement": [1.0, 1.0 / 3.0, 0.0], "agreement": 4.0 / 9.0});
    assert_eq!(closed["result"], expected);
    assert_eq!(
        answer(&f, &id, &f.rita, json!([1, 1, 4])).await.problem(),
        (409, "wrong_state")
    );
    assert_eq!(f.rig.get(&calibration(&id), &agent("aiko")).await.status, 403);
    assert_eq!(f.totals().await[3], 0.0);
}

#[tokio::test]
async fn a_manager_closes_a_calibration_once_two_have_answered() {
    let (f, sue) = (Fixture::new().await, supervisor());
    let id = f.resolved("ann", "aiko").await;
    f.calibrate(&id, &[RITA, RAJ, SUE]).await.ok();
    assert_eq!(f.calibrate(&id, &[RITA, RAJ]).await.problem(), (409, "already_exists"));
    let uninvited = f.rig.session_with_role("owner").await.bearer;
    assert_eq!(answer(&f, &id, &uninvited, json!([1, 2, 5])).await.status, 403);
    let close = async || {
        f.rig
            .post(&format!("{}/close", calibration(&id)), &sue, json!({}))
            .await
    };
    for token in [&f.rita, &f.raj] {
        assert_eq!(close().await.problem(), (409, "wrong_state"));
        answer(&f, &id, token, json!([1, 2, 5])).await.ok();
    }
    assert_eq!(scores(&close().await.ok()["calibration"]), json!([100.0, 100.0, null]));
    assert_eq!(
        answer(&f, &id, &sue, json!([1, 2, 5])).await.problem(),
        (409, "wrong_state")
    );
}
