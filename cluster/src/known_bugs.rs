//! Deliberate bugs that tests enable to prove that the test suites detect them.
//!
//! Each bug is a named [failpoint](crate::failpoints). Enable one in a test with `fail::cfg(name, "return")`, or in a
//! process with `FAILPOINTS="name=return"` and `fail::FailScenario::setup()`.

/// Returns whether a test has enabled the deliberate bug (a failpoint) called `name`.
#[inline]
pub(crate) fn is_injected(name: &str) -> bool {
    crate::failpoints::is_set(name)
}
