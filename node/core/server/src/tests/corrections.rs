//! Tests of marking conversations as unread, and of authors' edits and deletions.

use std::sync::atomic::Ordering;

use routing::platform::keys::Erasures;
use serde_json::{Value, json};
use testing::uploads::{PNG, send};
use testing::{BERT, OWN_TENANT, TestNode, TestResponse, agent, customer, supervisor};

use super::inbox::{numbers, staffed_rig, start, update};
use super::privacy::{archive, close, everything};

const MARKER: &str = "zebra-4711";

async fn assigned(rig: &TestNode) -> (String, String) {
    let id = rig.assigned_conversation().await.0;
    (format!("/v1/conversations/{id}"), id)
}

/// Posts to `route`, such as `notes`, and returns the entry's sequence number.
async fn write(rig: &TestNode, path: &str, route: &str, token: &str, text: &str) -> u64 {
    let (url, body) = (format!("{path}/{route}"), json!({"body": {"text": text}}));
    rig.post(&url, token, body).await.ok()["seq"].as_u64().unwrap()
}

async fn edit(rig: &TestNode, path: &str, seq: u64, token: &str, text: &str) -> TestResponse {
    let (url, body) = (format!("{path}/entries/{seq}"), json!({"body": {"text": text}}));
    rig.call("PATCH", &url, token, body).await
}

async fn delete(rig: &TestNode, path: &str, seq: u64, token: &str) -> TestResponse {
    let request = TestNode::request("DELETE", &format!("{path}/entries/{seq}"), Some(token), None);
    TestNode::send(&rig.public, request).await
}

async fn versions(rig: &TestNode, path: &str, seq: u64) -> Vec<Value> {
    let (url, owner) = (
        format!("{path}/entries/{seq}/versions"),
        rig.session_with_role("owner").await,
    );
    let history = rig.get(&url, &owner.bearer).await.ok();
    let all = history["versions"].as_array().unwrap().iter();
    all.map(|version| version["body"]["text"].clone()).collect()
}

/// Makes the following commands `minutes` old. The window of customers is measured against the real clock.
fn backdate(rig: &TestNode, minutes: u64) {
    let at_ms = runtime::clock::now_ms() - minutes * 60_000;
    rig.node.began_ms.store(at_ms, Ordering::Relaxed);
}

/// Splits off the entry `seq`, and returns the path of the new conversation.
async fn split(rig: &TestNode, path: &str, seq: u64) -> String {
    let url = format!("{path}/entries/{seq}/split");
    let copy = rig.post(&url, &supervisor(), json!({"route": true})).await.ok();
    format!("/v1/conversations/{}", copy["id"].as_str().unwrap())
}

/// Returns a conversation's first entry of the type `kind`.
async fn first_entry(rig: &TestNode, path: &str, kind: &str) -> Option<Value> {
    let page = rig.get(&format!("{path}/entries"), &supervisor()).await.ok();
    let mut all = page["entries"].as_array().unwrap().iter();
    all.find(|entry| entry["content"]["kind"] == kind).cloned()
}

async fn mark(rig: &TestNode, token: &str, id: &str, unread: bool) -> Value {
    let body = json!({"conversations": [id], "unread": unread});
    rig.post("/v1/conversations/unread", token, body).await.ok()["results"][0].take()
}

/// Returns whether the only conversation is unread, and checks that its row and the filter agree.
async fn is_unread(rig: &TestNode, token: &str) -> bool {
    let is_listed = !numbers(rig, token, "unread=true").await.is_empty();
    let page = rig.get("/v1/conversations?number=1", token).await.ok();
    assert_eq!(page["conversations"][0]["unread"], is_listed);
    is_listed
}

#[tokio::test]
async fn a_mark_is_personal_and_changes_no_receipt() {
    let (rig, aiko, ann, sue) = (staffed_rig().await, agent("aiko"), customer("ann"), supervisor());
    let (path, id) = assigned(&rig).await;
    let seq = write(&rig, &path, "messages", &ann, "Is my kettle on its way?").await;
    let receipt = async |token: &str| {
        rig.call("PUT", &format!("{path}/read"), token, json!({"seq": seq}))
            .await
            .ok()
    };
    let shown = async || json!([rig.get(&path, &ann).await.ok(), rig.get(&path, &sue).await.ok()]);

    receipt(&sue).await;
    assert!(is_unread(&rig, &aiko).await && !is_unread(&rig, &sue).await);
    let before = shown().await;
    assert_eq!(mark(&rig, &aiko, &id, false).await["ok"], true);
    assert!(!is_unread(&rig, &aiko).await);
    assert_eq!(shown().await, before);

    receipt(&aiko).await;
    write(&rig, &path, "messages", &aiko, "Yes, since Monday.").await;
    let before = shown().await;
    mark(&rig, &aiko, &id, true).await;
    assert!(is_unread(&rig, &aiko).await && !is_unread(&rig, &sue).await);
    assert_eq!(shown().await, before);
    assert_eq!(numbers(&rig, &aiko, "unread=true&text=kettle").await, [1]);
    assert!(numbers(&rig, &sue, "unread=true&text=kettle").await.is_empty());
    receipt(&aiko).await;
    assert!(!is_unread(&rig, &aiko).await);

    mark(&rig, &aiko, &id, true).await;
    update(&rig, &id, json!({"status": "resolved"})).await;
    assert!(!is_unread(&rig, &aiko).await);
    assert_eq!(mark(&rig, &aiko, &id, true).await["error"]["code"], "wrong_state");
}

#[tokio::test]
async fn only_a_message_makes_a_read_conversation_unread_again() {
    let (rig, sue) = (staffed_rig().await, supervisor());
    let id = start(&rig, "ann").await;
    let view = json!({"name": "To read", "filter": {"unread": "true"}});
    rig.post("/v1/views", &sue, view).await.ok();
    let count = async || {
        let views = rig.get("/v1/views", &sue).await.ok();
        let mut all = views["views"].as_array().unwrap().iter();
        all.find(|view| view["name"] == "To read").unwrap()["count"].clone()
    };
    assert_eq!(count().await, 1);
    mark(&rig, &sue, &id, false).await;
    rig.assign(&id).await;
    assert!(!is_unread(&rig, &sue).await && is_unread(&rig, &agent("aiko")).await);
    assert_eq!(count().await, 0);
    write(
        &rig,
        &format!("/v1/conversations/{id}"),
        "messages",
        &customer("ann"),
        "Hello?",
    )
    .await;
    assert_eq!(count().await, 1);
}

#[tokio::test]
async fn an_edit_and_a_deletion_reach_every_reader_and_leave_a_history() {
    let (rig, aiko, ann) = (staffed_rig().await, agent("aiko"), customer("ann"));
    let (path, _) = assigned(&rig).await;
    let question = write(&rig, &path, "messages", &ann, "Which code?").await;
    let seq = write(&rig, &path, "messages", &aiko, MARKER).await;
    let preview = async || rig.get("/v1/conversations", &aiko).await.ok()["conversations"][0]["preview"]["text"].take();
    assert_eq!(numbers(&rig, &aiko, "text=zebra").await, [1]);
    for (token, seq) in [(&aiko, question), (&supervisor(), seq), (&ann, seq)] {
        assert_eq!(edit(&rig, &path, seq, token, "x").await.problem(), (403, "forbidden"));
        assert_eq!(delete(&rig, &path, seq, token).await.problem(), (403, "forbidden"));
    }

    for _retry in 0..2 {
        edit(&rig, &path, seq, &aiko, "okapi-42").await.ok();
    }
    assert_eq!(preview().await, "okapi-42");
    assert!(numbers(&rig, &aiko, "text=zebra").await.is_empty());
    assert_eq!(numbers(&rig, &aiko, "text=okapi").await, [1]);
    let seen = rig.get(&format!("{path}/entries?after={seq}"), &ann).await.ok();
    let contents = Vec::from_iter(
        seen["entries"]
            .as_array()
            .unwrap()
            .iter()
            .map(|entry| entry["content"].clone()),
    );
    let replacement = json!({"text": "okapi-42", "media_type": "text/plain"});
    let expected = [
        json!({"kind": "entry_revised", "of": seq, "deleted": false}),
        json!({"kind": "redacted", "of": seq, "replacement": replacement}),
    ];
    assert_eq!(contents, expected);

    delete(&rig, &path, seq, &aiko).await.ok();
    assert_eq!(preview().await, "Which code?");
    assert_eq!(
        edit(&rig, &path, seq, &aiko, "again").await.problem(),
        (422, "invalid_value")
    );
    let mut shown = rig
        .admin("GET", &format!("/v1/admin/tenants/{OWN_TENANT}/feed"), None)
        .await
        .text;
    for route in [
        "entries",
        "export",
        "export?format=text",
        "export?format=vcon",
        "transcript",
    ] {
        shown += &rig.get(&format!("{path}/{route}"), &supervisor()).await.text;
    }
    assert!(shown.contains("conversation.entry_revised") && shown.contains(&format!("entry {seq} was deleted")));
    assert!(
        !shown.contains(MARKER) && !shown.contains("okapi") && !shown.contains("was redacted"),
        "{shown}"
    );
    assert_eq!(versions(&rig, &path, seq).await, [MARKER, "okapi-42", "[deleted]"]);
    assert_eq!(
        rig.get(&format!("{path}/entries/{seq}/versions"), &aiko).await.status,
        403
    );
}

#[tokio::test]
async fn a_customer_corrects_only_their_own_message() {
    let (rig, aiko, ann) = (staffed_rig().await, agent("aiko"), customer("ann"));
    backdate(&rig, 0);
    let (path, _) = assigned(&rig).await;
    let note = write(&rig, &path, "notes", &aiko, "Refund?").await;
    write(&rig, &path, "messages", &ann, "Hello").await;
    let seq = write(&rig, &path, "messages", &ann, MARKER).await;
    assert_eq!(delete(&rig, &path, note, &ann).await.problem(), (404, "unknown_entry"));
    let stranger = delete(&rig, &path, seq, &customer("bob")).await;
    assert_eq!(stranger.problem(), (404, "unknown_conversation"));

    edit(&rig, &path, seq, &ann, "okapi-42").await.ok();
    let shown = rig.get(&format!("{path}/entries"), &aiko).await.text;
    assert!(shown.contains("okapi-42") && !shown.contains(MARKER), "{shown}");
    delete(&rig, &path, seq, &ann).await.ok();
    assert_eq!(versions(&rig, &path, seq).await, [MARKER, "okapi-42", "[deleted]"]);
    let page = rig.get("/v1/conversations", &aiko).await.ok();
    assert_eq!(page["conversations"][0]["preview"]["text"], "Hello");
}

#[tokio::test]
async fn a_customer_has_fifteen_minutes_which_a_split_does_not_extend() {
    let (rig, aiko, ann) = (staffed_rig().await, agent("aiko"), customer("ann"));
    backdate(&rig, 16);
    let (path, _) = assigned(&rig).await;
    let old = write(&rig, &path, "messages", &ann, "old").await;
    let reply = write(&rig, &path, "messages", &aiko, "reply").await;
    backdate(&rig, 14);
    let recent = write(&rig, &path, "messages", &ann, "recent").await;
    let too_late = (409, "not_recallable");
    assert_eq!(edit(&rig, &path, old, &ann, "x").await.problem(), too_late);
    assert_eq!(delete(&rig, &path, old, &ann).await.problem(), too_late);
    edit(&rig, &path, recent, &ann, "x").await.ok();
    edit(&rig, &path, reply, &aiko, "x").await.ok();
    let copy = split(&rig, &path, old).await;
    assert_eq!(edit(&rig, &copy, 1, &ann, "x").await.problem(), too_late);
}

#[tokio::test]
async fn a_customers_correction_reaches_both_sides_of_a_split() {
    let (rig, ann) = (staffed_rig().await, customer("ann"));
    backdate(&rig, 0);
    let (path, _) = assigned(&rig).await;
    let seq = write(&rig, &path, "messages", &ann, MARKER).await;
    let copy = split(&rig, &path, seq).await;
    edit(&rig, &path, seq, &ann, "second").await.ok();
    edit(&rig, &copy, 1, &ann, "third").await.ok();
    delete(&rig, &path, seq, &ann).await.ok();
    for (path, seq) in [(&path, seq), (&copy, 1)] {
        assert_eq!(
            versions(&rig, path, seq).await,
            [MARKER, "second", "third", "[deleted]"]
        );
    }
}

#[tokio::test]
async fn a_customer_deletes_a_file_and_its_split_copy_unless_one_is_held() {
    let (rig, ann, sue) = (staffed_rig().await, customer("ann"), supervisor());
    backdate(&rig, 0);
    let (path, _) = assigned(&rig).await;
    let uploaded = send(&rig, "POST", &format!("{path}/files?name=card.png"), &ann, &[], PNG).await;
    assert_eq!(uploaded.status(), 201);
    let seq = first_entry(&rig, &path, "file").await.unwrap()["seq"].as_u64().unwrap();
    let copy = split(&rig, &path, seq).await;
    let mut links = Vec::new();
    for path in [&path, &copy] {
        let entry = first_entry(&rig, path, "file").await.unwrap();
        links.push(format!("/v1/files/{}/link", entry["content"]["file"].as_str().unwrap()));
    }

    let hold = format!("{copy}/hold");
    rig.call("PUT", &hold, &sue, json!({"reason": "Case 114"})).await.ok();
    assert_eq!(delete(&rig, &path, seq, &ann).await.problem(), (409, "not_recallable"));
    for link in &links {
        rig.get(link, &sue).await.ok();
    }
    let release = TestNode::request("DELETE", &hold, Some(&sue), None);
    TestNode::send(&rig.public, release).await.ok();

    delete(&rig, &path, seq, &ann).await.ok();
    for (path, link) in [&path, &copy].into_iter().zip(&links) {
        assert_eq!(rig.get(link, &sue).await.status, 404);
        assert_eq!(first_entry(&rig, path, "file").await, None);
    }
    assert_eq!(versions(&rig, &path, seq).await, ["card.png", "[deleted]"]);
}

#[tokio::test]
async fn a_deleted_message_leaves_the_unanswered_question_but_no_other_attribute() {
    let (rig, ann) = (staffed_rig().await, customer("ann"));
    backdate(&rig, 0);
    let attributes = json!({"unanswered": "My code is 4711", "topic": "billing"});
    let started = (rig.post("/v1/conversations", &ann, json!({ "attributes": attributes }))).await;
    let path = format!("/v1/conversations/{}", started.ok()["id"].as_str().unwrap());
    for (text, question) in [("billing", "My code is 4711"), ("My code\nis 4711", "[redacted]")] {
        let seq = write(&rig, &path, "messages", &ann, text).await;
        delete(&rig, &path, seq, &ann).await.ok();
        let view = rig.get(&path, &supervisor()).await.ok();
        assert_eq!(view["attributes"]["unanswered"], question);
        assert_eq!(view["attributes"]["topic"], "billing");
    }
}

#[tokio::test]
async fn deleting_a_voice_message_removes_its_transcript() {
    let (rig, ann, sue) = (staffed_rig().await, customer("ann"), supervisor());
    backdate(&rig, 0);
    let (path, id) = assigned(&rig).await;
    let uploaded = send(&rig, "POST", &format!("{path}/files?name=a.png"), &ann, &[], PNG).await;
    assert_eq!(uploaded.status(), 201);
    let seq = first_entry(&rig, &path, "file").await.unwrap()["seq"].as_u64().unwrap();
    let transcript = protocol::audio_notes::transcript(id.parse().unwrap(), seq, MARKER);
    rig.run(OWN_TENANT, transcript);
    let entries = format!("{path}/entries");
    assert!(rig.get(&entries, &sue).await.ok().to_string().contains(MARKER));

    delete(&rig, &path, seq, &ann).await.ok();
    assert!(!rig.get(&entries, &sue).await.ok().to_string().contains(MARKER));
}

#[tokio::test]
async fn an_edited_note_stays_internal_and_notifies_a_new_mention() {
    let (rig, aiko) = (staffed_rig().await, agent("aiko"));
    let (path, _) = assigned(&rig).await;
    let seq = write(&rig, &path, "notes", &aiko, "Refund?").await;
    let visible = async || rig.get(&format!("{path}/entries"), &customer("ann")).await.ok();
    let before = visible().await;
    let body = json!({"body": {"text": "Refund, @bert?"}, "mentions": [BERT]});
    rig.call("PATCH", &format!("{path}/entries/{seq}"), &aiko, body)
        .await
        .ok();
    let mentions = rig.get("/v1/me/mentions", &agent("bert")).await.ok();
    assert_eq!(mentions["mentions"][0]["entry"]["seq"], seq, "{mentions}");
    assert_eq!(visible().await, before);
}

#[tokio::test]
async fn a_hold_keeps_every_version_and_a_redaction_reaches_them() {
    for is_archived in [false, true] {
        let (rig, aiko, sue) = (staffed_rig().await, agent("aiko"), supervisor());
        let (path, _) = assigned(&rig).await;
        let seq = write(&rig, &path, "messages", &aiko, &format!("Use {MARKER} today")).await;
        if is_archived {
            close(&rig, &path).await;
            archive(&rig, &path);
        }
        let (hold, redact) = (format!("{path}/hold"), format!("{path}/entries/{seq}/redact"));
        rig.call("PUT", &hold, &sue, json!({"reason": "Case 114"})).await.ok();
        edit(&rig, &path, seq, &aiko, "Use the code that I emailed").await.ok();
        let part = json!({"substrings": [MARKER]});
        assert_eq!(
            rig.post(&redact, &sue, part.clone()).await.problem(),
            (409, "legal_hold")
        );
        assert!(everything(&rig, &path).await.contains(MARKER));

        TestNode::send(&rig.public, TestNode::request("DELETE", &hold, Some(&sue), None))
            .await
            .ok();
        rig.post(&redact, &sue, part).await.ok();
        assert!(!everything(&rig, &path).await.contains(MARKER));
        assert_eq!(
            versions(&rig, &path, seq).await,
            ["Use [redacted] today", "Use the code that I emailed"]
        );
        rig.post(&redact, &sue, json!({})).await.ok();
        assert_eq!(versions(&rig, &path, seq).await, ["[redacted]", "[redacted]"]);
    }
}

#[tokio::test]
async fn a_restore_repeats_the_redaction_of_an_edited_note_but_not_the_edit() {
    let (rig, aiko, sue) = (staffed_rig().await, agent("aiko"), supervisor());
    let (path, _) = assigned(&rig).await;
    let seq = write(&rig, &path, "notes", &aiko, MARKER).await;
    let keys = || rig.node.state.read().tenant(OWN_TENANT).unwrap().keys().clone();
    let restored = keys();
    let is_repeated = || {
        let mut erasures = Erasures::default();
        erasures.add(&restored, &keys());
        erasures.redacted.keys().any(|(_, of)| *of == seq)
    };
    let record = edit(&rig, &path, seq, &aiko, "Sent by email").await.ok()["seq"].take();
    assert!(!is_repeated());
    let (of_record, of_note) = (
        format!("{path}/entries/{record}/redact"),
        format!("{path}/entries/{seq}/redact"),
    );
    let refused = rig.post(&of_record, &sue, json!({})).await;
    assert_eq!(refused.problem(), (422, "invalid_value"));
    rig.post(&of_note, &sue, json!({"substrings": [MARKER]})).await.ok();
    delete(&rig, &path, seq, &aiko).await.ok();
    assert!(is_repeated());
}

#[tokio::test]
async fn edits_leave_the_keys_alone_also_after_a_redaction_and_in_the_archive() {
    let (rig, aiko, sue) = (staffed_rig().await, agent("aiko"), supervisor());
    let (path, _) = assigned(&rig).await;
    let plain = write(&rig, &path, "notes", &aiko, "first").await;
    let redacted = write(&rig, &path, "notes", &aiko, &format!("Use {MARKER}")).await;
    let url = format!("{path}/entries/{redacted}/redact");
    rig.post(&url, &sue, json!({"substrings": [MARKER]})).await.ok();
    close(&rig, &path).await;
    rig.archive_now().await;
    let keys = || rig.node.state.read().tenant(OWN_TENANT).unwrap().keys().clone();
    let before = keys();
    for text in ["second", "third"] {
        for seq in [plain, redacted] {
            edit(&rig, &path, seq, &aiko, text).await.ok();
        }
        archive(&rig, &path);
        let page = rig.get(&format!("{path}/entries"), &sue).await.ok();
        let all = page["entries"].as_array().unwrap().iter();
        let notes = all.filter(|entry| entry["content"]["kind"] == "note");
        let texts = Vec::from_iter(notes.map(|entry| entry["content"]["body"]["text"].clone()));
        assert_eq!(texts, [text, text]);
    }
    // The keys are all that memory keeps of a conversation in the archive, and all that a restore compares.
    assert_eq!(keys(), before);
    rig.archive_now().await;
    assert_eq!(versions(&rig, &path, plain).await, ["first", "second", "third"]);
}

#[tokio::test]
async fn a_redaction_that_has_not_seen_an_edit_is_refused() {
    use routing::command::{Command, Principal, RedactedKind, Redaction};

    let (rig, aiko) = (staffed_rig().await, agent("aiko"));
    let (path, id) = assigned(&rig).await;
    let seq = write(&rig, &path, "notes", &aiko, MARKER).await;
    let (conversation, by) = (id.parse().unwrap(), Principal::Admin("root".to_owned()));
    for text in ["second", "third"] {
        let question = engine::query::EntryVersion { conversation, seq };
        let (entry, version) = rig.state.query(OWN_TENANT, question).await.unwrap().unwrap();
        edit(&rig, &path, seq, &aiko, text).await.ok();
        let (kind, body) = (RedactedKind::Note(by.clone()), entry.kind.replacement_body().unwrap());
        let command = Command::Redact(Box::new(Redaction::new(&entry, version, kind, body, by.clone())));
        let refused = rig.state.backend.command(OWN_TENANT, None, command).await.unwrap_err();
        assert!(format!("{refused:?}").contains("StaleVersion"), "{refused:?}");
    }
}

#[tokio::test]
async fn a_message_that_a_service_delivers_cannot_be_recalled() {
    let (rig, sue) = (staffed_rig().await, supervisor());
    rig.with_pigeons().await;
    rig.writes(1, "loft-7", "Coo").await;
    let id = rig.get("/v1/conversations?number=1", &sue).await.ok()["conversations"][0]["conversation"].take();
    let path = format!("/v1/conversations/{}", id.as_str().unwrap());
    let reply = write(&rig, &path, "messages", &sue, "On its way").await;
    assert_eq!(
        delete(&rig, &path, reply, &sue).await.problem(),
        (409, "not_recallable")
    );
    let note = write(&rig, &path, "notes", &sue, "Check the loft").await;
    delete(&rig, &path, note, &sue).await.ok();
}

#[tokio::test]
async fn no_reply_that_left_in_a_follow_up_email_can_be_recalled() {
    use routing::command::{Command, RecordEmail};
    use routing::conversation::email::{Email, Mailbox};
    use routing::conversation::outbound_email::Composition;

    let (rig, aiko) = (super::rig().await, agent("aiko"));
    let (path, id) = assigned(&rig).await;
    let mut replies = Vec::new();
    for text in ["read", "first", "second", "third", "after the email"] {
        replies.push(write(&rig, &path, "messages", &aiko, text).await);
    }
    let mailbox = |address: &str| Mailbox {
        name: None,
        address: address.to_owned(),
    };
    let email = Email {
        account: "help".to_owned(),
        from: mailbox("help@shop.example"),
        to: vec![mailbox("ann@example.org")],
        composition: Some(Composition {
            quoted: vec![replies[1]],
            ..Composition::default()
        }),
        ..Email::default()
    };
    let sent = RecordEmail {
        conversation: id.parse().unwrap(),
        of: replies[3],
        email,
        includes: Vec::new(),
    };
    rig.run(OWN_TENANT, Command::RecordEmail(Box::new(sent)));
    for (seq, status) in replies.into_iter().zip([200_u16, 409, 409, 409, 200]) {
        assert_eq!(edit(&rig, &path, seq, &aiko, "new").await.status, status, "{seq}");
    }
}
