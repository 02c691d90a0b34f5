use std::collections::BTreeMap;

use regex::Regex;
use serde_json::{Value, json};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::{OPTIONAL, REQUIRED, Target, may_refer, of, select};
use crate::resources::{KINDS, Kind};
use crate::schema_reader::tag_of;
use crate::settings::PolicyBody;

/// The fields that look like references, but prevent no deletion here.
const NOT_REFERENCES: [&str; 10] = [
    // Nothing may keep a wrong article published. The test then fails, which shows the break.
    "ai_agent/tests/*/article",
    // The name of a channel, such as `email`, which is not that of a `channel` resource.
    "bot/channels/*",
    "channel/channel",
    "report_schedule/channel",
    "retention_rule/channels/*",
    "transcription_rule/channels/*",
    // An alias within the same resource.
    "channel/http/signature/secret",
    // A recording is a record of the automation feature, whose route protects it.
    "flow/steps/*/play/*",
    "team/display_name",
    "widget/fields/*/name",
];

/// One text field or set of conditions in a kind's schema.
struct Leaf {
    path: String,
    description: String,
    /// Whether its type is an ID, a skill or conditions.
    is_typed: bool,
    /// A body that has only this field.
    sample: Value,
}

fn leaves(schema: &Value, parts: &BTreeMap<String, Value>, inherited: &str) -> Vec<Leaf> {
    let description = match inherited {
        "" => schema["description"].as_str().unwrap_or_default(),
        inherited => inherited,
    };
    let leaf = |is_typed: bool, sample: Value| Leaf {
        path: String::new(),
        description: description.replace('\n', " "),
        is_typed,
        sample,
    };
    match schema["$ref"].as_str().and_then(|to| to.rsplit('/').next()) {
        Some("Conditions") => {
            let condition = json!({"field": "tag", "operator": "is", "values": ["x"]});
            return vec![leaf(true, json!({"any": [condition]}))];
        }
        Some(name) => {
            return parts
                .get(name)
                .map_or_else(Vec::new, |part| leaves(part, parts, description));
        }
        None => {}
    }
    let mut all = Vec::new();
    for key in ["oneOf", "anyOf", "allOf"] {
        for branch in schema[key].as_array().into_iter().flatten() {
            for mut one in leaves(branch, parts, description) {
                if let Some((tag, variant)) = tag_of(branch) {
                    one.sample[tag] = json!(variant);
                }
                all.push(one);
            }
        }
    }
    let mut nest = |step: &str, inner: &Value, inherited: &str, wrap: &dyn Fn(Value) -> Value| {
        all.extend(leaves(inner, parts, inherited).into_iter().map(|one| Leaf {
            path: format!("/{step}{}", one.path),
            description: one.description,
            is_typed: one.is_typed,
            sample: wrap(one.sample),
        }));
    };
    for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
        nest(name, inner, "", &|sample| json!({ name.as_str(): sample }));
    }
    if let Some(inner) = schema.get("items") {
        nest("*", inner, description, &|sample| json!([sample]));
    }
    if let Some(inner) = schema.get("additionalProperties") {
        nest("*", inner, description, &|sample| json!({ "key": sample }));
    }
    if schema["type"].to_string().contains("string") && schema.get("enum").is_none() {
        let pattern = schema["pattern"].as_str().unwrap_or_default();
        all.push(match pattern.strip_suffix("[0-9a-f]{32}$") {
            Some(prefix) => leaf(true, json!(format!("{}{:032}", &prefix[1..], 1))),
            None => leaf(schema["format"] == "skill", json!("x")),
        });
    }
    all
}

fn by_name(schemas: Vec<(String, RefOr<Schema>)>) -> BTreeMap<String, Value> {
    schemas.into_iter().map(|(name, one)| (name, json!(one))).collect()
}

fn leaves_of(kind: &Kind) -> Vec<Leaf> {
    let mut schemas = Vec::new();
    (kind.schemas)(&mut schemas);
    let parts = by_name(schemas);
    leaves(&parts[&*(kind.type_name)()], &parts, "")
}

/// Returns whether a field is named after something that can be deleted, such as `team` or `queues`.
fn is_named(leaf: &Leaf) -> bool {
    let others = ["queue", "agent", "calendar", "skill", "sla", "field", "account"];
    let is_kind = |word: &str| Kind::named(word).is_some() || others.contains(&word);
    let name = leaf.path.rsplit('/').find(|step| *step != "*").unwrap();
    is_kind(name) || name.strip_suffix('s').is_some_and(is_kind)
}

/// A field looks like a reference if its type, its name or its description says so.
#[test]
fn every_field_that_looks_like_a_reference_is_reported() {
    let names_something = Regex::new("[Nn]ames? of|` resource").unwrap();
    let names_a_step = Regex::new("name of the (next )?step").unwrap();
    let mut unreported = Vec::new();
    for kind in KINDS {
        for leaf in leaves_of(&kind) {
            let is_described = names_something.is_match(&leaf.description) && !names_a_step.is_match(&leaf.description);
            let found = of(kind.word, &leaf.sample);
            assert!(found.iter().all(|one| may_refer(kind.word, &one.target)), "{found:?}");
            if (leaf.is_typed || is_described || is_named(&leaf)) && found.is_empty() {
                unreported.push(format!("{}{}", kind.word, leaf.path));
            }
        }
    }
    let mut expected = NOT_REFERENCES;
    expected.sort_unstable();
    unreported.sort_unstable();
    assert_eq!(unreported, expected, "add the new field to `REQUIRED` or `OPTIONAL`");
}

/// The routing policy has typed walkers, which a new field would bypass without a compile error.
#[test]
fn the_routing_policy_has_no_reference_that_is_not_walked() {
    let mut schemas = Vec::new();
    <PolicyBody as ToSchema>::schemas(&mut schemas);
    let mut found = leaves(&json!(<PolicyBody as PartialSchema>::schema()), &by_name(schemas), "");
    // `/skills` defines the skills.
    found.retain(|leaf| (leaf.is_typed || is_named(leaf)) && leaf.path != "/skills/*");
    let mut paths: Vec<String> = found.into_iter().map(|leaf| leaf.path).collect();
    paths.sort_unstable();
    let walked = [
        "/fallback/preferred/*/skill",
        "/fallback/preferred_agent/agent",
        "/fallback/queues/*",
        "/fallback/required/*/skill",
        "/queues/*/at_closing/then/move_queue",
        "/queues/*/calendar",
        "/queues/*/escalations/*/action/move_queue",
        "/queues/*/escalations/*/action/reclassify/preferred/*/skill",
        "/queues/*/escalations/*/action/reclassify/required/*/skill",
        "/queues/*/handoff_queue",
        "/queues/*/relaxations/*/skill",
        "/queues/*/when_closed/move_queue",
        "/rules/*/conditions",
        "/rules/*/parts/*/classification/preferred/*/skill",
        "/rules/*/parts/*/classification/preferred_agent/agent",
        "/rules/*/parts/*/classification/queues/*",
        "/rules/*/parts/*/classification/required/*/skill",
        "/slas/*/calendar",
        "/slas/*/conditions",
    ];
    assert_eq!(paths, walked, "walk the new field in `routing::settings::references`");
}

#[test]
fn every_listed_field_and_kind_exists() {
    for &(kinds, path, target) in REQUIRED.iter().chain(OPTIONAL) {
        for word in kinds.split(' ') {
            let leaves = leaves_of(&Kind::named(word).expect(word));
            let exists = leaves.iter().any(|leaf| !select(&leaf.sample, path).is_empty());
            assert!(exists, "{word} has no {path}");
        }
        if let Target::Named(word) | Target::Tested(word) = target {
            assert!(Kind::named(word).is_some(), "{word} is not a kind");
        }
    }
}

#[test]
fn references_have_pointers_and_only_added_tags_are_required() {
    let body = json!({
        "conditions": {"all": [{"field": "field.plan", "operator": "is_set"}]},
        "actions": [{"type": "remove_tags", "tags": ["old"]}, {"type": "add_tags", "tags": ["new"]}],
    });
    let found = of("automation_rule", &body).into_iter();
    let found: Vec<String> = found
        .map(|one| format!("{} {} {}", one.pointer, one.target, one.is_required))
        .collect();
    assert_eq!(
        found,
        [
            "/actions/1/tags/0 tag `new` true",
            "/actions/0/tags/0 tag `old` false",
            "/conditions/all/0 conversation_field `plan` false",
        ]
    );
}
