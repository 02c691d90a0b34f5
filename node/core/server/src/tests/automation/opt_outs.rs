use protocol::conversation::Text;
use routing::command::{Command, Value};
use routing::conversation::channels::{CAMPAIGN, ChannelAddress};
use routing::ids::{Channel, ConversationId, CustomerId};
use routing::settings::Classification;
use serde_json::json;
use testing::{OWN_TENANT, QUEUE};

use super::{note, put_rule, settle, stats};
use crate::tests::inbox::staffed_rig;

#[tokio::test]
async fn an_opt_out_from_a_campaign_triggers_no_rule() {
    let rig = staffed_rig().await;
    put_rule(&rig, "seen", json!({"type": "message_received"}), json!([note("Seen")])).await;
    let (channel, customer) = (Channel("sms".to_owned()), CustomerId("ann".to_owned()));
    let address = ChannelAddress {
        account: "sms".into(),
        address: "+15550100".into(),
    };
    let conversation = ConversationId(1);
    let campaign = Command::BeginOutbound {
        to: address.clone(),
        conversation,
        channel: channel.clone(),
        customer: customer.clone(),
        attributes: [(CAMPAIGN.to_owned(), Value::Text("spring".to_owned()))].into(),
        queue: QUEUE,
        body: Text::plain("Spring sale").into(),
        reply_window_ms: 3_600_000,
        pace_ms: 0,
    };
    rig.run(OWN_TENANT, campaign);
    for (text, runs) in [("STOP", 0_u8), ("One more question", 1)] {
        let reply = Command::ReceiveMessage {
            chat: None,
            from: address.clone(),
            claim: None,
            provider: runs.into(),
            thread: Some(conversation),
            continues_recent: true,
            is_opt_out: text == "STOP",
            conversation: ConversationId(2),
            channel: channel.clone(),
            customer: customer.clone(),
            attributes: Default::default(),
            classification: Classification {
                queues: vec![QUEUE],
                ..Classification::default()
            },
            body: Text::plain(text).into(),
        };
        rig.run(OWN_TENANT, reply);
        settle(&rig).await;
        assert_eq!(stats(&rig).await["runs"], runs, "{text}");
    }
}
