//! Tests of flows in phone calls and of their recordings. `node/acceptance/voice/test_ivr.py` makes real calls.

use std::io::Cursor;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use testing::TestNode;

use super::flows::admin;

/// Starts a test call and returns its last turn. An input with letters is spoken, and an empty one is a timeout.
async fn call(rig: &TestNode, steps: &Value, inputs: &[&str]) -> Value {
    let mut last = json!({});
    for input in [""].iter().chain(inputs) {
        let mut request = json!({"flow": {"voice": true, "steps": steps}, "state": last["state"]});
        if !input.is_empty() {
            request[if input.contains(char::is_alphabetic) {
                "speech"
            } else {
                "keys"
            }] = json!(input);
        }
        last = admin(rig, "POST", "flows/try-call", Some(request)).await.ok();
    }
    last
}

#[tokio::test]
async fn a_menu_accepts_keys_and_speech_and_gives_up_after_its_attempts() {
    let rig = crate::tests::rig().await;
    let steps = json!([
        {
            "say": {"en": "?"},
            "choose": {"options": [{"value": "sales", "key": "2"}, {"value": "billing", "key": "1", "next": "end"}]},
            "input": {"speech": true, "attempts": 2, "on_no_input": "voicemail"},
        },
        {"callback": {}},
        {"name": "end", "end": {}},
        {"name": "voicemail", "voicemail": {}},
    ]);
    for (inputs, then) in [
        (&["2"][..], "callback"),
        (&["Two."], "callback"),
        (&["It is about billing."], "end"),
        (&["9"], "collect"),
        (&["9", "1"], "end"),
        (&["9", ""], "voicemail"),
        (&["", "9"], "queue"),
        (&["I want to talk to a human."], "queue"),
    ] {
        assert_eq!(call(&rig, &steps, inputs).await["then"], then, "{inputs:?}");
    }
}

#[tokio::test]
async fn digits_are_validated_and_sensitive_ones_become_no_attribute() {
    let rig = crate::tests::rig().await;
    for (kind, sensitive, input, then, saved) in [
        ("text", false, "0471", "queue", json!("0471")),
        ("text", false, "It is four, seven, 1-1.", "queue", json!("4711")),
        ("date", false, "19800229", "queue", json!("1980-02-29")),
        ("date", false, "19810229", "collect", Value::Null),
        ("text", false, "471", "collect", Value::Null),
        ("text", false, "47*11", "collect", Value::Null),
        ("text", true, "4711", "queue", Value::Null),
    ] {
        let settings = json!({"min_digits": 4, "sensitive": sensitive});
        let steps = json!([{"say": {"en": "?"}, "ask": {"save_to": "x", "type": kind}, "input": settings}, {"set": {"copy": "text"}}]);
        let turn = call(&rig, &steps, &[input]).await;
        assert_eq!(
            (&turn["then"], &turn["attributes"]["x"]),
            (&json!(then), &saved),
            "{input}"
        );
        assert!(!sensitive || !turn.to_string().contains(input), "{turn}");
    }
}

#[tokio::test]
async fn a_text_in_the_selected_language_wins_over_a_recording_in_another() {
    let rig = crate::tests::rig().await;
    let steps = json!([
        {"say": {"en": "?"}, "choose": {"save_to": "language", "options": [{"value": "en"}, {"value": "ja"}]}},
        {"say": {"ja": "はい"}, "play": {"en": "yes"}},
    ]);
    for (key, expected) in [("1", json!([null, "yes"])), ("2", json!(["はい", null]))] {
        let prompt = call(&rig, &steps, &[key]).await["prompts"][0].take();
        assert_eq!(json!([prompt["text"], prompt["recording"]]), expected);
    }
}

#[tokio::test]
async fn a_menu_that_repeats_forever_ends_in_the_queue() {
    let rig = crate::tests::rig().await;
    let steps = json!([{"name": "a", "say": {"en": "?"}, "ask": {"save_to": "x"}, "input": {"on_no_input": "a"}}]);
    let turn = call(&rig, &steps, &[""; 100]).await;
    assert!(turn["then"] == "queue" && turn["error"].is_string(), "{turn}");
}

fn upload(sample_rate: u32) -> Option<Value> {
    let format = hound::WavSpec {
        channels: 1,
        sample_rate,
        bits_per_sample: 16,
        sample_format: hound::SampleFormat::Int,
    };
    let mut file = Cursor::new(Vec::new());
    let mut writer = hound::WavWriter::new(&mut file, format).unwrap();
    (0..800i16).for_each(|sample| writer.write_sample(sample).unwrap());
    writer.finalize().unwrap();
    Some(json!({"data": STANDARD.encode(file.into_inner())}))
}

#[tokio::test]
async fn a_recording_must_be_playable_and_cannot_be_deleted_while_in_use() {
    let (rig, path) = (crate::tests::rig().await, "ivr-recordings/hello");
    assert_eq!(
        admin(&rig, "PUT", path, upload(16_000)).await.problem(),
        (422, "invalid_value")
    );
    assert_eq!(admin(&rig, "PUT", path, upload(8_000)).await.ok()["duration_ms"], 100);
    assert_eq!(Some(admin(&rig, "GET", path, None).await.ok()), upload(8_000));
    rig.resource(
        "flow",
        "menu",
        json!({"voice": true, "steps": [{"play": {"en": "hello"}}]}),
    )
    .await
    .ok();
    assert_eq!(admin(&rig, "DELETE", path, None).await.problem(), (409, "in_use"));
    rig.resource("flow", "menu", json!({"voice": true, "steps": [{"end": {}}]}))
        .await
        .ok();
    admin(&rig, "DELETE", path, None).await.ok();
    assert_eq!(
        admin(&rig, "GET", "ivr-recordings", None).await.ok()["recordings"],
        json!([])
    );
}

#[tokio::test]
async fn a_chat_bot_cannot_follow_an_ivr_flow() {
    let rig = crate::tests::rig().await;
    rig.resource("flow", "menu", json!({"voice": true, "steps": [{"end": {}}]}))
        .await
        .ok();
    assert_eq!(
        rig.resource("bot", "chat", json!({"flow": "menu"})).await.problem(),
        (422, "invalid_value")
    );
}
