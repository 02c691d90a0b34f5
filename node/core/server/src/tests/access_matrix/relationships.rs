//! Tests of what each relationship to a conversation allows, such as being its customer or its assignee.
//!
//! `+` means that the role succeeds in at least one phase of the conversation, and `-` that it never does. A caller who
//! may not see a conversation gets the same response as for one that does not exist.

use std::collections::BTreeMap;

use engine::metadata::ClusterMetadata;
use testing::{API_KEY, StoredState, TestNode, TestResponse};

use super::cast::{PHASES, people, scene, unauthorized_callers};
use super::connection::{TestConnection, frame_for};
use crate::tests::authorization::body_for;

/// The expected permissions of each role for REST and WebSocket operations on a conversation
/// (`/v1/conversations/{conversation}/…`). The roles are:
///
/// - `customer`: the customer who started the conversation.
/// - `assignee`: the agent to whom it is offered or assigned.
/// - `colleague`: another agent in its queue, who can see it while it is waiting or snoozed.
/// - `guest`: an agent who is invited to it or is consulting on it.
/// - `supervisor`: a supervisor who can see all of the tenant's conversations but has not joined this one.
const RELATIONSHIPS: &str = "
route                     frame               customer  assignee  colleague  guest  supervisor
GET                       follow              +         +         +          +      +
GET entries               .                   +         +         +          +      +
GET export                .                   +         +         +          +      +
GET transcript            .                   +         +         +          +      +
GET suggestion            .                   -         +         +          +      +
GET explanation           .                   -         +         +          +      +
GET visit                 .                   -         +         +          +      +
PUT visit                 .                   +         -         -          -      -
POST messages             message             +         +         -          -      +
POST files                .                   +         +         -          -      +
POST notes                note                -         +         -          +      +
POST whispers             whisper             -         +         -          +      -
PUT read                  read                +         +         -          +      +
PATCH                     .                   -         +         -          -      +
PATCH attributes          .                   +         +         -          -      +
PATCH tags                .                   -         +         -          -      +
POST external-participants  .                 -         +         -          -      +
PUT push-subscription     .                   +         -         -          -      -
POST close                close               +         +         -          -      +
POST reopen               reopen              +         +         -          -      +
POST pause                pause               -         +         -          -      -
POST resume               resume              +         +         -          -      +
POST transfer             transfer            -         +         -          -      +
POST transfer/complete    complete_transfer   -         +         -          -      -
POST override             .                   -         -         -          -      +
POST assign               .                   -         -         -          -      +
POST pull                 pull                -         -         +          -      +
POST offer/accept         accept              -         +         -          -      -
POST offer/decline        decline             -         +         -          -      -
POST wrap-up/finish       finish_wrap_up      -         +         -          -      -
POST wrap-up/extend       extend_wrap_up      -         +         -          -      -
POST invitations          invite              -         +         -          -      -
POST invitation/accept    answer_invitation   -         -         -          +      -
POST invitation/decline   .                   -         -         -          +      -
POST participants/remove  remove              -         +         -          -      -
POST join                 join                -         -         -          -      +
POST leave                leave               -         -         -          +      -
POST snooze               snooze              +         +         -          -      +
POST unsnooze             unsnooze            +         -         -          -      +
POST callback             callback            +         -         -          -      +
POST handoff              request_human       +         -         -          -      -
POST rating               rate                +         -         -          -      -
GET survey                .                   +         -         -          -      -
";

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

async fn by_frame(line: &mut TestConnection, kind: &str, conversation: &str, epoch: Option<u64>) -> Outcome {
    let answer = line.send(frame_for(kind, conversation, epoch)).await.reply;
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
    line: TestConnection,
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
    let rows = table(RELATIONSHIPS);
    let mut done: BTreeMap<(usize, &str), [bool; 2]> = BTreeMap::new();
    for phase in PHASES {
        let (rig, conversation, epoch) = scene(phase).await;
        rig.with_voice_line().await;
        let kept = rig.node.save_state();
        for (who, token, sees) in people() {
            let line = TestConnection::open(&rig, &token).await.unwrap();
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
            let hidden = !sees.contains(&phase) && who != "assignee";
            for (at, row) in rows.iter().enumerate() {
                let now = tries.at(row, hidden, &format!("{who}, {phase}")).await;
                let so_far = done.entry((at, who)).or_default();
                *so_far = [so_far[0] | now[0], so_far[1] | now[1]];
            }
        }
        for (who, token) in unauthorized_callers() {
            let line = TestConnection::open(&rig, &token).await.unwrap();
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
