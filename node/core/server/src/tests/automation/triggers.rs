//! Tests of which authors and kinds of entries trigger rules.

use protocol::conversation::Text;
use routing::command::{Author, Command, Principal};
use routing::conversation::channels::ChannelAddress;
use routing::conversation::chat::ChatInput;
use routing::conversation::files::{Blob, FileRole, SmallFile};
use routing::ids::{Channel, ConversationId, CustomerId, FileId};
use routing::settings::Classification;
use testing::{QUEUE, agent};

use super::*;
use crate::tests::rig;

#[tokio::test]
async fn files_and_supervisors_trigger_rules() {
    let rig = rig().await;
    let (id, _) = rig.assigned_conversation().await;
    for trigger in ["message_received", "agent_replied"] {
        put_rule(&rig, trigger, json!({"type": trigger}), json!([note(trigger)])).await;
    }
    let upload = format!("/v1/conversations/{id}/files?name=receipt.txt");
    for sender in [customer("ann"), agent("aiko")] {
        rig.post(&upload, &sender, json!("Receipt")).await.ok();
    }
    let reply = Command::PostMessage {
        conversation: id.parse().unwrap(),
        author: Author::Supervisor(Principal::Agent(testing::SUE)),
        body: Text::plain("Thank you").into(),
    };
    rig.run(OWN_TENANT, reply);
    settle(&rig).await;
    assert_eq!(
        notes(&rig, &id).await,
        ["message_received", "agent_replied", "agent_replied"]
    );
}

#[tokio::test]
async fn a_message_with_attachments_triggers_a_rule_once() {
    let rig = rig().await;
    put_rule(&rig, "seen", json!({"type": "message_received"}), json!([note("Seen")])).await;
    let (conversation, customer) = (ConversationId(1), CustomerId("ann".to_owned()));
    let files = [FileId(1), FileId(2)];
    let input = ChatInput {
        details: Some("{}".to_owned()),
        files: files.to_vec(),
        at_ms: None,
        target: None,
        reply_context: None,
    };
    let message = Command::ReceiveMessage {
        chat: Some(Box::new(input)),
        from: ChannelAddress {
            account: "sms".into(),
            address: "+15550100".into(),
        },
        claim: None,
        provider: 1_u8.into(),
        thread: None,
        continues_recent: true,
        is_opt_out: false,
        conversation,
        channel: Channel("sms".to_owned()),
        customer: customer.clone(),
        attributes: Default::default(),
        classification: Classification {
            queues: vec![QUEUE],
            ..Classification::default()
        },
        body: Text::plain("Two photos").into(),
    };
    rig.run(OWN_TENANT, message);
    for file in files {
        let photo = SmallFile {
            file,
            conversation,
            by: Principal::Customer(customer.clone()),
            name: "photo.png".to_owned(),
            media_type: "image/png".to_owned(),
            sha256: [0; 32],
            role: FileRole::Download,
            content: Blob(vec![1].into()),
        };
        rig.run(OWN_TENANT, Command::StoreFile(Box::new(photo)));
    }
    settle(&rig).await;
    assert_eq!(stats(&rig).await["runs"], 1);
}

#[tokio::test]
async fn an_outbound_conversation_is_not_acknowledged() {
    let rig = rig().await;
    let actions = json!([{"type": "reply", "text": "We got it."}, note("New")]);
    let rule = definition(json!({"type": "conversation_created"}), json!([]), actions);
    rig.resource("automation_rule", "rule", rule.clone()).await.ok();
    let inbound = rig.waiting_conversation().await;
    let start = json!({"customer": "kai", "message": {"text": "It is ready."}});
    let started = rig.post("/v1/conversations", &supervisor(), start).await.ok();
    let outbound = started["receipt"]["conversation"].as_str().unwrap();
    settle(&rig).await;
    let tried = dry_run(&rig, rule).await.ok();
    for (id, text, actions) in [(inbound.as_str(), "We got it.", 2), (outbound, "It is ready.", 1)] {
        assert_eq!(entries(&rig, id, "message", "/body/text").await, [text]);
        assert_eq!(notes(&rig, id).await, ["New"]);
        let mut matches = tried["matches"].as_array().unwrap().iter();
        let found = matches.find(|one| one["conversation"] == id).unwrap();
        assert_eq!(found["actions"].as_array().unwrap().len(), actions);
    }
}
