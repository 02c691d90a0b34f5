//! Tests that a feature keeps state, history and events through transactions, together with the features that they meet.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use api::openapi::OpenApiSpec;
use axum::extract::State;
use boon::{Compiler, Schemas};
use engine::feature::{Audience, EntryType, EventType, HistoryType};
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams};
use engine::service::records::{ConversationCollection, Transaction};
use engine::service::request_key::RequestKey;
use engine::{AppState, Feature, Reply, query, routes};
use protocol::access::Action;
use routing::command::{Command, Timer};
use routing::ids::ConversationId;
use routing::limits::EVICT_AFTER_MS;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, TestResponse, agent, customer, supervisor};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

const TOTALS: ConversationCollection<Total> = ConversationCollection::new("refunds.totals");

#[derive(Default, Serialize, Deserialize)]
struct Total {
    cents: u64,
}

/// An order was refunded.
#[derive(Debug, PartialEq, Serialize, Deserialize, ToSchema)]
struct Refund {
    order: String,
    reason: String,
    cents: u64,
}

impl EntryType for Refund {
    const KIND: &str = "refund";
    const AUDIENCE: Audience = Audience::Staff;
    const VERBATIM_FIELDS: &[&str] = &["order"];
}

/// The customer was sent a credit note.
#[derive(Serialize, Deserialize, ToSchema)]
struct CreditNote {
    text: String,
}

impl EntryType for CreditNote {
    const KIND: &str = "credit_note";
    const AUDIENCE: Audience = Audience::Everyone;
}

/// The refunds of a conversation have a new total.
#[derive(Serialize, ToSchema)]
struct RefundIssued {
    total_cents: u64,
}

impl EventType for RefundIssued {
    const TYPE: &str = "refund.issued";
}

struct Refunds;

impl Feature for Refunds {
    fn public_routes(&self) -> OpenApiRouter<AppState> {
        OpenApiRouter::new().routes(routes!(issue_refund))
    }

    fn history_types(&self) -> Vec<HistoryType> {
        vec![
            HistoryType::entry::<Refund>(),
            HistoryType::entry::<CreditNote>(),
            HistoryType::event::<RefundIssued>(),
        ]
    }
}

/// Refunds an order.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/refunds", tag = "conversations", request_body = Refund,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = u64)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn issue_refund(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
    JsonBody(refund): JsonBody<Refund>,
) -> Reply<u64> {
    state.authorize(&identity, Action::Read, conversation).await?;
    let records = state.records(identity.tenant);
    let before = records.of_conversation(TOTALS, conversation).await?;
    let (version, Total { cents }) = before.map(|it| (it.version, it.value)).unwrap_or_default();
    let (total_cents, text) = (cents + refund.cents, refund.reason.clone());
    let mut transaction = Transaction::with_command(Command::ChangeTags {
        conversation,
        add: [refund.order.clone()].into(),
        remove: [].into(),
    });
    transaction
        .expect(TOTALS, conversation, version)
        .put(TOTALS, conversation, &Total { cents: total_cents })
        .add_entry(conversation, &refund)
        .add_entry(conversation, &CreditNote { text })
        .add_event(Some(conversation), &RefundIssued { total_cents });
    let command = records.prepare(transaction).await?;
    let _ = state.submit(&identity, RequestKey::own(), command).await?;
    Ok(axum::Json(total_cents))
}

fn features() -> Vec<Arc<dyn Feature>> {
    let mut features = super::features();
    features.push(Arc::new(Refunds));
    features
}

/// A node with a waiting conversation of the customer `ann`.
struct Shop {
    rig: TestNode,
    id: ConversationId,
}

impl Shop {
    async fn new() -> Self {
        let rig = TestNode::new(features()).await;
        let id = rig.waiting_conversation().await.parse().unwrap();
        Self { rig, id }
    }

    async fn post(&self, path: &str, token: &str, body: Value) -> TestResponse {
        let path = format!("/v1/conversations/{}/{path}", self.id);
        self.rig.post(&path, token, body).await
    }

    async fn refund(&self, order: &str, reason: &str) -> TestResponse {
        let body = json!({"order": order, "reason": reason, "cents": 500});
        self.post("refunds", &supervisor(), body).await
    }

    async fn entries(&self, token: &str) -> Vec<Value> {
        let path = format!("/v1/conversations/{}/entries", self.id);
        let page = self.rig.get(&path, token).await.ok();
        page["entries"].as_array().unwrap().clone()
    }

    async fn contents(&self, token: &str) -> Vec<Value> {
        let entries = self.entries(token).await.into_iter();
        entries.map(|mut entry| entry["content"].take()).collect()
    }

    async fn events(&self, types: &str) -> Vec<Value> {
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/feed?types={types}");
        let page = self.rig.admin("GET", &path, None).await.ok();
        page["events"].as_array().unwrap().clone()
    }

    async fn total(&self) -> Option<u64> {
        let records = self.rig.state.records(OWN_TENANT);
        let record = records.of_conversation(TOTALS, self.id).await.unwrap();
        record.map(|record| record.value.cents)
    }

    async fn close(&self) {
        self.post("close", &customer("ann"), json!({})).await.ok();
    }

    fn evict(&self) {
        self.rig.node.began_ms.fetch_add(EVICT_AFTER_MS, Ordering::Relaxed);
        let timer = Timer::Archive { conversation: self.id };
        self.rig.run(OWN_TENANT, Command::Fire { timer });
    }

    fn is_stored(&self, text: &str) -> bool {
        let (state, rows) = self.rig.node.save_state();
        let has = |bytes: &[u8]| bytes.windows(text.len()).any(|window| window == text.as_bytes());
        has(&state) || rows.values().any(|row| has(row))
    }
}

#[tokio::test]
async fn entries_and_events_reach_their_audience_and_match_their_schemas() {
    let shop = Shop::new().await;
    assert_eq!(shop.refund("A1", "a broken teapot").await.ok(), 500);
    assert_eq!(shop.refund("A2", "late").await.ok(), 1000);

    let refund = json!({"kind": "refund", "order": "A1", "reason": "a broken teapot", "cents": 500});
    let notes = ["a broken teapot", "late"].map(|text| json!({"kind": "credit_note", "text": text}));
    let of_staff = shop.contents(&supervisor()).await;
    assert!(
        of_staff.contains(&refund) && of_staff.contains(&notes[0]),
        "{of_staff:?}"
    );
    assert_eq!(shop.contents(&customer("ann")).await, notes);
    let of_customer = shop.entries(&customer("ann")).await;
    assert_eq!(
        of_customer[1]["prev"], of_customer[0]["seq"],
        "the customer sees no gap"
    );
    let path = format!("/v1/conversations/{}/export?format=text", shop.id);
    let export = shop.rig.get(&path, &customer("ann")).await.text;
    assert!(
        export.contains("* credit note (text: late)") && !export.contains("A1"),
        "{export}"
    );
    assert!(!shop.is_stored("teapot") && !shop.is_stored("total_cents"));

    let (conversation, after, limit) = (shop.id, 0, 10);
    let query = query::Entries {
        conversation,
        after,
        limit,
    };
    let stored = shop.rig.state.query(OWN_TENANT, query).await.unwrap();
    let refunds = stored.iter().filter_map(|entry| Refund::from_entry(&entry.kind));
    assert_eq!(Vec::from_iter(refunds.map(|refund| refund.order)), ["A1", "A2"]);

    let events = shop.events("refund,conversation.refund").await;
    assert_eq!(events[0]["data"]["content"], refund);
    assert_eq!(events[3]["data"], json!({"total_cents": 1000}));
    assert_eq!(events[3]["subject"], shop.id.to_string());
    let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
    let url = "https://kaiwa.example/openapi.json";
    let node = shop.rig.state.extension::<api::health::NodeControl>().clone();
    let spec = OpenApiSpec::new([features(), vec![Arc::new(api::ApiFeature { node })]].concat());
    compiler.add_resource(url, spec.document().clone()).unwrap();
    let schema = compiler.compile(&format!("{url}#/components/schemas/Event"), &mut schemas);
    let schema = schema.unwrap();
    for mut event in events {
        schemas.validate(&event, schema).unwrap();
        let data = event.pointer_mut("/data/content/cents").is_some();
        let number = if data {
            "/data/content/cents"
        } else {
            "/data/total_cents"
        };
        *event.pointer_mut(number).unwrap() = json!("text");
        assert!(schemas.validate(&event, schema).is_err(), "{event}");
    }

    let webhook = json!({"url": "https://shop.example/hook", "types": ["refund.issued"], "secrets": ["hook"]});
    let changes = json!({"changes": [
        {"kind": "secret", "name": "hook", "resource": {"value": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}},
        {"kind": "webhook", "name": "refunds", "resource": webhook},
    ]});
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources");
    shop.rig.admin("POST", &path, Some(changes)).await.ok();
}

#[tokio::test]
async fn a_rejected_transaction_changes_nothing() {
    let shop = Shop::new().await;
    let before = shop.rig.node.rows_hash().0;
    // The first part fails, then one of the last.
    assert_eq!(shop.refund("", "late").await.problem(), (422, "invalid"));
    let long = "x".repeat(routing::limits::BODY_MAX_BYTES);
    assert_eq!(shop.refund("A1", &long).await.problem(), (413, "too_large"));
    assert_eq!(shop.rig.node.rows_hash().0, before);

    let mut other = Transaction::default();
    other.put(TOTALS, shop.id, &Total { cents: 7 });
    let other = shop.rig.state.records(OWN_TENANT).prepare(other).await.unwrap();
    *shop.rig.node.overtaking_command.lock() = Some(other);
    let records = shop.rig.state.records(OWN_TENANT);
    let mut late = Transaction::default();
    late.expect(TOTALS, shop.id, 0)
        .add_event(None, &RefundIssued { total_cents: 1 });
    let late = records.prepare(late).await.unwrap();
    let refused = shop.rig.state.backend.command(OWN_TENANT, None, late).await;
    assert_eq!(refused.unwrap_err().code(), "stale_version");
    assert_eq!((shop.total().await, shop.events("refund").await), (Some(7), vec![]));
}

#[tokio::test]
async fn a_record_leaves_with_its_conversation_and_a_write_restores_the_conversation() {
    let shop = Shop::new().await;
    shop.refund("A1", "late").await.ok();
    shop.close().await;
    assert_eq!(shop.total().await, Some(500));
    shop.evict();
    assert_eq!(shop.total().await, None);

    assert_eq!(shop.refund("A2", "late").await.ok(), 500);
    assert_eq!(
        shop.contents(&customer("ann")).await.last().unwrap()["kind"],
        "credit_note"
    );
    shop.evict();
    let parts = shop.rig.node.save_state().1.into_keys();
    let parts = parts.filter(|(table, _)| *table == engine::store::tables::RECORD_PARTS);
    assert_eq!((shop.total().await, parts.count()), (None, 0));
}

#[tokio::test]
async fn redaction_and_erasure_reach_entries_and_events() {
    let shop = Shop::new().await;
    shop.refund("A0", "see KD-1").await.ok();
    let entries = shop.entries(&supervisor()).await;
    let seq = &entries.iter().find(|it| it["content"]["kind"] == "refund").unwrap()["seq"];
    shop.post(&format!("entries/{seq}/redact"), &supervisor(), json!({}))
        .await
        .ok();
    assert_eq!(
        shop.contents(&customer("ann")).await.len(),
        1,
        "the replacement is for staff too"
    );
    assert_eq!(shop.events("conversation.refund").await, [""; 0]);
    shop.refund("A1", "the okapi died").await.ok();
    let seq = shop.entries(&customer("ann")).await[1]["seq"].clone();
    let part = json!({"substrings": ["okapi"]});
    shop.post(&format!("entries/{seq}/redact"), &supervisor(), part)
        .await
        .ok();
    let of_customer = shop.contents(&customer("ann")).await;
    assert_eq!(of_customer[1]["body"]["text"], "the [redacted] died");

    shop.close().await;
    let erased = shop
        .rig
        .call("DELETE", "/v1/contacts/ann", &supervisor(), json!(null))
        .await;
    erased.ok();
    assert_eq!(shop.events("refund").await[0]["data"], Value::Null);
    assert!(!json!(shop.events("conversation").await).to_string().contains("okapi"));
    assert_eq!(shop.total().await, None);
}

#[tokio::test]
async fn the_command_of_a_transaction_is_audited_and_its_rejection_is_filtered() {
    let shop = Shop::new().await;
    let (records, conversation) = (shop.rig.state.records(OWN_TENANT), shop.id);
    let by = routing::command::Principal::Agent(testing::SUE);
    let view = Transaction::with_command(Command::RecordView { conversation, by });
    shop.rig.run(OWN_TENANT, records.prepare(view).await.unwrap());
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    let log = shop.rig.admin("GET", &path, None).await.text;
    assert!(log.contains(&conversation.to_string()) && log.contains(&testing::SUE.to_string()));

    // Bert may not learn that the conversation exists.
    let (request, _) = TestNode::request("GET", "/", Some(&agent("bert")), None).into_parts();
    let bert = engine::http::caller::authenticate(&request, &shop.rig.state)
        .await
        .unwrap();
    let accept = Transaction::with_command(Command::AcceptOffer {
        conversation,
        agent: testing::BERT,
        epoch: routing::ids::Epoch(1),
    });
    let accept = records.prepare(accept).await.unwrap();
    let refused = shop.rig.state.submit(&bert, RequestKey::own(), accept).await;
    assert_eq!(refused.unwrap_err().code, "unknown_conversation");
}

#[tokio::test]
async fn the_feature_says_that_it_needs_the_upgrade_to_be_finalized() {
    let shop = Shop::new().await;
    *shop.rig.node.older_version.lock() = Some(1);
    let refused = shop.refund("A1", "late").await;
    assert_eq!(refused.problem(), (409, "feature_not_enabled"));
    assert!(refused.text.contains("kaiwa cluster upgrade"), "{}", refused.text);
    *shop.rig.node.older_version.lock() = None;
    assert_eq!(shop.refund("A1", "late").await.ok(), 500);
}
