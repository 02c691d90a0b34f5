//! Named places in the code where tests inject faults, with the `fail` crate.
//!
//! Only builds with debug assertions have them. That depends on the profile instead of a Cargo feature, so that an
//! optimized build is safe to deploy whichever packages were built with it, and so that tests and `cargo run` share one
//! build.

#[doc(hidden)]
pub use fail;

/// Whether this build has failpoints.
pub const ENABLED: bool = cfg!(debug_assertions);

/// Defines a failpoint, with the arguments of [`fail::fail_point!`]. It does nothing unless [`ENABLED`] is true.
#[macro_export]
macro_rules! fail_point {
    ($($arguments:tt)*) => {
        if $crate::failpoints::ENABLED {
            $crate::failpoints::fail::fail_point!($($arguments)*);
        }
    };
}

/// Returns whether a test has set the failpoint `name` to `return`.
#[inline]
pub(crate) fn is_set(name: &str) -> bool {
    fail_point!(name, |_| true);
    false
}
