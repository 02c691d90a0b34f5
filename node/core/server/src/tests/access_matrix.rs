//! Access control tests that are generated from the API description.
//!
//! Every operation and frame is tried as every [principal](principals), with three checks:
//!
//! - The request reaches its handler if and only if the principal meets the declared requirement.
//! - No request causes a server error.
//! - An outsider, who has no access to the conversations of the [fixture], can neither read nor change them, their
//!   contacts or their files.
//!
//! A new route is covered without a change here, unless it is public. [`relationships`] covers the rules that depend on
//! a caller's part in a conversation, and [`audit`] what each operation leaves in the audit log.

mod audit;
mod cast;
mod connection;
mod fixture;
mod operations;
mod principals;
mod relationships;

use std::collections::BTreeSet;

use protocol::access::{BUILT_IN_ROLES, Permission, Requirement};
use protocol::frames::ClientFrame;
use serde_json::json;

use self::connection::{TestConnection, frame_for};
use self::fixture::{COMPANY_MARKER, Fixture, MARKER, Outcome};
use self::operations::{Call, Operation, Port};
use self::principals::{Kind, PERMISSIONS, Principal, ROLES};

/// The operations that need no credential. Each one is harmless, or verifies a signature, link or password itself.
const PUBLIC: &[&str] = &[
    "GET /livez",
    "GET /readyz",
    "GET /readyz/active",
    "GET /metrics",
    "GET /openapi.json",
    "GET /asyncapi.json",
    "GET /v1/avatars/{tenant}/{agent}/{digest}",
    "GET /v1/channels/{tenant}/{channel}",
    "POST /v1/channels/{tenant}/{channel}",
    "GET /v1/files/{file}",
    "POST /v1/invitations/accept",
    "POST /v1/invitations/lookup",
    "GET /v1/login",
    "GET /v1/login/callback",
    "POST /v1/login/passkey",
    "POST /v1/login/passkey/options",
    "POST /v1/login/password",
    "POST /v1/login/second-factor",
    "GET /v1/mailbox-sign-in/callback",
    "POST /v1/password-reset",
    "POST /v1/password-reset/confirm",
    "GET /v1/sign-in-options",
    "GET /v1/surveys/{token}",
    "POST /v1/surveys/{token}",
    "POST /v1/voice-lines/{tenant}/{line}/heartbeat",
    "POST /v1/voice-lines/{tenant}/{line}/calls",
    "GET /v1/voice-lines/{tenant}/{line}/changes",
    "POST /v1/voice-lines/{tenant}/{line}/files",
    "GET /v1/voice-lines/{tenant}/{line}/voicemail-greeting",
    "POST /v1/voice-lines/{tenant}/{line}/voicemails",
    "POST /v1/voice-lines/{tenant}/{line}/ivr",
    "POST /v1/voice-lines/{tenant}/{line}/prompts",
    "GET /v1/widgets/{tenant}/{widget}",
    "POST /v1/widgets/{tenant}/{widget}",
    "GET /v1/widgets/{tenant}/{widget}/challenge",
    "GET /v1/widgets/{tenant}/{widget}/logo/{digest}",
    "GET /v1/workforce/calendars/{token}",
];

#[test]
fn the_role_table_is_complete() {
    let permissions: BTreeSet<_> = Permission::ALL.into_iter().map(Permission::as_str).collect();
    assert_eq!(
        permissions,
        PERMISSIONS.iter().map(|(name, _)| *name).collect::<BTreeSet<_>>()
    );
    assert_eq!(BTreeSet::from(BUILT_IN_ROLES), BTreeSet::from(ROLES));
}

#[test]
fn every_operation_declares_a_permission() {
    let mut public = BTreeSet::new();
    for operation in Operation::all() {
        let (name, requirement) = (operation.name(), operation.requirement());
        assert!(requirement.parse::<Requirement>().is_ok(), "{name}: {requirement}");
        if operation.path.starts_with("/v1/admin/") && !operation.path.contains("{tenant}") {
            assert_eq!(requirement, "operator", "{name} affects all tenants");
        }
        if requirement == "public" {
            public.insert(name);
        }
    }
    let allowed: BTreeSet<_> = PUBLIC.iter().map(|name| (*name).to_owned()).collect();
    let difference: Vec<_> = public.symmetric_difference(&allowed).collect();
    assert!(
        difference.is_empty(),
        "`PUBLIC` differs from the API description in {difference:#?}"
    );
}

#[test]
fn every_frame_declares_a_permission() {
    // serde lists the variants in its error for an unknown one.
    let error = serde_json::from_value::<ClientFrame>(json!({"type": "?"}))
        .unwrap_err()
        .to_string();
    let types: BTreeSet<_> = error.split('`').skip(3).step_by(2).collect();
    let declared: BTreeSet<_> = ClientFrame::REQUIREMENTS.iter().map(|(name, _)| *name).collect();
    assert_eq!(declared, types);
    assert!(
        ClientFrame::REQUIREMENTS
            .iter()
            .all(|(_, requirement)| *requirement != Requirement::Public)
    );
}

/// Returns whether the route layer of `port` must let `principal` reach the handler of `operation`.
fn is_admitted(operation: &Operation, port: Port, principal: &Principal) -> bool {
    match (port, operation.requirement()) {
        _ if !operation.is_served_on(port) => false,
        (_, "public") => true,
        (Port::Admin, _) => principal.kind == Kind::Operator,
        _ if principal.is_foreign && operation.path.contains("{tenant}") => false,
        (Port::Public, requirement) => principal.meets(requirement),
    }
}

/// Returns what is wrong with the outcome of a call, if anything.
fn violation(
    operation: &Operation,
    port: Port,
    call: &Call,
    principal: &Principal,
    outcome: &Outcome,
) -> Option<&'static str> {
    // The test node is in no cluster, which the readiness probe and the operator's routes report.
    let needs_cluster = operation.path.starts_with("/readyz") || operation.requirement() == "operator";
    if outcome.status >= 500 && !(needs_cluster && matches!(outcome.status, 502 | 503)) {
        return Some("caused a server error");
    }
    let is_refusal = matches!(outcome.status, 401 | 403 | 404);
    if !is_admitted(operation, port, principal) {
        // Another method of the same path may be served.
        let is_wrong_method = outcome.status == 405 && !operation.is_served_on(port);
        let is_refused = !outcome.has_reached_handler && !outcome.has_changed_state && (is_refusal || is_wrong_method);
        return (!is_refused).then_some("was not refused by the route layer");
    }
    if !outcome.has_reached_handler {
        return Some("was refused by the route layer");
    }
    if !principal.is_outsider {
        return None;
    }
    if outcome.text.contains(MARKER) {
        return Some("got data outside its queues");
    }
    let is_kept_from_companies = principal.is_foreign || principal.name.contains("team");
    let has_company = outcome.text.contains(COMPANY_MARKER) || (operation.path.contains("{company}") && !is_refusal);
    if is_kept_from_companies && has_company {
        return Some("reached a company outside its teams");
    }
    // This route reports a refusal in its body.
    if matches!(operation.path, "/v1/conversations/bulk" | "/v1/conversations/unread")
        && (outcome.has_changed_state || !outcome.text.contains(r#""ok":false"#))
    {
        return Some("was not refused a conversation outside its queues");
    }
    // In another tenant, the same customer ID names a different contact.
    let names_own_contact = principal.is_foreign && operation.path.contains("{customer}");
    if !operation.is_about_subject() || names_own_contact {
        return None;
    }
    // Any other error means that access was not checked first, or that the sample request is invalid.
    let is_refused = is_refusal || (call.omits_epoch && outcome.status == 422);
    (!is_refused || outcome.has_changed_state).then_some("was not refused an object outside its queues")
}

/// Makes the selected calls on `port` as every principal. Returns the operations that showed the marker to the owner.
async fn check_operations(port: Port, is_selected: fn(&Operation) -> bool) -> BTreeSet<String> {
    let (fixture, operations) = (Fixture::new().await, Operation::all());
    let (mut violations, mut with_marker) = (Vec::new(), BTreeSet::new());
    assert!(operations.iter().any(is_selected));
    for operation in operations.into_iter().filter(is_selected) {
        let name = operation.name();
        for (index, call) in operation.calls(&fixture.subjects).iter().enumerate() {
            for principal in &fixture.principals {
                // Further calls differ only in their object, which the route layer does not look at.
                if index > 0 && !(principal.is_outsider && is_admitted(&operation, port, principal)) {
                    continue;
                }
                let outcome = fixture.send(port, principal.authorize(call.request())).await;
                if let Some(violation) = violation(&operation, port, call, principal, &outcome) {
                    let (who, status) = (&principal.name, outcome.status);
                    violations.push(format!("{name}: {who} {violation}: {status} {:.200}", outcome.text));
                }
                if principal.name == "owner" && outcome.text.contains(MARKER) {
                    with_marker.insert(name.clone());
                }
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    with_marker
}

#[tokio::test]
async fn the_public_api_enforces_permissions() {
    let with_marker = check_operations(Port::Public, |operation| !operation.path.starts_with("/v1/admin/")).await;
    // Otherwise the absence of the marker from outsiders' responses would prove nothing.
    for path in [
        "conversations/{conversation}/entries",
        "contacts/{customer}",
        "changes/contacts",
        "contact-export",
        "files/{file}",
        "search",
    ] {
        assert!(
            with_marker.contains(&format!("GET /v1/{path}")),
            "{path}: {with_marker:#?}"
        );
    }
}

#[tokio::test]
async fn workspace_administration_enforces_permissions() {
    let is_selected =
        |operation: &Operation| operation.path.starts_with("/v1/admin/") && !operation.path.contains("/resources/");
    check_operations(Port::Public, is_selected).await;
}

#[tokio::test]
async fn each_resource_kind_enforces_its_permissions() {
    let is_selected =
        |operation: &Operation| operation.path.starts_with("/v1/admin/") && operation.path.contains("/resources/");
    check_operations(Port::Public, is_selected).await;
}

#[tokio::test]
async fn the_admin_port_admits_only_the_operator() {
    check_operations(Port::Admin, |_| true).await;
}

#[tokio::test]
async fn frames_enforce_permissions() {
    let fixture = Fixture::new().await;
    let mut violations = Vec::new();
    for principal in &fixture.principals {
        let opened = TestConnection::open(&fixture.rig, &principal.bearer).await;
        assert_eq!(opened.is_ok(), principal.meets("authenticated"), "{}", principal.name);
        let Ok(mut connection) = opened else { continue };
        for (kind, requirement) in ClientFrame::REQUIREMENTS {
            let is_admitted = principal.meets(&requirement.to_string());
            let subjects = fixture.subjects.iter();
            for (subject, epoch) in subjects.flat_map(|subject| [(subject, Some(subject.epoch)), (subject, None)]) {
                let frame = frame_for(kind, &subject.conversation, epoch);
                // `unfollow` does not look at the conversation.
                let is_off_limits = principal.is_outsider && frame.get("conversation").is_some() && *kind != "unfollow";
                let exchange = connection.send(frame).await;
                let has_changed_state = fixture.reset().await;
                let is_wrong = exchange.is_refused == is_admitted
                    || ((!is_admitted || is_off_limits) && (has_changed_state || exchange.reply["type"] != "error"))
                    || (principal.is_outsider && exchange.output.contains(MARKER));
                if is_wrong {
                    violations.push(format!(
                        "{kind} ({requirement}): {} got {:.300}",
                        principal.name, exchange.output
                    ));
                }
                if !(is_admitted && is_off_limits) {
                    break;
                }
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}
