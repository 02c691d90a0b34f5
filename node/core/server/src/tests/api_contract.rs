//! Tests that the API stays compatible with `api_contract/v1.txt`, as `docs/reference/compatibility.md` promises.
//!
//! Additions pass, and `KAIWA_UPDATE=1` records them. A breaking change fails either way, and leaves the file unchanged.

mod compare;
mod contract;

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use self::compare::breaking_changes;
use self::contract::Contract;

/// The source of the table of error codes, which exists only in the tests of its own crate.
const ERROR_CODES: &str = include_str!("../../../runtime/src/problem/codes.rs");

/// Compares `current` with the contract in `file` and returns the breaking changes. If there are none and `update` is
/// set, records `current`.
fn check(file: &Path, current: &Contract, update: bool) -> Vec<String> {
    let frozen = Contract::parse(&fs::read_to_string(file).unwrap());
    assert!(update || !frozen.items.is_empty(), "{} is empty", file.display());
    let breaks = breaking_changes(&frozen, current);
    if update && breaks.is_empty() {
        fs::write(file, current.to_string()).unwrap();
    }
    breaks
}

#[test]
fn the_api_contract_is_unbroken_and_up_to_date() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/api_contract/v1.txt");
    let current = Contract::new(super::complete_openapi_document(), ERROR_CODES);
    assert!(
        Contract::parse(&current.to_string()) == current,
        "the file format loses information"
    );
    let breaks = check(&file, &current, std::env::var_os("KAIWA_UPDATE").is_some());
    assert!(
        breaks.is_empty(),
        "these changes break 1.x clients (see docs/reference/compatibility.md):\n{}",
        breaks.join("\n")
    );
}

const CODES: &str = r#"("gone", &[410], No, "…"), ("late", &[], No, "…")"#;

/// Returns a small API in which clients send `New`, and receive `Item` and `Update`.
fn sample_api() -> Value {
    let named = |name: &str| json!({"$ref": format!("#/components/schemas/{name}")});
    let body = |name| json!({"content": {"json": {"schema": named(name)}}});
    let object = json!({"type": "object", "required": ["id"], "properties": {
        "id": {"type": "string", "minLength": 2, "maxLength": 8},
        "size": {"type": ["integer", "null"], "format": "int32", "default": 1},
        "colors": {"type": "array", "items": named("Color")},
    }});
    json!({
        "paths": {"items": {"post": {
            "operationId": "post_items",
            "tags": ["items"],
            "x-permission": "read | write",
            "security": [{"token": []}, {"api_key": []}],
            "parameters": [{"name": "limit", "in": "query", "schema": {"type": "integer", "maximum": 100}}],
            "requestBody": body("New"),
            "responses": {"201": body("Item"), "204": {"headers": {"Location": {"schema": {"type": "string"}}}}},
        }}},
        "webhooks": {"updated": {"post": {"requestBody": body("Update")}}},
        "x-frames": {"client": {"add": {"schema": named("New"), "x-permission": "write"}}, "server": {"added": {"schema": named("Item")}}},
        "components": {"schemas": {
            "New": object, "Item": object, "Update": object,
            "Color": {"type": "string", "enum": ["red", "dark blue"]},
            "ServerFrame": {"oneOf": [named("Item"), {"type": "string", "enum": ["ping"]}], "discriminator": {"propertyName": "type"}},
        }},
    })
}

/// Sets the value at `path` in the sample API, or removes it if `value` is null. Returns the breaking changes. A path
/// starts at a schema's name, at `post`, or at the root.
fn breaks_after(path: &str, value: Value) -> Vec<String> {
    let pointer = match path {
        _ if path.starts_with('/') => path.to_owned(),
        _ if path.starts_with("post") => format!("/paths/items/{path}"),
        _ => format!("/components/schemas/{path}"),
    };
    let (mut changed, (parent, key)) = (sample_api(), pointer.rsplit_once('/').unwrap());
    let parent = changed.pointer_mut(parent).expect(path).as_object_mut().unwrap();
    match value {
        Value::Null => parent.remove(key),
        value => parent.insert(key.to_owned(), value),
    };
    assert_ne!(changed, sample_api(), "{path}");
    let frozen = Contract::parse(&Contract::new(&sample_api(), CODES).to_string());
    breaking_changes(&frozen, &Contract::new(&changed, CODES))
}

#[test]
fn each_kind_of_breaking_change_is_detected() {
    let required_parameter = json!([{"name": "team", "in": "query", "required": true}]);
    #[rustfmt::skip]
    let changes = [
        ("post", Value::Null, "operation items POST: removed"),
        ("post/operationId", json!("create"), "lost `id=post_items`"),
        ("post/tags", json!(["other"]), "lost `tag=items`"),
        ("post/x-permission", json!("write"), "lost `allow=read`"),
        ("post/security", json!([{"token": []}]), "lost `auth=api_key`"),
        ("post/parameters", json!([]), "query limit: removed"),
        ("post/parameters", required_parameter, "query team: new and required"),
        ("post/parameters/0/required", json!(true), "query limit: gained `required`"),
        ("post/parameters/0/schema/maximum", json!(50), "gained `maximum=50`"),
        ("post/requestBody/required", json!(true), "body: gained `required`"),
        ("post/requestBody/content/json", Value::Null, "body json: removed"),
        ("post/responses/201", Value::Null, "201 json: removed"),
        ("post/responses/202", json!({}), "gained `success=202`"),
        ("post/responses/204/headers", Value::Null, "204 header Location: removed"),
        ("post/responses/201/content/json/schema/$ref", json!("#/components/schemas/Update"), "lost `Item`"),
        ("New/properties/size", Value::Null, "New, size: removed"),
        ("New/required", json!(["id", "size"]), "size: gained `required`"),
        ("New/additionalProperties", json!(false), "gained `closed`"),
        ("New/properties/size/type", json!("integer"), "lost `null`"),
        ("New/properties/size/default", json!(2), "lost `default=1`"),
        ("New/properties/size/maximum", json!(9), "gained `maximum=9`"),
        ("New/properties/id/minLength", json!(3), "gained `minLength=3`"),
        ("New/properties/id/pattern", json!("^a"), "gained `pattern=^a`"),
        ("New/properties/id/enum", json!(["ab"]), "lost `string`"),
        ("Item/properties/size", Value::Null, "Item, size: removed"),
        ("Item/required", json!([]), "id: lost `required`"),
        ("Item/properties/id/type", json!(["string", "null"]), "gained `null`"),
        ("Item/properties/id/type", json!(["string", "number"]), "gained `number`"),
        ("Item/properties/size/format", json!("int64"), "lost `int32`"),
        ("Item/properties/colors/items", json!({"type": "number"}), "colors[]: lost `Color`"),
        ("Color/enum", json!(["red"]), "lost `=dark%20blue`"),
        ("ServerFrame/oneOf", json!([{"enum": ["ping"]}]), "lost `variant=Item`"),
        ("ServerFrame/discriminator/propertyName", json!("kind"), "lost `discriminator=type`"),
        ("/webhooks/updated", Value::Null, "webhook updated: removed"),
        ("Update/required", json!([]), "Update, id: lost `required`"),
        ("/x-frames/server/added", Value::Null, "frame server added: removed"),
        ("/x-frames/client/add/x-permission", json!("own"), "lost `allow=write`"),
    ];
    for (path, value, expected) in changes {
        let breaks = breaks_after(path, value);
        assert!(
            breaks.iter().any(|found| found.ends_with(expected)),
            "{path}: {breaks:?}"
        );
    }
}

#[test]
fn additions_are_allowed() {
    #[rustfmt::skip]
    let changes = [
        ("/paths/items/put", sample_api()["paths"]["items"]["post"].take()),
        ("/webhooks/deleted", sample_api()["webhooks"]["updated"].take()),
        ("post/description", json!("Reworded.")),
        ("post/x-permission", json!("read | write | own")),
        ("post/parameters/0/schema/maximum", json!(500)),
        ("post/responses/201/content/csv", json!({"schema": {"type": "string"}})),
        ("New/properties/options", sample_api()["components"]["schemas"]["Item"].take()),
        ("New/required", json!([])),
        ("New/properties/id/minLength", json!(1)),
        ("New/properties/id/maxLength", Value::Null),
        ("New/properties/id/type", json!(["string", "null"])),
        ("Item/properties/name", json!({"type": "string"})),
        ("Item/required", json!(["id", "size"])),
        ("Item/properties/size/type", json!("integer")),
        ("Color/enum", json!(["red", "dark blue", "green"])),
        ("ServerFrame/oneOf", json!([{"enum": ["ping"]}, {"$ref": "#/components/schemas/Item"}, {"$ref": "#/components/schemas/Update"}])),
    ];
    for (path, value) in changes {
        assert_eq!(breaks_after(path, value), [""; 0], "{path}");
    }
}

#[test]
fn an_update_records_new_error_codes_but_not_changed_ones() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let update = |codes: &str| check(file.path(), &Contract::new(&sample_api(), codes), true);
    assert!(update(CODES).is_empty());
    let more = format!(r#"{CODES}, ("busy", &[429, 503], Yes, "…")"#);
    assert!(update(&more).is_empty());
    for _ in 0..2 {
        assert_eq!(update(CODES), ["error busy: removed"]);
        assert_eq!(update(&more.replace("410", "404")), ["error gone: lost `status=410`"]);
    }
}
