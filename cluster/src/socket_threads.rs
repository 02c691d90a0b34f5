//! The rule that a thread that serves sockets never waits for the row store's disk or for sled's locks.
//!
//! One such wait would delay every socket on the thread. A task of a [marked](mark) runtime therefore reads rows only
//! within [`without_waiting`], and repeats the read on a blocking thread if that fails. In a debug build, any other
//! access to sled or the store's files panics.

use std::cell::Cell;
use std::io;

use tokio::runtime::Builder;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    MayWait,
    /// The thread is polling a task of a marked runtime.
    Serving,
    /// That task is within [`without_waiting`].
    Trying,
    /// The same, and a read has been refused.
    Refused,
}

thread_local! {
    static MODE: Cell<Mode> = const { Cell::new(Mode::MayWait) };
}

/// Applies the rule to the tasks of the runtime that `builder` creates. Its blocking threads may still wait.
pub fn mark(builder: &mut Builder) -> &mut Builder {
    builder
        .on_before_task_poll(|_| MODE.set(Mode::Serving))
        .on_after_task_poll(|_| MODE.set(Mode::MayWait))
}

/// Calls `read`. In a task of a marked runtime, the row store then serves only what it has in memory, and fails all
/// other reads. Returns `None` if one has failed for that reason, even if `read` ignored the error.
pub fn without_waiting<T>(read: impl FnOnce() -> T) -> Option<T> {
    let outer = MODE.get();
    if outer == Mode::MayWait {
        return Some(read());
    }
    MODE.set(Mode::Trying);
    let result = read();
    (MODE.replace(outer) == Mode::Trying).then_some(result)
}

/// Must be called before each operation that may wait. Returns a `WouldBlock` error if it is refused.
pub(crate) fn check_may_wait() -> io::Result<()> {
    let mode = MODE.get();
    debug_assert!(
        mode != Mode::Serving,
        "a thread that serves sockets must not wait for the row store"
    );
    if matches!(mode, Mode::MayWait | Mode::Serving) {
        return Ok(());
    }
    MODE.set(Mode::Refused);
    Err(io::ErrorKind::WouldBlock.into())
}
