//! A workspace with two days of conversations, small enough to calculate by hand.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use routing::command::{Command, Principal};
use routing::ids::{AgentId, CustomerId};
use routing::platform::contacts::{ContactUpdate, Feedback, FeedbackKind, ReviewResult};
use routing::settings::{AgentSettings, BOT};
use runtime::clock::now_ms;
use runtime::config::settings;
use serde_json::{Value, json};
use testing::{AIKO, API_KEY, OWN_TENANT, TestNode, TestResponse, agent, customer, supervisor};

pub(super) const HOUR_MS: u64 = 3_600_000;
pub(super) const DAY_MS: u64 = 24 * HOUR_MS;
const ROBO: AgentId = AgentId(20);

pub(super) struct Fixture {
    pub rig: TestNode,
    /// The start of the first day. The node's clock shows 20:00 UTC on the second.
    pub day_ms: u64,
}

pub(super) fn date(at_ms: u64) -> String {
    jiff::Timestamp::from_millisecond(at_ms as i64)
        .unwrap()
        .strftime("%F")
        .to_string()
}

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().unwrap()
}

impl Fixture {
    pub(super) async fn new() -> Self {
        let rig = TestNode::new(vec![
            Arc::new(webhooks::WebhooksFeature),
            Arc::new(files::FilesFeature::new(&settings::blank().files).unwrap()),
            Arc::new(channels::ChannelsFeature::default()),
            Arc::new(knowledge::KnowledgeFeature::default()),
            Arc::new(crate::KpiFeature),
            Arc::new(crate::ReportsFeature),
        ])
        .await;
        let day_ms = (now_ms() / DAY_MS - 3) * DAY_MS;
        rig.node.began_ms.store(day_ms + 44 * HOUR_MS, Ordering::Relaxed);
        let costs = json!({"currency": "EUR", "per_handle_hour": 36, "per_conversation": {"email": 0.5}});
        rig.resource("costs", "default", costs).await.ok();
        rig.resource("team", "front", json!({})).await.ok();

        let aiko = rig
            .node
            .state
            .read()
            .tenant(OWN_TENANT)
            .unwrap()
            .agent(AIKO)
            .unwrap()
            .settings;
        let (mut person, mut bot) = (AgentSettings::clone(&aiko), AgentSettings::clone(&aiko));
        person.teams.insert("front".to_owned());
        bot.name = "robo".to_owned();
        bot.attributes
            .insert(BOT.to_owned(), routing::command::Value::Bool(true));
        for (agent, settings) in [(AIKO, person), (ROBO, bot)] {
            rig.run(OWN_TENANT, Command::PutAgent { agent, settings });
        }
        Self { rig, day_ms }
    }

    /// Requests a report route for the two days.
    pub(super) async fn get_as(&self, token: &str, route: &str) -> TestResponse {
        let (from, to) = (date(self.day_ms), date(self.day_ms + DAY_MS));
        self.rig
            .get(&format!("/v1/reports/{route}&from={from}&to={to}&interval=day"), token)
            .await
    }

    pub(super) async fn get(&self, route: &str) -> Value {
        self.get_as(&supervisor(), route).await.ok()
    }

    /// Requests topics or content gaps for the two days. `route` ends with `?` or `&`.
    pub(super) async fn insight(&self, token: &str, route: &str) -> Value {
        let (from, to) = (date(self.day_ms), date(self.day_ms + DAY_MS));
        self.rig
            .get(&format!("/v1/reports/{route}from={from}&to={to}"), token)
            .await
            .ok()
    }

    /// Imports four conversations that the bot closed without helping.
    pub(super) async fn add_bot_failures(&self) {
        for (contact, details) in [
            ("silent", json!({"agent": "robo", "resolved": false})),
            ("unhappy", json!({"agent": "robo", "rating": 1})),
            (
                "curious",
                json!({"agent": "robo", "attributes": {"unanswered": "Is the wool organic?"}}),
            ),
            ("returning", json!({"agent": "robo"})),
        ] {
            self.import(contact, self.day_ms, [1, 2, 60], details).await;
        }
        self.import("returning", self.day_ms + HOUR_MS, [1, 2, 60], json!({}))
            .await;
    }

    /// Imports a conversation that was assigned, answered and closed after the given numbers of seconds.
    pub(super) async fn import(&self, contact: &str, start_ms: u64, seconds: [u64; 3], details: Value) -> String {
        let [assigned_ms, reply_ms, closed_ms] = seconds.map(|seconds| start_ms + seconds * 1_000);
        let mut line = json!({
            "external_id": contact, "contact": {"id": contact}, "queue": "support", "agent": "aiko",
            "started_at_ms": start_ms, "assigned_at_ms": assigned_ms, "closed_at_ms": closed_ms,
            "messages": [
                {"author": "customer", "at_ms": start_ms, "text": "Where is my order?"},
                {"author": "agent", "at_ms": reply_ms, "text": "It ships today."},
            ],
        });
        line.as_object_mut()
            .unwrap()
            .extend(details.as_object().unwrap().clone());
        let request = TestNode::request(
            "POST",
            &protocol::import::path(OWN_TENANT),
            Some(API_KEY),
            Some(line.to_string()),
        );
        let report = TestNode::send(&self.rig.admin, request).await.ok();
        assert_eq!(report["results"][0]["status"], "imported", "{report}");
        report["results"][0]["conversation"].as_str().unwrap().to_owned()
    }

    fn feedback(&self, contact: &str, conversation: &str, kind: FeedbackKind) {
        let feedback = Feedback {
            conversation: conversation.parse().unwrap(),
            agent: None,
            kind,
        };
        let updates = vec![(
            CustomerId(contact.to_owned()),
            ContactUpdate::Feedback(Box::new(feedback)),
        )];
        let by = Principal::Admin("ops".to_owned());
        self.rig.run(OWN_TENANT, Command::UpdateContacts { updates, by });
    }

    /// Imports three conversations of the two days, and one that starts before them and ends on the first. Returns the ID
    /// of Bob's.
    pub(super) async fn add_history(&self) -> String {
        let order = |id: &str, total: u64, currency: &str| FeedbackKind::Order {
            id: id.to_owned(),
            thousandths: total * 1_000,
            currency: currency.to_owned(),
        };
        let nps = |score: u8| FeedbackKind::Survey {
            survey: Some("after".to_owned()),
            rating: None,
            nps: Some(score),
            comments: BTreeMap::new(),
        };
        let at = |hour: u64| self.day_ms + hour * HOUR_MS;
        self.import("cy", at(0) - 120_000, [50, 60, 300], json!({})).await;

        let details = json!({"rating": 5, "rating_comment": "Quick", "tags": ["refund", "vip"], "attributes": {"cart_total": 80}});
        let first = self.import("ann", at(9), [10, 60, 600], details).await;
        for kind in [order("1", 100, "EUR"), order("2", 20, "EUR"), nps(10)] {
            self.feedback("ann", &first, kind);
        }
        let repeat = self
            .import("ann", at(33), [20, 30, 300], json!({"attributes": {"topic": "=1+1"}}))
            .await;
        self.feedback("ann", &repeat, order("3", 3_000, "JPY"));
        self.feedback("ann", &repeat, nps(9));

        let details = json!({
            "agent": "bert", "channel": "email", "rating": 2, "rating_comment": "Slow", "tags": ["refund"],
            "attributes": {"cart_total": 40.5},
        });
        let bob = self.import("bob", at(10), [120, 180, 1_200], details).await;
        self.feedback("bob", &bob, nps(6));
        let review = ReviewResult {
            agent: testing::BERT,
            permille: 0,
            passed: false,
            critical_failure: true,
            disputed: true,
        };
        self.feedback("bob", &bob, FeedbackKind::Review(Some(review)));
        bob
    }

    async fn post(&self, id: &str, action: &str, token: &str, body: Value) {
        self.rig
            .post(&format!("/v1/conversations/{id}/{action}"), token, body)
            .await
            .ok();
    }

    /// Excludes a conversation's rating with a reason, or includes it again without one.
    pub(super) async fn exclude_rating(&self, id: &str, reason: Option<&str>) {
        let body = json!({"excluded": reason.is_some(), "reason": reason});
        self.post(id, "rating-exclusion", &supervisor(), body).await;
    }

    pub(super) async fn start(&self, name: &str) -> String {
        let started = self
            .rig
            .post(
                "/v1/conversations",
                &customer(name),
                json!({"message": {"text": "Hello"}}),
            )
            .await
            .ok();
        started["receipt"]["conversation"].as_str().unwrap().to_owned()
    }

    pub(super) async fn answer(&self, id: &str, by: AgentId) {
        let token = agent(if by == ROBO { "robo" } else { "aiko" });
        let epoch = self.rig.offer(id, by).0;
        self.post(id, "offer/accept", &token, json!({"epoch": epoch})).await;
        self.post(id, "messages", &token, json!({"body": {"text": "Hi"}})).await;
    }

    /// Runs five chats that count, with bots and an SLA, and two that do not.
    pub(super) async fn add_chats(&self) {
        let (rig, aiko, robo) = (&self.rig, agent("aiko"), agent("robo"));
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/policy");
        let mut policy = rig.admin("GET", &path, None).await.ok()["policy"].take();
        policy["slas"] = json!([{"name": "Standard", "first_response_ms": 60_000, "next_response_ms": 60_000, "resolution_ms": HOUR_MS}]);
        rig.admin("PUT", &path, Some(policy)).await.ok();
        for token in [&aiko, &robo] {
            rig.post("/v1/me/sign-in", token, json!({})).await.ok();
        }

        let late = self.start("dee").await;
        rig.node.began_ms.fetch_add(120_000, Ordering::Relaxed);
        self.answer(&late, AIKO).await;
        self.post(
            &late,
            "transfer",
            &aiko,
            json!({"to": {"kind": "queue", "queue": testing::QUEUE}}),
        )
        .await;
        let duplicate = self.start("dee-by-phone").await;
        self.post(&late, "merge", &supervisor(), json!({"source": duplicate}))
            .await;
        let spam = format!("/v1/conversations/{}", self.start("spammer").await);
        rig.call("PATCH", &spam, &supervisor(), json!({"spam": true}))
            .await
            .ok();

        let by_bot = self.start("eve").await;
        self.answer(&by_bot, ROBO).await;
        self.post(&by_bot, "close", &robo, json!({})).await;
        self.post(&by_bot, "rating", &customer("eve"), json!({"rating": 4}))
            .await;

        let handed_off = self.start("fay").await;
        self.answer(&handed_off, ROBO).await;
        self.post(&handed_off, "handoff", &customer("fay"), json!({})).await;
        self.answer(&handed_off, AIKO).await;
        for token in [&customer("fay"), &aiko] {
            self.post(&handed_off, "messages", token, json!({"body": {"text": "Thanks"}}))
                .await;
        }
        self.post(&handed_off, "close", &aiko, json!({})).await;

        let abandoned = self.start("gus").await;
        self.post(&abandoned, "close", &customer("gus"), json!({})).await;
        self.start("hal").await;
    }

    /// Adds a chat that meets targets for periodic updates and for time with one team. Aiko must be signed in.
    pub(super) async fn add_team_chat(&self) {
        let (rig, aiko) = (&self.rig, agent("aiko"));
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/policy");
        let mut policy = rig.admin("GET", &path, None).await.ok()["policy"].take();
        policy["slas"] = json!([{"name": "Teams", "periodic_update_ms": HOUR_MS, "team_time_ms": HOUR_MS}]);
        rig.admin("PUT", &path, Some(policy)).await.ok();
        rig.resource("team", "billing", json!({"queues": []})).await.ok();
        let id = self.start("ivy").await;
        self.answer(&id, AIKO).await;
        let path = format!("/v1/conversations/{id}");
        rig.call("PATCH", &path, &supervisor(), json!({"team": "billing"}))
            .await
            .ok();
        self.post(&id, "messages", &aiko, json!({"body": {"text": "Done"}}))
            .await;
        self.post(&id, "close", &aiko, json!({})).await;
    }
}
