//! The backtracking search for a linearization. It uses an explicit stack because a history may have thousands of
//! operations.

use std::collections::HashMap;
use std::time::Duration;

use super::{Budget, Model, OperationOf, Stuck, Verdict, Violation};
use bits::Bits;
use timeline::Timeline;

mod bits;
mod timeline;

/// The position from which to look for the next candidate operation.
#[derive(Clone, Copy)]
enum Cursor {
    /// Look among the completed operations, starting at this list node.
    Known(u32),
    /// Look among the operations with an unknown outcome, starting at this list node. Only operations called at or
    /// before the given time qualify.
    Unknown(u32, Duration),
    /// No candidates remain.
    Nowhere,
}

/// A reference to an operation, as an index into either the completed operations or the operations with an unknown
/// outcome.
#[derive(Clone, Copy)]
enum SearchOperation {
    Known(u32),
    Unknown(u32),
}

/// A linearized operation on the search stack, with the information needed to backtrack.
struct Frame<S> {
    place: SearchOperation,
    before: S,
    /// The other states that the operation could have produced.
    rest: Vec<S>,
    /// The position at which to resume after undoing this operation.
    after: Cursor,
    forced: bool,
}

/// A point in the search, which is memoized to avoid exploring it twice. It consists of a bit set of the completed
/// operations ordered so far, and the resulting model state.
type Configuration<S> = (Box<[u64]>, S);

pub(super) struct Search<'a, M: Model> {
    model: &'a M,
    operations: &'a [OperationOf<M>],
    budget: Budget,
    known: Timeline,
    unknown: Unknowns,
    placed: Bits,
    used: Bits,
    stack: Vec<Frame<M::State>>,
    /// The search configurations that were already explored. Each maps to the minimal sets of unknown-outcome
    /// operations used to reach it, because a visit that uses a superset can be skipped.
    seen: HashMap<Configuration<M::State>, Vec<Box<[u64]>>>,
    best: Vec<usize>,
    best_known: usize,
    best_state: M::State,
    steps: u64,
}

/// The operations whose outcome is unknown, sorted by call time. A linked list tracks those that the search has not
/// linearized yet.
struct Unknowns {
    operations: Vec<usize>,
    call: Vec<Duration>,
    /// For each operation, the previous one with the same input.
    equal_before: Vec<Option<u32>>,
    list: timeline::Links,
}

impl Unknowns {
    fn new<M: Model>(model: &M, operations: &[OperationOf<M>]) -> Self {
        let unknown = |at: &usize| {
            let one = &operations[*at];
            one.ends().is_none() && !model.observes(&one.input, &one.outcome)
        };
        let mut order: Vec<usize> = (0..operations.len()).filter(unknown).collect();
        order.sort_by_key(|at| operations[*at].call);
        let mut last = HashMap::new();
        let equal_before = (0u32..)
            .zip(&order)
            .map(|(number, at)| match operations[*at].outcome {
                crate::history::Outcome::Unknown => last.insert(&operations[*at].input, number),
                _ => None,
            })
            .collect();
        Self {
            call: order.iter().map(|at| operations[*at].call).collect(),
            equal_before,
            list: timeline::Links::new(order.len()),
            operations: order,
        }
    }
}

impl<'a, M: Model> Search<'a, M> {
    pub(super) fn new(model: &'a M, operations: &'a [OperationOf<M>], budget: Budget) -> Self {
        let spans = operations.iter().enumerate();
        let known = Timeline::new(
            spans
                .filter_map(|(at, one)| Some((at, one.call, one.ends()?)))
                .collect(),
        );
        let unknown = Unknowns::new(model, operations);
        Self {
            model,
            operations,
            budget,
            placed: Bits::new(known.len()),
            used: Bits::new(unknown.operations.len()),
            known,
            unknown,
            stack: Vec::new(),
            seen: HashMap::new(),
            best: Vec::new(),
            best_known: 0,
            best_state: model.start(),
            steps: 0,
        }
    }

    pub(super) fn run(mut self) -> Verdict {
        let mut state = self.model.start();
        let mut cursor = self.beginning();
        loop {
            if self.known.is_empty() {
                let (order, steps) = (self.order(), self.steps);
                return Verdict::Linearizable { order, steps };
            }
            if let Some((place, after)) = self.candidate(cursor) {
                if self.has_earlier_equal(place) {
                    cursor = after;
                    continue;
                }
                if self.steps >= self.budget.steps {
                    self.note_best(&state);
                    let (order, steps) = (self.best, self.steps);
                    return Verdict::Unknown { order, steps };
                }
                cursor = match self.forward(place, after, &mut state) {
                    Some(cursor) => cursor,
                    None => after,
                };
            } else {
                self.note_best(&state);
                match self.backward(&mut state) {
                    Some(next) => cursor = next,
                    None => return self.violation(),
                }
            }
        }
    }

    fn beginning(&self) -> Cursor {
        Cursor::Known(self.known.first())
    }

    /// Returns the next eligible operation and the cursor after it. An operation is eligible if it was called before
    /// any remaining operation returned.
    fn candidate(&self, mut cursor: Cursor) -> Option<(SearchOperation, Cursor)> {
        loop {
            match cursor {
                Cursor::Known(event) => match self.known.call_of(event) {
                    Some(number) => {
                        return Some((SearchOperation::Known(number), Cursor::Known(self.known.after(event))));
                    }
                    None => cursor = Cursor::Unknown(self.unknown.list.first(), self.known.time(event)),
                },
                Cursor::Unknown(node, until) => {
                    let number = timeline::Links::item(node)?;
                    if self.unknown.call[number as usize] > until {
                        return None;
                    }
                    let after = Cursor::Unknown(self.unknown.list.after(node), until);
                    let equal_before = self.unknown.equal_before[number as usize];
                    if equal_before.is_none_or(|other| self.used.has(other)) {
                        return Some((SearchOperation::Unknown(number), after));
                    }
                    cursor = after;
                }
                Cursor::Nowhere => return None,
            }
        }
    }

    /// Returns whether an identical operation (same input and outcome) could be linearized next and returned earlier
    /// than this one. If so, the search tries only the earlier one.
    fn has_earlier_equal(&self, place: SearchOperation) -> bool {
        let SearchOperation::Known(number) = place else {
            return false;
        };
        let this = &self.operations[self.known.operation(number)];
        self.known.returning_before(number).any(|other| {
            let other = &self.operations[self.known.operation(other)];
            other.input == this.input && other.outcome == this.outcome
        })
    }

    /// Tries to append the operation `place` to the linearization. Returns the cursor to continue from, or `None` if
    /// the model rejects the operation or the result was already explored.
    fn forward(&mut self, place: SearchOperation, after: Cursor, state: &mut M::State) -> Option<Cursor> {
        self.steps += 1;
        let operation = &self.operations[self.index(place)];
        let mut rest = self.model.step(state, &operation.input, &operation.outcome).ok()?;
        let forced = matches!(place, SearchOperation::Known(_))
            && rest.len() == 1
            && rest[0] == *state
            && self.model.observes(&operation.input, &operation.outcome);
        self.lift(place);
        let Some(next) = self.unseen(&mut rest) else {
            self.put_back(place);
            return forced.then_some(Cursor::Nowhere);
        };
        self.stack.push(Frame {
            place,
            before: std::mem::replace(state, next),
            rest,
            after,
            forced,
        });
        Some(self.beginning())
    }

    /// Backtracks to the latest step that has an untried alternative. Returns `None` if the search is exhausted.
    fn backward(&mut self, state: &mut M::State) -> Option<Cursor> {
        loop {
            let mut frame = self.stack.pop()?;
            if let Some(next) = self.unseen(&mut frame.rest) {
                *state = next;
                self.stack.push(frame);
                return Some(self.beginning());
            }
            self.put_back(frame.place);
            *state = frame.before;
            if !frame.forced {
                return Some(frame.after);
            }
        }
    }

    /// Returns the first candidate in `states` that the search has not yet explored at this point, and marks it as
    /// explored. Removes it and all earlier candidates from `states`.
    fn unseen(&mut self, states: &mut Vec<M::State>) -> Option<M::State> {
        while !states.is_empty() {
            let state = states.remove(0);
            let used = self.used.all();
            let before = self.seen.entry((self.placed.window(), state.clone())).or_default();
            if before.iter().any(|other| bits::part_of(other, &used)) {
                continue;
            }
            before.retain(|other| !bits::part_of(&used, other));
            before.push(used);
            return Some(state);
        }
        None
    }

    fn index(&self, place: SearchOperation) -> usize {
        match place {
            SearchOperation::Known(number) => self.known.operation(number),
            SearchOperation::Unknown(number) => self.unknown.operations[number as usize],
        }
    }

    fn lift(&mut self, place: SearchOperation) {
        match place {
            SearchOperation::Known(number) => {
                self.known.lift(number);
                self.placed.set(number);
            }
            SearchOperation::Unknown(number) => {
                self.unknown.list.lift(number);
                self.used.set(number);
            }
        }
    }

    fn put_back(&mut self, place: SearchOperation) {
        match place {
            SearchOperation::Known(number) => {
                self.known.put_back(number);
                self.placed.clear(number);
            }
            SearchOperation::Unknown(number) => {
                self.unknown.list.put_back(number);
                self.used.clear(number);
            }
        }
    }

    fn order(&self) -> Vec<usize> {
        self.stack.iter().map(|frame| self.index(frame.place)).collect()
    }

    fn note_best(&mut self, state: &M::State) {
        let known = self.placed.count();
        if known > self.best_known {
            self.best = self.order();
            (self.best_known, self.best_state) = (known, state.clone());
        }
    }

    /// Builds the violation report after every possible order has failed. The report contains the longest valid partial
    /// order and the operations that cannot follow it.
    fn violation(mut self) -> Verdict {
        let placed: std::collections::HashSet<usize> = self.best.iter().copied().collect();
        for number in 0..self.known.len() as u32 {
            if placed.contains(&self.known.operation(number)) {
                self.lift(SearchOperation::Known(number));
            }
        }
        for number in 0..self.unknown.operations.len() as u32 {
            if placed.contains(&self.unknown.operations[number as usize]) {
                self.lift(SearchOperation::Unknown(number));
            }
        }
        let (mut stuck, mut known, mut cursor) = (Vec::new(), 0, self.beginning());
        while let Some((place, after)) = self.candidate(cursor) {
            let operation = self.index(place);
            let one = &self.operations[operation];
            known += usize::from(matches!(place, SearchOperation::Known(_)));
            let why = match self.model.step(&self.best_state, &one.input, &one.outcome) {
                Err(why) => why,
                Ok(_) => "the operation is valid here, but does not lead to a longer order".to_owned(),
            };
            stuck.push(Stuck { operation, why });
            cursor = after;
        }
        Verdict::Violation(Violation {
            stuck,
            state: self.model.describe_state(&self.best_state),
            later: self.known.len() - self.best_known - known,
            order: self.best,
            steps: self.steps,
        })
    }
}
