//! Tests that the OpenAPI document is complete and matches the routers.

use std::collections::BTreeSet;

use axum::body::Body;
use axum::http::Request;
use serde_json::Value;
use testing::{API_KEY, TestNode, customer, supervisor};

const METHODS: [&str; 5] = ["get", "put", "post", "delete", "patch"];

fn document() -> Value {
    serde_json::to_value(crate::tests::openapi_document()).unwrap()
}

/// Returns the path, method and definition of every operation in the document.
fn operations(document: &Value) -> Vec<(String, String, Value)> {
    let mut found = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            assert!(
                METHODS.contains(&method.as_str()) || method == "head",
                "{method} {path}"
            );
            found.push((path.clone(), method.clone(), operation.clone()));
        }
    }
    found
}

/// Returns a router's paths, parsed from its `Debug` output because axum has no other way to list them.
fn routed(router: &axum::Router) -> BTreeSet<String> {
    let text = format!("{router:?}");
    let quoted = text.split('"').skip(1).step_by(2);
    quoted
        .filter(|path| path.starts_with('/') && !path.contains("{*"))
        .filter(|path| *path != "/")
        .map(str::to_owned)
        .collect()
}

/// Adds every `$ref` in `value` to `found`.
fn walk(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Object(map) => {
            found.extend(map.get("$ref").and_then(Value::as_str).map(str::to_owned));
            map.values().for_each(|value| walk(value, found));
        }
        Value::Array(list) => list.iter().for_each(|value| walk(value, found)),
        _ => {}
    }
}

fn concrete(path: &str) -> String {
    path.replace("{conversation}", "conv_00000000000000000000000000000001")
        .replace("{tenant}", "ten_00000000000000000000000000000001")
        .replace("{calendar}", "cal_00000000000000000000000000000001")
        .replace("{queue}", "que_00000000000000000000000000000001")
        .replace("{agent}", "agt_00000000000000000000000000000001")
        .replace("{session}", "ses_00000000000000000000000000000001")
        .replace("{api_key}", "key_00000000000000000000000000000001")
        .replace("{node}", "1")
        .replace("{shard}", "1")
        .replace("{kid}", "a-key")
        .replace("{skill}", "billing")
        .replace("{view}", &routing::ids::ViewId(1).to_string())
        .replace("{file}", "file_00000000000000000000000000000001")
}

#[tokio::test]
async fn documented_paths_are_the_routed_ones() {
    let rig = crate::tests::rig().await;
    let document = document();
    // One route serves all resource kinds, but the document describes each kind separately.
    let of_any_kind = |path: &String| {
        let kinds = policy::resources::KINDS.iter();
        kinds.fold(path.clone(), |path, kind| {
            path.replace(&format!("/resources/{}", kind.word), "/resources/{kind}")
        })
    };
    let paths = document["paths"].as_object().unwrap().keys();
    let documented: BTreeSet<String> = paths.map(of_any_kind).collect();
    let (public, admin) = (routed(&rig.public), routed(&rig.admin));
    assert!(
        public.contains("/v1/conversations/{conversation}/entries"),
        "axum's Debug output has changed: {public:?}"
    );
    let both: BTreeSet<String> = public.union(&admin).cloned().collect();
    assert_eq!(both, documented);
    assert!(
        admin
            .iter()
            .all(|path| path.starts_with("/v1/admin/") || !path.starts_with("/v1/"))
    );
}

#[tokio::test]
async fn only_documented_methods_are_allowed() {
    let rig = crate::tests::rig().await;
    let document = document();
    for (path, item) in document["paths"].as_object().unwrap() {
        let (router, key) = match path.starts_with("/v1/admin/") || path == "/metrics" {
            true => (&rig.admin, API_KEY.to_owned()),
            false => (&rig.public, customer("ann")),
        };
        for method in METHODS {
            let upper = method.to_uppercase();
            let got = TestNode::send(router, TestNode::request(&upper, &concrete(path), Some(&key), None)).await;
            if item.get(method).is_some() {
                assert!(
                    got.status != 405 && got.json["code"] != "unknown_route",
                    "{method} {path}: {got:?}"
                );
            } else {
                assert_eq!(got.problem(), (405, "method_not_allowed"), "{method} {path}");
                let allow = got.header("allow").expect("Allow");
                let listed: BTreeSet<_> = allow.split(", ").map(str::to_lowercase).collect();
                let wanted: BTreeSet<_> = item.as_object().unwrap().keys().cloned().collect();
                assert_eq!(listed, wanted, "{path}");
            }
        }
    }
}

#[tokio::test]
async fn an_idempotency_key_is_documented_where_it_is_read() {
    let set_up = async || {
        let rig = crate::tests::rig().await;
        let owner = rig.session_with_role("owner").await;
        (rig, owner.bearer)
    };
    let (mut rig, mut owner) = set_up().await;
    let mut wrong = Vec::new();
    for (path, method, operation) in operations(&document()) {
        let (router, keys) = match path.starts_with("/v1/admin/") || path == "/metrics" {
            true => (&rig.admin, vec![API_KEY.to_owned()]),
            // A route refuses a caller without its permission before it reads the header.
            false => (&rig.public, vec![customer("ann"), supervisor(), owner.clone()]),
        };
        let (mut is_read, mut is_changed) = (false, false);
        for key in keys {
            let mut request = TestNode::request(&method.to_uppercase(), &concrete(&path), Some(&key), None);
            let headers = request.headers_mut();
            headers.insert("idempotency-key", "".parse().unwrap());
            let got = TestNode::send(router, request).await;
            is_read |= got.json["code"] == "bad_idempotency_key";
            is_changed |= got.status.is_success() && method != "get";
        }
        let given = operation["parameters"].as_array().into_iter().flatten();
        let is_documented = given.into_iter().any(|one| one["name"] == "Idempotency-Key");
        if is_documented != is_read {
            wrong.push(format!("{method} {path}: documented: {is_documented}, read: {is_read}"));
        }
        // The request may have ended the session or deleted the tenant.
        if is_changed {
            (rig, owner) = set_up().await;
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn every_schema_reference_resolves() {
    let document = document();
    let mut references = Vec::new();
    walk(&document, &mut references);
    assert!(references.len() > 100);
    for reference in references {
        let pointer = reference.strip_prefix('#').expect("a local reference");
        assert!(document.pointer(pointer).is_some(), "{reference} does not resolve");
    }
}

#[test]
fn every_operation_is_fully_described() {
    let document = crate::tests::complete_openapi_document().clone();
    assert_eq!(
        document["openapi"]
            .as_str()
            .unwrap()
            .split('.')
            .take(2)
            .collect::<Vec<_>>(),
        ["3", "1"]
    );
    assert!(document["info"]["title"] == "kaiwa" && document["info"]["version"].is_string());
    let mut ids = BTreeSet::new();
    for (path, method, operation) in operations(&document) {
        let here = format!("{method} {path}");
        assert!(
            ids.insert(operation["operationId"].as_str().unwrap().to_owned()),
            "{here}: id used twice"
        );
        assert!(operation["summary"].is_string(), "{here}: not described");
        assert!(
            operation["tags"].as_array().is_some_and(|tags| tags.len() == 1),
            "{here}: expected exactly one tag"
        );
        assert!(
            document["tags"]
                .as_array()
                .unwrap()
                .iter()
                .any(|tag| tag["name"] == operation["tags"][0]),
            "{here}: describe its tag in node/core/api/src/openapi/names.rs"
        );
        let responses = operation["responses"].as_object().unwrap();
        // The login routes respond with redirects.
        let success = if (path.starts_with("/v1/login") || path.starts_with("/v1/mailbox-sign-in")) && method == "get" {
            '3'
        } else {
            '2'
        };
        assert!(
            responses.keys().any(|status| status.starts_with(success)),
            "{here}: no success response"
        );
        assert_eq!(responses["default"]["$ref"], "#/components/responses/Problem", "{here}");
        let described = |response: &Value| response["$ref"].is_string() || response["description"].is_string();
        assert!(
            responses.values().all(described),
            "{here}: a response without description"
        );
        let none = Vec::new();
        let given = operation["parameters"].as_array().unwrap_or(&none);
        let named: BTreeSet<_> = given
            .iter()
            .filter(|p| p["in"] == "path")
            .map(|p| p["name"].as_str().unwrap())
            .collect();
        let wanted: BTreeSet<_> = path
            .split('/')
            .filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
            .collect();
        assert_eq!(named, wanted, "{here}: path parameters");
        assert!(
            given
                .iter()
                .filter(|p| p["in"] == "path")
                .all(|p| p["required"] == true),
            "{here}"
        );
        assert_eq!(
            operation["security"].is_array(),
            path.starts_with("/v1/"),
            "{here}: security"
        );
        let takes_body = ["post", "put", "patch"].contains(&method.as_str());
        let content = operation["requestBody"]["content"].as_object().into_iter().flatten();
        let bodies: Vec<_> = content.map(|(media_type, _)| media_type.as_str()).collect();
        let is_file = path.contains("/files") && takes_body;
        assert!(
            if is_file {
                bodies[0].ends_with("octet-stream")
            } else if path == "/v1/events" {
                BTreeSet::from_iter(bodies.clone())
                    == BTreeSet::from(["application/cloudevents+json", "application/cloudevents-batch+json"])
            } else if path.contains("/import/") {
                bodies == ["application/x-ndjson"]
            } else {
                bodies == ["application/json"; 1][..usize::from(takes_body)]
            },
            "{here}: {bodies:?}"
        );
    }
    assert!(ids.len() > 50, "{}", ids.len());
}

#[test]
fn request_schemas_forbid_unknown_fields() {
    let document = crate::tests::complete_openapi_document().clone();
    for (path, method, operation) in operations(&document) {
        let Some(reference) = operation["requestBody"]["content"]["application/json"]["schema"]["$ref"].as_str() else {
            continue;
        };
        let schema = document.pointer(reference.strip_prefix('#').unwrap()).unwrap();
        assert_eq!(schema["additionalProperties"], false, "{method} {path}: {schema}");
    }
}

#[tokio::test]
async fn document_is_served_on_both_listeners_without_a_key() {
    let rig = crate::tests::rig().await;
    for (router, is_public) in [(&rig.public, true), (&rig.admin, false)] {
        let got = TestNode::send(
            router,
            Request::get("/openapi.json?strict=true").body(Body::empty()).unwrap(),
        )
        .await;
        assert_eq!(got.header("content-type"), Some("application/json"));
        let served = got.ok();
        let has = |path: &str, method: &str| served["paths"][path][method].is_object();
        // A schema forbids unknown fields where a request uses it, so only those schemas are the same on both ports.
        let (whole, mut pending, mut seen) = (document(), Vec::new(), BTreeSet::new());
        for (_, _, operation) in operations(&served) {
            walk(&operation["requestBody"], &mut pending);
        }
        while let Some(reference) = pending.pop() {
            if seen.insert(reference.clone()) {
                let schema = served.pointer(&reference[1..]).unwrap();
                assert_eq!(Some(schema), whole.pointer(&reference[1..]), "{reference}");
                walk(schema, &mut pending);
            }
        }
        assert!(seen.len() > 20, "{seen:?}");
        walk(&served, &mut pending);
        for reference in pending {
            assert!(
                served.pointer(&reference[1..]).is_some(),
                "{reference} does not resolve"
            );
        }
        assert!(has("/livez", "get") && has("/v1/admin/tenants/{tenant}", "get"));
        assert_eq!(has("/v1/me", "get"), is_public);
        assert_eq!(has("/v1/connections/receive", "post"), is_public);
        assert_eq!(has("/v1/admin/tenants/{tenant}", "put"), !is_public);
        assert_eq!(has("/metrics", "get"), !is_public);
        let queues = &served["paths"]["/v1/admin/tenants/{tenant}/queues"]["get"];
        assert_eq!(queues["security"].to_string().contains("admin_key"), !is_public);
        assert!(queues["responses"]["401"].is_object() && queues["responses"]["403"].is_object());
    }
}

/// Checks that no two API types have the same schema name. The OpenAPI document keys schemas by name, so a duplicate
/// would silently replace the other type's schema.
#[test]
fn schema_names_are_unique() {
    let mut dirs = vec![std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")];
    let mut names = std::collections::BTreeMap::new();
    while let Some(dir) = dirs.pop() {
        for path in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                dirs.extend((!path.ends_with("node_modules")).then_some(path));
                continue;
            }
            if path.extension().is_none_or(|extension| extension != "rs") {
                continue;
            }
            let text = std::fs::read_to_string(&path).unwrap();
            let mut derives = false;
            for line in text.lines() {
                derives |= line.starts_with("#[derive(") && line.contains("ToSchema");
                derives &= !line.starts_with("#[schema(as = ");
                let mut words = line
                    .split_whitespace()
                    .skip_while(|word| !matches!(*word, "struct" | "enum"));
                if let (true, Some(_), Some(name)) = (line.starts_with("pub"), words.next(), words.next()) {
                    let name = name
                        .trim_end_matches(|letter: char| !letter.is_alphanumeric())
                        .to_owned();
                    if std::mem::take(&mut derives) {
                        let other = names.insert(name.clone(), path.clone());
                        assert_eq!(other, None, "{name} is also in {}", path.display());
                    }
                }
            }
        }
    }
    assert!(names.len() > 100, "{}", names.len());
}

#[test]
fn parameters_that_share_a_name_keep_their_own_schemas() {
    let document = document();
    let schema = |path: &str, name: &str| {
        let parameters = document["paths"][path]["get"]["parameters"].as_array().unwrap();
        let parameter = parameters.iter().find(|parameter| parameter["name"] == name);
        parameter.unwrap()["schema"].to_string()
    };
    let export = schema("/v1/conversations/{conversation}/export", "format");
    assert!(export.contains("vcon") && !export.contains("csv"), "{export}");
    let by = schema("/v1/reports/summary", "by");
    assert!(by.contains("topic") && !by.contains("interval"), "{by}");
    // Shard 0 holds the cluster metadata.
    let shard = schema("/v1/admin/cluster/shards/{shard}/backup", "shard");
    assert!(shard.contains(r#""minimum":0"#), "{shard}");
}

#[test]
fn no_schema_is_a_tuple() {
    for (name, schema) in document()["components"]["schemas"].as_object().unwrap() {
        let is_tuple = schema.to_string().contains("prefixItems");
        assert!(
            !is_tuple,
            "{name} has a tuple, which client generators reject: use a struct"
        );
    }
}
