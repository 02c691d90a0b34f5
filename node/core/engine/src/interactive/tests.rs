//! Tests of plain-text forms and answers.

use routing::conversation::rich::RichMessage;
use serde_json::{Value, json};

use super::answer::{describe, recognize};
use super::parse;
use super::plain::{money, text_and_choices};

fn message(json: Value) -> RichMessage {
    parse(&json.to_string()).unwrap()
}

fn answer(question: &RichMessage, field: &str, value: Value) -> Result<String, String> {
    describe(
        question,
        &serde_json::from_value(json!({"to": 1, field: value})).unwrap(),
    )
}

fn extras() -> RichMessage {
    message(json!({"options": {"max": 2, "items": [
        {"value": "wrap", "label": "Gift wrap", "description": "2 EUR"},
        {"value": "Card"},
        {"value": "Bow"},
        {"value": "Box", "unavailable": true},
    ]}}))
}

#[test]
fn amounts_follow_the_exponent_of_the_currency() {
    let all = ["JPY", "EUR", "IDR", "KWD", "CLF"].map(|currency| money(1205, currency));
    assert_eq!(all, ["1205 JPY", "12.05 EUR", "12.05 IDR", "1.205 KWD", "0.1205 CLF"]);
}

#[test]
fn a_cart_has_its_total_and_link() {
    let cart = message(json!({"cart": {
        "currency": "EUR",
        "items": [{"title": "Mug", "quantity": 2, "unit_amount": 900}],
        "adjustments": [{"label": "Coupon", "amount": -5}],
        "payment_link": "https://pay.example/1",
    }}));
    let expected = "2 x Mug: 18.00 EUR\nCoupon: -0.05 EUR\n= 17.95 EUR\nhttps://pay.example/1";
    assert_eq!(text_and_choices(&cart).0, expected);
}

#[test]
fn slots_are_distinct_when_the_clocks_go_back() {
    let items = [0, 1, 8].map(|hour| json!({"start": format!("2024-10-27T0{hour}:00:00Z")}));
    let slots = json!({"slots": {"time_zone": "Europe/Berlin", "duration_minutes": 30, "items": items}}).to_string();
    let question = parse(&slots).unwrap();
    let expected = ["02:00-02:30 UTC+02:00", "02:00-02:30 UTC+01:00", "09:00-09:30"];
    assert_eq!(
        text_and_choices(&question).1,
        expected.map(|time| format!("2024-10-27 {time}"))
    );
    let picked = answer(&question, "values", json!(["2024-10-27T08:00:00Z"]));
    assert_eq!(picked.unwrap(), "2024-10-27 09:00-09:30 (Europe/Berlin)");
    for (from, to, field) in [("Berlin", "Bonn", "time_zone"), ("10-27", "02-30", "items[0].start")] {
        assert!(parse(&slots.replace(from, to)).unwrap_err().contains(field));
    }
}

#[test]
fn only_offered_values_can_be_picked() {
    let question = extras();
    assert_eq!(
        text_and_choices(&question),
        ("Gift wrap (2 EUR)\nCard\nBow".to_owned(), Vec::new())
    );
    assert_eq!(
        answer(&question, "values", json!(["wrap", "Bow"])).unwrap(),
        "Gift wrap, Bow"
    );
    for values in ["Box", "Ribbon", "Bow Bow", "wrap Card Bow"] {
        let error = answer(&question, "values", values.split(' ').collect()).unwrap_err();
        assert!(error.starts_with("`answer.values"), "{error}");
    }
}

#[test]
fn form_values_must_match_their_fields() {
    for (kind, valid, invalid) in [
        ("text", "One", "One\nPaid: yes"),
        ("textarea", "One\nTwo", " "),
        ("email", "ann@example.org", "ann"),
        ("tel", "+49 30 1234", "asdf"),
        ("number", "-1.5", "NaN"),
        ("date", "2028-02-29", "2030-02-29"),
        ("time", "09:30", "25:00"),
        ("url", "https://example.org", "javascript:1"),
        ("checkbox", "true", "false"),
    ] {
        let form = message(json!({"form": [{"name": "a", "type": kind}]}));
        assert!(answer(&form, "fields", json!({"a": valid})).is_ok(), "{kind}");
        assert!(answer(&form, "fields", json!({"a": invalid})).is_err(), "{kind}");
    }
    let size = json!({"name": "size", "label": "Size", "choices": ["S", "L"], "required": true});
    let form = message(json!({"form": [size, {"name": "note"}]}));
    assert_eq!(text_and_choices(&form).0, "- Size (S / L)\n- note");
    assert_eq!(
        answer(&form, "fields", json!({"note": "Hi", "size": "L"})).unwrap(),
        "Size: L\nnote: Hi"
    );
    for fields in [
        json!({"note": "Hi"}),
        json!({"size": "M"}),
        json!({"size": "S", "paid": "yes"}),
    ] {
        assert!(answer(&form, "fields", fields).is_err());
    }
}

#[test]
fn typed_replies_are_recognized() {
    let card = |title: &str| json!({"title": title, "buttons": [{"label": "Buy", "value": title.to_lowercase()}]});
    let carousel = message(json!({"cards": [card("Mug"), card("Pot")]}));
    assert_eq!(text_and_choices(&carousel).1, ["Buy: Mug", "Buy: Pot"]);
    for typed in [" buy: pot", "Buy: Pot"] {
        assert_eq!(recognize(&carousel, typed).unwrap(), ["pot"]);
    }
    for typed in ["2", "Buy: Mug, Buy: Pot", "Buy"] {
        assert_eq!(recognize(&carousel, typed), None, "{typed}");
    }
    assert_eq!(recognize(&extras(), "gift wrap, bow").unwrap(), ["wrap", "Bow"]);
    assert_eq!(recognize(&extras(), "Box"), None);
}
