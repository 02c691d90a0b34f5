//! Tests that an unverified address opens nothing but its own conversation.

use routing::command::Command;
use routing::platform::quotas::StateQuotas;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, agent, customer, supervisor};

use crate::email::inbound::{IngestResult, ingest};
use crate::email::mailboxes::TenantMailbox;

const MAILBOX: &str = "support@shop.example";
const HANA: &str = "hana@example.org";
const AUTHENTICATED: &str = "Authentication-Results: mx.shop.example; dmarc=pass header.from=example.org\r\n";

fn mailbox() -> Value {
    json!({"address": MAILBOX, "smtp": "smtp://127.0.0.1:9", "authserv_id": "mx.shop.example"})
}

async fn rig() -> TestNode {
    let rig = crate::tests::rig().await;
    let account = json!({"channel": "email", "email": mailbox()});
    rig.resource("channel", "mailbox", account).await.ok();
    let widget = json!({"origins": ["https://shop.example"]});
    rig.resource("widget", "site", widget).await.ok();
    rig
}

async fn visitor(rig: &TestNode, previous: Option<&str>) -> String {
    let (path, body) = (format!("/v1/widgets/{OWN_TENANT}/site"), json!({"token": previous}));
    let request = TestNode::request("POST", &path, None, Some(body.to_string()));
    let issued = TestNode::send(&rig.public, request).await.ok();
    issued["token"].as_str().unwrap().to_owned()
}

async fn chat(rig: &TestNode, token: &str, attributes: Value) -> String {
    let body = json!({"message": {"text": "hello"}, "attributes": attributes});
    let started = rig.post("/v1/conversations", token, body).await.ok();
    started["receipt"]["conversation"].as_str().unwrap().to_owned()
}

async fn entries(rig: &TestNode, conversation: &str, token: &str) -> Vec<Value> {
    let path = format!("/v1/conversations/{conversation}/entries");
    let page = rig.get(&path, token).await.ok();
    let all = page["entries"].as_array().unwrap().iter();
    all.map(|entry| entry["content"].clone()).collect()
}

async fn try_deliver(rig: &TestNode, from: &str, headers: &str, thread: Option<&str>, text: &str) -> IngestResult {
    let to = TenantMailbox {
        tenant: OWN_TENANT,
        account: "mailbox".to_owned(),
        channel: "email".to_owned(),
        settings: serde_json::from_value(mailbox()).unwrap(),
    };
    let recipient = match thread {
        Some(thread) => MAILBOX.replace('@', &format!("+{}@", &thread[5..])),
        None => MAILBOX.to_owned(),
    };
    let mail = format!("{headers}From: {from}\r\nSubject: My order\r\n\r\n{text}");
    ingest(&rig.state, &to, (&recipient, from), mail.as_bytes()).await
}

/// Delivers an email whose text is unique in the test, and returns the conversation that it landed in.
async fn deliver(rig: &TestNode, from: &str, headers: &str, thread: Option<&str>, text: &str) -> Value {
    let result = try_deliver(rig, from, headers, thread, text).await;
    assert!(matches!(result, IngestResult::Accepted));
    let page = rig.get("/v1/conversations?order=asc", &supervisor()).await.ok();
    for conversation in page["conversations"].as_array().unwrap() {
        let all = entries(rig, id(conversation), &supervisor()).await;
        if all.iter().any(|entry| entry["body"]["text"] == text) {
            return conversation.clone();
        }
    }
    panic!("no conversation has the email `{text}`");
}

fn id(conversation: &Value) -> &str {
    conversation["conversation"].as_str().unwrap()
}

fn last_of_kind<'a>(entries: &'a [Value], kind: &str) -> &'a Value {
    entries.iter().rfind(|entry| entry["kind"] == kind).unwrap()
}

#[tokio::test]
async fn only_authenticated_email_joins_the_contact_of_its_address() {
    let rig = rig().await;
    let address = json!({"add_addresses": [{"channel": "email", "address": HANA}]});
    rig.call("PATCH", "/v1/contacts/hana", &supervisor(), address)
        .await
        .ok();
    let real = deliver(&rig, HANA, AUTHENTICATED, None, "first").await;
    assert_eq!(real["customer"], "hana");
    assert_eq!(id(&deliver(&rig, HANA, AUTHENTICATED, None, "second").await), id(&real));

    let claimed = deliver(&rig, HANA, "", None, "third").await;
    assert_eq!(claimed["customer"], "unverified:email:hana@example.org");
    let again = deliver(&rig, HANA, "", None, "fourth").await;
    assert_eq!(again["customer"], claimed["customer"]);
    assert_ne!(id(&again), id(&claimed), "a subject is no proof");
    let reply = deliver(&rig, HANA, "", Some(id(&claimed)), "fifth").await;
    assert_eq!(id(&reply), id(&claimed));

    let found = rig
        .get(&format!("/v1/contacts?address={HANA}"), &supervisor())
        .await
        .ok();
    let contacts = found["customers"].as_array().unwrap().iter();
    let sources: Vec<&Value> = contacts
        .map(|one| &one["addresses"][0]["verification"]["source"])
        .collect();
    assert_eq!(sources, [&json!("staff"), &json!("from_header")]);

    let merge = json!({"merged_id": claimed["customer"]});
    rig.post("/v1/contacts/hana/merge", &supervisor(), merge).await.ok();
    let later = deliver(&rig, HANA, "", None, "sixth").await;
    assert_eq!(later["customer"], "unverified:email:hana@example.org#2");
}

#[tokio::test]
async fn reply_to_does_not_prove_identity() {
    for authentication in ["", AUTHENTICATED] {
        let rig = rig().await;
        let hers = deliver(&rig, HANA, authentication, None, "When does it come?").await;
        let headers = format!("{authentication}Reply-To: {HANA}\r\n");
        let other = deliver(&rig, "ken@example.org", &headers, None, "Use my new address.").await;
        assert_ne!(other["customer"], hers["customer"]);
        let shown = entries(&rig, id(&other), &supervisor()).await;
        let sender = last_of_kind(&shown, "email");
        assert_eq!(
            (&sender["from"]["address"], &sender["reply_to"][0]["address"]),
            (&json!("ken@example.org"), &json!(HANA))
        );
        assert_eq!(sender["verification"]["verified"], !authentication.is_empty());
    }
}

#[tokio::test]
async fn a_typed_address_does_not_bring_its_owners_mail() {
    let rig = rig().await;
    let token = visitor(&rig, None).await;
    let chat = chat(&rig, &token, json!({"email": HANA})).await;
    let before = entries(&rig, &chat, &token).await;
    let own = deliver(&rig, HANA, AUTHENTICATED, Some(&chat), "It is 1 Example Street.").await;
    assert_eq!(own["attributes"]["staff.in_reply_to"], chat);
    let more = deliver(&rig, HANA, AUTHENTICATED, Some(&chat), "Second floor.").await;
    assert_eq!(id(&more), id(&own));
    deliver(&rig, "hana@work.example", "", Some(&chat), "From my other address.").await;
    assert_eq!(entries(&rig, &chat, &token).await, before);
    assert_eq!(
        rig.get(&format!("/v1/conversations/{}", id(&own)), &token).await.status,
        404
    );
}

#[tokio::test]
async fn third_parties_and_original_emails_are_for_staff() {
    let rig = rig().await;
    let (hana, address) = (
        customer("hana"),
        json!({"add_addresses": [{"channel": "email", "address": HANA}]}),
    );
    rig.call("PATCH", "/v1/contacts/hana", &supervisor(), address)
        .await
        .ok();
    let chat = chat(&rig, &hana, json!({})).await;
    for (from, author) in [
        (
            "supplier@example.net",
            json!({"role": "third_party", "address": "supplier@example.net"}),
        ),
        (HANA, json!({"role": "customer"})),
    ] {
        assert_eq!(id(&deliver(&rig, from, "", Some(&chat), from).await), chat);
        let shown = entries(&rig, &chat, &supervisor()).await;
        let original = last_of_kind(&shown, "file");
        assert_eq!(
            (&last_of_kind(&shown, "message")["author"], &original["author"]),
            (&author, &author)
        );
        for route in ["", "/link"] {
            let path = format!("/v1/files/{}{route}", original["file"].as_str().unwrap());
            assert_eq!(rig.get(&path, &supervisor()).await.status, 200);
            assert_eq!(rig.get(&path, &hana).await.status, 404);
        }
    }
    let seen = entries(&rig, &chat, &hana).await;
    let texts: Vec<&Value> = seen.iter().map(|entry| &entry["body"]["text"]).collect();
    assert_eq!(texts, [&json!("hello"), &json!(HANA)]);
}

#[tokio::test]
async fn identify_only_takes_a_visitor() {
    let rig = rig().await;
    let (hana, ken) = (customer("hana"), customer("ken"));
    let (guest, other) = (visitor(&rig, None).await, visitor(&rig, None).await);
    let identify = async |caller: &str, visitor: &str| {
        let body = json!({"visitor": visitor});
        rig.post("/v1/me/identify", caller, body).await.status.as_u16()
    };
    assert_eq!(identify(&guest, &hana).await, 403);
    assert_eq!(identify(&guest, &other).await, 403);
    assert_eq!(identify(&ken, &hana).await, 422);
    assert_eq!(identify(&hana, &guest).await, 200);
    assert_eq!(identify(&hana, &guest).await, 200, "a retry succeeds");
    assert_eq!(identify(&ken, &guest).await, 422);

    let renewed = visitor(&rig, Some(&guest)).await;
    let (before, after) = (
        rig.get("/v1/me", &guest).await.ok(),
        rig.get("/v1/me", &renewed).await.ok(),
    );
    assert_ne!(before["customer"], after["customer"], "a linked visitor is not renewed");
}

#[tokio::test]
async fn staff_see_which_attributes_are_verified() {
    let rig = rig().await;
    let hana = customer("hana");
    let path = format!("/v1/conversations/{}", chat(&rig, &hana, json!({"plan": "gold"})).await);
    let checked = json!({"attributes": {"plan": "free"}});
    rig.call("PATCH", &format!("{path}/attributes"), &supervisor(), checked)
        .await
        .ok();
    let shown = &rig.get(&path, &supervisor()).await.ok()["attribute_verification"];
    assert_eq!(shown["plan"], json!({"verified": false, "source": "customer"}));
    assert_eq!(shown["staff.plan"], json!({"verified": true, "source": "staff"}));
    assert!(rig.get(&path, &hana).await.ok().get("attribute_verification").is_none());

    let gold = routing::command::Value::Text("gold".to_owned());
    let turn = routing::conversation::turn::Turn {
        conversation: path.rsplit('/').next().unwrap().parse().unwrap(),
        after: None,
        attributes: [("staff.plan".to_owned(), Some(gold))].into(),
        tags: Default::default(),
        priority: None,
        owner: None,
    };
    rig.run(testing::OWN_TENANT, Command::ApplyTurn(Box::new(turn)));
    let shown = &rig.get(&path, &supervisor()).await.ok()["attribute_verification"];
    assert_eq!(shown["staff.plan"], json!({"verified": false, "source": "automation"}));
    let confirmed = json!({"attributes": {"plan": "gold"}});
    rig.call("PATCH", &format!("{path}/attributes"), &supervisor(), confirmed)
        .await
        .ok();
    let shown = &rig.get(&path, &supervisor()).await.ok()["attribute_verification"];
    assert_eq!(shown["staff.plan"]["verified"], true);
}

#[tokio::test]
async fn a_legal_hold_covers_the_unverified_claimants_of_a_contact() {
    let rig = rig().await;
    let address = json!({"add_addresses": [{"channel": "email", "address": HANA}]});
    rig.call("PATCH", "/v1/contacts/hana", &supervisor(), address)
        .await
        .ok();
    let claimed = deliver(&rig, HANA, "", None, "first").await;
    assert_ne!(claimed["customer"], "hana");
    let (hold, path) = ("/v1/contacts/hana/hold", format!("/v1/conversations/{}", id(&claimed)));
    let delete = async |path: &str| rig.call("DELETE", path, &supervisor(), json!(null)).await;

    rig.call("PUT", hold, &supervisor(), json!({"reason": "case 7"}))
        .await
        .ok();
    assert_eq!(delete(&path).await.problem(), (409, "legal_hold"));
    delete(hold).await.ok();
    // Erasing the contact reaches the same conversation.
    assert_eq!(delete("/v1/contacts/hana").await.problem(), (409, "conversation_open"));
}

#[tokio::test]
async fn only_a_cc_recipient_joins_by_the_customers_message_id() {
    let rig = rig().await;
    let first = "Message-ID: <1@example.org>\r\nCc: Ken <Ken@example.net>\r\n";
    let hers = deliver(&rig, HANA, first, None, "When does it come?").await;
    let reply_to = |id: &str| format!("To: {HANA}, {MAILBOX}\r\nReferences: <{id}@example.org>\r\n");
    for (from, answered, joins) in [
        ("eve@example.net", "1", false),
        ("ken@example.net", "2", false),
        ("ken@example.net", "1", true),
    ] {
        let landed = deliver(&rig, from, &reply_to(answered), None, &format!("{from} {answered}")).await;
        assert_eq!(id(&landed) == id(&hers), joins, "{from} {answered}");
    }
    let shown = entries(&rig, id(&hers), &supervisor()).await;
    assert_eq!(last_of_kind(&shown, "message")["author"]["address"], "ken@example.net");
}

#[tokio::test]
async fn a_blocked_contact_cannot_write_as_a_new_unverified_one() {
    let rig = rig().await;
    let address = json!({"add_addresses": [{"channel": "email", "address": HANA}]});
    rig.call("PATCH", "/v1/contacts/hana", &supervisor(), address)
        .await
        .ok();
    for (name, contact) in [("hana", "hana"), ("ken", "unverified:email:ken@example.org")] {
        rig.resource("blocklist", name, json!({"contact": contact})).await.ok();
    }
    for from in [HANA, "ken@example.org"] {
        for headers in ["", "Reply-To: other@example.net\r\n"] {
            let result = try_deliver(&rig, from, headers, None, "Hello").await;
            assert!(matches!(result, IngestResult::Blocked), "{from} {headers}");
        }
    }
    deliver(&rig, "mia@example.org", "", None, "Hello").await;
}

#[tokio::test]
async fn an_email_flood_leaves_room_for_other_conversations() {
    let rig = rig().await;
    let quotas = StateQuotas {
        open_conversations: Some(10),
        ..StateQuotas::default()
    };
    rig.run(OWN_TENANT, Command::SetQuotas { quotas });
    for number in 0..10 {
        let result = try_deliver(&rig, &format!("{number}@example.net"), "", None, "Hello").await;
        assert_eq!(matches!(result, IngestResult::Retry(_)), number == 9, "{number}");
    }
    chat(&rig, &customer("hana"), json!({})).await;
}

#[tokio::test]
async fn email_cannot_take_the_last_tenth_of_the_storage() {
    let rig = rig().await;
    let quotas = StateQuotas {
        file_bytes: Some(10_000),
        ..StateQuotas::default()
    };
    rig.run(OWN_TENANT, Command::SetQuotas { quotas });
    let result = try_deliver(&rig, HANA, "", None, &"x".repeat(9_100)).await;
    assert!(matches!(result, IngestResult::NoStorage));
    deliver(&rig, HANA, "", None, &"x".repeat(8_000)).await;
}

#[tokio::test]
async fn staff_see_whether_a_callback_number_is_verified() {
    let rig = rig().await;
    rig.with_voice_line().await;
    let (hana, number) = (customer("hana"), "+819011110001");
    let started = rig
        .post("/v1/conversations", &hana, json!({"callback": number}))
        .await
        .ok();
    let path = format!(
        "/v1/conversations/{}",
        started["receipt"]["conversation"].as_str().unwrap()
    );
    let shown = rig.get(&path, &supervisor()).await.ok();
    assert_eq!(
        shown["callback_verification"],
        json!({"verified": false, "source": "customer"})
    );
    let confirmed = json!({"attributes": {"phone": number}});
    rig.call("PATCH", &format!("{path}/attributes"), &supervisor(), confirmed)
        .await
        .ok();
    let shown = rig.get(&path, &supervisor()).await.ok();
    assert_eq!(
        shown["callback_verification"],
        json!({"verified": true, "source": "staff"})
    );
    assert!(rig.get(&path, &hana).await.ok().get("callback_verification").is_none());
}

#[tokio::test]
async fn a_visitor_reads_no_mail_of_an_added_or_merged_address() {
    let by_address = format!("email:{HANA}");
    for change in ["add", "merge into visitor", "merge visitor"] {
        let (rig, sue) = (rig().await, supervisor());
        let token = visitor(&rig, None).await;
        let chat = chat(&rig, &token, json!({})).await;
        let own = rig.get(&format!("/v1/conversations/{chat}"), &sue).await.ok();
        let guest = own["customer"].as_str().unwrap();
        if change == "add" {
            let address = json!({"add_addresses": [{"channel": "email", "address": HANA}]});
            rig.call("PATCH", &format!("/v1/contacts/{guest}"), &sue, address)
                .await
                .ok();
        } else {
            let (primary, merged) = match change {
                "merge into visitor" => (guest, by_address.as_str()),
                _ => (by_address.as_str(), guest),
            };
            let path = format!("/v1/contacts/{primary}/merge");
            rig.post(&path, &sue, json!({"merged_id": merged})).await.ok();
        }
        // The first email records the address, so the second one finds its contact.
        for (thread, text) in [(None, "first"), (None, "second"), (Some(chat.as_str()), "third")] {
            let landed = deliver(&rig, HANA, AUTHENTICATED, thread, text).await;
            assert!(
                thread.is_some() || landed["customer"] == by_address,
                "{change}: {landed}"
            );
        }
        let outbound =
            json!({"customer": guest, "channel": "email", "to": {"address": HANA}, "message": {"text": "hi"}});
        rig.post("/v1/conversations", &sue, outbound).await.ok();

        let listed = rig.get("/v1/conversations", &token).await.ok();
        let listed: Vec<&str> = listed["conversations"].as_array().unwrap().iter().map(id).collect();
        assert_eq!(listed, [chat.as_str()], "{change}");
        let seen = entries(&rig, &chat, &token).await;
        assert!(seen.iter().all(|entry| entry["body"]["text"] != "third"), "{change}");
    }
}

#[tokio::test]
async fn an_address_that_an_agent_adds_is_unverified() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    chat(&rig, &customer("ken"), json!({})).await;
    let address = json!({"add_addresses": [{"channel": "email", "address": HANA}]});
    rig.call("PATCH", "/v1/contacts/ken", &aiko, address).await.ok();
    let ken = rig.get("/v1/contacts/ken", &aiko).await.ok();
    assert_eq!(ken["addresses"][0]["verification"]["verified"], false);
    let landed = deliver(&rig, HANA, AUTHENTICATED, None, "first").await;
    assert_eq!(landed["customer"], format!("email:{HANA}"));
}

#[tokio::test]
async fn erasure_covers_email_with_a_different_reply_to() {
    let rig = rig().await;
    let real = deliver(&rig, HANA, AUTHENTICATED, None, "first").await;
    let claimed = deliver(&rig, HANA, "Reply-To: hana@example.net\r\n", None, "second").await;
    let form = deliver(&rig, MAILBOX, "Reply-To: ken@example.net\r\n", None, "third").await;
    let staff = supervisor();
    for (address, count) in [(HANA, 2), ("hana@example.net", 1), (MAILBOX, 0)] {
        let path = format!("/v1/contacts?address={address}&channel=email");
        let found = rig.get(&path, &staff).await.ok();
        assert_eq!(found["customers"].as_array().unwrap().len(), count, "{address}");
    }
    let path = |conversation: &Value| format!("/v1/conversations/{}", id(conversation));
    for conversation in [&real, &claimed] {
        let close = format!("{}/close", path(conversation));
        rig.post(&close, &staff, json!({})).await.ok();
    }
    let owner = rig.session_with_role("owner").await;
    let contact = format!("/v1/contacts/email:{HANA}");
    rig.call("DELETE", &contact, &owner.bearer, Value::Null).await.ok();
    for (conversation, status) in [(&real, 404), (&claimed, 404), (&form, 200)] {
        assert_eq!(rig.get(&path(conversation), &staff).await.status, status);
    }
}

#[tokio::test]
async fn visitor_loses_access_to_a_chat_that_continues_by_email() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    let token = visitor(&rig, None).await;
    let chat = chat(&rig, &token, json!({"email": HANA})).await;
    let path = format!("/v1/conversations/{chat}");
    rig.post("/v1/me/sign-in", &aiko, json!({})).await.ok();
    let accept = json!({"epoch": rig.offer(&chat, testing::AIKO)});
    rig.post(&format!("{path}/offer/accept"), &aiko, accept).await.ok();
    let by_email = json!({"account": "mailbox", "address": HANA});
    rig.post(&format!("{path}/channel"), &aiko, by_email).await.ok();

    let reply = deliver(&rig, HANA, AUTHENTICATED, Some(&chat), "My door code is 1234.").await;
    assert_eq!((id(&reply), &reply["channel"]), (chat.as_str(), &json!("email")));
    let all = entries(&rig, &chat, &aiko).await;
    assert_eq!(last_of_kind(&all, "message")["author"]["role"], "customer");
    let read = rig.get(&format!("{path}/entries"), &token).await;
    assert_eq!(read.problem(), (404, "unknown_conversation"));
    let history = format!("/v1/contacts/{}/conversations", reply["customer"].as_str().unwrap());
    let history = rig.get(&history, &supervisor()).await.ok();
    assert_eq!(
        id(&history["conversations"][0]),
        chat,
        "exports and erasure use this list"
    );
}

#[tokio::test]
async fn continuing_by_email_does_not_verify_a_typed_address() {
    let (rig, aiko, token) = (rig().await, agent("aiko"), customer("kai"));
    let chat = chat(&rig, &token, json!({"email": HANA})).await;
    let path = format!("/v1/conversations/{chat}");
    rig.post("/v1/me/sign-in", &aiko, json!({})).await.ok();
    let accept = json!({"epoch": rig.offer(&chat, testing::AIKO)});
    rig.post(&format!("{path}/offer/accept"), &aiko, accept).await.ok();
    let by_email = json!({"account": "mailbox", "address": HANA});
    rig.post(&format!("{path}/channel"), &aiko, by_email).await.ok();
    assert_ne!(
        id(&deliver(&rig, HANA, AUTHENTICATED, Some(&chat), "Who is this?").await),
        chat
    );
}
