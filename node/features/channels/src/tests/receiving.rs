//! Tests of inbound email, from the raw bytes to what the API shows.

use routing::conversation::quarantine::QuarantineReason;
use routing::ids::ConversationId;
use routing::limits::OPEN_PER_EMAIL_SENDER_MAX;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, supervisor};

use crate::email::ids::{Tag, message_id};
use crate::email::inbound::{IngestResult, ingest, quarantine_unimported};
use crate::email::mailboxes::TenantMailbox;

const SUPPORT: &str = "support@shop.example";
const BILLING: &str = "billing@shop.example";
const AUTHENTICATED: &str = "Authentication-Results: mx; dmarc=pass header.from=example.org\n";
const QUESTION: &str = "From: ann@example.org\nCc: bob@example.org\nMessage-ID: <1@example.org>\nSubject: Lid\n\nHello";

struct Desk(TestNode);

impl Desk {
    async fn new() -> Self {
        let node = super::rig().await;
        for (name, address) in [("support", SUPPORT), ("billing", BILLING)] {
            let email = json!({"address": address, "smtp": "smtp://127.0.0.1:9", "authserv_id": "mx"});
            node.resource("channel", name, json!({"channel": "email", "email": email}))
                .await
                .ok();
        }
        Self(node)
    }

    async fn mailbox(&self, address: &str) -> TenantMailbox {
        let all = TenantMailbox::list(&self.0.state, OWN_TENANT).await.unwrap();
        all.into_iter()
            .find(|mailbox| address.starts_with(&mailbox.account))
            .unwrap()
    }

    async fn deliver(&self, to: &str, email: &str) {
        let (mailbox, raw) = (self.mailbox(to).await, email.replace('\n', "\r\n"));
        let result = ingest(&self.0.state, &mailbox, (to, "relay@example.net"), raw.as_bytes()).await;
        assert_eq!(result, IngestResult::Accepted, "{email}");
    }

    async fn get(&self, path: &str, field: &str) -> Vec<Value> {
        self.0.get(path, &supervisor()).await.ok()[field]
            .as_array()
            .unwrap()
            .clone()
    }

    /// Returns the matching conversations, oldest first.
    async fn list(&self, filter: &str) -> Vec<Value> {
        let mut all = self
            .get(&format!("/v1/conversations?limit=200&{filter}"), "conversations")
            .await;
        all.sort_by_key(|conversation| conversation["number"].as_u64());
        all
    }

    async fn open(&self) -> Vec<Value> {
        self.list("status=open").await
    }

    async fn quarantined(&self) -> Vec<Value> {
        self.list("status=resolved&quarantine=true").await
    }

    async fn entries(&self, conversation: &Value, kind: &str) -> Vec<Value> {
        let all = self.get(&format!("{}/entries", path(conversation)), "entries").await;
        all.iter()
            .map(|entry| entry["content"].clone())
            .filter(|content| content["kind"] == kind)
            .collect()
    }

    async fn update(&self, conversation: &Value, update: Value) {
        self.0
            .call("PATCH", &path(conversation), &supervisor(), update)
            .await
            .ok();
    }

    /// Delivers [`QUESTION`], answers it and resolves the conversation. Also returns the tag of the answer.
    async fn answered(&self) -> (Value, Tag) {
        self.deliver(SUPPORT, QUESTION).await;
        let conversation = self.open().await.remove(0);
        let (to, cc) = (
            json!([{"address": "ann@example.org"}]),
            json!([{"address": "bob@example.org"}]),
        );
        let reply = json!({"mode": "reply", "to": to, "cc": cc, "body": {"text": "Sorry."}});
        self.0
            .post(&format!("{}/emails", path(&conversation)), &supervisor(), reply)
            .await
            .ok();
        self.update(&conversation, json!({"status": "resolved"})).await;
        let tag = Tag {
            conversation: conversation["conversation"].as_str().unwrap().parse().unwrap(),
            seq: self.entries(&conversation, "email").await.last().unwrap()["of"].as_u64(),
            side: None,
            salt: 0,
        };
        (conversation, tag)
    }
}

fn path(conversation: &Value) -> String {
    format!("/v1/conversations/{}", conversation["conversation"].as_str().unwrap())
}

fn report(action: &str, recipient: &str) -> String {
    format!(
        "From: MAILER-DAEMON@mx.example\nContent-Type: multipart/report; boundary=b\n\n\
         --b\nContent-Type: message/delivery-status\n\nReporting-MTA: dns; mx.example\n\n\
         Final-Recipient: rfc822; {recipient}\nAction: {action}\nDiagnostic-Code: smtp; no room\n\n--b--\n"
    )
}

#[tokio::test]
async fn quarantined_email_is_counted_released_and_dismissed() {
    let desk = Desk::new().await;
    let unknown = Tag {
        conversation: ConversationId(7),
        seq: Some(3),
        side: None,
        salt: 0,
    };
    for header in [
        "X-Spam-Flag: YES",
        "X-Kaiwa-Mailbox: support@shop.example",
        "Auto-Submitted: auto-replied",
    ] {
        desk.deliver(SUPPORT, &format!("{header}\n{QUESTION} {header}")).await;
    }
    desk.deliver(&unknown.address(SUPPORT).unwrap(), &report("failed", "ann@example.org"))
        .await;
    desk.deliver(SUPPORT, "\n").await;
    desk.0
        .resource("blocklist", "eve", json!({"email": "eve@example.org"}))
        .await
        .ok();
    let (mailbox, headers) = (desk.mailbox(SUPPORT).await, b"From: eve@example.org\r\n\r\n");
    let result = quarantine_unimported(&desk.0.state, &mailbox, headers, QuarantineReason::Blocked, "blocked").await;
    assert_eq!(result, IngestResult::Accepted);

    let held = desk.quarantined().await;
    let reasons: Vec<Value> = held.iter().map(|one| one["quarantine"].clone()).collect();
    assert_eq!(
        reasons,
        [
            "spam",
            "loop",
            "auto_reply",
            "unmatched_report",
            "unparseable",
            "blocked"
        ]
    );
    assert!(desk.list("status=open,resolved").await.is_empty());
    assert_eq!(desk.entries(&held[0], "file").await[0]["name"], "mail.eml");

    desk.update(&held[0], json!({"status": "open"})).await;
    desk.update(&held[1], json!({"spam": true})).await;
    assert_eq!(desk.open().await[0]["phase"], "waiting");
    let views = desk.get("/v1/views", "views").await;
    assert_eq!(
        views.iter().find(|view| view["name"] == "Quarantine").unwrap()["count"],
        4
    );
}

#[tokio::test]
async fn an_email_is_identified_by_its_content_and_its_mailbox() {
    let desk = Desk::new().await;
    for (to, email, conversations) in [
        (SUPPORT, QUESTION.to_owned(), 1),
        (SUPPORT, format!("Received: by mx2\n{AUTHENTICATED}{QUESTION}"), 1),
        (SUPPORT, format!("{AUTHENTICATED}{QUESTION} again"), 2),
        (BILLING, format!("{AUTHENTICATED}{QUESTION} again"), 3),
    ] {
        desk.deliver(to, &email).await;
        assert_eq!(desk.open().await.len(), conversations, "{to} {email}");
    }
    for conversation in desk.open().await {
        assert_eq!(desk.entries(&conversation, "file").await.len(), 1);
    }
}

#[tokio::test]
async fn a_flood_is_quarantined_unless_it_comes_from_a_form() {
    let desk = Desk::new().await;
    for number in 0..=OPEN_PER_EMAIL_SENDER_MAX {
        desk.deliver(SUPPORT, &format!("{QUESTION} {number}")).await;
        desk.deliver(
            SUPPORT,
            &format!("{AUTHENTICATED}From: noreply@example.org\nSubject: Form\n\n{number}"),
        )
        .await;
    }
    assert_eq!(desk.open().await.len(), 2 * OPEN_PER_EMAIL_SENDER_MAX + 1);
    assert_eq!(desk.quarantined().await[0]["quarantine"], "flood");
}

#[tokio::test]
async fn a_forward_by_staff_has_an_unverified_requester() {
    let desk = Desk::new().await;
    let forward = "From: mia@shop.example\nTo: returns@shop.example\nSubject: Fwd: Lid\n\n\
        ---------- Forwarded message ---------\nFrom: Ida <ida@example.net>\nSubject: Lid\n\nHello";
    desk.deliver(SUPPORT, forward).await;
    let conversation = desk.open().await.remove(0);
    assert_eq!(
        conversation["customer"],
        "unverified:email:mia@shop.example,ida@example.net"
    );
    assert_eq!(conversation["attributes"]["recipient"], "returns@shop.example");
    assert_eq!(
        desk.entries(&conversation, "email").await[0]["from"]["address"],
        "mia@shop.example"
    );
}

#[tokio::test]
async fn only_a_failure_reopens_and_it_names_a_copied_recipient() {
    let desk = Desk::new().await;
    let (conversation, tag) = desk.answered().await;
    let to = tag.address(SUPPORT).unwrap();
    desk.deliver(&to, &report("delayed", "ann@example.org")).await;
    desk.deliver(&to, "From: ann@example.org\nAuto-Submitted: auto-replied\n\nAway")
        .await;
    assert!(desk.open().await.is_empty() && desk.quarantined().await.is_empty());
    assert_eq!(
        desk.entries(&conversation, "message").await.last().unwrap()["body"]["text"],
        "Away"
    );

    for recipient in ["bob@example.org", "bob@example.org", "ann@forwarded.example"] {
        desk.deliver(&to, &report("failed", recipient)).await;
    }
    let failures = desk.entries(&conversation, "undelivered").await;
    let reasons: Vec<Value> = failures.iter().map(|failure| failure["why"].clone()).collect();
    assert_eq!(reasons, ["bob@example.org: no room", "no room"]);
    assert_eq!(desk.open().await.len(), 1);
}

#[tokio::test]
async fn a_side_reply_is_for_staff_even_if_the_customer_sends_it() {
    let desk = Desk::new().await;
    let (conversation, tag) = desk.answered().await;
    for (id, conversations) in [(tag.conversation, 1), (ConversationId(7), 2)] {
        let parent = message_id(id, tag.seq.unwrap(), tag.seq, 0, SUPPORT);
        desk.deliver(
            SUPPORT,
            &format!("From: ann@example.org\nIn-Reply-To: {parent}\n\n4 EUR"),
        )
        .await;
        assert_eq!(desk.open().await.len(), conversations);
    }
    assert_eq!(
        desk.entries(&conversation, "email").await.last().unwrap()["side"].as_u64(),
        tag.seq
    );
    for kind in ["message", "file"] {
        assert_eq!(
            desk.entries(&conversation, kind).await.last().unwrap()["author"]["role"],
            "third_party"
        );
    }
}
