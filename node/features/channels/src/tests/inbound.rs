//! Tests that inbound email and SMS messages are always accepted, and that a channel with no agents produces a warning.

use serde_json::{Value, json};
use testing::{AIKO, OWN_TENANT, QUEUE, TestNode, customer, supervisor};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::email::inbound::{IngestResult, ingest};
use crate::email::mailboxes::{MailboxCache, TenantMailbox};

fn path(rest: &str) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}/{rest}")
}

async fn put(rig: &TestNode, rest: &str, body: Value) {
    rig.admin("PUT", &path(rest), Some(body)).await.ok();
}

async fn get(rig: &TestNode, rest: &str) -> Value {
    rig.admin("GET", &path(rest), None).await.ok()
}

/// Returns a test node whose tenant has an SMS account and a mailbox, but no agent who can handle either channel.
async fn with_accounts() -> TestNode {
    let rig = crate::tests::rig().await;
    put(&rig, "resources/secret/key", json!({"value": "the-gateway-secret"})).await;
    let sms = json!({"channel": "sms", "http": {
        "secrets": {"key": "key"},
        "signature": {"header": "?key", "algorithm": "secret", "secret": "key"},
        "receive": {"id": "event.id", "from": "event.from", "text": "event.text"},
        "send": {"url": "'http://127.0.0.1/'", "body": "{'to': to, 'text': text}"},
    }});
    put(&rig, "resources/channel/texts", sms).await;
    put(
        &rig,
        "resources/channel/mailbox",
        json!({"channel": "email", "email": mailbox()}),
    )
    .await;
    rig
}

fn mailbox() -> Value {
    json!({"address": "support@shop.example", "smtp": "smtp://127.0.0.1:25"})
}

#[tokio::test]
async fn new_mailbox_bypasses_stale_cache() {
    let (rig, boxes) = (crate::tests::rig().await, MailboxCache::default());
    assert!(boxes.find(&rig.state, "support@shop.example").await.unwrap().is_none());
    let account = json!({"channel": "email", "email": mailbox()});
    put(&rig, "resources/channel/mailbox", account).await;
    let known = boxes.find(&rig.state, "support@shop.example").await.unwrap();
    assert!(known.is_some());
}

/// Delivers one SMS and one email from `sender`, and checks that each starts a waiting conversation.
async fn both_are_queued(rig: &TestNode, sender: &str) {
    let before = waiting(rig).await;
    let url = format!("/v1/channels/{OWN_TENANT}/texts?key=the-gateway-secret&id={sender}&from={sender}&text=hello");
    let got = TestNode::send(&rig.public, TestNode::request("GET", &url, None, None)).await;
    assert_eq!(got.status, 200, "{got:?}");

    // LMTP and IMAP both deliver through `ingest`.
    let to = TenantMailbox {
        tenant: OWN_TENANT,
        account: "mailbox".to_owned(),
        channel: "email".to_owned(),
        settings: serde_json::from_value(mailbox()).unwrap(),
    };
    let from = format!("{sender}@home.example");
    let mail = format!("From: {from}\r\nMessage-ID: <{from}>\r\nSubject: Help\r\n\r\nHello\r\n");
    if let IngestResult::Retry(why) | IngestResult::Rejected(why) =
        ingest(&rig.state, &to, (&to.settings.address, &from), mail.as_bytes()).await
    {
        panic!("the email was rejected: {why}");
    }
    assert_eq!(waiting(rig).await, before + 2);
}

async fn waiting(rig: &TestNode) -> usize {
    let page = rig.get("/v1/conversations?phase=waiting", &supervisor()).await.ok();
    page["total"].as_u64().unwrap() as usize
}

async fn chat_refusal(rig: &TestNode) -> String {
    let start = json!({"channel": "web_chat"});
    let got = rig.post("/v1/conversations", &customer("zoe"), start).await;
    got.problem().1.to_owned()
}

#[tokio::test]
async fn a_channel_without_agents_queues_its_messages_and_warns() {
    let rig = with_accounts().await;
    both_are_queued(&rig, "ann").await;
    let warned = async || {
        let findings = get(&rig, "policy/lint").await;
        let all = findings["findings"].as_array().unwrap().iter();
        let warnings = all.filter(|one| one["code"] == "channel_without_agents");
        warnings.map(|one| one["of"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(warned().await, ["channel `mailbox`", "channel `texts`"]);
    let statuses = get(&rig, "channels").await;
    for status in [&statuses["channels"][0], &statuses["channels"][1]] {
        assert_eq!(status["state"], "no_agents", "{status}");
        assert_eq!(status["warnings"][0]["code"], "channel_without_agents");
    }

    put(
        &rig,
        &format!("agents/{AIKO}"),
        json!({"name": "aiko", "queues": [QUEUE]}),
    )
    .await;
    assert_eq!(warned().await, [""; 0], "the default capacity covers every channel");
    let status = &get(&rig, "channels").await["channels"][0];
    assert_eq!((&status["state"], status.get("warnings")), (&json!("running"), None));
}

#[tokio::test]
async fn messages_are_queued_where_a_live_chat_is_refused() {
    let rig = with_accounts().await;
    let queue = format!("queues/{QUEUE}?force=true");
    both_are_queued(&rig, "ann").await;

    put(&rig, &queue, json!({"name": "support", "length_max": 1})).await;
    assert_eq!(chat_refusal(&rig).await, "queue_full");
    both_are_queued(&rig, "bob").await;

    let calendar = routing::ids::CalendarId(7);
    let never_open = json!({"name": "never", "time_zone": "UTC", "weekly": []});
    put(&rig, &format!("calendars/{calendar}?force=true"), never_open).await;
    put(&rig, &queue, json!({"name": "support", "calendar": calendar})).await;
    assert_eq!(chat_refusal(&rig).await, "queue_closed");
    both_are_queued(&rig, "cleo").await;

    let second = routing::ids::QueueId(QUEUE.0 + 1);
    put(&rig, &format!("queues/{second}"), json!({"name": "sales"})).await;
    put(&rig, "rules?force=true", json!({"rules": []})).await;
    assert_eq!(chat_refusal(&rig).await, "no_queue");
    both_are_queued(&rig, "dora").await;
}

#[tokio::test]
async fn an_agent_takes_every_channel_unless_channels_are_listed() {
    let rig = crate::tests::rig().await;
    let agent = format!("agents/{AIKO}");
    for (capacity, total, takes_others) in [
        (json!({}), 3, true),
        (json!({"total": 5}), 5, true),
        (
            json!({"total": 2, "channels": {"sms": {"concurrent_max": 2}}}),
            2,
            false,
        ),
        (json!({"total": 2, "channels": {}, "other_channels": true}), 2, true),
    ] {
        put(
            &rig,
            &agent,
            json!({"name": "aiko", "queues": [QUEUE], "capacity": capacity}),
        )
        .await;
        let saved = &get(&rig, &agent).await["settings"]["capacity"];
        assert_eq!(
            (&saved["total"], saved["other_channels"] == true),
            (&json!(total), takes_others),
            "{capacity}"
        );
    }

    // Customers choose the channel's name, so there is a limit on how many they can invent.
    for number in 0..=routing::limits::CHANNELS_MAX {
        let start = json!({"channel": format!("channel-{number}")});
        let got = rig
            .post("/v1/conversations", &customer(&format!("c{number}")), start)
            .await;
        assert_eq!(got.status == 201, number < routing::limits::CHANNELS_MAX, "{got:?}");
    }
}

/// Delivers an email with one attachment, whose content is `content`.
async fn deliver(rig: &TestNode, from: &str, id: u32, content: &str) -> IngestResult {
    let to = TenantMailbox {
        tenant: OWN_TENANT,
        account: "mailbox".to_owned(),
        channel: "email".to_owned(),
        settings: serde_json::from_value(mailbox()).unwrap(),
    };
    let mail = format!(
        "From: {from}\r\nMessage-ID: <{id}@home.example>\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n\
         --b\r\nContent-Type: text/plain\r\n\r\nSee the file.\r\n--b\r\nContent-Type: application/pdf\r\n\
         Content-Disposition: attachment; filename=bill.pdf\r\n\r\n{content}\r\n--b--\r\n"
    );
    ingest(&rig.state, &to, (&to.settings.address, from), mail.as_bytes()).await
}

#[tokio::test]
async fn email_from_a_blocked_domain_is_refused() {
    let rig = with_accounts().await;
    put(&rig, "resources/blocklist/spam", json!({"email": "spam.example"})).await;
    let result = deliver(&rig, "ken@mail.spam.example", 1, "a bill").await;
    assert!(matches!(result, IngestResult::Blocked));
    assert_eq!(waiting(&rig).await, 0);
}

/// Acts as a virus scanner that refuses files with the word `INFECTED`.
async fn scan_for_marker(listener: TcpListener) {
    while let Ok((mut stream, _)) = listener.accept().await {
        let mut request = Vec::new();
        while request.len() < 16 || !request.ends_with(&[0; 4]) {
            request.push(stream.read_u8().await.unwrap());
        }
        let verdict = match String::from_utf8_lossy(&request).contains("INFECTED") {
            true => "stream: Test FOUND\0",
            false => "stream: OK\0",
        };
        stream.write_all(verdict.as_bytes()).await.unwrap();
    }
}

#[tokio::test]
async fn attachments_are_never_dropped_silently() {
    use routing::command::{Command, Principal};
    use routing::ids::{CustomerId, FileId};
    use routing::limits::UPLOADS_PER_UPLOADER_MAX;

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut settings = runtime::config::settings::blank().files;
    settings.clamd = Some(listener.local_addr().unwrap().to_string());
    runtime::task::spawn(scan_for_marker(listener));
    let (rig, from) = (crate::tests::rig_with_files(&settings).await, "ken@home.example");
    for _ in 0..2 {
        assert_eq!(deliver(&rig, from, 1, "INFECTED").await, IngestResult::Accepted);
    }
    let page = rig.get("/v1/conversations", &supervisor()).await.ok();
    let field = |name: &str| page["conversations"][0][name].as_str().unwrap().to_owned();
    let entries = format!("/v1/conversations/{}/entries", field("conversation"));
    let entries = rig.get(&entries, &supervisor()).await.ok().to_string();
    assert_eq!(entries.matches("bill.pdf was not accepted").count(), 1, "{entries}");

    for number in 1..=UPLOADS_PER_UPLOADER_MAX {
        let begin = Command::BeginFile {
            file: FileId(number as u128),
            conversation: field("conversation").parse().unwrap(),
            by: Principal::Customer(CustomerId(field("customer"))),
            name: "file".to_owned(),
            bytes: 1,
            role: routing::conversation::files::FileRole::Message,
        };
        rig.run(OWN_TENANT, begin);
    }
    assert!(matches!(
        deliver(&rig, from, 2, "a bill").await,
        IngestResult::NoStorage
    ));

    // The redelivery stores the missing files without repeating the message.
    rig.run(OWN_TENANT, Command::RemoveFile { file: FileId(1) });
    assert_eq!(deliver(&rig, from, 2, "a bill").await, IngestResult::Accepted);
    assert_eq!(waiting(&rig).await, 2);
    let page = rig.get("/v1/conversations?number=2", &supervisor()).await.ok();
    let id = page["conversations"][0]["conversation"].as_str().unwrap();
    let page = rig
        .get(&format!("/v1/conversations/{id}/entries"), &supervisor())
        .await
        .ok();
    let entries = page["entries"].as_array().unwrap();
    assert_eq!(entries.len(), 4);
    assert_eq!(
        entries[1]["content"]["attachments"][0]["file"],
        entries[2]["content"]["file"]
    );
}

#[tokio::test]
async fn redaction_covers_the_original_email_and_its_attachments() {
    let rig = with_accounts().await;
    put(&rig, "resources/redaction_rule/cards", json!({"card_numbers": true})).await;
    let to = TenantMailbox {
        tenant: OWN_TENANT,
        account: "mailbox".to_owned(),
        channel: "email".to_owned(),
        settings: serde_json::from_value(mailbox()).unwrap(),
    };
    let mail = "From: hana@home.example\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n\
        --b\r\nContent-Type: text/html\r\n\r\n<div>4111 1111 1111 1111</div><div>12/29</div>\r\n\
        --b\r\nContent-Disposition: attachment; filename=order.txt\r\n\r\n4111 1111 1111 1111\r\n--b--\r\n";
    let result = ingest(
        &rig.state,
        &to,
        (&to.settings.address, "hana@home.example"),
        mail.as_bytes(),
    )
    .await;
    assert!(matches!(result, IngestResult::Accepted));

    let page = rig.get("/v1/conversations", &supervisor()).await.ok();
    let id = page["conversations"][0]["conversation"].as_str().unwrap();
    let page = rig
        .get(&format!("/v1/conversations/{id}/entries"), &supervisor())
        .await
        .ok();
    let mut copies = vec![page.to_string()];
    let entries = page["entries"].as_array().unwrap().iter();
    for file in entries.filter_map(|entry| entry["content"]["file"].as_str()) {
        copies.push(rig.get(&format!("/v1/files/{file}"), &supervisor()).await.text);
    }
    let mut entries = page["entries"].as_array().unwrap().iter();
    let content = entries.find_map(|entry| entry["content"]["content"].as_str()).unwrap();
    copies.push(
        rig.get(&format!("/v1/files/{content}/email-content"), &supervisor())
            .await
            .text,
    );
    assert_eq!(copies.len(), 4);
    for copy in copies {
        assert!(
            copy.contains("**** **** **** 1111") && !copy.contains("4111 1111"),
            "{copy}"
        );
    }
}
