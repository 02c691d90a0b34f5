//! Invariant S: each SLA alert occurs once, and each rule runs once per trigger and never on another rule's changes.

use anyhow::{Result, ensure};

use super::Coverage;
use crate::automation::expected;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let Some(conversations) = &evidence.automation else {
        return Ok(Coverage::NotApplicable(
            "the run uses no SLAs or automation rules".into(),
        ));
    };
    for (id, found) in conversations {
        let expected = expected(found);
        ensure!(*found == expected, "{id} has {found:?} instead of {expected:?}");
    }
    Ok(Coverage::At(
        conversations.values().flat_map(|counts| counts.values()).sum::<usize>() as u64,
    ))
}
