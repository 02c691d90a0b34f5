//! Thread-local hooks that let a simulation seed randomness and pause a node.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Poll, Waker};

use parking_lot::Mutex;
use rand::Rng;

thread_local! {
    static SEED: Cell<Option<u64>> = const { Cell::new(None) };
    pub(crate) static GATE: RefCell<Option<Gate>> = const { RefCell::new(None) };
}

/// Makes openraft's randomness on this thread, such as election timeouts, deterministic. Intended for single-threaded
/// simulations.
pub fn seed_this_thread(seed: u64) {
    SEED.set(Some(seed));
}

/// Returns whether this thread runs a simulation.
pub(crate) fn is_seeded() -> bool {
    SEED.get().is_some()
}

/// A switch that pauses the Raft tasks of a simulated node, like `SIGSTOP`.
///
/// Time keeps passing while the gate is shut, so timers may have expired when it opens. Clones share the same state.
#[derive(Clone, Default)]
pub struct Gate(Arc<Mutex<GateState>>);

#[derive(Default)]
struct GateState {
    shut: bool,
    waiting: Vec<Waker>,
}

impl Gate {
    /// Pauses the simulated node. Futures started with `within` are not polled until `open` is called.
    pub fn shut(&self) {
        self.0.lock().shut = true;
    }

    /// Resumes the simulated node, waking the futures that `shut` paused.
    pub fn open(&self) {
        let mut state = self.0.lock();
        state.shut = false;
        state.waiting.drain(..).for_each(Waker::wake);
    }

    /// Runs `future` in a way that lets this gate pause it. Tasks that openraft spawns from the future are paused with
    /// it.
    pub async fn within<T>(self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        std::future::poll_fn(|context| {
            {
                let mut state = self.0.lock();
                if state.shut {
                    state.waiting.push(context.waker().clone());
                    return Poll::Pending;
                }
            }
            let before = GATE.replace(Some(self.clone()));
            let polled = future.as_mut().poll(context);
            GATE.set(before);
            polled
        })
        .await
    }
}

pub(crate) fn next_seed() -> u64 {
    let Some(seed) = SEED.get() else {
        return rand::rng().random();
    };
    // SplitMix64.
    let next = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    SEED.set(Some(next));
    let z = (next ^ (next >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
