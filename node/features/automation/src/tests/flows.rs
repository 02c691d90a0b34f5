//! Tests of flows and of the flow builder's routes. `node/acceptance/integrations/test_bots.py` runs bots on a cluster.

use serde_json::{Value, json};
use testing::{OWN_TENANT, QUEUE, TestNode, TestResponse};

const HANDOFF: &str = "I'll pass you to a colleague.";

pub(super) async fn admin(rig: &TestNode, method: &str, path: &str, body: Option<Value>) -> TestResponse {
    rig.admin(method, &format!("/v1/admin/tenants/{OWN_TENANT}/{path}"), body)
        .await
}

/// Sends each message in `messages` to a trial run of the bot flow defined by `steps`, and returns the last response.
async fn chat(rig: &TestNode, steps: &Value, messages: &[&str]) -> Value {
    let mut last = json!({ "attributes": { "staff.risk": "high" } });
    for text in messages {
        let trial = json!({ "flow": { "steps": steps }, "text": text, "flow_state": last["flow_state"], "attributes": last["attributes"] });
        last = rig
            .admin(
                "POST",
                &format!("/v1/admin/tenants/{OWN_TENANT}/flows/try"),
                Some(trial),
            )
            .await
            .ok();
    }
    last
}

#[tokio::test]
async fn flow_hands_off_when_stuck_and_does_not_expand_customer_input() {
    let rig = crate::tests::rig().await;
    let ask = |values| json!([{ "say": { "en": "?" }, "ask": { "save_to": "x", "type": values } }, { "say": { "en": "{{ x }}!" }, "end": {} }]);
    assert_eq!(
        chat(&rig, &ask("text"), &["", "{{ risk }}"]).await["say"],
        json!(["{{ risk }}!"])
    );
    assert_eq!(
        chat(&rig, &ask("number"), &["", "a", "b", "７"]).await["say"],
        json!(["7!"])
    );
    for (steps, messages, why) in [
        (ask("number"), &["", "a", "b", "c"][..], "did not understand"),
        (ask("text"), &["", "talk to a humna"], "requested a human agent"),
        (ask("text"), &["", "agnet"], "requested a human agent"),
        (ask("text"), &["", "オペレーター！"], "requested a human agent"),
        (
            json!([{ "name": "a", "say": { "en": "Hi" }, "branch": [{ "when": "open", "next": "a" }] }]),
            &[""],
            "messages without asking a question",
        ),
        (
            json!([{ "name": "a", "http_request": { "url": "'nowhere'", "on_failure": "a" } }]),
            &[""],
            "HTTP requests without asking a question",
        ),
        (json!([{ "set": { "y": "attributes.missing" } }]), &[""], "step 1"),
        (
            json!([{ "say": { "en": "Order {{ order }}" } }]),
            &[""],
            "no value for `order`",
        ),
    ] {
        let last = chat(&rig, &steps, messages).await;
        assert!(
            last["then"] == "handoff" && last["say"] == json!([HANDOFF]) && last["note"].to_string().contains(why),
            "{last}"
        );
    }
}

#[tokio::test]
async fn the_answer_step_abstains_and_understands_feedback() {
    let rig = crate::tests::rig().await;
    let (reset, shipping) = ("How do I reset my password?", "How much does shipping cost?");
    for (name, title) in [("reset", reset), ("shipping", shipping)] {
        rig.resource(
            "article",
            name,
            json!({"title": {"en": title}, "text": {"en": "See your account."}}),
        )
        .await
        .ok();
    }
    let options = json!([{"value": "yes", "helpful": true}, {"value": "no", "helpful": false, "next": "person"}]);
    let steps = json!([
        {"name": "answer", "article": {}},
        {"say": {"en": "Did this help?"}, "choose": {"options": options, "on_other": "answer"}},
        {"end": {}},
        {"name": "person", "handoff": {}},
    ]);
    // The expected values are `then`, `path`, `handoff_reason` and the article.
    for (messages, expected) in [
        (&["Hi"][..], json!(["wait", [0], null, null])),
        (&["Hi", reset], json!(["wait", [0, 1], null, "reset"])),
        (&[reset, "that did the trick"], json!(["end", [1, 2], null, null])),
        (&[reset, "not really"], json!(["handoff", [1, 3], "not_helpful", null])),
        (
            &[reset, "I already tried that"],
            json!(["handoff", [1, 3], "not_helpful", null]),
        ),
        (&["thanks"], json!(["wait", [0], null, null])),
        (&[reset, "maybe"], json!(["wait", [1], null, null])),
        (&[reset, shipping], json!(["wait", [1, 0, 1], null, "shipping"])),
        (&[reset, reset], json!(["handoff", [1, 0], "no_answer", null])),
        (
            &[reset, "can I speak to someone"],
            json!(["handoff", [1], "requested", null]),
        ),
    ] {
        let last = chat(&rig, &steps, messages).await;
        let found = json!([
            last["then"],
            last["path"],
            last["handoff_reason"],
            last["article"]["name"]
        ]);
        assert_eq!(found, expected, "{messages:?}");
    }
    let last = chat(&rig, &steps, &[reset, "ok let me try"]).await;
    assert_eq!(last["say"], json!(["Did this help?"]));
    let last = chat(&rig, &steps, &["How tall are giraffes?"]).await;
    assert_eq!(last["say"], json!(["Sorry, I don't know the answer to that.", HANDOFF]));
    assert_eq!(last["attributes"]["unanswered"], "How tall are giraffes?");
}

#[tokio::test]
async fn an_option_that_names_a_person_follows_the_flow() {
    let rig = crate::tests::rig().await;
    let steps = json!([
        {"say": {"en": "?"}, "choose": {"options": [{"value": "Orders"}, {"value": "Talk to an agent"}]}},
        {"say": {"en": "Your email?"}, "ask": {"save_to": "email"}},
    ]);
    assert_eq!(
        chat(&rig, &steps, &["", "Talk to an agent"]).await["say"],
        json!(["Your email?"])
    );
}

#[tokio::test]
async fn validation_lists_the_problems_of_all_steps() {
    let rig = crate::tests::rig().await;
    let steps = json!([{"name": "a", "choose": {"options": []}}, {"when": "nope", "next": "a"}, {"next": "b"}]);
    let unknown = routing::ids::QueueId(987_654);
    for (flow, expected) in [
        (
            json!({"steps": steps}),
            &[
                "/steps/0/choose/options error",
                "/steps/1/when error",
                "/steps/2/next error",
            ][..],
        ),
        (
            json!({"steps": [{"handoff": {"queue": unknown}}, {}], "secrets": {"key": "none"}}),
            &["/secrets error", "/steps/0/handoff/queue error", "/steps/1 warning"],
        ),
        (
            json!({"steps": [{"handoff": {"queue": QUEUE}, "position": {"x": -40, "y": 8}}]}),
            &[],
        ),
    ] {
        let response = admin(&rig, "POST", "flows/validate", Some(json!({"flow": flow})))
            .await
            .ok();
        let describe = |problem: &Value| format!("{} {}", problem["pointer"], problem["severity"]).replace('"', "");
        let found: Vec<_> = response["problems"].as_array().unwrap().iter().map(describe).collect();
        assert_eq!(found, expected);
    }
}

#[tokio::test]
async fn publishing_is_atomic_and_keeps_a_newer_draft() {
    let rig = crate::tests::rig().await;
    let save = |version: &Value| {
        admin(
            &rig,
            "PUT",
            "bot-drafts/robo",
            Some(json!({"content": {"flow": 1}, "version": version})),
        )
    };
    let first = save(&json!(0)).await.ok()["version"].clone();
    assert_eq!(save(&json!(0)).await.json["code"], "stale_version");
    let second = save(&first).await.ok()["version"].clone();

    let publish = |draft: &Value, queue: Value| {
        let bot = json!({"flow": "robo", "queues": [queue], "enabled": false});
        admin(
            &rig,
            "POST",
            "bots/robo/publish",
            Some(json!({"bot": bot, "flow": {"steps": [{}]}, "draft_version": draft})),
        )
    };
    assert_eq!(
        publish(&second, json!(routing::ids::QueueId(987_654))).await.json["code"],
        "unknown_queue"
    );
    assert_eq!(admin(&rig, "GET", "resources/flow/robo", None).await.status, 404);
    for (draft, remaining) in [(&first, 1), (&second, 0)] {
        publish(draft, json!(QUEUE)).await.ok();
        let drafts = admin(&rig, "GET", "bot-drafts", None).await.ok();
        assert_eq!(drafts["drafts"].as_array().unwrap().len(), remaining);
    }
}

#[tokio::test]
async fn a_bot_needs_a_free_name_and_conversations_of_its_own() {
    let rig = crate::tests::rig().await;
    rig.resource("flow", "f", json!({"steps": [{}]})).await.ok();
    for (name, channels, status) in [
        ("aiko", json!([]), 409),
        ("chat", json!(["web_chat"]), 200),
        ("all", json!([]), 409),
        ("sms", json!(["sms"]), 200),
    ] {
        let response = rig
            .resource(
                "bot",
                name,
                json!({"flow": "f", "queues": [QUEUE], "channels": channels}),
            )
            .await;
        assert_eq!(response.status.as_u16(), status, "{name}");
    }
}

#[tokio::test]
async fn a_flow_speaks_the_chosen_language_and_stores_the_untranslated_value() {
    let rig = crate::tests::rig().await;
    let texts =
        json!({"Which topic?": "Welches Thema?", "order": "Bestellung", "Noted: {{ topic }}": "Notiert: {{ topic }}"});
    rig.resource("translation", "de", json!({"texts": texts})).await.ok();
    let choose = json!({"save_to": "topic", "options": [{"value": "order"}, {"value": "other"}]});
    let steps =
        json!([{"say": {"en": "Which topic?"}, "choose": choose}, {"say": {"en": "Noted: {{ topic }}"}, "end": {}}]);
    let turn = async |text: &str, language: &str, state: &Value| {
        let attributes = json!({"chosen_language": language});
        let trial = json!({"flow": {"steps": steps}, "text": text, "flow_state": state, "attributes": attributes});
        admin(&rig, "POST", "flows/try", Some(trial)).await.ok()
    };
    let asked = turn(
        "Hello, I have a question about the things that I bought",
        "de",
        &Value::Null,
    )
    .await;
    let shown = asked.to_string();
    assert!(
        shown.contains("Welches Thema?") && shown.contains("Bestellung"),
        "{shown}"
    );
    for (language, reply) in [("de", "Notiert: order"), ("fr", "Noted: order")] {
        let answered = turn("Bestellung", language, &asked["flow_state"]).await;
        assert_eq!(answered["say"], json!([reply]));
        assert_eq!(answered["attributes"]["topic"], "order");
    }
}
