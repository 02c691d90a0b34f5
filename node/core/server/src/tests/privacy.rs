//! Tests of redaction, legal holds, the export of a contact, and the copies that an erasure must reach.

mod chat_events;
mod email;
mod inventory;

use std::sync::atomic::Ordering;

use engine::store::tables::{Decryptor, ENTRIES, REPLACEMENTS};
use routing::command::{Command, Timer};
use routing::event::Entry;
use routing::platform::keys::RuleNumber;
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::uploads::send;
use testing::{OWN_TENANT, TestNode, agent, customer, supervisor};

const MARKER: &str = "zebra-4711";
const HELD: (u16, &str) = (409, "legal_hold");

/// Starts a conversation in which Ann writes the marker, and returns its path and the sequence number of that message.
async fn start(rig: &TestNode) -> (String, u64) {
    let text = format!("my code is {MARKER}, thanks");
    let request = json!({ "channel": "web_chat", "attributes": { "topic": text } });
    let started = rig.post("/v1/conversations", &customer("ann"), request).await.ok();
    let path = format!(
        "/v1/conversations/{}",
        started["receipt"]["conversation"].as_str().unwrap()
    );
    let message = json!({ "body": { "text": text } });
    let posted = rig
        .post(&format!("{path}/messages"), &customer("ann"), message)
        .await
        .ok();
    (path, posted["seq"].as_u64().unwrap())
}

pub(super) async fn close(rig: &TestNode, path: &str) {
    rig.post(&format!("{path}/close"), &customer("ann"), json!({}))
        .await
        .ok();
}

/// Advances the clock by a year, and archives the closed conversation.
pub(super) fn archive(rig: &TestNode, path: &str) {
    rig.node.began_ms.fetch_add(365 * 86_400_000, Ordering::Relaxed);
    let conversation = path.rsplit('/').next().unwrap().parse().unwrap();
    let timer = Timer::Archive { conversation };
    rig.run(OWN_TENANT, Command::Fire { timer });
}

async fn upload(rig: &TestNode, path: &str) -> String {
    let path = format!("{path}/files?name={MARKER}.txt");
    let sent = send(rig, "POST", &path, &customer("ann"), &[], MARKER.as_bytes()).await;
    assert_eq!(sent.status(), 201);
    sent.headers()["location"].to_str().unwrap().to_owned()
}

async fn tenant_text(rig: &TestNode, what: &str) -> String {
    let got = rig
        .admin("GET", &format!("/v1/admin/tenants/{OWN_TENANT}/{what}"), None)
        .await;
    assert_eq!(got.status, 200, "{got:?}");
    got.text
}

/// Returns everything that the API shows of a conversation, and all entries that the remaining keys can decrypt.
pub(super) async fn everything(rig: &TestNode, path: &str) -> String {
    let mut all = tenant_text(rig, "feed").await + &tenant_text(rig, "audit").await;
    for path in [
        &format!("{path}/export")[..],
        "/v1/search?text=zebra",
        "/v1/contacts/ann/export",
    ] {
        all += &rig.get(path, &supervisor()).await.text;
    }
    let decryptor = Decryptor::new(rig.node.state.read().tenant(OWN_TENANT).unwrap().keys().clone());
    for ((table, _), row) in rig.node.save_state().1 {
        if [ENTRIES, REPLACEMENTS].contains(&table) {
            all += &format!("{:?}", decryptor.open::<Entry>(&row).unwrap());
        }
    }
    all
}

async fn redact(rig: &TestNode, path: &str, seq: u64, request: Value) -> testing::TestResponse {
    rig.post(&format!("{path}/entries/{seq}/redact"), &supervisor(), request)
        .await
}

#[tokio::test]
async fn redaction_removes_the_text_from_open_and_archived_conversations() {
    for is_archived in [false, true] {
        let rig = crate::tests::rig().await;
        let (path, seq) = start(&rig).await;
        if is_archived {
            close(&rig, &path).await;
            archive(&rig, &path);
        }
        assert!(everything(&rig, &path).await.contains(MARKER));
        let absent = redact(&rig, &path, seq, json!({ "substrings": ["absent"] })).await;
        assert_eq!(absent.problem(), (422, "invalid_value"));
        assert_eq!(
            redact(&rig, &path, 99, json!({})).await.problem(),
            (404, "unknown_entry")
        );

        redact(&rig, &path, seq, json!({ "substrings": [MARKER] })).await.ok();
        let all = everything(&rig, &path).await;
        assert!(
            !all.contains(MARKER) && all.contains("my code is [redacted], thanks"),
            "{all}"
        );
        assert!(
            all.contains("conversation.redacted") && all.contains(r#""action":"redact""#),
            "{all}"
        );
        let seen = rig.get(&format!("{path}/entries"), &customer("ann")).await.ok();
        let notice = &seen["entries"].as_array().unwrap().last().unwrap()["content"];
        assert!(notice["kind"] == "redacted" && notice["of"] == seq, "{seen}");

        redact(&rig, &path, seq, json!({})).await.ok();
        let all = everything(&rig, &path).await;
        assert!(!all.contains("my code is"), "{all}");
    }
}

#[tokio::test]
async fn redacting_a_file_deletes_it_and_is_audited() {
    let rig = crate::tests::rig().await;
    let path = format!("/v1/conversations/{}", rig.waiting_conversation().await);
    let file = upload(&rig, &path).await;
    let seq = rig.get(&path, &supervisor()).await.ok()["last_seq"].as_u64().unwrap();
    let refused = rig
        .post(&format!("{path}/entries/{seq}/redact"), &agent("aiko"), json!({}))
        .await;
    assert_eq!(refused.status, 403);
    redact(&rig, &path, seq, json!({})).await.ok();
    assert_eq!(rig.get(&file, &supervisor()).await.problem(), (404, "unknown_file"));
    let all = everything(&rig, &path).await;
    assert!(
        !all.contains(MARKER) && all.contains(r#""action":"delete_file""#),
        "{all}"
    );
}

#[tokio::test]
async fn a_legal_hold_prevents_erasure_redaction_and_file_deletion() {
    for is_on_contact in [false, true] {
        let rig = crate::tests::rig().await;
        let (path, seq) = start(&rig).await;
        let file = upload(&rig, &path).await;
        close(&rig, &path).await;
        let hold = format!("{}/hold", if is_on_contact { "/v1/contacts/ann" } else { &path });
        let delete = async |path: &str| rig.call("DELETE", path, &supervisor(), json!(null)).await;
        rig.call("PUT", &hold, &supervisor(), json!({ "reason": "case 7" }))
            .await
            .ok();
        let holds = rig.get("/v1/holds", &supervisor()).await.ok();
        assert_eq!(holds["holds"][0]["reason"], "case 7");
        for path in [&path[..], &file[..], "/v1/contacts/ann"] {
            assert_eq!(delete(path).await.problem(), HELD, "{path}");
        }
        assert_eq!(redact(&rig, &path, seq, json!({})).await.problem(), HELD);

        delete(&hold).await.ok();
        assert_eq!(delete(&hold).await.status, 404);
        delete("/v1/contacts/ann").await.ok();
        let audit = tenant_text(&rig, "audit").await;
        assert!(
            audit.contains("place_hold") && audit.contains("release_hold"),
            "{audit}"
        );
        assert!(!audit.contains(r#""ann""#) && !audit.contains("case 7"), "{audit}");
    }
}

#[tokio::test]
async fn a_legal_hold_extends_to_a_visitor_who_signs_in_as_the_contact() {
    let rig = crate::tests::rig().await;
    rig.node.began_ms.store(now_ms(), Ordering::Relaxed);
    rig.resource("widget", "shop", json!({"origins": ["*"]})).await.ok();
    let widget = format!("/v1/widgets/{OWN_TENANT}/shop");
    let request = TestNode::request("POST", &widget, None, Some("{}".to_owned()));
    let issued = TestNode::send(&rig.public, request).await.ok();
    let visitor = issued["token"].as_str().unwrap();
    let closed_chat = async || {
        let started = rig.post("/v1/conversations", visitor, json!({})).await.ok();
        let id = started["receipt"]["conversation"].as_str().unwrap();
        let path = format!("/v1/conversations/{id}");
        rig.post(&format!("{path}/close"), visitor, json!({})).await.ok();
        path
    };
    let hold = async || {
        let reason = json!({ "reason": "case 7" });
        rig.call("PUT", "/v1/contacts/ann/hold", &supervisor(), reason)
            .await
            .ok();
    };
    let delete = async |path: &str| rig.call("DELETE", path, &supervisor(), json!(null)).await;
    let archived = closed_chat().await;
    archive(&rig, &archived);
    let recent = closed_chat().await;
    start(&rig).await;
    hold().await;

    let link = json!({ "visitor": visitor });
    rig.post("/v1/me/identify", &customer("ann"), link).await.ok();
    assert_eq!(delete(&recent).await.problem(), HELD);
    // Conversations that were archived before the link are added when the hold is placed again.
    hold().await;
    assert_eq!(delete(&archived).await.problem(), HELD);
}

#[tokio::test]
async fn retention_spares_past_and_future_conversations_of_a_held_contact() {
    let rig = crate::tests::rig().await;
    let archived = async || {
        let (path, _) = start(&rig).await;
        close(&rig, &path).await;
        archive(&rig, &path);
        path
    };
    rig.node.began_ms.store(now_ms(), Ordering::Relaxed);
    let hold = "/v1/contacts/ann/hold";
    let past = archived().await;
    rig.call("PUT", hold, &supervisor(), json!({ "reason": "case 7" }))
        .await
        .ok();
    let future = archived().await;
    let statuses_after_purge = async || {
        let (rule, before_ms) = (RuleNumber::default(), now_ms() + 86_400_000);
        rig.run(OWN_TENANT, Command::PurgeBefore { rule, before_ms });
        let past = rig.get(&past, &supervisor()).await.status.as_u16();
        [past, rig.get(&future, &supervisor()).await.status.as_u16()]
    };
    assert_eq!(statuses_after_purge().await, [200, 200]);
    rig.call("DELETE", hold, &supervisor(), json!(null)).await.ok();
    assert_eq!(statuses_after_purge().await, [404, 404]);
}

#[tokio::test]
async fn a_contact_is_exported_with_transcripts_and_files() {
    let rig = crate::tests::rig().await;
    let (path, _) = start(&rig).await;
    let file = upload(&rig, &path).await;
    assert_eq!(rig.get("/v1/contacts/ann/export", &agent("aiko")).await.status, 403);
    let export: Value = serde_json::from_str(&tenant_text(&rig, "contacts/ann/export").await).unwrap();
    assert_eq!(export["contact"]["customer"], "ann");
    let conversation = &export["conversations"][0];
    assert!(conversation["entries"].to_string().contains("my code is"), "{export}");
    assert_eq!(conversation["files"][0]["url"], file);
    assert!(tenant_text(&rig, "audit").await.contains("export_contact"));
}

#[tokio::test]
async fn an_emailed_transcript_is_audited_and_follows_redaction_and_erasure() {
    let rig = crate::tests::rig().await;
    let email = json!({ "address": "help@shop.example", "smtp": "smtp://mail.example.org:25" });
    rig.resource("channel", "mail", json!({ "channel": "email", "email": email }))
        .await
        .ok();
    let (path, seq) = start(&rig).await;
    close(&rig, &path).await;
    let to = json!({ "address": "outside@example.net" });
    let sent = rig.post(&format!("{path}/transcript"), &supervisor(), to).await.ok();
    let copy = format!("/v1/conversations/{}/entries", sent["conversation"].as_str().unwrap());
    let audit = tenant_text(&rig, "audit").await;
    assert!(
        audit.contains("email_transcript") && !audit.contains("outside@"),
        "{audit}"
    );
    assert!(rig.get(&copy, &supervisor()).await.text.contains(MARKER));

    redact(&rig, &path, seq, json!({ "substrings": [MARKER] })).await.ok();
    assert!(!everything(&rig, &path).await.contains(MARKER));
    let erased = rig.call("DELETE", &path, &supervisor(), json!(null)).await.ok();
    assert_eq!(erased["conversations"], 2);
    assert_eq!(rig.get(&copy, &supervisor()).await.status, 404);
}
