use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::ids::{CustomerId, QueueId};
use crate::payload::Value;

/// Parses `FIELD OPERATOR VALUE…`.
fn parse(line: &str) -> Condition {
    let words: Vec<&str> = line.split(' ').collect();
    serde_json::from_value(json!({"field": words[0], "operator": words[1], "values": words[2..]})).unwrap()
}

#[test]
fn operators_test_each_kind_of_field() {
    let attributes = [
        ("subject", "RÜCKGABE: ＲＥＦＵＮＤ 返金 ΟΔΌΣ İADE"),
        ("plan", "gold"),
        ("token.plan", "free"),
        ("vip", "true"),
        ("staff.field.order", "007"),
        ("blank", ""),
    ];
    let attributes = BTreeMap::from(attributes.map(|(name, text)| (name.to_owned(), Value::Text(text.to_owned()))));
    let tags = BTreeSet::from(["billing".to_owned(), "press".to_owned()]);
    let customer = CustomerId::of_unverified_address("email", "hana@example.org");
    let event = json!({"data": {"total": 99.9, "price": "10.50", "items": [{"sku": "a"}, {"sku": "b"}], "note": null}});
    let facts = Facts {
        attributes: Some(&attributes),
        trust: Some(&Default::default()),
        tags: Some(&tags),
        customer: Some(&customer),
        queue: Some(QueueId(1)),
        priority: Some(7),
        event: Some(&event),
        ..Facts::default()
    };
    for (line, expected) in [
        ("subject starts_with rückgabe", true),
        ("subject contains invoice refund", true),
        ("subject not_contains invoice 返金", false),
        ("subject contains οδός", true),
        ("subject ends_with iade", true),
        ("subject is refund", false),
        ("message not_contains refund", true),
        ("email ends_with @Example.org", true),
        ("attribute.plan is gold", false),
        ("trusted.plan is FREE", true),
        ("attribute.vip is true", true),
        ("trusted.vip is true", false),
        ("attribute.blank is_set", false),
        ("field.order is 007", true),
        ("field.order is 7", false),
        ("tag is press other", true),
        ("tag is_not press", false),
        ("queue is que_00000000000000000000000000000001", true),
        ("assignee is_not_set", true),
        ("priority at_least 7", true),
        ("priority greater_than 7", false),
        ("rating at_most 2", false),
        ("event.data.total is 99.90", true),
        ("event.data.total less_than 100", true),
        ("event.data.price greater_than 9", true),
        ("event.data.items.sku is b", true),
        ("event.data.items is_set", true),
        ("event.data.note is_set", false),
        ("event.data.total.currency is_set", false),
    ] {
        let conditions = Conditions::all([parse(line)]);
        assert_eq!(conditions.validate(Usage::Automation), Ok(()));
        assert_eq!(conditions.matches(&facts), expected, "{line}");
        assert_eq!(
            serde_json::from_value::<Conditions>(json!(conditions)).unwrap(),
            conditions
        );
    }
}

#[test]
fn numbers_with_exponents_are_compared() {
    for (number, value) in [
        ("1e-7", "0.0000001"),
        ("-1.25e-8", "-0.0000000125"),
        ("1.5e17", "150000000000000000"),
        ("1e-300", "0"),
    ] {
        let event = serde_json::from_str(&format!(r#"{{"data": {number}}}"#)).unwrap();
        let facts = Facts {
            event: Some(&event),
            ..Facts::default()
        };
        assert!(parse(&format!("event.data is {value}")).matches(&facts), "{number}");
    }
}

#[test]
fn both_lists_must_hold() {
    let list = |truths: &[bool]| {
        Vec::from_iter(
            truths
                .iter()
                .map(|holds| parse(if *holds { "tag is_not_set" } else { "tag is_set" })),
        )
    };
    let matches = |all: &[bool], any: &[bool]| {
        Conditions {
            all: list(all),
            any: list(any),
        }
        .matches(&Facts::default())
    };
    assert!(matches(&[], &[]) && matches(&[true], &[]) && matches(&[true], &[false, true]));
    assert!(!matches(&[true, false], &[true]) && !matches(&[true], &[false]));
}

#[test]
fn validation_locates_the_error() {
    for (line, usage, part) in [
        ("priority is 5", Usage::RoutingRule, "field"),
        ("sla is breached", Usage::Sla, "field"),
        ("attribute. is_set", Usage::Sla, "field"),
        ("trusted.token.plan is_set", Usage::Sla, "field"),
        ("field.plan contains go", Usage::View, "operator"),
        ("subject at_least 1", Usage::Sla, "operator"),
        ("subject contains", Usage::Sla, "values"),
        ("subject contains ", Usage::Sla, "values"),
        ("tag is_set press", Usage::Sla, "values"),
        ("priority is 10", Usage::Sla, "values"),
        ("queue is billing", Usage::Sla, "values"),
        ("status is closed", Usage::View, "values"),
        ("event.data.total at_least many", Usage::Automation, "values"),
    ] {
        let error = Conditions::all([parse("tag is_set"), parse(line)])
            .validate(usage)
            .unwrap_err();
        assert_eq!(error.pointer(), format!("/all/1/{part}"), "{line}");
    }
    assert!(
        Conditions::all(vec![parse("tag is_set"); 21])
            .validate(Usage::Sla)
            .is_err()
    );
}

proptest! {
    #[test]
    fn text_comparison_agrees_with_lowercased_strings(text in "[aAéÉяЯ返]{0,8}", part in "[aAéÉяЯ返]{0,3}") {
        let (lower_text, lower_part) = (text.to_lowercase(), part.to_lowercase());
        prop_assert_eq!(text::contains(&text, &part), lower_text.contains(&lower_part));
        prop_assert_eq!(text::starts_with(&text, &part), lower_text.starts_with(&lower_part));
        prop_assert_eq!(text::ends_with(&text, &part), lower_text.ends_with(&lower_part));
        prop_assert_eq!(text::equals(&text, &part), lower_text == lower_part);
    }
}
