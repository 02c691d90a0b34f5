//! Invariant R: every acknowledged message stays readable exactly once, and findable, on every node until it is erased.
//! Erased and redacted text is neither.

use anyhow::{Result, ensure};

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let archive = evidence.archive.as_ref();
    let coverage = super::none_wrong(archive.map(|archive| &archive.found), "workload for the archive")?;
    if let Some(archive) = archive {
        ensure!(
            archive.archived > 0,
            "{}: nothing was archived",
            super::NOTHING_TO_CHECK
        );
        ensure!(
            archive.rows_left == 0,
            "{} rows of closed conversations never left a node's database",
            archive.rows_left
        );
    }
    Ok(coverage)
}
