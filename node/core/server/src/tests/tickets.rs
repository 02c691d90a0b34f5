//! Tests of scheduled replies, tickets that begin with a note, splits, changes of customer and required fields.

use channels::scheduled::sender::review;
use engine::notifications::{OUTBOX, Recipients};
use engine::service::records::{Collection, KeyRange, Transaction};
use routing::command::Command;
use routing::trust::Trust;
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::uploads::send;
use testing::{AIKO, OWN_TENANT, QUEUE, TestNode, TestResponse, agent, customer, customer_with_attributes, supervisor};

use super::rig;

const HOUR_MS: u64 = 3_600_000;
const MISSING: (u16, &str) = (422, "required_fields_missing");

fn path(id: &str) -> String {
    format!("/v1/conversations/{id}")
}

async fn entries(rig: &TestNode, id: &str, token: &str, kind: &str) -> Vec<Value> {
    let page = rig.get(&format!("{}/entries", path(id)), token).await.ok();
    let all = page["entries"].as_array().unwrap().iter();
    let contents = all.map(|entry| entry["content"].clone());
    contents.filter(|content| content["kind"] == kind).collect()
}

async fn texts(rig: &TestNode, id: &str) -> Vec<String> {
    let messages = entries(rig, id, &supervisor(), "message").await;
    let text = |entry: &Value| entry["body"]["text"].as_str().unwrap().to_owned();
    messages.iter().map(text).collect()
}

async fn say(rig: &TestNode, id: &str, token: &str, text: &str) -> u64 {
    let (url, message) = (format!("{}/messages", path(id)), json!({"body": {"text": text}}));
    rig.post(&url, token, message).await.ok()["seq"].as_u64().unwrap()
}

/// Schedules a reply by Aiko in an hour, and returns its path.
async fn schedule(rig: &TestNode, id: &str, text: &str) -> String {
    let url = format!("{}/scheduled-replies", path(id));
    let request = json!({"send_at_ms": now_ms() + HOUR_MS, "body": {"text": text}});
    let receipt = rig.post(&url, &agent("aiko"), request).await.ok();
    format!("{url}/{}", receipt["seq"])
}

async fn review_after(rig: &TestNode, id: &str, hours: u64) {
    let at_ms = now_ms() + hours * HOUR_MS;
    (review(&rig.state, OWN_TENANT, id.parse().unwrap(), at_ms).await).unwrap();
}

/// Returns the status and the reason of each unsent reply.
async fn unsent(rig: &TestNode, id: &str) -> Value {
    let url = format!("{}/scheduled-replies", path(id));
    let list = rig.get(&url, &supervisor()).await.ok();
    let replies = list["replies"].as_array().unwrap().iter();
    replies.map(|it| json!([it["status"], it["reason"]])).collect()
}

async fn add_mailbox(rig: &TestNode) {
    let mailbox =
        json!({"channel": "email", "email": {"address": "support@shop.example", "smtp": "smtp://127.0.0.1:9"}});
    rig.resource("channel", "mail", mailbox).await.ok();
}

async fn log_ticket(rig: &TestNode, mut request: Value) -> String {
    request["note"] = json!({"text": "Called about a refund."});
    let started = rig.post("/v1/conversations", &agent("aiko"), request).await.ok();
    started["id"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_scheduled_reply_is_sent_once_at_its_time_although_its_author_signed_out() {
    let rig = rig().await;
    let (id, _) = rig.assigned_conversation().await;
    say(&rig, &id, &customer("ann"), "Hello?").await;
    schedule(&rig, &id, "Good morning").await;
    rig.run(OWN_TENANT, Command::SignOut { agent: AIKO });
    review_after(&rig, &id, 0).await;
    assert_eq!(texts(&rig, &id).await, ["Hello?"]);
    let view = rig.state.view(OWN_TENANT, id.parse().unwrap()).await.unwrap();
    assert_eq!((view.awaiting_reply, view.assignee), (true, Some(AIKO)));
    assert!(entries(&rig, &id, &customer("ann"), "scheduled_reply").await.is_empty());

    // An old and a new leader can overlap.
    tokio::join!(review_after(&rig, &id, 2), review_after(&rig, &id, 2));
    assert_eq!(texts(&rig, &id).await, ["Hello?", "Good morning"]);
    assert_eq!(unsent(&rig, &id).await, json!([]));
    let view = rig.state.view(OWN_TENANT, view.conversation).await.unwrap();
    assert!(!view.awaiting_reply);
}

#[tokio::test]
async fn a_scheduled_reply_is_held_when_the_customer_writes_first() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    let (id, _) = rig.assigned_conversation().await;
    let reply = schedule(&rig, &id, "Any news?").await;
    // The message arrives after the sender has read the transcript.
    *rig.node.overtaking_command.lock() = Some(Command::PostMessage {
        conversation: id.parse().unwrap(),
        author: routing::command::Author::Customer,
        body: protocol::frames::Text::plain("It works now").into(),
    });
    review_after(&rig, &id, 2).await;
    assert_eq!(texts(&rig, &id).await, ["It works now"]);
    assert_eq!(unsent(&rig, &id).await, json!([["held", "customer_replied"]]));
    let notices = rig
        .state
        .records(OWN_TENANT)
        .all(OUTBOX, KeyRange::all())
        .await
        .unwrap();
    assert_eq!(notices[0].value.recipients, Recipients::Agents(vec![AIKO]));

    let edited = json!({"send_at_ms": now_ms() + HOUR_MS, "body": {"text": "Glad to hear it"}});
    rig.call("PUT", &reply, &aiko, edited).await.ok();
    review_after(&rig, &id, 0).await;
    assert_eq!(unsent(&rig, &id).await, json!([["scheduled", null]]));
    rig.post(&format!("{reply}/send"), &aiko, json!({})).await.ok();
    assert_eq!(texts(&rig, &id).await, ["It works now", "Glad to hear it"]);
    let canceled = rig.call("DELETE", &reply, &aiko, json!({})).await;
    assert_eq!(canceled.problem(), (404, "unknown_scheduled_reply"));
}

#[tokio::test]
async fn a_scheduled_reply_is_held_by_a_redaction_but_not_by_an_edit() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    let (id, _) = rig.assigned_conversation().await;
    let seq = say(&rig, &id, &aiko, "Your code is 471").await;
    schedule(&rig, &id, "Did 4711 work?").await;
    let entry = format!("{}/entries/{seq}", path(&id));
    let edited = json!({"body": {"text": "Your code is 4711"}});
    rig.call("PATCH", &entry, &aiko, edited).await.ok();
    review_after(&rig, &id, 0).await;
    assert_eq!(unsent(&rig, &id).await, json!([["scheduled", null]]));

    let redact = format!("{entry}/redact");
    rig.post(&redact, &supervisor(), json!({})).await.ok();
    review_after(&rig, &id, 2).await;
    assert_eq!(unsent(&rig, &id).await, json!([["held", "redacted"]]));
    assert_eq!(texts(&rig, &id).await, ["[redacted]"]);
}

#[tokio::test]
async fn a_scheduled_reply_fails_visibly_and_is_exported_and_erased() {
    let (rig, sue) = (rig().await, supervisor());
    let (id, _) = rig.assigned_conversation().await;
    schedule(&rig, &id, "first draft").await;
    rig.call("PATCH", &path(&id), &sue, json!({"assignee": null}))
        .await
        .ok();
    review_after(&rig, &id, 2).await;
    assert_eq!(unsent(&rig, &id).await, json!([["failed", "access_lost"]]));
    assert!(texts(&rig, &id).await.is_empty());
    let export = rig.get("/v1/contacts/ann/export", &sue).await;
    assert!(export.text.contains("first draft"), "{export:?}");

    let url = format!("{}/scheduled-replies", path(&id));
    let request = json!({"send_at_ms": now_ms() + 2 * HOUR_MS, "body": {"text": "second draft"}});
    rig.post(&url, &sue, request).await.ok();
    rig.call("PATCH", &path(&id), &sue, json!({"status": "resolved"}))
        .await
        .ok();
    review_after(&rig, &id, 0).await;
    assert_eq!(unsent(&rig, &id).await[1], json!(["failed", "conversation_resolved"]));

    rig.call("DELETE", &path(&id), &sue, json!({})).await.ok();
    let replies = Collection::<Value>::new("replies.scheduled");
    let all = KeyRange::all();
    assert!(
        rig.state
            .records(OWN_TENANT)
            .all(replies, all)
            .await
            .unwrap()
            .is_empty()
    );
}

#[tokio::test]
async fn a_staged_file_is_deleted_with_the_last_scheduled_email_that_has_it() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    add_mailbox(&rig).await;
    let id = log_ticket(&rig, json!({"channel": "email", "to": {"address": "eve@example.org"}})).await;
    let mut files = Vec::new();
    for kind in ["staged", "staged", "staged", "private"] {
        let upload = format!("{}/files?name=invoice.txt&{kind}=true", path(&id));
        let stored = send(&rig, "POST", &upload, &aiko, &[], b"100 yen").await;
        let location = stored.headers()["location"].to_str().unwrap();
        files.push(location.rsplit('/').next().unwrap().to_owned());
    }
    let stored = async || {
        let mut found = Vec::new();
        for file in &files {
            found.push(rig.get(&format!("/v1/files/{file}"), &aiko).await.status == 200);
        }
        found
    };
    let request = |attachments: &[String], text: &str| {
        let email = json!({"to": [{"address": "eve@example.org"}], "attachments": attachments});
        let body = json!({"media_type": "text/markdown", "text": text});
        json!({"send_at_ms": now_ms() + HOUR_MS, "body": body, "email": email})
    };
    let url = format!("{}/scheduled-replies", path(&id));
    let image = format!("![map](cid:{})", files[0]);
    let first = rig.post(&url, &aiko, request(&files[1..], &image)).await.ok();
    let second = rig.post(&url, &aiko, request(&files[1..2], "Again")).await.ok();
    let [first, second] = [first, second].map(|receipt| format!("{url}/{}", receipt["seq"]));

    rig.call("PUT", &first, &aiko, request(&files[3..], &image)).await.ok();
    assert_eq!(stored().await, [true, true, false, true]);
    rig.call("DELETE", &first, &supervisor(), json!({})).await.ok();
    assert_eq!(stored().await, [false, true, false, true]);
    rig.call("DELETE", &second, &aiko, json!({})).await.ok();
    assert_eq!(stored().await, [false, false, false, true]);
}

#[tokio::test]
async fn a_scheduled_email_keeps_its_recipients_and_files() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    add_mailbox(&rig).await;
    let id = log_ticket(&rig, json!({"channel": "email", "to": {"address": "eve@example.org"}})).await;
    let upload = format!("{}/files?name=invoice.txt&staged=true", path(&id));
    let staged = send(&rig, "POST", &upload, &aiko, &[], b"100 yen").await;
    let file = staged.headers()["location"].to_str().unwrap().rsplit('/').next();
    let request = |to: &str| {
        let email = json!({"to": [{"address": to}], "cc": [{"address": "boss@example.org"}], "attachments": [file]});
        json!({"send_at_ms": now_ms() + HOUR_MS, "body": {"text": "Attached"}, "email": email})
    };
    let url = format!("{}/scheduled-replies", path(&id));
    let refused = rig.post(&url, &aiko, request("eve")).await;
    assert_eq!(refused.problem(), (422, "invalid_address"));
    rig.post(&url, &aiko, request("eve@example.org")).await.ok();
    review_after(&rig, &id, 2).await;
    assert_eq!(texts(&rig, &id).await, ["Attached"]);
    let sent = json!(entries(&rig, &id, &aiko, "email").await).to_string();
    assert!(
        sent.contains("boss@example.org") && sent.contains("invoice.txt"),
        "{sent}"
    );
}

#[tokio::test]
async fn a_ticket_is_hidden_from_its_customer_until_staff_reply() {
    let (rig, ann) = (rig().await, customer("ann"));
    let id = log_ticket(&rig, json!({"customer": "ann", "attributes": {"subject": "Refund"}})).await;
    let view = rig.state.view(OWN_TENANT, id.parse().unwrap()).await.unwrap();
    assert_eq!(view.subject(), Some("Refund"));
    assert_eq!((view.assignee, view.awaiting_reply), (Some(AIKO), false));
    assert_eq!(entries(&rig, &id, &agent("aiko"), "note").await.len(), 1);
    assert_eq!(rig.get(&path(&id), &ann).await.problem().0, 404);
    assert_ne!(rig.waiting_conversation().await, id, "a new chat must not continue it");

    say(&rig, &id, &agent("aiko"), "Your refund is on its way").await;
    assert_eq!(entries(&rig, &id, &ann, "message").await.len(), 1);
    assert!(entries(&rig, &id, &ann, "note").await.is_empty());
    let own = rig
        .post("/v1/conversations", &ann, json!({"note": {"text": "x"}}))
        .await;
    assert_eq!(own.problem(), (403, "forbidden"));
}

#[tokio::test]
async fn slas_and_reports_count_a_logged_ticket_as_its_kind() {
    let rig = rig().await;
    rig.node.began_ms.store(now_ms(), std::sync::atomic::Ordering::Relaxed);
    add_mailbox(&rig).await;
    let url = format!("/v1/admin/tenants/{OWN_TENANT}/policy");
    let mut policy = rig.admin("GET", &url, None).await.ok()["policy"].take();
    let slas = ["web_chat", "email", "phone", "task"].map(|channel| {
        let conditions = json!({"all": [{"field": "channel", "operator": "is", "values": [channel]}]});
        json!({"name": channel, "resolution_ms": HOUR_MS, "conditions": conditions})
    });
    policy["slas"] = json!(slas);
    rig.admin("PUT", &format!("{url}?force=true"), Some(policy)).await.ok();
    let sla_of = async |id: &str| {
        let view = rig.state.view(OWN_TENANT, id.parse().unwrap()).await.unwrap();
        view.sla.as_ref().unwrap().policy.clone()
    };
    let (call, task) = (json!({"logged_as": "phone"}), json!({"logged_as": "task"}));
    let to = json!({"address": "eve@example.org"});
    for (request, expected) in [
        (json!({"customer": "ann", "attributes": call}), "phone"),
        (json!({"customer": "ann", "attributes": task}), "task"),
        (json!({"channel": "email", "to": to, "attributes": call}), "phone"),
    ] {
        assert_eq!(sla_of(&log_ticket(&rig, request).await).await, expected);
    }
    let (from_ms, until_ms) = (now_ms() - HOUR_MS, now_ms() + HOUR_MS);
    let url = format!("/v1/reports?from_ms={from_ms}&until_ms={until_ms}&by=channel");
    let report = rig.get(&url, &supervisor()).await.ok();
    let has = |name: &str| {
        report["rows"]
            .as_array()
            .unwrap()
            .iter()
            .any(|row| row["channel"] == name)
    };
    assert_eq!(["phone", "task", "email"].map(has), [true, true, false], "{report}");

    // Version 1.0 allowed an attribute of this name on any conversation.
    let chat = json!({"customer": "bob", "attributes": call});
    let started = rig.post("/v1/conversations", &supervisor(), chat).await.ok();
    assert_eq!(sla_of(started["id"].as_str().unwrap()).await, "web_chat");
}

#[tokio::test]
async fn a_logged_call_is_listed_by_its_kind_and_keeps_its_channel() {
    let rig = rig().await;
    add_mailbox(&rig).await;
    let to = json!({"address": "eve@example.org"});
    let call = json!({"channel": "email", "to": to, "attributes": {"logged_as": "phone"}});
    let call = log_ticket(&rig, call).await;
    let task = log_ticket(&rig, json!({"customer": "ann", "attributes": {"logged_as": "task"}})).await;
    for (filter, expected) in [
        ("logged_as=phone", vec![call.as_str()]),
        ("logged_as=phone&status=open", vec![call.as_str()]),
        ("logged_as=task", vec![task.as_str()]),
        ("channel=email", vec![call.as_str()]),
        ("channel=phone", vec![]),
    ] {
        let url = format!("/v1/conversations?{filter}");
        let page = rig.get(&url, &supervisor()).await.ok();
        let rows = page["conversations"].as_array().unwrap().iter();
        let found: Vec<&str> = rows.map(|row| row["conversation"].as_str().unwrap()).collect();
        assert_eq!(found, expected, "{filter}");
    }
    let refused = rig.get("/v1/conversations?logged_as=fax", &supervisor()).await;
    assert_eq!(refused.problem(), (400, "bad_parameter"));
}

#[tokio::test]
async fn a_split_copies_the_message_and_its_files_and_redaction_and_erasure_reach_both() {
    let (rig, ann, aiko, sue) = (rig().await, customer("ann"), agent("aiko"), supervisor());
    let (id, _) = rig.assigned_conversation().await;
    let own = say(&rig, &id, &aiko, "Anything else?").await;
    let seq = say(&rig, &id, &ann, "Also, my PIN is 471100").await;
    let upload = format!("{}/files?name=card.txt", path(&id));
    assert_eq!(send(&rig, "POST", &upload, &ann, &[], b"a card").await.status(), 201);
    let action = |id: &str, seq: u64, verb: &str| format!("{}/entries/{seq}/{verb}", path(id));
    let refused = rig.post(&action(&id, own, "split"), &aiko, json!({})).await;
    assert_eq!(refused.problem(), (404, "unknown_entry"));
    let split = (rig
        .post(&action(&id, seq, "split"), &aiko, json!({"subject": "PIN"}))
        .await)
        .ok();
    let copy = split["id"].as_str().unwrap();

    let view = rig.state.view(OWN_TENANT, copy.parse().unwrap()).await.unwrap();
    assert_eq!(
        (view.subject(), view.assignee, view.awaiting_reply),
        (Some("PIN"), Some(AIKO), true)
    );
    rig.get(&path(copy), &ann).await.ok();
    assert_eq!(entries(&rig, &id, &aiko, "split").await[0]["other"], copy);
    assert_eq!(entries(&rig, copy, &aiko, "split").await[0]["other"], id.as_str());
    let file = entries(&rig, copy, &aiko, "file").await.remove(0);
    let download = format!("/v1/files/{}", file["file"].as_str().unwrap());
    assert_eq!(rig.get(&download, &aiko).await.text, "a card");

    let pin = json!({"substrings": ["471100"]});
    rig.post(&action(copy, 1, "redact"), &sue, pin).await.ok();
    assert_eq!(texts(&rig, &id).await[1], "Also, my PIN is [redacted]");
    assert_eq!(texts(&rig, copy).await, ["Also, my PIN is [redacted]"]);
    rig.post(&action(&id, seq + 1, "redact"), &sue, json!({})).await.ok();
    assert_eq!(rig.get(&download, &aiko).await.problem(), (404, "unknown_file"));

    rig.post(&format!("{}/close", path(&id)), &ann, json!({})).await.ok();
    rig.run(OWN_TENANT, Command::SignOut { agent: AIKO });
    rig.call("PATCH", &path(copy), &sue, json!({"status": "resolved"}))
        .await
        .ok();
    let erased = rig.call("DELETE", &path(&id), &sue, json!({})).await.ok();
    assert_eq!(erased["conversations"], 2);
}

#[tokio::test]
async fn deleting_a_file_deletes_it_on_every_side_of_its_splits_unless_one_is_held() {
    let (rig, ann, aiko, sue) = (rig().await, customer("ann"), agent("aiko"), supervisor());
    let (id, _) = rig.assigned_conversation().await;
    let seq = say(&rig, &id, &ann, "My passport").await;
    let upload = format!("{}/files?name=passport.txt", path(&id));
    assert_eq!(send(&rig, "POST", &upload, &ann, &[], b"a scan").await.status(), 201);
    let (url, mut ids) = (format!("{}/entries/{seq}/split", path(&id)), vec![id.clone()]);
    for _ in 0..2 {
        let split = rig.post(&url, &aiko, json!({})).await.ok();
        ids.push(split["id"].as_str().unwrap().to_owned());
    }
    let mut files = Vec::new();
    for one in &ids {
        let file = entries(&rig, one, &aiko, "file").await.remove(0);
        files.push(format!("/v1/files/{}", file["file"].as_str().unwrap()));
    }

    let hold = format!("{}/hold", path(&ids[2]));
    rig.call("PUT", &hold, &sue, json!({"reason": "case 7"})).await.ok();
    assert_eq!(send(&rig, "DELETE", &files[1], &sue, &[], b"").await.status(), 409);
    for file in &files {
        assert_eq!(rig.get(file, &aiko).await.text, "a scan");
    }
    rig.call("DELETE", &hold, &sue, json!({})).await.ok();
    assert_eq!(send(&rig, "DELETE", &files[1], &sue, &[], b"").await.status(), 204);
    for file in &files {
        assert_eq!(rig.get(file, &aiko).await.problem(), (404, "unknown_file"));
    }
}

#[tokio::test]
async fn a_split_that_went_to_another_customer_loses_only_its_copies_in_an_erasure() {
    let (rig, ann, aiko, sue) = (rig().await, customer("ann"), agent("aiko"), supervisor());
    let (id, _) = rig.assigned_conversation().await;
    let seq = say(&rig, &id, &ann, "My neighbor Bob has a problem too").await;
    let upload = format!("{}/files?name=photo.txt", path(&id));
    assert_eq!(send(&rig, "POST", &upload, &ann, &[], b"a photo").await.status(), 201);
    let url = format!("{}/entries/{seq}/split", path(&id));
    let split = rig.post(&url, &aiko, json!({})).await.ok();
    let copy = split["id"].as_str().unwrap();
    rig.post("/v1/conversations", &customer("bob"), json!({})).await.ok();
    let url = format!("{}/customer", path(copy));
    rig.post(&url, &aiko, json!({"customer": "bob"})).await.ok();
    say(&rig, copy, &aiko, "Hello, Bob").await;

    rig.post(&format!("{}/close", path(&id)), &ann, json!({})).await.ok();
    rig.run(OWN_TENANT, Command::SignOut { agent: AIKO });
    let erased = rig.call("DELETE", "/v1/contacts/ann", &sue, json!({})).await.ok();
    assert_eq!(erased["conversations"], 1);
    let mut kept = erased["receipt"]["kept"].as_array().unwrap().iter();
    assert_eq!(kept.find(|it| it["reason"] == "split").unwrap()["ids"], json!([copy]));
    assert_eq!(texts(&rig, copy).await, ["[redacted]", "[redacted]", "Hello, Bob"]);
}

#[tokio::test]
async fn a_conversation_leaves_its_previous_customer_entirely() {
    let (rig, aiko, sue) = (rig().await, agent("aiko"), supervisor());
    let (id, _) = rig.assigned_conversation().await;
    let details = json!({"attributes": {"email": "ann@example.org", "order": "17"}});
    let attributes = format!("{}/attributes", path(&id));
    rig.call("PATCH", &attributes, &customer("ann"), details).await.ok();
    schedule(&rig, &id, "Dear Ann").await;
    rig.post("/v1/conversations", &customer("bob"), json!({})).await.ok();
    let url = format!("{}/customer", path(&id));
    let unknown = rig.post(&url, &aiko, json!({"customer": "nobody"})).await;
    assert_eq!(unknown.problem(), (404, "unknown_customer"));
    rig.post(&url, &aiko, json!({"customer": "bob"})).await.ok();

    assert_eq!(rig.get(&path(&id), &customer("ann")).await.problem().0, 404);
    let shown = rig.get(&path(&id), &customer("bob")).await.ok();
    assert_eq!(shown["attributes"], json!({"order": "17"}));
    review_after(&rig, &id, 2).await;
    assert_eq!(unsent(&rig, &id).await, json!([["held", "recipient_changed"]]));
    let erased = rig.call("DELETE", "/v1/contacts/ann", &sue, json!({})).await.ok();
    assert_eq!(erased["conversations"], 0);
    assert!(rig.get("/v1/contacts/bob/export", &sue).await.text.contains(&id));
}

#[tokio::test]
async fn a_change_of_customer_can_be_undone_although_the_previous_contact_is_hidden() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    let (id, _) = rig.assigned_conversation().await;
    rig.post("/v1/conversations", &customer("bob"), json!({})).await.ok();
    let url = format!("{}/customer", path(&id));
    rig.post(&url, &aiko, json!({"customer": "bob"})).await.ok();
    assert_eq!(rig.get("/v1/contacts/ann", &aiko).await.status, 404);
    let changes = entries(&rig, &id, &aiko, "customer_changed").await;
    assert!(changes.len() == 1 && !json!(changes).to_string().contains("undo"));
    let other = rig.post(&url, &aiko, json!({"customer": "nobody"})).await;
    assert_eq!(other.problem(), (404, "unknown_customer"));

    rig.post(&url, &aiko, json!({"customer": "ann"})).await.ok();
    rig.get(&path(&id), &customer("ann")).await.ok();
    assert_eq!(rig.get(&path(&id), &customer("bob")).await.problem().0, 404);
}

/// Gives Bob a chat in which Ann typed her details. Returns its ID, and the attributes that it had.
async fn give_anns_chat_to_bob(rig: &TestNode) -> (String, Value) {
    let ann = customer_with_attributes("ann", json!({"plan": "gold"}));
    let start = json!({"attributes": {"name": "Ann Okapi", "email": "ann@example.org"}});
    let started = rig.post("/v1/conversations", &ann, start).await.ok();
    let id = started["id"].as_str().unwrap().to_owned();
    say(rig, &id, &ann, "Ann Okapi").await;
    let before = attributes_of(rig, &id).await;
    assert_eq!(before["name"], "Ann Okapi");
    rig.post("/v1/conversations", &customer("bob"), json!({})).await.ok();
    give(rig, &id, "bob").await.ok();
    assert!(!attributes_of(rig, &id).await.to_string().contains("Okapi"));
    (id, before)
}

async fn give(rig: &TestNode, id: &str, customer: &str) -> TestResponse {
    let url = format!("{}/customer", path(id));
    rig.post(&url, &supervisor(), json!({"customer": customer})).await
}

async fn attributes_of(rig: &TestNode, id: &str) -> Value {
    rig.get(&path(id), &supervisor()).await.ok()["attributes"].take()
}

#[tokio::test]
async fn undoing_a_change_of_customer_restores_their_details() {
    let rig = rig().await;
    let (id, before) = give_anns_chat_to_bob(&rig).await;
    give(&rig, &id, "ann").await.ok();
    assert_eq!(attributes_of(&rig, &id).await, before);
}

#[tokio::test]
async fn undoing_a_change_of_customer_does_not_verify_what_a_bot_copied() {
    let (rig, name) = (rig().await, "staff.email");
    let (id, _) = give_anns_chat_to_bob(&rig).await;
    let conversation: routing::ids::ConversationId = id.parse().unwrap();
    let copied = routing::command::Value::Text("bob@example.org".to_owned());
    let mut transaction = Transaction::with_command(Command::SetAttributes {
        conversation,
        attributes: [(name.to_owned(), Some(copied))].into(),
    });
    transaction.state_trust(name, Trust::Unverified);
    let command = rig.state.records(OWN_TENANT).prepare(transaction).await.unwrap();
    rig.run(OWN_TENANT, command);
    for (owner, expected) in [("ann", None), ("bob", Some(Trust::Unverified))] {
        give(&rig, &id, owner).await.ok();
        let query = engine::query::Conversation(conversation);
        let view = rig.state.query(OWN_TENANT, query).await.unwrap().unwrap();
        let trust = view.features.automated_attributes.of(name);
        assert_eq!(view.attributes.contains_key(name).then_some(trust), expected);
    }
}

#[tokio::test]
async fn undoing_a_change_of_customer_restores_no_redacted_text() {
    let rig = rig().await;
    let (id, _) = give_anns_chat_to_bob(&rig).await;
    let page = rig.get(&format!("{}/entries", path(&id)), &supervisor()).await.ok();
    let mut all = page["entries"].as_array().unwrap().iter();
    let message = all.find(|entry| entry["content"]["body"]["text"] == "Ann Okapi");
    let redact = format!("{}/entries/{}/redact", path(&id), message.unwrap()["seq"]);
    rig.post(&redact, &supervisor(), json!({})).await.ok();
    give(&rig, &id, "ann").await.ok();
    assert!(!attributes_of(&rig, &id).await.to_string().contains("Okapi"));
}

#[tokio::test]
async fn erasing_the_previous_customer_erases_what_undo_would_restore() {
    let rig = rig().await;
    let (id, _) = give_anns_chat_to_bob(&rig).await;
    let (records, kept) = (
        rig.state.records(OWN_TENANT),
        Collection::<Value>::new("customer_changes.undo"),
    );
    assert_eq!(records.all(kept, KeyRange::all()).await.unwrap().len(), 1);
    rig.call("DELETE", "/v1/contacts/ann", &supervisor(), json!({}))
        .await
        .ok();
    assert!(records.all(kept, KeyRange::all()).await.unwrap().is_empty());
    assert_eq!(give(&rig, &id, "ann").await.problem(), (404, "unknown_customer"));
}

#[tokio::test]
async fn undoing_a_change_of_customer_restores_an_address_that_the_contact_lacks() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    add_mailbox(&rig).await;
    for name in ["ann", "bob"] {
        rig.post("/v1/conversations", &customer(name), json!({})).await.ok();
    }
    let id = log_ticket(&rig, json!({"channel": "email", "to": {"address": "eve@example.org"}})).await;
    let url = format!("{}/customer", path(&id));
    for name in ["ann", "bob"] {
        let change = json!({"customer": name, "address": format!("{name}@example.org")});
        rig.post(&url, &aiko, change).await.ok();
    }
    rig.post(&url, &aiko, json!({"customer": "ann"})).await.ok();
    let draft = rig.get(&format!("{}/emails/draft", path(&id)), &aiko).await;
    assert_eq!(draft.json["to"][0]["address"], "ann@example.org");
}

#[tokio::test]
async fn replies_go_to_the_new_customer() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    add_mailbox(&rig).await;
    let id = log_ticket(&rig, json!({"channel": "email", "to": {"address": "eve@example.org"}})).await;
    let email = json!({"to": [{"address": "eve@example.org"}], "body": {"text": "for Eve"}});
    rig.post(&format!("{}/emails", path(&id)), &aiko, email).await.ok();
    rig.post("/v1/conversations", &customer("bob"), json!({})).await.ok();
    let url = format!("{}/customer", path(&id));
    let unreachable = rig.post(&url, &aiko, json!({"customer": "bob"})).await;
    assert_eq!(unreachable.problem(), (422, "no_address"));
    let change = json!({"customer": "bob", "address": "bob@example.org"});
    rig.post(&url, &aiko, change).await.ok();
    let draft = rig.get(&format!("{}/emails/draft", path(&id)), &aiko).await;
    assert_eq!(draft.json["to"][0]["address"], "bob@example.org");
    assert!(!draft.text.contains("eve@") && !draft.text.contains("for Eve"));
}

fn pointers(response: &TestResponse) -> Vec<&str> {
    let errors = response.json["errors"].as_array().unwrap().iter();
    errors.map(|error| error["pointer"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn a_person_cannot_resolve_a_conversation_without_its_required_values() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    (rig.resource("conversation_field", "order", json!({"required": true}))
        .await)
        .ok();
    rig.resource("conversation_field", "size", json!({})).await.ok();
    let queue = format!("/v1/admin/tenants/{OWN_TENANT}/queues/{QUEUE}");
    let settings = json!({"name": "support", "requires_disposition": true});
    rig.admin("PUT", &queue, Some(settings)).await.ok();
    let (id, epoch) = rig.assigned_conversation().await;

    let resolve = json!({"status": "resolved"});
    let refused = rig.call("PATCH", &path(&id), &aiko, resolve.clone()).await;
    assert_eq!(refused.problem(), MISSING);
    assert_eq!(pointers(&refused), ["/fields/order", "/disposition"]);
    let close = json!({"epoch": epoch, "disposition": "refunded"});
    let refused = rig.post(&format!("{}/close", path(&id)), &aiko, close).await;
    assert_eq!(pointers(&refused), ["/fields/order"]);
    let bulk = json!({"conversations": [id], "update": resolve});
    let results = rig.post("/v1/conversations/bulk", &aiko, bulk).await.ok();
    assert_eq!(results["results"][0]["error"]["errors"][0]["pointer"], "/fields/order");
    let done = json!({"title": "Done", "actions": [{"type": "set_status", "status": "resolved"}]});
    rig.resource("macro", "done", done).await.ok();
    let macros = format!("{}/macros", path(&id));
    assert_eq!(
        rig.post(&macros, &aiko, json!({"macro": "done"})).await.problem(),
        MISSING
    );

    let complete = json!({"status": "resolved", "fields": {"order": "17"}, "disposition": "refunded"});
    rig.call("PATCH", &path(&id), &aiko, complete).await.ok();
    // A customer cannot be asked for these values.
    let other = rig.post("/v1/conversations", &customer("bob"), json!({})).await.ok();
    let close = format!("{}/close", path(other["id"].as_str().unwrap()));
    rig.post(&close, &customer("bob"), json!({})).await.ok();
}
