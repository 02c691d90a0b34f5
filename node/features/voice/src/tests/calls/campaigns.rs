//! Tests of what call campaigns reveal about contacts.

use protocol::access::Permission;
use routing::command::{Command, Principal};
use routing::conversation::verification::VerificationSource;
use routing::ids::{Channel, CustomerId};
use routing::platform::contacts::ContactUpdate;
use serde_json::json;
use testing::{OWN_TENANT, QUEUE, TestNode, agent, supervisor};

use super::{line, rig, secret, set};

const CAMPAIGN: &str = "/v1/call-campaigns/renewals";
const NUMBER: &str = "+819011110001";

fn add_number(rig: &TestNode, customer: &str, source: VerificationSource) {
    let address = ContactUpdate::Address {
        channel: Channel("voice".to_owned()),
        address: NUMBER.to_owned(),
        theirs: true,
        source,
    };
    let updates = vec![(CustomerId(customer.to_owned()), address)];
    let by = Principal::Admin("ops".to_owned());
    rig.run(OWN_TENANT, Command::UpdateContacts { updates, by });
}

/// Returns a node with a ready bridge, and a campaign that lists the number of the contact `ann`.
async fn campaign_rig() -> TestNode {
    let rig = rig().await;
    let mut settings = line("main");
    settings["outbound"] = json!({"caller_id": "+81312340000"});
    set(&rig, "resources/voice_line/main", settings).await;
    let campaign = json!({"title": "Renewals", "line": "main", "queue": QUEUE});
    set(&rig, "resources/call_campaign/renewals", campaign).await;
    add_number(&rig, "ann", VerificationSource::Api);
    let key = rig.api_key(&[Permission::CampaignsSend]).await;
    let contacts = json!({"contacts": [{"number": NUMBER, "values": {"Plan": "Gold"}}, {"number": "+819011110002"}]});
    rig.post(&format!("{CAMPAIGN}/contacts"), &key, contacts).await.ok();

    let mut heartbeat = call_control::BridgeHeartbeat::default();
    (heartbeat.status.name, heartbeat.status.instance) = ("bridge".to_owned(), "a".to_owned());
    (heartbeat.status.checks.kamailio, heartbeat.status.checks.rtpengine) = (Some(true), Some(true));
    let path = format!("/v1/voice-lines/{OWN_TENANT}/main/heartbeat");
    rig.post(&path, &secret("main"), json!(heartbeat)).await.ok();
    rig
}

#[tokio::test]
async fn campaign_call_belongs_only_to_a_contact_in_the_agents_scope() {
    for is_in_scope in [false, true] {
        let (rig, aiko) = (campaign_rig().await, agent("aiko"));
        if is_in_scope {
            rig.waiting_conversation().await;
        }
        let next = rig.post(&format!("{CAMPAIGN}/next"), &aiko, json!({})).await.ok();
        let path = format!("{CAMPAIGN}/contacts/{}/call", next["contact"]["id"].as_str().unwrap());
        let call = rig.post(&path, &aiko, json!({})).await.ok();
        let path = format!("/v1/conversations/{}", call["conversation"].as_str().unwrap());
        assert_eq!(rig.get(&path, &aiko).await.ok()["customer"] == "ann", is_in_scope);
        assert_eq!(rig.get("/v1/contacts/ann", &aiko).await.status == 200, is_in_scope);
    }
}

#[tokio::test]
async fn contact_export_has_the_list_entries_of_verified_numbers() {
    let rig = campaign_rig().await;
    rig.post("/v1/do-not-call", &supervisor(), json!({"numbers": [NUMBER]}))
        .await
        .ok();
    let export = rig.get("/v1/contacts/ann/export", &supervisor()).await.ok();
    let [listed, excluded] = &export["records"].as_array().unwrap()[..] else {
        panic!("{export}")
    };
    assert_eq!(listed["data"]["campaign"], "renewals");
    assert_eq!(listed["data"]["contact"]["values"]["Plan"], "Gold");
    assert_eq!(excluded["kind"], "do_not_call");

    add_number(&rig, "eve", VerificationSource::Customer);
    let export = rig.get("/v1/contacts/eve/export", &supervisor()).await.ok();
    assert_eq!(export["records"], json!([]));
}
