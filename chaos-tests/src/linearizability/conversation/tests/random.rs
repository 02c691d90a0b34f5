//! Randomized tests of the conversation model.
//!
//! Histories come from the reference implementation, with each operation taking effect between its call and its return,
//! so the checker must accept them. One response is then corrupted, and the checker's verdict is compared with a
//! brute-force search.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;

use super::reference::{BruteForce, ReferenceConversation, Stage};
use super::{by, judged, name, post};
use crate::history::{By, Input, Name, Operation, Outcome, Output};
use crate::linearizability::conversation::Rules;

/// A SplitMix64 pseudorandom number generator.
pub(super) struct Draw(pub(super) u64);

impl Draw {
    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % end
    }

    fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }
}

/// The parameters of a generated history.
#[derive(Clone, Copy)]
pub(super) struct HistoryOptions {
    pub(super) operations: usize,
    pub(super) clients: u64,
    /// The percentage of operations with an unknown outcome.
    pub(super) unknown: u64,
    /// Whether agents perform operations in addition to the customer.
    pub(super) agents: bool,
    /// Whether the conversation is occasionally closed.
    pub(super) ends: bool,
    /// The percentage of operations that are reads.
    pub(super) reads: u64,
}

enum Moment {
    Call,
    Effect(usize),
}

fn input(draw: &mut Draw, wish: HistoryOptions, number: usize, played: &ReferenceConversation) -> Input {
    let (conversation, agent) = (name("c"), name(["ann", "bob"][draw.below(2) as usize]));
    let text = format!("m{number}");
    if draw.percent(wish.reads) {
        return match draw.below(3) {
            0 => Input::Look { conversation },
            _ => Input::Entries {
                conversation,
                after: 0,
                staff: true,
            },
        };
    }
    if wish.ends && (played.stage == Stage::Closed || draw.percent(8)) {
        return match draw.below(3) {
            0 => Input::Close {
                conversation,
                by: By::Customer,
            },
            1 => Input::Reopen {
                conversation,
                by: By::Customer,
            },
            _ => post(&text, By::Customer),
        };
    }
    // Usually use the current epoch, and sometimes the previous one.
    let epoch = played.epoch.saturating_sub(u64::from(draw.percent(20)));
    match draw.below(if wish.agents { 8 } else { 3 }) {
        0..=2 => post(&text, By::Customer),
        3 => post(&text, by(&agent, epoch)),
        4 => Input::Decline {
            conversation,
            agent,
            epoch,
        },
        5 => Input::Transfer {
            conversation,
            by: by(&agent, epoch),
        },
        _ => Input::Accept {
            conversation,
            agent,
            epoch,
        },
    }
}

/// Randomly applies a change that the server could make on its own, such as making an offer or unassigning the owner.
fn wander(draw: &mut Draw, wish: HistoryOptions, played: &mut ReferenceConversation) {
    if !draw.percent(50) {
        return;
    }
    let moves = played.moves();
    let next = moves[draw.below(moves.len() as u64) as usize].clone();
    if next.stage != Stage::Closed || played.stage == Stage::Closed || (wish.ends && draw.percent(10)) {
        *played = next;
    }
}

pub(super) fn history(draw: &mut Draw, wish: HistoryOptions) -> Vec<Operation> {
    let mut played = ReferenceConversation::new();
    let mut operations: Vec<Operation> = Vec::new();
    let mut agenda: BTreeMap<(u64, u64), Moment> = (0..wish.clients)
        .map(|client| ((client, client), Moment::Call))
        .collect();
    let mut serial = wish.clients;
    while let Some(((at, order), moment)) = agenda.pop_first() {
        wander(draw, wish, &mut played);
        match moment {
            Moment::Call if operations.len() >= wish.operations => {}
            Moment::Call => {
                let number = operations.len();
                let input = input(draw, wish, number, &played);
                let client = order % wish.clients;
                let mut soon = |time: u64, moment: Moment, client: u64| {
                    serial += wish.clients;
                    agenda.insert((time, serial - serial % wish.clients + client), moment);
                };
                let effect = at + 1 + draw.below(10);
                let returned = effect + 1 + draw.below(10);
                let unknown = draw.percent(wish.unknown);
                match unknown {
                    // An operation with an unknown outcome takes effect late or never.
                    true if draw.percent(50) => soon(effect + draw.below(100), Moment::Effect(number), client),
                    true => {}
                    false => soon(effect, Moment::Effect(number), client),
                }
                soon(returned + draw.below(3), Moment::Call, client);
                operations.push(Operation {
                    client: Name::from(format!("client {client}")),
                    call: Duration::from_micros(at),
                    returned: (!unknown).then(|| Duration::from_micros(returned)),
                    input,
                    outcome: Outcome::Unknown,
                });
            }
            Moment::Effect(number) => {
                let operation = &mut operations[number];
                let given = played.apply(&operation.input);
                if operation.returned.is_some() {
                    operation.outcome = match given {
                        Ok(output) => Outcome::Done(output),
                        Err(code) => Outcome::Refused(code.to_owned()),
                    };
                }
            }
        }
    }
    operations
}

/// Returns a copy of the history in which one operation's response or timing is corrupted.
fn falsified(draw: &mut Draw, history: &[Operation]) -> Vec<Operation> {
    let mut history = history.to_vec();
    let known: Vec<usize> = (0..history.len()).filter(|at| history[*at].ends().is_some()).collect();
    if known.is_empty() {
        return history;
    }
    let at = known[draw.below(known.len() as u64) as usize];
    let other = known[draw.below(known.len() as u64) as usize];
    let back_or_forth = draw.percent(50);
    let turned = |number: u64| {
        if back_or_forth {
            number.saturating_sub(1)
        } else {
            number + 1
        }
    };
    let late = Duration::from_micros(200);
    let Operation {
        input,
        outcome,
        call,
        returned,
        ..
    } = &mut history[at];
    match outcome {
        Outcome::Done(Output::Ack { seq: Some(seq), .. }) => *seq = turned(*seq),
        Outcome::Done(Output::Ack { epoch, .. }) => {
            // Make the request's epoch match, so that the accept may conflict with another agent's.
            *epoch = epoch.map(turned);
            if let (Input::Accept { epoch: named, .. } | Input::Decline { epoch: named, .. }, Some(given)) =
                (input, *epoch)
            {
                *named = given;
            }
        }
        Outcome::Done(Output::Entries { entries, .. }) if !entries.is_empty() => {
            let entry = draw.below(entries.len() as u64) as usize;
            match draw.below(3) {
                0 => _ = entries.pop(),
                1 => entries[entry].text = None,
                _ => entries[entry].text = Some(Name::from(format!("m{other}"))),
            }
        }
        Outcome::Done(Output::Look { epoch, last_seq, .. }) => match draw.below(2) {
            0 => *epoch = turned(*epoch),
            _ => *last_seq = turned(*last_seq),
        },
        // Keep the response but move the operation much later.
        _ => {
            *call += late;
            *returned = returned.map(|returned| returned + late);
        }
    }
    history
}

const SMALL: HistoryOptions = HistoryOptions {
    operations: 6,
    clients: 3,
    unknown: 20,
    agents: false,
    ends: false,
    reads: 35,
};

fn agrees(history: &[Operation], exactly: bool) -> Result<bool, TestCaseError> {
    let (verdict, text) = judged(history, Rules::default());
    let possible = BruteForce::new(history).linearizable();
    // The checker must never report a false positive.
    prop_assert!(
        possible == verdict.is_linearizable() || (!possible && !exactly),
        "possible: {possible}\n{text}"
    );
    Ok(possible)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn generated_histories_are_linearizable(seed in any::<u64>(), clients in 1u64..9, unknown in 0u64..30, agents: bool, ends: bool) {
        let wish = HistoryOptions { operations: 400, clients, unknown, agents, ends, reads: 30 };
        let (verdict, text) = judged(&history(&mut Draw(seed), wish), Rules::default());
        prop_assert!(verdict.is_linearizable(), "{text}");
    }

    #[test]
    fn verdict_on_corrupted_history_matches_brute_force(seed in any::<u64>()) {
        let draw = &mut Draw(seed);
        let history = history(draw, SMALL);
        prop_assert!(agrees(&history, true)?);
        agrees(&falsified(draw, &history), true)?;
    }

    #[test]
    fn histories_with_agents_cause_no_false_positives(seed in any::<u64>(), ends: bool) {
        let draw = &mut Draw(seed);
        let history = history(draw, HistoryOptions { operations: 5, agents: true, ends, ..SMALL });
        prop_assert!(agrees(&history, false)?);
        agrees(&falsified(draw, &history), false)?;
    }
}

/// Corrupts 200 histories. Returns how many the brute-force search rejects, and how many of those the checker also
/// rejects.
fn caught(wish: HistoryOptions) -> (usize, usize) {
    let (mut impossible, mut found) = (0, 0);
    for seed in 0..200 {
        let draw = &mut Draw(seed);
        let played = history(draw, wish);
        let history = falsified(draw, &played);
        if !BruteForce::new(&history).linearizable() {
            impossible += 1;
            found += usize::from(judged(&history, Rules::default()).0.is_violation());
        }
    }
    (impossible, found)
}

#[test]
fn most_corrupted_histories_are_detected() {
    let (impossible, found) = caught(SMALL);
    eprintln!("of 200 corrupted histories, {impossible} are invalid and {found} were detected");
    assert!(impossible > 100 && found == impossible, "{impossible}, {found}");
    let (impossible, found) = caught(HistoryOptions {
        operations: 5,
        agents: true,
        ends: true,
        ..SMALL
    });
    eprintln!("with agents: of 200 corrupted histories, {impossible} are invalid and {found} were detected");
    assert!(
        impossible > 40 && found * 100 >= impossible * 90,
        "{impossible}, {found}"
    );
}

/// Measures the checker's speed. Run it with `cargo test --release -- --ignored --nocapture ten_thousand`.
#[test]
#[ignore = "a measurement"]
fn ten_thousand_operations() {
    for (unknown, agents, ends) in [
        (0, false, false),
        (5, false, false),
        (5, true, false),
        (5, true, true),
        (20, true, true),
    ] {
        let wish = HistoryOptions {
            operations: 10_000,
            clients: 8,
            unknown,
            agents,
            ends,
            reads: 20,
        };
        let mut history = history(&mut Draw(7), wish);
        // Limit reads to the last 50 entries, or comparing lists would dominate the measurement.
        for operation in &mut history {
            if let (Input::Entries { after, .. }, Outcome::Done(Output::Entries { entries, .. })) =
                (&mut operation.input, &mut operation.outcome)
            {
                *after = entries.len().saturating_sub(50) as u64;
                entries.drain(..*after as usize);
            }
        }
        let start = std::time::Instant::now();
        let (verdict, _) = judged(&history, Rules::default());
        let good = start.elapsed();
        assert!(verdict.is_linearizable());
        // Remove the last message from the last read that has one.
        let read = history
            .iter_mut()
            .rev()
            .find_map(|operation| match &mut operation.outcome {
                Outcome::Done(Output::Entries { entries, .. }) => {
                    entries.iter_mut().rev().find(|entry| entry.text.is_some())
                }
                _ => None,
            });
        read.expect("the history contains a read with a message").text = None;
        let start = std::time::Instant::now();
        let (falsified, _) = judged(&history, Rules::default());
        assert!(!falsified.is_linearizable());
        let decided = if falsified.is_violation() { "" } else { " (undecided)" };
        eprintln!(
            "10,000 operations of 8 clients, {unknown} % unknown, agents: {agents}, ends: {ends}: {good:?}, {} steps; corrupted: {:?}, {} steps{decided}",
            verdict.steps(),
            start.elapsed(),
            falsified.steps()
        );
    }
}
