//! Tests of the transcripts that customers request.

use protocol::access::Permission;
use serde_json::json;
use testing::{BERT, TestNode, agent, customer};

#[tokio::test]
async fn a_download_has_display_names_and_the_requested_language() {
    let rig = crate::tests::rig().await;
    let path = format!("/v1/conversations/{}", rig.assigned_conversation().await.0);
    let (ann, aiko) = (customer("ann"), agent("aiko"));
    rig.call("PATCH", "/v1/me/profile", &aiko, json!({"display_name": "Aiko S."}))
        .await
        .ok();
    let long = "word ".repeat(5_000);
    for (author, kind, text) in [
        (&ann, "messages", "Wo ist mein Paket?"),
        (&aiko, "notes", "between us"),
        (&aiko, "messages", long.as_str()),
        (&aiko, "messages", long.as_str()),
    ] {
        rig.post(&format!("{path}/{kind}"), author, json!({"body": {"text": text}}))
            .await
            .ok();
    }
    let url = format!("{path}/transcript?language=de-CH&time_zone=Europe/Zurich");
    let text = rig.get(&url, &ann).await.text;
    for expected in [
        "Ihre Unterhaltung",
        "\nSie ",
        "Wo ist mein Paket?",
        "Aiko S. ",
        "Zeitzone: Europe/Zurich",
    ] {
        assert!(text.contains(expected), "`{expected}` is missing from {text:.400}");
    }
    assert!(!text.contains("between us"));
}

#[tokio::test]
async fn a_transcript_is_not_sent_to_an_unverified_address_from_elsewhere() {
    let (rig, aiko) = (crate::tests::rig().await, agent("aiko"));
    let mailbox =
        json!({"channel": "email", "email": {"address": "support@shop.example", "smtp": "smtp://127.0.0.1:9"}});
    rig.resource("channel", "mail", mailbox).await.ok();
    let url = format!("/v1/conversations/{}/transcript", rig.assigned_conversation().await.0);
    let added = json!({"add_addresses": [{"channel": "email", "address": "eve@example.org"}]});
    rig.call("PATCH", "/v1/contacts/ann", &aiko, added).await.ok();
    assert_eq!(rig.post(&url, &aiko, json!({})).await.problem(), (422, "invalid_value"));
    rig.post(&url, &aiko, json!({"address": "eve@example.org"})).await.ok();
}

#[tokio::test]
async fn a_mention_does_not_allow_emailing_the_transcript() {
    let rig = crate::tests::rig().await;
    let mailbox =
        json!({"channel": "email", "email": {"address": "support@shop.example", "smtp": "smtp://127.0.0.1:9"}});
    rig.resource("channel", "mail", mailbox).await.ok();
    let path = format!("/v1/conversations/{}", rig.assigned_conversation().await.0);
    let note = json!({"body": {"text": "Please look."}, "mentions": [BERT]});
    rig.post(&format!("{path}/notes"), &agent("aiko"), note).await.ok();
    let (url, to) = (format!("{path}/transcript"), json!({"address": "copy@example.org"}));
    let refused = rig.post(&url, &agent("bert"), to.clone()).await;
    assert_eq!(refused.problem(), (403, "forbidden"));
    rig.post(&url, &agent("aiko"), to).await.ok();
}

#[tokio::test]
async fn a_customer_cannot_use_transcripts_to_send_spam() {
    let rig = crate::tests::rig().await;
    let mailbox =
        json!({"channel": "email", "email": {"address": "support@shop.example", "smtp": "smtp://127.0.0.1:9"}});
    rig.resource("channel", "mail", mailbox).await.ok();
    let path = format!("/v1/conversations/{}", rig.assigned_conversation().await.0);
    let (url, ann) = (format!("{path}/transcript"), customer("ann"));
    let request = async |address: &str| rig.post(&url, &ann, json!({"address": address})).await;
    assert_eq!(
        request("ann@example.org").await.problem(),
        (403, "transcript_not_allowed")
    );

    let reply = json!({"body": {"text": "It ships today."}});
    rig.post(&format!("{path}/messages"), &agent("aiko"), reply).await.ok();
    assert_eq!(
        request("a@example.org, b@example.org").await.problem(),
        (422, "invalid_value")
    );
    // Retries count as one request.
    for attempt in 0..4 {
        let body = json!({"address": "ann@example.org"}).to_string();
        let mut retry = TestNode::request("POST", &url, Some(ann.as_str()), Some(body));
        retry.headers_mut().insert("idempotency-key", "7-1".parse().unwrap());
        assert_eq!(TestNode::send(&rig.public, retry).await.ok()["repeated"], attempt > 0);
    }
    for _ in 0..2 {
        let receipt = request("ann@example.org").await.ok();
        // A message in the email's conversation would have its answers sent to the address.
        let copy = format!(
            "/v1/conversations/{}/messages",
            receipt["conversation"].as_str().unwrap()
        );
        let posted = rig.post(&copy, &ann, json!({"body": {"text": "Again"}})).await;
        assert_eq!(posted.problem(), (404, "unknown_conversation"));
    }
    assert_eq!(
        request("bob@example.org").await.problem(),
        (409, "transcript_limit_reached")
    );

    rig.resource("widget", "shop", json!({"origins": ["*"], "email_transcripts": false}))
        .await
        .ok();
    assert_eq!(
        request("ann@example.org").await.problem(),
        (403, "transcript_not_allowed")
    );
}

#[tokio::test]
async fn an_emailed_transcript_is_an_entry_of_its_chat_and_not_in_lists() {
    let rig = crate::tests::rig().await;
    let mailbox =
        json!({"channel": "email", "email": {"address": "support@shop.example", "smtp": "smtp://127.0.0.1:9"}});
    rig.resource("channel", "mail", mailbox).await.ok();
    let id = rig.assigned_conversation().await.0;
    let (path, sue) = (format!("/v1/conversations/{id}"), testing::supervisor());
    for text in ["Where is my parcel?", "One more thing"] {
        let message = json!({"body": {"text": text}});
        rig.post(&format!("{path}/messages"), &customer("ann"), message)
            .await
            .ok();
    }
    let to = json!({"address": "copy@example.org"});
    let sent = rig.post(&format!("{path}/transcript"), &sue, to).await.ok();

    let page = rig.get(&format!("{path}/entries"), &sue).await.ok();
    let last = &page["entries"].as_array().unwrap().last().unwrap()["content"];
    assert_eq!(last["kind"], "transcript_emailed");
    assert_eq!(last["other"], sent["conversation"]);

    let listed = async |url: &str| rig.get(url, &sue).await.ok()["conversations"].clone();
    let copies = listed(&format!("/v1/conversations?field=staff.transcript_of:{id}")).await;
    assert_eq!(copies[0]["conversation"], sent["conversation"]);
    let by_id = listed(&format!(
        "/v1/conversations?ids={}",
        sent["conversation"].as_str().unwrap()
    ))
    .await;
    assert_eq!(by_id[0]["conversation"], sent["conversation"]);
    assert_eq!(listed("/v1/conversations").await.as_array().unwrap().len(), 1);
    let history = listed("/v1/contacts/ann/conversations?previews=true").await;
    assert_eq!(history.as_array().unwrap().len(), 1);
    assert_eq!(history[0]["first_question"], "Where is my parcel?");
}

#[tokio::test]
async fn one_command_emails_an_archived_transcript_and_adds_its_entry() {
    let rig = crate::tests::rig().await;
    let mailbox =
        json!({"channel": "email", "email": {"address": "support@shop.example", "smtp": "smtp://127.0.0.1:9"}});
    rig.resource("channel", "mail", mailbox).await.ok();
    let id = rig.assigned_conversation().await.0;
    let (path, sue) = (format!("/v1/conversations/{id}"), testing::supervisor());
    rig.post(&format!("{path}/close"), &customer("ann"), json!({}))
        .await
        .ok();
    rig.archive_now().await;
    let to = json!({"address": "copy@example.org"});
    let sent = rig.post(&format!("{path}/transcript"), &sue, to).await.ok();

    let page = rig.get(&format!("{path}/entries"), &sue).await.ok();
    let noted = page["entries"].as_array().unwrap().last().unwrap();
    assert_eq!(noted["content"]["other"], sent["conversation"]);
    // Each command of a test node has a time of its own.
    assert_eq!(noted["at_ms"], sent["at_ms"]);
}

#[tokio::test]
async fn a_transcript_includes_only_the_same_customers_merged_conversations() {
    let rig = crate::tests::rig().await;
    let settings = routing::settings::RoutingSettings {
        open_per_channel: 2,
        ..Default::default()
    };
    rig.run(testing::OWN_TENANT, routing::command::Command::PutRouting { settings });
    let mailbox =
        json!({"channel": "email", "email": {"address": "support@shop.example", "smtp": "smtp://127.0.0.1:9"}});
    rig.resource("channel", "mail", mailbox).await.ok();
    let (path, sue) = (
        format!("/v1/conversations/{}", rig.assigned_conversation().await.0),
        testing::supervisor(),
    );
    let mut sources = Vec::new();
    for (name, text) in [("ann", "My lid is cracked"), ("bob", "My spout leaks")] {
        let start = json!({"channel": "web_chat", "message": {"text": text}});
        let started = rig.post("/v1/conversations", &customer(name), start).await.ok();
        let source = started["receipt"]["conversation"].as_str().unwrap().to_owned();
        rig.post(&format!("{path}/merge"), &sue, json!({"source": source}))
            .await
            .ok();
        sources.push(source);
    }
    let url = format!("{path}/transcript");
    for reader in [&sue, &customer("ann")] {
        let text = rig.get(&url, reader).await.text;
        assert!(text.contains("lid is cracked") && !text.contains("spout"), "{text}");
    }

    let sent = rig.post(&url, &sue, json!({"address": "copy@example.org"})).await.ok();
    // No further command links the email to its sources. The time of a test node's command is its index.
    let began_ms = rig.node.began_ms.load(std::sync::atomic::Ordering::Relaxed);
    let last_ms = began_ms + rig.node.state.read().index();
    assert_eq!(sent["at_ms"], last_ms);
    let copy = format!("/v1/conversations/{}/entries", sent["conversation"].as_str().unwrap());
    let emailed = rig.get(&copy, &sue).await.text;
    assert!(
        emailed.contains("lid is cracked") && !emailed.contains("spout"),
        "{emailed}"
    );
    let key = rig
        .api_key(&[Permission::DataErase, Permission::ConversationsRead])
        .await;
    let entries = format!("/v1/conversations/{}/entries", sources[0]);
    let page = rig.get(&entries, &sue).await.ok();
    let mut all = page["entries"].as_array().unwrap().iter();
    let message = all.find(|entry| entry["content"]["kind"] == "message").unwrap();
    rig.post(&format!("{entries}/{}/redact", message["seq"]), &key, json!({}))
        .await
        .ok();
    assert!(!rig.get(&copy, &sue).await.ok().to_string().contains("lid is cracked"));
}
