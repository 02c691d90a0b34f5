//! Failpoints that inject known bugs, so that `tests/known_bugs.rs` can prove that the test suite detects them.
//!
//! They compile to nothing without debug assertions.

/// Returns whether the failpoint for the named bug is enabled.
pub(crate) fn is_injected(bug: &'static str) -> bool {
    if cfg!(debug_assertions) {
        fail::fail_point!(bug, |_| true);
    }
    false
}
