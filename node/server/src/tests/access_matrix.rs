//! The access control matrix for REST routes and WebSocket frames, and tests that try every role on every operation.
//!
//! The operations come from the OpenAPI document and the frame types. One that is missing from the tables fails
//! [`every_route_and_frame_is_in_a_table`], so each new operation must declare its permissions here.
//!
//! `+` means that the role succeeds in at least one phase of the conversation, and `-` that it never does. A caller who
//! may not see a conversation gets the same response as for one that does not exist.

mod cast;

use std::collections::{BTreeMap, BTreeSet};

use engine::metadata::ClusterMetadata;
use protocol::frames::ClientFrame;
use serde_json::{Value, json};
use testing::{AIKO, API_KEY, BERT, QUEUE, StoredState, TestNode, TestResponse, agent, customer};

use self::cast::{Line, PHASES, people, scene, unauthorized_callers};
use super::authorization::body_for;

/// The expected permissions of each role for REST and WebSocket operations on a conversation
/// (`/v1/conversations/{conversation}/…`). The roles are:
///
/// - `customer`: the customer who started the conversation.
/// - `owner`: the agent to whom it is offered or assigned.
/// - `colleague`: another agent in its queue, who can see it while it is waiting or snoozed.
/// - `guest`: an agent who is invited to it or is consulting on it.
/// - `supervisor`: a supervisor who can see all of the tenant's conversations but has not joined this one.
const WITH_A_CONVERSATION: &str = "
route                     frame               customer  owner  colleague  guest  supervisor
GET                       follow              +         +      +          +      +
GET entries               .                   +         +      +          +      +
GET export                .                   +         +      +          +      +
GET suggestion            .                   -         +      +          +      +
GET explanation           .                   -         +      +          +      +
POST messages             message             +         +      -          -      +
POST files                .                   +         +      -          -      +
POST notes                note                -         +      -          +      +
POST whispers             whisper             -         +      -          +      -
PUT read                  read                +         +      -          +      +
PATCH attributes          .                   +         +      -          -      +
PATCH tags                .                   -         +      -          -      +
POST external-participants  .                 -         +      -          -      +
PUT push-subscription     .                   +         -      -          -      -
POST close                close               +         +      -          -      +
POST reopen               reopen              +         +      -          -      +
POST pause                pause               -         +      -          -      -
POST resume               resume              +         +      -          -      +
POST transfer             transfer            -         +      -          -      +
POST transfer/complete    complete_transfer   -         +      -          -      -
POST override             .                   -         -      -          -      +
POST assign               .                   -         -      -          -      +
POST pull                 pull                -         -      +          -      +
POST offer/accept         accept              -         +      -          -      -
POST offer/decline        decline             -         +      -          -      -
POST wrap-up/finish       finish_wrap_up      -         +      -          -      -
POST wrap-up/extend       extend_wrap_up      -         +      -          -      -
POST invitations          invite              -         +      -          -      -
POST invitation/accept    answer_invitation   -         -      -          +      -
POST invitation/decline   .                   -         -      -          +      -
POST participants/remove  remove              -         +      -          -      -
POST join                 join                -         -      -          -      +
POST leave                leave               -         -      -          +      -
POST snooze               snooze              +         +      -          -      +
POST unsnooze             unsnooze            +         -      -          -      +
POST callback             callback            +         -      -          -      +
POST handoff              request_human       +         -      -          -      -
POST rating               rate                +         -      -          -      -
GET survey                .                   +         -      -          -      -
";

/// The expected permissions of each role for public API operations that do not target a specific conversation. Requests
/// with no token or with an admin key get status 401.
const WITHOUT: &str = "
route                     frame      customer  agent  supervisor
GET /v1/availability      .          +         -      -
GET /v1/channels          .          -         +      +
GET /v1/conversations     .          +         +      +
POST /v1/conversations    .          +         +      +
.                         start      +         -      -
GET /v1/contacts          .          -         +      +
GET /v1/contacts/{customer}    .    -         +      +
PATCH /v1/contacts/{customer}  .    -         +      +
GET /v1/contacts/{customer}/conversations  .  -  +   +
POST /v1/contacts/{customer}/merge    .  -    +      +
POST /v1/contacts/{customer}/unmerge  .  -    +      +
GET /v1/resources/{kind}  .          -         +      +
GET /v1/me                .          +         +      +
POST /v1/me/identify      .          +         -      -
POST /v1/me/orders        .          +         -      -
GET /v1/me/mentions       .          -         +      +
POST /v1/me/mentions/seen  .         -         +      +
PUT /v1/me/presence       presence   -         +      +
POST /v1/me/sign-in       sign_in    -         +      +
POST /v1/me/sign-out      sign_out   -         +      +
.                         targets    -         +      +
GET /v1/search            .          -         +      +
GET /v1/reports           .          -         -      +
GET /v1/policy            .          -         -      +
GET /v1/policy/versions   .          -         -      +
GET /v1/reports/wallboard     .          -         -      +
GET /v1/reports/intraday  .          -         -      +
GET /v1/reports/feedback  .          -         -      +
POST /v1/reports/replay   .          -         -      +
GET /v1/reports/live      .          -         -      +
";

/// Routes that need no token. `/metrics` is served only on the admin listener.
const OPEN: [&str; 13] = [
    "GET /livez",
    "GET /readyz",
    "GET /openapi.json",
    "GET /metrics",
    "GET /v1/surveys/{token}",
    "POST /v1/surveys/{token}",
    "GET /v1/login",
    "GET /v1/login/callback",
    "GET /v1/channels/{tenant}/{channel}",
    "POST /v1/channels/{tenant}/{channel}",
    "GET /v1/widgets/{tenant}/{widget}",
    "POST /v1/widgets/{tenant}/{widget}",
];

/// File routes, open to the uploader and to callers who can see the file's conversation. Tested in
/// `node/files/src/tests/files.rs`.
const OF_FILES: [&str; 5] = [
    "DELETE /v1/files/{file}",
    "GET /v1/files/{file}",
    "GET /v1/files/{file}/link",
    "HEAD /v1/files/{file}",
    "PATCH /v1/files/{file}",
];

/// Sidebar routes, for staff who can see the conversation. Adding a note also requires permission to write one. Tested
/// in `node/engagement/src/tests/sidebar.rs`.
const SIDEBAR_ROUTES: [&str; 4] = [
    "POST /v1/conversations/{conversation}/transcript",
    "GET /v1/conversations/{conversation}/integration",
    "POST /v1/conversations/{conversation}/integration/notes",
    "POST /v1/sms/segments",
];

/// The knowledge base routes, which accept any valid token, and the translation route, which is restricted to staff.
/// Tested in `node/automation/src/tests/routes.rs`.
const HELP: [&str; 3] = [
    "POST /v1/articles/search",
    "POST /v1/articles/votes",
    "POST /v1/translations",
];

/// The voice routes, which are restricted to call participants or to a SIP bridge that presents the voice line's
/// secret. Tested in `node/voice/src/tests/calls.rs`.
const OF_CALLS: [&str; 6] = [
    "GET /v1/conversations/{conversation}/call",
    "POST /v1/conversations/{conversation}/softphone",
    "GET /v1/voice-lines/{tenant}/{line}/calls",
    "POST /v1/voice-lines/{tenant}/{line}/calls",
    "GET /v1/voice-lines/{tenant}/{line}/changes",
    "POST /v1/voice-lines/{tenant}/{line}/files",
];

/// The routes that erase a conversation or a contact, which are restricted to supervisors. Tested in `erasure.rs`.
const FORGETTING: [&str; 2] = [
    "DELETE /v1/conversations/{conversation}",
    "DELETE /v1/contacts/{customer}",
];

/// The path prefix of the routes that require an admin key and are served on the admin listener.
const FOR_API_KEYS: &str = "/v1/admin/";

/// The WebSocket frame types that need no permission. All but `typing` only manage the connection or end a
/// subscription. `typing` is delivered only to clients that follow the conversation.
const NO_RIGHT_NEEDED: [&str; 5] = ["hello", "ping", "pong", "unfollow", "typing"];

/// The WebRTC signaling frame types, which only the customer and the assigned agent may send. Tested in
/// `node/gateway/src/websocket/tests/participants.rs`.
const BETWEEN_BROWSERS: [&str; 1] = ["signal"];

struct Row {
    route: Option<&'static str>,
    frame: Option<&'static str>,
    may: BTreeMap<&'static str, bool>,
}

fn table(text: &'static str) -> Vec<Row> {
    let mut lines = text.trim().lines();
    // Columns are separated by at least two spaces.
    let cells = |line: &'static str| line.split("  ").map(str::trim).filter(|cell| !cell.is_empty());
    let heading: Vec<_> = cells(lines.next().unwrap()).skip(2).collect();
    let row = |line| {
        let mut cells = cells(line);
        let mut thing = || cells.next().filter(|thing| *thing != ".");
        let (route, frame) = (thing(), thing());
        let may: Vec<_> = cells
            .map(|cell| match cell {
                "+" => true,
                "-" => false,
                _ => panic!("`{cell}` in `{line}`"),
            })
            .collect();
        assert_eq!(may.len(), heading.len(), "{line}");
        let may = heading.iter().copied().zip(may).collect();
        Row { route, frame, may }
    };
    lines.map(row).collect()
}

const CONVERSATION: &str = "/v1/conversations/{conversation}";

/// Expands a table entry such as `POST messages` to `POST /v1/conversations/{conversation}/messages`.
fn whole(route: &str) -> String {
    match route.split_once(' ') {
        Some((method, act)) => format!("{method} {CONVERSATION}/{act}"),
        None => format!("{route} {CONVERSATION}"),
    }
}

/// Returns the method and path of every operation in the OpenAPI document.
fn routes() -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (path, item) in crate::tests::openapi_document()["paths"].as_object().unwrap() {
        let methods = item.as_object().unwrap().keys();
        found.extend(methods.map(|method| format!("{} {path}", method.to_uppercase())));
    }
    found
}

/// Returns all client frame types, extracted from serde's error for an unknown variant.
fn frames() -> BTreeSet<String> {
    let refusal = serde_json::from_value::<ClientFrame>(json!({"type": "?"})).unwrap_err();
    let known = refusal.to_string();
    known.split('`').skip(3).step_by(2).map(str::to_owned).collect()
}

#[test]
fn every_route_and_frame_is_in_a_table() {
    let (with, without) = (table(WITH_A_CONVERSATION), table(WITHOUT));
    let mut declared: Vec<String> = with.iter().filter_map(|row| row.route).map(whole).collect();
    declared.extend(
        without
            .iter()
            .filter_map(|row| row.route)
            .chain(OPEN)
            .chain(HELP)
            .chain(OF_FILES)
            .chain(OF_CALLS)
            .chain(FORGETTING)
            .chain(SIDEBAR_ROUTES)
            .map(str::to_owned),
    );
    let all = routes();
    let others: BTreeSet<_> = (all.iter())
        .filter(|route| !route.contains(FOR_API_KEYS))
        .cloned()
        .collect();
    assert!(all.len() > 80 && others.len() > 40, "{all:?}");
    assert_eq!(
        BTreeSet::from_iter(declared.clone()),
        others,
        "every route must be in a permission table"
    );
    assert_eq!(declared.len(), others.len(), "a route is listed twice");

    let rows = with.iter().chain(&without);
    let declared: BTreeSet<_> = (rows.filter_map(|row| row.frame))
        .chain(NO_RIGHT_NEEDED)
        .chain(BETWEEN_BROWSERS)
        .map(str::to_owned)
        .collect();
    assert_eq!(declared, frames(), "every frame must be in a permission table");
}

/// Whether an operation succeeded, and the response text that the caller sees.
struct Outcome {
    done: bool,
    text: String,
}

impl From<TestResponse> for Outcome {
    fn from(got: TestResponse) -> Self {
        let done = got.status.is_success();
        assert!(done || got.status.as_u16() < 500, "{got:?}");
        let text = got.text;
        Self { done, text }
    }
}

async fn by_rest(rig: &TestNode, token: &str, route: &str, conversation: &str, epoch: Option<u64>) -> Outcome {
    let route = whole(route);
    let (method, path) = route.split_once(' ').unwrap();
    let body = (method != "GET").then(|| {
        let mut body = body_for(path, epoch.unwrap_or_default());
        if epoch.is_none() {
            body.as_object_mut().unwrap().remove("epoch");
        }
        body.to_string()
    });
    let path = path.replace("{conversation}", conversation);
    TestNode::send(&rig.public, TestNode::request(method, &path, Some(token), body))
        .await
        .into()
}

fn frame_for(kind: &str, conversation: &str, epoch: Option<u64>) -> Value {
    let mut frame = match kind {
        "message" | "note" | "whisper" => json!({"body": {"text": "x"}}),
        "read" => json!({"seq": 1}),
        "transfer" => json!({"to": {"kind": "queue", "queue": QUEUE}}),
        "decline" => json!({"reason": "busy"}),
        "extend_wrap_up" => json!({"by_ms": 1}),
        "invite" => json!({"agent": BERT, "role": "consult"}),
        "answer_invitation" => json!({"accept": true}),
        "join" => json!({"role": "monitor"}),
        "remove" => json!({"agent": BERT}),
        "complete_transfer" => json!({"to": BERT}),
        "snooze" => json!({"schedule": {"at_ms": 90_000}}),
        "callback" => json!({"contact": "+81 3 1234 5678"}),
        "rate" => json!({"rating": 5}),
        "start" => json!({"message": {"text": "x"}}),
        "presence" => json!({"presence": {"state": "draining"}}),
        _ => json!({}),
    };
    frame["type"] = json!(kind);
    if !["follow", "read", "targets"].contains(&kind) {
        frame["number"] = json!(0);
    }
    if !conversation.is_empty() {
        frame["conversation"] = json!(conversation);
    }
    let (always, never) = (
        ["accept", "decline", "finish_wrap_up", "extend_wrap_up"].contains(&kind),
        [
            "message",
            "close",
            "pause",
            "transfer",
            "invite",
            "remove",
            "complete_transfer",
            "snooze",
        ]
        .contains(&kind),
    );
    if always || (never && epoch.is_some()) {
        frame["epoch"] = json!(epoch.unwrap_or_default());
    }
    frame
}

async fn by_frame(line: &mut Line, kind: &str, conversation: &str, epoch: Option<u64>) -> Outcome {
    let answer = line.say(frame_for(kind, conversation, epoch)).await;
    Outcome {
        done: answer["type"] == "ack" || answer["type"] == "targets",
        text: format!("{} {}", answer["code"], answer["detail"]),
    }
}

const MISSING: &str = "conv_00000000000000000000000000000099";

/// A fixture for attempting operations on a conversation as one caller. It holds a snapshot of the node's state, which
/// is restored after each attempt that changes it.
struct Tries<'a> {
    rig: &'a TestNode,
    conversation: &'a str,
    epoch: u64,
    token: &'a str,
    line: Line,
    kept: &'a StoredState,
    before: (u64, ClusterMetadata),
}

impl Tries<'_> {
    /// Attempts the operation in `row` with and without the conversation's assignment epoch, and returns whether it
    /// succeeded over REST and over WebSocket. If `hidden` is set, also asserts that the response is the same as for a
    /// nonexistent conversation.
    async fn at(&mut self, row: &Row, hidden: bool, who: &str) -> [bool; 2] {
        let mut done = [false; 2];
        // The epoch makes no difference to a caller who cannot see the conversation.
        let epochs: &[_] = if hidden {
            &[Some(self.epoch)]
        } else {
            &[Some(self.epoch), None]
        };
        for &epoch in epochs {
            for (face, thing) in [row.route, row.frame].into_iter().enumerate() {
                let Some(thing) = thing else { continue };
                let mut outcomes = Vec::new();
                for conversation in [self.conversation, MISSING] {
                    if conversation == MISSING && !hidden {
                        continue;
                    }
                    outcomes.push(match face {
                        0 => by_rest(self.rig, self.token, thing, conversation, epoch).await,
                        _ => by_frame(&mut self.line, thing, conversation, epoch).await,
                    });
                }
                done[face] |= outcomes[0].done;
                if hidden {
                    assert!(!outcomes[0].done, "{who}: {thing}");
                    assert_eq!(
                        outcomes[0].text, outcomes[1].text,
                        "{who}: {thing} reveals that the conversation exists"
                    );
                }
                let changed = self.rig.node.rows_hash() != self.before;
                assert!(
                    !changed || outcomes[0].done,
                    "{who}: {thing} was rejected but changed the state"
                );
                if changed {
                    self.rig.node.restore_state(self.kept);
                }
            }
        }
        done
    }
}

#[tokio::test]
async fn conversation_operations_match_the_matrix() {
    let rows = table(WITH_A_CONVERSATION);
    let mut done: BTreeMap<(usize, &str), [bool; 2]> = BTreeMap::new();
    for phase in PHASES {
        let (rig, conversation, epoch) = scene(phase).await;
        let kept = rig.node.save_state();
        for (who, token, sees) in people() {
            let line = Line::open(&rig, &token).await;
            let mut tries = Tries {
                rig: &rig,
                conversation: &conversation,
                epoch,
                token: &token,
                line,
                kept: &kept,
                before: rig.node.rows_hash(),
            };
            // A former assignee already knows of the conversation, so a late command may reveal its status.
            let hidden = !sees.contains(&phase) && who != "owner";
            for (at, row) in rows.iter().enumerate() {
                let now = tries.at(row, hidden, &format!("{who}, {phase}")).await;
                let so_far = done.entry((at, who)).or_default();
                *so_far = [so_far[0] | now[0], so_far[1] | now[1]];
            }
        }
        for (who, token) in unauthorized_callers() {
            let line = Line::open(&rig, &token).await;
            let mut tries = Tries {
                rig: &rig,
                conversation: &conversation,
                epoch,
                token: &token,
                line,
                kept: &kept,
                before: rig.node.rows_hash(),
            };
            for row in &rows {
                tries.at(row, true, &format!("{who}, {phase}")).await;
            }
        }
        for row in rows.iter().filter_map(|row| row.route) {
            for nobody in ["", API_KEY, "not.a.token"] {
                let got = by_rest(&rig, nobody, row, &conversation, Some(epoch)).await;
                assert!(got.text.contains("\"status\":401"), "{nobody}: {row}: {}", got.text);
            }
        }
    }
    let mut wrong = Vec::new();
    for ((at, who), done) in done {
        let row = &rows[at];
        for (thing, done) in [row.route, row.frame].into_iter().zip(done) {
            if let Some(thing) = thing.filter(|_| done != row.may[who]) {
                wrong.push(format!(
                    "{who}: {thing}: {}",
                    if done { "succeeded" } else { "never succeeded" }
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn other_operations_match_the_matrix() {
    let (rig, _, _) = scene("assigned").await;
    let (kept, before) = (rig.node.save_state(), rig.node.rows_hash());
    let people = [
        ("customer", customer("bob")),
        ("agent", agent("dan")),
        ("supervisor", testing::supervisor()),
    ];
    let mut wrong = Vec::new();
    for row in table(WITHOUT) {
        for (who, token) in &people {
            let mut outcomes = Vec::new();
            if let Some(route) = row.route {
                let route = route.replace("{kind}", "canned_response").replace("{customer}", "ann");
                let (method, path) = route.split_once(' ').unwrap();
                let body = (method != "GET").then(|| match path {
                    "/v1/conversations" if *who == "customer" => json!({"channel": "web_chat"}),
                    "/v1/conversations" => json!({"channel": "web_chat", "customer": "eve"}),
                    "/v1/me/identify" => json!({"visitor": customer("eve")}),
                    "/v1/contacts/ann/merge" | "/v1/contacts/ann/unmerge" => json!({"merged_id": "eve"}),
                    "/v1/me/orders" => json!({"id": "A7", "total": 9, "currency": "EUR"}),
                    "/v1/reports/replay" => json!({"from_ms": 0, "until_ms": 900_000, "policies": [{}]}),
                    "/v1/me/mentions/seen" => json!({"until": 1}),
                    "/v1/me/presence" => json!({"presence": {"state": "draining"}}),
                    _ => json!({}),
                });
                let asked = match path {
                    "/v1/reports" | "/v1/reports/intraday" | "/v1/reports/feedback" => "?from_ms=0&until_ms=900000",
                    "/v1/search" => "?text=parcel",
                    _ => "",
                };
                let send = |token: &str| {
                    let body = body.as_ref().map(Value::to_string);
                    TestNode::request(method, &format!("{path}{asked}"), Some(token), body)
                };
                let got = TestNode::send(&rig.public, send(token)).await;
                for nobody in ["", API_KEY] {
                    assert_eq!(TestNode::send(&rig.public, send(nobody)).await.status, 401, "{route}");
                }
                outcomes.push((route, got.status.is_success(), got.status == 403, got.text));
            }
            if let Some(frame) = row.frame {
                let mut line = Line::open(&rig, token).await;
                let got = by_frame(&mut line, frame, "", None).await;
                outcomes.push((frame.to_owned(), got.done, got.text.contains("forbidden"), got.text));
            }
            for (thing, done, forbidden, text) in outcomes {
                if done != row.may[who] || done == forbidden {
                    wrong.push(format!("{who}: {thing}: {text}"));
                }
            }
            if rig.node.rows_hash() != before {
                assert!(row.may[who], "{who}: {:?} changed the state", row.route);
                rig.node.restore_state(&kept);
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn admin_routes_require_an_admin_key() {
    let (rig, conversation, _) = scene("assigned").await;
    let before = rig.node.rows_hash();
    let tenant = testing::OWN_TENANT.to_string();
    for route in routes().iter().filter(|route| route.contains(FOR_API_KEYS)) {
        let (method, path) = route.split_once(' ').unwrap();
        let path = path
            .replace("{tenant}", &tenant)
            .replace("{conversation}", &conversation)
            .replace("{agent}", &AIKO.to_string())
            .replace("{queue}", &QUEUE.to_string());
        let path = path.replace(['{', '}'], "");
        let others = [customer("ann"), agent("aiko"), testing::supervisor(), String::new()];
        for token in others {
            let request = || TestNode::request(method, &path, Some(&token), None);
            assert_eq!(TestNode::send(&rig.admin, request()).await.status, 401, "{route}");
            let on_public = TestNode::send(&rig.public, request()).await;
            assert_eq!(on_public.problem(), (404, "unknown_route"), "{route}");
        }
    }
    assert!(before == rig.node.rows_hash(), "the state changed");
}
