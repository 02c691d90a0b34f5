//! Deliberate bugs that tests enable to prove that the test suites detect them.
//!
//! Each bug is a named failpoint of the `fail` crate. Enable one in a test with `fail::cfg(name, "return")`, or in a
//! process with `FAILPOINTS="name=return"` and `fail::FailScenario::setup()`. The bugs are compiled out without the
//! `failpoints` feature, which only tests use.

/// Returns whether a test has enabled the deliberate bug (a failpoint) called `name`.
#[inline]
pub(crate) fn put_in(name: &str) -> bool {
    fail::fail_point!(name, |_| true);
    // Without the `failpoints` feature, the macro expands to nothing.
    let _ = name;
    false
}
