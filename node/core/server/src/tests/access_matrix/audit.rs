//! Checks that every operation and frame declares its audit action, and that a successful sample call leaves it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use engine::query;
use protocol::access::Audit;
use protocol::frames::ClientFrame;
use protocol::limits::PAGE_MAX;
use regex::Regex;
use routing::command::{Command, PresenceChange};
use routing::ids::AgentId;
use serde_json::{Map, Value};
use testing::{API_KEY, OWN_TENANT, TestNode};

use super::connection::{TestConnection, frame_for};
use super::fixture::Fixture;
use super::operations::{Operation, Port};
use super::principals::add_person;

/// The messages of the audit log's screen, as `CATEGORY.ACTION`.
const CATALOG: &str = include_str!("../../../../../web/app/i18n/en/audit.json");

/// Returns what is wrong with a declaration, if anything. `has_layer` is whether the access layer knows the caller and
/// the tenant.
fn flaw(audit: Option<Audit>, has_layer: bool, described: &BTreeSet<&str>) -> Option<String> {
    let Some(audit) = audit else {
        return Some("declares no valid `x-audit`; see `protocol::access::Audit`".to_owned());
    };
    if audit.is_written_by_layer() && !has_layer {
        return Some("must write its record itself, and declare `always` or `sometimes`".to_owned());
    }
    let mut actions = audit.actions().iter();
    let unknown = actions.find(|action| !described.contains(action.as_str()))?;
    Some(format!(
        "declares `{unknown}`, which the web application's `audit.json` lacks"
    ))
}

#[test]
fn every_operation_and_frame_declares_its_audit_action() {
    let catalog: Map<String, Value> = serde_json::from_str(CATALOG).unwrap();
    let described: BTreeSet<&str> = catalog.keys().filter_map(|key| Some(key.split_once('.')?.1)).collect();
    let mut flaws = Vec::new();
    for operation in Operation::all() {
        let has_layer = match operation.requirement() {
            "public" => false,
            "operator" => operation.path.contains("{tenant}"),
            _ => true,
        };
        let found = flaw(operation.audit(), has_layer, &described);
        flaws.extend(found.map(|found| format!("{} {found}", operation.name())));
    }
    for (kind, declared) in ClientFrame::AUDITS {
        let found = flaw(Audit::parse(declared), false, &described);
        flaws.extend(found.map(|found| format!("the frame `{kind}` {found}")));
    }
    assert!(flaws.is_empty(), "{}", flaws.join("\n"));
}

/// Returns each Rust file of the core crates, the features and the state machine, without its comments and tests.
fn sources() -> Vec<(PathBuf, String)> {
    let node = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut paths = Vec::from(["core", "features", "../routing/src"].map(|folder| node.join(folder)));
    let mut found = Vec::new();
    while let Some(path) = paths.pop() {
        if path
            .file_stem()
            .is_some_and(|stem| stem == "tests" || stem == "testing")
        {
            continue;
        }
        if path.is_dir() {
            paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            let lines = text.lines().take_while(|line| *line != "mod tests {");
            let code = Vec::from_iter(lines.filter(|line| !line.trim_start().starts_with("//")));
            found.push((path, code.join("\n")));
        }
    }
    found
}

/// The web application's own router serves only its files, and cannot reach the engine.
#[test]
fn every_route_outside_the_api_description_declares_its_audit_action() {
    let catalog: Map<String, Value> = serde_json::from_str(CATALOG).unwrap();
    let described: BTreeSet<&str> = catalog.keys().filter_map(|key| Some(key.split_once('.')?.1)).collect();
    let route =
        Regex::new(r#"\.(?:route|route_service|nest_service)\(\s*([^,]*),\s*(?:audited\(\s*"([^"]*)")?"#).unwrap();
    let (mut flaws, mut count) = (Vec::new(), 0);
    for (path, code) in sources()
        .iter()
        .filter(|(_, code)| code.contains("axum::routing") || code.contains("routing::get"))
    {
        for found in route.captures_iter(code) {
            let audit = found.get(2).and_then(|declared| Audit::parse(declared.as_str()));
            let flaw = flaw(audit, true, &described);
            flaws.extend(flaw.map(|flaw| format!("{} in {} {flaw}", &found[1], path.display())));
            count += 1;
        }
    }
    assert!(flaws.is_empty(), "wrap the handler in `audited`:\n{}", flaws.join("\n"));
    assert!(count >= 25, "only {count} routes were found");
}

/// This also covers the operations whose sample call fails.
#[test]
fn some_code_writes_each_action_that_is_left_to_a_handler() {
    let code = String::from_iter(sources().into_iter().map(|(_, code)| code));
    for operation in Operation::all() {
        let Some(audit) = operation.audit().filter(|audit| !audit.is_written_by_layer()) else {
            continue;
        };
        for action in audit.actions() {
            let is_written = code.contains(&format!("\"{action}\""));
            assert!(
                is_written,
                "{} declares `{action}`, which no code writes",
                operation.name()
            );
        }
    }
}

#[tokio::test]
async fn a_read_that_cannot_be_recorded_sends_no_data() {
    let rig = crate::tests::rig().await;
    let owner = rig.session_with_role("owner").await;
    // A frozen tenant, and a standby site without its leader, answer queries at most.
    *rig.node.refuses_commands.lock() = Some(runtime::error::EngineError::NoLeader);
    rig.get("/v1/session", &owner.bearer).await.ok();
    assert_eq!(rig.get("/v1/changes/contacts", &owner.bearer).await.status, 503);
    *rig.node.refuses_commands.lock() = None;
    let last = last_record(&rig).await;
    rig.get("/v1/changes/contacts", &owner.bearer).await.ok();
    assert_eq!(actions_after(&rig, last).await, ["sync_contacts"]);
}

async fn last_record(rig: &TestNode) -> u64 {
    rig.state.query(OWN_TENANT, query::AuditRange).await.unwrap().1
}

/// Returns the actions of the records after number `after`. A deleted tenant has none.
async fn actions_after(rig: &TestNode, after: u64) -> Vec<String> {
    let page = query::AuditLog { after, limit: PAGE_MAX };
    let lines = rig.state.query(OWN_TENANT, page).await.unwrap_or_default();
    let records = lines.iter().map(|line| serde_json::from_str::<Value>(line).unwrap());
    records
        .map(|record| record["action"].as_str().unwrap().to_owned())
        .collect()
}

/// Returns whether a successful call kept its declaration. Any operation may also record a `view`.
fn is_kept(audit: &Audit, recorded: &[String], had_effect: bool) -> bool {
    let has_declared = recorded.iter().any(|action| audit.actions().contains(action));
    let has_only_views = recorded.iter().all(|action| action == "view");
    match audit {
        Audit::None => has_only_views,
        Audit::Read(_) | Audit::Request(_) | Audit::Batch(_) => has_declared,
        Audit::Always(_) => has_declared || !had_effect,
        Audit::Sometimes(_) => has_declared || has_only_views,
    }
}

#[tokio::test]
async fn a_successful_call_leaves_the_declared_action() {
    let fixture = Fixture::new().await;
    let rig = &fixture.rig;
    let (mut violations, mut proven, mut person) = (Vec::new(), BTreeSet::new(), 1_000);
    for operation in Operation::all() {
        let Some(audit) = operation.audit() else { continue };
        let name = operation.name();
        for call in operation.calls(&fixture.subjects) {
            // Each call has a new caller, because a repeated read leaves no record.
            person += 1;
            let owner = add_person(rig, OWN_TENANT, person, "owner", None).await;
            let (port, bearer) = match operation.is_served_on(Port::Public) {
                true => (Port::Public, owner.bearer.as_str()),
                false => (Port::Admin, API_KEY),
            };
            let mut request = call.request();
            let credential = format!("Bearer {bearer}").parse().unwrap();
            request.headers_mut().insert("authorization", credential);

            let (last, before) = (last_record(rig).await, rig.node.rows_hash());
            let status = fixture.send_without_reset(port, request).await.status;
            let had_effect = name.starts_with("GET ") || before != rig.node.rows_hash();
            let recorded = actions_after(rig, last).await;
            fixture.reset().await;
            if !(200..300).contains(&status) {
                continue;
            }
            if !is_kept(&audit, &recorded, had_effect) {
                violations.push(format!("{name} declares {audit:?}, but recorded {recorded:?}"));
            }
            proven.extend(recorded);
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    // Otherwise the test would pass if every sample call failed.
    for action in [
        "add_address",
        "change_resources",
        "download_file",
        "export_contacts",
        "export_conversation",
        "read_feed",
        "search_contacts",
        "sync_contacts",
        "view",
    ] {
        assert!(proven.contains(action), "no call recorded `{action}`: {proven:#?}");
    }
}

#[tokio::test]
async fn a_successful_frame_leaves_the_declared_action() {
    let fixture = Fixture::new().await;
    let (rig, subject) = (&fixture.rig, &fixture.subjects[0]);
    let mut proven = BTreeSet::new();
    for (person, (kind, declared)) in (1_000..).zip(ClientFrame::AUDITS) {
        let owner = add_person(rig, OWN_TENANT, person, "owner", None).await;
        // Only someone who is signed in can join a conversation.
        let (agent, presence) = (AgentId(person), PresenceChange::Available);
        rig.run(OWN_TENANT, Command::SignIn { agent, presence });
        let mut connection = TestConnection::open(rig, &owner.bearer).await.unwrap();
        let last = last_record(rig).await;
        let exchange = connection.send(frame_for(kind, &subject.conversation, None)).await;
        let recorded = actions_after(rig, last).await;
        fixture.reset().await;
        if exchange.reply["type"] != "error" {
            let is_as_declared = is_kept(&Audit::parse(declared).unwrap(), &recorded, true);
            assert!(
                is_as_declared,
                "`{kind}` declares `{declared}`, but recorded {recorded:?}"
            );
            proven.extend(recorded);
        }
    }
    assert!(proven.contains("view") && proven.contains("join_as"), "{proven:?}");
}
