//! Tests of who sees the events of a messaging service, and of their redaction.

use protocol::frames::Text;
use routing::command::Command;
use routing::conversation::channels::ChannelAddress;
use routing::conversation::chat::{ChatEventKind, ChatInput, RecordChatEvent};
use routing::ids::{Channel, ConversationId, CustomerId, Seq};
use routing::settings::Classification;
use serde_json::{Value, json};
use testing::{OWN_TENANT, QUEUE, TestNode, customer, supervisor};

use super::{MARKER, everything, redact};

fn from() -> ChannelAddress {
    ChannelAddress {
        account: "line".into(),
        address: "U1".into(),
    }
}

fn input(action: Value, target: Option<u64>) -> ChatInput {
    ChatInput {
        target,
        details: Some(json!({"action": action}).to_string()),
        ..ChatInput::default()
    }
}

/// Adds a message with the provider's ID `provider` to Ann's conversation.
fn receive(rig: &TestNode, provider: u64, text: &str, message: Value, target: Option<u64>) -> Seq {
    let command = Command::ReceiveMessage {
        from: from(),
        claim: None,
        provider,
        thread: None,
        continues_recent: true,
        is_opt_out: false,
        conversation: ConversationId(1),
        channel: Channel("web_chat".to_owned()),
        customer: CustomerId("ann".to_owned()),
        attributes: Default::default(),
        classification: Classification {
            queues: vec![QUEUE],
            ..Classification::default()
        },
        body: Text::plain(text).into(),
        chat: Some(Box::new(input(json!({"type": "message", "message": message}), target))),
    };
    rig.run(OWN_TENANT, command).seq.unwrap()
}

fn record(rig: &TestNode, provider: u64, action: Value, target: Option<u64>) -> Seq {
    let request = RecordChatEvent {
        from: from(),
        provider,
        customer: CustomerId("ann".to_owned()),
        conversation: None,
        fallback: None,
        kind: ChatEventKind::Other,
        attributes: Default::default(),
        input: input(action, target),
    };
    rig.run(OWN_TENANT, Command::RecordChatEvent(Box::new(request)))
        .seq
        .unwrap()
}

#[tokio::test]
async fn redacting_a_message_cleans_its_details_edits_and_quotes() {
    for (request, keeps_rest) in [(json!({}), false), (json!({"substrings": [MARKER]}), true)] {
        let rig = crate::tests::rig().await;
        let path = format!("/v1/conversations/{}", rig.waiting_conversation().await);
        let form = json!({"items": [{"type": "form", "fields": [{"label": "Code", "value": MARKER}]}]});
        let seq = receive(&rig, 1, &format!("[form]\nCode: {MARKER}"), form, None);
        let edit = json!({"type": "edit", "target": "1", "message": {"text": format!("{MARKER} for the teapot")}});
        record(&rig, 2, edit, Some(1));
        receive(
            &rig,
            3,
            "This",
            json!({"text": "This", "quote": {"text": MARKER}}),
            Some(1),
        );
        assert!(everything(&rig, &path).await.contains(MARKER));

        redact(&rig, &path, seq, request).await.ok();
        let all = everything(&rig, &path).await;
        assert!(!all.contains(MARKER), "{all}");
        assert_eq!(all.contains("teapot"), keeps_rest, "{all}");
    }
}

#[tokio::test]
async fn an_echo_is_searchable_exported_for_staff_only_and_redactable() {
    let rig = crate::tests::rig().await;
    let id = rig.waiting_conversation().await;
    let path = format!("/v1/conversations/{id}");
    receive(&rig, 1, "Hello", json!({"text": "Hello"}), None);
    let seq = record(&rig, 2, json!({"type": "echo", "message": {"text": MARKER}}), None);
    for read in ["entries", "export", "export?format=text"] {
        let path = format!("{path}/{read}");
        assert!(rig.get(&path, &supervisor()).await.text.contains(MARKER), "{read}");
        let shown = rig.get(&path, &customer("ann")).await.text;
        assert!(shown.contains("Hello") && !shown.contains(MARKER), "{shown}");
    }
    let found = rig.get(&format!("/v1/search?text={MARKER}"), &supervisor()).await.text;
    assert!(found.contains(&id), "{found}");

    redact(&rig, &path, seq, json!({})).await.ok();
    let all = everything(&rig, &path).await;
    assert!(!all.contains(MARKER), "{all}");
}
