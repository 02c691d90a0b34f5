//! Linked lists whose items can be removed and then restored in reverse order.

use std::time::Duration;

/// A circular doubly linked list of the numbers `0..size`. Node 0 is the sentinel, and node `n + 1` holds the number
/// `n`.
pub(super) struct Links {
    next: Vec<u32>,
    previous: Vec<u32>,
}

impl Links {
    pub(super) fn new(size: usize) -> Self {
        let nodes = u32::try_from(size + 1).expect("the number of list nodes fits in a u32");
        Self {
            next: (0..nodes).map(|node| (node + 1) % nodes).collect(),
            previous: (0..nodes).map(|node| (node + nodes - 1) % nodes).collect(),
        }
    }

    pub(super) fn first(&self) -> u32 {
        self.next[0]
    }

    pub(super) fn after(&self, node: u32) -> u32 {
        self.next[node as usize]
    }

    /// Returns the number at `node`, or `None` at the end of the list.
    pub(super) fn item(node: u32) -> Option<u32> {
        node.checked_sub(1)
    }

    pub(super) fn lift(&mut self, number: u32) {
        let node = number as usize + 1;
        let (previous, next) = (self.previous[node], self.next[node]);
        self.next[previous as usize] = next;
        self.previous[next as usize] = previous;
    }

    pub(super) fn put_back(&mut self, number: u32) {
        let node = number + 1;
        let (previous, next) = (self.previous[node as usize], self.next[node as usize]);
        self.next[previous as usize] = node;
        self.previous[next as usize] = node;
    }
}

/// The call and return events of the completed operations in time order. Operations are numbered in call order.
pub(super) struct Timeline {
    operations: Vec<usize>,
    /// The time of each event.
    time: Vec<Duration>,
    /// For each event, the number of the operation if the event is a call, or `None` if it is a return.
    call: Vec<Option<u32>>,
    /// The call event and the return event of each operation.
    events: Vec<(u32, u32)>,
    list: Links,
}

impl Timeline {
    /// Creates a timeline from `(operation index, call time, return time)` tuples.
    pub(super) fn new(mut spans: Vec<(usize, Duration, Duration)>) -> Self {
        spans.sort_by_key(|(_, call, _)| *call);
        let mut events: Vec<(Duration, bool, u32)> = Vec::with_capacity(spans.len() * 2);
        for (number, (_, call, returned)) in (0u32..).zip(&spans) {
            events.push((*call, false, number));
            events.push((*returned.max(call), true, number));
        }
        // Calls sort before returns with the same time, because such operations may have overlapped.
        events.sort_unstable();
        let mut of = vec![(0, 0); spans.len()];
        for (event, (_, returns, number)) in (0u32..).zip(&events) {
            match returns {
                false => of[*number as usize].0 = event,
                true => of[*number as usize].1 = event,
            }
        }
        Self {
            operations: spans.iter().map(|(operation, ..)| *operation).collect(),
            time: events.iter().map(|(time, ..)| *time).collect(),
            call: events
                .iter()
                .map(|(_, returns, number)| (!returns).then_some(*number))
                .collect(),
            events: of,
            list: Links::new(events.len()),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.operations.len()
    }

    /// Returns whether every operation has been removed.
    pub(super) fn is_empty(&self) -> bool {
        self.list.first() == 0
    }

    pub(super) fn operation(&self, number: u32) -> usize {
        self.operations[number as usize]
    }

    pub(super) fn first(&self) -> u32 {
        self.list.first()
    }

    pub(super) fn after(&self, node: u32) -> u32 {
        self.list.after(node)
    }

    /// Returns the operation's number if the list node `node` is a call event. Returns `None` for a return event or the
    /// end of the list.
    pub(super) fn call_of(&self, node: u32) -> Option<u32> {
        self.call[Links::item(node)? as usize]
    }

    /// Returns the candidates for the next position in the linearization that returned earlier than operation `number`.
    pub(super) fn returning_before(&self, number: u32) -> impl Iterator<Item = u32> {
        let returns = move |number: u32| self.events[number as usize].1;
        std::iter::successors(Some(self.first()), |node| Some(self.after(*node)))
            .map_while(|node| self.call_of(node))
            .filter(move |other| returns(*other) < returns(number))
    }

    /// Returns the time of the event at `node`, or `Duration::MAX` at the end of the list.
    pub(super) fn time(&self, node: u32) -> Duration {
        Links::item(node).map_or(Duration::MAX, |event| self.time[event as usize])
    }

    pub(super) fn lift(&mut self, number: u32) {
        let (call, returned) = self.events[number as usize];
        self.list.lift(call);
        self.list.lift(returned);
    }

    pub(super) fn put_back(&mut self, number: u32) {
        let (call, returned) = self.events[number as usize];
        self.list.put_back(returned);
        self.list.put_back(call);
    }
}
