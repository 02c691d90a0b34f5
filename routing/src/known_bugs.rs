//! Failpoints that inject known bugs, so that `tests/known_bugs.rs` can prove that the test suite detects them.
//!
//! They compile to nothing unless the `failpoints` feature of the `fail` crate is enabled, as it is in tests.

/// Returns whether the failpoint for the named bug is enabled.
pub(crate) fn put_in(bug: &'static str) -> bool {
    // `bug` is unused when the macro expands to nothing.
    let _ = bug;
    fail::fail_point!(bug, |_| true);
    false
}
