//! Tests of how a node handles call reports from the SIP bridge, and of access control for calls. Tests with real SIP
//! phones are in `node/acceptance/voice`.

mod audio;
mod campaigns;

use std::sync::atomic::Ordering;

use axum::routing::post;
use axum::{Json, Router};
use serde_json::{Value, json};
use testing::{AIKO, OTHER_TENANT, OWN_TENANT, TestNode, TestResponse, agent, customer, supervisor};

async fn set(rig: &TestNode, path: &str, body: Value) {
    rig.admin("PUT", &format!("/v1/admin/tenants/{OWN_TENANT}/{path}"), Some(body))
        .await
        .ok();
}

fn secret(line: &str) -> String {
    format!("the secret of the line {line}")
}

fn line(secret: &str) -> Value {
    json!({"secret": secret, "country": "81", "bridge_url": "http://127.0.0.1:9", "allowed_destinations": ["+8190"]})
}

/// Returns a test node with the voice lines `main` and `other`, each with its own secret. The agent `aiko` is
/// signed in and can take calls.
async fn rig() -> TestNode {
    let rig = crate::tests::rig().await;
    for name in ["main", "other"] {
        set(
            &rig,
            &format!("resources/secret/{name}"),
            json!({"value": secret(name)}),
        )
        .await;
        set(&rig, &format!("resources/voice_line/{name}"), line(name)).await;
    }
    let mut aiko = rig.get("/v1/me", &agent("aiko")).await.ok()["agent"]["settings"].take();
    aiko["capacity"]["channels"]["voice"] = aiko["capacity"]["channels"]["web_chat"].clone();
    set(&rig, &format!("agents/{AIKO}"), aiko).await;
    rig.post("/v1/me/sign-in", &agent("aiko"), json!({})).await.ok();
    rig
}

async fn report(rig: &TestNode, body: Value) -> Value {
    rig.post(
        &format!("/v1/voice-lines/{OWN_TENANT}/main/calls"),
        &secret("main"),
        body,
    )
    .await
    .ok()
}

async fn leg(rig: &TestNode, id: &str, turn: u64, state: &str) -> Value {
    let legs = json!([{"agent": AIKO, "turn": turn, "state": state}]);
    report(
        rig,
        json!({"call": "1", "conversation": id, "caller": "up", "legs": legs}),
    )
    .await
}

async fn answered(rig: &TestNode) -> (String, u64) {
    let plan = report(rig, json!({"call": "1", "from": "09011110001", "caller": "up"})).await;
    let id = plan["conversation"].as_str().unwrap().to_owned();
    let turn = rig.offer(&id, AIKO).0;
    assert_eq!(leg(rig, &id, turn, "up").await["stage"], "talk");
    (id, turn)
}

#[tokio::test]
async fn voice_line_requires_a_known_country() {
    let rig = rig().await;
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources/voice_line/main");
    for (country, status) in [("JP", 200), ("UK", 422)] {
        let mut settings = line("main");
        settings["country"] = json!(country);
        assert_eq!(
            rig.admin("PUT", &path, Some(settings)).await.status,
            status,
            "{country}"
        );
    }
}

async fn upload(rig: &TestNode, line: &str, id: &str) -> TestResponse {
    rig.post(
        &format!("/v1/voice-lines/{OWN_TENANT}/{line}/files?conversation={id}&at_ms=5"),
        &secret(line),
        json!("sound"),
    )
    .await
}

#[tokio::test]
async fn line_secret_grants_access_only_to_its_own_calls() {
    let rig = rig().await;
    let ((id, _), chat) = (answered(&rig).await, rig.waiting_conversation().await);
    let before = rig.node.rows_hash();
    for (method, what) in [
        ("POST", "heartbeat"),
        ("POST", "calls"),
        ("GET", "changes"),
        ("POST", "files"),
        ("POST", "voicemails"),
        ("GET", "voicemail-greeting"),
    ] {
        for (tenant, token) in [
            (OWN_TENANT, ""),
            (OWN_TENANT, &secret("other")),
            (OWN_TENANT, &supervisor()),
            (OTHER_TENANT, &secret("main")),
        ] {
            let got = rig
                .call(
                    method,
                    &format!("/v1/voice-lines/{tenant}/main/{what}"),
                    token,
                    json!({}),
                )
                .await;
            assert_eq!(got.status, 401, "{method} {what}");
        }
    }
    let others = format!("/v1/voice-lines/{OWN_TENANT}/other/calls");
    for id in [&id, &chat] {
        let plan = rig
            .post(
                &others,
                &secret("other"),
                json!({"conversation": id, "caller": "hung_up"}),
            )
            .await
            .ok();
        assert_eq!(plan["conversation"], Value::Null);
        assert_eq!(upload(&rig, "other", id).await.status, 404);
    }
    assert_eq!(upload(&rig, "main", &id).await.status, 403, "recording is disabled");
    assert!(before == rig.node.rows_hash(), "a rejected request changed the state");
}

#[tokio::test]
async fn only_the_owning_bridge_can_change_a_call() {
    let rig = rig().await;
    let plan = report(&rig, json!({"call": "1", "bridge": "a", "caller": "up"})).await;
    for (bridge, fenced, phase) in [("b", true, "waiting"), ("a", false, "closed")] {
        let hang_up = json!({"conversation": plan["conversation"], "bridge": bridge, "caller": "hung_up"});
        assert_eq!(report(&rig, hang_up).await["fenced"], fenced);
        let path = format!("/v1/conversations/{}", plan["conversation"].as_str().unwrap());
        assert_eq!(rig.get(&path, &supervisor()).await.ok()["phase"], phase);
    }
}

#[tokio::test]
async fn late_heartbeat_does_not_displace_a_restarted_bridge() {
    let rig = rig().await;
    let path = format!("/v1/voice-lines/{OWN_TENANT}/main/heartbeat");
    for (instance, replaced) in [("old", false), ("new", false), ("old", true), ("new", false)] {
        let mut heartbeat = call_control::BridgeHeartbeat::default();
        (heartbeat.status.name, heartbeat.status.instance) = ("bridge".to_owned(), instance.to_owned());
        assert_eq!(
            rig.post(&path, &secret("main"), json!(heartbeat)).await.ok()["replaced"],
            replaced
        );
    }
}

#[tokio::test]
async fn reports_are_idempotent_and_anonymous_callers_are_distinct() {
    let rig = rig().await;
    for call in ["1", "1", "2"] {
        let plan = report(
            &rig,
            json!({"call": call, "from": "anonymous", "caller": "up", "wants_callback": true}),
        )
        .await;
        assert_eq!((&plan["stage"], &plan["callback"]), (&json!("wait"), &Value::Null));
    }
    let all = rig.get("/v1/conversations", &supervisor()).await.ok();
    let [one, other] = &all["conversations"].as_array().unwrap()[..] else {
        panic!("{all}")
    };
    assert_ne!(one["customer"], other["customer"]);
}

#[tokio::test]
async fn failed_callback_is_snoozed_if_it_can_be_retried() {
    for (try_later, phase) in [(true, "scheduled"), (false, "closed")] {
        let rig = rig().await;
        rig.node.began_ms.store(runtime::clock::now_ms(), Ordering::Relaxed);
        let (id, _) = answered(&rig).await;
        report(
            &rig,
            json!({"conversation": id, "from": "09011110001", "caller": "failed", "try_later": try_later}),
        )
        .await;
        assert_eq!(
            rig.get(&format!("/v1/conversations/{id}"), &supervisor()).await.ok()["phase"],
            phase
        );
    }
}

#[tokio::test]
async fn a_callback_beyond_the_daily_cap_is_postponed_with_a_note() {
    for (most, stage) in [(1, "talk"), (0, "release")] {
        let rig = rig().await;
        rig.node.began_ms.store(runtime::clock::now_ms(), Ordering::Relaxed);
        let mut capped = line("main");
        capped["calls_per_day"] = json!(most);
        set(&rig, "resources/voice_line/main", capped).await;
        let (id, _) = answered(&rig).await;
        // The second report must not count the call again.
        for _ in 0..2 {
            let absent = json!({"conversation": id, "from": "09011110001", "caller": "absent"});
            assert_eq!(report(&rig, absent).await["stage"], stage);
        }
        let entries = rig
            .get(&format!("/v1/conversations/{id}/entries"), &supervisor())
            .await
            .ok();
        assert_eq!(entries.to_string().contains("calls_per_day"), most == 0);
    }
}

#[tokio::test]
async fn call_ends_only_when_the_assignee_hangs_up_while_talking() {
    for (state, holds, stage) in [
        ("hung_up", false, "over"),
        ("hung_up", true, "wait"),
        ("failed", false, "wait"),
    ] {
        let rig = rig().await;
        let (id, turn) = answered(&rig).await;
        assert_eq!(
            leg(&rig, &id, turn - 1, state).await["stage"],
            "talk",
            "a leg from an earlier offer is ignored"
        );
        let hold = json!({"attributes": {"on_hold": holds.then_some(turn)}});
        rig.call(
            "PATCH",
            &format!("/v1/conversations/{id}/attributes"),
            &agent("aiko"),
            hold,
        )
        .await
        .ok();
        assert_eq!(leg(&rig, &id, turn, state).await["stage"], stage, "{state} {holds}");
    }
}

#[tokio::test]
async fn recording_and_transcript_are_stored_once_and_can_be_emailed() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let model = Router::new().route(
        "/audio/transcriptions",
        post(async |_: String| Json(json!({"text": "a teapot"}))),
    );
    runtime::task::spawn(axum::serve(listener, model).into_future());
    let rig = rig().await;
    set(
        &rig,
        "resources/llm_provider/speech",
        json!({"url": url, "model": "m", "timeout_ms": 60_000}),
    )
    .await;
    let mut records = line("main");
    (records["record"], records["transcribe_with"]) = (json!(true), json!("speech"));
    set(&rig, "resources/voice_line/main", records).await;
    let mail = json!({"channel": "email", "email": {"address": "support@shop.example", "smtp": "smtp://127.0.0.1:9"}});
    set(&rig, "resources/channel/mail", mail).await;
    let (id, turn) = answered(&rig).await;
    leg(&rig, &id, turn, "hung_up").await;
    for _ in 0..2 {
        assert_eq!(upload(&rig, "main", &id).await.status, 204);
        crate::transcription::run_due(&rig.state, OWN_TENANT, 5).await.unwrap();
    }
    let to = json!({"address": "hana@example.org"});
    let sent = rig
        .post(&format!("/v1/conversations/{id}/transcript"), &supervisor(), to)
        .await
        .ok();
    for conversation in [&id, sent["conversation"].as_str().unwrap()] {
        let text = rig
            .get(&format!("/v1/conversations/{conversation}/entries"), &supervisor())
            .await
            .text;
        assert_eq!(
            ["a teapot", "call-5.wav"].map(|body| text.matches(body).count()),
            [1, 1],
            "{text}"
        );
    }
}

#[tokio::test]
async fn ice_servers_and_softphone_are_limited_to_call_participants() {
    let rig = rig().await;
    set(
        &rig,
        "resources/webrtc/turn",
        json!({"servers": ["turn:turn.example"], "secret": "other"}),
    )
    .await;
    let (chat, _) = rig.assigned_conversation().await;
    for (token, servers) in [(customer("ann"), 1), (agent("aiko"), 1), (supervisor(), 0)] {
        let setup = rig.get(&format!("/v1/conversations/{chat}/call"), &token).await.ok();
        assert_eq!(setup["ice_servers"].as_array().unwrap().len(), servers);
    }
    let (call, _) = answered(&rig).await;
    for (id, token, code) in [
        (&call, agent("aiko"), "bridge_unavailable"),
        (&call, supervisor(), "forbidden"),
        (&chat, agent("aiko"), "forbidden"),
    ] {
        let got = rig
            .post(
                &format!("/v1/conversations/{id}/softphone"),
                &token,
                json!({"sdp": "v=0"}),
            )
            .await;
        assert_eq!(got.problem().1, code);
    }
}

#[tokio::test]
async fn a_blocked_contact_cannot_call_from_their_number() {
    let rig = rig().await;
    let address = json!({"add_addresses": [{"channel": "sms", "address": "+819011110001"}]});
    rig.call("PATCH", "/v1/contacts/ken", &supervisor(), address).await.ok();
    rig.resource("blocklist", "ken", json!({"contact": "ken"})).await.ok();
    for (from, is_blocked) in [("09011110001", true), ("09011110002", false)] {
        let plan = report(&rig, json!({"call": from, "from": from, "caller": "up"})).await;
        assert_eq!(plan["conversation"].is_null(), is_blocked, "{from}");
    }
}

#[tokio::test]
async fn a_blocked_callback_number_is_not_dialed() {
    for (typed, dialed) in [("090-2222-0001", None), ("090-3333-0001", Some("+819033330001"))] {
        let rig = rig().await;
        rig.resource("blocklist", "range", json!({"phone": "+81902222*"}))
            .await
            .ok();
        let plan = report(&rig, json!({"call": "1", "from": "09011110001", "caller": "up"})).await;
        let id = plan["conversation"].as_str().unwrap();
        let path = format!("/v1/conversations/{id}/callback");
        rig.post(&path, &supervisor(), json!({"contact": typed})).await.ok();
        let plan = report(&rig, json!({"call": "1", "conversation": id, "caller": "up"})).await;
        assert_eq!(plan["callback"].as_str(), dialed, "{typed}");
    }
}

/// Returns the command with which the leader gives a call to the bridge `second`.
async fn takeover(rig: &TestNode, id: &str) -> routing::command::Command {
    let (conversation, owner) = (id.parse().unwrap(), "second recovered".to_owned());
    let owner = Some(routing::command::Value::Text(owner));
    let command = routing::command::Command::SetAttributes {
        conversation,
        attributes: [(crate::bridges::OWNER.to_owned(), owner)].into(),
    };
    let command = crate::calls::ownership::with_owner(&rig.state, OWN_TENANT, (conversation, "second"), command);
    command.await.unwrap()
}

#[tokio::test]
async fn a_report_that_a_takeover_overtakes_is_rejected_by_the_state() {
    // The call may have begun before the upgrade was finalized, and then has no record.
    for version_at_start in [None, Some(1)] {
        let rig = rig().await;
        *rig.node.older_version.lock() = version_at_start;
        let start = json!({"call": "1", "bridge": "first", "from": "09011110001", "caller": "up"});
        let id = report(&rig, start).await["conversation"].as_str().unwrap().to_owned();
        *rig.node.older_version.lock() = None;
        let hang_up = |bridge| json!({"call": "1", "bridge": bridge, "conversation": id, "caller": "hung_up"});
        let phase = async || rig.get(&format!("/v1/conversations/{id}"), &supervisor()).await.ok()["phase"].take();
        assert_eq!(report(&rig, hang_up("second")).await["fenced"], true);

        let command = takeover(&rig, &id).await;
        *rig.node.overtaking_command.lock() = Some(command);
        assert_eq!(report(&rig, hang_up("first")).await["fenced"], true);
        assert_eq!(phase().await, "waiting");
        assert_ne!(report(&rig, hang_up("second")).await["fenced"], true);
        assert_eq!(phase().await, "closed");
    }
}

#[tokio::test]
async fn calls_change_owners_before_the_upgrade_is_finalized() {
    let rig = rig().await;
    *rig.node.older_version.lock() = Some(1);
    let (id, _) = answered(&rig).await;
    rig.run(OWN_TENANT, takeover(&rig, &id).await);
    for (bridge, is_fenced) in [("", true), ("second", false)] {
        let plan = report(
            &rig,
            json!({"call": "1", "bridge": bridge, "conversation": id, "caller": "up"}),
        )
        .await;
        assert_eq!(plan["fenced"] == true, is_fenced, "{plan}");
    }
}
