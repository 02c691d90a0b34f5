//! Tests of the validation of rich messages.

use serde_json::{Value, json};

use super::{Origin, RICH, RichMessage, permit, validate};

/// Returns a valid message that has only the field `kind`.
fn example(kind: &str) -> Value {
    let all = json!({
        "choices": ["Yes"],
        "cards": [{"buttons": [{"label": "Buy", "value": "mug"}, {"label": "Wrap", "value": "gift"}]}],
        "form": [{"name": "street"}, {"name": "day", "type": "date"}],
        "slots": {"time_zone": "UTC", "items": [{"start": "2030-05-06T09:00:00.000Z"}]},
        "options": {"min": 2, "items": [{"value": "A", "row": 1, "column": 1}, {"value": "B", "row": 1, "column": 3}]},
        "cart": {
            "currency": "EUR",
            "items": [{"title": "Mug", "quantity": 2, "unit_amount": 900}],
            "adjustments": [{"label": "Coupon", "amount": -1800}],
            "payment_link": "https://pay.example/1?for=ann@example.org",
        },
        "answer": {"to": 3, "values": ["Yes"]},
    });
    json!({ kind: all[kind] })
}

#[test]
fn an_error_names_the_field() {
    for (path, value) in [
        ("cards[0].colour", json!("secret")),
        ("cards[0].buttons[0].label", json!(" ")),
        ("cards[0].buttons[0].link", json!("javascript:secret")),
        ("cards[0].buttons[0].value", json!(null)),
        ("cards[0].buttons[1].value", json!("mug")),
        ("form[1].name", json!("street")),
        ("form[1].type", json!("secret")),
        ("form[1].type", json!({"date": null})),
        ("form[1].choices", json!(["Monday"])),
        ("slots.duration_minutes", json!(0)),
        ("slots.items", json!([])),
        ("slots.items[0].start", json!("2030-05-06T09:00:00")),
        ("options.min", json!(3)),
        ("options.max", json!(1)),
        ("options.items[1].value", json!("A")),
        ("options.items[1].row", json!(null)),
        ("options.items[1].column", json!(1)),
        ("cart.currency", json!("eur")),
        ("cart.items[0].quantity", json!("secret")),
        ("cart.items[0].unit_amount", json!(9.5)),
        ("cart.items[0].unit_amount", json!(u64::MAX)),
        ("cart.adjustments[0].amount", json!(i64::MIN)),
        ("cart.adjustments", json!([{"label": "Coupon", "amount": -1801}])),
        ("cart.payment_link", json!("http://pay.example")),
        ("cart.payment_link", json!("https://bank.example@pay.example")),
        ("answer.to", json!(0)),
    ] {
        let mut message = example(path.split(['.', '[']).next().unwrap());
        RichMessage::parse(&message.to_string()).unwrap();
        let (parent, field) = path.rsplit_once('.').unwrap();
        let pointer = format!("/{}", parent.replace(['.', '['], "/").replace(']', ""));
        message.pointer_mut(&pointer).unwrap()[field] = value;
        let error = RichMessage::parse(&message.to_string()).unwrap_err();
        assert!(error.starts_with(&format!("`{path}` ")), "{path}: {error}");
        assert!(!error.contains("secret"), "{error}");
    }
    let error = |text: &str| RichMessage::parse(text).unwrap_err();
    assert_eq!(error(r#"{"form": [{}]}"#), "`form[0].name` is required");
    assert_eq!(error(r#"{"text": "a", "text": "b"}"#), "`text` occurs twice");
    let two_questions = r#"{"choices": ["a"], "form": [{"name": "b"}]}"#;
    assert_eq!(error(two_questions), "`form` cannot be combined with `choices`");
}

#[test]
fn the_business_asks_and_the_customer_answers() {
    let allowed = |kind: &str| {
        let text = example(kind).to_string();
        [Origin::Business, Origin::Customer, Origin::Outside].map(|origin| permit(origin, RICH, &text).is_ok())
    };
    for kind in ["choices", "cards", "form", "slots", "options", "cart"] {
        assert_eq!(allowed(kind), [true, false, false], "{kind}");
    }
    assert_eq!(allowed("answer"), [false, true, false]);
}

#[test]
fn only_the_documented_shape_is_accepted() {
    let complete = r#"{"text": "When?", "choices": ["Today"], "place": "35.6, 139.7", "sticker": {"line": "1 2"},
            "cards": [{"title": "Mug", "link": "https://shop.example/mug"}]}"#;
    assert_eq!(validate(RICH, complete), Ok(()));
    let long = format!(r#"{{"choices": [{}"a"]}}"#, r#""a","#.repeat(64));
    for text in [
        "null",
        "[]",
        r#"{"cards": [null]}"#,
        r#"{"cards": [[null, null, null, null]]}"#,
        r#"{"text": {"toString": 1}}"#,
        r#"{"form": [{"label": "No name"}]}"#,
        r#"{"form": [{"name": "a", "type": "password"}]}"#,
        r#"{"cards": [{"link": "ftp://shop.example"}]}"#,
        r#"{"cards": [{"image": "/v1/me"}]}"#,
        r#"{"template": {"name": "ready", "language": "en"}}"#,
        r#"{"text": "Ready", "template": ["ready", "en"]}"#,
        long.as_str(),
    ] {
        assert!(validate(RICH, text).is_err(), "{text}");
    }
}

#[test]
fn other_spellings_of_the_media_type_are_rejected() {
    for media_type in [RICH.to_uppercase(), format!(" {RICH}"), format!("{RICH}; v=1")] {
        assert!(validate(&media_type, "{}").is_err(), "{media_type}");
    }
    assert!(validate("application/json", "{").is_err());
    assert_eq!(validate("text/markdown", "{"), Ok(()));
}
