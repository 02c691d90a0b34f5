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

/// From now on the randomness of openraft on this thread (election timeouts) follows from `seed`: for a simulation that
/// runs on this one thread.
pub fn seed_this_thread(seed: u64) {
    SEED.set(Some(seed));
}

/// Lets the raft cores of a simulated node stand still, as a stopped process would: while it is shut they do nothing, and
/// when it opens they find that all their timers have passed. Clones are the same gate.
#[derive(Clone, Default)]
pub struct Gate(Arc<Mutex<GateState>>);

#[derive(Default)]
struct GateState {
    shut: bool,
    waiting: Vec<Waker>,
}

impl Gate {
    /// Nothing within goes on.
    pub fn shut(&self) {
        self.0.lock().shut = true;
    }

    /// Everything within goes on.
    pub fn open(&self) {
        let mut state = self.0.lock();
        state.shut = false;
        state.waiting.drain(..).for_each(Waker::wake);
    }

    /// Puts a future within, with every task that openraft spawns from it.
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
