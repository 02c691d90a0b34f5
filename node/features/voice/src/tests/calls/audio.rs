//! Tests of voicemail, transcription, pausing and retention.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, agent, customer, supervisor};

use super::{answered, leg, line, report, rig, secret, set, upload};
use crate::audio_retention::delete_due;
use crate::transcription::run_due;
use crate::transcription::voice_messages::Scanner;

const HOUR_MS: u64 = 3_600_000;
const WAV: &str = "RIFF0000WAVEfmt and some audio";

/// Returns a node whose line records and has voicemail, and the status with which its speech provider responds.
async fn audio_rig() -> (TestNode, Arc<AtomicU16>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let provider =
        json!({"url": format!("http://{}", listener.local_addr().unwrap()), "model": "m", "timeout_ms": 60_000});
    let status = Arc::new(AtomicU16::new(200));
    let current = status.clone();
    let respond = move |_: String| {
        let status = StatusCode::from_u16(current.load(Ordering::Relaxed)).unwrap();
        // A model need not give the same text twice.
        async move {
            (
                status,
                Json(json!({"text": format!("a teapot {}", rand::random::<u16>())})),
            )
        }
    };
    runtime::task::spawn(
        axum::serve(listener, Router::new().route("/audio/transcriptions", post(respond))).into_future(),
    );
    let rig = rig().await;
    set(&rig, "resources/llm_provider/speech", provider).await;
    let mut settings = line("main");
    (settings["record"], settings["transcribe_with"]) = (json!(true), json!("speech"));
    settings["recording_retention_days"] = json!(1);
    settings["voicemail"] = json!({"offer_in_queue": true, "retention_days": 3});
    set(&rig, "resources/voice_line/main", settings).await;
    (rig, status)
}

async fn leave_voicemail(rig: &TestNode, call: Value) -> String {
    let path = format!("/v1/voice-lines/{OWN_TENANT}/main/voicemails");
    let started = rig.post(&path, &secret("main"), json!({"call": call})).await.ok();
    let id = started["conversation"].as_str().unwrap().to_owned();
    let stored = upload(rig, "main", &id).await;
    assert_eq!(stored.status, 204, "{}", stored.text);
    id
}

async fn entries(rig: &TestNode, id: &str, kind: &str) -> Vec<Value> {
    let page = rig
        .get(&format!("/v1/conversations/{id}/entries"), &supervisor())
        .await
        .ok();
    let all = page["entries"].as_array().unwrap().iter();
    all.filter(|entry| entry["content"]["kind"] == kind).cloned().collect()
}

/// Returns the parameter of each note's media type, such as `transcript-of=1`.
async fn notes(rig: &TestNode, id: &str) -> Vec<String> {
    let parameter = |note: &Value| {
        Some(
            note["content"]["body"]["media_type"]
                .as_str()?
                .split_once("; ")?
                .1
                .to_owned(),
        )
    };
    entries(rig, id, "note").await.iter().filter_map(parameter).collect()
}

async fn transcribe(rig: &TestNode) -> usize {
    run_due(&rig.state, OWN_TENANT, now_ms() + HOUR_MS).await.unwrap()
}

#[tokio::test]
async fn text_reply_to_a_call_or_voicemail_is_refused() {
    let (rig, _) = audio_rig().await;
    let (call, turn) = answered(&rig).await;
    // The first report accepts the offer, and the next one records the answer.
    leg(&rig, &call, turn, "up").await;
    let voicemail = leave_voicemail(&rig, json!({"call": "2"})).await;
    let body = json!({"body": {"text": "Hello"}});
    for (id, token) in [
        (&call, agent("aiko")),
        (&call, supervisor()),
        (&voicemail, supervisor()),
    ] {
        let path = format!("/v1/conversations/{id}");
        let reply = rig.post(&format!("{path}/messages"), &token, body.clone()).await;
        assert_eq!(reply.problem(), (409, "wrong_state"));
        rig.post(&format!("{path}/notes"), &token, body.clone()).await.ok();
    }
    assert_eq!(entries(&rig, &call, "message").await.len(), 1, "the answer is recorded");
}

#[tokio::test]
async fn every_step_of_a_voicemail_can_be_repeated() {
    let (rig, _) = audio_rig().await;
    let mut call = json!({"call": "1", "from": "09011110001", "caller": "up"});
    let plan = report(&rig, call.clone()).await;
    assert!(
        plan["offers_voicemail"] == true && plan["voicemail"].is_null(),
        "{plan}"
    );
    (call["conversation"], call["wants_voicemail"]) = (plan["conversation"].clone(), json!(true));
    let mut ids = Vec::new();
    for _ in 0..2 {
        let plan = report(&rig, call.clone()).await;
        assert!(
            plan["stage"] == "over" && plan["voicemail"]["greeting"] == "sound",
            "{plan}"
        );
        ids.push(leave_voicemail(&rig, call.clone()).await);
        assert_eq!(transcribe(&rig).await, 1);
    }
    assert_eq!(ids[0], ids[1]);
    let files = entries(&rig, &ids[0], "file").await;
    assert_eq!(files.len(), 1);
    assert_eq!(
        notes(&rig, &ids[0]).await,
        [format!("transcript-of={}", files[0]["seq"])]
    );
    assert_eq!(
        notes(&rig, plan["conversation"].as_str().unwrap()).await,
        ["event=sent_to_voicemail"]
    );
    assert_eq!(upload(&rig, "other", &ids[0]).await.status, 404);

    let path = format!("/v1/conversations/{}/entries", ids[0]);
    let transcript = format!("{path}/{}/redact", entries(&rig, &ids[0], "note").await[0]["seq"]);
    rig.post(&transcript, &supervisor(), json!({"substrings": [" "]}))
        .await
        .ok();
    assert!(rig.get(&path, &supervisor()).await.ok().to_string().contains("teapot"));
    rig.post(&format!("{path}/{}/redact", files[0]["seq"]), &supervisor(), json!({}))
        .await
        .ok();
    assert!(!rig.get(&path, &supervisor()).await.ok().to_string().contains("teapot"));
}

#[tokio::test]
async fn failed_transcription_is_retried_and_then_reported() {
    let (rig, provider) = audio_rig().await;
    for (status, attempts) in [(503, 12), (400, 1)] {
        provider.store(status, Ordering::Relaxed);
        let id = leave_voicemail(&rig, json!({"call": status.to_string()})).await;
        for _ in 0..attempts {
            assert!(notes(&rig, &id).await.is_empty());
            assert_eq!(transcribe(&rig).await, 1);
        }
        assert_eq!(transcribe(&rig).await, 0);
        assert_eq!(notes(&rig, &id).await, ["event=transcription_failed"]);
    }
}

#[tokio::test]
async fn rule_transcribes_new_audio_from_customers_up_to_its_limit() {
    let (rig, _) = audio_rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let send = async |token: String, content: &str| {
        let path = format!("/v1/conversations/{id}/files?name=voice.wav");
        let request = TestNode::request("POST", &path, Some(&token), Some(content.to_owned()));
        TestNode::send(&rig.public, request).await.ok();
    };
    send(customer("ann"), WAV).await;
    set(
        &rig,
        "resources/transcription_rule/a",
        json!({"provider": "speech", "channels": ["sms"]}),
    )
    .await;
    set(
        &rig,
        "resources/transcription_rule/b",
        json!({"provider": "speech", "daily_limit": 1}),
    )
    .await;
    for (token, content, jobs) in [
        (agent("aiko"), WAV, 0),
        (customer("ann"), "text", 0),
        (customer("ann"), WAV, 1),
        (customer("ann"), WAV, 0),
    ] {
        send(token, content).await;
        Scanner::load(&rig.state, OWN_TENANT)
            .await
            .unwrap()
            .step()
            .await
            .unwrap();
        assert_eq!(transcribe(&rig).await, jobs);
    }
    let transcript = format!("transcript-of={}", entries(&rig, &id, "file").await[3]["seq"]);
    assert_eq!(
        notes(&rig, &id).await,
        [transcript.as_str(), "event=transcription_limit"]
    );
}

#[tokio::test]
async fn audio_expires_unless_it_is_under_a_legal_hold() {
    let (rig, _) = audio_rig().await;
    let (call, _) = answered(&rig).await;
    upload(&rig, "main", &call).await;
    let voicemail = leave_voicemail(&rig, json!({"call": "2"})).await;
    let held = leave_voicemail(&rig, json!({"call": "3"})).await;
    let hold = format!("/v1/conversations/{held}/hold");
    rig.call("PUT", &hold, &supervisor(), json!({"reason": "case 7"}))
        .await
        .ok();
    let check = async |hours: u64, statuses: [u16; 3]| {
        delete_due(&rig.state, OWN_TENANT, hours * HOUR_MS).await.unwrap();
        for (id, status) in [&call, &voicemail, &held].into_iter().zip(statuses) {
            let files = entries(&rig, id, "file").await;
            let link = format!("/v1/files/{}/link", files[0]["content"]["file"].as_str().unwrap());
            assert_eq!(
                rig.get(&link, &supervisor()).await.status,
                status,
                "after {hours} hours"
            );
        }
    };
    check(24, [200, 200, 200]).await;
    check(25, [404, 200, 200]).await;
    check(73, [404, 404, 200]).await;
    rig.call("DELETE", &hold, &supervisor(), json!({})).await.ok();
    check(97, [404, 404, 404]).await;
}

#[tokio::test(start_paused = true)]
async fn pause_succeeds_only_after_the_bridge_confirms_it() {
    let (rig, _) = audio_rig().await;
    let (id, _) = answered(&rig).await;
    let path = format!("/v1/conversations/{id}/recording");
    let pause = async |name: &str| rig.call("PUT", &path, &agent(name), json!({"paused": true})).await;
    let bridge = |state: &str| {
        report(
            &rig,
            json!({"call": "1", "conversation": id, "caller": "up", "recording": state}),
        )
    };
    bridge("off").await;
    assert_eq!(pause("aiko").await.problem(), (409, "wrong_state"));
    bridge("on").await;
    assert!(pause("bert").await.status.is_client_error());
    assert_eq!(bridge("on").await["recording"]["paused"], false);
    assert_eq!(pause("aiko").await.problem(), (502, "bridge_unavailable"));
    assert_eq!(bridge("paused").await["recording"]["paused"], true);
    assert_eq!(pause("aiko").await.status, 204);
    assert_eq!(notes(&rig, &id).await, ["event=recording_paused"]);
}
