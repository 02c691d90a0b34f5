//! Tests the agent model with handwritten histories. Each history either violates one rule or is a valid edge case of
//! that rule.

use std::time::Duration;

use super::{Agent, Rules};
use crate::history::{AssignedConversation, By, Input, Name, Operation, Outcome, Output, Phase, Presence};
use crate::linearizability::{Budget, check};

fn name(text: &str) -> Name {
    Name::from(text)
}

/// Returns a successful operation that starts at `at` milliseconds and takes one millisecond.
fn done(at: u64, input: Input, output: Output) -> Operation {
    Operation {
        client: name("ann"),
        call: Duration::from_millis(at),
        returned: Some(Duration::from_millis(at + 1)),
        input,
        outcome: Outcome::Done(output),
    }
}

fn acknowledged(at: u64, input: Input, epoch: Option<u64>) -> Operation {
    done(at, input, Output::Ack { seq: None, epoch })
}

fn set(at: u64, presence: Presence) -> Operation {
    let agent = name("ann");
    acknowledged(at, Input::SetPresence { agent, presence }, None)
}

fn sign_in(at: u64) -> Operation {
    let input = Input::SignIn {
        agent: name("ann"),
        presence: Presence::Available,
    };
    acknowledged(at, input, None)
}

fn away(reason: &str) -> Presence {
    Presence::Away(name(reason))
}

fn record(at: u64, presence: Presence, load: u32, agent_seq: u64) -> Operation {
    let output = Output::Record {
        presence,
        load,
        agent_seq,
    };
    done(at, Input::Record { agent: name("ann") }, output)
}

fn desk(at: u64, held: &[(&str, Phase, u64)]) -> Operation {
    let conversations = held.iter().map(|(conversation, phase, epoch)| AssignedConversation {
        conversation: name(conversation),
        phase: *phase,
        epoch: *epoch,
        own: true,
    });
    let conversations = conversations.collect();
    done(at, Input::Desk { agent: name("ann") }, Output::Desk { conversations })
}

fn accept(at: u64, conversation: &str, epoch: u64) -> Operation {
    let input = Input::Accept {
        conversation: name(conversation),
        agent: name("ann"),
        epoch,
    };
    acknowledged(at, input, Some(epoch))
}

fn by(epoch: u64) -> By {
    By::Owner {
        agent: name("ann"),
        epoch: Some(epoch),
    }
}

fn transfer(at: u64, conversation: &str, epoch: u64) -> Operation {
    let conversation = name(conversation);
    acknowledged(
        at,
        Input::Transfer {
            conversation,
            by: by(epoch),
        },
        Some(epoch + 1),
    )
}

fn unknown(operation: Operation) -> Operation {
    Operation {
        returned: None,
        outcome: Outcome::Unknown,
        ..operation
    }
}

fn refused(operation: Operation, code: &str) -> Operation {
    Operation {
        outcome: Outcome::Refused(code.to_owned()),
        ..operation
    }
}

/// Checks an agent's history for linearizability. If `why` is `Some`, asserts that the check fails with a report
/// containing that text. Otherwise, asserts that it passes.
fn judged(operations: &[Operation], rules: Rules, why: Option<&str>) {
    let model = Agent::of(name("ann"), rules);
    let verdict = check(&model, operations, Budget::default());
    let text = verdict.text(&model, operations);
    match why {
        None => assert!(verdict.is_linearizable(), "{text}"),
        Some(why) => {
            assert!(verdict.is_violation(), "{text}");
            assert!(text.contains(why), "`{why}` is missing from:\n{text}");
        }
    }
}

fn good(operations: &[Operation]) {
    judged(operations, Rules::default(), None);
}

fn bad(operations: &[Operation], why: &str) {
    judged(operations, Rules::default(), Some(why));
}

#[test]
fn stale_presence_is_a_violation() {
    good(&[sign_in(0), set(2, away("lunch")), record(4, away("lunch"), 0, 2)]);
    bad(
        &[sign_in(0), set(2, away("lunch")), record(4, Presence::Available, 0, 1)],
        "the response shows available, but the agent's presence was away (lunch)",
    );
    bad(
        &[
            record(0, Presence::Available, 0, 7),
            record(2, Presence::Available, 0, 6),
        ],
        "the agent seq is 6, but 7 was already seen",
    );
}

#[test]
fn change_with_unknown_outcome_applies_late_or_never() {
    let lost = unknown(set(2, away("lunch")));
    let is = |at, presence| record(at, presence, 0, 1);
    good(&[
        sign_in(0),
        lost.clone(),
        is(4, Presence::Available),
        is(6, away("lunch")),
        is(8, away("lunch")),
    ]);
    good(&[sign_in(0), lost.clone(), is(4, Presence::Available)]);
    bad(
        &[sign_in(0), lost, is(4, away("lunch")), is(6, Presence::Available)],
        "the response shows available",
    );
}

#[test]
fn thousand_unknown_outcomes_stay_within_budget() {
    let reasons = ["lunch", "talk", "break"];
    let mut operations = vec![sign_in(0)];
    for at in 0..1_000 {
        let presence = match at % 4 {
            3 => Presence::Available,
            reason => away(reasons[reason as usize]),
        };
        operations.push(unknown(set(2 + at, presence)));
    }
    for at in 0..300 {
        operations.push(record(2_000 + 2 * at, away(reasons[(at % 3) as usize]), 0, at));
    }
    good(&operations);
    operations.push(record(4_000, away("holidays"), 0, 400));
    bad(&operations, "the response shows away (holidays)");
}

#[test]
fn sign_ins_and_sign_outs_pending_through_an_outage_are_decided() {
    // All 60 operations overlap and return out of order, so a naive search has 2^60 subsets to try.
    let mut operations: Vec<Operation> = (0..60)
        .map(|at| {
            let operation = match at % 2 {
                0 => sign_in(at),
                _ => acknowledged(at, Input::SignOut { agent: name("ann") }, None),
            };
            Operation {
                returned: Some(Duration::from_millis(1_000 + at * 7 % 60)),
                ..operation
            }
        })
        .collect();
    operations.push(accept(2_000, "c", 1));
    good(&operations);
    operations.push(record(2_002, away("lunch"), 0, 1));
    bad(&operations, "the response shows away (lunch)");
}

#[test]
fn automatic_presence_changes_follow_the_rules() {
    let was = |presence: Presence, is: Presence| [set(0, presence), record(2, is, 0, 1)];
    good(&was(Presence::Available, away("offer_timeouts")));
    bad(
        &was(Presence::Draining, away("offer_timeouts")),
        "the response shows away (offer_timeouts)",
    );
    good(&was(Presence::Draining, away("drained")));
    bad(
        &was(Presence::Available, away("drained")),
        "the response shows away (drained)",
    );
    good(&was(Presence::Available, Presence::Disconnected));
    good(&[
        set(0, away("lunch")),
        record(2, Presence::Disconnected, 0, 1),
        record(4, away("lunch"), 0, 2),
    ]);
    bad(
        &[
            set(0, away("lunch")),
            record(2, Presence::Disconnected, 0, 1),
            record(4, Presence::Available, 0, 2),
        ],
        "the response shows available",
    );
    good(&[sign_in(0), record(2, Presence::Offline, 0, 1), sign_in(4)]);
    bad(
        &[
            sign_in(0),
            record(2, Presence::Offline, 0, 1),
            set(4, Presence::Available),
        ],
        "the agent's presence was offline",
    );
    let held = Rules {
        leases_end: false,
        ..Rules::default()
    };
    judged(
        &was(Presence::Available, Presence::Offline),
        held,
        Some("the response shows offline"),
    );
    let not_there = refused(set(2, Presence::Available), "wrong_presence");
    good(&[sign_in(0), not_there.clone()]);
    bad(
        &[sign_in(0), not_there, record(4, Presence::Available, 0, 1)],
        "the response shows available",
    );
}

#[test]
fn offers_require_an_available_agent() {
    good(&[sign_in(0), accept(2, "c", 1)]);
    bad(
        &[sign_in(0), set(2, away("lunch")), accept(4, "c", 1)],
        "the agent's presence was away (lunch)",
    );
    bad(
        &[set(2, away("lunch")), desk(4, &[("c", Phase::Offered, 1)])],
        "c is offered, but the agent's presence was away",
    );
    // An agent who is away keeps owned conversations, and a repeated accept succeeds.
    good(&[sign_in(0), accept(2, "c", 1), set(4, away("lunch")), accept(6, "c", 1)]);
    let sign_out = acknowledged(4, Input::SignOut { agent: name("ann") }, None);
    bad(
        &[
            sign_in(0),
            accept(2, "c", 1),
            sign_out,
            desk(6, &[("c", Phase::Assigned, 1)]),
        ],
        "c is assigned, but the agent's presence was offline",
    );
}

#[test]
fn conversation_never_moves_backward_within_an_epoch() {
    let owned = desk(6, &[("c", Phase::Assigned, 1)]);
    good(&[accept(0, "c", 1), owned.clone()]);
    bad(
        &[accept(0, "c", 1), transfer(2, "c", 1), owned.clone()],
        "c in epoch 1 was already finished",
    );
    bad(
        &[accept(0, "c", 1), desk(2, &[]), owned.clone()],
        "c in epoch 1 was already finished",
    );
    bad(&[accept(0, "c", 2), owned], "c: epoch 1 is stale");
    good(&[accept(0, "c", 1), desk(2, &[]), desk(6, &[("c", Phase::Assigned, 3)])]);
    bad(
        &[accept(0, "c", 1), desk(2, &[("c", Phase::Offered, 1)])],
        "c in epoch 1 was already owned",
    );
    bad(
        &[
            desk(0, &[("c", Phase::WrapUp, 1)]),
            desk(2, &[("c", Phase::Assigned, 1)]),
        ],
        "c in epoch 1 was already closed",
    );
    let finish = Input::FinishWrapUp {
        conversation: name("c"),
        agent: name("ann"),
        epoch: 1,
    };
    let finish = acknowledged(2, finish, Some(1));
    bad(
        &[
            desk(0, &[("c", Phase::WrapUp, 1)]),
            finish,
            desk(4, &[("c", Phase::WrapUp, 1)]),
        ],
        "c in epoch 1 was already finished",
    );
}

#[test]
fn exceeding_capacity_is_a_violation() {
    let room_for_two = Rules {
        capacity: Some(2),
        ..Rules::default()
    };
    let full = |third| {
        desk(
            4,
            &[("a", Phase::Assigned, 1), ("b", Phase::WrapUp, 1), ("c", third, 1)],
        )
    };
    judged(&[full(Phase::Paused)], room_for_two, None);
    judged(
        &[full(Phase::Offered)],
        room_for_two,
        Some("3 conversations exceed the capacity of 2"),
    );
    judged(
        &[record(0, Presence::Available, 3, 1)],
        room_for_two,
        Some("3 conversations in the reported load"),
    );
    // Acknowledged accepts alone prove nothing if other parties may end the conversations.
    let three = [accept(0, "a", 1), accept(2, "b", 1), accept(4, "c", 1)];
    judged(&three, room_for_two, None);
    let alone = Rules {
        ends_by_others: false,
        ..room_for_two
    };
    judged(&three, alone, Some("3 owned conversations exceed the capacity of 2"));
    let handed_on = [
        accept(0, "a", 1),
        accept(2, "b", 1),
        transfer(3, "a", 1),
        accept(4, "c", 1),
    ];
    judged(&handed_on, alone, None);
    let maybe = [
        accept(0, "a", 1),
        accept(2, "b", 1),
        unknown(transfer(3, "a", 1)),
        accept(4, "c", 1),
    ];
    judged(&maybe, alone, None);
    judged(
        &[accept(0, "a", 1), desk(2, &[])],
        alone,
        Some("the snapshot is missing a, which the agent owns in epoch 1"),
    );
}
