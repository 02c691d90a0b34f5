//! Tests of the limits on stored responses.

use std::iter::repeat;

use api::idempotency::{RESPONSES_MAX, RESPONSES_MAX_BYTES, count_within_limits};

#[test]
fn both_the_number_and_the_size_of_responses_are_limited() {
    assert_eq!(count_within_limits(repeat(1)), RESPONSES_MAX);
    assert_eq!(count_within_limits(repeat(RESPONSES_MAX_BYTES / 4)), 4);
}
