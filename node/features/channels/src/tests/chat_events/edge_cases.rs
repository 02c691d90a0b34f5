//! Tests of chats whose addresses change, and of events that meet redactions, the archive or full storage.

use protocol::access::Identity;
use protocol::frames::Text;
use protocol::messaging::{ChatSegment, NoticeKind};
use routing::command::Redaction;
use routing::conversation::channels::{ChannelAddress, DeliveryState};
use routing::event::{Entry, EntryKind};
use routing::platform::quotas::StateQuotas;

use super::*;
use crate::inbound::redaction::{Removal, redact_copies};

const OTHER_NUMBER: &str = "447700900456";
const OTHER_ALIAS: &str = "GB.4400000002";

impl Shop {
    async fn happens(&self, id: &str, chat: Chat, action: ChatAction) {
        self.store(Event::Chat(event(id, chat, action))).await;
    }

    async fn entry(&self, content: &Value) -> Entry {
        let (conversation, seq) = (self.id().await, content["seq"].as_u64().unwrap());
        let found = self
            .node
            .state
            .query(OWN_TENANT, query::EntryVersion { conversation, seq });
        found.await.unwrap().unwrap().0
    }

    /// Resolves the only conversation, and archives it `days` later.
    async fn archive_after(&self, days: u64) {
        self.resolve().await;
        self.node.node.began_ms.fetch_add(days * 86_400_000, Ordering::Relaxed);
        assert_eq!(self.node.archive_now().await.len(), 1);
        self.node.clear_archive_cache();
    }
}

fn echo() -> ChatAction {
    let message = ChatMessage::text("Tomorrow");
    ChatAction::Echo { message }
}

fn address_change() -> ChatAction {
    ChatAction::Notice {
        kind: NoticeKind::AddressChanged,
        detail: None,
    }
}

#[tokio::test]
async fn a_reply_context_serves_only_its_own_address() {
    let shop = Shop::new().await;
    let mut first = event("a", chat(ANA, &[]), hello());
    first.reply_context = Some("thread".to_owned());
    shop.store(Event::Chat(first)).await;
    let own = shop.reach().await;
    let other = ChannelAddress {
        address: OTHER_NUMBER.into(),
        ..own.clone()
    };
    for (recipient, expected) in [(own, Some("thread")), (other, None)] {
        let last = last_inbound(&shop.node.state, OWN_TENANT, shop.id().await, &recipient).await;
        assert_eq!(last.unwrap().unwrap().reply_context.as_deref(), expected);
    }
}

#[tokio::test]
async fn replies_follow_an_address_change() {
    let shop = Shop::new().await;
    let second = "447700900789";
    shop.happens("a", chat(ANA, &[second]), hello()).await;
    shop.happens("b", chat("447700900999", &[second]), address_change())
        .await;
    assert_eq!(*shop.reach().await.address, format!("+{ANA}"), "another chat has moved");
    shop.happens("c", chat(OTHER_NUMBER, &[ANA]), address_change()).await;
    assert_eq!(*shop.reach().await.address, format!("+{OTHER_NUMBER}"));
}

#[tokio::test]
async fn a_new_user_id_in_an_address_change_keeps_the_contact() {
    let shop = Shop::new().await;
    shop.happens("a", chat(ANA, &[ALIAS]), hello()).await;
    shop.happens("b", chat(ANA, &[OTHER_ALIAS]), address_change()).await;
    shop.happens("c", chat(ANA, &[OTHER_ALIAS]), hello()).await;
    assert_eq!(shop.entries("message").await.len(), 2);
}

#[tokio::test]
async fn a_recycled_number_gets_a_contact_of_its_own() {
    let shop = Shop::new().await;
    shop.happens("a", chat(ANA, &[ALIAS]), hello()).await;
    for id in ["b", "c"] {
        shop.happens(id, chat(ANA, &[OTHER_ALIAS]), hello()).await;
    }
    let all = shop.conversations().await;
    let customers: Vec<&str> = all.iter().map(|one| one["customer"].as_str().unwrap()).collect();
    assert_eq!(
        customers,
        [
            format!("channel:whatsapp:+{ANA}"),
            format!("channel:whatsapp:{OTHER_ALIAS}")
        ]
    );
    let contact = query::Contact(routing::ids::CustomerId(customers[0].to_owned()));
    let profile = shop.node.state.query(OWN_TENANT, contact).await.unwrap().unwrap();
    assert!(profile.addresses_on("whatsapp").all(|address| address != OTHER_ALIAS));
}

#[tokio::test]
async fn an_outbound_start_prefers_the_latest_of_several_addresses() {
    let shop = Shop::new().await;
    shop.happens("a", chat(OTHER_NUMBER, &[ANA]), hello()).await;
    shop.resolve().await;
    let mut start = json!({
        "channel": "whatsapp",
        "customer": shop.only().await["customer"],
        "to": {"account": "outlet"},
        "message": {"text": "It is ready."},
    });
    let refused = shop.node.post("/v1/conversations", &supervisor(), start.clone()).await;
    assert_eq!(refused.problem(), (422, "ambiguous_address"));
    start["to"]["account"] = json!("shop");
    let started = shop.node.post("/v1/conversations", &supervisor(), start).await.ok();
    let id = started["receipt"]["conversation"].as_str().unwrap().parse().unwrap();
    let reach = shop.node.state.query(OWN_TENANT, query::ReplyAddress(id)).await;
    assert_eq!(*reach.unwrap().unwrap().address, format!("+{OTHER_NUMBER}"));
}

#[tokio::test]
async fn an_accepted_part_is_recognized_but_settles_nothing() {
    let shop = Shop::new().await;
    shop.happens("a", chat(ANA, &[]), hello()).await;
    let (conversation, seq) = (shop.id().await, shop.reply(None).await);
    let record = |status| {
        let sent = SentMessage::Entry { conversation, seq };
        shop.node.run(OWN_TENANT, Command::UpdateDelivery { sent, status });
    };
    let progress = || {
        let state = shop.node.node.state.read();
        let tenant = state.tenant(OWN_TENANT).unwrap();
        let is_delivered = tenant
            .conversation(conversation)
            .unwrap()
            .read
            .contains(&(Reader::Device, seq));
        (
            matches!(tenant.route(conversation, seq), DeliveryState::Unsent(_)),
            is_delivered,
        )
    };
    record(DeliveryStatus::PartAccepted(provider_id("shop", "part 1")));
    shop.happens("part 1", chat(ANA, &[]), echo()).await;
    assert!(shop.entries("channel_event").await.is_empty());
    shop.store(Event::Status(StatusUpdate {
        account: None,
        chat: chat(ANA, &[]),
        target: StatusTarget::Message("part 1".to_owned()),
        status: ReportedStatus::Delivered,
    }))
    .await;
    assert_eq!(progress(), (true, false));
    record(DeliveryStatus::Accepted(Some(provider_id("shop", "part 2"))));
    assert_eq!(progress(), (false, true));
}

#[tokio::test]
async fn an_echo_skips_a_conversation_that_ended_long_ago() {
    let shop = Shop::new().await;
    shop.happens("a", chat(ANA, &[]), hello()).await;
    shop.archive_after(90).await;
    for id in ["e", "e", "f"] {
        shop.happens(id, chat(ANA, &[]), echo()).await;
    }
    assert_eq!(shop.conversations().await.len(), 2);
}

#[tokio::test]
async fn an_archive_outage_delays_only_edits_and_deletions() {
    let shop = Shop::new().await;
    shop.happens("a", chat(ANA, &[ALIAS]), hello()).await;
    shop.archive_after(90).await;
    let (state, archive) = (&shop.node.state, shop.node.archive());
    archive.is_down.store(true, Ordering::Relaxed);
    shop.happens("e", chat(ANA, &[ALIAS]), echo()).await;

    let reads = archive.reads.load(Ordering::Relaxed);
    shop.happens("b", chat(ANA, &[ALIAS]), hello()).await;
    assert_eq!(
        archive.reads.load(Ordering::Relaxed),
        reads,
        "a message needs no archive"
    );

    let active = active_channel(state, OWN_TENANT, "shop").await.unwrap();
    let edit = ChatAction::Edit {
        target: "a".to_owned(),
        message: ChatMessage::text("Hello again"),
    };
    for action in [edit, ChatAction::Deletion { target: "a".to_owned() }] {
        let event = Event::Chat(event("d", chat(ANA, &[]), action));
        let result = store_event(state, OWN_TENANT, "shop", &active, event).await;
        assert_eq!(result.unwrap_err().code, "archive_unavailable");
    }
}

#[tokio::test]
async fn late_segments_are_joined_once() {
    let shop = Shop::new().await;
    // Reference 8 stays incomplete, `d` is redelivered, the carrier repeats `a` as `c`, and reference 7 is reused.
    for (id, reference, number, text) in [
        ("a", 7, 2, "is late"),
        ("b", 8, 1, "Another "),
        ("d", 7, 1, "My order "),
        ("d", 7, 1, "My order "),
        ("c", 7, 2, "is late"),
        ("e", 7, 1, "It has arr"),
        ("f", 7, 2, "ived"),
    ] {
        let segment = ChatSegment {
            reference,
            number,
            count: 2,
        };
        let message = ChatMessage {
            segment: Some(segment),
            ..ChatMessage::text(segment.label() + text)
        };
        shop.happens(id, chat(ANA, &[]), ChatAction::Message { message }).await;
    }
    let messages = shop.entries("message").await;
    let texts = messages.iter().map(|message| message["body"]["text"].as_str().unwrap());
    let (segments, whole): (Vec<_>, Vec<_>) = texts.partition(|text| text.starts_with("[Part"));
    assert_eq!(
        (segments.len(), whole),
        (
            6,
            vec![
                "[Joined from 2 parts] My order is late",
                "[Joined from 2 parts] It has arrived"
            ]
        )
    );
}

#[tokio::test]
async fn an_event_without_a_conversation_is_shown_on_the_account() {
    let shop = Shop::new().await;
    shop.happens("d", chat(ANA, &[]), ChatAction::Deletion { target: "a".to_owned() })
        .await;
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/messaging-accounts/shop");
    let account = shop.node.admin("GET", &path, None).await.ok();
    assert_eq!(account["health"]["problems"][0]["code"], "unmatched_event");
    assert!(shop.conversations().await.is_empty());
}

#[tokio::test]
async fn a_redelivery_is_recognized_after_a_merge_and_an_eviction() {
    let shop = Shop::new().await;
    shop.happens("a", chat(ANA, &[]), hello()).await;
    let merge = json!({"merged_id": shop.only().await["customer"]});
    shop.node
        .post("/v1/contacts/ana/merge", &supervisor(), merge)
        .await
        .ok();
    shop.archive_after(0).await;
    shop.happens("a", chat(ANA, &[]), hello()).await;
    assert_eq!(shop.only().await["status"], "resolved");
    assert_eq!(shop.entries("message").await.len(), 1);
}

#[tokio::test]
async fn the_report_of_a_redaction_keeps_no_text_of_an_event() {
    let shop = Shop::new().await;
    shop.happens("e", chat(ANA, &[]), echo()).await;
    let entry = shop.entry(&shop.entries("channel_event").await[0]).await;
    let EntryKind::ChannelEvent(event) = &entry.kind else {
        panic!("{entry:?}");
    };
    let redaction = Redaction {
        conversation: entry.conversation,
        seq: entry.seq,
        expected: None,
        prev_for_customer: entry.prev_for_customer,
        at_ms: entry.at_ms,
        kind: Removal::Whole.apply(event),
        body: Text::plain("[redacted]morrow").into(),
        attributes: Default::default(),
        by: Principal::Admin("root".to_owned()),
    };
    shop.node.run(OWN_TENANT, Command::Redact(Box::new(redaction)));
    assert_eq!(shop.entries("redacted").await.len(), 1);
    assert!(!shop.transcript().await.contains("morrow"));
}

#[tokio::test]
async fn an_edit_does_not_bring_back_a_redacted_file() {
    for redacted in ["file", "message"] {
        let shop = Shop::new().await;
        shop.receive(json!([message("a", "image", json!({"id": "71717"}))]))
            .await;
        let details = shop.entries("channel_event").await.remove(0);
        shop.download(&details).await;
        let entry = shop.entry(&shop.entries(redacted).await[0]).await;
        let staff = Identity::operator(OWN_TENANT, "root");
        redact_copies(&shop.node.state, &staff, &entry, Removal::Whole)
            .await
            .unwrap();

        let message = serde_json::from_value(details["action"]["message"].clone()).unwrap();
        let target = "a".to_owned();
        shop.happens("e", chat(ANA, &[]), ChatAction::Edit { target, message })
            .await;
        assert_eq!(shop.entries("channel_event").await[1]["files"], json!([]), "{redacted}");
    }
}

#[tokio::test]
async fn a_download_waits_long_while_storage_is_full() {
    let shop = Shop::new().await;
    let quotas = StateQuotas {
        file_bytes: Some(1),
        ..StateQuotas::default()
    };
    shop.node.run(OWN_TENANT, Command::SetQuotas { quotas });
    shop.receive(json!([message("a", "image", json!({"id": "71717"}))]))
        .await;
    let delay = shop.download(&shop.entries("channel_event").await[0]).await;
    assert_eq!(delay, Some(Duration::from_secs(1_800)));
}

#[tokio::test]
async fn a_long_text_is_stored_whole_and_deleted_whole() {
    let (shop, text) = (Shop::new().await, "あ".repeat(25_000) + "END");
    for _ in 0..2 {
        let message = ChatMessage::text(text.as_str());
        shop.happens("a", chat(ANA, &[]), ChatAction::Message { message }).await;
    }
    let messages = shop.entries("message").await;
    let stored = String::from_iter(messages.iter().map(|message| message["body"]["text"].as_str().unwrap()));
    assert!(stored == text, "{} of {} bytes", stored.len(), text.len());

    shop.happens("d", chat(ANA, &[]), ChatAction::Deletion { target: "a".to_owned() })
        .await;
    assert!(!shop.transcript().await.contains('あ'));
}

#[tokio::test]
async fn a_deletion_that_overtakes_its_message_is_applied() {
    let shop = Shop::new().await;
    shop.happens("a", chat(ANA, &[]), hello()).await;
    shop.happens("d", chat(ANA, &[]), ChatAction::Deletion { target: "b".to_owned() })
        .await;
    for (id, text) in [("b", "Wrong chat"), ("c", "Sorry")] {
        let mut late = event(
            id,
            chat(ANA, &[]),
            ChatAction::Message {
                message: ChatMessage::text(text),
            },
        );
        late.at_ms = Some(now_ms() - 5_000);
        shop.store(Event::Chat(late)).await;
    }
    let transcript = shop.transcript().await;
    assert!(
        transcript.contains("Sorry") && !transcript.contains("Wrong chat"),
        "{transcript}"
    );
}
