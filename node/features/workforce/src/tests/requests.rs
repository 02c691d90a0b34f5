//! An agent's schedule, calendar, time off and swaps.

use engine::metadata::accounts::{AccountCommand, ApiKey, TokenHash};
use engine::service::credentials::new_api_key_secret;
use engine::service::records::{Collection, KeyRange};
use jiff::tz::TimeZone;
use protocol::access::Permission::WorkforceManage;
use routing::command::Command;
use routing::ids::{AgentId, ApiKeyId};
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::{AIKO, BERT, OTHER_TENANT, OWN_TENANT, PUBLIC_URL, SUE, TestNode, TestResponse, agent};

use super::fixture::{Fixture, at, column, day, publish_shifts, shift};
use crate::period::date_at;
use crate::time_off::TIME_OFF;
use crate::{absences, calendar_feed, requests};

/// A published week in the future. Days are counted from its start.
struct Week {
    planner: Fixture,
    offset: i32,
}

impl Week {
    /// Aiko works from 9:00 on days 0 and 2. Bert works from 9:00 on day 4, and from 15:00 on day 1.
    async fn new() -> Self {
        let offset = date_at(now_ms(), &TimeZone::UTC).days_since(day(0)) + 7;
        let week = Self {
            planner: Fixture::new().await,
            offset,
        };
        week.publish(&[(AIKO, 0, 9), (AIKO, 2, 9), (BERT, 1, 15), (BERT, 4, 9)])
            .await;
        week
    }

    async fn publish(&self, shifts: &[(AgentId, i32, u64)]) {
        let shifts = shifts
            .iter()
            .map(|&(agent, day, hour)| shift(agent, self.at(day, hour)));
        publish_shifts(&self.planner.node, day(self.offset), shifts.collect()).await;
    }

    fn at(&self, day: i32, hour: u64) -> u64 {
        at(self.offset + day, hour)
    }

    async fn me(&self, name: &str, method: &str, path: &str, body: Value) -> TestResponse {
        self.planner
            .node
            .call(method, &format!("/v1/workforce/me/{path}"), &agent(name), body)
            .await
    }

    async fn starts(&self, name: &str, list: &str) -> Value {
        let path = format!("schedule?from_ms={}&until_ms={}", self.at(0, 0), self.at(7, 0));
        column(&self.me(name, "GET", &path, json!({})).await.ok()[list], "start_ms")
    }

    fn vacation(&self, first: i32, last: i32) -> Value {
        json!({"first_day": day(self.offset + first), "last_day": day(self.offset + last), "reason": "vacation"})
    }

    /// Offers Aiko's shift on `day` for Bert's on day 4.
    async fn swap(&self, day: i32) -> TestResponse {
        let body =
            json!({"shift_start_ms": self.at(day, 9), "colleague": BERT, "colleague_shift_start_ms": self.at(4, 9)});
        self.me("aiko", "POST", "swaps", body).await
    }

    async fn respond(&self, name: &str, request: &Value, action: &str) -> TestResponse {
        self.me(name, "POST", &path_of(request, "response"), json!({"action": action}))
            .await
    }

    async fn decide(&self, request: &Value, action: &str) -> TestResponse {
        self.planner
            .call("POST", &path_of(request, "decision"), json!({"action": action}))
            .await
    }
}

fn path_of(request: &Value, action: &str) -> String {
    format!("requests/{}/{action}", request["id"].as_str().unwrap())
}

#[tokio::test]
async fn approved_time_off_removes_shifts_and_binds_the_planner() {
    let week = Week::new().await;
    let request = week.me("aiko", "POST", "time-off", week.vacation(0, 1)).await.ok();
    let impact = week.planner.get(&path_of(&request, "impact")).await;
    assert_eq!(column(&impact["removed_shifts"], "start_ms"), json!([week.at(0, 9)]));
    assert_eq!(
        week.starts("aiko", "shifts").await,
        json!([week.at(0, 9), week.at(2, 9)])
    );

    week.decide(&request, "approve").await.ok();
    assert_eq!(week.starts("aiko", "shifts").await, json!([week.at(2, 9)]));
    assert_eq!(week.starts("aiko", "time_off").await, json!([week.at(0, 0)]));
    assert_eq!(week.starts("bert", "time_off").await, json!([]));
    week.planner.assert_audited(&["approve_agent_request"]).await;

    week.publish(&[(AIKO, 1, 9)]).await;
    let schedule = format!("schedules/{}", day(week.offset));
    assert_eq!(
        column(&week.planner.get(&schedule).await["violations"], "rule"),
        json!(["time_off"])
    );
    week.respond("aiko", &request, "cancel").await.ok();
    assert_eq!(week.planner.get(&schedule).await["violations"], json!([]));
}

#[tokio::test]
async fn approved_days_off_turn_on_out_of_office_when_they_begin() {
    use routing::command::PresenceChange;
    use routing::platform::out_of_office::{COLLECTION, key};
    use routing::view::Presence;

    let week = Week::new().await;
    let node = &week.planner.node;
    let approve = async |name: &str, body: Value| {
        let request = week.me(name, "POST", "time-off", body).await.ok();
        week.decide(&request, "approve").await.ok();
        request
    };
    let absences_at = async |at_ms: u64| {
        absences::begin_due(&node.state, OWN_TENANT, at_ms).await.unwrap();
        let store = node.state.records(OWN_TENANT);
        let keys = store.keys(Collection::<()>::new(COLLECTION), KeyRange::all()).await;
        Vec::from_iter(keys.unwrap().into_iter().map(|(stored, _)| stored))
    };
    let presence = PresenceChange::Available;
    node.run(OWN_TENANT, Command::SignIn { agent: AIKO, presence });
    let vacation = approve("aiko", week.vacation(1, 2)).await;
    let mut appointment = week.vacation(1, 1);
    appointment["end_minute"] = 120.into();
    approve("bert", appointment).await;
    let withdrawn = approve("bert", week.vacation(4, 5)).await;
    week.respond("bert", &withdrawn, "cancel").await.ok();

    assert!(absences_at(week.at(0, 23)).await.is_empty());
    assert_eq!(absences_at(week.at(1, 0)).await, [key(AIKO, week.at(3, 0))]);
    let aiko = node.state.query(OWN_TENANT, engine::query::Agent(AIKO)).await;
    assert_eq!(aiko.unwrap().unwrap().presence, Presence::Offline);

    week.decide(&vacation, "cancel").await.ok();
    assert!(absences_at(week.at(2, 0)).await.is_empty());
    assert!(absences_at(week.at(4, 0)).await.is_empty());
}

#[tokio::test]
async fn a_request_notifies_the_planners_and_its_decision_notifies_the_agent() {
    use engine::notifications::NotificationKind::{RequestApproved, TimeOffRequested};
    use engine::notifications::{OUTBOX, Recipients};

    let week = Week::new().await;
    let request = week.me("aiko", "POST", "time-off", week.vacation(0, 1)).await.ok();
    week.decide(&request, "approve").await.ok();
    let store = week.planner.node.state.records(OWN_TENANT);
    let all = store.all(OUTBOX, KeyRange::all()).await.unwrap();
    let notices = all.into_iter().map(|record| record.value);
    let notices = Vec::from_iter(notices.map(|notice| (notice.kind, notice.recipients, notice.is_withdrawal)));
    let planners = Recipients::Permission(WorkforceManage);
    for expected in [
        (TimeOffRequested, planners.clone(), false),
        (TimeOffRequested, planners, true),
        (RequestApproved, Recipients::Agents(vec![AIKO]), false),
    ] {
        assert!(notices.contains(&expected), "{expected:?} in {notices:?}");
    }
}

#[tokio::test]
async fn each_step_of_a_swap_notifies_those_who_come_next() {
    use engine::notifications::NotificationKind::{RequestApproved, SwapProposed, SwapRequested};
    use engine::notifications::{OUTBOX, Recipients};

    let week = Week::new().await;
    let store = week.planner.node.state.records(OWN_TENANT);
    let take = async || {
        let mut notices = Vec::new();
        for record in store.all(OUTBOX, KeyRange::all()).await.unwrap() {
            store.delete(OUTBOX, &record.key).await.unwrap();
            let notice = record.value;
            notices.extend((!notice.is_withdrawal).then_some((notice.kind, notice.recipients)));
        }
        notices
    };
    let request = week.swap(0).await.ok();
    assert_eq!(take().await, [(SwapProposed, Recipients::Agents(vec![BERT]))]);
    week.respond("bert", &request, "accept").await.ok();
    assert_eq!(take().await, [(SwapRequested, Recipients::Permission(WorkforceManage))]);
    week.decide(&request, "approve").await.ok();
    assert_eq!(take().await, [(RequestApproved, Recipients::Agents(vec![AIKO, BERT]))]);
}

#[tokio::test]
async fn a_planner_cannot_approve_their_own_request_even_with_an_api_key() {
    let week = Week::new().await;
    let node = &week.planner.node;
    let path = format!("agents/{SUE}/time-off");
    let request = week.planner.call("POST", &path, week.vacation(0, 1)).await.ok();
    assert_eq!(week.decide(&request, "approve").await.problem(), (403, "self_approval"));

    let operators_key = node.api_key(&[WorkforceManage]).await;
    let (metadata, own_key) = (node.state.backend.metadata(), new_api_key_secret(OWN_TENANT));
    let create = AccountCommand::CreateApiKey(ApiKey {
        id: ApiKeyId(u128::MAX),
        name: "own".to_owned(),
        hash: TokenHash::of(&own_key),
        created_by: SUE.to_string(),
        ..ApiKey::clone(metadata.accounts.api_keys(OWN_TENANT).next().unwrap())
    });
    node.state.change_accounts(OWN_TENANT, create).await.unwrap();
    let path = format!("/v1/workforce/{}", path_of(&request, "decision"));
    let refused = node.post(&path, &own_key, json!({"action": "approve"})).await;
    assert_eq!(refused.problem(), (403, "self_approval"));
    node.post(&path, &operators_key, json!({"action": "approve"}))
        .await
        .ok();
}

#[tokio::test]
async fn time_off_is_validated_in_the_agents_time_zone() {
    let week = Week::new().await;
    week.planner
        .set_profile(AIKO, json!({"time_zone": "Asia/Tokyo"}))
        .await
        .ok();
    let mut body = week.vacation(1, 2);
    body["start_minute"] = json!(13 * 60);
    let change = week.me("aiko", "POST", "time-off", body).await.ok()["change"].take();
    assert_eq!(
        json!([change["start_ms"], change["end_ms"]]),
        json!([week.at(1, 4), week.at(2, 15)])
    );
    for (first, last, code) in [
        (2, 3, "duplicate_request"),
        (5, 4, "invalid_value"),
        (-50, 0, "invalid_value"),
        (5, 800, "invalid_value"),
    ] {
        assert_eq!(
            week.me("aiko", "POST", "time-off", week.vacation(first, last))
                .await
                .problem()
                .1,
            code
        );
    }
    week.me("aiko", "POST", "time-off", week.vacation(3, 3)).await.ok();
}

#[tokio::test]
async fn retry_returns_the_first_request() {
    let week = Week::new().await;
    let send = || async {
        let body = Some(week.vacation(0, 0).to_string());
        let mut request = TestNode::request("POST", "/v1/workforce/me/time-off", Some(&agent("aiko")), body);
        request.headers_mut().insert("idempotency-key", "1-1".parse().unwrap());
        TestNode::send(&week.planner.node.public, request).await.ok()
    };
    let (first, second) = tokio::join!(send(), send());
    assert_eq!(first, second);
    assert_eq!(week.planner.get("requests").await["requests"], json!([first]));
}

#[tokio::test]
async fn only_a_planner_cancels_time_off_that_has_begun() {
    let week = Week::new().await;
    let request = week
        .planner
        .call("POST", &format!("agents/{AIKO}/time-off"), week.vacation(-9, 0))
        .await
        .ok();
    week.decide(&request, "approve").await.ok();
    assert_eq!(
        week.respond("aiko", &request, "cancel").await.problem(),
        (409, "wrong_request_status")
    );
    week.decide(&request, "cancel").await.ok();
    assert_eq!(week.starts("aiko", "time_off").await, json!([]));
}

#[tokio::test]
async fn swap_needs_the_colleague_and_then_a_planner() {
    let week = Week::new().await;
    let request = week.swap(0).await.ok();
    assert_eq!(
        week.decide(&request, "approve").await.problem(),
        (409, "wrong_request_status")
    );
    assert_eq!(
        week.respond("aiko", &request, "accept").await.problem(),
        (403, "forbidden")
    );
    assert_eq!(
        week.respond("sue", &request, "accept").await.problem(),
        (404, "unknown_record")
    );
    week.respond("bert", &request, "accept").await.ok();
    for _retry in 0..2 {
        week.decide(&request, "approve").await.ok();
        assert_eq!(
            week.starts("aiko", "shifts").await,
            json!([week.at(2, 9), week.at(4, 9)])
        );
        assert_eq!(
            week.starts("bert", "shifts").await,
            json!([week.at(0, 9), week.at(1, 15)])
        );
    }
    assert_eq!(
        week.respond("bert", &request, "decline").await.problem(),
        (409, "wrong_request_status")
    );
}

#[tokio::test]
async fn swap_that_cuts_the_rest_short_is_neither_offered_nor_accepted() {
    let week = Week::new().await;
    assert_eq!(week.swap(2).await.problem(), (409, "schedule_rule_violated"));
    let path = format!("swap-options?shift_start_ms={}", week.at(2, 9));
    let mut options = week.me("aiko", "GET", &path, json!({})).await.ok();
    options
        .as_array_mut()
        .unwrap()
        .retain(|option| option["colleague"] == json!(BERT));
    assert_eq!(
        column(&options, "colleague_shift"),
        json!([shift(BERT, week.at(1, 15))])
    );
}

#[tokio::test]
async fn swap_is_checked_again_on_approval() {
    let week = Week::new().await;
    let request = week.swap(0).await.ok();
    week.respond("bert", &request, "accept").await.ok();
    week.publish(&[(AIKO, 0, 10), (BERT, 4, 9)]).await;
    assert_eq!(week.decide(&request, "approve").await.problem(), (409, "shift_changed"));
    week.publish(&[(AIKO, 0, 9), (AIKO, 3, 15), (BERT, 4, 9)]).await;
    assert_eq!(
        week.decide(&request, "approve").await.problem(),
        (409, "schedule_rule_violated")
    );
    assert_eq!(week.starts("bert", "shifts").await, json!([week.at(4, 9)]));
    assert_eq!(week.decide(&request, "deny").await.ok()["status"], "denied");
}

#[tokio::test]
async fn concurrent_approvals_leave_no_shift_during_time_off() {
    let week = Week::new().await;
    let swap = week.swap(0).await.ok();
    week.respond("bert", &swap, "accept").await.ok();
    let time_off = week.me("bert", "POST", "time-off", week.vacation(0, 0)).await.ok();
    let (_, approved) = tokio::join!(week.decide(&swap, "approve"), week.decide(&time_off, "approve"));
    approved.ok();
    assert_eq!(week.starts("bert", "shifts").await[0], week.at(1, 15));
}

#[tokio::test]
async fn requests_are_hidden_from_other_agents_and_teams() {
    let week = Week::new().await;
    let node = &week.planner.node;
    let inside = week.me("aiko", "POST", "time-off", week.vacation(0, 0)).await.ok();
    let outside = week.me("bert", "POST", "time-off", week.vacation(0, 0)).await.ok();
    assert_eq!(
        week.me("bert", "GET", "requests", json!({})).await.ok()["requests"],
        json!([outside])
    );
    node.resource("team", "care", json!({"queues": [testing::QUEUE]}))
        .await
        .ok();
    let key = node.api_key_in(OWN_TENANT, &[WorkforceManage], &["care"]).await;
    assert_eq!(
        node.get("/v1/workforce/requests", &key).await.ok()["requests"],
        json!([inside])
    );
    let path = format!("/v1/workforce/{}", path_of(&outside, "decision"));
    assert_eq!(
        node.post(&path, &key, json!({"action": "deny"})).await.problem(),
        (404, "unknown_record")
    );
}

#[tokio::test]
async fn preferences_keep_the_rest_of_the_profile() {
    let week = Week::new().await;
    week.planner
        .set_profile(AIKO, json!({"time_zone": "Asia/Tokyo"}))
        .await
        .ok();
    let preferences = json!({"days_off": [6, 7], "start_minute": 600});
    let saved = week.me("aiko", "PUT", "preferences", preferences.clone()).await.ok();
    assert_eq!(saved, json!({"time_zone": "Asia/Tokyo", "preferences": preferences}));
    assert_eq!(
        week.me("aiko", "PUT", "preferences", json!({"days_off": [8]}))
            .await
            .problem()
            .0,
        422
    );
}

#[tokio::test]
async fn calendar_url_works_until_it_is_replaced_revoked_or_its_agent_is_disabled() {
    let week = Week::new().await;
    let node = &week.planner.node;
    let subscribe = || async {
        week.me("aiko", "POST", "calendar", json!({})).await.ok()["url"]
            .as_str()
            .unwrap()
            .replace(PUBLIC_URL, "")
    };
    let fetch = |path: &str| TestNode::send(&node.public, TestNode::request("GET", path, None, None));
    let (replaced, path) = (subscribe().await, subscribe().await);
    let (calendar, date) = (fetch(&path).await.text, day(week.offset).0.strftime("%Y%m%d"));
    assert!(
        calendar.contains(&format!(
            "DTSTART:{date}T090000Z\r\nDTEND:{date}T173000Z\r\nSUMMARY:Shift\r\n"
        )),
        "{calendar}"
    );
    assert_eq!(calendar.matches("SUMMARY:Shift").count(), 2);

    let of_bert = path.replace(&AIKO.to_string(), &BERT.to_string());
    for wrong in [
        replaced,
        of_bert,
        path.replace(&OWN_TENANT.to_string(), &OTHER_TENANT.to_string()),
    ] {
        assert_eq!(fetch(&wrong).await.problem(), (404, "unknown_record"));
    }
    week.me("aiko", "DELETE", "calendar", json!({})).await.ok();
    assert_eq!(fetch(&path).await.status, 404);
    let path = subscribe().await;
    assert_eq!(fetch(&path).await.status, 200);
    for disabled in [true, false] {
        node.state
            .update_member((OWN_TENANT, AIKO), Some(disabled), None)
            .await
            .unwrap();
        assert_eq!(fetch(&path).await.status, 404);
    }
}

#[tokio::test]
async fn cleanup_deletes_the_records_of_removed_agents_and_old_requests() {
    let week = Week::new().await;
    let node = &week.planner.node;
    week.swap(0).await.ok();
    for name in ["aiko", "bert"] {
        let request = week.me(name, "POST", "time-off", week.vacation(5, 5)).await.ok();
        week.decide(&request, "approve").await.ok();
        week.me(name, "POST", "calendar", json!({})).await.ok();
    }
    let remaining = |at_ms: u64| async move {
        requests::delete_obsolete(&node.state, OWN_TENANT, at_ms).await.unwrap();
        calendar_feed::delete_obsolete(&node.state, OWN_TENANT).await.unwrap();
        let (store, mut counts) = (node.state.records(OWN_TENANT), Vec::new());
        for name in [
            requests::COLLECTION_NAME,
            TIME_OFF.name(),
            calendar_feed::COLLECTION_NAME,
        ] {
            let keys = store.keys(Collection::<Value>::new(name), KeyRange::all()).await;
            counts.push(keys.unwrap().len());
        }
        counts
    };
    assert_eq!(remaining(week.at(0, 0)).await, [7, 2, 2]);
    node.run(OWN_TENANT, Command::RemoveAgent { agent: BERT });
    assert_eq!(remaining(week.at(0, 0)).await, [2, 1, 1]);
    assert_eq!(week.starts("aiko", "time_off").await, json!([week.at(5, 0)]));
    assert_eq!(remaining(week.at(370, 0)).await, [2, 1, 1]);
    assert_eq!(remaining(week.at(372, 0)).await, [0, 0, 1]);
}
