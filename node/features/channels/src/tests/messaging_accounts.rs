//! Tests of the setup API, health and message templates, against an invented stand-in for Telegram and WhatsApp.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::{Json, Router};
use messaging::outbound::{OutboundFile, Part, PartContent};
use parking_lot::Mutex;
use policy::resources::Secret;
use protocol::channel_health::ACCOUNT_ERROR;
use routing::conversation::rich::RICH;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, TestResponse, agent, customer, supervisor};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::channel::SendResult;
use crate::inbound::active_channel;
use crate::message::OutboundMessage;
use crate::messaging::health::{Observation, record_problem};
use crate::messaging::state::AccountStore;
use crate::messaging::{renewal, templates};

const TOKEN: &str = "7001:an-invented-bot-token";
const BOT: &str = "messaging-accounts/bot";

/// The path and body of each request.
type Requests = Arc<Mutex<Vec<(String, String)>>>;

struct Fixture {
    node: TestNode,
    url: String,
    requests: Requests,
    server: JoinHandle<()>,
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.server.abort();
    }
}

async fn serve(State(requests): State<Requests>, uri: Uri, body: String) -> (StatusCode, Json<Value>) {
    let path = uri.path();
    requests.lock().push((path.to_owned(), body));
    let template = |name: &str, status: &str| {
        let components = json!([{"type": "BODY", "text": "Hello {{1}}, {{2}} is ready."}]);
        json!({"name": name, "language": "en", "category": "UTILITY", "status": status, "components": components})
    };
    let body = if path.ends_with("/200/message_templates") {
        json!({"data": [template("ready", "APPROVED"), template("sale", "PENDING")]})
    } else if uri == "/refresh_access_token?grant_type=ig_refresh_token&access_token=IG-an-invented-valid-token" {
        json!({"access_token": "IG-an-invented-renewed-token", "token_type": "bearer", "expires_in": 5_183_944})
    } else if path.contains("an-invented-bot-token") {
        let username = if path.contains("7002") { "other_bot" } else { "shop_bot" };
        json!({"ok": true, "result": {"first_name": "Shop", "username": username, "message_id": 9}})
    } else {
        return (StatusCode::UNAUTHORIZED, Json(json!({"ok": false})));
    };
    (StatusCode::OK, Json(body))
}

impl Fixture {
    async fn new() -> Self {
        let (listener, requests) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Requests::default());
        let router = Router::new().fallback(serve).with_state(requests.clone());
        Self {
            node: super::rig().await,
            url: format!("http://{}", listener.local_addr().unwrap()),
            requests,
            server: runtime::task::spawn(async move { axum::serve(listener, router).await.unwrap() }),
        }
    }

    async fn admin(&self, method: &str, path: &str, body: Value) -> TestResponse {
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/{path}");
        let response = self
            .node
            .admin(method, &path, Some(body).filter(|body| !body.is_null()))
            .await;
        assert!(!response.text.contains(TOKEN), "{response:?}");
        response
    }

    async fn get(&self, path: &str) -> Value {
        self.admin("GET", path, Value::Null).await.ok()
    }

    fn bot(&self, token: &str) -> Value {
        json!({"service": "telegram", "values": {"bot_token": token, "api_url": self.url}})
    }

    async fn secret(&self, name: &str) -> Option<Secret> {
        self.node.state.resource(OWN_TENANT, name).await.unwrap()
    }

    async fn add_whatsapp(&self) {
        self.add_whatsapp_of("200").await;
    }

    /// The stand-in lists templates only for the business account `200`.
    async fn add_whatsapp_of(&self, business_account: &str) {
        let secret = json!({"value": "an invented secret for Meta"});
        self.node.resource("secret", "meta", secret).await.ok();
        let options = json!({"phone_number_id": "100", "business_account_id": business_account, "api_url": self.url});
        let secrets = json!({"access_token": "meta", "app_secret": "meta", "verify_token": "meta"});
        let driver = json!({"name": "whatsapp", "options": options, "secrets": secrets});
        let account = json!({"channel": "whatsapp", "driver": driver});
        self.node.resource("channel", "shop", account).await.ok();
    }
}

#[track_caller]
fn assert_field_error(response: &TestResponse, code: &str, pointer: &str) {
    assert_eq!(response.problem(), (422, code), "{response:?}");
    let body: Value = serde_json::from_str(&response.text).unwrap();
    assert_eq!(body["errors"][0]["pointer"], pointer, "{body}");
}

fn template(name: &str, values: &Value) -> Value {
    let message = json!({"text": "Preview", "template": {"name": name, "language": "en", "values": values}});
    json!({"media_type": RICH, "text": message.to_string()})
}

#[tokio::test]
async fn the_wizard_checks_connects_registers_and_tests_an_account() {
    let fixture = Fixture::new().await;
    let services = fixture.get("messaging-services").await;
    assert_eq!(
        services["services"].as_array().unwrap().len(),
        messaging::services::ALL.len()
    );

    let check = format!("{BOT}/check");
    let rejected = fixture
        .admin("POST", &check, json!({"settings": fixture.bot("7001:wrong")}))
        .await
        .ok();
    assert_eq!(
        (&rejected["error"]["code"], &rejected["error"]["field"]),
        (&json!("rejected"), &json!("bot_token"))
    );
    assert_field_error(
        &fixture.admin("PUT", BOT, fixture.bot("7001:wrong")).await,
        "check_failed",
        "/values/bot_token",
    );
    assert_field_error(
        &fixture.admin("PUT", BOT, fixture.bot("")).await,
        "missing_field",
        "/values/bot_token",
    );
    let accepted = fixture
        .admin("POST", &check, json!({"settings": fixture.bot(TOKEN)}))
        .await
        .ok();
    assert_eq!(accepted["profile"]["chat_url"], "https://t.me/shop_bot");
    assert_eq!(fixture.get("messaging-accounts").await["accounts"], json!([]));

    let account = fixture.admin("PUT", BOT, fixture.bot(TOKEN)).await.ok();
    let webhook_secret = account["generated"]["webhook_secret"].as_str().unwrap();
    let path = format!("/v1/channels/{OWN_TENANT}/bot");
    assert!(account["webhook_url"].as_str().unwrap().ends_with(&path));
    assert_eq!(
        fixture.secret("channel bot bot_token").await.unwrap().hosts,
        ["127.0.0.1", "api.telegram.org"]
    );
    assert_eq!(fixture.get(BOT).await["generated"], json!({}));

    let registered = fixture.admin("POST", &format!("{BOT}/webhook"), json!({})).await.ok();
    assert!(registered["webhook_registered_ms"].is_u64());
    let (_, sent) = fixture.requests.lock().pop().unwrap();
    assert!(sent.contains(webhook_secret) && sent.contains(&path), "{sent}");

    let wait = format!(
        "{BOT}/test?cursor={}",
        fixture.get(&format!("{BOT}/test")).await["cursor"]
    );
    fixture.node.waiting_conversation().await;
    assert_eq!(fixture.get(&wait).await["message"], Value::Null);
    let message = json!({"message_id": 1, "date": 1, "chat": {"id": 5, "type": "private"}, "from": {"id": 5, "first_name": "Kai"}, "text": "Test"});
    let mut request = TestNode::request(
        "POST",
        &path,
        None,
        Some(json!({"update_id": 1, "message": message}).to_string()),
    );
    request
        .headers_mut()
        .insert("x-telegram-bot-api-secret-token", webhook_secret.parse().unwrap());
    assert_eq!(TestNode::send(&fixture.node.public, request).await.status, 200);
    assert!(fixture.get(&wait).await["message"]["conversation"].is_string());
    assert!(fixture.get(BOT).await["health"]["last_received_ms"].is_u64());

    assert_eq!(fixture.admin("DELETE", BOT, Value::Null).await.status, 204);
    assert!(fixture.secret("channel bot bot_token").await.is_none());
}

#[tokio::test]
async fn a_stored_secret_never_follows_a_changed_address() {
    let fixture = Fixture::new().await;
    fixture.admin("PUT", BOT, fixture.bot(TOKEN)).await.ok();
    let moved_to = |url: &str| json!({"service": "telegram", "values": {"api_url": url}});
    let unchanged = fixture.admin("PUT", BOT, moved_to(&fixture.url)).await.ok();
    assert_eq!(unchanged["secrets"], json!(["bot_token", "webhook_secret"]));
    assert_eq!(unchanged["generated"], json!({}));

    for url in ["http://127.0.0.1:9".to_owned(), format!("{}/other", fixture.url)] {
        let response = fixture.admin("PUT", BOT, moved_to(&url)).await;
        assert_field_error(&response, "secret_required", "/values/bot_token");
    }

    let elsewhere = fixture.url.replace("127.0.0.1", "localhost");
    fixture.requests.lock().clear();
    assert_field_error(
        &fixture.admin("PUT", BOT, moved_to(&elsewhere)).await,
        "secret_required",
        "/values/bot_token",
    );
    let secrets = json!({"bot_token": "channel bot bot_token", "webhook_secret": "channel bot webhook_secret"});
    let driver = json!({"name": "telegram", "options": {"api_url": elsewhere}, "secrets": secrets});
    fixture
        .node
        .resource("channel", "bot", json!({"channel": "telegram", "driver": driver}))
        .await
        .ok();
    let check = fixture.admin("POST", &format!("{BOT}/check"), json!({})).await.ok();
    assert!(
        check["error"]["detail"].as_str().unwrap().contains("`hosts`"),
        "{check}"
    );
    assert!(fixture.requests.lock().is_empty());
}

#[tokio::test]
async fn a_saved_account_is_validated_field_by_field() {
    let node = super::rig().await;
    node.resource("secret", "s", json!({"value": TOKEN})).await.ok();
    let secrets = json!({"bot_token": "s", "webhook_secret": "s"});
    for (options, secrets, code, pointer) in [
        (
            json!({"color": "red"}),
            &secrets,
            "unknown_field",
            "/driver/options/color",
        ),
        (
            json!({"bot_token": "1:a"}),
            &secrets,
            "invalid_value",
            "/driver/options/bot_token",
        ),
        (
            json!({"api_url": 7}),
            &secrets,
            "invalid_value",
            "/driver/options/api_url",
        ),
        (
            json!({"api_url": "ftp://a.example"}),
            &secrets,
            "invalid_value",
            "/driver/options/api_url",
        ),
        (
            json!({}),
            &json!({"bot_token": "s"}),
            "missing_field",
            "/driver/secrets/webhook_secret",
        ),
    ] {
        let driver = json!({"name": "telegram", "options": options, "secrets": secrets});
        let response = node
            .resource("channel", "bot", json!({"channel": "telegram", "driver": driver}))
            .await;
        assert_field_error(&response, code, pointer);
    }
}

#[tokio::test]
async fn a_file_is_uploaded_through_the_adapter() {
    let fixture = Fixture::new().await;
    fixture.admin("PUT", BOT, fixture.bot(TOKEN)).await.ok();
    let file = OutboundFile {
        name: "請求書.pdf".to_owned(),
        media_type: "application/pdf".to_owned(),
        content: "the invoice".into(),
        ..OutboundFile::default()
    };
    let part = Part {
        number: 1,
        count: 1,
        content: PartContent::File(file),
    };
    let active = active_channel(&fixture.node.state, OWN_TENANT, "bot").await.unwrap();
    let result = active.channel.send(&OutboundMessage::example("5", ""), &part).await;
    assert_eq!(result, SendResult::Accepted(Some("5:9".to_owned())));
    let (_, body) = fixture.requests.lock().pop().unwrap();
    assert!(
        body.contains("filename=\"請求書.pdf\"") && body.contains("the invoice"),
        "{body}"
    );
}

#[tokio::test]
async fn an_account_error_is_listed_until_a_message_is_sent() {
    let fixture = Fixture::new().await;
    fixture.admin("PUT", BOT, fixture.bot(TOKEN)).await.ok();
    let state = &fixture.node.state;
    record_problem(state, OWN_TENANT, "bot", ACCOUNT_ERROR, "the token expired").await;
    record_problem(state, OWN_TENANT, "bot", "invalid_event", "no sender").await;
    let status = &fixture.get("channels").await["channels"][0];
    assert_eq!(
        (&status["state"], &status["answer"]),
        (&json!("failing"), &json!("the token expired"))
    );

    Observation::Sent
        .record(&AccountStore::new(state, OWN_TENANT, "bot"))
        .await;
    let status = &fixture.get("channels").await["channels"][0];
    assert_ne!(status["state"], "failing");
    assert_eq!(status["health"]["problems"][0]["code"], "invalid_event");
    fixture.admin("DELETE", &format!("{BOT}/problems"), Value::Null).await;
    assert_eq!(fixture.get(BOT).await["health"]["problems"], json!([]));
}

#[tokio::test]
async fn templates_are_cached_until_they_change() {
    let fixture = Fixture::new().await;
    fixture.add_whatsapp().await;
    let requests_after = async |query: &str| {
        let path = format!("/v1/channel-accounts/shop/templates{query}");
        let list = fixture.node.get(&path, &agent("aiko")).await.ok();
        assert_eq!(list["templates"][1]["status"], "pending");
        fixture.requests.lock().len()
    };
    assert_eq!((requests_after("").await, requests_after("").await), (1, 1));
    templates::invalidate(&fixture.node.state, OWN_TENANT, "shop").await;
    assert_eq!(
        (requests_after("").await, requests_after("?refresh=true").await),
        (2, 3)
    );
    assert_eq!(requests_after("?refresh=true").await, 3, "refreshes are throttled");
}

#[tokio::test]
async fn a_failure_to_list_templates_is_cached() {
    let fixture = Fixture::new().await;
    fixture.add_whatsapp_of("404").await;
    for _ in 0..2 {
        let response = fixture
            .node
            .get("/v1/channel-accounts/shop/templates", &agent("aiko"))
            .await;
        assert_eq!(response.problem(), (422, "templates_unavailable"));
        assert_eq!(fixture.requests.lock().len(), 1);
    }
}

#[tokio::test]
async fn a_bot_belongs_to_one_account() {
    let fixture = Fixture::new().await;
    fixture.admin("PUT", BOT, fixture.bot(TOKEN)).await.ok();
    let second = fixture
        .admin("PUT", "messaging-accounts/second", fixture.bot(TOKEN))
        .await;
    assert_eq!(second.problem(), (409, "already_exists"));
}

#[tokio::test]
async fn a_webhook_is_not_registered_for_another_bot() {
    let fixture = Fixture::new().await;
    fixture.admin("PUT", BOT, fixture.bot(TOKEN)).await.ok();
    fixture.admin("POST", &format!("{BOT}/webhook"), json!({})).await.ok();
    let same = fixture.admin("PUT", BOT, fixture.bot(TOKEN)).await.ok();
    assert!(same["webhook_registered_ms"].is_u64());
    let other = fixture
        .admin("PUT", BOT, fixture.bot("7002:an-invented-bot-token"))
        .await
        .ok();
    assert_eq!(other["webhook_registered_ms"], Value::Null);
}

#[tokio::test]
async fn staff_send_only_valid_templates_and_customers_none() {
    let fixture = Fixture::new().await;
    fixture.add_whatsapp().await;
    let (node, values) = (&fixture.node, json!({"body.1": "Hana", "body.2": "{{1}}"}));
    let start = async |message: Value| {
        let body = json!({"channel": "whatsapp", "to": {"address": "+819012345678"}, "message": message});
        node.post("/v1/conversations", &supervisor(), body).await
    };
    assert_eq!(
        start(template("gone", &values)).await.problem(),
        (422, "unknown_template")
    );
    let started = start(template("ready", &values)).await.ok();
    let path = format!(
        "/v1/conversations/{}",
        started["receipt"]["conversation"].as_str().unwrap()
    );
    assert_eq!(
        node.get(&format!("{path}/templates"), &supervisor()).await.ok()["account"],
        "shop"
    );
    let send = async |path: &str, token: &str, body: Value| {
        node.post(&format!("{path}/messages"), token, json!({"body": body}))
            .await
    };
    for (body, code) in [
        (template("sale", &values), "template_not_approved"),
        (template("ready", &json!({"body.1": "Hana"})), "invalid_template_values"),
        (
            template("ready", &json!({"body.1": "a", "body.2": "b", "body.3": "c"})),
            "invalid_template_values",
        ),
    ] {
        assert_eq!(send(&path, &supervisor(), body).await.problem(), (422, code));
    }
    send(&path, &supervisor(), template("ready", &values)).await.ok();
    let entries = node
        .get(&format!("{path}/entries"), &supervisor())
        .await
        .ok()
        .to_string();
    assert!(
        entries.contains("Hello Hana") && !entries.contains("Preview"),
        "{entries}"
    );
    let filled = serde_json::from_value(json!({"name": "ready", "language": "en", "values": values})).unwrap();
    let preview = templates::check(&node.state, OWN_TENANT, Some("shop"), &filled).await;
    assert_eq!(preview.unwrap().unwrap(), "Hello Hana, {{1}} is ready.");

    let chat = format!("/v1/conversations/{}", node.waiting_conversation().await);
    let by_staff = send(&chat, &supervisor(), template("ready", &values)).await;
    assert_eq!(by_staff.problem(), (422, "templates_unsupported"));
    let by_customer = send(&chat, &customer("ann"), template("ready", &values)).await;
    assert_eq!(by_customer.problem(), (422, "invalid_rich_message"));
    let first = node
        .post(
            "/v1/conversations",
            &customer("max"),
            json!({"message": template("ready", &values)}),
        )
        .await;
    assert_eq!(first.problem(), (422, "invalid_rich_message"));
}

#[tokio::test]
async fn a_campaign_has_a_template_exactly_if_its_service_needs_one() {
    let fixture = Fixture::new().await;
    fixture.add_whatsapp().await;
    fixture.node.with_pigeons().await;
    let save = async |account: &str, field: &str, content: Value| {
        let campaign = json!({"account": account, field: content, "time_zone": "UTC", "queue": testing::QUEUE});
        fixture.node.resource("campaign", "ready", campaign).await
    };
    let template = json!({"name": "ready", "language": "en", "values": {"body.1": "{{ name }}"}});
    assert_eq!(
        save("shop", "text", json!("Ready")).await.problem(),
        (422, "template_required")
    );
    assert_eq!(
        save("pigeon", "template", template.clone()).await.problem(),
        (422, "templates_unsupported")
    );
    save("shop", "template", template).await.ok();
}

#[tokio::test]
async fn an_instagram_token_is_renewed_after_a_week() {
    for (token, days, stored, problems) in [
        ("valid", 6, "valid", vec![]),
        ("valid", 8, "renewed", vec![]),
        ("revoked", 8, "revoked", vec!["renewal_failed"]),
    ] {
        let fixture = Fixture::new().await;
        let secret = |kind: &str| json!({"value": format!("IG-an-invented-{kind}-token"), "hosts": ["127.0.0.1"]});
        fixture.node.resource("secret", "meta", secret(token)).await.ok();
        let secrets = json!({"access_token": "meta", "app_secret": "meta", "verify_token": "meta"});
        let driver = json!({"name": "instagram", "options": {"api_url": fixture.url}, "secrets": secrets});
        let account = json!({"channel": "instagram", "driver": driver});
        fixture.node.resource("channel", "shop", account).await.ok();

        let state = &fixture.node.state;
        let active = active_channel(state, OWN_TENANT, "shop").await.unwrap();
        let store = AccountStore::new(state, OWN_TENANT, "shop");
        let now_ms = fixture.node.node.state.read().at_ms() + days * 86_400_000;
        renewal::renew_if_due(state, &store, active.channel.adapter().unwrap(), now_ms)
            .await
            .unwrap();

        assert_eq!(json!(fixture.secret("meta").await), secret(stored));
        let health = store.read().await.unwrap().channel_health;
        assert_eq!(
            Vec::from_iter(health.problems.iter().map(|problem| problem.code.as_str())),
            problems
        );
    }
}
