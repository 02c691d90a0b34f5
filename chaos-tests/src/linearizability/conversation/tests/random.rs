//! Histories by chance: a conversation is played, each operation taking effect at some moment between its call and its return.
//! They are always accepted. Then one answer is falsified, and what the brute force says of it must be what the search says.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;

use super::reference::{BruteForce, ReferenceConversation, Stage};
use super::{by, judged, name, post};
use crate::history::{By, Input, Name, Operation, Outcome, Output};
use crate::linearizability::conversation::Rules;

/// Numbers from a seed (splitmix).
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

/// What kind of history.
#[derive(Clone, Copy)]
pub(super) struct HistoryOptions {
    pub(super) operations: usize,
    pub(super) clients: u64,
    /// Of a hundred.
    pub(super) unknown: u64,
    /// Whether agents act, too.
    pub(super) agents: bool,
    /// Whether it is closed, now and then.
    pub(super) ends: bool,
    /// Of a hundred.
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
    // Mostly the epoch of now, sometimes one that is over soon or already.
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

/// The system goes on by itself.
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
                    // Late, or never.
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

/// One answer is falsified, or its time.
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
            // An accept that another made.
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
        // The same answer, much later.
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
    // Never a false alarm.
    prop_assert!(
        possible == verdict.is_linearizable() || (!possible && !exactly),
        "possible: {possible}\n{text}"
    );
    Ok(possible)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn what_was_played_is_accepted(seed in any::<u64>(), clients in 1u64..9, unknown in 0u64..30, agents: bool, ends: bool) {
        let wish = HistoryOptions { operations: 400, clients, unknown, agents, ends, reads: 30 };
        let (verdict, text) = judged(&history(&mut Draw(seed), wish), Rules::default());
        prop_assert!(verdict.is_linearizable(), "{text}");
    }

    #[test]
    fn what_is_falsified_is_judged_as_by_brute_force(seed in any::<u64>()) {
        let draw = &mut Draw(seed);
        let history = history(draw, SMALL);
        prop_assert!(agrees(&history, true)?);
        agrees(&falsified(draw, &history), true)?;
    }

    #[test]
    fn with_agents_there_is_no_false_alarm(seed in any::<u64>(), ends: bool) {
        let draw = &mut Draw(seed);
        let history = history(draw, HistoryOptions { operations: 5, agents: true, ends, ..SMALL });
        prop_assert!(agrees(&history, false)?);
        agrees(&falsified(draw, &history), false)?;
    }
}

/// Of a few hundred falsified histories, how many brute force finds impossible, and how many of these the search does.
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
fn most_of_what_is_falsified_is_impossible_and_found() {
    let (impossible, found) = caught(SMALL);
    eprintln!("of 200 falsified, {impossible} impossible, {found} found");
    assert!(impossible > 100 && found == impossible, "{impossible}, {found}");
    let (impossible, found) = caught(HistoryOptions {
        operations: 5,
        agents: true,
        ends: true,
        ..SMALL
    });
    eprintln!("with agents: of 200 falsified, {impossible} impossible, {found} found");
    assert!(
        impossible > 40 && found * 100 >= impossible * 90,
        "{impossible}, {found}"
    );
}

/// Figures, not a test: `cargo test --release -- --ignored --nocapture ten_thousand`.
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
        // Reads of the whole would make it a measurement of comparing lists: the last fifty instead.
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
        // The last read with anything in it loses its last message.
        let read = history
            .iter_mut()
            .rev()
            .find_map(|operation| match &mut operation.outcome {
                Outcome::Done(Output::Entries { entries, .. }) => {
                    entries.iter_mut().rev().find(|entry| entry.text.is_some())
                }
                _ => None,
            });
        read.expect("somebody has read").text = None;
        let start = std::time::Instant::now();
        let (falsified, _) = judged(&history, Rules::default());
        assert!(!falsified.is_linearizable());
        let decided = if falsified.is_violation() { "" } else { " (not decided)" };
        eprintln!(
            "10,000 operations of 8 clients, {unknown} % unknown, agents: {agents}, ends: {ends}: {good:?}, {} steps; falsified: {:?}, {} steps{decided}",
            verdict.steps(),
            start.elapsed(),
            falsified.steps()
        );
    }
}
