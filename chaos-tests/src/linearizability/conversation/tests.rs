//! Tests the conversation model with handwritten histories. Each history either violates one rule or is a valid edge
//! case of that rule. Randomized tests are in `random`.

use super::{Conversation, Rules};
use crate::history::{By, Input, Name, ObservedEntry, Operation, Outcome, Output, Phase};
use crate::linearizability::{Budget, Verdict, check};
use std::time::Duration;

mod random;
mod reference;

pub(super) fn name(text: &str) -> Name {
    Name::from(text)
}

/// Returns a successful operation that is called at `from` and returns at `to`, both in milliseconds.
fn done(client: &str, from: u64, to: u64, input: Input, output: Output) -> Operation {
    Operation {
        client: name(client),
        call: Duration::from_millis(from),
        returned: Some(Duration::from_millis(to)),
        input,
        outcome: Outcome::Done(output),
    }
}

fn unknown(client: &str, from: u64, input: Input) -> Operation {
    Operation {
        client: name(client),
        call: Duration::from_millis(from),
        returned: None,
        input,
        outcome: Outcome::Unknown,
    }
}

fn refused(client: &str, from: u64, to: u64, input: Input, code: &str) -> Operation {
    Operation {
        outcome: Outcome::Refused(code.to_owned()),
        ..done(client, from, to, input, ack(None, None))
    }
}

fn ack(seq: Option<u64>, epoch: Option<u64>) -> Output {
    Output::Ack { seq, epoch }
}

fn by(agent: &str, epoch: u64) -> By {
    By::Owner {
        agent: name(agent),
        epoch: Some(epoch),
    }
}

fn post(text: &str, by: By) -> Input {
    Input::Post {
        conversation: name("c"),
        text: name(text),
        by,
    }
}

/// Returns an acknowledged customer message.
fn customer_message(from: u64, to: u64, text: &str, seq: u64) -> Operation {
    done("customer", from, to, post(text, By::Customer), ack(Some(seq), None))
}

/// Returns a staff read of the whole transcript. Empty strings in `texts` stand for system entries.
fn read(from: u64, to: u64, texts: &[&str]) -> Operation {
    let entries = (1..).zip(texts).map(|(seq, text)| ObservedEntry {
        seq,
        text: (!text.is_empty()).then(|| name(text)),
    });
    let input = Input::Entries {
        conversation: name("c"),
        after: 0,
        staff: true,
    };
    let output = Output::Entries {
        entries: entries.collect(),
        more: false,
    };
    done("reader", from, to, input, output)
}

fn accept(agent: &str, from: u64, to: u64, epoch: u64) -> Operation {
    let input = Input::Accept {
        conversation: name("c"),
        agent: name(agent),
        epoch,
    };
    done(agent, from, to, input, ack(None, Some(epoch)))
}

fn look(from: u64, to: u64, phase: Phase, agent: Option<&str>, epoch: u64, last_seq: u64) -> Operation {
    let input = Input::Look {
        conversation: name("c"),
    };
    let agent = agent.map(name);
    let output = Output::Look {
        phase,
        agent,
        epoch,
        last_seq,
    };
    done("reader", from, to, input, output)
}

fn close(from: u64, to: u64, seq: u64) -> Operation {
    let input = Input::Close {
        conversation: name("c"),
        by: By::Customer,
    };
    done("customer", from, to, input, ack(Some(seq), None))
}

fn reopen(from: u64, to: u64, seq: u64) -> Operation {
    let input = Input::Reopen {
        conversation: name("c"),
        by: By::Customer,
    };
    done("customer", from, to, input, ack(Some(seq), None))
}

fn judged(operations: &[Operation], rules: Rules) -> (Verdict, String) {
    let model = Conversation::of(operations, rules);
    let verdict = check(&model, operations, Budget::default());
    let text = verdict.text(&model, operations);
    (verdict, text)
}

fn good(operations: &[Operation]) {
    good_by(operations, Rules::default());
}

fn good_by(operations: &[Operation], rules: Rules) {
    let (verdict, text) = judged(operations, rules);
    assert!(verdict.is_linearizable(), "{text}");
}

/// Asserts that the history is not linearizable and that the report contains `why`.
fn bad(operations: &[Operation], why: &str) {
    bad_by(operations, Rules::default(), why);
}

fn bad_by(operations: &[Operation], rules: Rules, why: &str) {
    let (verdict, text) = judged(operations, rules);
    assert!(verdict.is_violation(), "{text}");
    assert!(text.contains(why), "`{why}` is missing from:\n{text}");
}

#[test]
fn concurrent_messages_may_commit_in_either_order() {
    good(&[
        customer_message(0, 10, "a", 2),
        customer_message(1, 9, "b", 1),
        read(20, 21, &["b", "a"]),
    ]);
    good(&[
        customer_message(0, 10, "a", 1),
        customer_message(1, 9, "b", 4),
        read(20, 21, &["a", "", "", "b", ""]),
    ]);
}

#[test]
fn a_read_that_overlaps_may_come_before_or_after() {
    good(&[customer_message(0, 10, "a", 1), read(2, 3, &["a"]), read(4, 5, &["a"])]);
    good(&[customer_message(0, 10, "a", 1), read(2, 3, &[]), read(4, 5, &["a"])]);
}

#[test]
fn stale_read_is_a_violation() {
    bad(
        &[customer_message(0, 10, "a", 1), read(2, 3, &["a"]), read(4, 5, &[])],
        "the read is missing `a` at 1",
    );
    bad(
        &[
            customer_message(0, 1, "a", 1),
            customer_message(2, 3, "b", 2),
            read(4, 5, &["a"]),
        ],
        "the read is missing `b` at 2",
    );
    // The read has every message but is missing the close entry.
    bad(
        &[customer_message(0, 1, "a", 1), close(2, 3, 2), read(4, 5, &["a"])],
        "the read ends at seq 1",
    );
}

#[test]
fn lost_acknowledged_message_is_a_violation() {
    bad(
        &[
            customer_message(0, 1, "a", 1),
            customer_message(2, 3, "b", 2),
            read(4, 5, &["", "b"]),
        ],
        "the read is missing `a` at 1",
    );
}

#[test]
fn duplicate_message_or_seq_is_a_violation() {
    bad(
        &[customer_message(0, 1, "a", 1), read(4, 5, &["a", "a"])],
        "the read shows `a` at 2",
    );
    bad(
        &[customer_message(0, 1, "a", 1), customer_message(2, 3, "b", 1)],
        "the seq is 1, but 1 was already seen",
    );
}

#[test]
fn reading_an_unsent_or_rejected_message_is_a_violation() {
    bad(
        &[customer_message(0, 1, "a", 1), read(4, 5, &["a", "b"])],
        "the read shows `b` at 2",
    );
    let refused = refused("customer", 2, 3, post("b", By::Customer), "rate_limited");
    good(&[customer_message(0, 1, "a", 1), refused.clone(), read(4, 5, &["a"])]);
    bad(
        &[customer_message(0, 1, "a", 1), refused, read(4, 5, &["a", "b"])],
        "the read shows `b` at 2",
    );
}

#[test]
fn decreasing_seq_is_a_violation() {
    bad(
        &[customer_message(0, 1, "a", 2), customer_message(2, 3, "b", 1)],
        "`b` at 1 has not been posted yet",
    );
    // A new `seq` must also exceed those that were only read.
    bad(
        &[read(0, 1, &["", ""]), customer_message(2, 3, "a", 2)],
        "entries exist up to 2, but `a` at 2 has not been posted yet",
    );
}

#[test]
fn message_with_unknown_outcome_appears_late_or_never() {
    let lost = unknown("customer", 0, post("u", By::Customer));
    good(&[
        lost.clone(),
        customer_message(1, 2, "a", 1),
        read(3, 4, &["a"]),
        customer_message(5, 6, "b", 3),
        read(7, 8, &["a", "u", "b"]),
    ]);
    good(&[
        lost.clone(),
        customer_message(1, 2, "a", 1),
        read(3, 4, &["a"]),
        read(7, 8, &["a"]),
    ]);
    bad(
        &[
            lost.clone(),
            customer_message(1, 2, "a", 1),
            read(3, 4, &["a", "u"]),
            read(7, 8, &["a"]),
        ],
        "the read is missing `u` at 2",
    );
    let mut early = lost;
    early.call = Duration::from_millis(5);
    bad(
        &[customer_message(1, 2, "a", 1), read(3, 4, &["a", "u"]), early],
        "the read shows `u` at 2",
    );
}

#[test]
fn paginated_read_must_match_its_page() {
    let page = |from, after, texts: &[&str], more| {
        let mut page = read(from, from + 1, texts);
        if let (Input::Entries { after: at, .. }, Outcome::Done(Output::Entries { entries, more: goes_on })) =
            (&mut page.input, &mut page.outcome)
        {
            (*at, *goes_on) = (after, more);
            entries.iter_mut().for_each(|entry| entry.seq += after);
        }
        page
    };
    let all = [
        customer_message(0, 1, "a", 1),
        customer_message(2, 3, "b", 2),
        customer_message(4, 5, "c", 3),
    ];
    let with = |page: Operation| [all.to_vec(), vec![page]].concat();
    good(&with(page(6, 0, &["a", "b"], true)));
    good(&with(page(6, 2, &["c"], false)));
    bad(&with(page(6, 0, &["a", "b"], false)), "the read is missing `c` at 3");
    bad(&with(page(6, 1, &["c"], true)), "the read shows `c` at 2");
}

#[test]
fn two_owners_in_one_epoch_is_a_violation() {
    good(&[accept("ann", 0, 5, 1), accept("bob", 2, 3, 3)]);
    bad(&[accept("ann", 0, 5, 1), accept("bob", 2, 3, 1)], "epoch 1 belongs to");
}

#[test]
fn epochs_only_increase() {
    bad(&[accept("ann", 0, 1, 2), accept("bob", 2, 3, 1)], "epoch 1 is stale");
    let late = done("ann", 4, 5, post("late", by("ann", 1)), ack(Some(1), None));
    good(&[accept("ann", 0, 1, 1), late.clone()]);
    bad(
        &[accept("ann", 0, 1, 1), accept("bob", 2, 3, 3), late],
        "epoch 1 is stale",
    );
    // An unassigned conversation waits in the next epoch and is offered in the one after that.
    bad(
        &[accept("ann", 0, 1, 1), accept("bob", 2, 3, 2)],
        "the owner was unassigned in epoch 2",
    );
    bad(
        &[
            look(0, 1, Phase::Offered, None, 3, 0),
            look(2, 3, Phase::Waiting, None, 2, 0),
        ],
        "epoch 2 is stale",
    );
}

#[test]
fn message_from_previous_owner_after_transfer_is_a_violation() {
    let transfer = Input::Transfer {
        conversation: name("c"),
        by: by("ann", 1),
    };
    let transfer = done("ann", 2, 3, transfer, ack(Some(2), Some(2)));
    let late = |epoch| done("ann", 4, 5, post("late", by("ann", epoch)), ack(Some(3), None));
    bad(&[accept("ann", 0, 1, 1), transfer.clone(), late(1)], "epoch 1 is stale");
    bad(
        &[accept("ann", 0, 1, 1), transfer.clone(), late(2)],
        "epoch 2 has no owner",
    );
    good(&[
        accept("ann", 0, 1, 1),
        transfer.clone(),
        accept("ann", 3, 4, 3),
        late(3),
    ]);
    // A warm transfer makes its target the owner.
    let warm = Input::CompleteTransfer {
        conversation: name("c"),
        by: by("ann", 1),
        to: name("bob"),
    };
    let warm = done("ann", 2, 3, warm, ack(Some(2), Some(2)));
    let says = |agent: &str| done(agent, 4, 5, post("hello", by(agent, 2)), ack(Some(3), None));
    good(&[accept("ann", 0, 1, 1), warm.clone(), says("bob")]);
    bad(&[accept("ann", 0, 1, 1), warm, says("ann")], "epoch 2 belongs to bob");
}

#[test]
fn waiting_conversation_has_no_owner_in_its_epoch() {
    bad(
        &[look(0, 1, Phase::Waiting, None, 3, 0), accept("ann", 2, 3, 3)],
        "the conversation was waiting in epoch 3",
    );
    bad(
        &[accept("ann", 0, 1, 3), look(2, 3, Phase::Waiting, None, 3, 0)],
        "epoch 3 already belongs to ann",
    );
    good(&[accept("ann", 0, 1, 3), look(2, 3, Phase::Waiting, None, 4, 1)]);
}

#[test]
fn ended_offer_cannot_be_accepted() {
    let accept_input = accept("ann", 0, 1, 3).input;
    let over = refused("ann", 0, 1, accept_input.clone(), "offer_over");
    bad(
        &[over, accept("ann", 2, 3, 3)],
        "the offer of epoch 3 to ann had already ended",
    );
    let taken = refused("ann", 0, 1, accept_input, "offer_taken");
    good(&[taken.clone(), accept("bob", 2, 3, 3)]);
    bad(
        &[taken, accept("ann", 2, 3, 3)],
        "the offer of epoch 3 to ann had already ended",
    );
    let decline = Input::Decline {
        conversation: name("c"),
        agent: name("ann"),
        epoch: 3,
    };
    let decline = done("ann", 0, 1, decline, ack(None, Some(3)));
    good(&[decline.clone(), accept("bob", 2, 3, 3)]);
    bad(
        &[decline, accept("ann", 2, 3, 3)],
        "the offer of epoch 3 to ann had already ended",
    );
}

#[test]
fn epoch_rejected_as_stale_stays_stale() {
    let stale = refused("ann", 2, 3, post("x", by("ann", 1)), "stale_epoch");
    let again = done("ann", 4, 5, post("y", by("ann", 1)), ack(Some(1), None));
    good(&[accept("ann", 0, 1, 1), stale.clone()]);
    bad(&[accept("ann", 0, 1, 1), stale.clone(), again], "epoch 1 is stale");
    let strict = Rules {
        unassigns: false,
        ..Rules::default()
    };
    bad_by(&[accept("ann", 0, 1, 1), stale], strict, "no client unassigned ann");
}

#[test]
fn closed_conversation_accepts_no_messages() {
    bad(
        &[close(0, 1, 1), customer_message(2, 3, "a", 2)],
        "the conversation was already closed",
    );
    good(&[close(0, 1, 1), reopen(2, 3, 2), customer_message(4, 5, "a", 3)]);
    // The rejection shows that the conversation was closed, and it must then stay closed.
    let refused = refused("customer", 0, 1, post("x", By::Customer), "wrong_state");
    good(std::slice::from_ref(&refused));
    bad(
        &[refused.clone(), customer_message(2, 3, "a", 1)],
        "the conversation was already closed",
    );
    let strict = Rules {
        closes: false,
        ..Rules::default()
    };
    bad_by(&[refused], strict, "no client closed it");
    // A reopen with an unknown outcome can explain the later message.
    let reopening = unknown("customer", 0, reopen(0, 0, 0).input);
    good(&[close(0, 1, 1), reopening, customer_message(2, 3, "a", 3)]);
}

#[test]
fn customer_message_reopens_a_closed_conversation() {
    let rules = Rules {
        words_reopen: true,
        ..Rules::default()
    };
    // The client gave up on this message while a node was starting, and it was applied after the close.
    let late = unknown("customer", 0, post("late", By::Customer));
    let (next, all) = (customer_message(4, 5, "a", 4), read(6, 7, &["", "", "late", "a"]));
    good_by(&[late.clone(), close(2, 3, 1), next, all], rules);
    let waits = look(4, 5, Phase::Waiting, None, 1, 3);
    good_by(&[late, close(2, 3, 1), waits.clone()], rules);
    bad_by(&[close(2, 3, 1), waits], rules, "shown as open without being reopened");
    // No `seq` is left for the reopen entry.
    bad_by(
        &[close(0, 1, 1), customer_message(2, 3, "a", 2)],
        rules,
        "but 1 was already seen",
    );
    // An agent's message does not reopen the conversation, and reopening ends the previous owner's epoch.
    let ann = |from, seq| done("ann", from, from + 1, post("x", by("ann", 1)), ack(Some(seq), None));
    let (hers, closed) = (accept("ann", 0, 1, 1), close(2, 3, 1));
    bad_by(&[hers.clone(), closed.clone(), ann(4, 3)], rules, "already closed");
    bad_by(
        &[hers, closed, customer_message(4, 5, "a", 3), ann(6, 4)],
        rules,
        "epoch 1 is stale",
    );
}

#[test]
fn conversation_header_is_consistent_with_entries() {
    bad(
        &[customer_message(0, 1, "a", 4), look(2, 3, Phase::Waiting, None, 0, 3)],
        "the last seq is 3",
    );
    bad(
        &[look(2, 3, Phase::Waiting, None, 0, 4), customer_message(4, 5, "a", 4)],
        "`a` at 4 has not been posted yet",
    );
    bad(
        &[close(0, 1, 4), look(2, 3, Phase::Waiting, None, 0, 4)],
        "shown as open without being reopened",
    );
}

#[test]
fn violation_report_shows_clients_and_times() {
    let (_, text) = judged(
        &[
            customer_message(0, 1, "a", 1),
            customer_message(2, 3, "b", 2),
            read(4, 5, &["a"]),
            customer_message(6, 7, "c", 3),
        ],
        Rules::default(),
    );
    let expected = "\
not linearizable: of 4 operations, at most 2 can be ordered (3 steps)
      1. 0.000000 s – 0.001000 s  customer: post `a` by the customer → ack seq 1
      2. 0.002000 s – 0.003000 s  customer: post `b` by the customer → ack seq 2
resulting state: open, 2 messages, seq at least 2, epoch at least 0 (no owner)
none of these operations can come next:
       ✗ 0.004000 s – 0.005000 s  reader: read after 0 as staff → [1 `a`]
         the read is missing `b` at 2
completed operations that were called later: 1
";
    assert_eq!(text, expected);
}
