//! A workspace with a scorecard, the manager `sue`, the reviewers `rita` and `raj`, and the agents `aiko` and `bert`.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use routing::ids::AgentId;
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::{AIKO, API_KEY, OWN_TENANT, TestNode, TestResponse, agent, customer, supervisor};

pub(super) const DAY_MS: u64 = 86_400_000;
pub(super) const RITA: AgentId = AgentId(21);
pub(super) const RAJ: AgentId = AgentId(22);

pub(super) struct Fixture {
    pub rig: TestNode,
    /// The name and first version of the scorecard.
    pub scorecard: Value,
    pub rita: String,
    pub raj: String,
    /// The Monday, at least a week ago, on which all conversations start.
    pub day_ms: u64,
}

pub(super) fn review(id: &str) -> String {
    format!("/v1/quality/reviews/{id}")
}

pub(super) fn calibration(id: &str) -> String {
    format!("/v1/quality/calibrations/{id}")
}

pub(super) fn answers(ratings: Value) -> Value {
    ratings
        .as_array()
        .unwrap()
        .iter()
        .map(|rating| json!({"rating": rating}))
        .collect()
}

impl Fixture {
    pub(super) async fn new() -> Self {
        let rig = TestNode::new(vec![Arc::new(crate::QualityFeature), Arc::new(reports::ReportsFeature)]).await;
        let day_ms = (now_ms() / DAY_MS / 7 * 7 - 10) * DAY_MS;
        rig.node.began_ms.store(day_ms + DAY_MS / 2, Ordering::Relaxed);
        let questions = json!([
            {"text": "Verified?", "weight": 0, "critical": true, "allow_not_applicable": true},
            {"text": "Solved?", "weight": 3, "scale": "yes_partly_no"},
            {"text": "Tone", "weight": 2, "scale": "five_point", "allow_not_applicable": true},
        ]);
        rig.resource(
            "scorecard",
            "support",
            json!({"title": "Support", "questions": questions}),
        )
        .await
        .ok();
        rig.resource(
            "role",
            "reviewer",
            json!({"permissions": ["quality:review", "conversations:read"]}),
        )
        .await
        .ok();
        for (id, name) in [(RITA, "rita"), (RAJ, "raj")] {
            put_agent(&rig, id, json!({"name": name, "role": "reviewer"})).await;
        }
        let (rita, raj) = (rig.session(RITA).await.bearer, rig.session(RAJ).await.bearer);
        let scorecard = rig.get("/v1/quality/scorecards", &rita).await.ok()["scorecards"][0]["id"].take();
        rig.post("/v1/me/sign-in", &agent("aiko"), json!({})).await.ok();
        Self {
            rig,
            scorecard,
            rita,
            raj,
            day_ms,
        }
    }

    /// Imports a conversation that `agent` resolved and `contact` rated 5.
    pub(super) async fn resolved(&self, contact: &str, agent: &str) -> String {
        let at_ms = self.day_ms;
        let line = json!({
            "external_id": contact, "contact": {"id": contact}, "queue": "support", "agent": agent, "rating": 5,
            "started_at_ms": at_ms, "assigned_at_ms": at_ms, "closed_at_ms": at_ms + 1_000,
            "messages": [{"author": "customer", "at_ms": at_ms, "text": "Hello"}, {"author": "agent", "at_ms": at_ms, "text": "Hi"}],
        });
        let request = TestNode::request(
            "POST",
            &protocol::import::path(OWN_TENANT),
            Some(API_KEY),
            Some(line.to_string()),
        );
        let report = TestNode::send(&self.rig.admin, request).await.ok();
        report["results"][0]["conversation"].as_str().unwrap().to_owned()
    }

    /// Runs a chat between `contact` and `aiko` to its end.
    pub(super) async fn chat(&self, contact: &str) -> String {
        let started = self
            .rig
            .post(
                "/v1/conversations",
                &customer(contact),
                json!({"message": {"text": "Hello"}}),
            )
            .await
            .ok();
        let id = started["receipt"]["conversation"].as_str().unwrap();
        let body = json!({"epoch": self.rig.offer(id, AIKO).0});
        let post = async |action: &str| {
            self.rig
                .post(
                    &format!("/v1/conversations/{id}/{action}"),
                    &agent("aiko"),
                    body.clone(),
                )
                .await
        };
        post("offer/accept").await.ok();
        post("close").await.ok();
        // The queue may have no wrap-up.
        post("wrap-up/finish").await;
        id.to_owned()
    }

    pub(super) async fn submit(&self, id: &str, token: &str, ratings: Value) -> TestResponse {
        self.edit(id, token, &json!(0), ratings).await
    }

    pub(super) async fn edit(&self, id: &str, token: &str, version: &Value, ratings: Value) -> TestResponse {
        let body =
            json!({"version": version, "scorecard": self.scorecard, "answers": answers(ratings), "comment": "okapi"});
        self.rig.call("PUT", &review(id), token, body).await
    }

    /// Acknowledges, disputes or resolves the current version of a review.
    pub(super) async fn respond(&self, id: &str, token: &str, action: &str) -> TestResponse {
        let version = self.rig.get(&review(id), &self.raj).await.ok()["version"].take();
        self.rig
            .post(
                &format!("{}/{action}", review(id)),
                token,
                json!({"version": version, "comment": action}),
            )
            .await
    }

    pub(super) async fn calibrate(&self, id: &str, reviewers: &[AgentId]) -> TestResponse {
        let body = json!({"scorecard": self.scorecard, "reviewers": reviewers});
        self.rig.call("PUT", &calibration(id), &supervisor(), body).await
    }

    /// Returns the conversations in a list such as `reviews?status=queued`, read in pages of two.
    pub(super) async fn list(&self, token: &str, list: &str) -> Vec<String> {
        let (name, filter) = list.split_once('?').unwrap_or((list, ""));
        let (mut ids, mut cursor) = (Vec::new(), String::new());
        loop {
            let page = self
                .rig
                .get(&format!("/v1/quality/{name}?limit=2&{filter}{cursor}"), token)
                .await
                .ok();
            let items = page[name].as_array().unwrap().iter();
            ids.extend(items.map(|item| item["conversation"]["id"].as_str().unwrap().to_owned()));
            let Some(next) = page["next_cursor"].as_str() else {
                return ids;
            };
            cursor = format!("&cursor={next}");
        }
    }

    pub(super) async fn report(&self, route: &str) -> Value {
        let day = &runtime::clock::written(self.day_ms)[..10];
        self.rig
            .get(
                &format!("/v1/reports/{route}&report=quality&from={day}&to={day}"),
                &supervisor(),
            )
            .await
            .ok()
    }

    /// Returns the score, CSAT, pass rate, and the numbers of reviews, critical failures and disputes.
    pub(super) async fn totals(&self) -> Value {
        let report = self.report("summary?compare=none").await;
        report["current"]["totals"]
            .as_array()
            .unwrap()
            .iter()
            .map(|total| total["value"].clone())
            .collect()
    }
}

pub(super) async fn put_agent(rig: &TestNode, id: AgentId, settings: Value) {
    rig.admin(
        "PUT",
        &format!("/v1/admin/tenants/{OWN_TENANT}/agents/{id}"),
        Some(settings),
    )
    .await
    .ok();
}
